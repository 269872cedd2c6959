//! Runs a node on the files of a directory: gives it requests, messages of peers and time, and passes on what it hands out.
//!
//! Replies and messages leave at the end of a turn, when everything behind them is durable. The thread does nothing else during
//! a sync. The requests that arrive meanwhile wait in their sockets, and then share the next sync.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use engine::disk::AnyDisk;
use engine::node::protocol;
use engine::node::protocol::ClientId;
use engine::node::{self, Config, GatewayOptions, Input, Node, Ready, Retention, TemporaryFiles, Tuning};
use engine::plugin::Plugins;
use engine::raft::Role;
use engine::sql::executor::Spill;
use engine::storage::Engine;
use engine_postgres::{Call, Response};
use tokio::sync::mpsc::{UnboundedReceiver, WeakUnboundedSender};

use crate::cluster::{Cluster, Orders, Status};
use crate::directory::Description;
use crate::failure::Error;
use crate::hub::{Hub, Message, Waiter};
use crate::job::Job;
use crate::limits::client_memory;
use crate::observe::{Figures, Turns, node_facts};
use crate::observer::Observer;
use crate::runtime::Runtime;
use crate::settings::{Settings, SharedSettings};

/// The unit of all timeouts of the node and of its cluster. Ticks that a long turn has missed are not made up for, so a node
/// never blames its peers for its own delay.
pub const TICK: Duration = Duration::from_millis(25);

/// The record of a client that has left is removed after 20 to 40 times the retention. A transaction expires after 10 times the
/// retention at the earliest, long after its snapshot.
const OUTCOME_RETENTIONS: u64 = 20;

pub struct Host<O> {
    node: Node,
    observer: O,
    files: TemporaryFiles,
    ready: Ready,
    runtime: Arc<dyn Runtime>,
    settings: SharedSettings,
    messages: UnboundedReceiver<Message>,
    inbox: WeakUnboundedSender<Message>,
    /// A client waits for one reply at a time.
    waiting: BTreeMap<ClientId, Waiter>,
    /// `None` if the node does not listen for peers.
    cluster: Option<Cluster>,
    orders: Orders,
    turns: Turns,
    is_stopping: bool,
}

/// Why a node has stopped without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ending {
    Asked,
    /// It is no member of its cluster any more.
    Removed,
}

impl<O: Observer> Host<O> {
    /// Opens the node that `description` describes. It takes the messages of `hub`. Only in a process that `serves`
    /// clients can SQL show and change the settings.
    pub fn open(
        disk: &AnyDisk,
        description: &Description,
        cluster: Option<Cluster>,
        (hub, messages): (&Hub, UnboundedReceiver<Message>),
        serves: bool,
        plugins: &Plugins,
        mut observer: O,
    ) -> Result<Self, Error> {
        let files = TemporaryFiles::open(disk.clone()).map_err(node::Error::from)?.sharing(hub.memory.clone());
        let mut config = Config {
            server_settings: serves.then(|| Arc::new(hub.settings.clone()) as _),
            temporary_files: Some(files.clone()),
            ..config(description, &hub.settings.get(), plugins)
        };
        config.gateway.reads_in_parallel = hub.runtime.has_several_cores();
        let node = start(config, &hub.settings.get(), disk.clone(), hub.runtime.random()?, &mut observer)?;
        if cluster.is_none() && !is_alone(&node) {
            return Err(Error::Member(description.id.get()));
        }
        hub.settings.note_engine(node.machine().store().storage().engine().expect("the store of a server has files"));
        Ok(Self {
            node,
            observer,
            files,
            ready: Ready::default(),
            runtime: Arc::clone(&hub.runtime),
            settings: hub.settings.clone(),
            messages,
            inbox: hub.weak_inbox(),
            waiting: BTreeMap::new(),
            cluster,
            orders: Orders::default(),
            turns: Turns::new(hub.settings.get().metrics_listen.is_some()),
            is_stopping: false,
        })
    }

    pub fn engine(&self) -> Option<Engine> {
        self.node.machine().store().storage().engine()
    }

    pub fn is_alone(&self) -> bool {
        is_alone(&self.node)
    }

    /// Runs the node until it is told to stop, nobody can reach it any more, or it is removed from its cluster.
    pub async fn run(mut self, start_job: impl Fn(Job)) -> Result<Ending, Error> {
        let mut next_tick = self.runtime.sleep(Duration::ZERO);
        let mut has_work = false;
        loop {
            if has_work {
                self.runtime.yield_now().await;
            }
            tokio::select! {
                biased;
                () = &mut next_tick => {
                    next_tick = self.runtime.sleep(TICK);
                    self.tick()?;
                }
                message = self.messages.recv() => self.take(message.unwrap_or(Message::Stop))?,
                () = std::future::ready(()), if has_work => {}
            }
            while let Ok(message) = self.messages.try_recv() {
                self.take(message)?;
            }
            has_work = self.turn(&start_job).await?;
            self.turns.end_one();
            let is_removed = self.cluster.as_ref().is_some_and(Cluster::is_removed);
            if (self.is_stopping || is_removed) && self.shut_down() {
                return Ok(if is_removed { Ending::Removed } else { Ending::Asked });
            }
        }
    }

