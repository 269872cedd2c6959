//! What the statements of a session take from outside: the time, random numbers, and values of sequences.
//!
//! Only the gateway computes these, and the log gets the finished rows. So replicas agree. A statement that runs again gets the
//! same inputs again, so it leaves no gap in a sequence. Its notices and its changes of settings wait here for the session.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use sha2::{Digest, Sha256};

use crate::error::notice::Notice;
use crate::error::{Error, Failure, SqlState};
use crate::schema::sequence::{Blocks, Position, Sequence, Wanted};
use crate::settings::Pending;
use crate::settings::meter::Meter;
use crate::types::{Description, TimestampTz};
use engine_base::latch::Latch;
use engine_mvcc::{Time, Transaction};

const MAX_NOTICES: usize = 10_000;

#[derive(Debug)]
pub struct Inputs {
    seed: [u64; 3],
    blocks: Arc<Blocks>,
    /// When the transaction and the statement began; `u64::MAX` without a clock.
    times: [AtomicU64; 2],
    /// Whether the statement has changed `draws`. Most do not, and need not take the latch.
    has_drawn: AtomicBool,
    draws: Latch<Draws>,
    is_in_transaction: AtomicBool,
    has_temporary: AtomicBool,
    /// Whether `description` has a value. Most statements then need not take its latch.
    is_described: AtomicBool,
    /// The columns that the client expects of the statement.
    description: Latch<Option<Arc<Description>>>,
    /// The client's text of the last statement that could call `current_query`. Other statements do not take this latch.
    query: Latch<Option<Arc<str>>>,
    pub(super) meter: Meter,
}

#[derive(Debug, Default)]
struct Draws {
    /// The number of earlier statements that have drawn.
    statements: u64,
    /// How many random numbers the present run has taken.
    randoms: u64,
    /// By instance.
    sequences: BTreeMap<u64, Calls>,
    /// The instance of the last `nextval`.
    last: Option<u64>,
    wanted: Option<Wanted>,
    /// What the statement has set, for the session to adopt.
    settings: Vec<Pending>,
    notices: Vec<Notice>,
}

/// The calls of one sequence.
#[derive(Debug, Default)]
struct Calls {
    /// The result of `currval` before the statement.
    before: Option<i64>,
    /// Those of the statement, each with whether it was `setval`.
    made: Vec<(Position, bool)>,
    /// How many of them the present run has made.
    next: usize,
}

/// Inputs are no settings, so they do not count in a comparison of these.
impl PartialEq for Inputs {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Inputs {}

impl Inputs {
    /// No other session may ever have the same seed.
    pub fn new(seed: [u64; 3], blocks: Arc<Blocks>) -> Self {
        Self {
            seed,
            blocks,
            times: [u64::MAX; 2].map(AtomicU64::new),
            has_drawn: AtomicBool::new(false),
            draws: Latch::default(),
            is_in_transaction: false.into(),
            has_temporary: false.into(),
            is_described: false.into(),
            description: Latch::default(),
            query: Latch::default(),
            meter: Meter::default(),
        }
    }

    /// A new statement begins.
    #[inline]
    pub fn begin(&self, time: Option<Time>, is_in_transaction: bool) {
        self.is_in_transaction.store(is_in_transaction, Relaxed);
        self.meter.begin();
        self.rewind_effects();
        for place in &self.times[usize::from(is_in_transaction)..] {
            place.store(time.unwrap_or(u64::MAX), Relaxed);
        }
        if self.has_drawn.load(Relaxed) {
            let draws = &mut *self.draws.write();
            self.has_drawn.store(false, Relaxed);
            (draws.statements, draws.randoms, draws.wanted) = (draws.statements + 1, 0, None);
            draws
                .sequences
                .values_mut()
                .for_each(|calls| *calls = Calls { before: calls.current(), ..Calls::default() });
        }
    }

    /// The statement runs again.
    pub fn rewind(&self) {
        self.meter.rewind();
        self.rewind_effects();
        if self.has_drawn.load(Relaxed) {
            let draws = &mut *self.draws.write();
            (draws.randoms, draws.wanted) = (0, None);
            draws.sequences.values_mut().for_each(|calls| calls.next = 0);
        }
    }

    /// Forgets the settings and notices of the last run.
    #[inline]
    pub fn rewind_effects(&self) {
        if self.has_drawn() {
            self.take_settings();
            self.take_notices();
        }
    }

    #[inline]
    pub fn has_drawn(&self) -> bool {
        self.has_drawn.load(Relaxed)
    }

    pub fn is_in_transaction(&self) -> bool {
        self.is_in_transaction.load(Relaxed)
    }

    /// The number of the session's schema for temporary tables, once it has used that.
    pub fn temporary(&self) -> Option<u64> {
        self.has_temporary.load(Relaxed).then(|| self.hash([u64::MAX; 2]) as u64)
    }

    pub fn use_temporary(&self) {
        self.has_temporary.store(true, Relaxed);
    }

    pub fn expect_columns(&self, description: Option<Arc<Description>>) {
        let was_described = self.is_described.swap(description.is_some(), Relaxed);
        if was_described || description.is_some() {
            *self.description.write() = description;
        }
    }

    #[inline]
    pub fn description(&self) -> Option<Arc<Description>> {
        if self.is_described.load(Relaxed) { self.description.read().clone() } else { None }
    }

    pub fn set_query(&self, text: Option<Arc<str>>) {
        *self.query.write() = text;
    }

    /// `current_query`.
    pub fn query(&self) -> Option<Arc<str>> {
        self.query.read().clone()
    }

