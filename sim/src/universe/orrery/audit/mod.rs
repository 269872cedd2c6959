//! The audit of a filmed run. It compares each step of each node with the rules that the engine relies on, and names
//! the function that should have kept a broken rule.
//!
//! A checker sees the consequences of a mistake, often seconds later and on another node. The audit sees the step
//! itself. It decides nothing: a mistake can be harmless, and a run fails only if a checker says so. The audit only
//! reads what the universe observes anyway (messages, logs, applied entries), so it does not change the run.

mod appends;
mod collection;
mod commits;
mod compaction;
mod elections;
mod lookups;
mod promises;
mod queries;
mod reign;
mod replica;
mod rules;
mod tables;
mod times;
mod unlisted;
mod writes;

use std::fmt;

use appends::Appends;
use commits::Commits;
use compaction::Compactions;
use elections::Elections;
use promises::Promises;
use queries::Queries;
use replica::Replica;
pub use replica::Ruling;
pub use rules::Rules;
use times::Times;
use writes::Writes;

/// A function of the engine that keeps a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// The path from the root of the repository.
    pub file: &'static str,
    pub function: &'static str,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` in {}", self.function, self.file)
    }
}

/// A step that breaks a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mistake {
    /// What the node does, and why that is wrong.
    pub text: String,
    /// The function that should have prevented it.
    pub place: Place,
}

impl Mistake {
    fn new(place: Place, text: String) -> Self {
        Self { text, place }
    }
}

/// The functions that the audit names, each with its rule.
pub mod places {
    use super::Place;

