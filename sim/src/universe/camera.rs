//! The camera films a run: it keeps each event as data for people. Only runs that were asked for are filmed,
//! and those with a detailed log, which shows the events as they are filmed.

use std::collections::BTreeMap;

use scenarios::{MessageKind, knobs};

use super::orrery::{OrreryNode, OrreryWitness, Packet};
use super::turn::{Input, Output, Role, Status};
use super::{Universe, tasks};
use crate::hardware::network::{Address, Delivery, Partition, Sent, Shape};
use sim_core::event::{Event, What};

pub struct Camera {
    events: Vec<Event>,
    /// For each event: the [step](tasks::steps) in which it happened.
    steps: Vec<u64>,
    /// Messages that have not arrived yet: from the message's number on the network to its index in `events`.
    flying: BTreeMap<u64, usize>,
    /// The indexes in `events` of faults that last for a while.
    lasting: Vec<usize>,
    /// The faults that keep a node down: the node, the place of the event, and the time of the planned start.
    downtimes: Vec<(u8, usize, u64)>,
    /// By node id: the last filmed state of the log.
    logs: Vec<[u64; 4]>,
    /// By node id: the last filmed role and term.
    roles: Vec<(&'static str, u64)>,
    /// How often each probe had been passed when `film_probes` was last called.
    probes: BTreeMap<&'static str, u64>,
    witness: OrreryWitness,
}

impl Camera {
    pub fn new(nodes: u8, has_locks: bool) -> Self {
        // Nodes are numbered from 1.
        let places = usize::from(nodes) + 1;
        Self {
            events: Vec::new(),
            steps: Vec::new(),
            flying: BTreeMap::new(),
            lasting: Vec::new(),
            downtimes: Vec::new(),
            logs: vec![[0; 4]; places],
            roles: vec![("", 0); places],
            probes: BTreeMap::new(),
            witness: without_traces(|| OrreryWitness::new(nodes, has_locks)),
        }
    }

    /// The events, and the step of each.
    pub fn into_events(self) -> (Vec<Event>, Vec<u64>) {
        (self.events, self.steps)
    }

    /// The events of a run that ends with a panic. The step that panicked has passed probes that are not on the film
    /// yet. They are added as events of this number and node, and not before `at_ns`.
    pub fn into_last_events(mut self, n: u64, at_ns: u64, node: Option<u8>) -> (Vec<Event>, Vec<u64>) {
        // Some events are only on the film, and can be later than the last one that was counted.
        let at_ns = self.events.last().map_or(at_ns, |last| last.at_ns.max(at_ns));
        for (name, count) in self.passed_probes() {
            self.events.push(Event { n, at_ns, node, what: What::Probe { name: name.to_string(), count } });
        }
        self.into_events()
    }

    /// The probes that were passed since the last call, with their counts.
    fn passed_probes(&mut self) -> Vec<(&'static str, u64)> {
        let news = |&(name, count): &(&'static str, u64)| self.probes.insert(name, count) != Some(count);
        // That a step check has run tells nothing about the run.
        let is_event = |(name, _): &(&str, u64)| !name.starts_with(engine::check::PREFIX);
        engine::probe::counts().into_iter().filter(is_event).filter(news).collect()
    }
}

/// A witness runs code of the engine, and the filmed run must not go another way for that. So its passes do not count for the step
/// checks that run only now and then, and its scans tell no store where it has runs of deleted keys.
fn without_traces<T>(observe: impl FnOnce() -> T) -> T {
    knobs::with(&[(knobs::SKIP_CHECKS, 1), ("mvcc.vacant_run", u32::MAX as usize)], observe)
}

/// The target of the log's lines about what the nodes do. It is below `engine`, so `RUST_LOG=engine=debug` selects it.
const STEPS: &str = "engine::steps";

/// Whether the log shows the events of the film.
pub fn is_logged() -> bool {
    tracing::enabled!(target: STEPS, tracing::Level::DEBUG)
}

fn log(node: Option<u8>, what: &What) {
    let of_client = |kind: &str| [MessageKind::Request, MessageKind::Reply].iter().any(|of| of.to_string() == kind);
    match what {
        What::Message { kind, .. } if of_client(kind) => tracing::debug!(target: STEPS, node, "{what}"),
        What::Message { .. } | What::Arrives { .. } | What::Log { .. } => {
            tracing::trace!(target: STEPS, node, "{what}");
        }
        What::Role { .. } | What::Entry { .. } | What::Applies { .. } | What::Probe { .. } | What::Mistake { .. } => {
            tracing::debug!(target: STEPS, node, "{what}");
        }
        // `Universe::record` logs the rare events.
        _ => {}
    }
}

impl Universe {
    pub fn is_filmed(&self) -> bool {
        self.filmed
    }

