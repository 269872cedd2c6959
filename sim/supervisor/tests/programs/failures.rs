//! Fails in the way that its argument names. The tests find the line of each failure by its comment.

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "it is a real program")]

use std::fs::File;
use std::io::{self, Write};
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

static LOCKS: [Mutex<()>; 2] = [Mutex::new(()), Mutex::new(())];

fn lock_both(first: usize) {
    let _first = LOCKS[first].lock();
    thread::sleep(Duration::from_secs(1));
    let _second = LOCKS[1 - first].lock(); // deadlock
}

fn save() -> io::Result<()> {
    let mut file = File::create("db/value")?;
    File::open("db")?.sync_all()?;
    file.write_all(b"saved\n")?; // unsynced
    io::stdout().write_all(b"saved\n")
}

fn main() -> io::Result<()> {
    match std::env::args().nth(1).as_deref() {
        Some("crash") => std::process::abort(), // crash
        Some("deadlock") => thread::scope(|threads| {
            threads.spawn(|| lock_both(0));
            lock_both(1);
        }),
        _ => save()?,
    }
    Ok(())
}
