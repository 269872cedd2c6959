//! The files that hold keys for encryption at rest.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use engine::disk::EncryptionKey;

use crate::failure::Error;

/// No spelling of a key is longer. The path may name a device that never ends.
const MAX_BYTES: u64 = 4096;

/// Reads a key. It opens the file only once, so that can be a pipe.
pub fn read(path: &Path) -> Result<EncryptionKey, Error> {
    let read = || {
        let mut content = Vec::new();
        File::open(path)?.take(MAX_BYTES).read_to_end(&mut content)?;
        EncryptionKey::parse(&content).map_err(io::Error::other)
    };
    read().map_err(|reason| Error::KeyFile { path: path.into(), reason })
}

/// [`read`] if there is a path.
pub fn read_if_given(path: Option<&Path>) -> Result<Option<EncryptionKey>, Error> {
    path.map(read).transpose()
}
