//! The machines of a run, and the server processes that start and end on them.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use checkers::raft::Monitor;
use engine::disk::{self, AnyDisk, ErrorKind};
use engine::node;
use engine::plugin::Plugins;
use engine::storage::{self, AnyStorage};
use madsim::runtime::{Handle, NodeHandle};
use madsim::time::sleep;
use server::hosting::{Ending, Listeners, Process, Remote, Runtime};
use server::{ReplicaState, Settings, SharedSettings, Status};
use tokio::sync::oneshot;

use super::Scenario;
use super::damage::Health;
use super::direction::Orders;
use super::disk_clock::DiskClock;
use super::hold::Hold;
use super::jobs::Jobs;
use super::life_cycle::Join;
use super::network::{Network, elapsed, ip_of};
use super::observer::ProcessObserver;
use super::overdue::Overdue;
use super::record::Record;
use super::resources::{Doom, Resources};
use super::rest::Inspection;
use super::stores::Store;
use super::trials::Trial;
use super::triggers::Triggers;
use crate::mixed::Causes;
use crate::twins::costs::Costs;
use sim_core::branch::PendingBranch;
use sim_core::event::What;
use sim_core::verdict::{Finding, Verdict};
use sim_hardware::disk::SimDisk;
use sim_hardware::draw::{Dice, Draw as _, below};
use sim_harness::encryption;
use sim_harness::standing::Standing;

/// The number of the machine of the clients and of the operator. No fault hits it.
pub const OUTSIDE: u8 = 250;

/// All that the tasks of a run share.
pub struct World {
    pub scenario: Scenario,
    pub record: Rc<Record>,
    pub network: Network,
    /// That of the machine [`OUTSIDE`].
    pub runtime: Arc<dyn Runtime>,
    /// How many faults have begun and not ended.
    pub active_faults: Cell<u32>,
    pub(super) causes: Causes,
    pub(super) costs: Costs,
    /// The ids whose removal the operator was told is done.
    pub(super) removed: RefCell<BTreeSet<u8>>,
    /// Set from the first fault until [`World::heal`].
    pub(super) is_disturbed: Cell<bool>,
    /// Whether any node has moved its watermark.
    pub(super) has_collected: Cell<bool>,
    pub(super) triggers: Triggers,
    pub(super) overdue: RefCell<Vec<Overdue>>,
    pub(super) branch: PendingBranch,
    pub(super) orders: Orders,
    /// `None` after [`World::end_monitoring`].
    pub(super) monitor: RefCell<Option<Monitor>>,
    /// Starts the servers that their disks have stopped.
    supervisor: OnceCell<NodeHandle>,
    pub(super) dice: RefCell<Dice>,
    machines: RefCell<Vec<Rc<Machine>>>,
}

pub struct Machine {
    /// From 1. Stories call it `n1`. It is not the id of its node.
    pub number: u8,
    pub disk: SimDisk,
    pub(super) disk_clock: DiskClock,
    node: NodeHandle,
    /// The peer port. The next port is that for clients.
    port: Cell<u16>,
    state: RefCell<State>,
    /// The id that its server has had when it was last ready.
    pub id: Cell<Option<u8>>,
    /// Set for a machine that is not meant to be in the cluster. A trial looks how its process ends.
    pub is_guest: bool,
    pub store: Cell<Store>,
    /// Set while a trial has made its log or its data differ from those of the others.
    pub is_odd: Cell<bool>,
    pub(super) join: Join,
    pub(super) health: Health,
    pub(super) disk_stalled: Hold,
    pub(super) jobs_held: Hold,
    pub(super) resources: Resources,
    /// Whether a fault has ever filled its disk.
    pub(super) was_full: Cell<bool>,
    /// Whether its store had parts of an undecided commit after its last turn.
    pub(super) has_open_stage: Cell<bool>,
    pub(super) power_losses: Cell<u32>,
    /// Its last turn as the leader.
    pub(super) led_at: Cell<Option<Duration>>,
    pub(super) inspection: RefCell<Inspection>,
    /// After the last turn of its present process.
    pub(super) standing: Cell<Standing>,
    lives: Cell<u32>,
    record: Rc<Record>,
    /// Those of its latest process.
    pub(super) settings: RefCell<Option<SharedSettings>>,
    /// For keys and nonces.
    entropy: RefCell<Dice>,
}