    /// Returns whether the node is closed.
    fn shut_down(&mut self) -> bool {
        self.node.shut_down().unwrap_or_else(|error| {
            tracing::warn!(%error, "the store was not closed, so it takes longer to open it again");
            true
        })
    }

    fn tick(&mut self) -> Result<(), Error> {
        self.tell_time();
        self.follow_settings();
        self.files.memory().set_limit(client_memory(&self.settings.get(), self.runtime.memory()));
        self.node.step(Input::Tick)?;
        if let Some(cluster) = &mut self.cluster {
            cluster.tick(&mut self.node)?;
        }
        self.orders.tick(&mut self.node, self.cluster.as_mut())
    }

    fn take(&mut self, message: Message) -> Result<(), Error> {
        match message {
            Message::Request { call, reply } => {
                match reply {
                    Some(reply) => self.waiting.insert(call.request.client, reply),
                    // The client has left, perhaps without waiting for its last reply.
                    None => self.waiting.remove(&call.request.client),
                };
                self.submit(call)?;
            }
            Message::Done(done) => self.node.step(Input::Done(done))?,
            Message::Cancel(client) => self.node.cancel(client),
            Message::Peer(event) => {
                self.tell_time();
                let cluster = self.cluster.as_mut().expect("only a node with a cluster has peers");
                cluster.take(event, &mut self.node)?;
            }
            Message::Order(order, reply) => self.orders.take(order, reply, &mut self.node, self.cluster.as_mut())?,
            // Nobody may be waiting any more.
            Message::Figures(reply) => drop(reply.send(Figures::of(&self.node, self.status(), &self.turns))),
            Message::Backup(request) => request.answer(&mut self.node),
            Message::Died(task) => {
                tracing::error!("the node stops, because {task} has died");
                return Err(Error::Panicked);
            }
            Message::Stop => self.is_stopping = true,
        }
        Ok(())
    }

    /// Gives the node a request. Its reply comes from a later turn.
    fn submit(&mut self, call: Call) -> Result<(), Error> {
        self.tell_time();
        self.follow_handover();
        // A tick would come too late for the first statement after ALTER SYSTEM.
        self.follow_settings();
        Ok(call.submit(&mut self.node)?)
    }

    fn follow_settings(&mut self) {
        self.node.reconfigure(|tuning| *tuning = reloaded(*tuning, &self.settings.get()));
    }

    fn follow_handover(&mut self) {
        if let Some(cluster) = &mut self.cluster {
            let holds = cluster.handover.holds(self.node.raft());
            self.node.hold_transactions(holds);
        }
    }

    fn tell_time(&mut self) {
        self.node.tell_clocks(self.runtime.time(), self.runtime.now().as_millis() as u64);
    }

    /// Ends a turn: makes everything durable in one sync, and then passes the messages, the replies and the jobs on. Returns
    /// whether the next turn has work already.
    async fn turn(&mut self, start_job: impl Fn(Job)) -> Result<bool, Error> {
        self.follow_handover();
        let sync_start = self.runtime.now();
        self.node.hold_chores(self.observer.holds_chores());
        let has_work = sync(&mut self.node, &mut self.ready, &mut self.observer)?;
        self.probe_snapshots();
        self.observer.wait_for_disk().await;
        if self.ready.persisted.is_some() {
            self.turns.note_sync(self.runtime.now().saturating_sub(sync_start));
        }
        if let Some(cluster) = &mut self.cluster {
            cluster.send(std::mem::take(&mut self.ready.signals), &self.ready.messages)?;
            self.orders.end_turn(&self.node, cluster);
        }
        for reply in self.ready.replies.drain(..) {
            if let Entry::Occupied(waiter) = self.waiting.entry(reply.client)
                && waiter.get().request == reply.request
            {
                // Only here: a reply to a client that has left would take the settings of the next session with its id.
                let response = Response::collect(&mut self.node, reply);
                // A client that is gone needs no reply.
                let _ = waiter.remove().reply.send(response);
            }
        }
        for statement in self.ready.jobs.drain(..) {
            let parts = self.waiting.get_mut(&statement.client()).and_then(|waiter| waiter.parts.take());
            let (replica, files, inbox) = (self.node.replica(), self.files.clone(), self.inbox.clone());
            start_job(Job { statement, replica, files, parts, inbox });
        }
        if engine::should_check!("each call that a connection waits for is under way", self.waiting.len()) {
            self.check_waiters();
        }
        if self.node.wants_facts() {
            self.node.tell_facts(&node_facts(self.status()))?;
            return Ok(true);
        }
        Ok(has_work)
    }

