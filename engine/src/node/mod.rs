//! One database node: the gateway of its clients, a replica of the state machine, and a member of the Raft group.
//!
//! A host feeds a [`Node`] inputs with [`Node::step`], then calls [`Node::ready`]. That makes everything durable that
//! must be, in one sync, and only then hands out messages and replies. Several inputs before one `ready` share the
//! sync, which is group commit. Time comes in as [`Input::Tick`]. The node never reads a clock, so only timeouts depend
//! on time. Every error ends the node: the host drops it, and opens it again from the disk.
//!
//! A disk is prepared once with [`format()`], before the node's first start. Data that the disk loses later is noticed
//! when the node opens, or by its leader, and repaired from the node's own log or from its peers (`repair`).
//! Nodes also check each other's data (`comparison`) and clocks (`clocks`), by `signals`.
//!
//! A transaction runs on the node that its client is connected to (`session`), at a snapshot that the leader has
//! confirmed with ReadIndex. It commits as one Raft command (`command`), which every replica validates alike when it
//! applies it (`machine`). The writes of a large one go ahead in parts (`staging`). Statements that take long can run apart from the node (`job`). The leader also keeps the locks
//! for which statements wait (`locks`).

mod analysis;
mod answers;
mod backup;
mod census;
mod checkpoints;
mod checks;
mod clocks;
mod command;
mod commits;
mod compaction;
mod comparison;
mod config;
mod contradiction;
mod execution;
mod expiry;
mod facts;
mod gateway;
mod idle;
mod indexing;
mod interruptions;
mod job;
#[doc(hidden)]
pub mod journal;
mod leader;
mod leaderless;
mod locks;
mod machine;
mod notify;
mod observe;
mod options;
mod parallel_reads;
mod parsed;
pub(crate) mod past;
mod peer_space;
mod proposals;
pub mod protocol;
mod quarantine;
mod readers;
mod reads;
mod repair;
mod rescue;
mod retention;
pub(crate) mod room;
mod roster;
mod routes;
mod sequences;
mod session;
mod shutdown;
mod signals;
mod snapshot;
mod space;
mod staging;
mod statements;
mod steps;
mod temporary;
#[cfg(test)]
mod tests;
pub(crate) mod vacuum;
mod version;

use std::sync::Arc;

pub use backup::{Backup, BackupError, BackupHeader, BackupReader, BackupStep, RestoreError};
pub use command::{Abort, Command, Outcome};
pub use config::{Config, Tuning};
pub use job::{Done, Job, Replica};
pub use machine::{Applied, Decided, Machine};
pub use observe::Backlog;
#[doc(hidden)]
pub use observe::Wait;
pub use options::GatewayOptions;
#[doc(hidden)]
pub use parsed::Parsed;
use protocol::{Body, Message, Reply, ReplyBody, Request};
pub use quarantine::ReplicaState;
pub use repair::{Freshness, OpenStore, Repair, format, format_joining};
pub use rescue::{Rescued, rescue, rescue_at};
pub use retention::Retention;
pub use roster::{Roster, RosterChange};
pub use signals::Signal;
pub use temporary::TemporaryFiles;
pub use vacuum::Vacuum;
pub use version::{NEXT_VERSION, VERSION};

use crate::buggify::{Buggify, Site};
use crate::disk::{AnyDisk, DeferringDisk, Disk};
use crate::mvcc;
use crate::raft::{self, HardState, Index, Log, NodeId, Raft};
use crate::storage::{self};
use analysis::Analysis;
use compaction::Compaction;
use gateway::Gateway;
use journal::GatewayEvent;
use leader::Leader;
use locks::{LockManager, LockMessage};
use repair::Parts;
use retention::Collector;
use version::Versions;

/// One row cannot be cut into parts, and a node hears nothing during an entry. With peers, a larger one would cost the leader its
/// lead.
const MAX_COMMIT_BYTES_WITH_PEERS: usize = 16 << 20;

/// What a host gives a node with [`Node::step`].
#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// One tick, the unit of all timeouts.
    Tick,
    /// A message of another node.
    Peer(Message),
    /// A signal of this peer. The host should have [told its clocks](Node::tell_clocks) just before.
    Signal(NodeId, Signal),
    /// There is a new connection to this peer, which may run another release than before.
    Connected(NodeId),
    /// A request of one of this node's clients.
    Client(Request),
    /// A [`Job`] of this node has run.
    Done(Box<Done>),
}

