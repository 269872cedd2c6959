//! Makes a statement that runs several times use each sequence as if it ran once.
//!
//! A sequence is outside of transactions, so undoing a run does not undo its calls. The statement therefore keeps a [`Journal`] for
//! each sequence. A later run gets the recorded results of `nextval`, `setval` and `last_value`, and reaches the sequence itself
//! only behind the last recorded call. Take `SELECT setval('s', last_value + 10) FROM s`, with `s` at 5:
//!
//! | run | `last_value` | `setval` |
//! | --- | --- | --- |
//! | 1 | reads 5, and records that | stops, until the host has stored 15 |
//! | 2 | gets 5 from the journal | finds 15 in the journal, and goes on |
//!
//! Locks are acquired after a run, so a call could overtake a lock that the statement names before it. Where that may show, the
//! statement first stops for its locks. Values that it has drawn all the same are replaced if somebody sets or alters the sequence
//! during the wait. Those that the last run does not use go back to their block.
//!
//! One run for each `setval` would take quadratic time, and would never end if the value differed in each run. So after
//! [`IMMEDIATE_SETS`] calls, or after one that differs, the statement *defers*: it goes on with a private position, which the host
//! stores when the result stands, and before the commit.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

use super::Inputs;
use crate::error::{Error, Failure, SqlState, locks_first};
use crate::schema::sequence::{Blocks, Position, Sequence, Values, Wanted};
use engine_mvcc::{Isolation, Transaction, space};

/// The calls of `setval` in one statement that other sessions see at once.
const IMMEDIATE_SETS: usize = 16;
/// How often a statement stops for its locks. After more grants it would escalate them.
const LOCK_STOPS: u8 = 2;
/// How often a statement replaces its values because others have set the sequence.
const RENEWALS: u8 = 3;
/// After this many reservations, a statement takes its values with the grant. Others could otherwise void each block before its run.
const SHARED_RESERVATIONS: usize = 8;

/// How a session has used sequences.
#[derive(Debug, Default)]
pub(super) struct Sequences {
    /// The results of `currval` before the statement, by instance.
    current: BTreeMap<u64, i64>,
    /// That of the last `nextval` before the statement.
    last: Option<Sequence>,
    statement: Statement,
}

/// What lasts over all runs of a statement, except for `last`.
#[derive(Debug, Default)]
struct Statement {
    /// By instance.
    journals: BTreeMap<u64, Journal>,
    /// That of the last `nextval` in the present run.
    last: Option<Sequence>,
    sets: usize,
    defers: bool,
    lock_stops: u8,
    /// How many locks the statement had claimed at the last of these stops.
    locked: usize,
    renewals: u8,
    /// Whether a result with its values has left, perhaps as an attempt to commit that is still under way.
    is_exposed: bool,
    /// How often any run has changed the `currval` of any sequence.
    changes: usize,
    /// See [`Ahead`].
    ahead: Vec<Range<usize>>,
}

/// Lasts while a write handles rows whose values it has drawn beforehand. `currval` would then give each row the value of the last
/// one, where PostgreSQL gives each its own. So it is refused.
pub(crate) struct Ahead<'a>(&'a Inputs);

impl Drop for Ahead<'_> {
    fn drop(&mut self) {
        self.0.draws.write().sequences.statement.ahead.pop();
    }
}

/// The calls of one sequence, which are numbered from 0.
#[derive(Debug, Default)]
struct Journal {
    /// Each with the number of its first call.
    entries: Vec<(usize, Entry)>,
    /// Where the sequence stood before a call, unless that is where the call before has left it.
    seen: BTreeMap<usize, Position>,
    reservations: usize,
    /// The errors of a `nextval` after so many calls, where the host has found the sequence at its limit.
    exhaustions: BTreeMap<usize, Error>,
    run: Run,
}

#[derive(Clone, Copy, Debug)]
enum Entry {
    Drawn(Values),
    Set(Position),
}