enum State {
    /// Dropping the sender asks the process to end.
    Running {
        end: Option<oneshot::Sender<()>>,
        is_ready: bool,
    },
    Down,
    Removed,
    /// A guest's process has ended with this error.
    Refused(server::Error),
}

impl Machine {
    /// The disk above its encryption, for one process.
    pub fn unlock(&self) -> Result<AnyDisk, disk::Error> {
        encryption::unlock(&self.disk, self.store.get().encrypted, self.entropy.borrow_mut().draw())
    }

    /// Opens the store while no server runs.
    pub fn open_store(&self) -> Result<AnyStorage, storage::Error> {
        self.store.get().open(&self.unlock()?)
    }

    /// How many calls of its disk have failed with an I/O error.
    pub fn disk_errors(&self) -> u64 {
        let counters = self.disk.counters();
        counters.eio_reads + counters.eio_writes + counters.eio_syncs
    }

    /// Whether a fault of the disk explains the end of a process, which has begun after so many errors of the disk.
    fn disk_explains(&self, error: &server::Error, earlier_errors: u64) -> bool {
        let cause = match error {
            server::Error::Node(node::Error::Storage(error)) if error.is_loss() => return !self.health.is_intact(),
            server::Error::Node(node::Error::Storage(storage::Error::Disk(cause)))
            | server::Error::Directory(server::directory::Error::Disk { reason: cause, .. }) => cause,
            _ => return false,
        };
        match cause.kind {
            // Only a new node may give up, while it creates its directory.
            ErrorKind::NoSpace => self.was_full.get() && self.id.get().is_none(),
            _ => self.disk_errors() > earlier_errors || !self.health.is_intact(),
        }
    }

    pub fn peer_address(&self) -> SocketAddr {
        (ip_of(self.number), self.port.get()).into()
    }

    pub fn sql_address(&self) -> SocketAddr {
        (ip_of(self.number), self.port.get() + 1).into()
    }

    pub fn metrics_address(&self) -> SocketAddr {
        (ip_of(self.number), 6_000).into()
    }

    /// Its next process listens on other ports.
    pub fn move_ports(&self) {
        self.port.set(self.port.get() + 2);
    }

    pub fn is_running(&self) -> bool {
        matches!(*self.state.borrow(), State::Running { .. })
    }

    pub fn is_ready(&self) -> bool {
        matches!(*self.state.borrow(), State::Running { is_ready: true, .. })
    }

    /// Whether its process has ended with an error that `is_meant` accepts.
    pub fn was_refused(&self, is_meant: impl Fn(&server::Error) -> bool) -> bool {
        matches!(&*self.state.borrow(), State::Refused(error) if is_meant(error))
    }

    /// Lets a guest start again.
    pub fn forget_refusal(&self) {
        if self.was_refused(|_| true) {
            self.state.replace(State::Down);
        }
    }

    /// The machine is down, and never starts again.
    pub fn discard(&self) {
        self.state.replace(State::Removed);
    }

    /// As SIGTERM does.
    pub fn ask_to_end(&self) {
        if let State::Running { end, .. } = &mut *self.state.borrow_mut() {
            *end = None;
        }
    }

    /// As SIGKILL does.
    pub fn kill(&self) {
        if self.is_running() {
            self.end(State::Down);
        }
    }

