//! Tells whether a sweep tests the same thing as the last one.
//!
//! A revision names only the source of one program. A scenario file, a worker's script or a server's program can change without it,
//! and what was played before then says nothing about them. Some inputs are known before a sweep: they are *given*. The others show
//! only when a run opens them, so the state remembers these files, and the next sweep hashes them again.

#![expect(clippy::disallowed_types, reason = "reads real files, outside of any universe")]

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Inputs {
    /// A hash of the options, the scenario file with all that it includes, and the programs that it names.
    given: String,
    /// The hash of each file that a run has opened.
    files: BTreeMap<PathBuf, String>,
}

impl Inputs {
    pub fn new(given: &str) -> Self {
        Self { given: given.into(), files: BTreeMap::new() }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// `None` if nothing has changed. Otherwise it is a name for the new inputs, on which all shards agree.
    pub fn renamed(&self, given: &str) -> Option<String> {
        let hashes = self.files.iter().map(|(path, old)| (path, old, hash(path)));
        let changes: String =
            hashes.filter(|(_, old, new)| *old != new).map(|(path, _, new)| new + &path.to_string_lossy()).collect();
        let is_changed = given != self.given || !changes.is_empty();
        is_changed.then(|| format!("{:08x}", xxh3_64(format!("{given}{changes}").as_bytes()) as u32))
    }

    pub fn add(&mut self, files: &[PathBuf]) {
        for path in files {
            if !self.files.contains_key(path) {
                self.files.insert(path.clone(), hash(path));
            }
        }
    }

    pub fn merge(&mut self, other: Self) {
        self.files.extend(other.files);
    }
}

/// A file that cannot be read has an empty hash, so its return is a change too.
pub(crate) fn hash(path: &Path) -> String {
    let read = || -> io::Result<String> {
        let (mut file, mut buffer, mut hasher) = (File::open(path)?, vec![0; 1 << 16], Xxh3::new());
        while let length @ 1.. = file.read(&mut buffer)? {
            hasher.update(&buffer[..length]);
        }
        Ok(format!("{:016x}", hasher.digest()))
    };
    read().unwrap_or_default()
}
