//! The general workloads. Each draws calls that any [`Store`] can make.
//!
//! No value is written twice, so a read tells who wrote what it saw. Registers and lists use a window of keys that moves on with
//! the calls. So keys are created all the time, the history of each stays short, and a retired key keeps its last write for the
//! final read.

mod bank;
mod list;
mod register;
mod set;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::Value;
use sim_hardware::draw::{Dice, below};

pub(crate) use self::bank::TOTAL as BANK_TOTAL;
use crate::options::Workload;
use crate::protocols::{Failure, Store};

/// Tells the dice of this module from others of the same seed.
const DICE: u64 = u64::from_be_bytes(*b"the keys");

/// No call writes more values.
const MAX_STEPS: u64 = 4;

pub(crate) trait Generator: Sync {
    /// Writes the initial state. It may be repeated.
    fn prepare(&self, _: &mut dyn Store) -> Result<(), Failure> {
        Ok(())
    }

    /// The names of its calls.
    fn functions(&self) -> &'static [&'static str];

    /// How many of a hundred calls only read.
    fn read_percent(&self) -> u64;

    fn read<'a>(&self, shared: &'a Shared, dice: &mut Dice) -> Call<'a>;

    /// A call that has written something if it succeeds.
    fn write<'a>(&self, shared: &'a Shared, dice: &mut Dice) -> Call<'a>;

    fn read_all<'a>(&self, shared: &'a Shared) -> Vec<Call<'a>>;
}

/// `None` if a scenario file has the calls.
pub(crate) fn generator(workload: Workload) -> Option<&'static dyn Generator> {
    match workload {
        Workload::Register => Some(&register::Registers),
        Workload::List => Some(&list::Lists),
        Workload::Bank => Some(&bank::Bank),
        Workload::Set => Some(&set::Set),
        Workload::Sql => None,
    }
}

/// What a call has read. `None` if it only writes.
type Answer = Result<Option<Value>, Failure>;

type Run<'a> = Box<dyn Fn(&mut dyn Store) -> Answer + 'a>;

/// A call as the history shows it, and the way to make it.
pub(crate) struct Call<'a> {
    pub function: &'static str,
    pub key: Option<u64>,
    pub value: Value,
    pub run: Run<'a>,
}

impl<'a> Call<'a> {
    fn new(function: &'static str, value: Value, run: impl Fn(&mut dyn Store) -> Answer + 'a) -> Self {
        Self { function, key: None, value, run: Box::new(run) }
    }

    fn on(self, key: u64) -> Self {
        Self { key: Some(key), ..self }
    }
}

/// What the sessions of a process have in common.
pub(crate) struct Shared {
    /// How many keys are in use at once.
    width: u64,
    /// The window moves by one key after so many calls.
    calls_per_key: u64,
    calls: AtomicU64,
    values: AtomicU64,
    /// The value of each register that was last seen.
    seen: Mutex<BTreeMap<u64, u64>>,
}

impl Shared {
    pub fn new(seed: u64) -> Self {
        let dice = &mut Dice::of([seed, DICE, 0, 0]);
        Self {
            width: 2 + below(dice, 7),
            calls_per_key: 4 << below(dice, 3),
            calls: AtomicU64::new(0),
            values: AtomicU64::new(0),
            seen: Mutex::default(),
        }
    }

    /// Goes on behind the keys and values of another process, which has made at most so many calls. So it overwrites no evidence.
    pub fn after(seed: u64, calls: u64) -> Self {
        let first = Self::new(seed);
        Self { calls: (calls + first.width * first.calls_per_key).into(), values: (calls * MAX_STEPS).into(), ..first }
    }

    /// The keys for the next call.
    fn next_window(&self) -> Range<u64> {
        let first = self.calls.fetch_add(1, Ordering::Relaxed) / self.calls_per_key;
        first..first + self.width
    }

    fn all_keys(&self) -> Range<u64> {
        0..self.next_window().end
    }

    fn next_value(&self) -> u64 {
        self.values.fetch_add(1, Ordering::Relaxed) + 1
    }
}

fn pick(keys: &Range<u64>, dice: &mut Dice) -> u64 {
    keys.start + below(dice, keys.end - keys.start)
}

/// A stored number. Any other text stays a text, so that the checker finds a value that nobody has written.
fn number(text: &str) -> Value {
    text.parse::<u32>().map_or_else(|_| text.into(), Value::from)
}