    fn end(&self, state: State) {
        let why = if self.disk.is_running() { "its process has ended" } else { "the machine has lost its power" };
        self.record.show(Some(self.number), [What::Stops { why: why.into() }]);
        self.state.replace(state);
        self.disk.process_crash();
        Handle::current().kill(self.node.id());
    }

    pub fn pause(&self) {
        self.record.show(Some(self.number), [What::Pauses]);
        Handle::current().pause(self.node.id());
    }

    pub fn resume(&self) {
        self.record.show(Some(self.number), [What::Resumes]);
        Handle::current().resume(self.node.id());
    }
}

impl World {
    pub fn new(scenario: Scenario, record: Rc<Record>) -> Self {
        let network = Network::new(scenario.seed, scenario.window, scenario.split_ppm);
        Self {
            dice: RefCell::new(Dice::of([scenario.seed, 2, 0, 0])),
            runtime: network.runtime(ip_of(OUTSIDE), 100, Resources::default()),
            active_faults: Cell::new(0),
            causes: Causes::default(),
            costs: Costs::default(),
            removed: RefCell::default(),
            is_disturbed: Cell::new(false),
            has_collected: Cell::new(false),
            triggers: Triggers::new(scenario.seed),
            overdue: RefCell::default(),
            branch: PendingBranch::new(scenario.branch, scenario.seed),
            orders: Orders::default(),
            monitor: RefCell::new(Some(Monitor::new(usize::from(u8::MAX) + 1))),
            supervisor: OnceCell::new(),
            machines: RefCell::default(),
            scenario,
            record,
            network,
        }
    }

    pub fn below(&self, bound: usize) -> usize {
        below(&mut *self.dice.borrow_mut(), bound as u64) as usize
    }

    /// A source of choices for one task.
    pub fn new_dice(&self) -> Dice {
        Dice::of([self.dice.borrow_mut().draw(), 0, 0, 0])
    }

    /// Turns the monitor of Raft off for the rest of the run.
    pub fn end_monitoring(&self) {
        if let Some(monitor) = self.monitor.take() {
            self.record.compared("raft", monitor.comparisons());
        }
    }

    /// A violation that is found now.
    pub fn violation(&self, kind: fn(Finding) -> Verdict, checker: &str, anomaly: &str, message: String) -> Verdict {
        self.record.note(format!("found: {message}"));
        let verdict = kind(self.record.finding(checker, anomaly, message));
        let Verdict::Liveness(finding) = verdict else { return verdict };
        let describe = |machine: &Rc<Machine>| match &*machine.state.borrow() {
            State::Running { is_ready: true, .. } => format!("n{} {}", machine.number, machine.standing.get()),
            State::Running { .. } => {
                format!("n{} takes no clients yet, and {}", machine.number, machine.standing.get())
            }
            _ => format!("n{} is down", machine.number),
        };
        Verdict::Liveness(Finding { evidence: self.members().iter().map(describe).collect(), ..finding })
    }

    /// All machines so far, also guests and those that were removed.
    pub fn machines(&self) -> Vec<Rc<Machine>> {
        self.machines.borrow().clone()
    }

    /// The machines whose nodes are in the cluster, or about to join it.
    pub fn members(&self) -> Vec<Rc<Machine>> {
        let is_member =
            |machine: &&Rc<Machine>| !machine.is_guest && !matches!(*machine.state.borrow(), State::Removed);
        self.machines.borrow().iter().filter(is_member).cloned().collect()
    }

    /// Kills all servers, and counts what their hardware has done.
    pub fn end(&self) {
        self.end_monitoring();
        self.record.close_story();
        if let Some(supervisor) = self.supervisor.get() {
            Handle::current().kill(supervisor.id());
        }
        let machines = self.machines.borrow();
        machines.iter().for_each(|machine| machine.kill());
        let counts = &mut *self.record.counts();
        counts.syncs = machines.iter().map(|machine| machine.disk.counters().syncs).sum();
        counts.messages = self.network.reads();
    }