/// What the present run has done with a sequence.
#[derive(Debug, Default)]
struct Run {
    /// How many calls of the journal it has made.
    calls: usize,
    /// The result of `currval`, with its number among the [`Statement::changes`].
    current: Option<(i64, usize)>,
    deferred: Option<(Sequence, Position)>,
}

impl Journal {
    fn len(&self) -> usize {
        self.entries.last().map_or(0, |(first, entry)| match entry {
            Entry::Drawn(values) => first + values.count,
            Entry::Set(_) => first + 1,
        })
    }

    /// The entry of one call.
    fn get(&self, call: usize) -> Option<Entry> {
        let (first, entry) = self.entries[..self.entries.partition_point(|(first, _)| *first <= call)].last()?;
        match *entry {
            Entry::Drawn(values) => values.skip(call - first).map(|rest| Entry::Drawn(Values { count: 1, ..rest })),
            Entry::Set(_) => (call == *first).then_some(*entry),
        }
    }

    /// Where the call before this one has left the sequence.
    fn left_before(&self, call: usize) -> Option<Position> {
        Some(match self.get(call.checked_sub(1)?)? {
            Entry::Drawn(values) => Position { last: values.first, is_used: true },
            Entry::Set(position) => position,
        })
    }

    fn has_set_from(&self, call: usize) -> bool {
        self.entries.iter().rev().take_while(|(first, _)| *first >= call).any(|(_, it)| matches!(it, Entry::Set(_)))
    }

    /// Records the next value of a block, if there is one.
    fn draw(&mut self, sequence: &Sequence, blocks: &Blocks) -> Option<i64> {
        let (before, value) = blocks.take(sequence)?;
        match self.entries.last_mut() {
            Some((_, Entry::Drawn(values))) if values.is_followed_by(value) => values.count += 1,
            Some(_) => self.entries.push((self.len(), Entry::Drawn(value))),
            None => {
                self.seen.entry(0).or_insert(before);
                self.entries.push((0, Entry::Drawn(value)));
            }
        }
        Some(value.first)
    }

    /// Removes the calls that the present run has not made. Their values go back to `blocks`.
    fn truncate(&mut self, instance: u64, blocks: Option<&Blocks>) {
        let calls = self.run.calls;
        while self.len() > calls {
            let (first, entry) = self.entries.pop().expect("the journal is not empty");
            let Entry::Drawn(values) = entry else { continue };
            let kept = calls.saturating_sub(first);
            if kept > 0 {
                self.entries.push((first, Entry::Drawn(Values { count: kept, ..values })));
            }
            if let Some((blocks, unused)) = blocks.zip(values.skip(kept)) {
                blocks.give_back(instance, unused);
            }
        }
        self.seen.retain(|&call, _| call <= calls);
        self.exhaustions.retain(|&call, _| call <= calls);
    }

    /// Whether another session has set the sequence since the first value was drawn. A statement that has set it too keeps its values.
    fn is_stale(&self, instance: u64, blocks: &Blocks) -> bool {
        matches!(self.entries.first(), Some((_, Entry::Drawn(values))) if !blocks.is_current(instance, values))
            && !self.has_set_from(0)
    }
}

impl Statement {
    fn has_stale_values(&self, blocks: &Blocks) -> bool {
        let may_renew = self.renewals < RENEWALS && !self.is_exposed;
        may_renew && self.journals.iter().any(|(instance, journal)| journal.is_stale(*instance, blocks))
    }

