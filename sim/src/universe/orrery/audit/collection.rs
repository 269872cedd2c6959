//! Finds out how far a garbage collection went that has removed too much.

use std::collections::BTreeMap;

use engine::mvcc::Store;
use engine::raft::Index;

use super::replica::Version;

/// Whether a store holds exactly what a collection at the position `at` leaves: of each key the newest version up to
/// there, unless it is a removal, and all later ones.
pub fn is_collected_at(versions: &BTreeMap<Vec<u8>, Vec<Version>>, store: &Store, at: Index) -> bool {
    let readable = store.watermark()..=store.applied();
    versions.iter().all(|(key, versions)| {
        let kept = &versions[versions.partition_point(|(version, _)| *version <= at).saturating_sub(1)..];
        let positions = versions.iter().map(|(version, _)| *version).chain([store.watermark()]);
        positions.filter(|position| readable.contains(position)).all(|position| {
            let last = kept[..kept.partition_point(|(version, _)| *version <= position)].last();
            store
                .snapshot_get(key, position)
                .is_ok_and(|found| found.as_ref() == last.and_then(|(_, value)| value.as_ref()))
        })
    })
}

#[cfg(test)]
mod tests {
    use engine::storage::AnyStorage;

    use super::*;

    #[test]
    fn the_position_of_a_collection_is_found() {
        let mut versions: BTreeMap<Vec<u8>, Vec<Version>> = BTreeMap::new();
        let mut store = Store::new(AnyStorage::in_memory()).unwrap();
        for index in 1..=6 {
            let (key, value) = (vec![b'a' + (index % 2) as u8], (index != 4).then(|| vec![index as u8]));
            store.commit(index, [(key.clone(), value.clone())], []).unwrap();
            versions.entry(key).or_default().push((index, value));
        }
        store.collect(7, 3).unwrap();
        assert!(is_collected_at(&versions, &store, 3));
        assert!(!is_collected_at(&versions, &store, 7));
    }
}