    pub fn any_member(&self) -> Rc<Machine> {
        let members = self.members();
        Rc::clone(&members[self.below(members.len())])
    }

    /// A new machine with an empty disk.
    pub fn add_machine(&self, is_guest: bool) -> Rc<Machine> {
        let number = self.machines.borrow().len() as u8 + 1;
        let machine = Rc::new(Machine {
            number,
            disk: self.scenario.environment.new_disk(self.scenario.seed, number),
            node: Handle::current().create_node().ip(ip_of(number)).build(),
            port: Cell::new(7_000),
            state: RefCell::new(State::Down),
            id: Cell::new(None),
            store: Cell::new(self.scenario.store_of(number)),
            is_guest,
            is_odd: Cell::new(false),
            join: Join::default(),
            health: Health::default(),
            disk_clock: DiskClock::default(),
            disk_stalled: Hold::default(),
            jobs_held: Hold::default(),
            resources: Resources::default(),
            was_full: Cell::new(false),
            has_open_stage: Cell::new(false),
            power_losses: Cell::new(0),
            led_at: Cell::new(None),
            inspection: RefCell::default(),
            standing: Cell::default(),
            lives: Cell::new(0),
            record: Rc::clone(&self.record),
            settings: RefCell::default(),
            entropy: Dice::of([self.scenario.seed, 4, number.into(), 0]).into(),
        });
        if !self.scenario.has_wrong_clocks() {
            self.network.set_clock(ip_of(number), 0);
        }
        self.machines.borrow_mut().push(Rc::clone(&machine));
        machine
    }

    /// Starts a server, if the machine is down. It is given the present addresses of the other members to join.
    pub fn start(self: &Rc<Self>, machine: &Rc<Machine>) {
        let others = self.members().into_iter().filter(|other| other.number != machine.number);
        self.start_joining(machine, others.map(|other| other.peer_address().to_string()).collect());
    }

    pub fn start_joining(self: &Rc<Self>, machine: &Rc<Machine>, join: Vec<String>) {
        self.check_for_false_alarm(machine);
        if !matches!(*machine.state.borrow(), State::Down) {
            return;
        }
        machine.lives.update(|lives| lives + 1);
        machine.standing.take();
        self.record.event(Some(machine.number), What::Starts { life: machine.lives.get() });
        let (end, ended) = oneshot::channel();
        machine.state.replace(State::Running { end: Some(end), is_ready: false });
        machine.disk.restart();
        self.network.power_on(ip_of(machine.number));
        Handle::current().restart(machine.node.id());
        let node = Handle::current().get_node(machine.node.id()).expect("nodes of madsim stay");
        let (world, machine) = (Rc::clone(self), Rc::clone(machine));
        spawn_on(&node, async move {
            let earlier_errors = machine.disk_errors();
            let result = world.serve(&machine, join, ended).await;
            world.note_end(&machine, result, earlier_errors);
        });
    }

    fn restart_soon(self: &Rc<Self>, machine: &Rc<Machine>) {
        let supervisor = self.supervisor.get_or_init(|| Handle::current().create_node().build());
        let (world, machine) = (Rc::clone(self), Rc::clone(machine));
        spawn_on(supervisor, async move {
            sleep(Duration::from_millis(100 + world.below(500) as u64)).await;
            world.start(&machine);
        });
    }

    pub fn cut_power(&self, machine: &Machine) {
        machine.disk.call_off_crash();
        machine.disk.power_loss();
        machine.power_losses.update(|count| count + 1);
        self.network.power_off(ip_of(machine.number));
        machine.kill();
    }

    /// For a task of the machine. Never returns if the power has failed in a call of the disk, whose error need not end the node.
    pub async fn halt_without_power(&self, machine: &Machine) {
        if !machine.disk.is_running() {
            self.record.note(format!("n{} has lost its power", machine.number));
            self.cut_power(machine);
            std::future::pending::<()>().await;
        }
    }

