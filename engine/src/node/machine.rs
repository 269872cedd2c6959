//! The replicated state machine: applies committed log entries, in order, to the versioned store.
//!
//! Applying is a pure function of replicated state and the entry, so every replica decides alike. Each entry becomes
//! one storage batch with its effects, the client's record and the applied index. So after a crash an entry has
//! happened completely or not at all. A retried commit is answered from the client's record. An entry that does not
//! decode means a bug or corruption, and stops the node.

mod checks;

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::command::{Abort, Command, Outcome};
use super::expiry::Expiry;
use super::job::Replica;
use super::protocol::ClientId;
use super::vacuum::Vacuum;
use super::version::{NEXT_VERSION, VERSION};
use crate::encoding::value::Format;
use crate::mvcc::{self, Commit, Conflict, Ending, PackedKeys, Stage, StageId, Store, Time, Version};
use crate::raft::{Entry, Index, Payload};
use crate::sql::{Delivery, Output, sequence};
use crate::storage::{self, Storage};
use engine_base::latch::Latch;

const RECORD: Format = Format { what: "the record of a client", number: 1 };
/// From [`NEXT_VERSION`] on: the record, and the index of its entry.
const DATED_RECORD: Format = Format { number: 2, ..RECORD };
const VERSION_KEY: &[u8] = b"version";
const EXPIRY: Format = Format { what: "the horizon of outcomes", number: 1 };
const EXPIRY_KEY: &[u8] = b"expiry";

/// A client's last finished transaction, kept in replicated state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Record {
    transaction: u64,
    outcome: Outcome,
}

/// What only some kinds of commits have, see [`Command::CommitLocked`].
#[derive(Default)]
struct Terms {
    time: Option<Time>,
    existing: PackedKeys,
    is_attempt: bool,
    stage: Option<StageId>,
    is_step: bool,
}

/// What applying an entry decided about a client's transaction.
#[derive(Clone, Debug, PartialEq)]
pub struct Applied {
    /// The client whose transaction it is.
    pub client: ClientId,
    /// The client's own number of the transaction.
    pub transaction: u64,
    /// Whether it has committed, and with which answer.
    pub outcome: Outcome,
}

/// As [`Applied`], without the answer to the client: for observers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decided {
    /// The client whose transaction it is.
    pub client: ClientId,
    /// The client's own number of the transaction.
    pub transaction: u64,
    /// Where it committed, or why it did not.
    pub fate: Result<Version, Abort>,
}

impl Decided {
    /// A digest that is the same on every replica and in every build; 0 if the entry was about no transaction.
    pub fn digest(decided: Option<&Self>) -> u64 {
        let Some(Self { client, transaction, fate }) = decided else { return 0 };
        let (kind, position) = match fate {
            Ok(version) => (1, *version),
            Err(Abort::Conflict { version, written }) => (2 + u64::from(*written), *version),
            Err(Abort::TooOld { watermark }) => (4, *watermark),
            Err(Abort::Resolved) => (5, 0),
            Err(Abort::Superseded) => (6, 0),
            Err(Abort::Expired) => (7, 0),
        };
        [*client, *transaction, kind, position]
            .into_iter()
            .fold(0xcbf2_9ce4_8422_2325, |hash, part| (hash ^ part).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(23))
    }
}

impl From<&Applied> for Decided {
    fn from(Applied { client, transaction, outcome }: &Applied) -> Self {
        let fate = match outcome {
            Outcome::Committed { version, .. } => Ok(*version),
            Outcome::Aborted(abort) => Err(abort.clone()),
        };
        Self { client: *client, transaction: *transaction, fate }
    }
}

