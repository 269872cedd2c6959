//! How a node is set up. The defaults are what the server ships, with ticks of 25 ms, and a simulation varies single values.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{GatewayOptions, Node, Retention, TemporaryFiles, VERSION};
use crate::plugin::Plugins;
use crate::raft::{self, NodeId};
use crate::sql::{ParsedStatements, ServerSettings};
use crate::storage::{Compression, Storage};

/// What a node gets when it opens.
#[derive(Clone)]
pub struct Config {
    /// It must stay the same for as long as the node's disk is in use.
    pub id: NodeId,
    /// The other voters with which the cluster was founded. Once the members have changed, the log has them, and these should
    /// be the other present voters: they decide whether a lost log can be repaired.
    pub peers: BTreeSet<NodeId>,
    /// The timeouts of elections, and the sizes of messages.
    pub raft: raft::Options,
    /// The timeouts and limits of sessions.
    pub gateway: GatewayOptions,
    /// The store is flushed after this many applied entries, at least 1. A restart applies at most this many again.
    pub flush_every: u64,
    /// How many of the latest positions stay readable with AS OF SYSTEM TIME; `None` keeps all.
    pub retention: Option<u64>,
    /// The further limits of the history. Without them the watermark waits for no reader, and VACUUM does not work.
    pub history: Option<Retention>,
    /// The seed of [`Buggify`](crate::buggify::Buggify) in a simulated run; 0 turns it off.
    pub buggify: u64,
    /// The highest cluster version that the node supports. A simulation of an upgrade sets [`NEXT_VERSION`](super::NEXT_VERSION).
    pub version: u8,
    /// Whether the values of sequences ascend across all nodes. Each statement that needs a value then waits for the log.
    pub has_ascending_sequences: bool,
    /// All nodes need the same functions: on another node, a write to a table fails if its index has a function of a plugin.
    pub plugins: Plugins,
    /// The settings of the host, which sessions can show and change.
    pub server_settings: Option<Arc<dyn ServerSettings>>,
    /// Parsed statements that the nodes of one process share. That only saves time.
    pub shared_statements: Option<Arc<ParsedStatements>>,
    /// Where statements continue when they exceed `work_mem`. They become [jobs](super::Job) for that, which the host must run
    /// with these files.
    pub temporary_files: Option<TemporaryFiles>,
    /// Whether the node reserves space, and keeps changes in memory while its disk is full. A dry run needs neither.
    pub outlasts_full_disk: bool,
    /// The values that can change later.
    pub tuning: Tuning,
}

/// The part of a [`Config`] that [can change](Node::reconfigure) while the node runs. It can differ between the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tuning {
    /// The log keeps this many bytes of applied entries for slow followers, and up to as many again. They are counted without
    /// compression. A damaged store can then be repaired only from a peer. `None` keeps the whole log, and so does a store in memory.
    pub log_margin: Option<u64>,
    /// How the node stores its log and the snapshots that it downloads. Each node reads both forms. A program from before
    /// compression would take the log for damaged, so the host must keep such a program away from the disk.
    pub compression: Compression,
    /// The outcome of a transaction expires between half of this many log entries and twice as many after it began. All clients
    /// must take their numbers from [`next_transaction`](super::protocol::next_transaction). `None` keeps all outcomes.
    pub outcome_retention: Option<u64>,
    /// The requests that need a leader fail once the node has known none for this many ticks. With `None` they wait.
    pub leaderless_ticks: Option<u64>,
    /// The pause between two rounds that renew the statistics of changed tables, as [jobs](super::Job). `None` renews none.
    pub analyze_ticks: Option<u64>,
    /// The ticks between two checkpoints of a store that changes. With `None`, only the size of its log and CHECKPOINT begin one.
    pub checkpoint_ticks: Option<u64>,
    /// A commit that adds rows or index entries fails if the keys and values of the store, with their history, would exceed this.
    pub max_data_bytes: Option<u64>,
    /// The memory for results of queries, which are kept for as long as their tables do not change.
    pub result_cache_bytes: usize,
    /// The node builds the indexes that its queries would gain from, until the database has this many. The host drops the replies
    /// to [`Node::own_client`].
    pub automatic_indexes: usize,
    /// The pause before each of these indexes.
    pub advisor_ticks: u64,
}

