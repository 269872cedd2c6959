//! A machine with its disk, and the process that hosts its node.

use sim_core::in_words;
use std::collections::VecDeque;
use std::sync::Arc;

use checkers::raft::Monitor;
use engine::disk::AnyDisk;
use engine::node::protocol::ReplyBody;
use engine::node::{self, Config, GatewayOptions, Input, Job, Node, Ready, ReplicaState, Retention, Tuning};
use engine::raft;
use engine::sql::types::Dialect;
use engine::sql::{Inbox, Locking, ParsedStatements, Subscription};
use engine::storage::Compression;
use sim_hardware::streams::stream;
use sim_harness::StorageOptions;

use super::backup::RunningBackup;
use super::model::Model;
use super::network::{CLIENTS, Content, Packet};
use super::scenario::Options;
use super::statement::CHANNEL;
use super::{Broken, choose};
use sim_hardware::disk::{DiskOptions, SimDisk};
use sim_hardware::draw::{Dice, Draw as _, below, chance};
use sim_harness::checks::{locks, monitor};
use sim_harness::encryption;
use sim_harness::standing::Standing;

/// The cheapest store that survives a crash.
pub const STORAGE: StorageOptions =
    StorageOptions::BitCask { compact_garbage_percent: 50, compact_min_bytes: 16 << 10 };
pub const STORE: &str = "store";

pub const ROUND_MS: u64 = 5;
pub const TICK_ROUNDS: u64 = 4;
pub const ELECTION_TICKS: u32 = 5;

/// A clock is ahead by less than so many rounds.
pub const SKEW_ROUNDS: u64 = 16;

/// What a perfect clock shows in a round, in milliseconds since 1970.
pub fn true_time(round: u64) -> u64 {
    1_800_000_000_000 + round * ROUND_MS
}

pub fn new_disk(seed: u64, number: u8) -> SimDisk {
    let options = DiskOptions { keep_unsynced_ppm: 500_000, keep_directory_ppm: 500_000, ..DiskOptions::default() };
    SimDisk::new(options, stream(seed, "disk", number.into()))
}

/// The disk as a process that starts now sees it.
pub fn files(disk: &SimDisk) -> AnyDisk {
    disk.unseen(|| encryption::unlock(disk, false, 0)).expect("a plain disk needs no key")
}

pub struct Machine {
    pub id: u8,
    pub disk: SimDisk,
    pub process: Option<Process>,
    pub until: FaultEnds,
    /// Set from the loss of its log or its store until it has both again.
    pub is_damaged: bool,
    /// Whether a plan has left it out since the last recovery.
    pub was_removed: bool,
    /// How often it has started.
    pub lives: u32,
    /// What the story has last told of its node.
    pub shown: Standing,
}

/// The rounds in which the faults of a machine end.
#[derive(Default)]
pub struct FaultEnds {
    pub down: u64,
    pub paused: u64,
    pub held: u64,
    pub slow: u64,
    pub full: u64,
}

/// What is known about the store of a process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Data {
    /// It was opened or installed, and not yet compared with that of the model.
    Unchecked,
    Checked,
    Forged,
}

pub struct Process {
    pub node: Node,
    pub inputs: Vec<Packet>,
    pub ready: Ready,
    pub backups: Vec<RunningBackup>,
    pub is_stopping: bool,
    /// The highest cluster version that it supports.
    pub version: u8,
    pub data: Data,
    /// How far a fault has moved its clock.
    pub clock_error_ms: i64,
    has_work: bool,
    new_peers: Vec<u8>,
    jobs: VecDeque<Job>,
    skew_rounds: u64,
    lock_steps: u64,
    /// The inbox of some session, and the position up to which it was checked.
    listener: Option<(Arc<Inbox>, u64)>,
}

fn config(id: u8, known_nodes: u8, options: Options, dice: &mut Dice) -> Config {
    Config {
        peers: (1..=known_nodes).filter(|peer| *peer != id).collect(),
        raft: raft::Options {
            election_ticks: ELECTION_TICKS,
            heartbeat_ticks: choose(dice, &[1, 2, 2]),
            max_entries_per_append: choose(dice, &[1, 2, 64]),
            max_bytes_per_append: choose(dice, &[400, 1 << 20]),
            max_inflight_entries: choose(dice, &[4, 8, 64]),
        },
        gateway: GatewayOptions {
            resend_ticks: options.resend_ticks,
            idle_ticks: 30,
            idle_lock_ticks: 10,
            tick_ms: TICK_ROUNDS * ROUND_MS,
            isolation: engine::mvcc::Isolation::ReadCommitted,
            locking: choose(dice, &[Locking::On, Locking::Off]),
            dialect: Dialect::Postgres,
            ..GatewayOptions::native()
        },
        flush_every: choose(dice, &[1, 4, 30, 1_000]),
        retention: Some(options.retention),
        buggify: choose(dice, &[0, 1]) * dice.draw(),
        ..Config::new(id)
    }
}