/// The state machine over a store, which is flushed after every `flush_every` entries.
pub struct Machine {
    /// Jobs read it too.
    store: Arc<Latch<Store>>,
    /// The index of the last applied entry. The store knows it too, but the node asks for it all the time, and a lock costs
    /// more than the answer.
    applied: Index,
    flush_every: u64,
    /// Entries applied since the last flush. A restart applies them again.
    unflushed: u64,
    /// The index of the last failed attempt or step, which leave no record.
    attempt: Index,
    version: u8,
    expiry: Expiry,
    /// The notifications that the last entry has committed.
    deliveries: Vec<Delivery>,
    /// The last VACUUM, until the node takes it.
    vacuum: Option<Vacuum>,
    /// The state of a sequence that the last entry has stored, until the node takes it.
    sequence: Option<sequence::State>,
}

impl Machine {
    /// Continues from the state in `store`. After an upgrade or an expiry, [`Machine::load`] must follow.
    pub fn new(store: Store, flush_every: u64) -> Self {
        assert!(flush_every > 0, "flush_every must be at least 1");
        let applied = store.applied();
        Self {
            store: Arc::new(Latch::new(store)),
            applied,
            flush_every,
            unflushed: 0,
            attempt: 0,
            version: VERSION,
            expiry: Expiry::default(),
            deliveries: Vec::new(),
            vacuum: None,
            sequence: None,
        }
    }

    /// Reads the cluster version and the horizon from the store.
    pub fn load(&mut self) -> Result<(), mvcc::Error> {
        let stored = self.store.read().get_meta(VERSION_KEY)?;
        self.version = stored.and_then(|bytes| bytes.first().copied()).unwrap_or(VERSION);
        let stored = self.store.read().get_meta(EXPIRY_KEY)?.map(|bytes| EXPIRY.deserialize(&bytes));
        self.expiry = stored.transpose().map_err(storage::Error::from)?.unwrap_or_default();
        Ok(())
    }

    pub(super) fn expiry(&self) -> Expiry {
        self.expiry
    }

    /// The cluster version after the last applied entry.
    pub fn version(&self) -> u8 {
        self.version
    }

    /// Latches the store for reading. The node cannot apply entries until the result is dropped.
    pub fn store(&self) -> impl Deref<Target = Store> {
        self.store.read()
    }

    /// For the spilled writes of the node's own transactions, which are no replicated state.
    pub(super) fn store_to_spill(&self) -> impl DerefMut<Target = Store> {
        self.store.write()
    }

    pub(super) fn replica(&self) -> Replica {
        Replica(Arc::clone(&self.store))
    }

    /// The index of the last applied entry.
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// The index of the last entry that a power loss cannot undo.
    pub(super) fn flushed(&self) -> Index {
        self.applied.saturating_sub(self.unflushed)
    }

    /// Whether the last entry was a step, or an attempt that has failed. Its transaction is then not decided yet.
    pub(super) fn was_attempt(&self) -> bool {
        self.attempt == self.applied
    }

    /// The notifications that the last entry has committed.
    pub(super) fn deliveries(&self) -> &[Delivery] {
        &self.deliveries
    }

    pub(super) fn take_vacuum(&mut self) -> Option<Vacuum> {
        self.vacuum.take()
    }

    pub(super) fn take_sequence(&mut self) -> Option<sequence::State> {
        self.sequence.take()
    }

