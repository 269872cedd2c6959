//! A running process of a node. Its state ends with the process; the disk stays.
//!
//! In each turn, the universe calls [`OrreryNode::step`] for each input that has arrived, and then [`OrreryNode::ready`] until that
//! returns false. Some turns begin with [`OrreryNode::work`]. Most methods that take `&self` only serve observers.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use checkers::Violation;
use checkers::raft::Voters;
use engine::disk::AnyDisk;
use engine::disk::ErrorKind;
use engine::mvcc::Era;
use engine::node::{self, Command, Config, Decided, Error, GatewayOptions, Job, Ready, Retention, Tuning};
use engine::raft::{self, Entry, Payload, Plan};
use engine::sql::Locking;
use engine::sql::types::Dialect;
use engine::storage;
use engine_postgres::Response;
use scenarios::file::MAX_STATEMENT_STEPS;
use scenarios::{EngineOptions, Scenario};

use super::causes::Watch;
use super::postgres::{Host, Order, client_of};
use super::running::{self, Running};
use super::temporary::NodeFiles;
use super::{Orrery, Packet, SNAPSHOT, gauges};
use crate::hardware::disk::SimDisk;
use crate::hardware::draw::Dice;
use crate::hardware::network::Address;
use crate::universe::Death;
use crate::universe::turn::{Gauge, Input, Output, Repair, Role, Status};
use sim_harness::checks::divergence::Listing;
use sim_harness::checks::monitor::{content, hard_state, voters};
use sim_harness::checks::{consistency, contents, locks};
use sim_harness::encryption;

/// With a retention up to this, a statement can wait for the next garbage collection before its client gives up.
const SHORT_RETENTION: u64 = 20;

/// How many indexes the nodes may build by themselves.
const AUTOMATIC_INDEXES: usize = 2;

/// A statement that runs at once takes no virtual time. So longer ones are always jobs, which can time out.
const MOST_STEPS_AT_ONCE: u64 = 1_000_000;

pub struct OrreryNode {
    pub node: node::Node,
    pub disk: SimDisk,
    /// The same disk, above its encryption.
    pub files: AnyDisk,
    options: EngineOptions,
    /// Whether the cluster starts with fewer members than the universe has nodes.
    pub has_joiners: bool,
    /// See [`Scenario::checks_all_data`].
    pub checks_all_data: bool,
    /// The last entry of a large setup, which no log has.
    pub end_of_large_setup: Option<u64>,
    /// The output of the last turn, without its messages and replies, which are moved into the universe's output.
    /// Witnesses read the rest.
    pub ready: Ready,
    /// `None` unless the clients speak PostgreSQL's protocol. It is dropped before `running`, which ends the jobs that wait for
    /// it.
    host: Option<Host>,
    /// Statements to run apart from the node.
    jobs: Vec<Job>,
    /// Those that have begun. They come after it here, because dropping the node cancels them.
    running: Vec<Running>,
    /// `None` if jobs have no temporary files.
    temporary: Option<NodeFiles>,
    stack_bytes: usize,
    /// Decides how long their accesses to the store take.
    paces: Dice,
    client_timeout_ms: u32,
    /// The steps of the lock table when it was checked last.
    lock_steps: Cell<u64>,
    /// Only the clients of a scenario file ask for them.
    lock_waits: Option<Rc<locks::Waits>>,
    /// The base of the log after the last two turns.
    bases: [u64; 2],
    has_new_store: bool,
    ticks: u64,
    /// As of the last call of [`Self::new_eras`].
    era: Era,
    watch: Watch,
}