    /// Adds an event to the film, if there is one.
    pub fn film(&self, node: Option<u8>, what: What) {
        if let Some(camera) = &mut *self.camera.borrow_mut() {
            if is_logged() {
                log(node, &what);
            }
            if matches!(what, What::Fault { until_ns: Some(_), .. }) {
                camera.lasting.push(camera.events.len());
            }
            camera.steps.push(tasks::steps());
            camera.events.push(Event { n: self.digest.borrow().events(), at_ns: tasks::now_ns(), node, what });
        }
    }

    /// Films what the witness says about a node.
    fn film_witness(&self, node: u8, say: impl FnOnce(&mut OrreryWitness) -> Vec<What>) {
        if !self.filmed {
            return;
        }
        // The borrow must end before `film`, which needs the camera too.
        let said = self.camera.borrow_mut().as_mut().map(|camera| without_traces(|| say(&mut camera.witness)));
        for what in said.unwrap_or_default() {
            self.film(Some(node), what);
        }
    }

    /// Films that lasting faults end early: all of them, or only those that cut links.
    pub fn film_peace(&self, cuts_only: bool) {
        if let Some(camera) = &mut *self.camera.borrow_mut() {
            let now = tasks::now_ns();
            // A fault is one event with its end, so that event changes.
            for place in &camera.lasting {
                if let What::Fault { kind, until_ns: Some(until), cut, .. } = &mut camera.events[*place].what
                    && (!cuts_only || !cut.is_empty() || kind == "swizzle")
                {
                    *until = now.min(*until);
                }
            }
        }
    }

    /// How many events were filmed so far.
    pub(super) fn filmed(&self) -> usize {
        self.camera.borrow().as_ref().map_or(0, |camera| camera.events.len())
    }

    /// The fault at this place of the film has not struck after all, so it must not be drawn as one.
    pub(super) fn film_held_back(&self, place: usize) {
        if let Some(camera) = &mut *self.camera.borrow_mut()
            && let Some(event) = camera.events.get_mut(place)
            && let What::Fault { text, .. } = &event.what
        {
            event.what = What::note(format!("not done: {text}"));
        }
    }

    /// The last filmed fault keeps a node down for this long, unless another fault starts the node earlier.
    pub(super) fn film_downtime(&self, node: u8, down_us: u64) {
        if let Some(camera) = &mut *self.camera.borrow_mut()
            && let Some(&place) = camera.lasting.last()
        {
            camera.downtimes.push((node, place, tasks::now_ns() + down_us * 1_000));
        }
    }

    /// A process starts. Its role and log are unknown until it has recovered.
    pub fn film_life(&self, node: u8) {
        if let Some(camera) = &mut *self.camera.borrow_mut() {
            let place = usize::from(node);
            (camera.roles[place], camera.logs[place]) = (("", 0), [0; 4]);
            camera.witness.begins(node);
            let now = tasks::now_ns();
            for (_, fault, planned_ns) in camera.downtimes.extract_if(.., |(down, ..)| *down == node) {
                if let What::Fault { until_ns: Some(until), .. } = &mut camera.events[fault].what
                    && now < planned_ns
                {
                    *until = now.min(*until);
                }
            }
        }
    }

    /// A node has recovered from its disk.
    pub fn film_opened(&self, id: u8, node: &OrreryNode) {
        self.film_witness(id, |witness| witness.opened(node, self.node(id)));
    }

    /// The monitor has found that a node breaks a rule.
    pub fn film_breach(&self, node: u8, anomaly: &str, message: &str) {
        self.film_witness(node, |witness| witness.accuses(node, anomaly, message));
    }

    /// A node is about to take an input.
    pub fn film_input(&self, node: &OrreryNode, input: &Input) {
        if !self.filmed {
            return;
        }
        if let Some(camera) = &mut *self.camera.borrow_mut() {
            camera.witness.takes(node, input);
        }
    }

    /// A node is about to write what must be durable.
    pub fn film_write(&self, id: u8, node: &OrreryNode) {
        self.film_witness(id, |witness| witness.writes(node));
    }