    /// A node sends no promise that its disk could forget.
    pub const READY: Place = Place { file: "engine/src/node/mod.rs", function: "ready" };
    /// A changed term, vote or recovery status is written before a message leaves.
    pub const UNPERSISTED: Place = Place { file: "engine/raft/src/core.rs", function: "unpersisted" };
    /// After recovery, the whole log is durable.
    pub const RECOVER_LOG: Place = Place { file: "engine/raft/src/recovery.rs", function: "recover" };
    /// A candidate gets a vote only if its log has everything that can be committed.
    pub const UP_TO_DATE: Place = Place { file: "engine/raft/src/election.rs", function: "is_up_to_date" };
    /// While a node hears from a leader, it supports no candidate.
    pub const HEARS_LEADER: Place = Place { file: "engine/raft/src/election.rs", function: "hears_leader" };
    /// A node votes only once in each term, and not while it recovers.
    pub const VOTE: Place = Place { file: "engine/raft/src/election.rs", function: "step_vote" };
    /// A node begins an election only if a majority would vote for it.
    pub const COUNT_PRE_VOTE: Place = Place { file: "engine/raft/src/election.rs", function: "count_pre_vote" };
    /// A candidate leads only if a majority has voted for it.
    pub const COUNT_VOTE: Place = Place { file: "engine/raft/src/election.rs", function: "count_vote" };
    /// More than half of the nodes are a majority.
    pub const IS_QUORUM: Place = Place { file: "engine/raft/src/config.rs", function: "is_quorum" };
    /// A follower acknowledges only entries that equal the leader's.
    pub const APPEND: Place = Place { file: "engine/raft/src/replication.rs", function: "step_append" };
    /// A node that has lost its log votes again only when it has everything up to its reinstatement on disk.
    pub const ACCEPT_REINSTATEMENT: Place =
        Place { file: "engine/raft/src/amnesia.rs", function: "accept_reinstatement" };
    /// An answer counts only if its sender is a voter.
    pub const ANSWER: Place = Place { file: "engine/raft/src/replication.rs", function: "step_answer" };
    /// A leader commits an entry of its own term when a majority has stored it.
    pub const ADVANCE_COMMIT: Place = Place { file: "engine/raft/src/replication.rs", function: "advance_commit" };
    /// A read position includes everything that earlier leaders have committed.
    pub const START_ROUND: Place = Place { file: "engine/raft/src/read.rs", function: "start_round" };
    /// A majority confirms the leader before a read position is given.
    pub const CONFIRM_ROUND: Place = Place { file: "engine/raft/src/read.rs", function: "confirm_round" };
    /// A read that comes during a round waits for the next one.
    pub const STEP_READ_INDEX: Place = Place { file: "engine/raft/src/read.rs", function: "step_read_index" };
    /// A snapshot is durable before the log relies on it.
    pub const RECEIVE: Place = Place { file: "engine/src/node/snapshot/download.rs", function: "receive" };
    /// The cluster version rises only when all members support it.
    pub const TICK_VERSION: Place = Place { file: "engine/src/node/version.rs", function: "tick_version" };
    /// A log keeps exactly the entries that follow a snapshot.
    pub const REBASE: Place = Place { file: "engine/raft/src/memory.rs", function: "rebase" };
    /// A base has the configuration at its index.
    pub const BASE_AT: Place = Place { file: "engine/raft/src/memory.rs", function: "base_at" };
    /// A change waits for the last one, and for a commit of the term.
    pub const MAY_RECONFIGURE: Place = Place { file: "engine/raft/src/membership.rs", function: "may_reconfigure" };
    /// A statement reads at the position that the leader has given, or later.
    pub const ADVANCE: Place = Place { file: "engine/src/node/mod.rs", function: "advance" };
    /// A COMMIT is answered with what the log has decided.
    pub const SETTLE_LOST: Place = Place { file: "engine/src/node/commits.rs", function: "settle_lost" };
    /// A transaction is applied only once.
    pub const COMMIT: Place = Place { file: "engine/src/node/machine.rs", function: "commit" };
    /// A transaction has no effect after a later one of its client.
    pub const OUTCOME: Place = Place { file: "engine/src/node/machine.rs", function: "outcome" };
    /// After a question whether a transaction has committed, the answer never changes.
    pub const RESOLVE: Place = Place { file: "engine/src/node/machine.rs", function: "resolve" };
    /// If two transactions conflict, only the first one commits.
    pub const VALIDATE: Place = Place { file: "engine/mvcc/src/store.rs", function: "validate" };
    /// A commit stores a version of each key that it has written.
    pub const COMMIT_BATCH: Place = Place { file: "engine/mvcc/src/store.rs", function: "commit_batch" };
    /// The times of commits never go back.
    pub const COMMIT_AT: Place = Place { file: "engine/mvcc/src/store.rs", function: "commit_at" };
    /// A reader fails as soon as its snapshot is below the watermark.
    pub const LOOK: Place = Place { file: "engine/mvcc/src/reader.rs", function: "look" };
    /// Garbage collection removes only versions that no snapshot sees.
    pub const IS_GARBAGE: Place = Place { file: "engine/mvcc/src/garbage.rs", function: "has" };
    /// Garbage collection goes up to the watermark, and not up to its own position.
    pub const MOVE_WATERMARK: Place = Place { file: "engine/mvcc/src/store.rs", function: "move_watermark" };
    /// A commit lists the keys that its transaction has read for a constraint.
    pub const READ_KEY: Place = Place { file: "engine/mvcc/src/view.rs", function: "read" };
    /// A commit lists the ranges that its transaction has read for a constraint.
    pub const READ_RANGE: Place = Place { file: "engine/mvcc/src/view.rs", function: "cursor" };
    /// A scan finds the newest version that its snapshot sees.
    pub const VISIBLE: Place = Place { file: "engine/mvcc/src/cursor.rs", function: "advance" };
    /// A unique index has no two entries with equal values.
    pub const PUT_ENTRY: Place = Place { file: "engine/sql/src/dml/write.rs", function: "put_entry" };
    /// A changed row changes its index entries too.
    pub const APPLY_ROWS: Place = Place { file: "engine/sql/src/dml/write.rs", function: "apply" };
    /// An UPDATE changes each row once, whatever its plan is.
    pub const UPDATES: Place = Place { file: "engine/sql/src/dml/mod.rs", function: "updates" };
    /// A foreign key refers to an existing row.
    pub const SETTLE_REFERENCES: Place = Place { file: "engine/sql/src/dml/foreign.rs", function: "settle" };
    /// The row that a foreign key refers to is read for a constraint.
    pub const HAS_KEY: Place = Place { file: "engine/sql/src/dml/foreign.rs", function: "has_key" };
    /// The rows that refer to a row are read for a constraint.
    pub const MATCHING: Place = Place { file: "engine/sql/src/dml/foreign.rs", function: "matching" };
    /// A plan reads all keys that its conditions allow.
    pub const RANGES: Place = Place { file: "engine/sql/src/executor/access.rs", function: "places" };
    /// A lookup searches for the key that the index entry has.
    pub const EQUAL_INTO: Place = Place { file: "engine/sql/src/schema/keys.rs", function: "equal_into" };
    /// A cached plan is still correct.
    pub const KEPT_PLAN: Place = Place { file: "engine/sql/src/session/prepared.rs", function: "plan" };
    /// No lock is granted that conflicts with another one.
    pub const DECIDE_LOCK: Place = Place { file: "engine/mvcc/src/locks/table.rs", function: "decide" };
    /// A request is answered as soon as nothing blocks it.
    pub const STEP_LOCKS: Place = Place { file: "engine/mvcc/src/locks/table.rs", function: "step" };
    /// Each cycle of waiters is found.
    pub const CYCLE: Place = Place { file: "engine/mvcc/src/locks/deadlock.rs", function: "cycle" };
    /// The end of a session releases its locks.
    pub const END_SESSION: Place = Place { file: "engine/src/node/gateway.rs", function: "end" };
    /// After a restart, a store holds the same data as before.
    pub const RECOVER_STORE: Place = Place { file: "engine/storage/src/bitcask/recovery.rs", function: "recover" };
    /// A compaction copies all live data to the new file.
    pub const COMPACT_SOME: Place =
        Place { file: "engine/storage/src/bitcask/compaction.rs", function: "compact_some" };

