//! A scan that jumps over deleted keys misses no key.

use std::collections::BTreeSet;
use std::ops::Bound::Included;

use bolero::{TypeGenerator, check};

use crate::*;
use engine_storage::Memory;

#[derive(Debug, TypeGenerator)]
enum Step {
    Insert(u16),
    /// From a key on, so many.
    Delete(u16, u8),
    /// From a key on, so many positions in the past, and whether backwards.
    Scan(u16, u8, bool),
}

/// Enough for several blocks.
const KEYS: u16 = 600;

fn row(number: u16) -> Vec<u8> {
    [&space::rows_of(&[ROWS, 0])[..], &number.to_be_bytes()].concat()
}

#[test]
fn a_scan_sees_the_keys_of_its_snapshot() {
    check!().with_type::<(u8, bool, [Step; 24])>().with_iterations(effort::scaled(400)).for_each(
        |(run, forgets, steps)| {
            vacant::RUN.set(1 + usize::from(run % 8));
            recent::KEPT.set(if *forgets { 1 } else { 1 << 16 });
            let mut store = Store::new(Memory::new()).unwrap();
            store.commit(1, (0..KEYS).map(|number| (row(number), None)), []).unwrap();
            let mut states = vec![BTreeSet::new(); 2];
            for step in steps {
                let mut state = states[states.len() - 1].clone();
                let writes = match *step {
                    Step::Insert(number) => {
                        state.insert(number % KEYS);
                        vec![(row(number % KEYS), Some(vec![]))]
                    }
                    Step::Delete(first, count) => {
                        let deleted = first % KEYS..first % KEYS + u16::from(count);
                        state.retain(|number| !deleted.contains(number));
                        deleted.map(|number| (row(number), None)).collect()
                    }
                    Step::Scan(first, age, reverse) => {
                        let (first, at) = (first % KEYS / 2, (states.len() - 1).saturating_sub(usize::from(age % 3)));
                        let range = (Included(row(first)), Included(row(first + KEYS / 2)));
                        let (mut cursor, mut found) =
                            (store.snapshot_cursor(&range, at as u64, reverse).unwrap(), vec![]);
                        while let Some((key, _)) = cursor.next(true).unwrap() {
                            found.push(key.to_vec());
                        }
                        if reverse {
                            found.reverse();
                        }
                        assert_eq!(
                            found,
                            states[at].range(first..=first + KEYS / 2).copied().map(row).collect::<Vec<_>>()
                        );
                        continue;
                    }
                };
                store.commit(states.len() as u64, writes, []).unwrap();
                states.push(state);
            }
        },
    );
}