impl Config {
    /// A node without peers, as the server runs it by default.
    pub fn new(id: NodeId) -> Self {
        Self {
            id,
            peers: BTreeSet::new(),
            // Followers campaign after 0.5 to 1 s without a leader.
            raft: raft::Options { election_ticks: 20, ..raft::Options::default() },
            gateway: GatewayOptions::default(),
            flush_every: 1_000,
            retention: Some(100_000),
            history: Some(Retention::default()),
            buggify: 0,
            version: VERSION,
            has_ascending_sequences: false,
            plugins: Plugins::default(),
            server_settings: None,
            shared_statements: None,
            temporary_files: None,
            outlasts_full_disk: true,
            tuning: Tuning::default(),
        }
    }
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            log_margin: Some(4 << 20),
            compression: Compression::None,
            outcome_retention: Some(2_000_000),
            // 5 seconds, 10 seconds and 5 minutes.
            leaderless_ticks: Some(200),
            analyze_ticks: Some(400),
            checkpoint_ticks: Some(12_000),
            max_data_bytes: None,
            result_cache_bytes: 0,
            automatic_indexes: 0,
            advisor_ticks: 200,
        }
    }
}

impl Tuning {
    /// A node that keeps all of its log and outcomes, lets requests wait, and begins no work by itself.
    pub fn passive() -> Self {
        Self {
            log_margin: None,
            outcome_retention: None,
            leaderless_ticks: None,
            analyze_ticks: None,
            checkpoint_ticks: None,
            ..Self::default()
        }
    }
}

impl Node {
    /// Changes the tuning of a running node.
    pub fn reconfigure(&mut self, change: impl FnOnce(&mut Tuning)) {
        let before = self.config.tuning;
        change(&mut self.config.tuning);
        if self.config.tuning != before {
            self.follow_tuning(before);
        }
    }

    /// Gives each part of a new node its values.
    pub(super) fn follow_config(&mut self) {
        let Self { config, gateway, .. } = self;
        gateway.plugins = config.plugins.clone();
        gateway.server_settings.clone_from(&config.server_settings);
        gateway.space.temporary = config.temporary_files.as_ref().map(TemporaryFiles::usage);
        if let Some(shared) = &config.shared_statements {
            gateway.statements.share(Arc::clone(shared));
        }
        if config.has_ascending_sequences {
            gateway.sequences.blocks.ascend();
        }
        if let Some(limits) = config.history {
            self.follow_readers(limits);
        }
        self.follow_tuning(Tuning::passive());
    }

    fn follow_tuning(&mut self, before: Tuning) {
        let Self { config: Config { tuning, .. }, gateway, .. } = self;
        self.log.compress(tuning.compression);
        // The commands of the expiry take positions too.
        gateway.outcome_retention = tuning.outcome_retention.map(|positions| positions.max(16));
        gateway.space.max_data = tuning.max_data_bytes;
        gateway.caches.results.resize(tuning.result_cache_bytes);
        self.indexing.is_up_to_date &= tuning.automatic_indexes == before.automatic_indexes;
        if tuning.leaderless_ticks != before.leaderless_ticks {
            gateway.led_at = gateway.now;
        }
        if tuning.analyze_ticks != before.analyze_ticks {
            self.postpone_analysis();
        }
    }

    /// How many bytes of applied entries the log keeps, if it is compacted.
    pub(super) fn log_margin(&self) -> Option<u64> {
        self.config.tuning.log_margin.filter(|_| !self.machine.store().storage().is_volatile())
    }
}
