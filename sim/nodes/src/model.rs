//! What the committed log means: the counters at each position, and the fate of each transaction.
//!
//! A *reference replica* applies each entry as soon as any node has. It never restarts and never installs a snapshot, so each node
//! must have the same data as it has. The counters do not come from its store, but from what the clients have asked for.

use sim_core::in_words;
use std::collections::{BTreeMap, BTreeSet};

use engine::mvcc::Store;
use engine::node::protocol::ClientId;
use engine::node::{Applied, Machine, Outcome};
use engine::sql::Output;
use engine::sql::types::Value;
use engine::storage::AnyStorage;

use super::Broken;
use super::statement::Write;
use engine::node::Node;
use sim_harness::checks::divergence::Listing;

pub const CHECKER: &str = "model";

pub const KEYS: usize = 5;

/// A client, and its number of a transaction.
pub type TransactionId = (ClientId, u64);

/// The state after an entry.
#[derive(Clone, Copy, Default)]
pub struct State {
    /// A counter without a row is 0.
    pub counters: [i64; KEYS],
    pub time: u64,
    /// The client whose notification the entry has committed.
    pub notifier: Option<ClientId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    pub key: usize,
    before: i64,
    pub after: i64,
}

/// What a transaction does if it commits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    pub changes: Vec<Change>,
    pub notifies: bool,
}

/// What a client has asked to commit.
pub enum Intent {
    /// The output of the attempt that commits tells its effects.
    Write(Write),
    Transaction(Effects),
    Upkeep,
}

pub struct Model {
    reference: Machine,
    /// By position.
    pub states: Vec<State>,
    /// The position and the time from which the table exists.
    pub end_of_setup: (u64, u64),
    /// The transactions that may still commit.
    intents: BTreeMap<TransactionId, Intent>,
    commits: BTreeMap<TransactionId, (u64, Output)>,
    sequence_values: BTreeSet<i64>,
    pub comparisons: u64,
}

/// The integers of a result, row after row.
pub fn integers(output: &Output) -> Vec<i64> {
    let (Output::Select { rows, .. } | Output::Returning { rows, .. }) = output else { return Vec::new() };
    rows.iter()
        .flatten()
        .filter_map(|value| if let Value::Integer(value) = value { Some(*value) } else { None })
        .collect()
}

impl Change {
    /// `None` if the write has found no row.
    pub fn of(write: Write, output: &Output) -> Option<Self> {
        let value = *integers(output).first()?;
        Some(match write {
            Write::Increment(key) => Self { key, before: value - 1, after: value },
            Write::Delete(key) => Self { key, before: value, after: 0 },
        })
    }
}

impl Model {
    pub fn new() -> Self {
        let store = Store::new(AnyStorage::in_memory()).expect("memory does not fail");
        Self {
            reference: Machine::new(store, u64::MAX),
            states: vec![State::default()],
            end_of_setup: (0, 0),
            intents: BTreeMap::new(),
            commits: BTreeMap::new(),
            sequence_values: BTreeSet::new(),
            comparisons: 0,
        }
    }

    /// The last entry that any node has applied.
    pub fn position(&self) -> u64 {
        self.reference.applied()
    }

    pub fn watermark(&self) -> u64 {
        self.reference.store().watermark()
    }

    pub fn latest(&self) -> State {
        self.states[self.position() as usize]
    }

    /// The last position whose time is not after this one.
    pub fn position_at(&self, time: u64) -> u64 {
        self.states.partition_point(|state| state.time <= time) as u64 - 1
    }

    pub fn require(&mut self, holds: bool, anomaly: &str, otherwise: impl FnOnce() -> String) -> Result<(), Broken> {
        self.comparisons += 1;
        if holds { Ok(()) } else { Err(Broken::safety(CHECKER, anomaly, otherwise())) }
    }

    /// Applies the entries that this node is the first to have applied.
    pub fn follow(&mut self, node: &Node) -> Result<(), Broken> {
        for index in self.position() + 1..=node.machine().applied() {
            let mut state = State { notifier: None, ..self.latest() };
            let entry = node.raft().entry(index).expect("a node keeps an entry for a turn after it has applied it");
            if let Some(Applied { client, transaction, outcome }) = self.reference.apply(entry)?
                && let Outcome::Committed { version, output, .. } = outcome
                && version == index
            {
                self.commit((client, transaction), output, &mut state)?;
            }
            self.reference.maintain()?;
            let time = self.reference.store().time();
            self.require(time >= state.time, "time-goes-back", || format!("entry {index} has the time {time}"))?;
            self.states.push(State { time, ..state });
        }
        Ok(())
    }

    fn commit(&mut self, id: TransactionId, output: Output, state: &mut State) -> Result<(), Broken> {
        let index = self.position();
        let effects = match self.intents.get(&id) {
            Some(Intent::Upkeep) => return Ok(()),
            Some(Intent::Write(write)) => {
                Effects { changes: Vec::from_iter(Change::of(*write, &output)), notifies: false }
            }
            Some(Intent::Transaction(effects)) => effects.clone(),
            None => {
                let message = in_words!("entry {index} commits {id:?}, which has failed or committed before");
                return Err(Broken::safety(CHECKER, "decided-twice", message));
            }
        };
        self.intents.remove(&id);
        self.commits.insert(id, (index, output));
        state.notifier = effects.notifies.then_some(id.0);
        for change in effects.changes {
            let found = std::mem::replace(&mut state.counters[change.key], change.after);
            self.require(found == change.before, "lost-update", || {
                in_words!("entry {index} commits {change:?} on {found}")
            })?;
        }
        Ok(())
    }

    /// To be called before the first attempt at a commit.
    pub fn intend(&mut self, id: TransactionId, intent: Intent) {
        self.intents.insert(id, intent);
    }

    /// Takes the final answer to a transaction: the position and the output of its commit, or `None` if it has no effect.
    pub fn settle(&mut self, id: TransactionId, told: Option<(u64, &Output)>) -> Result<(), Broken> {
        if matches!(self.intents.remove(&id), Some(Intent::Upkeep)) {
            return Ok(());
        }
        let logged = self.commits.remove(&id);
        let logged = logged.as_ref().map(|(index, output)| (*index, output));
        self.require(told == logged, "wrong-outcome", || in_words!("the commit of {id:?} is {logged:?}, not {told:?}"))
    }

    pub fn take_sequence_values(&mut self, output: &Output, count: usize) -> Result<(), Broken> {
        let values = integers(output);
        let is_new = values.len() == count && values.iter().all(|value| self.sequence_values.insert(*value));
        self.require(is_new, "duplicate-sequence-value", || format!("nextval returns {values:?} again"))
    }

    pub fn has_data_of(&self, node: &Node) -> Result<bool, Broken> {
        Ok(node.machine().store().digest()? == self.reference.store().digest()?)
    }

    /// The node must be at the latest position.
    pub fn compare(&mut self, node: &Node) -> Result<(), Broken> {
        let is_equal = self.has_data_of(node)?;
        let (name, position) = (format!("n{}", node.id()), self.position());
        let difference = if is_equal {
            None
        } else {
            let reference = Listing::of(&self.reference.store())?;
            Listing::of(&node.machine().store())?.first_difference(&reference, [&name, "the log"])
        };
        let detail = difference.map_or_else(String::new, |difference| format!("; {difference}"));
        self.require(is_equal, "divergence", || format!("{name} has other data than the log up to {position}{detail}"))
    }
}
