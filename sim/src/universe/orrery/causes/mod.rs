//! The checker `causes`: every error that a node gives needs a cause.
//!
//! A database that aborts each transaction, or drops each session, gives no wrong answer. So workloads cannot tell a real
//! conflict from an invented one, and accept both. This checker looks for the cause of each such error at the step that gives it.
//! It watches the nodes and not the clients, so it covers each workload and each kind of client.
//!
//! It takes no reason from the engine. It has three simple models, which it feeds with the log, the replies and the
//! [journal](engine::node::journal) of each node:
//!
//! | model | what it follows | what it finds |
//! | --- | --- | --- |
//! | [`history`] | the committed entries | a conflict that did not happen, or one that validation has missed |
//! | [`table`] | the requests to a leader's lock table | a deadlock without a cycle, a grant out of turn |
//! | [`gateway`] | the sessions of a node | a session that ends without a reason, a wait that ends too early or too late |
//!
//! [`errors`] has the causes of each SQLSTATE. [`waits`] tells what the requests wait for if a run makes no progress.

mod errors;
mod gateway;
mod history;
mod table;
#[cfg(test)]
mod tests;
mod waits;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use checkers::{OperationRef, Violation};
use engine::node::journal::Event;
use engine::node::protocol::{ClientId, Reply};
use engine::node::{Config, Node, Ready};
use engine::raft::NodeId;
use engine::sql::ParsedStatements;
use scenarios::Scenario;

use crate::hardware::disk::SimDisk;
use crate::universe::now_ns;
use gateway::Gateway;
use history::History;
use table::{LockRecord, Table};

/// A node, and the seed of one of its processes. A killed process can be dropped after the next one has begun.
type Life = (NodeId, u64);

/// What the checker knows of a universe.
pub struct Causes {
    cluster: Cluster,
    /// The nodes that run.
    processes: BTreeMap<Life, Process>,
}

/// What outlives the processes of nodes.
struct Cluster {
    scenario: Rc<Scenario>,
    parsed: Arc<ParsedStatements>,
    history: History,
    locks: LockRecord,
    has_wrong_clock: bool,
}

struct Process {
    gateway: Gateway,
    /// The lock table of the node's present term. It is empty unless the node leads.
    table: Table,
}

/// A rule that was broken.
#[derive(Debug)]
struct Breach {
    anomaly: &'static str,
    /// The client whose present operation is concerned.
    client: Option<ClientId>,
    message: String,
}

impl Breach {
    fn new(anomaly: &'static str, client: ClientId, message: String) -> Self {
        Self { anomaly, client: Some(client), message }
    }
}

impl Causes {
    pub fn new(scenario: Rc<Scenario>, parsed: Arc<ParsedStatements>) -> Self {
        let mut history = History::new(scenario.nodes, scenario.engine.retention, scenario.engine.outcome_retention)
            .without(&scenario.joiners());
        history.has_other_limits =
            scenario.engine.upkeep.is_some_and(|it| it.history_ms.or(it.history_bytes).is_some());
        // Stored directories bring the time of the machine that wrote them.
        let has_wrong_clock = scenario.starts_with_files()
            || scenario.clocks.iter().any(|clock| clock.skew_us != 0 || clock.drift_ppm != 0);
        Self {
            cluster: Cluster { scenario, parsed, history, locks: LockRecord::default(), has_wrong_clock },
            processes: BTreeMap::new(),
        }
    }

    pub fn note_clock_jump(&mut self) {
        self.cluster.has_wrong_clock = true;
    }
}

/// Shows one process of a node to the checker.
pub struct Watch {
    causes: Rc<RefCell<Causes>>,
    life: Life,
    /// A buffer for the journal.
    events: Vec<Event>,
    /// How many replies of this turn were judged.
    judged: usize,
    /// Whether this turn had a tick, an event of the journal or a reply.
    has_news: bool,
    /// The first violation.
    found: Option<Violation>,
}

