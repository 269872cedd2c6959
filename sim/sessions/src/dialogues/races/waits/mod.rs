//! Races in which sessions really wait: the same tables and statements, with explicit locks, on one or three nodes in memory.
//!
//! A node never blocks its thread, so a request can stay without an answer while other sessions go on. After each request the
//! cluster runs until it is at rest. A fault can begin after any message of a request, and lasts for a few turns.
//!
//! The model does not predict who goes first. It keeps the state after each commit, and judges each answer at the snapshot that
//! the answer names (`results`), each error by its cause (`errors`), and the lock table at rest (`audit`).

mod audit;
mod clients;
mod cluster;
mod command;
mod errors;
mod loads;
mod network;
mod renewals;
mod results;
mod session;

use std::collections::BTreeMap;
use std::fmt::Debug;

use engine::mvcc::{Isolation, Version};
use engine::node::GatewayOptions;
use engine::node::protocol::ClientId;
use engine::raft::{NodeId, Term};
use engine::sql::Locking;
use engine::sql::types::Dialect;

use self::cluster::Cluster;
use self::command::{KINDS, Kind, Lock};
use self::session::Session;
use super::schema::Schema;
use super::state::State;
use crate::dialogues::direct;
use crate::dialogues::direct::Knobs;
use crate::said::Wrong;
use crate::scene::Scene;
use sim_harness::swarm::Swarm;

const TURNS_PER_STEP: usize = 40;
/// Each round has a new cluster, and its own mix of statements and faults.
const TURNS_PER_ROUND: usize = 200;

const RESEND_TICKS: u64 = 4;
const TIMEOUT_TICKS: u64 = 5;
const TICK_MS: u64 = 1_000;

const KNOBS: [(&str, &[usize]); 4] = [
    ("locks.unindexed", &[0, 3, 24]),
    ("locks.busy_neighbours", &[0, 1, 256]),
    ("locks.memory", &[1 << 20]),
    ("check.skip", &[0, 1, 1, 1, 1]),
];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Network {
    Calm,
    /// Messages are held, but no time has passed since. So nobody may lose a lock.
    Delayed,
    Faulty,
}

#[derive(Debug, Default)]
struct Committed {
    client: ClientId,
    position: Version,
    term: Term,
    state: State,
    /// Those of its session.
    locks: Vec<Lock>,
}

struct Round<'s> {
    scene: &'s mut Scene,
    cluster: Cluster,
    network: Network,
    schema: Schema,
    kinds: Swarm<Kind>,
    changes_schema: bool,
    /// Whether all sessions have `implicit_locks = on`.
    all_lock: bool,
    may_escalate: bool,
    /// Whether faults go beyond delays.
    loses_locks: bool,
    idle_ticks: u64,
    history: Vec<Committed>,
    sessions: BTreeMap<ClientId, Session>,
    /// Their last requests may still commit.
    closed: BTreeMap<ClientId, Session>,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let turns = usize::from(steps) * TURNS_PER_STEP;
    for first in (0..turns).step_by(TURNS_PER_ROUND) {
        play_round(scene, Play::Race { turns: TURNS_PER_ROUND.min(turns - first) })?;
    }
    if scene.one_in(2) { play_round(scene, Play::Loads) } else { Ok(()) }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Play {
    Race { turns: usize },
    Loads,
}

