//! The locks that a transaction needs, and the validated reads that these locks protect.
//!
//! A statement does not wait while it runs. It *claims* locks here, and its session acquires them afterwards. Each write and
//! each read that the commit validates claims a lock. So the commit of a transaction that has its locks cannot conflict with
//! another such transaction. The exception is a read of rows under SERIALIZABLE, which takes no lock.
//!
//! Another exception is a *load*: a transaction that inserts more rows than it can lock. To lock the whole table instead would
//! deadlock two loads of different rows. So its further new keys take no locks, and only validation finds a duplicate among them.
//! It keeps at least one row lock in each table, for which those wait who lock all rows.
//!
//! A rollback to a savepoint releases locks, so it also removes their reads: those only protected the writes that it undoes.
//!
//! The reads of a large transaction stay small in two ways. The keys that only have to exist go to a [`KeyList`]. And a transaction
//! that has locked all rows of a table against writers validates the whole table instead of further keys and ranges. It then also
//! conflicts with a write to another row between its snapshot and its lock.

mod checks;
mod key_list;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use self::key_list::KeyList;
use super::space::{self, OBJECT, SCHEMA};
use crate::UnlockedReads;
use crate::locks::{Entry, FEW, Index, Key, Lock, Mode};
use engine_storage::KeyRange;

knob! {
    /// A transaction whose locks take more bytes escalates: in a table where it has many, it locks all rows.
    MEMORY = "locks.memory", 16 << 20, at least 0
}

knob! {
    /// Beyond this many validated reads, the keys that only have to exist go to a [`KeyList`].
    LISTED = "locks.listed_reads", 1024, at least 0
}

/// From this many validated reads on, a read under an escalated lock validates its whole table.
const READS_OF_WHOLE_TABLE: usize = 1 << 15;

/// The memory of a lock besides its key, here and in the lock table, roughly.
const LOCK: usize = 256;

/// A transaction with fewer locks is no load, however little memory it has.
const LOCKS_OF_LOAD: usize = 64;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[expect(clippy::unsafe_derive_deserialize, reason = "a probe only places a static in a section")]
pub struct Claims {
    /// Whether reads and writes claim locks. Otherwise the transaction only has advisory ones.
    #[doc(hidden)]
    pub implicit: bool,
    /// Whether the present writes add a row whose statement fails if one of its keys exists.
    #[serde(skip)]
    #[doc(hidden)]
    pub is_inserting: bool,
    /// In the order of the claims.
    locks: Vec<Lock>,
    /// The reads to validate, each as the lock that it would need. With `FOR_KEY_SHARE`, the key only has to exist.
    reads: Vec<Lock>,
    /// Further keys that have to exist.
    #[serde(default)]
    existing: KeyList,
    /// The modes of each key in `locks` and in `reads`, as bits. Empty while there are few.
    keys: BTreeMap<Key, [u8; 2]>,
    /// The ranges in each of the two.
    ranges: [BTreeSet<Lock>; 2],
    memory: usize,
    /// For each table that the transaction loads, a new row that it has locked.
    #[serde(default)]
    loaded: Vec<Key>,
    /// Lowers [`MEMORY`].
    #[serde(skip)]
    pub(super) limit: Option<usize>,
    #[serde(skip)]
    #[doc(hidden)]
    pub attempt: Attempt,
    #[serde(skip, default = "UnlockedReads::unknown")]
    #[doc(hidden)]
    pub unlocked: UnlockedReads,
}

#[derive(Clone, Copy)]
enum List {
    Locks,
    Reads,
}

/// A point in the claims to roll back to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    pub locks: usize,
    reads: usize,
    existing: usize,
}

/// What an earlier run of a statement has found in the way of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// Another transaction has locked this very key.
    Key,
    /// Another transaction has locked a range around the key. Nobody knows whether it needs the key itself.
    Range,
}

