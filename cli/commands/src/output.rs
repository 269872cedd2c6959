//! Output that never changes a verdict.
//!
//! `println!` and `eprintln!` panic if their reader has gone, as after `| head`, or if the disk under a log is full. A command that
//! judges something must still write its files, and exit with the code of its verdict. So it prints with [`say`] and [`note!`].
//!
//! [`note!`]: crate::note

use std::io::{self, ErrorKind, Write as _};
use std::sync::Once;

/// Like `eprintln!`, but it goes on if standard error cannot be written.
#[macro_export]
macro_rules! note {
    ($($arguments:tt)*) => {
        $crate::output::say_aside(&(format!($($arguments)*) + "\n"))
    };
}

/// Writes to standard error. There is no place left to report a failure of that.
pub fn say_aside(text: &str) {
    _ = io::stderr().write_all(text.as_bytes());
}

/// Writes to standard output. The first failure gives a warning.
pub fn say(text: &str) {
    static WARNING: Once = Once::new();
    if let Err(error) = print(text) {
        WARNING.call_once(|| note!("warning: cannot write to standard output: {error}"));
    }
}

/// Writes to standard output, for a command that has no other result. A reader that has had enough is no error.
pub fn print(text: &str) -> io::Result<()> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        result => result,
    }
}