    /// Looks at the disk, because a restart would repair the node and so hide the alarm.
    fn check_for_false_alarm(&self, machine: &Machine) {
        let is_alarm = |path: &String| {
            [ReplicaState::Disputed, ReplicaState::Outvoted].iter().any(|state| path.ends_with(state.name()))
        };
        if !machine.is_odd.get() && machine.disk.files().iter().any(|(path, _)| is_alarm(path)) {
            let message = format!("n{} has found that its data differ from those of its peers", machine.number);
            self.record.fail(self.violation(Verdict::Safety, "members", "differs", message));
        }
    }

    async fn serve(
        self: &Rc<Self>,
        machine: &Rc<Machine>,
        join: Vec<String>,
        ended: oneshot::Receiver<()>,
    ) -> Result<Ending, server::Error> {
        let (sql, peer) = (machine.sql_address(), machine.peer_address());
        machine.resources.reset(&machine.disk, self.scenario.open_files);
        let listen = async |address| machine.resources.listener(self.network.listen(address).await);
        let mut listeners = Listeners::default();
        listeners.clients.push(listen(sql).await);
        listeners.peers.push(listen(peer).await);
        listeners.peers.extend(super::password::control_socket(self, machine).await);
        // To bind a port takes time, which would change the runs of earlier traces.
        let has_metrics = self.scenario.trials.contains(&Trial::Overload);
        let metrics = if has_metrics { Some(listen(machine.metrics_address()).await) } else { None };
        let drift_percent = if self.scenario.has_wrong_clocks() { 10 } else { 1 };
        let pace_percent = 100 - drift_percent + self.below(2 * drift_percent + 1);
        let runtime = self.network.runtime(ip_of(machine.number), pace_percent as u32, machine.resources.clone());
        let files = machine.unlock().map_err(node::Error::from)?;
        let settings = self.settings(machine, join);
        machine.settings.replace(Some(settings.clone()));
        let observer = ProcessObserver::new(self, machine);
        let jobs = Jobs::new(self, machine);
        let process =
            Process::open_observed(runtime, files, settings, sql, Some(peer), &Plugins::default(), observer).await?;
        if let Some(listener) = metrics {
            process.metrics_port().open(listener);
        }
        let (ready, id) = oneshot::channel();
        let (world, announced) = (Rc::clone(self), Rc::clone(machine));
        madsim::task::spawn_local(async move { id.await.map(|id| world.note_ready(&announced, id)) });
        process.run(listeners, |job| jobs.start(job), ready, async { drop(ended.await) }).await
    }

    fn settings(&self, machine: &Machine, join: Vec<String>) -> SharedSettings {
        let mut settings = Settings::default();
        settings.data = format!("m{}", machine.number).into();
        // The guards against open ports read these two, and the listeners stand for ports that are safe.
        settings.peer_listen = Some(settings.listen);
        settings.join = join;
        settings.replace = machine.join.replaces.get().map(usize::from);
        settings.flush_entries = 1 + self.below(100);
        settings.raft_log_size = self.scenario.raft_log_size as usize;
        settings.peer_queue_size = self.scenario.peer_queue_size as usize;
        // What a link carries in 100 ms, as the manual advises.
        let carried = u64::from(self.scenario.window) * 100_000 / (u64::from(self.scenario.latency_us) + 4_000);
        settings.commit_part_size = settings.commit_part_size.min(carried.max(1) as usize);
        settings.retention = self.scenario.retention as usize;
        self.scenario.environment.apply_to(&mut settings);
        machine.store.get().apply_to(&mut settings);
        SharedSettings::new(settings)
    }

