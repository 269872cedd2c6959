//! redb on real files, as a program for `sim crash`:
//!
//! ```sh
//! sim crash --data db --after-lines 1 --check 'target/debug/examples/files check' -- target/debug/examples/files write
//! ```

use std::error::Error;
use std::process::ExitCode;

use redb::{Database, ReadableDatabase as _, ReadableTable as _, TableDefinition};

const ITEMS: TableDefinition<u8, &[u8]> = TableDefinition::new("items");

/// From one byte to 256 KiB.
fn value(key: u8) -> Vec<u8> {
    vec![key; 1 << (usize::from(key) * 7 % 19)]
}

fn write() -> Result<ExitCode, Box<dyn Error>> {
    for first in [0, 10, 20] {
        let database = Database::create("db/items")?;
        for key in first..first + 10 {
            let transaction = database.begin_write()?;
            transaction.open_table(ITEMS)?.insert(key, &value(key)[..])?;
            transaction.commit()?;
            println!("{key}");
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn check() -> Result<ExitCode, Box<dyn Error>> {
    let (database, mut found) = (Database::open("db/items")?, 0);
    for pair in database.begin_read()?.open_table(ITEMS)?.iter()? {
        let (key, stored) = pair?;
        if key.value() != found || stored.value() != value(found) {
            println!("item {found} is wrong");
            return Ok(11.into());
        }
        found += 1;
    }
    let acknowledged = std::io::stdin().lines().count();
    println!("{acknowledged} commits were acknowledged, and {found} are there");
    Ok(if acknowledged > found.into() { 10.into() } else { ExitCode::SUCCESS })
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    match std::env::args().nth(1).as_deref() {
        Some("write") => write(),
        Some("check") => check(),
        _ => Err("say write or check".into()),
    }
}