impl OrreryNode {
    /// Recovers a node from its disk. Each process of the node gets another `seed`. `version` is the newest that it supports.
    pub fn open(orrery: &Orrery, id: u8, seed: u64, version: u8, disk: &SimDisk) -> Result<Self, Death> {
        let Orrery { scenario, parsed, causes, lock_waits, .. } = orrery;
        let storage = scenario.engine.storage_of(id);
        let layout = scenario.engine.layouts.get(&id).copied().unwrap_or_default().of_process(seed);
        let files = encryption::unlock(disk, scenario.engine.encrypted.contains(&id), seed);
        let files = files.map_err(failed_start)?;
        let has_new_store = Cell::new(false);
        let mut open = |disk: &AnyDisk, freshness| {
            has_new_store.set(freshness == node::Freshness::Empty);
            storage.open_with(disk.clone(), "store", freshness, layout)
        };
        let temporary = NodeFiles::open(scenario, seed, disk, &files).map_err(failed_start)?;
        let mut config = config(scenario, id);
        config.tuning.compression = layout.compression();
        config.temporary_files = temporary.as_ref().map(|temporary| temporary.files.clone());
        (config.version, config.shared_statements) = (version, Some(Arc::clone(parsed)));
        let mut node = node::Node::open(config.clone(), files.clone(), seed, &mut open).map_err(death)?;
        Ok(Self {
            bases: [node.raft().base_index(); 2],
            has_new_store: has_new_store.get(),
            watch: Watch::new(causes, &mut node, &config, seed, disk),
            node,
            disk: disk.clone(),
            files,
            options: EngineOptions { storage: storage.clone(), ..scenario.engine.clone() },
            has_joiners: !scenario.joiners().is_empty(),
            checks_all_data: scenario.checks_all_data(),
            end_of_large_setup: scenario.application().filter(|it| it.is_large()).map(|it| it.end_of_setup().0),
            ready: Ready::default(),
            host: scenario.protocol().map(|_| Host::new(scenario, seed)),
            jobs: Vec::new(),
            running: Vec::new(),
            temporary,
            stack_bytes: running::stack_bytes(scenario),
            ticks: 0,
            era: Era::default(),
            lock_steps: Cell::new(0),
            lock_waits: scenario.application().map(|_| Rc::clone(lock_waits)),
            paces: Dice::of([seed, 0, 0, 0]),
            client_timeout_ms: scenario.client_timeout_ms,
        })
    }

    /// The sessions, each with its statement that has no answer yet.
    pub fn statements(&self) -> Vec<(u64, Option<String>)> {
        self.watch.statements()
    }

    /// Gives the node an input. Each input must come this way, so that the checker of causes sees what it leads to.
    fn take(&mut self, input: node::Input) -> Result<(), Error> {
        let is_tick = matches!(input, node::Input::Tick);
        self.node.step(input)?;
        self.watch.stepped(&mut self.node, is_tick);
        Ok(())
    }

    /// The network has no connections. So once in each election timeout, the node gets a new one to each member that is silent.
    fn reconnect(&mut self) -> Result<(), Death> {
        let is_due = self.ticks.is_multiple_of(self.options.election_ticks.into());
        self.ticks += 1;
        if !is_due {
            return Ok(());
        }
        let is_silent = |peer: &u8| self.node.peer_states().all(|(heard, _)| heard != *peer);
        let silent: Vec<u8> = self.node.raft().members().others(self.node.id()).filter(is_silent).collect();
        silent.into_iter().try_for_each(|peer| self.take(node::Input::Connected(peer))).map_err(death)
    }

    /// The eras of the clock that the last turn has begun, each with the index of its entry.
    pub fn new_eras(&mut self) -> Vec<(u64, Era)> {
        let era = self.node.machine().store().era();
        if std::mem::replace(&mut self.era, era) == era {
            return Vec::new();
        }
        let begun = |&(index, _): &(u64, _)| match Command::decode(self.entry(index)?.payload.command()?).ok()? {
            Command::Estimate { key, value } if key == Era::KEY => Some((index, Era::decode(value.as_deref()).ok()?)),
            _ => None,
        };
        self.ready.applied.iter().filter_map(begun).collect()
    }

    /// Whether the node has a term or a vote that waits for space. It has told nobody, and a crash may undo it.
    pub fn withholds_hard_state(&self) -> bool {
        self.node.is_mute() && self.node.raft().unpersisted().is_some_and(|it| it.hard_state.is_some())
    }

    /// Gives the node what its sessions have asked for.
    fn follow_orders(&mut self) -> Result<(), Error> {
        for order in self.host.as_mut().map(Host::take_orders).unwrap_or_default() {
            match order {
                Order::Call(call) => call.submit(&mut self.node)?,
                Order::Cancel(client) => self.node.cancel(client),
            }
            self.watch.stepped(&mut self.node, false);
        }
        Ok(())
    }
}