/// One run of a statement.
#[derive(Clone, Debug, Default, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Attempt {
    pub known: Known,
    pub start: Mark,
    /// The locks for which the statement does not wait.
    pub at_once: BTreeSet<Lock>,
    /// The locks that end with the statement.
    pub momentary: Vec<Lock>,
    /// The rows that the statement locks FOR KEY SHARE, and that an earlier claim covers. That mode lets others update a row, so the
    /// statement has to look for newer versions of these too if it waits for another lock.
    pub relocked: BTreeSet<Lock>,
    /// The rows that the statement has chosen and locked, and that a trigger has kept it from writing.
    pub skipped: Vec<Key>,
    /// Whether an escalated lock stands for one that the statement has claimed. See [`Claims::validated_rows`].
    pub has_escalated: bool,
    /// The advisory locks of the session, if the statement has changed them.
    pub session: Option<Vec<Lock>>,
    /// Whether the statement asks for explicit locks.
    pub is_explicit: bool,
    /// After how many grants of locks the statement runs again if anybody has committed meanwhile.
    pub refreshes: usize,
    pub wants_listing: bool,
    /// Whether rows have left for the client, so that the statement cannot run again.
    pub has_streamed: bool,
}

/// What the session tells a statement, much of it from the earlier runs of the statement.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Known {
    pub session: u64,
    /// Whether the statement is a transaction of its own.
    pub is_alone: bool,
    /// The advisory locks of the session, each as often as it was taken.
    pub advisory: Vec<Lock>,
    pub was_granted: bool,
    /// Whether each lock on a row covers all rows of its table.
    pub escalates: bool,
    /// Locks of others.
    pub busy: Option<Arc<Index<()>>>,
    /// The rows that the statement had chosen before it waited. It does not choose others.
    pub chosen: Option<Arc<BTreeSet<Vec<u8>>>>,
    pub listing: Option<Arc<[Entry]>>,
}

impl Claims {
    #[doc(hidden)]
    pub fn locks(&self) -> &[Lock] {
        &self.locks
    }

    pub(super) fn reads(&self) -> &[Lock] {
        &self.reads
    }

    pub(super) fn has_reads(&self) -> bool {
        !self.reads.is_empty() || !self.existing.is_empty()
    }

    /// The keys that nobody may have removed when the transaction commits.
    pub(super) fn existing(&self) -> impl Iterator<Item = &[u8]> {
        let listed = self.reads.iter().filter(|read| read.mode == Mode::FOR_KEY_SHARE).map(|read| &*read.key);
        listed.chain(self.existing.iter())
    }

    /// The memory that escalation does not bound, roughly.
    pub(super) fn collected(&self) -> usize {
        self.memory.saturating_sub(MEMORY.get()) + self.existing.memory()
    }

    #[doc(hidden)]
    pub fn mark(&self) -> Mark {
        Mark { locks: self.locks.len(), reads: self.reads.len(), existing: self.existing.len() }
    }

    #[doc(hidden)]
    pub fn roll_back(&mut self, mark: Mark) {
        self.existing.truncate(mark.existing);
        let released = self.locks.get(mark.locks..).unwrap_or_default();
        self.loaded.retain(|row| !released.iter().any(|lock| lock.covers(row)));
        for (list, all, keep) in
            [(List::Locks, &mut self.locks, mark.locks), (List::Reads, &mut self.reads, mark.reads)]
        {
            for lock in all.drain(keep.min(all.len())..) {
                self.memory -= LOCK + lock.key.len();
                if lock.end.is_some() {
                    self.ranges[list as usize].remove(&lock);
                } else {
                    Self::forget_key(&mut self.keys, list, &lock);
                }
            }
        }
        self.check_indexes();
    }

    fn forget_key(keys: &mut BTreeMap<Key, [u8; 2]>, list: List, lock: &Lock) {
        if let Some(modes) = keys.get_mut(&lock.key) {
            modes[list as usize] &= !(1 << lock.mode as u8);
            if *modes == [0; 2] {
                keys.remove(&lock.key);
            }
        }
    }