    /// Stops the statement if it has to get its locks before it changes a sequence. Nothing takes a `setval` back, so that waits for
    /// all locks. A value is usually drawn at once, because each INSERT would otherwise need a second request for locks.
    fn await_locks(&mut self, txn: &dyn Transaction, sets: bool, are_tables_locked: bool) -> Result<(), Error> {
        let is_read_committed = txn.modes().0 == Isolation::ReadCommitted;
        let Some(claims) = txn.claims().filter(|_| self.lock_stops < LOCK_STOPS) else { return Ok(()) };
        let (attempt, claimed) = (&claims.attempt, &claims.locks()[claims.attempt.start.locks..]);
        let count = claimed.len() + attempt.session.as_ref().map_or(0, Vec::len);
        let stops = if attempt.known.was_granted {
            sets && count > self.locked
        } else {
            count > 0 && (sets || are_tables_locked || attempt.is_explicit)
        };
        // With a fixed snapshot, the grant for a whole run is what notices that a locked row has changed.
        let moves = is_read_committed || attempt.known.is_alone;
        if !stops || !moves && claimed.iter().any(|lock| space::is_data(&lock.key)) {
            return Ok(());
        }
        (self.lock_stops, self.locked) = (self.lock_stops + 1, count);
        Err(locks_first())
    }
}

impl Sequences {
    /// A new statement begins.
    pub fn begin(&mut self) {
        let Statement { journals, last, .. } = std::mem::take(&mut self.statement);
        self.last = last.or(self.last.take());
        for (instance, journal) in journals {
            self.current.extend(journal.run.current.map(|(value, _)| (instance, value)));
        }
    }

    /// The statement runs again.
    pub fn rewind(&mut self, blocks: &Blocks) {
        let statement = &mut self.statement;
        if statement.has_stale_values(blocks) {
            statement.renewals += 1;
            statement.journals.retain(|instance, journal| !journal.is_stale(*instance, blocks));
        }
        statement.last = None;
        statement.journals.values_mut().for_each(|journal| journal.run = Run::default());
    }

    pub fn is_at_start_of_run(&self) -> bool {
        let is_new = |run: &Run| run.calls == 0 && run.current.is_none() && run.deferred.is_none();
        self.statement.last.is_none() && self.statement.journals.values().all(|journal| is_new(&journal.run))
    }

    pub fn is_at_start_of_statement(&self) -> bool {
        self.statement.journals.is_empty()
    }
}

fn stop() -> Error {
    Error::new(SqlState::SEQUENCE_FIRST, "the statement needs a sequence")
}

fn unused() -> Error {
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "this session has not used the sequence yet")
        .with_hint("call nextval first")
}

/// What a statement asks.
impl Inputs {
    /// `nextval`.
    pub(crate) fn next_value(&self, sequence: Sequence, txn: &dyn Transaction) -> Result<i64, Error> {
        self.draw(|draws| {
            let (statement, instance) = (&mut draws.sequences.statement, sequence.instance);
            let mut journal = statement.journals.entry(instance).or_default();
            let value = if let Some((_, position)) = &mut journal.run.deferred {
                *position = Position { last: sequence.after(*position)?, is_used: true };
                position.last
            } else if let Some(Entry::Drawn(value)) = journal.get(journal.run.calls)
                && value.steps == sequence.steps
            {
                journal.run.calls += 1;
                value.first
            } else if let Some(error) = journal.exhaustions.get(&journal.run.calls) {
                // Also if the handler of an earlier run has set the sequence back since.
                return Err(error.clone());
            } else {
                if journal.len() > journal.run.calls {
                    journal.truncate(instance, (!statement.is_exposed).then_some(&*self.blocks));
                }
                statement.await_locks(txn, false, self.are_tables_locked.load(Relaxed))?;
                journal = statement.journals.get_mut(&instance).expect("just inserted");
                let drawn = if self.may_be_behind() { None } else { journal.draw(&sequence, &self.blocks) };
                let Some(value) = drawn else {
                    draws.wanted = Some(Wanted { sequence, position: None, used: journal.run.calls });
                    return Err(stop());
                };
                journal.run.calls += 1;
                value
            };
            (journal.run.current, statement.last) = (Some((value, statement.changes)), Some(sequence));
            statement.changes += 1;
            Ok(value)
        })
    }

