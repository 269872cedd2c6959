//! The options of a node whose clients speak PostgreSQL's protocol.

use engine::mvcc::Isolation;
use engine::node::GatewayOptions;
use engine::sql::executor::Settings;
use engine::sql::types::Dialect;
use engine::sql::{self, Locking};

/// A statement that needs more steps runs apart from the node: others wait for a few milliseconds at most.
const STEPS_AT_ONCE: u64 = 5_000;

/// A node applies a part of a commit in some milliseconds.
const COMMIT_PART_BYTES: usize = 256 << 10;

/// What the sessions of a [`Connection`](crate::Connection) start with, in the server and in the simulator. The host adds
/// the length of its ticks.
pub fn gateway_options() -> GatewayOptions {
    let usual = GatewayOptions::default();
    // A long statement disturbs nobody, and its client can cancel it.
    let settings = Settings { steps: Settings::UNLIMITED.steps, ..usual.statements.settings };
    GatewayOptions {
        // The host ends the sessions of clients that are gone. A client may be idle for as long as it likes.
        idle_ticks: u64::MAX,
        idle_lock_ticks: u64::MAX,
        // As in PostgreSQL.
        isolation: Isolation::ReadCommitted,
        locking: Locking::On,
        dialect: Dialect::Postgres,
        // One row can be that large, and so can what a statement returns.
        max_commit_bytes: 256 << 20,
        commit_part_bytes: COMMIT_PART_BYTES,
        // The usual value is a knob, which only a simulation lowers.
        steps_at_once: usual.steps_at_once.min(STEPS_AT_ONCE),
        statements: sql::Options { settings, ..usual.statements },
        most: Settings { steps: Settings::UNLIMITED.steps, ..usual.most },
        ..usual
    }
}
