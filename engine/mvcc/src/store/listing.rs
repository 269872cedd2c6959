//! All that a store's [digest](Store::digest) covers, as data. A simulator uses it to tell where two replicas differ.

use std::collections::BTreeMap;

use super::Store;
use crate::layout::{self, VersionRef};
use crate::{Error, Version};
use engine_storage::Storage;

/// What a pair of the storage stands for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Stored {
    Version {
        position: Version,
        key: Vec<u8>,
    },
    /// The time of the commits from this position on.
    Time(Version),
    Stage {
        id: u64,
        part: Option<Version>,
    },
    Watermark,
    /// Metadata without a position, by its storage key.
    Other(Vec<u8>),
}

impl<S: Storage> Store<S> {
    /// The oldest versions come first. The value of a tombstone is `None`.
    #[doc(hidden)]
    #[inline(never)]
    pub fn listing(&self) -> Result<BTreeMap<Stored, Option<Vec<u8>>>, Error> {
        let mut pairs = Vec::new();
        self.for_each_live_pair(&mut |key, value| pairs.push((key, value)))?;
        pairs.into_iter().map(|(key, value)| decode(key, value)).collect()
    }
}

fn decode(stored: Vec<u8>, value: Vec<u8>) -> Result<(Stored, Option<Vec<u8>>), Error> {
    if !layout::is_meta(&stored) {
        let (version, mut key) = (VersionRef::parse(&stored)?, Vec::new());
        version.user_key_into(&mut key)?;
        return Ok((Stored::Version { position: version.version(), key }, (!version.is_tombstone()).then_some(value)));
    }
    let metadata = if let Some(position) = layout::time_position(&stored) {
        Stored::Time(position)
    } else if let Some((id, part)) = layout::parse_stage_key(&stored) {
        Stored::Stage { id: id.0, part }
    } else if stored == layout::WATERMARK {
        Stored::Watermark
    } else {
        Stored::Other(stored)
    };
    Ok((metadata, Some(value)))
}