    /// A test can crash the node at these probes, before the chunk leaves.
    fn probe_snapshots(&self) {
        let is_later =
            |message: &protocol::Message| matches!(message, protocol::Message::Snapshot(it) if it.number > 0);
        let raft = self.node.raft();
        if !self.ready.messages.iter().any(is_later) {
            return;
        }
        if raft.wanted_snapshot().is_some() {
            engine::probe!("a server has received a part of a snapshot");
        } else if raft.role() == Role::Leader {
            engine::probe!("a leader is sending a snapshot");
        } else {
            engine::probe!("a follower is sending a snapshot");
        }
    }

    /// A step check, for the end of a turn. A connection never repeats a call, so a lost reply would block it for ever.
    fn check_waiters(&self) {
        for (&client, Waiter { request, .. }) in &self.waiting {
            assert!(self.node.wait_of(client).is_some(), "nobody answers request {request} of client {client}");
        }
    }

    fn status(&self) -> Status {
        Status::of(&self.node, self.cluster.as_ref())
    }
}

/// [`Node::ready`] in view of an observer.
fn sync(node: &mut Node, ready: &mut Ready, observer: &mut impl Observer) -> Result<bool, Error> {
    observer.before_sync(node);
    let has_work = node.ready(ready)?;
    observer.after_sync(node, ready);
    Ok(has_work)
}

fn is_alone(node: &Node) -> bool {
    node.raft().members().others(node.id()).next().is_none()
}

/// Opens a node. Runs one without peers until it leads and has applied its log.
pub(crate) fn start(
    config: Config,
    settings: &Settings,
    disk: AnyDisk,
    seed: u64,
    observer: &mut impl Observer,
) -> Result<Node, Error> {
    let plugins = config.plugins.clone();
    let mut node =
        Node::open(config, disk, seed, &mut |disk, freshness| settings.open_store(disk, freshness, &plugins))?;
    settings.check_store(node.machine().store().storage())?;
    observer.opened(&node);
    // The store may resume a long collection of garbage, and clients must not wait for that.
    node.hold_chores(true);
    // Nobody else can vote, so the node leads at once, or as soon as it has installed a snapshot that it had begun with.
    while is_alone(&node) {
        while sync(&mut node, &mut Ready::default(), observer)? {}
        if node.raft().role() == Role::Leader {
            break;
        }
        node.step(Input::Tick)?;
    }
    Ok(node)
}

pub(crate) fn config(description: &Description, settings: &Settings, plugins: &Plugins) -> Config {
    let id = description.id.get();
    let voters = description.cluster.iter().flat_map(|membership| &membership.voters);
    let mut gateway = GatewayOptions {
        commit_part_bytes: settings.commit_part_size,
        transaction_memory: settings.transaction_memory,
        ..GatewayOptions::default()
    };
    gateway.statements.settings.memory = settings.default_work_mem;
    let tuning = Tuning {
        log_margin: Some(settings.raft_log_size as u64),
        compression: settings.compression.filter(|_| description.allows_compression()).unwrap_or_default(),
        outcome_retention: Some(OUTCOME_RETENTIONS * settings.retention as u64),
        analyze_ticks: settings.analyze_interval.map(ticks),
        ..Tuning::default()
    };
    Config {
        peers: voters.copied().filter(|voter| *voter != id).collect(),
        gateway,
        flush_every: settings.flush_entries as u64,
        retention: Some(settings.retention as u64),
        history: Some(Retention {
            time_ms: settings.retention_time.map(|time| time.as_millis() as u64),
            ratio: settings.retention_ratio as u64,
            bytes: settings.retention_size as u64,
            reader_ticks: ticks(settings.old_snapshot_threshold),
        }),
        plugins: plugins.clone(),
        tuning: reloaded(tuning, settings),
        ..Config::new(id)
    }
}

/// Takes the settings that can change while the server runs.
fn reloaded(tuning: Tuning, settings: &Settings) -> Tuning {
    Tuning {
        max_data_bytes: settings.max_data_size.map(|bytes| bytes as u64),
        checkpoint_ticks: settings.checkpoint_interval.map(ticks),
        result_cache_bytes: settings.result_cache_size.unwrap_or(0),
        automatic_indexes: settings.max_automatic_indexes,
        ..tuning
    }
}

fn ticks(time: Duration) -> u64 {
    (time.as_millis() / TICK.as_millis()) as u64
}

impl From<node::Error> for Error {
    fn from(error: node::Error) -> Self {
        Self::Node(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The simulator varies the defaults of a node, and so must begin with what the server ships.
    #[test]
    fn the_default_settings_give_the_default_node() {
        let description = Description::new(std::num::NonZero::<u8>::MIN, None);
        let values = |Config { gateway, flush_every, retention, history, tuning, .. }| {
            format!("{gateway:?} {flush_every} {retention:?} {history:?} {tuning:?}")
        };
        assert_eq!(values(config(&description, &Settings::default(), &Plugins::default())), values(Config::new(1)));
        assert_eq!(u128::from(GatewayOptions::default().tick_ms), TICK.as_millis());
    }
}