impl Watch {
    pub fn new(causes: &Rc<RefCell<Causes>>, node: &mut Node, config: &Config, seed: u64, disk: &SimDisk) -> Self {
        let mut events = Vec::new();
        node.take_events(&mut events);
        let mut gateway = Gateway::new(config.gateway.clone(), disk.clone());
        // The node has measured its space while it opened, and the disk may have room again before its first input.
        gateway.begin_step(0);
        let Causes { cluster, processes } = &mut *causes.borrow_mut();
        cluster.history.begin_after(node.raft().last_index(), cluster.scenario.application().is_some());
        if config.version == engine::node::NEXT_VERSION {
            cluster.history.upgraded.insert(config.id);
        }
        let life = (config.id, seed);
        processes.insert(life, Process { gateway, table: Table::new(0, config.gateway.resend_ticks) });
        Self { causes: Rc::clone(causes), life, events, judged: 0, has_news: false, found: None }
    }

    /// The node has taken an input.
    pub fn stepped(&mut self, node: &mut Node, was_tick: bool) {
        node.take_events(&mut self.events);
        let result = self.follow(node, node.pending_replies(), u64::from(was_tick));
        self.note(result);
    }

    /// The node is about to take a signal about the disk of a peer.
    pub fn hears_of_space(&self, peer: u8, is_limited: bool) {
        let mut causes = self.causes.borrow_mut();
        let peers = &mut causes.process(self.life).1.gateway.limited_peers;
        _ = if is_limited { peers.insert(peer) } else { peers.remove(&peer) };
    }

    /// The node has ended a turn.
    pub fn turned(&mut self, node: &mut Node, ready: &Ready) {
        node.take_events(&mut self.events);
        let result = self.follow(node, &ready.replies, 0);
        self.judged = 0;
        let decided = self.causes.borrow_mut().cluster.history.compare(&ready.applied);
        // A wrong decision explains the reply that reports it.
        self.note(decided.and(result));
        // Most turns only pass heartbeats, which change nothing that a statement waits for.
        if std::mem::take(&mut self.has_news) || !ready.applied.is_empty() {
            let waits = self.causes.borrow_mut().process(self.life).1.gateway.check_waits(node);
            self.note(waits);
        }
    }

    /// The sessions, each with its statement that has no answer yet.
    pub fn statements(&self) -> Vec<(ClientId, Option<String>)> {
        let sessions = &self.causes.borrow().processes[&self.life].gateway.sessions;
        sessions
            .iter()
            .map(|(&client, session)| (client, session.statement.as_ref().map(|it| it.sql.to_string())))
            .collect()
    }

    pub fn check(&self) -> Result<(), Violation> {
        self.found.clone().map_or(Ok(()), Err)
    }

    /// Passes on what the node has done since the last call. `replies` are all of this turn so far.
    fn follow(&mut self, node: &Node, replies: &[Arc<Reply>], ticks: u64) -> Result<(), Breach> {
        let mut causes = self.causes.borrow_mut();
        let (cluster, Process { gateway, table }) = causes.process(self.life);
        let new_replies = &replies[std::mem::replace(&mut self.judged, replies.len())..];
        self.has_news |= ticks > 0 || !self.events.is_empty() || !new_replies.is_empty();
        gateway.begin_step(ticks);
        table.begin_step(node.raft().term(), gateway.ticks);
        // The events come first, because they tell where the new entries come from.
        for event in self.events.drain(..) {
            match event {
                Event::Gateway(event) => gateway.take(event, node, cluster)?,
                Event::Table(event) => table.take(event, &mut cluster.locks)?,
            }
        }
        cluster.history.follow(node.raft(), node.machine().applied(), &cluster.locks)?;
        gateway.check_readers(node, cluster)?;
        new_replies.iter().try_for_each(|reply| gateway.judge(reply, node, cluster))
    }

    fn note(&mut self, result: Result<(), Breach>) {
        let Err(Breach { anomaly, client, message }) = result else { return };
        self.found.get_or_insert_with(|| Violation {
            checker: "causes",
            anomaly: anomaly.to_owned(),
            message,
            evidence: Vec::new(),
            at: None,
            operations: client.map(|client| OperationRef::Call { client, at: now_ns() }).into_iter().collect(),
        });
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        // After a panic of the checker, it may still be borrowed.
        if let Ok(mut causes) = self.causes.try_borrow_mut() {
            causes.processes.remove(&self.life);
        }
    }
}

impl Causes {
    fn process(&mut self, life: Life) -> (&mut Cluster, &mut Process) {
        (&mut self.cluster, self.processes.get_mut(&life).expect("a node that takes a step runs"))
    }
}