/// What a node has to send, and what its observers may see. Everything behind it is durable.
#[derive(Clone, Debug, Default)]
pub struct Ready {
    /// For other nodes, each with its receiver. They must be sent before the messages.
    pub signals: Vec<(NodeId, Signal)>,
    /// For other nodes.
    pub messages: Vec<Message>,
    /// For clients of this node.
    pub replies: Vec<Arc<Reply>>,
    /// Statements that the host has to run apart from the node. Their results are inputs.
    pub jobs: Vec<Job>,
    /// The first and last index of the log entries that this turn made durable.
    pub persisted: Option<(Index, Index)>,
    /// The entries that this turn applied: their index, and the decision if they were about a transaction.
    pub applied: Vec<(Index, Option<Decided>)>,
    /// The hard state that this turn made durable, if it has changed.
    pub hard_state: Option<HardState>,
    /// The question for a read index that this turn has asked, by its [token](raft::Message::ReadIndex).
    pub asked: Option<u64>,
    /// The questions that were answered: their tokens, and the read indexes.
    pub answered: Vec<(u64, Index)>,
}

impl Ready {
    fn clear(&mut self) {
        let Self { signals, messages, replies, jobs, persisted, applied, hard_state, asked, answered } = self;
        signals.clear();
        messages.clear();
        replies.clear();
        jobs.clear();
        *persisted = None;
        applied.clear();
        *hard_state = None;
        *asked = None;
        answered.clear();
    }
}

/// Why a node stopped, or could not open.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The log or the store has failed.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// The log lacks entries that the node had acknowledged, or its leader contradicts them, because a disk came back as
    /// an older image. If the peers are a quorum without this node, its log was set aside, and the node recovers from them
    /// when it opens again.
    #[error(transparent)]
    Forgot(#[from] raft::Forgot),
    /// The store has applied entries that the log lacks, so the log has lost them.
    #[error("the store has applied entry {applied}, but the log ends at {last}: one of them was replaced or lost")]
    StoreAheadOfLog {
        /// The store's applied index.
        applied: Index,
        /// The log's last index.
        last: Index,
    },
    /// The cluster has been upgraded beyond this program.
    #[error("the cluster has version {cluster}, but this program supports only {supported}: start the newer program")]
    TooOld {
        /// The version in the replicated state.
        cluster: u8,
        /// The highest version of this program.
        supported: u8,
    },
}

impl Error {
    /// Whether the log is damaged, missing or too short. A [`rescue()`] can then still save what the store has.
    pub fn is_loss_of_log(&self) -> bool {
        use storage::Error::{Corrupt, NotFormatted, Unreadable};
        match self {
            Self::Storage(
                Corrupt { path, .. } | NotFormatted { path } | Unreadable(crate::disk::Error { path, .. }),
            ) => crate::disk::parent(path) == repair::DIR,
            Self::StoreAheadOfLog { .. } | Self::Forgot(_) => true,
            Self::Storage(_) | Self::TooOld { .. } => false,
        }
    }
}

impl From<crate::disk::Error> for Error {
    fn from(error: crate::disk::Error) -> Self {
        Self::Storage(error.into())
    }
}

impl From<mvcc::Error> for Error {
    fn from(error: mvcc::Error) -> Self {
        match error {
            mvcc::Error::Storage(error) => Self::Storage(error),
            other => unreachable!("replicated state is only read within its bounds: {other}"),
        }
    }
}

/// One member of a cluster, as a state machine. The [module](self) explains how a host drives it.
pub struct Node {
    config: Config,
    disk: AnyDisk,
    raft: Raft,
    log: Log<AnyDisk>,
    appended: space::Appended,
    machine: Machine,
    compaction: Compaction,
    backups: backup::Backups,
    versions: Versions,
    /// `None` unless the node has a [`Config::history`].
    collector: Option<Box<Collector>>,
    analysis: Analysis,
    checkpoints: checkpoints::TimedCheckpoints,
    indexing: indexing::Indexing,
    signals: signals::Signals,
    clocks: clocks::Clocks,
    comparison: comparison::Comparison,
    replica_state: ReplicaState,
    /// Whether the peers of the next start are a quorum without this node.
    can_be_spared: bool,

