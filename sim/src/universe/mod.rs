//! A universe: one simulated run of a scenario, with its nodes, clients, network, disks and clocks.
//!
//! A universe runs on one thread in virtual time. Its clients and the processes of its nodes are tasks. All tasks
//! share the state in [`Universe`], and report each event to [`Universe::record`]. The nodes and the clients
//! themselves are in [`orrery`].

mod account;
mod branch;
mod camera;
mod clients;
mod committed;
mod damage;
mod directed;
mod direction;
mod episode;
mod excuse;
mod links;
mod lives;
mod observe;
mod operator;
pub(crate) mod orrery;
mod pace;
mod phases;
mod process;
mod record;
mod reigns;
mod rest;
mod schedule;
mod standstill;
mod traffic;
mod translate;
mod trigger;
pub(crate) mod turn;
mod visitors;
mod world;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};

use checkers::raft::Monitor;
use checkers::timestamps::Stamp;
use engine::mvcc::Era;
use rand_core::Rng as _;
use scenarios::file::Logged;
use scenarios::streams::stream;
use scenarios::{BEGINNING_MS, Scenario};
use sim_core::branch::PendingBranch;
use sim_core::directed::Director;
use sim_core::signal::{self, Signal};
use sim_core::tasks;

use crate::hardware::clock::NodeClock;
use crate::hardware::draw::Dice;
use crate::hardware::network::Network;
use crate::run::digest::Digest;
use crate::run::story::Moment;
use crate::run::verdict::Finding;
use camera::Camera;
use clients::Clients;
use committed::Committed;
use episode::Episodes;
use operator::Operator;
pub use orrery::Packet;
use orrery::{Orrery, OrreryNode};
use record::Occurrence;
use reigns::Reigns;
use schedule::Timeline;
use sim_core::event::Event;
use traffic::Mailbox;
use trigger::Triggers;
use visitors::Visitors;

pub(crate) use branch::branched;
pub(crate) use direction::Direction;
pub use lives::{Death, Slot};
pub(crate) use phases::{FINAL_CLIENT, run_directed};
pub(crate) use phases::{Played, wreck};
pub use sim_core::tasks::here;
pub(crate) use tasks::now_ns;

/// The simulator's own clients have the id 0, or one from here on.
pub(crate) const FIRST_OWN_CLIENT: u32 = 9_000;

/// The state that all tasks of a run share. The tasks run on one thread, so cells are enough.
pub struct Universe {
    pub scenario: Rc<Scenario>,
    pub network: RefCell<Network<Packet>>,
    pub system: Orrery,
    /// By id - 1.
    nodes: Vec<Slot>,
    /// By id - 1: the last process of each node, which its task owns.
    processes: Vec<RefCell<Weak<RefCell<OrreryNode>>>>,
    committed: Committed,
    clients: Clients,
    visitors: Visitors,
    /// The source of the new random choices, once the run has become a branch.
    branch: RefCell<Option<Dice>>,
    /// The branch that the scenario itself asks for.
    pending_branch: PendingBranch,
    director: Director,
    /// When the timeline next looks for a directed fault that is due.
    directed_ns: Cell<Option<u64>>,
    /// The quorum until the members change.
    quorum: usize,
    /// By client id.
    mailboxes: RefCell<BTreeMap<u32, Mailbox>>,
    /// Wakes the task that delivers messages when the next arrival has changed.
    sent: Signal,
    digest: RefCell<Digest>,
    /// The node whose code runs now, if any. After a panic, this tells where it happened.
    acting: Cell<Option<u8>>,
    /// The time of the last event in the digest.
    last_ns: Cell<u64>,
    monitor: RefCell<Monitor>,
    /// The first violation that was found during the run.
    violation: RefCell<Option<Finding>>,
    /// Wakes the current phase when a violation was found or a client is done.
    found: Signal,
    timeline: Timeline,
    triggers: Triggers,
    episodes: Episodes,
    reigns: Reigns,
    operator: Operator,
    bad_links: RefCell<Vec<links::BadLinks>>,
    /// The terms that had a leader.
    leaders: RefCell<BTreeSet<u64>>,
    /// Starts, stops, pauses and elections, in order.
    story: RefCell<Vec<Moment>>,
    /// The begin and end of each scheduled fault, in nanoseconds.
    troubles: RefCell<Vec<(u64, u64)>>,
    /// When the faults stopped. `None` while they go on.
    peace: Cell<Option<u64>>,
    /// Whether faults had destroyed the data of a quorum when they stopped. Such a cluster need not answer any more.
    is_destroyed: Cell<bool>,
    /// The log index at which the tables had their initial rows. `None` until then.
    filled: Cell<Option<u64>>,
    /// Hashes of the abstract states that the cluster was in. `None` if nobody asked for them.
    states: RefCell<Option<BTreeSet<u64>>>,
    /// By node id - 1: its role, term, last log index and commit index when it was last observed.
    nature: RefCell<Vec<[u64; 4]>>,
    /// Whether there is a camera. Most universes have none, and ask for it at each event.
    filmed: bool,
    /// Whether nodes are told the time.
    timed: bool,
    /// The times of commits, if nodes are told the time.
    pub stamps: RefCell<Vec<Stamp>>,
    /// By the index of their entries. After a clock was set back, the times of commits are ahead of those that clients name.
    eras: RefCell<BTreeMap<u64, Era>>,
    /// `None` if the run is not filmed.
    camera: RefCell<Option<Camera>>,
    /// How often each kind of fault happened.
    pub faults: RefCell<BTreeMap<&'static str, u64>>,
}