fn config(scenario: &Scenario, id: u8) -> Config {
    let options = &scenario.engine;
    // Founders know only each other. A joiner is told of all nodes, so that it can repair its log later.
    let joiners = scenario.joiners();
    let is_known = |peer: &u8| joiners.contains(&id) || !joiners.contains(peer);
    let peers: BTreeSet<u8> = (1..=scenario.nodes).filter(|&peer| peer != id).filter(is_known).collect();
    let usual = if scenario.application().is_some() {
        // A statement takes real time here, so one that never ends needs a limit.
        let mut of_server = GatewayOptions::default();
        (of_server.statements.settings.steps, of_server.most.steps) = (MAX_STATEMENT_STEPS, MAX_STATEMENT_STEPS);
        of_server
    } else if scenario.protocol().is_some() {
        GatewayOptions::default()
    } else {
        GatewayOptions {
            locking: if options.locks { Locking::On } else { Locking::Off },
            dialect: if scenario.has_postgres_dialect() { Dialect::Postgres } else { Dialect::Orrery },
            steps_at_once: GatewayOptions::native().steps_at_once.min(MOST_STEPS_AT_ONCE),
            ..GatewayOptions::native()
        }
    };
    let upkeep = options.upkeep;
    Config {
        peers,
        raft: raft::Options {
            election_ticks: options.election_ticks,
            heartbeat_ticks: options.heartbeat_ticks,
            max_entries_per_append: options.max_entries_per_append as usize,
            max_bytes_per_append: options.max_bytes_per_append as usize,
            max_inflight_entries: u64::from(options.max_inflight) * u64::from(options.max_entries_per_append),
        },
        gateway: GatewayOptions {
            resend_ticks: u64::from(options.election_ticks),
            cached_statements: options.cached_statements as usize,
            tick_ms: u64::from(options.tick_ms),
            // A client that has been silent for twice its timeout has gone to another gateway.
            idle_lock_ticks: u64::from(scenario.client_timeout_ms.div_ceil(options.tick_ms)) * 2,
            // Unlike the server, a simulated node can miss that a client has left.
            idle_ticks: GatewayOptions::native().idle_ticks,
            ..usual
        },
        flush_every: u64::from(options.flush_every),
        retention: options.retention,
        history: upkeep.map(|upkeep| Retention {
            time_ms: upkeep.history_ms,
            reader_ticks: upkeep.reader_ticks,
            bytes: upkeep.history_bytes.unwrap_or(u64::MAX),
            ..Retention::default()
        }),
        buggify: scenario.buggify,
        // Applications rely on that, because PostgreSQL has one node.
        has_ascending_sequences: scenario.application().is_some(),
        tuning: Tuning {
            log_margin: options.log_margin,
            outcome_retention: options.outcome_retention,
            analyze_ticks: upkeep.and_then(|upkeep| upkeep.analyze_ticks),
            result_cache_bytes: upkeep.and_then(|upkeep| upkeep.result_cache_bytes).unwrap_or(0) as usize,
            automatic_indexes: upkeep.and_then(|upkeep| upkeep.advisor_ticks).map_or(0, |_| AUTOMATIC_INDEXES),
            advisor_ticks: upkeep.and_then(|upkeep| upkeep.advisor_ticks).unwrap_or(0),
            ..Tuning::passive()
        },
        ..Config::new(id)
    }
}

/// Before the node opens, nothing waits for space.
fn failed_start(error: engine::disk::Error) -> Death {
    if error.kind == ErrorKind::NoSpace { Death::DiskError(error.to_string()) } else { death(error.into()) }
}

/// Why the process ends, in the terms of the universe.
fn death(error: Error) -> Death {
    assert!(!matches!(&error, Error::Storage(error) if error.is_full()), "a node has ended on a full disk: {error}");
    match error {
        Error::Storage(storage::Error::Disk(error) | storage::Error::Unreadable(error)) => match error.kind {
            ErrorKind::PowerLoss => Death::PowerLoss,
            _ => Death::DiskError(error.to_string()),
        },
        Error::Forgot(error) => Death::Forgot(error.to_string()),
        Error::TooOld { .. } => Death::TooOld,
        error => Death::Corruption(error.to_string()),
    }
}