    /// The tick at which a shutdown stops waiting for a successor.
    shutdown: Option<u64>,
    gateway: Gateway,
    leader: Leader,
    stage_progress: staging::Progress,
    /// `None` unless the node leads, and was asked for locks.
    lock_manager: Option<LockManager>,
    /// How many replies of this turn have released the locks of their statements.
    released: usize,
    repair: Repair,
    buggify: Buggify,
    /// See [`Node::end_faults`].
    may_end_sessions: bool,
    /// Whether no input has come since the last `ready`.
    is_new_turn: bool,
    activity: idle::Activity,
    are_chores_held: bool,
    /// Collects what the next `ready` hands out.
    out: Ready,
}

impl Node {
    /// Opens a node from its disk. `open_store` opens its store, on the same disk or in memory; entries that the store
    /// lacks are applied again from the log. It is called a second time, for an empty store, if the first store is
    /// damaged or the log is lost. `seed` must differ each time that the node opens.
    ///
    /// # Errors
    /// If the disk fails, or if the log is lost and the peers are no quorum without this node.
    pub fn open(config: Config, disk: AnyDisk, seed: u64, open_store: OpenStore<'_>) -> Result<Self, Error> {
        let needs_reserve = config.outlasts_full_disk && !disk.can_fall_behind();
        let disk = if needs_reserve { AnyDisk::new(DeferringDisk::with_reserve(disk)?) } else { disk };
        let Parts { log, recovered, machine, repair } = repair::open(&config, &disk, seed, open_store)?;
        let raft = Raft::new(config.id, config.peers.clone(), config.raft.clone(), seed, recovered);
        tracing::info!(
            term = raft.term(),
            last = raft.last_index(),
            applied = machine.applied(),
            recovering = raft.is_recovering(),
            "opened"
        );
        let gateway = Gateway::new(config.gateway.clone(), &raft, seed);
        // The sites are those of the run; when they fire depends on this life of the node.
        let buggify = if config.buggify == 0 { Buggify::OFF } else { Buggify::new(config.buggify, seed) };
        let (leader, is_new_turn, out) = (Leader::default(), true, Ready::default());
        let mut node = Self {
            compaction: Compaction::new(seed),
            backups: backup::Backups::default(),
            versions: Versions::new(config.version),
            collector: None,
            analysis: Analysis::default(),
            checkpoints: checkpoints::TimedCheckpoints::default(),
            indexing: indexing::Indexing::new(config.id, seed),
            signals: signals::Signals::default(),
            clocks: clocks::Clocks::default(),
            comparison: comparison::Comparison::default(),
            replica_state: ReplicaState::load(&disk)?,
            can_be_spared: Raft::can_spare_one(config.id, &config.peers),

            shutdown: None,
            config,
            disk,
            raft,
            log,
            appended: None,
            machine,
            gateway,
            leader,
            stage_progress: staging::Progress::default(),
            lock_manager: None,
            released: 0,
            repair,
            buggify,
            may_end_sessions: true,
            is_new_turn,
            activity: idle::Activity::Busy,
            are_chores_held: false,
            out,
        };
        node.resume_install()?;
        node.lead_without_space();
        node.follow_config();
        node.measure_space()?;
        node.hold_reserve()?;
        Ok(node)
    }