/// What is left of a universe after a panic.
#[derive(Default)]
struct Rescued {
    /// How many events had happened.
    events: u64,
    /// The time of the last one, in nanoseconds.
    last_ns: u64,
    /// The node that panicked, if it was one.
    node: Option<u8>,
    film: Vec<Event>,
    steps: Vec<u64>,
    log: Vec<Logged>,
}

thread_local! {
    /// The universe of this thread, for those who have no reference to it, such as a restart or what examines a panic.
    static UNIVERSE: RefCell<Option<Rc<Universe>>> = const { RefCell::new(None) };
}

impl Universe {
    /// Creates the universe of this thread and starts its nodes.
    fn begin(scenario: Rc<Scenario>, watch: Watch) -> Rc<Self> {
        let seed = scenario.seed;
        let system = Orrery::new(Rc::clone(&scenario));
        let nodes = (1..=scenario.nodes)
            .map(|id| {
                let clock = scenario.clocks[usize::from(id) - 1];
                let is_new = scenario.joiners().contains(&id);
                let format =
                    |disk: &_| if is_new { system.format_joining(id, disk) } else { system.format_founder(id, disk) };
                let slot =
                    Slot::new(translate::disk(&scenario, id, format), NodeClock::new(clock.skew_us, clock.drift_ppm));
                slot.new.set(is_new);
                slot
            })
            .collect();
        let mut network = translate::network(&scenario);
        if watch.decisions {
            network.keep_decisions();
        }
        // The camera sees what the nodes do, so a detailed log needs it too.
        let filmed = watch.film || camera::is_logged();
        let universe = Rc::new(Self {
            network: RefCell::new(network),
            system,
            nodes,
            processes: (0..scenario.nodes).map(|_| RefCell::default()).collect(),
            committed: Committed::new(&scenario, filmed),
            visitors: Visitors::default(),
            branch: RefCell::default(),
            pending_branch: PendingBranch::new(scenario.branch, seed),
            director: Director::new(&scenario.directions),
            directed_ns: Cell::new(None),
            quorum: (usize::from(scenario.nodes) - scenario.joiners().len()) / 2 + 1,
            mailboxes: RefCell::default(),
            sent: Signal::default(),
            digest: RefCell::new(Digest::new()),
            acting: Cell::new(None),
            last_ns: Cell::new(0),
            monitor: RefCell::new(Monitor::new(usize::from(scenario.nodes) + 1)),
            violation: RefCell::default(),
            found: Signal::default(),
            timeline: Timeline::default(),
            triggers: Triggers::default(),
            // Each part has its own random stream, so a change to one leaves the choices of the others unchanged.
            episodes: Episodes::new(stream(seed, "episodes", 0).next_u64()),
            reigns: Reigns::new(stream(seed, "reigns", 0).next_u64()),
            operator: Operator::new(&scenario),
            bad_links: RefCell::default(),
            leaders: RefCell::default(),
            story: RefCell::default(),
            troubles: RefCell::default(),
            clients: Clients::default(),
            peace: Cell::new(None),
            is_destroyed: Cell::new(false),
            filled: Cell::new(None),
            states: RefCell::new(watch.states.then(BTreeSet::new)),
            nature: RefCell::new(vec![[0; 4]; usize::from(scenario.nodes)]),
            filmed,
            timed: scenario.needs_time(),
            stamps: RefCell::default(),
            eras: RefCell::default(),
            camera: RefCell::new(filmed.then(|| Camera::new(scenario.nodes, scenario.engine.locks))),
            faults: RefCell::default(),
            scenario,
        });
        UNIVERSE.set(Some(Rc::clone(&universe)));
        if universe.scenario.starts_with_files() {
            universe.observe_earlier_files();
        }
        for id in 1..=universe.scenario.nodes {
            Rc::clone(&universe).start(id);
        }
        universe
    }