    /// Applies the next entry. Returns what it decided, if it was about a transaction.
    pub fn apply(&mut self, entry: &Entry) -> Result<Option<Applied>, mvcc::Error> {
        assert_eq!(entry.index, self.applied() + 1, "entries are applied in order, each once");
        self.deliveries = Vec::new();
        let decided = match &entry.payload {
            // Who votes does not concern the state machine, but each entry moves the applied index.
            Payload::Empty | Payload::Reinstate { .. } | Payload::Members(_) | Payload::Base(_) => {
                self.store.write().commit(entry.index, [], [])?;
                None
            }
            Payload::Command(command) => match Command::decode(command).map_err(storage::Error::from)? {
                Command::Commit { client, transaction, output, commit } => {
                    Some(self.commit(entry.index, &Terms::default(), client, transaction, output, commit)?)
                }
                Command::CommitAt { time, client, transaction, output, commit } => {
                    let terms = Terms { time: Some(time), ..Terms::default() };
                    Some(self.commit(entry.index, &terms, client, transaction, output, commit)?)
                }
                Command::CommitLocked { time, client, transaction, output, commit, existing, is_attempt } => {
                    let terms = Terms { time, existing, is_attempt, ..Terms::default() };
                    Some(self.commit(entry.index, &terms, client, transaction, output, commit)?)
                }
                Command::CommitExtended {
                    time,
                    client,
                    transaction,
                    output,
                    commit,
                    existing,
                    is_attempt,
                    notifications,
                    stage,
                } => {
                    let terms = Terms { time, existing, is_attempt, stage, is_step: false };
                    let applied = self.commit(entry.index, &terms, client, transaction, output, commit)?;
                    // A later copy of the command has the outcome of the first one, with its version.
                    if matches!(applied.outcome, Outcome::Committed { version, .. } if version == entry.index) {
                        self.deliveries = Delivery::all(client, notifications);
                    }
                    Some(applied)
                }
                Command::CommitStep { time, client, transaction, commit, existing, stage } => {
                    let terms = Terms { time, existing, is_attempt: true, stage, is_step: true };
                    Some(self.commit(entry.index, &terms, client, transaction, Output::Commit, commit)?)
                }
                Command::Stage(part) => {
                    self.store.write().add_part(entry.index, part)?;
                    None
                }
                Command::Abandon { stage } => {
                    self.store.write().abandon_stage(stage, entry.index, [])?;
                    None
                }
                Command::Sequence(state) => {
                    let is_stored = state.apply(entry.index, &mut self.store.write())?;
                    self.sequence = is_stored.then_some(state);
                    None
                }
                Command::Upgrade { version } => {
                    probe!("the cluster version has risen");
                    self.version = self.version.max(version);
                    self.store.write().commit(entry.index, [], [(VERSION_KEY.to_vec(), Some(vec![self.version]))])?;
                    None
                }
                Command::Expire { horizon, records } => {
                    self.expire(entry.index, horizon, records as usize)?;
                    None
                }
                Command::Roster { cluster, change } => {
                    change.apply(cluster, entry.index, &mut self.store.write())?;
                    None
                }
                Command::Advance { time } => {
                    self.store.write().commit_at(Some(time), entry.index, [], [])?;
                    None
                }
                Command::Resolve { client, transaction } => Some(self.resolve(entry.index, client, transaction)?),
                Command::Estimate { key, value } => {
                    self.store.write().commit(entry.index, [(key, value)], [])?;
                    None
                }
                Command::Vacuum { watermark, vacuum } => {
                    self.move_watermark(entry.index, watermark)?;
                    self.vacuum = Some(vacuum);
                    None
                }
                Command::Collect { watermark } => {
                    self.move_watermark(entry.index, watermark)?;
                    None
                }
            },
        };
        self.applied = entry.index;
        assert_eq!(self.store.read().applied(), self.applied, "each entry moves the store to its index");
        self.unflushed += 1;
        if self.unflushed >= self.flush_every {
            self.flush()?;
        }
        Ok(decided)
    }

    /// Continues garbage collection and compaction by a step. Replicas may come to different points with these.
    pub fn maintain(&mut self) -> Result<(), mvcc::Error> {
        self.store.write().maintain()?;
        Ok(())
    }

    /// Changes the store without an entry, for a snapshot.
    pub(super) fn replace<T>(&mut self, change: impl FnOnce(&mut Store) -> T) -> T {
        let mut store = self.store.write();
        let result = change(&mut store);
        self.applied = store.applied();
        result
    }

    /// Makes all applied entries durable.
    pub fn flush(&mut self) -> Result<(), mvcc::Error> {
        self.store.write().storage_mut().flush()?;
        self.unflushed = 0;
        Ok(())
    }

