//! A file that the simulator has saved, before its system is known.
//!
//! Traces and the results of sweeps name their system in the field `system`. A program with several systems reads the
//! file once, since it may be a pipe, and then parses it as a file of that system.

use std::path::{Path, PathBuf};

use commands::files;
use serde::Deserialize;

/// The system of stored files that name none: traces up to format 3, and the results of their sweeps.
pub const UNNAMED: &str = "cluster";

#[derive(Debug)]
pub struct Saved {
    path: PathBuf,
    text: String,
}

impl Saved {
    pub fn read(path: &Path) -> Result<Self, files::Error> {
        Ok(Self { path: path.into(), text: files::read_text(path)? })
    }

    pub(crate) fn in_memory(json: &str) -> Self {
        Self { path: "(in memory)".into(), text: json.into() }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn json(&self) -> &[u8] {
        self.text.as_bytes()
    }

    /// The name of its system. A malformed file names none, and parsing it tells what is wrong.
    pub fn system(&self) -> String {
        #[derive(Deserialize)]
        struct Header {
            system: String,
        }
        serde_json::from_slice(self.json()).map_or_else(|_| UNNAMED.into(), |Header { system }| system)
    }
}

/// Checks that the field `system` of a file names the expected system.
pub(crate) fn check_field<E: serde::de::Error>(field: Option<&str>, expected: &str) -> Result<(), E> {
    let found = field.unwrap_or(UNNAMED);
    if found == expected {
        return Ok(());
    }
    Err(E::custom(format_args!("its system is `{found}`, where `{expected}` is expected")))
}