    /// `setval`.
    pub(crate) fn set_value(&self, sequence: Sequence, to: Position, txn: &dyn Transaction) -> Result<i64, Failure> {
        let (last, min, max) = (to.last, sequence.steps.min, sequence.steps.max);
        if !(min..=max).contains(&last) {
            let message =
                format!("{last} is outside of the sequence {:?}, which goes from {min} to {max}", sequence.name);
            return Err(Error::new(SqlState::NUMERIC_OUT_OF_RANGE, message).into());
        }
        let before = self.blocks.position(&sequence, txn)?;
        self.draw(|draws| {
            let (statement, instance) = (&mut draws.sequences.statement, sequence.instance);
            let journal = statement.journals.entry(instance).or_default();
            journal.seen.entry(0).or_insert(before);
            let calls = journal.run.calls;
            if journal.run.deferred.is_none() && matches!(journal.get(calls), Some(Entry::Set(set)) if set == to) {
                journal.run.calls += 1;
            } else if statement.defers || statement.sets >= IMMEDIATE_SETS || journal.has_set_from(calls) {
                (statement.defers, journal.run.deferred) = (true, Some((sequence, to)));
            } else {
                journal.truncate(instance, (!statement.is_exposed).then_some(&*self.blocks));
                statement.await_locks(txn, true, true)?;
                draws.wanted = Some(Wanted { sequence, position: Some(to), used: calls });
                return Err(stop().into());
            }
            journal.run.current = to.is_used.then_some((last, statement.changes)).or(journal.run.current);
            statement.changes += 1;
            Ok(last)
        })
    }

    /// Where a sequence stands, without the values that this gateway has reserved and not used.
    pub(crate) fn position(&self, sequence: &Sequence, txn: &dyn Transaction) -> Result<Position, Failure> {
        let now = self.blocks.position(sequence, txn)?;
        Ok(self.draw(|draws| {
            let journal = draws.sequences.statement.journals.entry(sequence.instance).or_default();
            let (calls, left) = (journal.run.calls, journal.left_before(journal.run.calls));
            if let Some((_, position)) = journal.run.deferred {
                return position;
            }
            if calls < journal.len() {
                return journal.seen.get(&calls).copied().or(left).expect("the first call records what was before");
            }
            if left == Some(now) {
                journal.seen.remove(&calls);
            } else {
                journal.seen.insert(calls, now);
            }
            now
        }))
    }

    /// The sequence that `lastval` reads.
    pub(crate) fn last_sequence(&self) -> Result<Sequence, Error> {
        let Sequences { last, statement, .. } = &self.draws.read().sequences;
        statement.last.as_ref().or(last.as_ref()).cloned().ok_or_else(unused)
    }

    /// `currval`.
    pub(crate) fn current_value(&self, Sequence { instance, .. }: &Sequence) -> Result<i64, Error> {
        let Sequences { current, statement, .. } = &self.draws.read().sequences;
        match statement.journals.get(instance).and_then(|journal| journal.run.current) {
            None => current.get(instance).copied().ok_or_else(unused),
            Some((_, change)) if statement.ahead.iter().any(|ahead| ahead.contains(&change)) => Err(
                Error::unsupported("currval or lastval for one of several rows that a statement has drawn values for")
                    .with_hint("read the column instead, as in RETURNING id or NEW.id"),
            ),
            Some((value, _)) => Ok(value),
        }
    }

    /// A mark for [`Inputs::ahead_since`].
    pub(crate) fn sequence_changes(&self) -> usize {
        if self.has_drawn() { self.draws.read().sequences.statement.changes } else { 0 }
    }