    /// The outcome of a client's transaction, or `None` if it is not finished. Only the client's last one is
    /// remembered: an older one counts as superseded.
    pub fn outcome(&self, client: ClientId, transaction: u64) -> Result<Option<Outcome>, mvcc::Error> {
        if transaction < self.expiry.horizon {
            probe!("the outcome of a transaction has expired");
            return Ok(Some(Outcome::Aborted(Abort::Expired)));
        }
        let Some(record) = self.record(client)? else { return Ok(None) };
        Ok(match record.transaction.cmp(&transaction) {
            std::cmp::Ordering::Less => None,
            std::cmp::Ordering::Equal => Some(record.outcome),
            std::cmp::Ordering::Greater => {
                probe!("a transaction is older than the last one of its client");
                Some(Outcome::Aborted(Abort::Superseded))
            }
        })
    }

    /// Validates a commit, and applies its writes if it passes. If an earlier copy of it was applied, that one has
    /// decided.
    fn commit(
        &mut self,
        index: Index,
        &Terms { time, ref existing, is_attempt, stage, is_step }: &Terms,
        client: ClientId,
        transaction: u64,
        output: Output,
        commit: Commit,
    ) -> Result<Applied, mvcc::Error> {
        if let Some(outcome) = self.outcome(client, transaction)? {
            probe!("a retried commit was answered from the table");
            self.refuse(index, stage)?;
            return Ok(Applied { client, transaction, outcome });
        }
        let valid = self.store.read().validate(&commit)?;
        let valid = valid.and(self.store.read().validate_existing(existing, commit.snapshot)?);
        let valid =
            valid.map_err(Abort::from).and_then(|()| stage.and_then(|id| self.abort_of(id)).map_or(Ok(()), Err));
        if is_attempt && let Err(abort) = valid {
            self.attempt = index;
            self.refuse(index, stage)?;
            return Ok(Applied { client, transaction, outcome: Outcome::Aborted(abort) });
        }
        let (outcome, writes) = match valid {
            Ok(()) => {
                let Commit { snapshot, writes, .. } = commit;
                (Outcome::Committed { snapshot, version: index, output }, writes)
            }
            Err(abort) => {
                match abort {
                    Abort::Conflict { written: true, .. } => probe!("a write lost against an earlier commit"),
                    Abort::TooOld { .. } => {
                        probe!("a snapshot is older than the watermark when its transaction commits");
                    }
                    _ => {}
                }
                (Outcome::Aborted(abort), Vec::new())
            }
        };
        // An abort is recorded too: a later copy of the command must not commit after the client was told of the
        // conflict.
        let record = self.encode(client, transaction, &outcome)?;
        let record = Some(record).filter(|_| !is_step);
        if is_step {
            self.attempt = index;
        }
        match (stage, &outcome) {
            (None, _) => self.store.write().commit_at(time, index, writes, record)?,
            (Some(stage), Outcome::Committed { .. }) => {
                self.store.write().commit_stage(stage, time, index, record)?;
            }
            (Some(stage), Outcome::Aborted(_)) => self.store.write().abandon_stage(stage, index, record)?,
        }
        Ok(Applied { client, transaction, outcome })
    }

    /// Why a stage cannot commit, if its snapshot is not too old.
    fn abort_of(&self, stage: StageId) -> Option<Abort> {
        match self.store.read().stage(stage) {
            Some(Stage::Open(_)) => None,
            // No record answers the copy of a step.
            Some(Stage::Ended(_, Ending::Conflict(version)) | Stage::Ended(version, Ending::Committed)) => {
                Some(Abort::Conflict { version, written: true })
            }
            _ => Some(Abort::Resolved),
        }
    }

    /// Applies a commit that neither takes effect nor leaves a record.
    fn refuse(&mut self, index: Index, stage: Option<StageId>) -> Result<(), mvcc::Error> {
        match stage {
            Some(stage) => self.store.write().abandon_stage(stage, index, []),
            None => self.store.write().commit(index, [], []),
        }
    }

