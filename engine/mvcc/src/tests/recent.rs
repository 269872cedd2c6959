//! The store finds the same changes in memory as on its disk, however many it remembers.

use std::ops::Bound;

use bolero::check;

use crate::Store;
use engine_base::knob;
use engine_storage::Memory;

#[test]
fn a_change_is_the_same_in_memory_and_in_the_store() {
    let kept = knob::all().into_iter().find(|knob| knob.name == "mvcc.recent_keys").unwrap();
    let mut found = 0;
    check!().with_type::<(u8, Vec<[u8; 3]>)>().for_each(|(most, commits)| {
        kept.set(usize::from(most % 8));
        let mut store = Store::new(Memory::new()).unwrap();
        for (position, keys) in (1..).zip(commits) {
            let mut keys: Vec<Vec<u8>> = keys.iter().map(|key| vec![key % 6]).collect();
            keys.sort_unstable();
            keys.dedup();
            store.commit(position, keys.into_iter().map(|key| (key, (position % 3 > 0).then(Vec::new))), []).unwrap();
        }
        for since in 0..=store.applied() {
            for start in 0..6 {
                let ranges = [
                    (Bound::Included(vec![start]), Bound::Excluded(vec![start + 2])),
                    (Bound::Excluded(vec![start]), Bound::Included(vec![4])),
                    (Bound::Unbounded, Bound::Included(vec![start])),
                ];
                for range in ranges {
                    let change = store.find_change(&range, since).unwrap().map(|(_, version)| version);
                    assert_eq!(store.changed_since(&range, since).unwrap(), change, "{range:?} since {since}");
                    found += usize::from(change.is_some());
                }
            }
        }
    });
    assert!(found > 0, "nothing has changed");
}