impl OrreryNode {
    /// What recovery found on the disk.
    pub fn repair(&self) -> Repair {
        match self.node.repaired() {
            node::Repair::Nothing => Repair::Nothing,
            node::Repair::StoreRebuilt(error) => Repair::StoreRebuilt(error.to_string()),
            node::Repair::LogLost(_) => Repair::LogLost,
        }
    }

    /// Whether recovery has set the store aside, and begun an empty one. Damage to the old one then explains nothing any more.
    pub fn has_new_store(&self) -> bool {
        self.has_new_store
    }

    /// Sets the time of the host's clock, in milliseconds since 1970. Called only if the workload needs times.
    pub fn tell_time(&mut self, time: u64) {
        self.node.tell_clocks(time, crate::universe::now_ns() / 1_000_000);
    }

    /// Takes an input. Nothing leaves the node before [`Self::ready`].
    pub fn step(&mut self, input: Input) -> Result<(), Death> {
        let input = match input {
            Input::Tick => {
                if let Some(host) = &mut self.host {
                    host.tick();
                }
                self.reconnect()?;
                node::Input::Tick
            }
            Input::Packet(Packet::Segment(segment)) => {
                self.host.as_mut().expect("the scenario has a protocol").receive(segment);
                return Ok(());
            }
            Input::Packet(Packet::Peer(message)) => node::Input::Peer(message),
            Input::Packet(Packet::Signals(from, signals)) => {
                return signals.into_iter().try_for_each(|signal| {
                    if let Some(is_limited) = signal.tells_of_limited_space() {
                        self.watch.hears_of_space(from, is_limited);
                    }
                    self.take(node::Input::Signal(from, signal)).map_err(death)
                });
            }
            Input::Packet(Packet::Request(request)) => node::Input::Client(request),
            Input::Packet(Packet::Reply(reply)) => unreachable!("{reply:?} was sent to a node"),
        };
        if !self.running.is_empty() {
            engine::probe!("a node took an input while a statement ran");
        }
        self.take(input).map_err(death)
    }

    /// Persists what must be durable before the node may send, and fills `output`. Returns whether there is more, so
    /// that it must be called again.
    pub fn ready(&mut self, output: &mut Output) -> Result<bool, Death> {
        let turn = self.follow_orders().and_then(|()| self.node.ready(&mut self.ready));
        let mut more = turn.map_err(death)?;
        self.watch.turned(&mut self.node, &self.ready);
        self.ready.replies.retain(|reply| reply.client != self.node.own_client());
        self.bases = [self.bases[1], self.node.raft().base_index()];
        // Moved and not copied. The emptied buffers are used again in the next turn.
        while let Some(&(peer, _)) = self.ready.signals.first() {
            let signals = self.ready.signals.extract_if(.., |(to, _)| *to == peer).map(|(_, signal)| signal).collect();
            output.packets.push((Address::Node(peer), Packet::Signals(self.node.id(), signals)));
        }
        let messages = self.ready.messages.drain(..);
        output.packets.extend(messages.map(|message| (Address::Node(message.to()), Packet::Peer(message))));
        if let Some(host) = &mut self.host {
            for reply in self.ready.replies.drain(..) {
                host.respond(Response::collect(&mut self.node, reply));
            }
            output.packets.extend(host.drain());
            // The node takes them in its next turn, because the universe has yet to observe this one.
            more |= host.has_orders();
        }
        // Most turns have nothing to do with clients.
        if !self.ready.replies.is_empty() || !self.ready.jobs.is_empty() {
            let replies = self.ready.replies.drain(..);
            output.packets.extend(replies.map(|reply| (Address::Client(reply.client as u32), Packet::Reply(reply))));
            self.jobs.append(&mut self.ready.jobs);
        }
        output.persisted = self.ready.persisted;
        output.applied.clear();
        let applied = self.ready.applied.iter();
        output.applied.extend(applied.map(|(index, decided)| (*index, Decided::digest(decided.as_ref()))));
        output.hard_state = self.ready.hard_state.map(hard_state);
        output.asked = self.ready.asked;
        output.answered.clone_from(&self.ready.answered);
        Ok(more)
    }

