//! Threads withdraw from one account, and state their rules with the crate `antithesis_sdk`.
//!
//! With the argument `racy`, a thread lets go of the lock between its check and its withdrawal, which breaks the `always`. With
//! `rich`, no withdrawal is ever refused, so a sweep never meets the `sometimes`.

#![expect(clippy::disallowed_types, reason = "it is a real program")]

use std::sync::Mutex;
use std::thread;

use antithesis_sdk::{antithesis_init, assert_always, assert_sometimes};
use serde_json::json;

fn withdraw(account: &Mutex<i64>, is_racy: bool) {
    let mut balance = account.lock().expect("no thread panics");
    let is_covered = *balance >= 10;
    assert_sometimes!(!is_covered, "a withdrawal is refused");
    if is_racy {
        drop(balance);
        thread::yield_now();
        balance = account.lock().expect("no thread panics");
    }
    if is_covered {
        *balance -= 10;
    }
    assert_always!(*balance >= 0, "the balance is not negative", &json!({ "balance": *balance }));
}

fn main() {
    antithesis_init();
    let mode = std::env::args().nth(1).unwrap_or_default();
    let account = Mutex::new(if mode == "rich" { 100 } else { 10 });
    thread::scope(|threads| {
        for _ in 0..3 {
            threads.spawn(|| withdraw(&account, mode == "racy"));
        }
    });
}
