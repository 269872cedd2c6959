//! The causes of the errors that depend on other clients, on faults or on time. Workloads judge all other errors.
//!
//! | SQLSTATE | it needs one of these |
//! | --- | --- |
//! | 40001 | a conflict in the log; a change after the snapshot to what the transaction has written, read or locked; lost locks |
//! | 40P01 | a deadlock that the lock table has found for this statement |
//! | 40000 | an entry that has aborted the transaction, because its outcome was in doubt or its parts have stopped |
//! | 40003 | the expiry of the transaction's number, or a later transaction of its client; a disk that is too full to follow the log |
//! | 55000, for a read as of a time | a clock that is off, drifts or has jumped |
//! | 55P03 | a holder of a lock that the statement wanted at once; a wait as long as `lock_timeout` |
//! | 57014 | a cancellation of this statement; as much time as `statement_timeout`; the session's limit of steps |
//! | 72000 | a watermark above the snapshot |
//! | 25P01 | no successful BEGIN in this session |
//! | 53100, 58030 | a lack of space here or by the signal of a peer, or an error of the disk, while the statement ran |
//! | 53200 | the session's limit of memory |

use engine::mvcc::{Txn, Version, space};
use engine::node::protocol::ClientId;
use engine::sql::executor::Settings;
use engine::sql::{AsOf, Error, Kind, Limits, SessionState, SqlState};

use super::gateway::{Gateway, Statement, Transaction};
use super::history::Fate;
use super::table::Step;
use super::{Breach, Cluster, Node};

/// A statement that has failed, and all that can explain it.
pub struct Case<'a> {
    pub client: ClientId,
    pub statement: &'a Statement,
    pub transaction: Transaction,
    pub gateway: &'a Gateway,
    pub node: &'a Node,
    pub cluster: &'a Cluster,
}