    /// A node has ended a turn.
    pub fn film_turn(&self, id: u8, node: &OrreryNode, output: &Output) {
        self.film_witness(id, |witness| witness.turns(node, output, self.node(id)));
    }

    /// A node has applied the log entries of `output`.
    pub fn film_applied(&self, id: u8, node: &OrreryNode, output: &Output) {
        self.film_witness(id, |witness| witness.applies(node, output, self.node(id)));
    }

    /// A node has taken all inputs that had arrived, and has sent all its packets.
    pub fn film_rest(&self, id: u8) {
        if let Some(camera) = &mut *self.camera.borrow_mut() {
            camera.witness.rests(id);
        }
    }

    /// The content of a packet in words. Films the mistakes in it at once. Empty if the run is not filmed.
    pub fn packet_words(&self, from: Address, packet: &Packet) -> String {
        let mut text = String::new();
        let (id, slot) = match from {
            Address::Node(id) => (id, Some(self.node(id))),
            Address::Client(_) => (0, None),
        };
        self.film_witness(id, |witness| {
            let (said, mistakes) = witness.sends(from, packet, slot);
            text = said;
            mistakes
        });
        text
    }

    /// Remembers that the last event is a message on its way, because its fate is known only when it arrives.
    pub fn film_flight(&self, sent: Sent) {
        if !self.filmed {
            return;
        }
        if let (Sent::Due { number, .. }, Some(camera)) = (sent, &mut *self.camera.borrow_mut()) {
            camera.flying.insert(number, camera.events.len() - 1);
        }
    }

    /// A message has arrived, or a partition has blocked it on the way.
    pub fn film_arrival(&self, delivery: &Delivery<Packet>, blocked: Option<Shape>) {
        let mut camera = self.camera.borrow_mut();
        let Some(camera) = &mut *camera else { return };
        let Delivery { to, message, number, .. } = delivery;
        let up = match *to {
            Address::Node(id) => self.node(id).up.get(),
            Address::Client(_) => true,
        };
        if let Some(place) = camera.flying.remove(number)
            && let What::Message { fate, .. } = &mut camera.events[place].what
        {
            *fate = match blocked {
                Some(shape) => format!("cut off ({})", shape.name()),
                None if up => "delivered".to_string(),
                None => "node down".to_string(),
            };
        }
        if blocked.is_none() {
            camera.witness.arrives(*to, message, up);
        }
    }

    /// Films the role and the log of a node if they have changed.
    pub fn film_status(&self, node: u8, status: &Status) {
        let role = match status.role {
            _ if status.recovering => "recovering",
            Role::Follower { .. } => "follower",
            Role::PreCandidate => "pre-candidate",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
        };
        let &Status { last, commit, applied, term, .. } = status;
        let log = [last, commit, applied, term];
        let place = usize::from(node);
        let (new_role, new_log) = match &mut *self.camera.borrow_mut() {
            Some(camera) => (
                std::mem::replace(&mut camera.roles[place], (role, term)) != (role, term),
                std::mem::replace(&mut camera.logs[place], log) != log,
            ),
            None => return,
        };
        if new_role {
            self.film(Some(node), What::Role { role: role.to_string(), term });
        }
        if new_log {
            self.film(Some(node), What::Log { last, commit, applied, term });
        }
    }

    /// Films the probes that were passed since the last call, as those of `node`. So this must be called both before
    /// and after code that passes probes for one node.
    pub fn film_probes(&self, node: Option<u8>) {
        if !self.filmed {
            return;
        }
        let passed = match &mut *self.camera.borrow_mut() {
            Some(camera) => camera.passed_probes(),
            None => return,
        };
        for (name, count) in passed {
            self.film(node, What::Probe { name: name.to_string(), count });
        }
    }

    /// The links that a partition cuts between the nodes and clients of this universe.
    pub fn links_of(&self, partition: &Partition) -> Vec<(String, String)> {
        let nodes = (1..=self.scenario.nodes).map(Address::Node);
        let ends: Vec<Address> = nodes.chain(self.scenario.clients.iter().map(|c| Address::Client(c.id))).collect();
        let mut cut = Vec::new();
        for &from in &ends {
            for &to in &ends {
                let client = |end| matches!(end, Address::Client(_));
                // Clients never talk to each other.
                if from != to && !(client(from) && client(to)) && partition.blocks(from, to) {
                    cut.push((from.to_string(), to.to_string()));
                }
            }
        }
        cut
    }
}