    /// Notices beyond `MAX_NOTICES` are dropped. See also `Variables::notice`.
    pub fn notice(&self, notice: Notice) {
        self.draw(|draws| draws.notices.extend((draws.notices.len() < MAX_NOTICES).then_some(notice)));
    }

    pub fn take_notices(&self) -> Vec<Notice> {
        self.take(|draws| &mut draws.notices)
    }

    /// Changes a setting once the statement has succeeded. The caller has checked it.
    pub fn set(&self, pending: impl Into<Pending>) {
        let pending: Pending = pending.into();
        let new = &pending.setting;
        self.draw(|draws| {
            draws.settings.retain(|Pending { setting: old, .. }| (&old.name, old.local) != (&new.name, new.local));
            draws.settings.push(pending.clone());
        });
    }

    pub fn settings(&self) -> Vec<Pending> {
        self.draws.read().settings.clone()
    }

    pub fn take_settings(&self) -> Vec<Pending> {
        self.take(|draws| &mut draws.settings)
    }

    #[inline]
    fn take<T>(&self, list: fn(&mut Draws) -> &mut Vec<T>) -> Vec<T> {
        if self.has_drawn.load(Relaxed) { std::mem::take(list(&mut self.draws.write())) } else { Vec::new() }
    }

    /// Where a sequence stands, without the values that this gateway has reserved and not used.
    pub fn position(&self, sequence: &Sequence, txn: &dyn Transaction) -> Result<Position, Failure> {
        self.blocks.position(sequence, txn)
    }

    pub fn transaction_time(&self) -> Result<TimestampTz, Error> {
        time(&self.times[0])
    }

    pub fn statement_time(&self) -> Result<TimestampTz, Error> {
        time(&self.times[1])
    }

    fn draw<T>(&self, f: impl FnOnce(&mut Draws) -> T) -> T {
        let draws = &mut self.draws.write();
        self.has_drawn.store(true, Relaxed);
        f(draws)
    }

    /// A hash of the seed and a count, so that one result does not reveal the next one.
    pub fn random(&self) -> u128 {
        self.hash(self.draw(|draws| {
            draws.randoms += 1;
            [draws.statements, draws.randoms]
        }))
    }

    fn hash(&self, [statement, count]: [u64; 2]) -> u128 {
        let words = [self.seed[0], self.seed[1], self.seed[2], statement, count];
        let hash = Sha256::digest(words.map(u64::to_le_bytes).as_flattened());
        u128::from_le_bytes(*hash.first_chunk().expect("a hash has 32 bytes"))
    }

    /// `nextval`.
    pub fn next_value(&self, sequence: Sequence) -> Result<i64, Error> {
        self.call(sequence, None)
    }

    /// `setval`.
    pub fn set_value(&self, sequence: Sequence, position: Position) -> Result<i64, Error> {
        let (last, min, max) = (position.last, sequence.steps.min, sequence.steps.max);
        if !(min..=max).contains(&last) {
            let message =
                format!("{last} is outside of the sequence {:?}, which goes from {min} to {max}", sequence.name);
            return Err(Error::new(SqlState::NUMERIC_OUT_OF_RANGE, message));
        }
        self.call(sequence, Some(position))
    }

    fn call(&self, sequence: Sequence, position: Option<Position>) -> Result<i64, Error> {
        self.draw(|draws| {
            let (instance, sets) = (sequence.instance, position.is_some());
            let calls = draws.sequences.entry(instance).or_default();
            if calls.made.get(calls.next).is_none_or(|(made, has_set)| has_set.then_some(*made) != position) {
                calls.made.truncate(calls.next);
                let Some(last) = (!sets).then(|| self.blocks.take(&sequence)).flatten() else {
                    draws.wanted = Some(Wanted { sequence, position, used: calls.next });
                    return Err(Error::new(SqlState::SEQUENCE_FIRST, "the statement needs a sequence"));
                };
                calls.made.push((Position { last, is_used: true }, false));
            }
            draws.last = if sets { draws.last } else { Some(instance) };
            calls.next += 1;
            Ok(calls.made[calls.next - 1].0.last)
        })
    }

    /// `currval` of a sequence, or `lastval`.
    pub fn current_value(&self, sequence: Option<&Sequence>) -> Result<i64, Error> {
        let draws = self.draws.read();
        let instance = sequence.map(|sequence| sequence.instance).or(draws.last);
        instance.and_then(|instance| draws.sequences.get(&instance)?.current()).ok_or_else(|| {
            Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "this session has not used the sequence yet")
                .with_hint("call nextval first")
        })
    }

    /// What the statement has stopped for.
    pub fn wanted(&self) -> Option<Wanted> {
        self.draws.read().wanted.clone()
    }

    /// Notes that what the statement has wanted is durable.
    pub fn grant(&self, wanted: &Wanted) {
        self.draw(|draws| {
            draws.sequences.entry(wanted.sequence.instance).or_default().made.extend(wanted.position.zip(Some(true)));
        });
    }
}

impl Calls {
    fn current(&self) -> Option<i64> {
        let last = self.made[..self.next].iter().rfind(|(position, _)| position.is_used);
        last.map(|(position, _)| position.last).or(self.before)
    }
}

fn time(place: &AtomicU64) -> Result<TimestampTz, Error> {
    match place.load(Relaxed) {
        u64::MAX => Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the database has no clock")
            .with_hint("give it one in DatabaseOptions::time")),
        time => Ok(TimestampTz::from_unix_millis(time)),
    }
}