    /// Takes one input. Nothing leaves the node before [`Node::ready`].
    ///
    /// # Errors
    /// If the disk fails, or if the input shows that the log lacks entries which the node had acknowledged. In the
    /// second case the log was set aside, unless the peers are no quorum without this node.
    pub fn step(&mut self, input: Input) -> Result<(), Error> {
        self.versions.require(self.machine.version())?;
        self.note_activity(&input);
        // Within a turn, the gateway counts what it takes, because nothing is written yet.
        if std::mem::take(&mut self.is_new_turn) {
            self.measure_space()?;
        }
        match input {
            Input::Tick => {
                self.raft.tick();
                self.gateway.space.is_current = false;
                let early = self.buggify.fires(Site::AskEarly);
                self.gateway.tick(self.raft.leader(), early);
                self.limit_commits();
                self.tick_leaderless()?;
                self.gateway.tick_locks(&mut self.out)?;
                self.gateway.tick_waits(&mut self.out)?;
                if let Some(manager) = &mut self.lock_manager {
                    manager.tick(&self.config.gateway, &mut self.gateway.journal);
                }
                self.tick_retention()?;
                self.propose_expiry()?;
                self.abandon_stages()?;
                self.tick_compaction()?;
                self.tick_version()?;
                self.tick_indexing()?;
                self.tick_signals();
                self.tick_clocks();
                self.tick_comparison()?;
                self.tick_quarantine()?;
                self.hold_reserve()?;
                self.tick_peer_space()?;
                self.check_timers();
            }
            Input::Peer(message) if self.lacks_space_for(&message) => {}
            Input::Peer(Message::Raft(envelope)) => self.step_raft(envelope)?,
            Input::Peer(Message::Propose { from, command, .. }) => match Command::check_proposal(&command) {
                Ok(()) => self.leader.propose(command, &mut self.raft),
                Err(error) => tracing::warn!(from, %error, "dropped an invalid proposal"),
            },
            Input::Peer(Message::Locks(message)) => self.step_locks(*message),
            Input::Peer(Message::Snapshot(message)) => self.step_snapshot(*message)?,
            Input::Peer(Message::Version { from, version, .. }) => self.versions.note(from, version),
            Input::Peer(Message::Readers { from, report, .. }) => self.note_readers(from, report),
            Input::Signal(from, signal) => self.step_signal(from, signal)?,
            Input::Connected(peer) => self.greet(peer),
            Input::Client(request) => self.step_client(request)?,
            Input::Done(done) if self.analysis.is_of(&done) => self.finish_analysis(*done)?,
            Input::Done(done) => self.gateway.finish(*done, &mut self.out)?,
        }
        self.advance()
    }

    fn step_client(&mut self, request: Request) -> Result<(), Error> {
        self.gateway.journal.gateway(|| GatewayEvent::Takes(request.clone()));
        self.gateway.router.follow(&self.raft);
        if !self.serves_clients() {
            let body = match request.body {
                Body::Connect => self.gateway.router.redirect(self.machine.applied(), true),
                _ => ReplyBody::NotConnected,
            };
            self.out.replies.push(Arc::new(Reply { client: request.client, request: request.request, body }));
            return Ok(());
        }
        if self.may_end_sessions && self.buggify.seldom(Site::EndSession) {
            probe!("a session ended for no reason");
            self.gateway.journal.gateway(|| GatewayEvent::Buggifies(request.client));
            self.gateway.drop_session(request.client);
        }
        self.gateway.request(request, &self.machine, &mut self.out)
    }

    /// Ends a turn: makes durable what must be, in one sync, then moves everything that may leave the node into
    /// `ready`. Returns whether to call it again at once, because there is more to make durable, to read or to remove.
    pub fn ready(&mut self, ready: &mut Ready) -> Result<bool, Error> {
        self.store_base()?;
        self.draw_on_reserve()?;
        self.out.asked = self.gateway.start_reads(&mut self.raft).map(|token| self.raft.mark(token));
        self.send_proposals();
        // Sync before messages leave: a vote or an acknowledgement that a crash can undo breaks Raft's promises.
        if let Some(unpersisted) = self.raft.unpersisted().filter(|_| !self.awaits_space()) {
            // What has waited for space is in the log already.
            let appended = self.appended.take().filter(|&(index, term)| self.raft.term_at(index) == Some(term));
            let new =
                unpersisted.entries.partition_point(|entry| appended.is_some_and(|(last, _)| entry.index <= last));
            let (mut hard_state, entries) = (unpersisted.hard_state, &unpersisted.entries[new..]);
            self.out.hard_state = hard_state;
            if hard_state.is_some() && !entries.is_empty() && self.buggify.fires(Site::SyncHardStateApart) {
                probe!("a term was durable before the entries that came with it");
                self.log.append(hard_state.take(), &[])?;
                self.log.sync()?;
            }
            self.gateway.space.is_current = false;
            self.log.append(hard_state, entries)?;
            self.log.sync()?;
            if let (Some(first), Some(last)) = (unpersisted.entries.first(), unpersisted.entries.last()) {
                self.out.persisted = Some((first.index, last.index));
            }
            let grace = staging::grace_ticks(entries, &self.config.raft);
            self.raft.expect_silence(grace);
            self.draw_on_reserve()?;
            if self.awaits_space() {
                self.appended = Some((self.raft.last_index(), self.raft.last_term()));
                (self.out.hard_state, self.out.persisted) = (None, None);
            } else {
                self.raft.persisted();
            }
        }
        if self.awaits_space() {
            self.raft.stall();
        }
        // A sole voter has just become the leader, and its messages wait for the sync of its first entry.
        if self.raft.unpersisted().is_none() && !self.awaits_space() {
            self.log.assert_holds(&self.raft);
            self.out.messages.extend(self.raft.drain_messages().map(Message::Raft));
            self.withhold_entries();
        }
        // What became durable may have committed entries, whose replies go out in this turn.
        self.advance()?;
        self.send_proposals();
        self.send_lock_messages();
        if crate::check::is_on() {
            self.check_turn()?;
        }
        self.draw_on_reserve()?;
        let has_chores = self.do_chores()?;
        self.continue_snapshot()?;
        self.draw_on_reserve()?;
        self.send_signals();
        (self.is_new_turn, self.released) = (true, 0);
        // Swapped, so that the buffers of both are used again.
        std::mem::swap(ready, &mut self.out);
        self.out.clear();
        Ok((self.raft.unpersisted().is_some() && !self.awaits_space())
            || self.gateway.has_reads_to_start()
            || has_chores)
    }

