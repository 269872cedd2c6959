//! What any node holds that must shrink again when the node has nothing to do. Each bound follows from how the engine works.

use engine::mvcc;
use engine::node::Node;
use engine::node::protocol::next_transaction;
use engine::raft::Raft;

/// Something that a node holds, with a bound. A correct node may exceed the bound while it works, but not for long when
/// it has nothing to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gauge {
    /// A stable name, because verdicts contain it.
    pub name: &'static str,
    pub value: u64,
    /// The highest value at rest.
    pub bound: u64,
}

/// What a node holds for its clients, whatever its options are. `clients` may be connected.
pub fn of_requests(node: &Node, clients: u64) -> Vec<Gauge> {
    let (store, backlog) = (node.machine().store(), node.backlog());
    let gauge = |name, value, bound| Gauge { name, value, bound };
    vec![
        gauge("sessions", node.connections() as u64, clients),
        // The gateway sends a lost proposal or read again until the log or the leader has answered it.
        gauge("unanswered-requests", backlog.unanswered as u64, 0),
        gauge("queued-commands", backlog.queued as u64, 0),
        // A session that is idle with locks ends soon, and so does the link of a gateway that is gone.
        gauge("locks", node.locks().len() as u64, 0),
        // The leader abandons a stage without a gateway, and spilled writes end with their transaction.
        gauge("open-stages", store.open_stages().count() as u64, 0),
        gauge("ended-spills", u64::from(store.has_leftovers()), 0),
    ]
}

/// A compaction must drop as much as it keeps. It also keeps a collection that is not applied yet.
pub fn log_bytes(raft: &Raft, margin: u64) -> Gauge {
    let value = raft.persisted_entries().iter().map(|entry| entry.size() as u64).sum();
    Gauge { name: "log-bytes", value, bound: margin.saturating_add(64).saturating_mul(2) }
}

pub fn expired_records(node: &Node, retention: u64) -> Result<Gauge, mvcc::Error> {
    // The removal itself takes positions, and so do the garbage collections meanwhile.
    let oldest = next_transaction(0, node.machine().applied().saturating_sub(4 * retention));
    let value = node.machine().records(0, usize::MAX)?.iter().filter(|(_, number)| *number < oldest).count() as u64;
    Ok(Gauge { name: "expired-records", value, bound: 0 })
}

/// The leader moves the watermark once twice the retention has accumulated.
pub fn uncollected_positions(node: &Node, retention: u64) -> Gauge {
    let store = node.machine().store();
    Gauge { name: "uncollected-positions", value: store.applied() - store.watermark(), bound: 2 * retention }
}
