//! Transactions that read lists and append to them. A list shows the order of its writes, so the checker can infer the
//! dependencies between transactions (Kingsbury and Alvaro, "Elle", 2020). The first append to a key inserts it.

use serde_json::{Value, json};
use sim_hardware::draw::{Dice, below};

use super::{Call, Generator, MAX_STEPS, Shared, number, pick};
use crate::protocols::Step;

/// etcd allows 128 steps in a transaction.
const KEYS_PER_FINAL_READ: usize = 32;

pub(super) struct Lists;

impl Generator for Lists {
    fn functions(&self) -> &'static [&'static str] {
        &["txn"]
    }

    fn read_percent(&self) -> u64 {
        20
    }

    fn read<'a>(&self, shared: &'a Shared, dice: &mut Dice) -> Call<'a> {
        let keys = shared.next_window();
        transaction((0..=below(dice, MAX_STEPS)).map(|_| Step::Read(pick(&keys, dice))).collect())
    }

    fn write<'a>(&self, shared: &'a Shared, dice: &mut Dice) -> Call<'a> {
        let (keys, length) = (shared.next_window(), 1 + below(dice, MAX_STEPS));
        let reads = (1..length).filter(|_| below(dice, 3) > 0).count() as u64;
        let mut written: Vec<u64> = (reads..length).map(|_| pick(&keys, dice)).collect();
        // In any other order, sessions would spend most of a run in deadlocks.
        written.sort_unstable();
        let mut steps: Vec<Step> = written.into_iter().map(|key| Step::Append(key, shared.next_value())).collect();
        for _ in 0..reads {
            steps.insert(below(dice, steps.len() as u64 + 1) as usize, Step::Read(pick(&keys, dice)));
        }
        transaction(steps)
    }

    fn read_all<'a>(&self, shared: &'a Shared) -> Vec<Call<'a>> {
        let reads: Vec<Step> = shared.all_keys().map(Step::Read).collect();
        reads.chunks(KEYS_PER_FINAL_READ).map(|steps| transaction(steps.to_vec())).collect()
    }
}

fn transaction(steps: Vec<Step>) -> Call<'static> {
    Call::new("txn", show(&steps, &[]), move |store| Ok(Some(show(&steps, &store.transact(&steps)?))))
}

/// `lists` has what the reads have returned, or nothing before the answer.
fn show(steps: &[Step], lists: &[String]) -> Value {
    let mut lists = lists.iter().map(|list| list.split_whitespace().map(number).collect::<Value>());
    let show = |step: &Step| match step {
        Step::Read(key) => json!(["r", key, lists.next()]),
        Step::Append(key, element) => json!(["append", key, element]),
    };
    steps.iter().map(show).collect()
}