    /// Says that the values since a mark belong to several rows, none of which is written yet. `None` if there are no such values.
    pub(crate) fn ahead_since(&self, mark: usize) -> Option<Ahead<'_>> {
        let changes = Some(mark..self.sequence_changes()).filter(|changes| !changes.is_empty())?;
        self.draws.write().sequences.statement.ahead.push(changes);
        Some(Ahead(self))
    }

    /// For DISCARD ALL. Returns whether earlier statements had left any values.
    pub(crate) fn forget_current_values(&self) -> bool {
        let Sequences { current, last, .. } = &mut self.draws.write().sequences;
        *last = None;
        !std::mem::take(current).is_empty()
    }

    /// Whether the statement must run again after a wait, because another session has set a sequence from which it has drawn.
    pub(crate) fn has_stale_values(&self) -> bool {
        self.has_drawn() && self.draws.read().sequences.statement.has_stale_values(&self.blocks)
    }
}

/// What the host of a statement asks and tells.
impl Inputs {
    /// Tells whether the replica may lack a `setval` that has returned on another node. The statement then stops before it draws.
    pub fn set_may_be_behind(&self, may_be_behind: bool) {
        self.may_be_behind.store(may_be_behind, Relaxed);
    }

    pub fn may_be_behind(&self) -> bool {
        self.may_be_behind.load(Relaxed)
    }

    /// Tells whether somebody has a table or a sequence in ACCESS EXCLUSIVE mode, so that the statement is likely to wait.
    pub fn set_tables_are_locked(&self, are_locked: bool) {
        self.are_tables_locked.store(are_locked, Relaxed);
    }

    /// What the statement has stopped for.
    pub fn wanted(&self) -> Option<Wanted> {
        self.draws.read().wanted.clone()
    }

    /// Whether any run of the statement has deferred a `setval`.
    pub fn defers(&self) -> bool {
        self.has_drawn() && self.draws.read().sequences.statement.defers
    }

    /// The next position to store before the result of the last run may leave. `None` if that run has stopped.
    #[inline]
    pub fn deferred(&self) -> Option<Wanted> {
        if !self.defers() {
            return None;
        }
        let draws = self.draws.read();
        let journals = &draws.sequences.statement.journals;
        let (sequence, position) = journals.values().find_map(|journal| journal.run.deferred.clone())?;
        draws.wanted.is_none().then_some(Wanted { sequence, position: Some(position), used: 0 })
    }

    /// Notes that what the statement has wanted or deferred is durable.
    pub fn grant(&self, wanted: &Wanted) {
        self.draw(|draws| {
            let statement = &mut draws.sequences.statement;
            // The ids of transactions have no journal.
            let Some(journal) = statement.journals.get_mut(&wanted.sequence.instance) else { return };
            if let Some(position) = wanted.position {
                journal.entries.push((journal.len(), Entry::Set(position)));
                journal.run.deferred = None;
                statement.sets += 1;
                return;
            }
            journal.reservations += 1;
            if journal.reservations > SHARED_RESERVATIONS {
                (0..=wanted.used).map_while(|_| journal.draw(&wanted.sequence, &self.blocks)).for_each(drop);
            }
        });
    }

    /// Takes the error with which a reservation has failed. If the sequence is at its limit, the next run raises that at the call, where
    /// a handler can catch it. Any other error ends the statement.
    pub fn refuse(&self, error: Error) -> Result<(), Error> {
        let wanted = self.wanted().filter(|_| error.state == SqlState::SEQUENCE_LIMIT);
        self.draw(|draws| {
            match wanted.and_then(|wanted| draws.sequences.statement.journals.get_mut(&wanted.sequence.instance)) {
                Some(journal) => {
                    journal.exhaustions.insert(journal.len(), error);
                    Ok(())
                }
                None => Err(error),
            }
        })
    }

    /// The result of the last run is about to leave. The values that only earlier runs have drawn go back.
    #[inline]
    pub fn expose_values(&self) {
        if !self.has_drawn() {
            return;
        }
        let statement = &mut self.draws.write().sequences.statement;
        if !std::mem::replace(&mut statement.is_exposed, true) {
            for (instance, journal) in &mut statement.journals {
                // A stored `setval` has voided the block, and a later run must still find it.
                if !journal.has_set_from(journal.run.calls) {
                    journal.truncate(*instance, Some(&self.blocks));
                }
            }
        }
    }
}