    #[cfg(test)]
    pub const ALL: &[Place] = &[
        READY,
        UNPERSISTED,
        RECOVER_LOG,
        UP_TO_DATE,
        HEARS_LEADER,
        VOTE,
        COUNT_PRE_VOTE,
        COUNT_VOTE,
        IS_QUORUM,
        APPEND,
        ACCEPT_REINSTATEMENT,
        ANSWER,
        ADVANCE_COMMIT,
        START_ROUND,
        CONFIRM_ROUND,
        STEP_READ_INDEX,
        MAY_RECONFIGURE,
        BASE_AT,
        REBASE,
        RECEIVE,
        TICK_VERSION,
        ADVANCE,
        SETTLE_LOST,
        COMMIT,
        OUTCOME,
        RESOLVE,
        VALIDATE,
        COMMIT_BATCH,
        COMMIT_AT,
        LOOK,
        IS_GARBAGE,
        MOVE_WATERMARK,
        READ_KEY,
        READ_RANGE,
        VISIBLE,
        PUT_ENTRY,
        APPLY_ROWS,
        UPDATES,
        SETTLE_REFERENCES,
        HAS_KEY,
        MATCHING,
        RANGES,
        EQUAL_INTO,
        KEPT_PLAN,
        DECIDE_LOCK,
        STEP_LOCKS,
        CYCLE,
        END_SESSION,
        RECOVER_STORE,
        COMPACT_SOME,
    ];
}

/// The function that keeps a rule of Raft or of locks, for an anomaly that a monitor has found. `None` if the observed step is
/// probably not the mistake itself, but only a consequence.
pub fn keeper(anomaly: &str) -> Option<Place> {
    match anomaly {
        "double-vote" | "forgotten-vote" => Some(places::VOTE),
        "refused-vote" => Some(places::UP_TO_DATE),
        "vote-against-leader" => Some(places::HEARS_LEADER),
        "unwritten-vote" | "unwritten-status" => Some(places::UNPERSISTED),
        "unconfirmed-read" => Some(places::CONFIRM_ROUND),
        "persisted-entry-lost" | "term-regression" => Some(places::RECOVER_LOG),
        "reinstated-too-early" => Some(places::ACCEPT_REINSTATEMENT),
        "commit-of-earlier-term" | "commit-without-quorum" => Some(places::ADVANCE_COMMIT),
        "false-acknowledgement" | "committed-entry-replaced" => Some(places::APPEND),
        "stale-read-index" => Some(places::START_ROUND),
        "snapshot-drops-entries" | "snapshot-keeps-entries" => Some(places::REBASE),
        "stale-members" | "uncommitted-base" => Some(places::BASE_AT),
        "undurable-snapshot" => Some(places::RECEIVE),
        "premature-upgrade" => Some(places::TICK_VERSION),
        "premature-change" => Some(places::MAY_RECONFIGURE),
        "two-holders" => Some(places::DECIDE_LOCK),
        "forgotten-waiter" => Some(places::STEP_LOCKS),
        "undetected-deadlock" => Some(places::CYCLE),
        "lock-without-owner" => Some(places::END_SESSION),
        "vote-for-older-log" => Some(places::UP_TO_DATE),
        _ => None,
    }
}

pub struct Audit {
    /// The rules for messages and commits.
    pub rules: Rules,
    /// The votes that make a leader.
    pub elections: Elections,
    /// What nodes must know after a restart.
    pub promises: Promises,
    /// The appends that followers must reject.
    pub appends: Appends,
    /// What each entry must decide, and what a store must hold.
    pub replica: Replica,
    /// The queries of clients, which are run again.
    pub queries: Queries,
    /// Their updates and deletions, which are run again too.
    pub writes: Writes,
    /// The answers to COMMIT.
    pub commits: Commits,
    /// The files of the stores.
    pub compactions: Compactions,
    /// The times of commits.
    pub times: Times,
}

impl Audit {
    pub fn new(nodes: u8, has_locks: bool) -> Self {
        Self {
            rules: Rules::new(nodes, has_locks),
            elections: Elections::new(nodes),
            promises: Promises::default(),
            appends: Appends::default(),
            replica: Replica::default(),
            queries: Queries::default(),
            writes: Writes::default(),
            commits: Commits::default(),
            compactions: Compactions::default(),
            times: Times::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "reads the engine's source")]
    fn every_place_is_in_the_source() {
        for place in places::ALL {
            let path = format!("{}/../{}", env!("CARGO_MANIFEST_DIR"), place.file);
            let source = std::fs::read_to_string(&path).unwrap();
            let names = [format!("fn {}(", place.function), format!("fn {}<", place.function)];
            assert!(names.iter().any(|name| source.contains(name)), "there is no {place}");
        }
    }
}