    /// Begins a run of a statement.
    #[doc(hidden)]
    pub fn begin(&mut self, known: Known) {
        self.check_indexes();
        // A panic may have ended the last statement within a row.
        self.is_inserting = false;
        self.attempt = Attempt { known, start: self.mark(), ..Attempt::default() };
    }

    /// Undoes the present run.
    #[doc(hidden)]
    pub fn begin_again(&mut self) {
        self.roll_back(self.attempt.start);
        let known = std::mem::take(&mut self.attempt.known);
        self.begin(known);
    }

    /// Ends a run. If it has escalated, drops its locks on the rows that it has written there. The lock table would take tens of
    /// milliseconds for them, and the commit validates these rows anyway.
    #[doc(hidden)]
    pub fn drop_escalated(&mut self) {
        let start = self.attempt.start.locks;
        let is_escalation = |lock: &&Lock| lock.mode > Mode::FOR_SHARE && space::is_all_data(lock, &lock.key);
        let escalations: Vec<Lock> = self.locks.iter().skip(start).filter(is_escalation).cloned().collect();
        if escalations.is_empty() || self.attempt.is_explicit {
            return;
        }
        let is_covered = |lock: &Lock| {
            lock.end.is_none() && escalations.iter().any(|all| all.mode == lock.mode && all.covers(&lock.key))
        };
        let covered = self.locks.extract_if(start.., |lock| is_covered(lock));
        for lock in covered {
            self.memory -= LOCK + lock.key.len();
            Self::forget_key(&mut self.keys, List::Locks, &lock);
        }
        self.check_indexes();
    }

    /// Whether the statement has claimed locks, and has not got any yet.
    #[doc(hidden)]
    pub fn lacks_locks(&self) -> bool {
        !self.attempt.known.was_granted && self.locks.len() > self.attempt.start.locks
    }

    /// Claims a lock to wait for.
    #[doc(hidden)]
    pub fn claim(&mut self, key: &[u8], mode: Mode) {
        if self.escalates(key, mode) {
            self.attempt.has_escalated = true;
        } else {
            self.add_key(List::Locks, key, mode);
        }
    }

    /// Claims a lock without waiting. Returns false if an earlier run has found it in use.
    #[doc(hidden)]
    pub fn try_claim(&mut self, key: &[u8], mode: Mode) -> bool {
        let is_free = self.want_at_once(Lock::new(key, mode));
        if is_free {
            self.add_key(List::Locks, key, mode);
        }
        is_free
    }

    /// Like [`Claims::try_claim`], for a lock that the caller keeps elsewhere.
    #[doc(hidden)]
    pub fn want_at_once(&mut self, lock: Lock) -> bool {
        let is_free = self.attempt.known.busy.as_ref().is_none_or(|busy| busy.conflicts(&lock).next().is_none());
        if is_free {
            self.attempt.at_once.insert(lock);
        }
        is_free
    }

    /// Why [`Claims::try_claim`] has returned false.
    #[doc(hidden)]
    pub fn obstacle(&self, key: &[u8], mode: Mode) -> Obstacle {
        let lock = Lock::new(key, mode);
        let mut others = self.attempt.known.busy.iter().flat_map(|busy| busy.conflicts(&lock));
        if others.any(|((), other)| other.end.is_none()) { Obstacle::Key } else { Obstacle::Range }
    }

    /// The rows and index entries that the present run has added to the validated reads, or their whole table if they are many.
    #[doc(hidden)]
    pub fn validated_rows(&self) -> impl Iterator<Item = &Lock> {
        let added = self.reads.iter().skip(self.attempt.start.reads).filter(|read| space::is_data(&read.key));
        added.filter(|read| read.end.is_none() || space::is_all_data(read, &read.key))
    }

    /// Lets the commit validate a key that is locked in a mode.
    #[doc(hidden)]
    pub fn validate(&mut self, key: &[u8], mode: Mode) {
        self.add_key(List::Reads, key, mode.min(Mode::FOR_SHARE));
    }