    /// Applies the committed entries, and continues the sessions that waited for them.
    fn advance(&mut self) -> Result<(), Error> {
        self.gateway.follow_snapshot(&self.machine, &mut self.out)?;
        if !self.serves_clients() {
            self.gateway.close(&mut self.out);
        }
        let (applied, commit) = (self.machine.applied(), self.raft.commit_index());
        if commit > applied && self.raft.may_apply() {
            // The limit on the size of the data must count these entries before the next commit.
            self.gateway.space.is_current = false;
            self.raft.expect_silence(staging::grace_ticks(self.raft.entries(applied + 1, commit), &self.config.raft));
            for entry in self.raft.entries(applied + 1, commit) {
                self.versions.require(self.machine.version())?;
                self.leader.applied(entry);
                let before = self.machine.note_before(entry)?;
                let decided = self.machine.apply(entry)?;
                if let Some(before) = before {
                    self.machine.check_applied(&before, decided.as_ref())?;
                }
                if let Some(stored) = self.machine.take_sequence() {
                    self.gateway.follow_sequence(&stored, &self.machine, &mut self.out)?;
                }
                if let Some(vacuum) = self.machine.take_vacuum() {
                    self.gateway.vacuum_decided(vacuum, self.machine.store().watermark());
                }
                if self.buggify.fires(Site::FlushEarly) {
                    self.machine.flush()?;
                }
                self.out.applied.push((entry.index, decided.as_ref().map(Decided::from)));
                if let Some(decided) = decided {
                    self.gateway.settle(decided, &self.machine, &mut self.out)?;
                    self.gateway.deliver(self.machine.deliveries());
                }
            }
        }
        self.gateway.drop_overtaken_values(&self.machine)?;
        // Apply first: most reads then find their read index applied.
        self.gateway.time_passed(&self.machine);
        for (token, index) in self.raft.take_reads() {
            self.out.answered.push((self.raft.mark(token), index));
            self.gateway.read_confirmed(token, index);
            self.backups.read_confirmed(token, index);
        }
        loop {
            self.gateway.run_reads(&self.machine, &mut self.out)?;
            let has_staged = self.gateway.continue_stages(&self.machine, &mut self.out)?;
            if !self.advance_locks()? && !has_staged && !self.gateway.reads.are_ready(self.machine.applied()) {
                return Ok(());
            }
        }
    }

    /// Releases the locks of statements that have ended, and continues those that have got theirs. A leader exchanges the
    /// messages of its own gateway at once. Returns whether there may be more to do.
    fn advance_locks(&mut self) -> Result<bool, Error> {
        for reply in &self.out.replies[std::mem::replace(&mut self.released, self.out.replies.len())..] {
            self.gateway.release(reply.client);
        }
        if self.lock_manager.take_if(|manager| !manager.is_current(&self.raft)).is_some() {
            self.gateway.blocks_queries = false;
        }
        let mut has_moved = self.gateway.end_waits(&self.raft, &self.machine, &mut self.out)?;
        has_moved |= self.gateway.reserve_sequences(&self.machine, &mut self.out)?;
        if let Some(message) = self.gateway.link.as_mut().and_then(|link| link.send(self.config.id, true)) {
            self.step_locks(message);
        }
        if let Some(manager) = &mut self.lock_manager {
            self.gateway.blocks_queries = manager.blocks_queries();
            for message in manager.send(self.config.id, true) {
                has_moved = true;
                if let Some(link) = &mut self.gateway.link {
                    link.step(message);
                }
            }
        }
        Ok(has_moved)
    }

