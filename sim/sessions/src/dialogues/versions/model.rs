//! The model: a full copy of the values for each commit, and for each transaction the sets of keys that it depends on.

use engine::locks::Mode;
use engine::mvcc::{Isolation, Read, RowNumber, Time, Version};

use super::keys::{self, ALTERED, DATA, KeySet, OBJECT, SCHEMA, TABLES, Values};

pub type Write = (usize, Option<u32>);

#[derive(Clone, Default)]
pub struct Commit {
    pub position: Version,
    pub time: Time,
    pub changed: KeySet,
    /// The keys whose prefixes are retired by now.
    pub retired: KeySet,
    pub values: Values,
}

pub struct History {
    /// The first one is the empty store.
    pub commits: Vec<Commit>,
    pub applied: Version,
    pub watermark: Version,
}

fn overwritten(mut values: Values, writes: &[Write]) -> Values {
    for &(key, value) in writes {
        values[key] = value;
    }
    values
}

pub fn written(writes: &[Write]) -> KeySet {
    keys::set_of(writes.iter().map(|write| write.0))
}

impl History {
    pub fn at(&self, position: Version) -> &Commit {
        &self.commits[self.commits.len() - self.since(position).len() - 1]
    }

    pub fn latest(&self) -> &Commit {
        self.at(self.applied)
    }

    pub fn since(&self, position: Version) -> &[Commit] {
        &self.commits[self.commits.partition_point(|commit| commit.position <= position)..]
    }

    pub fn changed_since(&self, position: Version) -> KeySet {
        self.since(position).iter().fold(0, |changed, commit| changed | commit.changed)
    }

    pub fn next_position(&mut self) -> Version {
        self.applied += 1;
        self.applied
    }

    /// Adds a commit at the applied position.
    pub fn commit(&mut self, time: Option<Time>, writes: &[Write], retires: KeySet) {
        let last = self.latest();
        self.commits.push(Commit {
            position: self.applied,
            time: last.time.max(time.unwrap_or(0)),
            changed: written(writes),
            retired: last.retired | retires,
            values: overwritten(last.values, writes),
        });
    }
}

/// The locks of a transaction and the reads that they protect. A rollback to a savepoint restores both.
#[derive(Clone, Copy, Debug, Default)]
pub struct Claimed {
    /// For each mode.
    pub locks: [KeySet; 8],
    pub reads: KeySet,
    /// Others may change these keys, but not remove them.
    pub existing: KeySet,
}

#[derive(Debug, Default)]
pub struct Model {
    pub snapshot: Version,
    pub isolation: Isolation,
    pub is_read_only: bool,
    pub refuses_writes: bool,
    pub takes_locks: bool,
    pub may_escalate: bool,
    pub writes: Vec<Write>,
    pub notes: Vec<Vec<u8>>,
    /// The validated reads that outlast a rollback.
    pub reads: KeySet,
    pub claimed: Claimed,
    /// For each table, the snapshot of the first read that neither a lock nor validation protects.
    pub unlocked: [Option<Version>; TABLES],
    pub last_row: Option<RowNumber>,
}

impl Model {
    /// What the transaction sees with so many of its writes.
    pub fn view(&self, history: &History, writes: usize) -> Values {
        overwritten(history.at(self.snapshot).values, &self.writes[..writes])
    }

    pub fn validates(&self, read: Read) -> bool {
        !self.is_read_only && (read != Read::Data || self.isolation == Isolation::Serializable)
    }

    pub fn validated(&self) -> KeySet {
        written(&self.writes) | self.reads | self.claimed.reads
    }

    /// The keys for which the transaction cannot commit now.
    pub fn conflicts(&self, history: &History) -> KeySet {
        let missing = keys::members(self.claimed.existing).filter(|&key| history.latest().values[key].is_none());
        history.changed_since(self.snapshot) & (self.validated() | keys::set_of(missing))
    }

    pub fn lock(&mut self, keys: KeySet, mode: Mode) {
        self.claimed.locks[mode as usize] |= keys;
    }

    pub fn lock_row(&mut self, key: usize, mode: Mode) {
        self.lock(1 << key, mode);
        if mode == Mode::FOR_KEY_SHARE {
            self.claimed.existing |= 1 << key;
        } else {
            self.claimed.reads |= 1 << key;
        }
    }

    pub fn write(&mut self, key: usize, value: Option<u32>) {
        self.writes.push((key, value));
        match (key, value) {
            _ if !self.takes_locks => {}
            (OBJECT, _) => self.lock(1 << OBJECT | 1 << SCHEMA, Mode::AccessExclusive),
            (_, Some(_)) => self.lock(1 << key, Mode::FOR_NO_KEY_UPDATE),
            (_, None) => self.lock(1 << key, Mode::FOR_UPDATE),
        }
    }

    pub fn read_key(&mut self, key: usize, read: Read) {
        if self.takes_locks && read != Read::Data {
            let (mode, validated) = if key == OBJECT { (Mode::AccessShare, ALTERED) } else { (Mode::FOR_SHARE, key) };
            self.lock(1 << key, mode);
            if !self.is_read_only {
                self.claimed.reads |= 1 << validated;
            }
        }
        self.remember(1 << key, read);
    }

    pub fn read_range(&mut self, keys: KeySet, read: Read) {
        if self.takes_locks && read != Read::Data && !self.is_read_only {
            self.lock(keys & DATA, Mode::FOR_SHARE);
            self.claimed.reads |= keys;
        }
        self.remember(keys, read);
    }

    pub fn read_existence(&mut self, key: usize, exists: bool) {
        if self.takes_locks && exists {
            self.lock_row(key, Mode::FOR_KEY_SHARE);
        }
        self.remember(1 << key, Read::Constraint);
    }

    /// Notes what no rollback undoes of a read.
    fn remember(&mut self, keys: KeySet, read: Read) {
        if self.validates(read) && (!self.takes_locks || self.isolation == Isolation::Serializable) {
            self.reads |= keys;
        } else if self.takes_locks && read == Read::Data && !self.is_read_only {
            for table in (0..TABLES).filter(|&table| keys::of_table(table) & keys != 0) {
                self.unlocked[table].get_or_insert(self.snapshot);
            }
        }
    }
}
