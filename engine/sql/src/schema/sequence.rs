//! Sequences: counters that no rollback undoes.
//!
//! The catalog has the definition of a sequence. Its [`State`] has no versions, and changes only by compare-and-set. A gateway or
//! an embedded database *reserves* a block of values that way, and hands them out when the reservation is durable. So no
//! value comes twice, and a crash leaves a gap. A clean shutdown returns what remains.
//!
//! A reservation marks its state. A gateway that applies any other state gives up its block, so after `setval` each node follows it.
//! An earlier release marks nothing, so its `setval` counts too, and its reservations only cost a gap.
//!
//! A statement does not wait while it runs. Without a value it stops, and runs again after the reservation (`Wanted`).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};

use crate::error::{Error, Failure, SqlState};
use crate::names::QualifiedName;
use crate::types::DataType;
use engine_base::latch::Latch;
use engine_mvcc::{self as mvcc, Store, Time, Version};
use engine_storage::encoding::value::Format;
use engine_storage::{self as storage, Storage};

knob! {
    /// How many values are reserved at once, unless CACHE or a statement asks for more.
    BLOCK = "sql.sequence_block", 32, at least 1
}

/// The lower half of the author of a state that only reserves or frees values. An earlier release sees an ordinary author in it.
const RESERVER: u32 = u32::from_be_bytes(*b"rsrv");

const STATE: Format = Format { what: "the state of a sequence", number: 1 };

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Sequence {
    /// Unique among tables, views, sequences and types.
    pub id: u32,
    pub name: QualifiedName,
    /// A random number that names its state. RESTART draws another one, so a rollback can undo a restart.
    pub instance: u64,
    /// The first value of this instance.
    pub first: i64,
    pub start: i64,
    pub datatype: DataType,
    pub steps: Steps,
    pub cache: i64,
    /// The number of the table and the position of the column with which it is dropped.
    pub owner: Option<(u32, usize)>,
}

/// What decides the next value.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Steps {
    pub increment: i64,
    pub min: i64,
    pub max: i64,
    pub cycles: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Position {
    pub last: i64,
    /// If not, `last` is the next value.
    pub is_used: bool,
}

/// How far a sequence is reserved.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct State {
    #[doc(hidden)]
    pub instance: u64,
    /// A state replaces only that of the revision before.
    #[doc(hidden)]
    pub revision: u64,
    /// Tells the proposals for one revision apart.
    author: u64,
    position: Position,
}

/// What a statement needs before it can run again.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Wanted {
    pub sequence: Sequence,
    /// The position of `setval`. `None` asks for values.
    pub position: Option<Position>,
    /// How many values the statement has used so far.
    pub used: usize,
}

/// Values that are reserved if `state` was stored.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct Block {
    pub state: State,
    steps: Steps,
    position: Position,
    remaining: i128,
    /// Where the gateway began to hand out consecutive values, and how many it has. Only these can come back.
    start: Position,
    taken: usize,
    /// See [`Blocks::generations`].
    generation: u64,
}

/// Consecutive values that a block has handed out.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Values {
    pub first: i64,
    /// At least 1.
    pub count: usize,
    pub steps: Steps,
    pub generation: u64,
}

/// The blocks that the sessions of a gateway or a database share, by instance.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Blocks {
    reserved: Latch<BTreeMap<u64, Block>>,
    /// How often each sequence was set while this gateway ran.
    generations: Latch<BTreeMap<u64, u64>>,
    /// Whether a block has only the values that its statement needs, see [`Blocks::ascend`].
    are_ascending: AtomicBool,
}

impl Sequence {
    /// The source of transaction ids. No catalog has it, so SQL cannot change it.
    pub(crate) fn of_transaction_ids() -> Self {
        Self {
            id: 0,
            name: QualifiedName::decode("transaction ids"),
            // A part of the stored format: with another number, ids would repeat.
            instance: u64::from_be_bytes(*b"xact ids"),
            first: 1,
            start: 1,
            datatype: DataType::Integer,
            steps: Steps { increment: 1, min: 1, max: i64::MAX, cycles: false },
            cache: 1,
            owner: None,
        }
    }