    fn note_ready(&self, machine: &Machine, id: u8) {
        self.record.note(format!("n{} is ready, with the id {id}", machine.number));
        if let State::Running { is_ready, .. } = &mut *machine.state.borrow_mut() {
            *is_ready = true;
        }
        machine.id.set(Some(id));
        let machines = self.machines.borrow();
        let mut holders =
            machines.iter().filter(|other| !other.is_guest && !other.is_odd.get() && other.id.get() == Some(id));
        self.record.compared("members", 1);
        if let (Some(first), Some(second)) = (holders.next(), holders.next()) {
            let message = format!("n{} and n{} are both node {id}", first.number, second.number);
            self.record.fail(self.violation(Verdict::Safety, "members", "shared-id", message));
        }
    }

    fn note_end(self: &Rc<Self>, machine: &Rc<Machine>, result: Result<Ending, server::Error>, earlier_errors: u64) {
        let number = machine.number;
        let state = match result {
            Ok(Ending::Removed) => {
                self.record.note(format!("n{number} ends, because it was removed"));
                State::Removed
            }
            Ok(_) => {
                self.record.note(format!("n{number} has ended"));
                State::Down
            }
            Err(server::Error::Panicked) if machine.resources.0.read().doom == Doom::Struck => {
                self.record.note(format!("n{number} ends, because a task has died"));
                State::Down
            }
            Err(error) => {
                self.record.note(format!("n{number} fails: {error}"));
                if machine.is_guest {
                    return machine.end(State::Refused(error));
                }
                let is_contradicted = machine.is_odd.get()
                    && matches!(
                        error,
                        server::Error::Node(node::Error::Forgot(_)) | server::Error::OtherCluster { .. }
                    );
                // A new node gives up if its cluster has no quorum for long.
                let has_given_up = matches!(error, server::Error::Join(_));
                if machine.disk_explains(&error, earlier_errors) {
                    self.restart_soon(machine);
                } else if machine.disk.is_running() && !is_contradicted && !has_given_up {
                    let message = format!("the server on n{number} has ended without a reason: {error}");
                    self.record.fail(self.violation(Verdict::Safety, "members", "ended", message));
                }
                State::Down
            }
        };
        if !machine.disk.is_running() {
            self.network.power_off(ip_of(number));
        }
        machine.end(state);
    }

    /// The operator's client for a machine.
    pub fn remote(&self, machine: &Machine) -> Remote {
        Remote::at(&machine.peer_address().to_string(), Arc::clone(&self.runtime))
    }

    /// `None` if the machine does not answer soon.
    pub async fn status(&self, machine: &Machine) -> Option<Status> {
        self.runtime.timeout(Duration::from_millis(200), self.remote(machine).status()).await?.ok()
    }

    /// The machine that some member takes for the leader.
    pub async fn leader(&self) -> Option<Rc<Machine>> {
        let leader = self.status(&self.any_member()).await?.leader?;
        self.members().into_iter().find(|machine| machine.id.get() == Some(leader))
    }

    /// Returns whether something comes true within so many seconds.
    pub async fn within(&self, seconds: u64, mut is_true: impl AsyncFnMut() -> bool) -> bool {
        let deadline = elapsed() + Duration::from_secs(seconds);
        while !is_true().await {
            if elapsed() >= deadline {
                return false;
            }
            sleep(Duration::from_millis(100)).await;
        }
        true
    }
}

/// Runs a task that is not `Send` on a node of madsim, which takes only tasks that are. So it waits in this thread until one of
/// those fetches it.
pub fn spawn_on(node: &NodeHandle, task: impl Future<Output = ()> + 'static) {
    type Waiting = BTreeMap<u64, Pin<Box<dyn Future<Output = ()>>>>;
    thread_local! {
        static WAITING: RefCell<Waiting> = RefCell::default();
    }
    let key = WAITING.with_borrow_mut(|waiting| {
        let key = waiting.keys().next_back().map_or(0, |last| last + 1);
        waiting.insert(key, Box::pin(task));
        key
    });
    node.spawn(async move {
        let task = WAITING.with_borrow_mut(|waiting| waiting.remove(&key));
        madsim::task::spawn_local(task.expect("each task is fetched once"));
    });
}