impl Process {
    /// Opens a node. Until its log has members, it knows the ids up to `known_nodes`.
    pub fn open(
        machine: &Machine,
        known_nodes: u8,
        version: u8,
        options: Options,
        statements: &Arc<ParsedStatements>,
        dice: &mut Dice,
    ) -> Result<Self, node::Error> {
        let (mut config, seed) = (config(machine.id, known_nodes, options, dice), dice.draw());
        config.tuning = Tuning {
            log_margin: Some(options.log_margin),
            outcome_retention: Some(options.outcome_retention),
            compression: choose(dice, &[Compression::None, Compression::None, Compression::Lz4]),
            leaderless_ticks: choose(dice, &[Some(2), Some(8), None]),
            result_cache_bytes: choose(dice, &[0, 1 << 16]),
            ..Tuning::passive()
        };
        config.history = Some(Retention {
            time_ms: choose(dice, &[None, None, Some(100)]),
            bytes: choose(dice, &[2_000, u64::MAX]),
            ..Retention::default()
        });
        config.tuning.analyze_ticks = chance(dice, 200_000).then_some(20);
        (config.version, config.shared_statements) = (version, Some(Arc::clone(statements)));
        let mut node = Node::open(config, files(&machine.disk), seed, &mut |disk, freshness| {
            STORAGE.open(disk.clone(), STORE, freshness)
        })?;
        node.end_faults();
        Ok(Self {
            node,
            inputs: Vec::new(),
            ready: Ready::default(),
            backups: Vec::new(),
            is_stopping: false,
            version,
            data: Data::Unchecked,
            clock_error_ms: 0,
            has_work: true,
            new_peers: Vec::new(),
            jobs: VecDeque::new(),
            skew_rounds: below(dice, SKEW_ROUNDS),
            lock_steps: 0,
            listener: None,
        })
    }

    /// The node learns of a new connection with its next inputs.
    pub fn connect(&mut self, peer: u8) {
        self.new_peers.push(peer);
        self.has_work = true;
    }

    /// Gives the node the inputs of a round. Returns whether it needs a turn.
    pub fn step(&mut self, round: u64, is_held: bool, dice: &mut Dice) -> Result<bool, node::Error> {
        let ticks = (round + self.skew_rounds).is_multiple_of(TICK_ROUNDS);
        let job = self.jobs.pop_front_if(|_| !is_held && chance(dice, 600_000));
        if !ticks && !self.has_work && self.inputs.is_empty() && job.is_none() {
            return Ok(false);
        }
        let node = &mut self.node;
        node.tell_clocks(
            true_time(round + self.skew_rounds).saturating_add_signed(self.clock_error_ms),
            round * ROUND_MS,
        );
        node.hold_chores(is_held);
        self.new_peers.drain(..).try_for_each(|peer| node.step(Input::Connected(peer)))?;
        if ticks {
            node.step(Input::Tick)?;
        }
        for Packet { from, content, .. } in self.inputs.drain(..) {
            match content {
                Content::Message(message) => node.step(Input::Peer(message))?,
                Content::Signal(signal) => node.step(Input::Signal(from, signal))?,
                Content::Request(request) => node.step(Input::Client(request))?,
                Content::Reply(_) => unreachable!("replies go to clients"),
            }
        }
        if let Some(job) = job {
            node.step(Input::Done(Box::new(job.run(&node.replica(), &|| {}))))?;
        }
        Ok(true)
    }

    pub fn sync(&mut self) -> Result<(), node::Error> {
        self.has_work = self.node.ready(&mut self.ready)?;
        self.jobs.extend(self.ready.jobs.drain(..));
        Ok(())
    }

    /// Judges a turn, before its output leaves.
    pub fn check(&mut self, disk: &SimDisk, monitor: &mut Monitor, model: &mut Model) -> Result<(), Broken> {
        let node = &self.node;
        monitor::after_sync(monitor, node, &self.ready, disk)?;
        model.follow(node)?;
        if std::mem::replace(&mut self.lock_steps, node.lock_steps()) != node.lock_steps() {
            locks::check(node)?;
        }
        if node.replica_state() != ReplicaState::Sound && self.data != Data::Forged {
            let message = format!("n{} has found that its data differ from those of its peers", node.id());
            return Err(Broken::safety("members", "differs", message));
        }
        if node.raft().lacks_state() {
            self.data = Data::Unchecked;
        } else if node.machine().applied() == model.position() && self.data == Data::Unchecked {
            self.data = Data::Checked;
            disk.unseen(|| model.compare(node))?;
        }
        self.check_listener(model)
    }

    /// Until it is told of its end, a listener hears exactly the notifications of the entries that its node passes.
    fn check_listener(&mut self, model: &mut Model) -> Result<(), Broken> {
        let applied = self.node.machine().applied();
        let Some((inbox, checked)) = &mut self.listener else {
            let connected = self.ready.replies.iter().find(|reply| matches!(reply.body, ReplyBody::Connected(_)));
            if let Some(inbox) = connected.and_then(|reply| self.node.inbox(reply.client)) {
                inbox.subscribe(vec![Subscription::Listen(CHANNEL.into())]);
                self.listener = Some((inbox, applied));
            }
            return Ok(());
        };
        let positions = std::mem::replace(checked, applied) + 1..=applied;
        if positions.is_empty() {
            return Ok(());
        }
        let senders = std::iter::from_fn(|| inbox.take().transpose()).map(|delivery| delivery.map(|it| it.sender));
        let Ok(heard) = senders.collect::<Result<Vec<u64>, _>>() else {
            self.listener = None;
            return Ok(());
        };
        let sent: Vec<u64> = positions.filter_map(|position| model.states[position as usize].notifier).collect();
        model.require(heard == sent, "misheard", || {
            in_words!("up to {applied}, a listener hears {heard:?}, not {sent:?}")
        })
    }

    pub fn output(&mut self) -> impl Iterator<Item = Packet> {
        let from = self.node.id();
        let signals = self.ready.signals.drain(..).map(|(to, signal)| (to, Content::Signal(signal)));
        let messages = self.ready.messages.drain(..).map(|message| (message.to(), Content::Message(message)));
        let replies = self.ready.replies.drain(..).map(|reply| (CLIENTS, Content::Reply(reply)));
        signals.chain(messages).chain(replies).map(move |(to, content)| Packet { from, to, content })
    }
}
