//! Step checks of garbage collection: it must not change what a snapshot from the watermark on sees.

use std::collections::BTreeSet;
use std::ops::Bound;

use crate::checks::plain::{StoredVersion, Window, markers, only};
use crate::checks::{WINDOW, sample};
use crate::layout::{self, VersionRef};
use crate::stages::{Fate, Parts};
use crate::{Error, Version};
use engine_storage::Storage;

/// `garbage` has the storage keys that are removed next, in ascending order.
pub(super) fn check_removals(
    garbage: &[Vec<u8>],
    watermark: Version,
    storage: &impl Storage,
    parts: &Parts,
) -> Result<(), Error> {
    if let Some(time) = storage.last_up_to(&layout::time_key(watermark))? {
        assert!(!garbage.contains(&time.key.into_owned()), "the time of the watermark {watermark} is collected");
    }
    let mut keys = BTreeSet::new();
    for stored in garbage {
        if layout::is_meta(stored) {
            let is_old_time = layout::time_position(stored).is_some_and(|position| position < watermark);
            assert!(is_old_time, "the metadata {stored:02x?} is collected below {watermark}");
        } else {
            let mut key = Vec::new();
            VersionRef::parse(stored)?.user_key_into(&mut key)?;
            keys.insert(key);
        }
    }
    let retired = markers(storage, parts)?;
    for key in sample(keys.iter()) {
        let window = Window::read(storage, parts, &only(key), WINDOW)?;
        check_key(&window.versions, garbage, watermark, &retired);
    }
    Ok(())
}

fn check_key(versions: &[StoredVersion], garbage: &[Vec<u8>], watermark: Version, retired: &[StoredVersion]) {
    let mut seen_before = None;
    let mut seen_after = None;
    for version in versions {
        let is_kept = garbage.binary_search(&version.storage_key).is_err();
        if !version.is_committed_by(watermark) {
            assert!(is_kept || matches!(version.fate, Fate::Aborted(_)), "{version:?} is collected below {watermark}");
        } else if !version.is_retired_by(retired, watermark) {
            seen_before = (!version.is_tombstone).then_some(version.position);
            if is_kept {
                seen_after = seen_before;
            }
        }
    }
    assert_eq!(seen_after, seen_before, "garbage collection changes what {watermark} sees of {versions:?}");
}

/// A version would count as committed once its aborted stage is forgotten.
pub(super) fn check_none_aborted(watermark: Version, storage: &impl Storage, parts: &Parts) -> Result<(), Error> {
    for version in Window::read(storage, parts, &(Bound::Unbounded, Bound::Unbounded), 8 * WINDOW)?.versions {
        let is_over = matches!(version.fate, Fate::Aborted(position) if position <= watermark);
        assert!(!is_over, "the sweep up to {watermark} has left {version:?}");
    }
    Ok(())
}