    /// The value that follows a position.
    pub(crate) fn after(&self, position: Position) -> Result<i64, Error> {
        self.steps.after(position).ok_or_else(|| {
            let message = format!("the sequence {:?} has reached its limit of {}", self.name, self.steps.ends().1);
            Error::new(SqlState::SEQUENCE_LIMIT, message).with_hint("change the limit or the type with ALTER SEQUENCE")
        })
    }
}

impl Values {
    fn nth(self, n: usize) -> i128 {
        i128::from(self.first) + n as i128 * i128::from(self.steps.increment)
    }

    /// Those after the first `n`, if there are any.
    pub fn skip(self, n: usize) -> Option<Self> {
        (n < self.count).then(|| Self { first: self.nth(n) as i64, count: self.count - n, ..self })
    }

    pub fn is_followed_by(self, next: Self) -> bool {
        self.nth(self.count) == i128::from(next.first) && (self.steps, self.generation) == (next.steps, next.generation)
    }
}

impl Steps {
    fn after(self, Position { last, is_used }: Position) -> Option<i64> {
        let next = last.checked_add(if is_used { self.increment } else { 0 });
        next.filter(|next| (self.min..=self.max).contains(next)).or(self.cycles.then_some(self.ends().0))
    }

    /// The first and the last value of a cycle.
    pub fn ends(self) -> (i64, i64) {
        if self.increment > 0 { (self.min, self.max) } else { (self.max, self.min) }
    }
}

impl State {
    fn key(instance: u64) -> Vec<u8> {
        [&b"sequence/"[..], &instance.to_be_bytes()].concat()
    }

    fn may_be_set(&self) -> bool {
        self.author as u32 != RESERVER
    }

    /// `None` if nobody has used the sequence.
    #[doc(hidden)]
    pub fn read<S: Storage>(instance: u64, store: &Store<S>) -> Result<Option<Self>, mvcc::Error> {
        let bytes = store.get_meta(&Self::key(instance))?;
        Ok(bytes.map(|bytes| STATE.deserialize(&bytes)).transpose().map_err(storage::Error::from)?)
    }

    /// The next state of the transaction ids in a copy of a store, whose original may have gone on until `now`. The ids continue with
    /// the microseconds since 1970, which no database has caught up with. Where the clock is behind, they still skip 2³².
    #[doc(hidden)]
    pub fn after_lost_transaction_ids<S: Storage>(store: &Store<S>, now: Time) -> Result<Self, mvcc::Error> {
        let instance = Sequence::of_transaction_ids().instance;
        let (revision, last) = Self::read(instance, store)?.map_or((0, 0), |old| (old.revision + 1, old.position.last));
        let last = last.saturating_add(1 << 32).max(i64::try_from(now.saturating_mul(1000)).unwrap_or(0));
        Ok(Self { instance, revision, author: 0, position: Position { last, is_used: true } })
    }

    /// Commits at a position, and stores the state if it has the next revision. Returns whether it has.
    #[doc(hidden)]
    pub fn apply<S: Storage>(&self, position: Version, store: &mut Store<S>) -> Result<bool, mvcc::Error> {
        let is_next = Self::read(self.instance, store)?.map_or(0, |old| old.revision + 1) == self.revision;
        let bytes = STATE.serialize(self).map_err(storage::Error::from)?;
        store.commit(position, [], is_next.then(|| (Self::key(self.instance), Some(bytes)))).map(|()| is_next)
    }
}

impl Blocks {
    /// Lets values ascend across gateways, as in one PostgreSQL. That costs a reservation for each statement, and the host must call
    /// [`drop_overtaken`](Self::drop_overtaken) after it has applied entries.
    pub fn ascend(&self) {
        self.are_ascending.store(true, Ordering::Relaxed);
    }

    /// If values must ascend, gives up the blocks after which another gateway has reserved.
    pub fn drop_overtaken<S: Storage>(&self, store: &Store<S>) -> Result<(), mvcc::Error> {
        if !self.are_ascending.load(Ordering::Relaxed) {
            return Ok(());
        }
        let states: Vec<State> = self.reserved.read().values().map(|block| block.state).collect();
        for state in states {
            if State::read(state.instance, store)? != Some(state) {
                self.reserved.write().remove(&state.instance);
            }
        }
        Ok(())
    }

