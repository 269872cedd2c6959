//! Commands: what the Raft log replicates, and the outcomes of applying them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::protocol::ClientId;
use super::roster::RosterChange;
use super::vacuum::Vacuum;
use crate::encoding::{self, value::Format};
use crate::mvcc::{Commit, PackedKeys, Part, StageId, Time, Version};
use crate::sql::{Notification, Output, sequence};

/// A replicated command. Applying it depends only on its content and on replicated state, so every replica decides
/// alike.
///
/// The log stores a variant as its position in this list, so new variants go to the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// Commits a transaction, unless a key that it wrote, or read under validation, has a version newer than its
    /// snapshot.
    Commit {
        /// The client whose transaction it is.
        client: ClientId,
        /// The client's own number of the transaction.
        transaction: u64,
        /// The answer to the client, also for every retry.
        output: Output,
        /// The snapshot, the writes, and the reads to validate.
        commit: Commit,
    },
    /// Settles a transaction whose COMMIT went unanswered: aborts it, unless it is finished already.
    Resolve {
        /// The client whose transaction it is.
        client: ClientId,
        /// The client's own number of the transaction.
        transaction: u64,
    },
    /// Garbage-collects the versions that no snapshot at or above `watermark` sees.
    Collect {
        /// The oldest position that stays readable.
        watermark: Version,
    },
    /// `Commit` from a gateway whose host reports the time.
    CommitAt {
        /// The gateway's clock, in milliseconds since 1970.
        time: Time,
        /// The client whose transaction it is.
        client: ClientId,
        /// The client's own number of the transaction.
        transaction: u64,
        /// The answer to the client, also for every retry.
        output: Output,
        /// The snapshot, the writes, and the reads to validate.
        commit: Commit,
    },
    /// Keeps later commits from having an earlier time, which makes the past before `time` final.
    Advance {
        /// In milliseconds since 1970.
        time: Time,
    },
    /// `Commit` of a transaction that takes locks.
    CommitLocked {
        /// The gateway's clock in milliseconds since 1970, if its host tells the time.
        time: Option<Time>,
        /// The client whose transaction it is.
        client: ClientId,
        /// The client's own number of the transaction.
        transaction: u64,
        /// The answer to the client, also for every retry.
        output: Output,
        /// The snapshot, the writes, and the reads to validate.
        commit: Commit,
        /// Keys that must still be there, with any value.
        existing: PackedKeys,
        /// Whether the gateway runs the statement again if the validation fails. That failure is then not recorded, because
        /// it would answer the next attempt.
        is_attempt: bool,
    },
    /// Replaces the state of a sequence, if it has the next revision.
    Sequence(sequence::State),
    /// Raises the cluster version.
    Upgrade {
        /// The version that all members support.
        version: u8,
    },
    /// Lets the transactions with numbers below `horizon` expire, and examines the next `records` records of clients.
    Expire {
        /// The lowest number that can still commit.
        horizon: u64,
        /// A bound on the work of this entry.
        records: u32,
    },
    /// `CommitLocked` of a transaction that has notified or was staged, whether it takes locks or not.
    CommitExtended {
        /// The gateway's clock in milliseconds since 1970, if its host tells the time.
        time: Option<Time>,
        /// The client whose transaction it is.
        client: ClientId,
        /// The client's own number of the transaction.
        transaction: u64,
        /// The answer to the client, also for every retry.
        output: Output,
        /// The snapshot, the writes, and the reads to validate.
        commit: Commit,
        /// Keys that must still be there, with any value.
        existing: PackedKeys,
        /// Whether the gateway runs the statement again if the validation fails.
        is_attempt: bool,
        /// If it commits, each replica hands these to its listeners. They are not stored.
        notifications: Vec<Notification>,
        /// The stage that has the writes. Then `commit` has none.
        stage: Option<StageId>,
    },
    /// Changes the [roster](super::Roster) of the cluster with this id.
    Roster {
        /// The random number of the cluster's founder.
        cluster: u64,
        /// A node that enrolls or retires.
        change: RosterChange,
    },
    /// `Collect` for a VACUUM.
    Vacuum {
        /// The oldest position that stays readable.
        watermark: Version,
        /// What the client has asked for.
        vacuum: Vacuum,
    },
    /// Adds a part to the stage of a large commit.
    Stage(Part),
    /// Aborts a stage whose commit will not come.
    Abandon {
        /// Its parts are removed.
        stage: StageId,
    },
    /// Sets or removes the statistics that a node has collected for a table, or the era of the clock.
    Estimate {
        /// The key in the store.
        key: Vec<u8>,
        /// `None` removes the key.
        value: Option<Vec<u8>>,
    },
    /// A commit that more with the same number follow, as in CREATE INDEX CONCURRENTLY. It leaves no record. A copy of it has no
    /// effect all the same, because it conflicts with the writes of the first one.
    CommitStep {
        /// The gateway's clock in milliseconds since 1970, if its host tells the time.
        time: Option<Time>,
        /// The client whose transaction it is.
        client: ClientId,
        /// The client's own number of the transaction.
        transaction: u64,
        /// The snapshot, the writes, and the reads to validate.
        commit: Commit,
        /// Keys that must still be there, with any value.
        existing: PackedKeys,
        /// The stage that has the writes. Then `commit` has none.
        stage: Option<StageId>,
    },
}