    /// Goes on with the statements that run apart from the node, up to this virtual time, and gives the node the results
    /// of those that are over.
    pub fn work(&mut self, now_ns: u64) -> Result<(), Death> {
        if self.jobs.is_empty() && self.running.is_empty() {
            return Ok(());
        }
        let watermark = self.node.machine().store().watermark();
        let longest_ns = u64::from(self.client_timeout_ms) * 500_000;
        let collects_soon = self.options.retention.is_some_and(|retention| retention <= SHORT_RETENTION);
        for job in self.jobs.drain(..) {
            let parts = self.host.as_ref().and_then(|host| host.parts(job.client()));
            self.running.push(Running::start(
                (job, self.temporary.as_mut().map(NodeFiles::for_job), parts),
                self.node.replica(),
                self.stack_bytes,
                now_ns,
                longest_ns,
                collects_soon,
                &mut self.paces,
            ));
        }
        let tick_us = u64::from(self.options.tick_ms) * 1_000;
        let mut done = Vec::new();
        loop {
            self.running.retain_mut(|running| {
                let result = running.go_on(now_ns, watermark, || self.disk.busy_us() > tick_us);
                let goes_on = result.is_none();
                done.extend(result);
                goes_on
            });
            // As in the server, a job whose rows were taken goes on at once. A turn for each part can outlast a client.
            if !self.host.as_mut().is_some_and(Host::take_parts) {
                break;
            }
        }
        if let Some(temporary) = &self.temporary {
            // The power can fail while a job removes a file, which tells nobody.
            if !self.disk.is_running() {
                return Err(Death::PowerLoss);
            }
            if self.running.is_empty() {
                temporary.assert_none_left();
            }
        }
        done.into_iter().try_for_each(|done| self.take(node::Input::Done(Box::new(done)))).map_err(death)
    }

    /// Begins a change of the members, if the node leads, can begin one, and has another plan.
    pub fn change_members(&mut self, plan: &Plan) {
        if self.node.raft().members().plan != *plan
            && let Err(refused) = self.node.change_members(plan.clone())
        {
            assert_ne!(refused, raft::Refused::InvalidPlan);
        }
    }

    /// Begins a leadership transfer, if that is possible.
    pub fn hand_over(&mut self, to: Option<u8>) {
        if let Err(refused) = self.node.transfer_leadership(to) {
            tracing::info!(%refused, "the leader stays");
        }
    }

    /// Goes on with a clean shutdown. Returns whether the process can end.
    pub fn shut_down(&mut self) -> Result<bool, Death> {
        self.node.shut_down().map_err(death)
    }

    /// Stops the faults that the node injects by itself. It is called in each turn after the end of the faults.
    pub fn end_faults(&mut self) {
        self.node.end_faults();
    }

    /// Whether the cluster has the next version.
    pub fn is_upgraded(&self) -> bool {
        self.node.machine().version() == node::NEXT_VERSION
    }

    /// The index and the term of the entry before the first one of the log.
    pub fn base(&self) -> (u64, u64) {
        let raft = self.node.raft();
        (raft.base_index(), raft.term_at(raft.base_index()).expect("the base has a term"))
    }

    /// Whether the applied state is behind the base, so that the node needs or installs a snapshot.
    pub fn lacks_state(&self) -> bool {
        self.node.raft().lacks_state()
    }

    /// Whether the log has got the base of a snapshot in this turn, and a power loss could destroy that snapshot.
    /// On a full disk, the new base waits in memory behind the snapshot, so a power loss destroys both.
    pub fn has_undurable_snapshot(&self) -> bool {
        self.bases[0] != self.bases[1] && self.lacks_state() && !self.node.is_mute() && !self.disk.is_durable(SNAPSHOT)
    }

    pub fn voters(&self) -> Voters {
        voters(self.node.raft().members())
    }