    /// Lets the commit validate that a key, which is locked FOR KEY SHARE, is still there.
    pub(super) fn require(&mut self, key: &[u8]) {
        if self.reads.len() < LISTED.get() {
            self.validate(key, Mode::FOR_KEY_SHARE);
        } else if !self.has_key(List::Reads, key, Mode::FOR_KEY_SHARE) {
            self.existing.insert(key);
        }
    }

    /// Validates the whole table of a key if the reads are many, and no other transaction can write to it. Returns whether it does.
    fn validates_table(&mut self, key: &[u8]) -> bool {
        if self.reads.len() < READS_OF_WHOLE_TABLE || !space::is_data(key) {
            return false;
        }
        let all = space::all_data(key, Mode::FOR_SHARE);
        let is_locked = self.ranges[List::Locks as usize].contains(&all);
        if is_locked {
            self.add_range(List::Reads, all);
        }
        is_locked
    }

    fn memory_limit(&self) -> usize {
        MEMORY.get().min(self.limit.unwrap_or(usize::MAX))
    }

    /// Whether a key that is written now belongs to a load, and needs no lock.
    pub(super) fn is_loading(&self, key: &[u8]) -> bool {
        self.is_inserting && self.loaded.iter().any(|row| space::table_of(row) == space::table_of(key))
    }

    pub(super) fn wrote(&mut self, key: &[u8], is_removal: bool) {
        if self.is_loading(key) {
            probe!("a load has inserted a key without a lock");
            return;
        }
        // The other half of the memory is for the locks that the transaction needs besides.
        let is_large = || self.locks.len() >= LOCKS_OF_LOAD && self.memory > self.memory_limit() / 2;
        if self.is_inserting && is_large() && space::is_row(key) {
            self.loaded.push(key.into());
            return self.add_key(List::Locks, key, Mode::FOR_NO_KEY_UPDATE);
        }
        if space::is_data(key) {
            return self.claim(key, if is_removal { Mode::FOR_UPDATE } else { Mode::FOR_NO_KEY_UPDATE });
        }
        // The lock on the object covers it.
        if space::is_altered(key) {
            return;
        }
        self.claim(key, Mode::AccessExclusive);
        if key.first() == Some(&OBJECT) {
            self.claim(&[SCHEMA], Mode::AccessExclusive);
        }
    }

    /// A read of the schema or for a constraint. Statistics need no lock, because each plan gives the same rows.
    pub(super) fn read(&mut self, key: &[u8], is_validated: bool) {
        if key.first() == Some(&OBJECT) {
            self.claim(key, Mode::AccessShare);
            if is_validated {
                self.validate(&space::altered(key), Mode::FOR_SHARE);
            }
        } else if space::is_data(key) {
            self.claim(key, Mode::FOR_SHARE);
            if is_validated && !self.validates_table(key) {
                self.validate(key, Mode::FOR_SHARE);
            }
        }
    }

    /// Like [`Claims::read`]. The lock on [`SCHEMA`] protects a range of the catalog, except against TRUNCATE.
    pub(super) fn read_range(&mut self, (start, end): &KeyRange) {
        let next = |key: &[u8]| Key::from([key, &[0]].concat());
        let key = match start {
            Bound::Included(key) => key[..].into(),
            Bound::Excluded(key) => next(key),
            Bound::Unbounded => Key::from([]),
        };
        let end = match end {
            Bound::Included(key) => next(key),
            Bound::Excluded(key) => key[..].into(),
            Bound::Unbounded => Key::from([u8::MAX]),
        };
        if key < end {
            if key.first() == Some(&OBJECT) {
                let (key, end) = (space::placed(&key).into(), Some(space::placed(&end).into()));
                self.add_range(List::Locks, Lock { key, end, mode: Mode::Share });
            }
            let lock = Lock { key, end: Some(end), mode: Mode::FOR_SHARE };
            if space::is_data(&lock.key) && !self.escalates(&lock.key, lock.mode) {
                self.add_range(List::Locks, lock.clone());
            }
            if !self.validates_table(&lock.key) {
                self.add_range(List::Reads, lock);
            }
        }
    }

