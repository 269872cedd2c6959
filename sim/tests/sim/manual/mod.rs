//! Keeps the manual true: its [`links`] lead somewhere, and the [`commands`] of the README and the guides print what
//! these pages quote.

#![expect(clippy::disallowed_methods, reason = "reads files of the repository, and the environment")]

mod commands;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod guides;
mod links;

use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate is in the repository").to_path_buf()
}

/// The text of a file, by its path in the repository.
fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}