    /// To be called for each state that is stored, before its block is [inserted](Self::insert).
    pub fn follow(&self, stored: &State) {
        if stored.may_be_set() {
            self.reserved.write().remove(&stored.instance);
            *self.generations.write().entry(stored.instance).or_default() += 1;
        }
    }

    /// Gives up all blocks, because states were stored that [`follow`](Self::follow) has not seen.
    pub fn forget(&self) {
        self.reserved.write().clear();
    }

    fn generation(&self, instance: u64) -> u64 {
        self.generations.read().get(&instance).copied().unwrap_or(0)
    }

    /// Whether nobody has set the sequence since these values were taken.
    pub(crate) fn is_current(&self, instance: u64, values: &Values) -> bool {
        self.generation(instance) == values.generation
    }

    /// Hands out one value. Also returns where the sequence stood before.
    pub(crate) fn take(&self, sequence: &Sequence) -> Option<(Position, Values)> {
        let mut blocks = self.reserved.write();
        let block = blocks.get_mut(&sequence.instance).filter(|block| block.serves(sequence))?;
        let last = block.steps.after(block.position).expect("the block is within the limits");
        let before = std::mem::replace(&mut block.position, Position { last, is_used: true });
        (block.remaining, block.taken) = (block.remaining - 1, block.taken + 1);
        Some((before, Values { first: last, count: 1, steps: block.steps, generation: block.generation }))
    }

    /// Takes back values that nobody has seen, if they are the last ones that were handed out. Otherwise they become a gap.
    pub(crate) fn give_back(&self, instance: u64, values: Values) {
        let mut blocks = self.reserved.write();
        let Some(block) = blocks.get_mut(&instance) else { return };
        // In a cycle, the same value may have gone to somebody else since.
        let is_same = (block.steps, block.generation) == (values.steps, values.generation) && !block.steps.cycles;
        if is_same && values.count <= block.taken && i128::from(block.position.last) == values.nth(values.count - 1) {
            (block.remaining, block.taken) = (block.remaining + values.count as i128, block.taken - values.count);
            block.position = match block.taken {
                0 => block.start,
                _ => Position { last: values.first - values.steps.increment, is_used: true },
            };
        }
    }

    /// Gives up the present block, and works out the next one. `None` if another statement has reserved values meanwhile.
    pub fn plan(&self, wanted: &Wanted, stored: Option<State>, author: u64) -> Result<Option<Block>, Error> {
        let Sequence { instance, steps, first, cache, .. } = wanted.sequence;
        let mut blocks = self.reserved.write();
        if wanted.position.is_none() && blocks.get(&instance).is_some_and(|block| block.serves(&wanted.sequence)) {
            return Ok(None);
        }
        // If nobody has reserved since, the rest of the old block need not become a gap.
        let own = blocks.remove(&instance).filter(|block| Some(block.state) == stored && wanted.position.is_none());
        let position = wanted
            .position
            .or(own.map(|block| block.position))
            .or(stored.map(|state| state.position))
            .unwrap_or(Position { last: first, is_used: false });
        let author = if wanted.position.is_none() { author >> 32 << 32 | u64::from(RESERVER) } else { author };
        let state = State { instance, revision: stored.map_or(0, |state| state.revision + 1), author, position };
        let (start, taken) = own.filter(|own| own.steps == steps).map_or((position, 0), |own| (own.start, own.taken));
        let mut block = Block { state, steps, position, remaining: 0, start, taken, generation: 0 };
        if wanted.position.is_none() {
            let next = i128::from(wanted.sequence.after(position)?);
            // Each run of a large statement gets much further than the one before.
            let least = if self.are_ascending.load(Ordering::Relaxed) { 1 } else { BLOCK.get() };
            let count = i128::from(cache).max(least.max(7 * wanted.used) as i128);
            let (increment, (from, to)) = (i128::from(steps.increment), steps.ends());
            let [to_end, cycle] = [next, from.into()].map(|first| (i128::from(to) - first) / increment + 1);
            // A statement that goes round a short cycle would otherwise run again for each round.
            block.remaining = if steps.cycles && wanted.used as i128 >= cycle { count } else { count.min(to_end) };
            let last = match block.remaining - to_end {
                ..=0 => next + (block.remaining - 1) * increment,
                beyond => i128::from(from) + (beyond - 1) % cycle * increment,
            };
            block.state.position = Position { last: last as i64, is_used: true };
        }
        Ok(Some(block))
    }