impl Case<'_> {
    pub fn judge(&self, error: &Error) -> Result<(), Breach> {
        let (has_cause, anomaly, lacking) = match error.state {
            SqlState::SERIALIZATION_FAILURE => (
                self.was_aborted(Fate::Conflict) || self.transaction.has_lost_locks || self.meets_change(),
                "false-conflict",
                "nothing has changed that its transaction has used, and it has lost no locks",
            ),
            SqlState::DEADLOCK_DETECTED => (
                self.got(|step| matches!(step, Step::Deadlock)),
                "false-deadlock",
                "the lock table has not chosen it as a victim",
            ),
            SqlState::TRANSACTION_ROLLBACK => {
                (self.was_aborted(Fate::Resolved), "false-abort", "no entry has aborted its transaction")
            }
            SqlState::STATEMENT_COMPLETION_UNKNOWN => (
                // A follower that is too full to follow the log cannot learn an outcome.
                self.cluster.history.has_forgotten((self.client, self.transaction.number))
                    || self.node.is_disk_full() && self.gateway.lacked_space(self.statement),
                "false-expiry",
                "the cluster still has to know the outcome of its transaction",
            ),
            SqlState::LOCK_NOT_AVAILABLE => (
                self.got(|step| matches!(step, Step::Refused)) || self.has_waited_long_enough(),
                "false-refusal",
                "the lock table has not refused it, and it has not waited for as long as lock_timeout",
            ),
            SqlState::QUERY_CANCELED => (
                self.statement.is_cancelled || self.has_exceeded_limit(error),
                "false-cancellation",
                "nobody has cancelled it, and it is within the limits of its session",
            ),
            SqlState::SNAPSHOT_TOO_OLD => (
                self.was_aborted(Fate::TooOld) || self.oldest_snapshot() < self.cluster.history.watermark(),
                "false-old-snapshot",
                "the watermark has not passed its snapshot",
            ),
            SqlState::NO_ACTIVE_TRANSACTION => (
                !(self.statement.begun && self.transaction.is_open),
                "lost-transaction",
                "its transaction has begun in this session, and has not ended",
            ),
            SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE if error.message.starts_with("cannot read as of this time") => {
                (self.cluster.has_wrong_clock, "false-wrong-clock", "all clocks have been right")
            }
            SqlState::DISK_FULL => {
                (self.gateway.lacked_space(self.statement), "false-full-disk", "the disk has had space all the time")
            }
            SqlState::IO_ERROR => (
                // Temporary files rot at a rate of their own, which the disk does not count.
                self.gateway.had_disk_error(self.statement) || self.cluster.scenario.disk.rot_read_ppm > 0,
                "false-disk-error",
                "the disk has not failed",
            ),
            SqlState::OUT_OF_MEMORY => (
                self.settings().is_some_and(|settings| error.message.contains(&settings.memory.to_string())),
                "false-lack-of-memory",
                "that is not the limit of its session",
            ),
            // No simulated node shuts down under its clients, or runs out of anything else.
            state => {
                let is_accepted = state == SqlState::CONNECTION_FAILURE
                    || state.has_class_of(SqlState::OUT_OF_MEMORY)
                    || state.has_class_of(SqlState::ADMIN_SHUTDOWN);
                (!is_accepted, "error-without-cause", "no fault leads to this error")
            }
        };
        if has_cause {
            return Ok(());
        }
        let (client, sql) = (self.client, &self.statement.sql);
        Err(Breach::new(
            anomaly,
            client,
            format!("client {client} gets the error \"{error}\" for {sql}, but {lacking}"),
        ))
    }

    fn was_aborted(&self, fate: Fate) -> bool {
        self.cluster.history.has_aborted((self.client, self.transaction.number), fate)
    }

    /// Whether a lock table has given this answer since the statement began.
    fn got(&self, is_meant: impl Fn(&Step) -> bool) -> bool {
        self.cluster.locks.since(self.statement.lock_steps, self.client).any(|(_, step)| is_meant(step))
    }

    /// The transaction that has failed, unless it has ended with the error.
    fn open(&self) -> Option<&Txn> {
        self.node.session_state(self.client).and_then(SessionState::txn)
    }

    fn settings(&self) -> Option<Settings> {
        self.node.session_state(self.client).map(|state| state.variables().options().settings)
    }

    /// The oldest position at which the statement can have read.
    fn oldest_snapshot(&self) -> Version {
        if let Some(txn) = self.open() {
            return txn.snapshot();
        }
        let parsed = self.cluster.parsed.parse(&self.statement.sql, Limits::default());
        let as_of = parsed.ok().and_then(|statement| match statement.kind() {
            Kind::Begin { as_of, .. } => as_of,
            _ => statement.as_of(),
        });
        match as_of {
            None => self.transaction.first_index,
            Some(AsOf::Position(position)) => position,
            // The checker `timestamps` knows which position a time stands for.
            Some(AsOf::Time(_) | AsOf::Ago(_)) => 0,
        }
    }

    /// Whether a statement inside a transaction can notice a conflict before the commit does.
    fn meets_change(&self) -> bool {
        let (Some(txn), Cluster { history, locks, .. }) = (self.open(), self.cluster) else { return false };
        // The error has released the locks, and the transaction has forgotten the reads that they stood for.
        let is_locked = |key| locks.asked_since(self.transaction.lock_steps, self.client).any(|lock| lock.covers(key));
        // Only the store knows the keys that have spilled.
        let may_be_used = |key| !space::is_data(key) || is_locked(key) || txn.spill_id().is_some();
        history.decisions.conflict(&txn.clone().into_commit(), &txn.existing()).is_some()
            || history.decisions.changed_since(txn.snapshot()).any(may_be_used)
    }

    fn has_waited_long_enough(&self) -> bool {
        let wait = self.statement.lock_wait;
        wait.is_some_and(|wait| wait.limit_ms.is_some_and(|limit| self.gateway.ms_since(wait.since) >= limit))
    }

    /// Only the engine counts steps. So an error about them has a cause if it names the limit that the session has.
    fn has_exceeded_limit(&self, error: &Error) -> bool {
        self.settings().is_some_and(|Settings { steps, timeout, .. }| {
            self.gateway.ms_since(self.statement.since) >= timeout || error.message.contains(&format!("{steps} steps"))
        })
    }
}
