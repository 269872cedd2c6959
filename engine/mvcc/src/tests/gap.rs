//! A known gap never hides a key.

use bolero::{TypeGenerator, check};

use crate::*;
use engine_base::latch::Latch;
use engine_storage::Memory;

#[derive(Debug, TypeGenerator)]
enum Step {
    Insert(u8),
    Delete(u8),
    Savepoint,
    Rollback,
    /// Another transaction commits the key, after the snapshot.
    Commit(u8),
}

fn row(number: u8) -> Vec<u8> {
    [&space::rows_of(&[ROWS, 0])[..], &[number % 24]].concat()
}

#[test]
fn a_key_exists_if_it_can_be_read() {
    check!().with_type::<(u8, [u8; 4], [Step; 24])>().with_iterations(effort::scaled(4_000)).for_each(
        |(sizes, stored, steps)| {
            gap::MISSES.set(1 + usize::from(sizes % 2));
            let store = Latch::new(Store::new(Memory::new()).unwrap());
            let commit = |number| {
                let position = store.read().applied() + 1;
                store.write().commit(position, [(row(number), Some(vec![]))], []).unwrap();
            };
            stored.iter().copied().for_each(commit);
            let snapshot = store.read().applied();
            let mut txn = Txn::new(snapshot, Isolation::Snapshot, false).within_memory(usize::from(*sizes) * 20);
            let mut view = View::spilling(&store, &mut txn);
            let mut savepoint = view.savepoint();
            for step in steps {
                match *step {
                    Step::Insert(number) => {
                        let is_there = view.get(&row(number), Read::Data).unwrap().is_some();
                        assert_eq!(view.exists(&row(number)).unwrap(), is_there, "{number}");
                        view.set(row(number), vec![]).unwrap();
                    }
                    Step::Delete(number) => view.delete(row(number)).unwrap(),
                    Step::Savepoint => savepoint = view.savepoint(),
                    Step::Rollback => view.rollback_to(savepoint),
                    Step::Commit(number) => commit(number),
                }
            }
        },
    );
}
