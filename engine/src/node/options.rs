//! Timeouts and limits of a gateway's sessions.

use crate::mvcc::Isolation;
use crate::sql::executor::Settings;
use crate::sql::types::Dialect;
use crate::sql::{Locking, Options, Variables};

/// With at least this many [`GatewayOptions::steps_at_once`], no statement becomes a job for its length.
const NO_JOBS: usize = 1 << 40;

knob! {
    /// The most for [`GatewayOptions::steps_at_once`]. It is higher than all limits of statements, but a simulation can
    /// make jobs of the shortest ones.
    STEPS_AT_ONCE = "node.steps_at_once", NO_JOBS, at least 0
}

/// With at least this many [`GatewayOptions::commit_part_bytes`], no commit is staged.
const NO_STAGES: usize = 1 << 30;

knob! {
    /// Lets a simulation stage the smallest commits, from a first part of this size on. Each further part is four times as large,
    /// up to [`GatewayOptions::commit_part_bytes`], so that a commit ends before its client gives up.
    COMMIT_PART = "node.commit_part", NO_STAGES, at least 1
}

/// The timeouts and limits of a node's sessions, and the settings that they start with.
#[derive(Clone, Debug)]
pub struct GatewayOptions {
    /// A proposal or read request is sent again after this many ticks without an answer. The locks of a gateway
    /// expire after three times as many ticks of silence.
    pub resend_ticks: u64,
    /// A session ends after this many ticks without a request. Its transaction is rolled back.
    pub idle_ticks: u64,
    /// The same for a session that has locks, because others wait for it.
    pub idle_lock_ticks: u64,
    /// How long a tick is, for `statement_timeout`, `lock_timeout` and `pg_locks`.
    pub tick_ms: u64,
    /// The isolation level that a session starts with.
    pub isolation: Isolation,
    /// The value of `implicit_locks` that a session starts with.
    pub locking: Locking,
    /// The dialect that a session starts with.
    pub dialect: Dialect,
    /// The most bytes in one commit's command. With peers, the limit is 16 MiB at most.
    pub max_commit_bytes: usize,
    /// A commit that writes more bytes goes through the log in parts of about this size, and the writes of a large transaction
    /// leave the memory while it runs. With 1 GiB or more, each
    /// commit is one command.
    pub commit_part_bytes: usize,
    /// About the most bytes of a transaction's writes and locks in memory. Beyond a third of this its writes spill, if commits are
    /// cut into parts, and beyond two thirds its locks escalate. More than the default of 24 MiB has no effect.
    pub transaction_memory: usize,
    /// The most parsed statements kept for reuse.
    pub cached_statements: usize,
    /// A statement that needs more steps is handed out as a [job](super::Job), which the host must run. A row is a
    /// step, and so are 128 bytes that functions touch. From 2^40 on, no statement is a job, and
    /// `statement_timeout` counts steps.
    pub steps_at_once: u64,
    /// Whether shorter queries become jobs too while other clients wait. A host with one core gains nothing from that.
    pub reads_in_parallel: bool,
    /// The settings that a session starts with.
    pub statements: Options,
    /// The highest limits that a session may set. They protect the node, which does nothing else while it runs a
    /// statement.
    pub most: Settings,
}

impl GatewayOptions {
    /// Whether the host has asked for long statements as jobs.
    pub(super) fn makes_jobs(&self) -> bool {
        self.steps_at_once < NO_JOBS as u64
    }

    pub(super) fn stages_commits(&self) -> bool {
        self.part_bytes(0) < NO_STAGES
    }

    /// The size of a commit's part with this number.
    pub(super) fn part_bytes(&self, number: u64) -> usize {
        COMMIT_PART.get().saturating_mul(4_usize.saturating_pow(number as u32)).min(self.commit_part_bytes)
    }

    /// The settings of a new session.
    pub(super) fn variables(&self) -> Variables {
        Variables::starting(self.statements, self.most, self.isolation, self.locking, self.dialect)
    }
}

/// What the server ships, for clients of PostgreSQL's protocol.
impl Default for GatewayOptions {
    fn default() -> Self {
        let native = Self::native();
        // A long statement disturbs nobody, and its client can cancel it.
        let settings = Settings { steps: Settings::UNLIMITED.steps, ..native.statements.settings };
        Self {
            // The locks of a silent node are released after three times as long, which is 1.5 s.
            resend_ticks: 20,
            // The host ends the sessions of clients that are gone. A client may be idle for as long as it likes.
            idle_ticks: u64::MAX,
            idle_lock_ticks: u64::MAX,
            tick_ms: 25,
            isolation: Isolation::ReadCommitted,
            locking: Locking::On,
            dialect: Dialect::Postgres,
            // One row can be that large, and so can what a statement returns.
            max_commit_bytes: 256 << 20,
            // A node applies a part in some milliseconds.
            commit_part_bytes: 256 << 10,
            // Others wait for a few milliseconds at most.
            steps_at_once: native.steps_at_once.min(5_000),
            statements: Options { settings, ..native.statements },
            most: Settings { steps: Settings::UNLIMITED.steps, ..native.most },
            ..native
        }
    }
}

impl GatewayOptions {
    /// For clients of the node's [own protocol](super::protocol), which can vanish without a word. They get the dialect and the
    /// isolation of the embedded database. Only knobs make jobs of their statements, or cut their commits into parts.
    pub fn native() -> Self {
        let statements = Options::default();
        // The default limit on steps stands for seconds of work, the highest one for the better part of a minute.
        let settings = Settings { steps: 50_000_000, ..statements.settings };
        let most = Settings { memory: 1 << 30, steps: 1_000_000_000, ..Settings::UNLIMITED };
        Self {
            resend_ticks: 10,
            idle_ticks: 3_000,
            idle_lock_ticks: 3_000,
            tick_ms: 10,
            isolation: Isolation::default(),
            locking: Locking::Off,
            dialect: Dialect::Orrery,
            max_commit_bytes: 16 << 20,
            commit_part_bytes: NO_STAGES,
            transaction_memory: 24 << 20,
            cached_statements: 256,
            steps_at_once: STEPS_AT_ONCE.get() as u64,
            reads_in_parallel: true,
            statements: Options { settings, ..statements },
            most,
        }
    }
}