    fn step_locks(&mut self, message: LockMessage) {
        match &mut self.gateway.link {
            Some(link) if !message.is_for_leader() => link.step(message),
            _ if self.raft.role() == raft::Role::Leader => {
                self.lock_manager.get_or_insert_with(|| LockManager::new(&self.raft)).step(
                    message,
                    &mut self.leader,
                    &mut self.raft,
                    &mut self.gateway.journal,
                );
            }
            _ => {}
        }
    }

    fn send_lock_messages(&mut self) {
        let id = self.config.id;
        let calls = self.gateway.link.as_mut().and_then(|link| link.send(id, false));
        let answers = self.lock_manager.iter_mut().flat_map(|manager| manager.send(id, false));
        self.out.messages.extend(calls.into_iter().chain(answers).map(|message| Message::Locks(Box::new(message))));
    }

    /// Proposes to free the values of sequences that this node has reserved, so that a clean shutdown leaves no gaps.
    pub fn release_sequences(&mut self) -> Result<(), Error> {
        self.gateway.release_sequences()
    }

    /// Hands the gateway's commands to the leader, which may be this node.
    fn send_proposals(&mut self) {
        if !self.gateway.proposals.are_to_send() {
            return;
        }
        for command in self.gateway.proposals.take(self.gateway.now, self.gateway.options.resend_ticks) {
            match self.raft.leader() {
                Some(to) if to == self.config.id => self.leader.propose(command, &mut self.raft),
                Some(to) => self.out.messages.push(Message::Propose { from: self.config.id, to, command }),
                // Without a leader the command is dropped. The gateway sends it again.
                None => {}
            }
        }
    }

    /// For a simulator whose faults have ended. [`Buggify`] then ends no more sessions: to a client that is a fault, and a
    /// transaction of hundreds of requests would hardly ever get past it. The other sites go on.
    #[doc(hidden)]
    pub fn end_faults(&mut self) {
        self.may_end_sessions = false;
    }

    fn limit_commits(&mut self) {
        let has_peers = self.raft.members().has_others(self.config.id);
        let most = if has_peers { MAX_COMMIT_BYTES_WITH_PEERS } else { usize::MAX };
        self.gateway.options.max_commit_bytes = self.config.gateway.max_commit_bytes.min(most);
    }

    /// See [`Raft::change_members`].
    pub fn change_members(&mut self, plan: raft::Plan) -> Result<(), raft::Refused> {
        self.raft.change_members(plan)
    }

    /// See [`Raft::transfer_leadership`].
    pub fn transfer_leadership(&mut self, to: Option<NodeId>) -> Result<(), raft::Refused> {
        self.raft.transfer_leadership(to)
    }

    /// Whether the node is a member and has its data, and these are not known to differ from those of its peers.
    pub fn serves_clients(&self) -> bool {
        !self.raft.lacks_state() && !self.is_quarantined() && self.raft.members().contains(self.config.id)
    }

    /// Its id in the cluster.
    pub fn id(&self) -> NodeId {
        self.config.id
    }

    /// Whether the node has lost its log, and its peers have not yet reinstated it as a voter.
    pub fn is_recovering(&self) -> bool {
        self.raft.is_recovering()
    }

    /// What was lost and repaired when the node opened, or when it installed a snapshot.
    pub fn repaired(&self) -> &Repair {
        &self.repair
    }

    /// For observers.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The notices of a client's last statement.
    pub fn take_notices(&self, client: protocol::ClientId) -> Vec<String> {
        self.take_full_notices(client).iter().map(ToString::to_string).collect()
    }

    /// Whether a client should run DISCARD TEMP before it leaves.
    pub fn has_temporary_tables(&self, client: protocol::ClientId) -> bool {
        self.temporary_schema(client).is_some()
    }

    /// The number of the schema that has the temporary tables of a client, once it has used that.
    pub fn temporary_schema(&self, client: protocol::ClientId) -> Option<u128> {
        self.gateway.inputs(client)?.temporary_schema()
    }

    /// Cancels the statement that a client waits for. It then fails with 57014, unless its commit is on its way to the log.
    pub fn cancel(&mut self, client: protocol::ClientId) {
        self.gateway.journal.gateway(|| GatewayEvent::Cancels(client));
        self.gateway.cancel(client);
    }

    /// The node's store, for [`Job::run`].
    pub fn replica(&self) -> Replica {
        self.machine.replica()
    }
}