    /// How the commit validates a key, if it does.
    pub(super) fn read_mode(&self, key: &[u8]) -> Option<Mode> {
        if self.ranges[List::Reads as usize].iter().any(|range| range.covers(key)) {
            return Some(Mode::FOR_SHARE);
        }
        let listed =
            [Mode::FOR_SHARE, Mode::FOR_KEY_SHARE].into_iter().find(|mode| self.has_key(List::Reads, key, *mode));
        listed.or_else(|| self.existing.contains(key).then_some(Mode::FOR_KEY_SHARE))
    }

    fn escalates(&mut self, key: &[u8], mode: Mode) -> bool {
        // Most claims of a large transaction repeat its last escalation.
        if self.locks.last().is_some_and(|last| last.mode == mode && space::is_all_data(last, key)) {
            return true;
        }
        let is_forced = self.attempt.known.escalates;
        let limit = self.memory_limit();
        if !space::is_data(key) || !is_forced && self.memory <= limit {
            return false;
        }
        self.index();
        let all = space::all_data(key, mode);
        let ranges = &self.ranges[List::Locks as usize];
        let is_within = |key: &&Key| all.covers(key);
        let keys = self.keys.range::<Key, _>(&all.key..).map(|(key, _)| key).take_while(is_within);
        let escalates = is_forced || ranges.contains(&all) || {
            let many = limit / LOCK / 64;
            keys.chain(ranges.range(&all..).map(|range| &range.key).take_while(is_within)).take(many).count() == many
        };
        if escalates {
            probe!("a lock was escalated to all rows of its table");
            self.add_range(List::Locks, all);
        }
        escalates
    }

    fn has_key(&self, list: List, key: &[u8], mode: Mode) -> bool {
        if self.keys.is_empty() {
            let all = [&self.locks, &self.reads][list as usize];
            return all.iter().any(|lock| lock.mode == mode && lock.end.is_none() && *lock.key == *key);
        }
        self.keys.get(key).is_some_and(|modes| modes[list as usize] & 1 << mode as u8 != 0)
    }

    /// Fills `keys`, unless that has happened.
    fn index(&mut self) {
        if !self.keys.is_empty() {
            return;
        }
        for (list, all) in [&self.locks, &self.reads].into_iter().enumerate() {
            for lock in all.iter().filter(|lock| lock.end.is_none()) {
                self.keys.entry(Key::clone(&lock.key)).or_default()[list] |= 1 << lock.mode as u8;
            }
        }
    }

    fn add_key(&mut self, list: List, key: &[u8], mode: Mode) {
        if self.has_key(list, key, mode) {
            return;
        }
        let lock = Lock::new(key, mode);
        if !self.keys.is_empty() {
            self.keys.entry(Key::clone(&lock.key)).or_default()[list as usize] |= 1 << mode as u8;
        }
        self.push(list, lock);
        if self.locks.len() + self.reads.len() > FEW.get() {
            self.index();
        }
    }

    fn add_range(&mut self, list: List, lock: Lock) {
        if self.ranges[list as usize].insert(lock.clone()) {
            self.push(list, lock);
        }
    }

    fn push(&mut self, list: List, lock: Lock) {
        self.memory += LOCK + lock.key.len();
        match list {
            List::Locks => self.locks.push(lock),
            List::Reads => self.reads.push(lock),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reads_under_an_escalated_lock_stop_growing() {
        let key = |number: usize| [&[crate::ROWS, 0x19, 1, 0x18], &number.to_be_bytes()[..]].concat();
        let mut claims = Claims { limit: Some(1 << 20), ..Claims::default() };
        for number in 0..READS_OF_WHOLE_TABLE + 1_000 {
            claims.read_range(&(Bound::Included(key(2 * number)), Bound::Excluded(key(2 * number + 1))));
        }
        claims.read(&key(1 << 30), true);
        assert_eq!(claims.reads().len(), READS_OF_WHOLE_TABLE + 1);
        assert_eq!(claims.read_mode(&key(usize::MAX)), Some(Mode::FOR_SHARE));
    }
}