    /// Forgets the universe of this thread, whose tasks have ended.
    fn end() {
        let universe = UNIVERSE.take().expect("a universe ends once");
        assert_eq!(Rc::strong_count(&universe), 1, "all tasks of a universe end with it");
    }

    /// Starts a process of a node. One that still runs is killed.
    fn start(self: Rc<Self>, id: u8) {
        tasks::kill_all(id);
        tasks::spawn(id, process::live(self, id));
    }

    /// What is left of this thread's universe after a panic.
    fn rescue() -> Option<Rescued> {
        UNIVERSE.with(|universe| {
            // The panic may have left any cell borrowed. What cannot be borrowed is left out.
            let universe = universe.try_borrow().ok()?;
            let universe = universe.as_ref()?;
            let events = universe.digest.try_borrow().map_or(0, |digest| digest.events());
            let (last_ns, node) = (universe.last_ns.get(), universe.acting.get());
            let camera = universe.camera.try_borrow_mut().ok().and_then(|mut camera| camera.take());
            let (film, steps) = camera.map(|camera| camera.into_last_events(events, last_ns, node)).unwrap_or_default();
            let log = universe.committed.log.try_borrow().map(|log| log.clone()).unwrap_or_default();
            Some(Rescued { events, last_ns, node, film, steps, log })
        })
    }

    fn current() -> Rc<Self> {
        UNIVERSE.with_borrow(|universe| universe.clone().expect("a process runs in a universe"))
    }

    /// Ids start at 1.
    pub fn node(&self, id: u8) -> &Slot {
        &self.nodes[usize::from(id) - 1]
    }

    /// Records a violation. Only the first one counts, because later ones are often its consequences.
    fn report(&self, checker: &str, anomaly: &str, message: String, evidence: Vec<String>, node: Option<u8>) {
        let mut violation = self.violation.borrow_mut();
        if violation.is_none() {
            self.record(&Occurrence::Violation { node, text: &message });
            *violation = Some(Finding { node, ..self.finding(checker, anomaly, message, evidence) });
            self.found.notify();
        }
    }

    /// The time by a node's clock, in milliseconds since 1970. `None` if the workload never reads the past by time:
    /// then nodes get no time, and commits have none.
    pub fn time_of(&self, id: u8) -> Option<u64> {
        self.timed.then(|| BEGINNING_MS + self.clock(id).local(now_ns()) / 1_000_000)
    }

    /// The era of the clock at a position of the log.
    pub fn era_at(&self, position: u64) -> Era {
        self.eras.borrow().range(..=position).next_back().map_or_else(Era::default, |(_, era)| *era)
    }

    pub fn clock(&self, id: u8) -> NodeClock {
        self.node(id).clock.get()
    }
}

/// What a run keeps besides its report.
#[derive(Clone, Copy, Debug, Default)]
pub struct Watch {
    /// Keep every event.
    pub film: bool,
    /// Keep the faults that random choices led to, as fates.
    pub decisions: bool,
    /// Keep hashes of the abstract states of the cluster.
    pub states: bool,
}
