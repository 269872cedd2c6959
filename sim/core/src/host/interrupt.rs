//! Ctrl-C and SIGTERM, for commands that take long.
//!
//! The first signal acts like a time limit: no more work starts, and the command reports what it has so far. A second
//! one ends the process at once.

use std::io::{self, Write as _};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::Builder;
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

use super::{WallClock, stacks};

/// Signals within this time count as one. For example, `timeout` signals both a process and its group.
const ECHO: Duration = Duration::from_millis(50);

static HAS_COME: AtomicBool = AtomicBool::new(false);

/// Whether a signal has asked the command to stop. Never without [`listen`].
pub fn has_come() -> bool {
    HAS_COME.load(Ordering::Relaxed)
}

/// Catches the signals from now on. The caller must ask [`has_come`] regularly.
pub fn listen() -> io::Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM]).map_err(explained("cannot catch signals"))?;
    let wait = move || {
        let mut first: Option<WallClock> = None;
        for signal in &mut signals {
            match &first {
                None => {
                    first = Some(WallClock::start());
                    HAS_COME.store(true, Ordering::Relaxed);
                    // Ctrl-C also ends the reader of a pipe, and that must not end this thread.
                    _ = writeln!(io::stderr(), "interrupted: the results so far follow; a second signal ends at once");
                }
                Some(since) if since.elapsed() < ECHO => {}
                Some(_) => emulate_default_handler(signal).expect("both signals have a default action"),
            }
        }
    };
    let thread = Builder::new().name("signals".into()).stack_size(stacks::SHALLOW);
    thread.spawn(wait).map(drop).map_err(explained("this machine refuses a thread for signals"))
}

fn explained(what: &str) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{what}: {error}"))
}