const FORMAT: Format = Format { what: "a command in the log", number: 1 };

impl Command {
    /// The bytes for an entry of the log, which begin with the number of the format.
    pub fn encode(&self) -> Result<Arc<[u8]>, encoding::Error> {
        Ok(FORMAT.serialize(self)?.into())
    }

    /// Checks a command of another gateway. Every replica must be able to apply it, and only the leader decides on upgrades and expiry.
    pub(super) fn check_proposal(bytes: &[u8]) -> Result<(), encoding::Error> {
        match Self::decode(bytes)? {
            Self::CommitExtended { stage: Some(_), commit, .. } | Self::CommitStep { stage: Some(_), commit, .. }
                if !commit.writes.is_empty() =>
            {
                Err(encoding::Error::Value("a staged commit has writes of its own".to_owned()))
            }
            Self::Upgrade { .. } | Self::Expire { .. } | Self::Vacuum { .. } | Self::Estimate { .. } => {
                Err(encoding::Error::Value("only a leader proposes this command".to_owned()))
            }
            _ => Ok(()),
        }
    }

    /// How many keys of a transaction the command sets or removes.
    pub(super) fn written_keys(&self) -> usize {
        match self {
            Self::Commit { commit, .. }
            | Self::CommitAt { commit, .. }
            | Self::CommitLocked { commit, .. }
            | Self::CommitExtended { commit, .. }
            | Self::CommitStep { commit, .. } => commit.writes.len(),
            Self::Stage(part) => part.writes.len(),
            _ => 0,
        }
    }

    /// Whether these bytes are a [`Command::Stage`]. To decode a part would copy all its writes.
    pub(super) fn is_part(bytes: &[u8]) -> bool {
        /// The position of the variant in the list of commands.
        const STAGE: u8 = 12;
        bytes.starts_with(&[FORMAT.number, STAGE])
    }

    /// Reads the bytes of an entry of the log.
    pub fn decode(bytes: &[u8]) -> Result<Self, encoding::Error> {
        FORMAT.deserialize(bytes)
    }
}

/// The final outcome of a transaction. It is the same on every replica, and is kept to answer the client's retries.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    /// All writes of the transaction have taken effect.
    Committed {
        /// The log index that the transaction read at. Of several attempts, that of the one that committed.
        snapshot: Version,
        /// The log index of the commit, which is the version of its writes.
        version: Version,
        /// The answer to the client.
        output: Output,
    },
    /// The transaction did not commit, and never will.
    Aborted(Abort),
}

/// Why a transaction has not committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Abort {
    /// A key that the transaction wrote, or read under validation, has a newer version. The first committer wins.
    Conflict {
        /// The newer version.
        version: Version,
        /// Whether the transaction wrote the key; else it only read it.
        written: bool,
    },
    /// The snapshot is below the watermark, so conflicts can no longer be ruled out.
    TooOld {
        /// The oldest readable position.
        watermark: Version,
    },
    /// A Resolve command for this transaction was applied first, or its stage was abandoned.
    Resolved,
    /// The client has finished a later transaction since, so the outcome of this one is no longer known.
    Superseded,
    /// The transaction began too long ago, so its outcome is no longer known. It has no further effect.
    Expired,
}
