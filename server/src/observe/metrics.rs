//! The metrics for Prometheus. Events add to [`Counters`]; everything else is read when somebody fetches the metrics.

use std::fs;
use std::time::Duration;

use engine::sql::SqlState;
use engine::sql::memory::MemoryBudget;
use engine::sql::monitor::{Activity, State};
use engine_postgres::monitor::{Category, Event};
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use rustix::time::{ClockId, clock_gettime};

use super::Figures;
use super::backups::Backups;
use crate::cluster::Status;

/// In seconds: from a lookup in memory to a long wait for a lock.
pub(super) const BUCKETS: [f64; 17] =
    [5e-5, 1e-4, 2.5e-4, 5e-4, 1e-3, 2.5e-3, 5e-3, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0, 60.0];

const CATEGORIES: [(Category, &str); 4] = [
    (Category::Control, "control"),
    (Category::Read, "read"),
    (Category::Write, "write"),
    (Category::Definition, "definition"),
];

const STATES: [(State, &str); 4] = [
    (State::Active, "active"),
    (State::Idle, "idle"),
    (State::IdleInTransaction, "idle_in_transaction"),
    (State::IdleInFailedTransaction, "idle_in_failed_transaction"),
];

/// Metrics that differ in the value of one label.
type ByLabel<M> = Family<[(&'static str, String); 1], M>;

pub(super) struct Counters {
    durations: Family<[(&'static str, &'static str); 1], Histogram>,
    /// The members of `durations`, so that a statement need not look its own up.
    by_category: [(Category, Histogram); 4],
    errors: ByLabel<Counter>,
    pub backups: Backups,
    pub expiries: ByLabel<Gauge>,
    deadlocks: Counter,
    serialization_failures: Counter,
    commits: Counter,
    rollbacks: Counter,
    pub logins: Counter,
    refusals: Counter,
    pub surplus: Counter,
    memory: MemoryBudget,
}

impl Counters {
    pub fn new(memory: MemoryBudget) -> Self {
        let durations = Family::new_with_constructor((|| Histogram::new(BUCKETS)) as fn() -> Histogram);
        Self {
            by_category: CATEGORIES
                .map(|(category, name)| (category, durations.get_or_create_owned(&[("category", name)]))),
            durations,
            errors: Family::default(),
            backups: Backups::default(),
            expiries: Family::default(),
            deadlocks: Counter::default(),
            serialization_failures: Counter::default(),
            commits: Counter::default(),
            rollbacks: Counter::default(),
            logins: Counter::default(),
            refusals: Counter::default(),
            surplus: Counter::default(),
            memory,
        }
    }

    pub fn count(&self, event: Event<'_>) {
        match event {
            Event::Ran(ran) if !ran.is_continued => {
                let own = self.by_category.iter().find(|(category, _)| Some(*category) == ran.statement.category);
                if let Some((_, histogram)) = own {
                    histogram.observe(ran.time.as_secs_f64());
                }
            }
            Event::Failed(state, ..) => {
                self.errors.get_or_create(&[("class", state.to_string().chars().take(2).collect())]).inc();
                self.deadlocks.inc_by((state == SqlState::DEADLOCK_DETECTED).into());
                self.serialization_failures.inc_by((state == SqlState::SERIALIZATION_FAILURE).into());
            }
            Event::Committed => _ = self.commits.inc(),
            Event::RolledBack => _ = self.rollbacks.inc(),
            Event::Refused(..) => _ = self.refusals.inc(),
            _ => {}
        }
    }

    fn register(&self, registry: &mut Registry) {
        let help = "The time from the start of a statement to its end";
        registry.register("statement_duration_seconds", help, self.durations.clone());
        let help = "When a certificate that is in use expires";
        registry.register("certificate_expiry_timestamp_seconds", help, self.expiries.clone());
        registry.register("errors", "Errors of sessions, by the class of their SQLSTATE", self.errors.clone());
        self.backups.register(registry);
        for (name, help, counter) in [
            ("deadlocks", "Statements that failed with 40P01", &self.deadlocks),
            ("serialization_failures", "Statements that failed with 40001", &self.serialization_failures),
            ("commits", "Transactions that committed writes", &self.commits),
            ("rollbacks", "Open transactions that were rolled back", &self.rollbacks),
            ("logins", "Sessions that began", &self.logins),
            ("refused_connections", "Connections that ended with an error before their login", &self.refusals),
            ("connections_refused", "Connections for which a port had no room", &self.surplus),
        ] {
            registry.register(name, help, counter.clone());
        }
        let dropped = ConstCounter::new(super::LOG.dropped());
        registry.register("log_lines_dropped", "Lines that the output of the log has not taken", dropped);
        gauge(registry, "client_memory_bytes", "The memory that sessions have reserved", self.memory.used() as u64);
        let limit = self.memory.limit().min(isize::MAX as usize) as u64;
        gauge(registry, "client_memory_limit_bytes", "The memory that sessions can reserve", limit);
    }
}

/// All metrics in the text format. `figures` is `None` if the node does not answer.
pub(super) fn text(counters: &Counters, sessions: &[Activity], figures: Option<&Figures>) -> String {
    let mut all = Registry::default();
    register_process(all.sub_registry_with_prefix("process"));
    let registry = all.sub_registry_with_prefix("orrery");
    counters.register(registry);
    let by_state = ByLabel::<Gauge>::default();
    for (state, name) in STATES {
        let count = sessions.iter().filter(|session| session.state == state).count();
        by_state.get_or_create(&[("state", name.into())]).set(count as i64);
    }
    registry.register("sessions", "The sessions of this node", by_state);
    let is_ready = figures.is_some_and(|figures| figures.node.is_ready);
    gauge(registry, "ready", "Whether the node can serve statements", is_ready.into());
    if let Some(figures) = figures {
        register_node(registry, &figures.node);
        register_store(registry, figures);
        gauge(registry, "disk_full", "Whether the disk is too full for ordinary writes", figures.is_disk_full.into());
        if let Some(free) = figures.free_space {
            gauge(registry, "disk_free_bytes", "The bytes that the node can still write, with its reserve", free);
        }
        registry.register("turn_cpu_seconds", "The CPU time of each turn of the node's thread", figures.turns.clone());
        let help = "The time to write, sync and apply each batch of log entries";
        registry.register("sync_duration_seconds", help, figures.syncs.clone());
    }
    let mut text = String::new();
    encode(&mut text, &all).expect("the text grows");
    text
}

fn gauge(registry: &mut Registry, name: &str, help: &str, value: u64) {
    registry.register(name, help, ConstGauge::new(value as i64));
}

fn register_node(registry: &mut Registry, node: &Status) {
    for (name, help, value) in [
        ("node_id", "The id of this node", node.id.into()),
        ("raft_is_leader", "Whether this node leads", (node.leader == Some(node.id)).into()),
        ("raft_has_leader", "Whether this node knows a leader", node.leader.is_some().into()),
        ("raft_term", "The term of this node, which grows with each election", node.term),
        ("raft_last_index", "The last entry of this node's log", node.last_index),
        ("raft_commit_index", "The last entry that this node knows to be committed", node.commit_index),
        ("raft_applied_index", "The last entry that this node has applied", node.applied_index),
        ("mvcc_watermark", "The oldest position that can be read", node.watermark),
        ("replica_differs", "Whether the data of this node differ from those of its peers", node.differs().into()),
    ] {
        gauge(registry, name, help, value);
    }
    if let Some(checks) = &node.checks {
        let help = "The position of the last complete comparison of the data without a difference";
        gauge(registry, "replica_compared_index", help, checks.compared_index.unwrap_or(0));
        gauge(registry, "replica_differing_peers", "The peers whose data differ", checks.differing_peers.len() as u64);
        let help = "How far the clock of this node is ahead of those of its peers";
        registry.register("clock_error_seconds", help, ConstGauge::new(checks.clock_error_ms as f64 / 1e3));
    }
    let (connected, lag) = (ByLabel::<Gauge>::default(), ByLabel::<Gauge>::default());
    for member in &node.members {
        let label = [("member", member.id.to_string())];
        connected.get_or_create(&label).set(member.is_connected.into());
        if let Some(matched) = member.matched_index {
            lag.get_or_create(&label).set(node.last_index.saturating_sub(matched) as i64);
        }
    }
    registry.register("member_connected", "Whether this node is connected to a member", connected);
    registry.register("member_lag_entries", "On the leader: how many entries a member lacks", lag);
}

fn register_store(registry: &mut Registry, Figures { store, pool, lsm, .. }: &Figures) {
    gauge(registry, "store_keys", "The keys of the store: one for each version of a row or index entry", store.keys);
    gauge(registry, "store_live_bytes", "The size of these keys and their values", store.size);
    gauge(registry, "store_disk_bytes", "The size of the store on disk", store.disk_size);
    if let Some(lsm) = lsm {
        gauge(registry, "pool_capacity_bytes", "The memory that the block cache can use", lsm.capacity_bytes);
        gauge(registry, "pool_bytes", "The memory of the blocks in the cache", lsm.cached_bytes);
        registry.register("pool_hits", "Requests for a block that was in the cache", ConstCounter::new(lsm.hits));
        registry.register("pool_misses", "Requests for a block that had to be read", ConstCounter::new(lsm.misses));
        registry.register("block_reads", "Blocks read from tables, also by compactions", ConstCounter::new(lsm.reads));
        registry.register("block_writes", "Blocks written to tables", ConstCounter::new(lsm.writes));
    }
    let Some(pool) = pool else { return };
    gauge(registry, "pool_capacity_pages", "How many pages the buffer pool can hold", pool.capacity as u64);
    gauge(registry, "pool_pages", "The pages in the buffer pool", pool.pages as u64);
    gauge(registry, "pool_dirty_pages", "Those of them that have yet to be written", pool.dirty as u64);
    registry.register("pool_hits", "Requests for a page that was in the pool", ConstCounter::new(pool.hits));
    registry.register("pool_misses", "Requests for a page that had to be read", ConstCounter::new(pool.misses));
    registry.register("page_reads", "Pages read from the data file", ConstCounter::new(pool.reads));
    registry.register("page_writes", "Pages written to the data file", ConstCounter::new(pool.writes));
    let help = "Page writes that a reader or a commit has waited for, because it needed the memory";
    registry.register("page_eviction_writes", help, ConstCounter::new(pool.eviction_writes));
}

/// With the names that Prometheus's own clients use. Only Linux tells more than the CPU time.
fn register_process(registry: &mut Registry) {
    let cpu = Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default();
    registry.register("cpu_seconds", "The CPU time of the process", ConstCounter::new(cpu.as_secs_f64()));
    if let Some(bytes) = resident_bytes() {
        gauge(registry, "resident_memory_bytes", "The memory that the process occupies", bytes);
    }
    if let Ok(files) = fs::read_dir("/proc/self/fd") {
        gauge(registry, "open_fds", "The open files and sockets of the process", files.count() as u64);
    }
}

fn resident_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let size = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(size.trim().strip_suffix(" kB")?.parse::<u64>().ok()? << 10)
}
