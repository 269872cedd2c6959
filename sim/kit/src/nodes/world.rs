//! The machines and the network of a run, and the loop that moves virtual time from one event to the next.

use std::collections::BTreeMap;
use std::time::Duration;

use sim_core::event::{Outcome, What};
use sim_core::hardware::clock::NodeClock;
use sim_core::hardware::disk::{DiskOptions, SimDisk};
use sim_core::hardware::draw::{Dice, Draw as _};
use sim_core::hardware::network::{Address, Delivery, Network, NetworkOptions, PartitionId};
use sim_core::hardware::streams::stream;
use sim_core::record::Record;
use sim_core::verdict::{Finding, Verdict};

use super::clients::Clients;
use super::host::{Effect, Host};
use super::scenario::{Episode, Scenario};
use super::{Node, NodeId, Request, RequestId, Response};
use crate::disk::{Death, Process};
use crate::workloads::Workload;

const TICK_NS: u64 = 10_000_000;
/// How long a process is down after it has died within a call.
const RESTART_NS: u64 = 50_000_000;
/// Nodes that answer each message with several would otherwise use up the memory.
const MAX_IN_FLIGHT: usize = 100_000;

pub(super) struct World<N: Node> {
    seed: u64,
    pub machines: Vec<Machine<N>>,
    pub network: Network<N::Message>,
    pub clients: Clients<N::Workload>,
    pub record: Record,
    pub active_faults: usize,
    /// By their time, and then in the order in which they were scheduled.
    timers: BTreeMap<(u64, u64), Timer<N>>,
    scheduled: u64,
}

pub(super) struct Machine<N: Node> {
    pub disk: SimDisk,
    pub clock: NodeClock,
    /// `None` while the node is down.
    pub running: Option<Running<N>>,
    starts: u64,
    /// How often the disk had failed when the last process started.
    errors_before: u64,
}

pub(super) struct Running<N: Node> {
    node: N,
    pub host: Host<N>,
    /// What has arrived during a pause. `None` if the process is not paused.
    pub waiting: Option<Vec<Input<N>>>,
}

pub(super) enum Input<N: Node> {
    Tick,
    Request(RequestId, Request<N>),
    Message(NodeId, N::Message),
}

pub(super) enum Timer<N: Node> {
    Start(NodeId),
    Tick(NodeId),
    Ask(NodeId, Request<N>),
    Begin(Episode),
    End(Episode, Option<PartitionId>),
}

impl<N: Node> Machine<N> {
    fn disk_errors(&self) -> u64 {
        let counters = self.disk.counters();
        counters.eio_reads + counters.eio_writes + counters.eio_syncs
    }
}

impl<N: Node> World<N> {
    /// A world whose nodes are about to start, and whose network has no faults yet.
    pub fn new(scenario: &Scenario<Request<N>>, record: Record) -> Self {
        let Scenario { seed, message_faults_ppm: ppm, .. } = *scenario;
        let options = NetworkOptions {
            loss_ppm: ppm,
            duplicate_ppm: ppm,
            reorder_ppm: ppm,
            reorder_us: 20_000,
            replay_ppm: ppm,
            replay_us: 500_000,
            ..NetworkOptions::default()
        };
        let mut world = Self {
            seed,
            machines: Vec::new(),
            network: Network::new(options, seed),
            clients: Clients::new(),
            record,
            active_faults: 0,
            timers: BTreeMap::new(),
            scheduled: 0,
        };
        world.network.set_faults_enabled(false);
        for id in 1..=scenario.nodes {
            let disk = SimDisk::new(DiskOptions::default(), stream(seed, "disk", id.into()));
            world.machines.push(Machine {
                disk,
                clock: NodeClock::default(),
                running: None,
                starts: 0,
                errors_before: 0,
            });
            world.schedule(0, Timer::Start(id));
            // Real nodes do not tick in step.
            world.schedule(TICK_NS * u64::from(id) / u64::from(scenario.nodes), Timer::Tick(id));
        }
        for &(id, clock) in &scenario.clocks {
            world.machine(id).clock = clock;
        }
        world
    }