fn play_round(scene: &mut Scene, play: Play) -> Result<(), Wrong> {
    scene.begin_group();
    let may_escalate = play != Play::Loads && scene.one_in(5);
    let _knobs = Knobs::draw(scene, &KNOBS);
    let _escalation = Knobs::draw(scene, &[("locks.large_statement", &[if may_escalate { 0 } else { 1_000 }])]);
    let usual = GatewayOptions::native();
    let mut gateway = GatewayOptions {
        resend_ticks: RESEND_TICKS,
        idle_ticks: u64::MAX,
        idle_lock_ticks: scene.choose(&[20, 1 << 30, 1 << 30]),
        tick_ms: TICK_MS,
        isolation: Isolation::ReadCommitted,
        locking: Locking::On,
        dialect: Dialect::Postgres,
        commit_part_bytes: scene.choose(&[8, 40, usual.commit_part_bytes]),
        transaction_memory: match play {
            Play::Loads => loads::MEMORY,
            Play::Race { .. } if may_escalate => scene.below(6_000),
            Play::Race { .. } => usual.transaction_memory,
        },
        steps_at_once: if scene.one_in(4) { scene.below(40) as u64 } else { usual.steps_at_once },
        ..usual
    };
    if play == Play::Loads {
        // Only jobs spill, and only if commits come in parts.
        (gateway.steps_at_once, gateway.commit_part_bytes) = (scene.choose(&[20, 10_000]), 1_000);
    }
    let (size, clients) = (scene.choose(&[1, 3, 3]), 2 + scene.below(4));
    let follows_readers = play == Play::Loads || !scene.one_in(14);
    let mut round = Round {
        cluster: Cluster::new(scene, size, &gateway, follows_readers),
        network: Network::Calm,
        schema: Schema::draw(scene),
        kinds: Swarm::draw(&mut scene.dice, &[(Kind::Data, 3)], &KINDS),
        changes_schema: scene.one_in(4),
        all_lock: !scene.one_in(4),
        may_escalate,
        loses_locks: size > 1 && !scene.one_in(4),
        idle_ticks: gateway.idle_lock_ticks,
        history: Vec::new(),
        sessions: BTreeMap::new(),
        closed: BTreeMap::new(),
        scene,
    };
    let GatewayOptions { commit_part_bytes, transaction_memory, steps_at_once, .. } = gateway;
    round.record(format!("{size} nodes: parts of {commit_part_bytes} bytes, {transaction_memory} of memory, jobs from {steps_at_once} steps"));
    round.create_tables();
    let Play::Race { turns } = play else { return round.load_side_by_side() };
    if !follows_readers {
        return round.outwait_snapshots(turns);
    }
    for _ in 0..turns {
        if round.scene.skips_turn() {
            continue;
        }
        while round.network == Network::Calm && round.sessions.len() < clients {
            let session = round.connect();
            round.sessions.insert(session.client, session);
        }
        round.take_turn()?;
        round.settle()?;
        if round.network != Network::Calm && round.scene.one_in(6) {
            round.recover()?;
        }
        if round.network == Network::Calm {
            round.audit()?;
        }
    }
    Ok(())
}

impl Round<'_> {
    fn record(&self, text: String) {
        self.scene.machine.record(text);
    }

    fn require(&self, holds: bool, rule: &str, evidence: &dyn Debug) -> Result<(), Wrong> {
        direct::require(self.scene, holds, rule, evidence)
    }

    /// The commit that a snapshot sees last, and all later ones.
    fn states_from(&self, snapshot: Version) -> &[Committed] {
        &self.history[self.history.partition_point(|commit| commit.position <= snapshot) - 1..]
    }

    fn state_at(&self, snapshot: Version) -> &State {
        &self.states_from(snapshot)[0].state
    }

    fn latest(&self) -> &Committed {
        self.history.last().expect("the tables exist")
    }

    /// Takes a session out for a moment, so that [`Round::sessions`] has only the others.
    fn with_session<T>(&mut self, client: ClientId, work: impl FnOnce(&mut Self, &mut Session) -> T) -> T {
        let is_closed = !self.sessions.contains_key(&client);
        let mut session =
            self.sessions.remove(&client).or_else(|| self.closed.remove(&client)).expect("it has connected");
        let result = work(self, &mut session);
        if is_closed { &mut self.closed } else { &mut self.sessions }.insert(client, session);
        result
    }

    fn close(&mut self, client: ClientId) {
        self.record(format!("the session of client {client} ends"));
        self.closed.extend(self.sessions.remove_entry(&client));
    }

    fn draw_node(&mut self) -> NodeId {
        1 + self.scene.below(self.cluster.nodes.len()) as NodeId
    }
}