    /// Settles a transaction in doubt. The record makes a commit that stands later in the log answer `Resolved` too.
    fn resolve(&mut self, index: Index, client: ClientId, transaction: u64) -> Result<Applied, mvcc::Error> {
        if let Some(outcome) = self.outcome(client, transaction)? {
            probe!("a transaction in doubt was settled before its question came");
            self.store.write().commit(index, [], [])?;
            return Ok(Applied { client, transaction, outcome });
        }
        probe!("a transaction that was lost with its gateway is aborted for good");
        let outcome = Outcome::Aborted(Abort::Resolved);
        let record = self.encode(client, transaction, &outcome)?;
        self.store.write().commit(index, [], [record])?;
        Ok(Applied { client, transaction, outcome })
    }

    fn move_watermark(&mut self, index: Index, watermark: Version) -> Result<(), mvcc::Error> {
        // A former leader may have proposed an older watermark, which must not move it back.
        if watermark <= self.store.read().watermark() || watermark >= index {
            probe!("the watermark was there already");
            return self.store.write().commit(index, [], []);
        }
        self.store.write().move_watermark(index, watermark)
    }

    /// Moves the horizon, and removes those of the next `count` records that are below it.
    fn expire(&mut self, index: Index, horizon: u64, count: usize) -> Result<(), mvcc::Error> {
        let mut records = self.records(self.expiry.next.unwrap_or(0), count.saturating_add(1))?;
        let next = records.get(count).map(|&(client, _)| client);
        records.truncate(count);
        self.expiry = Expiry { horizon: horizon.max(self.expiry.horizon), next };
        let expired = records.into_iter().filter(|&(_, transaction)| transaction < self.expiry.horizon);
        let state = (EXPIRY_KEY.to_vec(), Some(EXPIRY.serialize(&self.expiry).map_err(storage::Error::from)?));
        self.store.write().commit(index, [], expired.map(|(client, _)| (Self::record_key(client), None)).chain([state]))
    }

    /// Up to `count` clients from `first` on that have a record, each with the number of its last transaction.
    pub fn records(&self, first: ClientId, count: usize) -> Result<Vec<(ClientId, u64)>, mvcc::Error> {
        let store = self.store.read();
        let pairs = store.scan_meta(&Self::record_key(first), &Self::record_key(ClientId::MAX)).take(count);
        pairs
            .map(|pair| {
                let (key, bytes) = pair?;
                let client = key.last_chunk().expect("the key is longer than its prefix");
                Ok((ClientId::from_be_bytes(*client), self.decode(&bytes)?.transaction))
            })
            .collect()
    }

    fn record(&self, client: ClientId) -> Result<Option<Record>, mvcc::Error> {
        self.store.read().get_meta(&Self::record_key(client))?.map(|bytes| self.decode(&bytes)).transpose()
    }

    fn decode(&self, bytes: &[u8]) -> Result<Record, mvcc::Error> {
        let is_dated = self.version >= NEXT_VERSION && bytes.first() == Some(&DATED_RECORD.number);
        let record = if is_dated {
            DATED_RECORD.deserialize::<(_, Index)>(bytes).map(|(record, _)| record)
        } else {
            RECORD.deserialize(bytes)
        };
        Ok(record.map_err(storage::Error::from)?)
    }

    fn record_key(client: ClientId) -> Vec<u8> {
        let mut key = b"client/".to_vec();
        key.extend_from_slice(&client.to_be_bytes());
        key
    }

    fn encode(
        &self,
        client: ClientId,
        transaction: u64,
        outcome: &Outcome,
    ) -> Result<(Vec<u8>, Option<Vec<u8>>), mvcc::Error> {
        let record = Record { transaction, outcome: outcome.clone() };
        let bytes = if self.version < NEXT_VERSION {
            RECORD.serialize(&record)
        } else {
            DATED_RECORD.serialize(&(record, self.applied + 1))
        };
        Ok((Self::record_key(client), Some(bytes.map_err(storage::Error::from)?)))
    }
}

impl From<Conflict> for Abort {
    fn from(conflict: Conflict) -> Self {
        match conflict {
            Conflict::Write { version, .. } => Self::Conflict { version, written: true },
            Conflict::Read { version, .. } => Self::Conflict { version, written: false },
            Conflict::TooOld { watermark } => Self::TooOld { watermark },
        }
    }
}