    pub fn size(&self) -> u8 {
        self.machines.len() as u8
    }

    pub fn machine(&mut self, id: NodeId) -> &mut Machine<N> {
        &mut self.machines[usize::from(id) - 1]
    }

    pub fn schedule(&mut self, after_ns: u64, timer: Timer<N>) {
        self.scheduled += 1;
        self.timers.insert((self.record.now_ns + after_ns, self.scheduled), timer);
    }

    /// Lets time pass. An error ends the run.
    pub fn run_for(&mut self, ns: u64) -> Result<(), Verdict> {
        let end_ns = self.record.now_ns + ns;
        loop {
            if let Some(dice) = self.record.fork_if_due() {
                self.seed = dice.draw();
                self.network.reseed(dice.draw());
                self.machines.iter().for_each(|machine| machine.disk.reseed(dice.draw()));
            }
            let timer = self.timers.first_entry().expect("each node has a next tick");
            let next_ns = timer.key().0.min(self.network.next_due().unwrap_or(u64::MAX));
            self.record.now_ns = next_ns.min(end_ns);
            if next_ns > end_ns {
                return Ok(());
            }
            if let Some((delivery, blocked)) = self.network.pop_due(next_ns) {
                if let (Delivery { from: Address::Node(from), to: Address::Node(to), message, .. }, None) =
                    (delivery, blocked)
                {
                    self.hand_in(to, Input::Message(from, message))?;
                }
            } else {
                let timer = timer.remove();
                self.fire(timer)?;
            }
            if self.network.in_flight() > MAX_IN_FLIGHT {
                let message = format!("more than {MAX_IN_FLIGHT} messages are on their way at once");
                return Err(Verdict::Liveness(self.record.finding("progress", "message-storm", message)));
            }
        }
    }

    fn fire(&mut self, timer: Timer<N>) -> Result<(), Verdict> {
        match timer {
            Timer::Start(id) => self.start(id),
            Timer::Tick(id) => {
                let clock = self.machine(id).clock;
                self.schedule(clock.universe(clock.local(0) + TICK_NS), Timer::Tick(id));
                self.hand_in(id, Input::Tick)
            }
            Timer::Ask(node, request) => {
                let id = self.clients.begin(self.record.now_ns, node, request.clone());
                let what = || What::Request { client: lane(id), text: format!("sends request {id}: {request:?}") };
                self.record.event_as(format_args!("request {id} to n{node}: {request:?}"), Some(node), what);
                if self.machine(node).running.is_none() {
                    self.reply(node, id, None);
                }
                self.hand_in(node, Input::Request(id, request))
            }
            Timer::Begin(episode) => {
                if self.record.keeps_fault() {
                    self.begin_fault(episode);
                }
                Ok(())
            }
            Timer::End(episode, partition) => self.end_fault(&episode, partition),
        }
    }

    /// Starts a node, unless it runs.
    pub fn start(&mut self, id: NodeId) -> Result<(), Verdict> {
        let nodes = self.size();
        let machine = &mut self.machines[usize::from(id) - 1];
        if machine.running.is_some() {
            return Ok(());
        }
        machine.disk.restart();
        machine.starts += 1;
        machine.errors_before = machine.disk_errors();
        let mut host = Host {
            id,
            nodes,
            now: Duration::ZERO,
            // The last number keeps these choices apart from those of the network.
            dice: Dice::of([self.seed, id.into(), machine.starts, 1]),
            process: Process::new(machine.disk.clone()),
            effects: Vec::new(),
        };
        let life = machine.starts as u32;
        self.record.event_as(format_args!("n{id} starts"), Some(id), || What::Starts { life });
        match self.call(&mut host, N::start) {
            Ok(node) => self.machine(id).running = Some(Running { node, host, waiting: None }),
            Err(death) => self.judge_death(id, death)?,
        }
        Ok(())
    }

    /// Ends the process of a node, which gets no chance to write anything.
    pub fn kill(&mut self, id: NodeId) {
        let machine = self.machine(id);
        machine.disk.process_crash();
        if let Some(Running { node, host, .. }) = machine.running.take() {
            host.process.shut_down(node).expect("the panics of a dead process do not count");
            self.record.show(Some(id), || What::Stops { why: "its process has ended".into() });
        }
    }