    /// The configurations among the log entries from `first` to `last`, each with its index and its term.
    pub fn configurations(&self, first: u64, last: u64) -> impl Iterator<Item = (u64, u64, Voters)> {
        self.node.raft().entries(first, last).iter().filter_map(|entry| match &entry.payload {
            Payload::Members(members) => Some((entry.index, entry.term, voters(members))),
            _ => None,
        })
    }

    pub fn status(&self) -> Status {
        let raft = self.node.raft();
        Status {
            role: match raft.role() {
                raft::Role::Follower { leader } => Role::Follower { led: leader.is_some() },
                raft::Role::PreCandidate => Role::PreCandidate,
                raft::Role::Candidate => Role::Candidate,
                raft::Role::Leader => Role::Leader,
            },
            term: raft.term(),
            vote: raft.vote(),
            recovering: raft.is_recovering(),
            last: raft.last_index(),
            last_term: raft.last_term(),
            commit: raft.commit_index(),
            applied: self.node.machine().applied(),
        }
    }

    /// The time of the last commit that was applied, in milliseconds since 1970. Called only if the workload needs
    /// times.
    pub fn time(&self) -> u64 {
        self.node.machine().store().time()
    }

    /// The term and a hash of the content of each log entry from `first` to `last`.
    pub fn log(&self, first: u64, last: u64) -> impl Iterator<Item = (u64, u64)> {
        self.node.raft().entries(first, last).iter().map(content)
    }

    /// An entry of the log, unless it is compacted. The rules of scenario files and the debugger need the entries.
    pub fn entry(&self, index: u64) -> Option<Entry> {
        self.node.raft().entry(index).filter(|_| index > self.node.raft().base_index()).cloned()
    }

    /// The transactions that the last turn has applied as committed: the log index and the client of each.
    pub fn committers(&self) -> Vec<(u64, u32)> {
        let decided = self.ready.applied.iter().filter_map(|(index, decided)| Some((*index, decided.as_ref()?)));
        decided.filter(|(index, it)| it.fate == Ok(*index)).map(|(index, it)| (index, client_of(it.client))).collect()
    }

    /// The first log entry that the next [`Self::ready`] will write, if it writes any.
    pub fn unpersisted(&self) -> Option<u64> {
        Some(self.node.raft().unpersisted()?.entries.first()?.index)
    }

    /// Checks what must hold within the node after each turn.
    pub fn check(&self) -> Result<(), Violation> {
        // Most turns do not change the table.
        let steps = self.node.lock_steps();
        if self.lock_steps.replace(steps) != steps {
            locks::check(&self.node)?;
            self.lock_waits.iter().for_each(|waits| waits.note(&self.node));
        }
        self.watch.check()
    }

    /// What grows while the node works, and must shrink when it has nothing to do. `clients` may be connected.
    pub fn gauges(&self, clients: u64) -> Result<Vec<Gauge>, String> {
        gauges::read(self, &self.options, clients).map_err(|error| error.to_string())
    }

    /// What the node holds at a log index, as sorted lines of text. Called when replicas differ, to show where.
    pub fn contents(&self, index: u64) -> Result<Vec<String>, String> {
        contents::lines(&self.node.machine().store(), index).map_err(|error| error.to_string())
    }

    /// Describes the oldest data in which two replicas differ, if there are any and both can be read.
    pub fn first_difference(&self, other: &Self) -> Option<String> {
        let [here, there] = [self, other].map(|it| Listing::of(&it.node.machine().store()).ok());
        let [name, other_name] = [self, other].map(|it| format!("node {}", it.node.id()));
        here?.first_difference(&there?, [&name, &other_name])
    }

    /// Reads all data at the end of a run, and checks what must hold among them. An error says why they cannot be read.
    pub fn check_data(&self) -> Result<Option<Violation>, String> {
        consistency::check(&self.node.machine().store()).map_err(|error| error.to_string())
    }

    /// Checks that an operator could make a new node of the files of this one, which must be whole.
    pub fn check_rescue(&self) -> Option<Violation> {
        super::rescue::check(self)
    }

    /// A hash of the applied state. Replicas that have applied the same log must have the same hash.
    pub fn state(&self) -> Result<u64, String> {
        self.node.machine().store().digest().map_err(|error| error.to_string())
    }
}