    /// The last value that anybody may have used.
    pub fn position(&self, sequence: &Sequence, txn: &dyn mvcc::Transaction) -> Result<Position, Failure> {
        let Some(bytes) = txn.meta(&State::key(sequence.instance))? else {
            return Ok(Position { last: sequence.first, is_used: false });
        };
        let stored: State = STATE.deserialize(&bytes)?;
        Ok(self
            .reserved
            .read()
            .get(&sequence.instance)
            .filter(|block| block.state == stored)
            .map_or(stored.position, |block| block.position))
    }

    /// Takes a block whose state is durable.
    pub fn insert(&self, block: Block) {
        let generation = self.generation(block.state.instance);
        self.reserved.write().insert(block.state.instance, Block { generation, ..block });
    }

    /// Gives up all blocks. Returns the states that free their remaining values.
    pub fn release(&self) -> Vec<State> {
        let blocks = std::mem::take(&mut *self.reserved.write()).into_values().filter(|block| block.remaining > 0);
        blocks.map(|Block { state, position, .. }| State { revision: state.revision + 1, position, ..state }).collect()
    }
}

impl Block {
    fn serves(&self, sequence: &Sequence) -> bool {
        self.remaining > 0 && self.steps == sequence.steps
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine_storage::Memory;

    #[test]
    fn gateways_hand_out_each_value_once() {
        let (steps, datatype) = (Steps { increment: 1, min: 1, max: 70, cycles: false }, DataType::Int2);
        let sequence = Sequence {
            id: 1,
            name: QualifiedName::decode("s"),
            instance: 7,
            first: 1,
            start: 1,
            datatype,
            steps,
            cache: 1,
            owner: None,
        };
        let wanted = Wanted { sequence, position: None, used: 0 };
        let (mut store, mut proposals, mut values) = (Store::new(Memory::new()).unwrap(), Vec::new(), Vec::new());
        for author in [1 << 32, 2 << 32, 3 << 32] {
            let blocks = Blocks::default();
            let block = blocks.plan(&wanted, State::read(7, &store).unwrap(), author).unwrap().unwrap();
            // All earlier proposals arrive again.
            proposals.push(block.state);
            for state in proposals.iter().rev() {
                state.apply(store.applied() + 1, &mut store).unwrap();
            }
            blocks.insert(block);
            values.extend(std::iter::from_fn(|| blocks.take(&wanted.sequence)).map(|(_, value)| value.first));
        }
        assert_eq!(values, (1..=70).collect::<Vec<_>>());
        let error = Blocks::default().plan(&wanted, State::read(7, &store).unwrap(), 3).unwrap_err();
        assert_eq!(error.state, SqlState::SEQUENCE_LIMIT);
    }

    #[test]
    fn only_a_state_without_the_mark_of_a_reservation_voids_a_block() {
        let wanted = Wanted { sequence: Sequence::of_transaction_ids(), position: None, used: 0 };
        let blocks = Blocks::default();
        let block = blocks.plan(&wanted, None, 1 << 32).unwrap().unwrap();
        blocks.insert(block);
        let foreign = Blocks::default().plan(&wanted, Some(block.state), 2 << 32).unwrap().unwrap().state;
        assert_eq!(foreign.author, 0x2_7273_7276);
        blocks.follow(&foreign);
        assert!(blocks.take(&wanted.sequence).is_some());
        blocks.follow(&State { author: 2 << 32, ..foreign });
        assert!(blocks.take(&wanted.sequence).is_none());
    }
}