    pub fn hand_in(&mut self, id: NodeId, input: Input<N>) -> Result<(), Verdict> {
        if let Some(Running { waiting: Some(waiting), .. }) = &mut self.machine(id).running {
            if !matches!(input, Input::Tick) {
                waiting.push(input);
            }
            return Ok(());
        }
        let Some(mut running) = self.machine(id).running.take() else { return Ok(()) };
        if let Input::Message(from, message) = &input {
            self.record.tell(format_args!("  n{from} → n{id}: {message:?}"));
        }
        let result = self.call(&mut running.host, |host| match input {
            Input::Tick => running.node.tick(host),
            Input::Request(request_id, request) => running.node.request(host, request_id, request),
            Input::Message(from, message) => running.node.receive(host, from, message),
        });
        self.machine(id).running = Some(running);
        result.or_else(|death| self.judge_death(id, death))
    }

    /// Calls a node, and carries out its effects.
    fn call<T>(&mut self, host: &mut Host<N>, code: impl FnOnce(&mut Host<N>) -> crate::Result<T>) -> Result<T, Death> {
        let id = host.id;
        let now_ns = self.record.now_ns;
        host.now = Duration::from_nanos(self.machine(id).clock.local(now_ns));
        let result = host.process.clone().call(|| code(host));
        let disk = self.machine(id).disk.counters();
        self.record.digest.event(1, &[now_ns, id.into(), disk.operations, disk.bytes_written]);
        for effect in host.effects.drain(..) {
            match effect {
                Effect::Send(to, message) => {
                    self.network.send(now_ns, Address::Node(id), Address::Node(to), 0, message);
                }
                Effect::Reply(request_id, response) => self.reply(id, request_id, response),
                Effect::Note(text) => self.record.tell(format_args!("  n{id}: {text}")),
            }
        }
        result
    }

    fn reply(&mut self, node: NodeId, id: RequestId, response: Option<Response<N>>) {
        let Some(call) = self.clients.end(self.record.now_ns, node, id, response) else { return };
        let counts = &mut self.record.counts;
        if let Some(response) = &call.response {
            let is_write = N::WORKLOAD.is_write(&call.request);
            counts.ok += 1;
            counts.committed += u64::from(is_write);
            counts.committed_under_fault += u64::from(is_write && self.active_faults > 0);
            let what = || What::answer(lane(id), Outcome::Ok, format!("gets {response:?} for request {id}"));
            self.record.event_as(format_args!("request {id} is answered: {response:?}"), Some(node), what);
        } else {
            counts.failed += 1;
            let what = || What::answer(lane(id), Outcome::Failed, format!("gets a refusal of request {id}"));
            self.record.event_as(format_args!("request {id} is refused"), Some(node), what);
        }
    }

    /// Lets a node start again if a fault explains its death. Otherwise the run fails.
    fn judge_death(&mut self, id: NodeId, death: Death) -> Result<(), Verdict> {
        self.kill(id);
        let machine = self.machine(id);
        let has_disk_failed = machine.disk_errors() > machine.errors_before;
        let finding =
            |checker, anomaly, message| Finding { node: Some(id), ..self.record.finding(checker, anomaly, message) };
        match death {
            Death::Crash => self.record.event(format_args!("n{id} loses power just before a sync")),
            Death::Error(error) if has_disk_failed => self.record.event(format_args!("n{id} fails: {error}")),
            Death::Error(error) => {
                let message = format!("n{id} fails, although its disk has returned no error to this process: {error}");
                return Err(Verdict::Safety(finding("errors", "no-cause", message)));
            }
            Death::Panic(message) => return Err(Verdict::Panic(finding("node", "panic", message))),
        }
        self.schedule(RESTART_NS, Timer::Start(id));
        Ok(())
    }
}

/// Requests belong to no client. They take turns on a few lanes, so that concurrent ones stay apart.
fn lane(id: RequestId) -> u32 {
    const LANES: u64 = 8;
    1 + (id % LANES) as u32
}
