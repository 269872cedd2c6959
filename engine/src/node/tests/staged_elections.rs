//! Staged commits under a leader that is busy, or that is replaced.

use std::collections::BTreeSet;

use super::cluster::Cluster;
use super::panics::{Clients, statement};
use crate::node::protocol::{Body, ReplyBody, Request};
use crate::node::{Command, GatewayOptions, Input};
use crate::raft::{self, NodeId, Role};
use crate::sql::{Locking, SqlState};

const LOAD: &str = "INSERT INTO t SELECT n, n FROM generate_series(1, 500) AS s (n)";

/// Three nodes with locks. Node 1 has the clients, and another one leads.
struct Scene {
    clients: Clients,
    leader: NodeId,
    commit: u64,
}

impl Scene {
    /// Runs a transaction, or a single statement, until the messages of its commit have made so many `hops`.
    fn committing(statements: &[&str], hops: usize) -> Self {
        let mut cluster = Cluster::new(3);
        cluster.gateway = GatewayOptions { locking: Locking::On, commit_part_bytes: 2_000, ..cluster.gateway };
        cluster.start(2);
        cluster.start(3);
        let leader = cluster.elect();
        let mut clients = Clients::of(cluster);
        (0..5).for_each(|_| clients.cluster.tick(leader));
        clients.execute(0, "CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER)", 1, false).unwrap();
        clients.execute(0, "CREATE TABLE u (id INTEGER PRIMARY KEY)", 2, false).unwrap();
        let (last, earlier) = statements.split_last().unwrap();
        for sql in earlier {
            clients.execute(0, sql, 3, true).unwrap();
        }
        let request = clients.request(0, statement(last, 3, !earlier.is_empty()));
        let commit = request.request;
        clients.cluster.input(1, Input::Client(request));
        (0..hops).for_each(|_| clients.cluster.deliver());
        Self { clients, leader, commit }
    }

    fn pass(&mut self, election_timeouts: u32) {
        for _ in 0..election_timeouts * raft::Options::default().election_ticks {
            (1..=3).for_each(|id| self.clients.cluster.tick(id));
        }
    }

    fn outcome(&self) -> Option<Result<(), SqlState>> {
        self.clients.answer(0, self.commit).map(|answer| match answer {
            ReplyBody::Executed { committed: Some(_), .. } => Ok(()),
            ReplyBody::Failed(error) => Err(error.state),
            other => panic!("{other:?}"),
        })
    }

    /// How many stages have parts in the log.
    fn stages(&self) -> usize {
        let raft = self.clients.cluster.node(1).unwrap().raft();
        let commands = raft.entries(1, raft.last_index()).iter().filter_map(|entry| entry.payload.command());
        let stages = commands.filter_map(|bytes| {
            let stage =
                if let Command::Stage(part) = Command::decode(bytes).unwrap() { Some(part.stage) } else { None };
            assert_eq!(Command::is_part(bytes), stage.is_some());
            stage
        });
        stages.collect::<BTreeSet<_>>().len()
    }

    /// Cuts node 1 off until its locks have expired. Meanwhile, a client of the leader runs these statements.
    fn intrude(&mut self, statements: &[&str]) {
        self.clients.cluster.isolate(1);
        self.pass(3);
        let cluster = &mut self.clients.cluster;
        let mut ask = |connection, request, body| {
            cluster.request(self.leader, Request { client: 9, connection, request, body });
            cluster.replies.pop().unwrap().body.clone()
        };
        let ReplyBody::Connected(connection) = ask(0, 1, Body::Connect) else { panic!("not connected") };
        for (request, sql) in (2..).zip(statements) {
            let answer = ask(connection, request, statement(sql, 1, statements.len() > 1));
            assert!(matches!(answer, ReplyBody::Executed { .. }), "{sql}: {answer:?}");
        }
        cluster.heal();
        self.pass(3);
    }
}

#[test]
fn a_leader_may_be_silent_for_a_while_after_a_part() {
    let mut scene = Scene::committing(&["BEGIN", LOAD, "COMMIT"], 6);
    let leader = scene.leader;
    let role = |scene: &Scene, id| scene.clients.cluster.node(id).unwrap().raft().role();
    scene.clients.cluster.isolate(leader);
    scene.pass(7);
    assert_eq!((role(&scene, leader), role(&scene, 1)), (Role::Leader, Role::Follower { leader: Some(leader) }));
    scene.pass(5);
    assert_ne!(role(&scene, leader), Role::Leader);
    assert_eq!(scene.outcome(), Some(Ok(())));
}

#[test]
fn a_staged_commit_goes_on_whenever_its_leader_dies() {
    for statements in [&["BEGIN", LOAD, "COMMIT"][..], &[LOAD]] {
        for hops in 0.. {
            let mut scene = Scene::committing(statements, hops);
            if scene.outcome().is_some() {
                assert!(hops > 12, "the commit has too few parts");
                break;
            }
            scene.clients.cluster.kill(scene.leader);
            scene.pass(14);
            assert_eq!((scene.outcome(), scene.stages()), (Some(Ok(())), 1), "{statements:?} after {hops} hops");
        }
    }
}

#[test]
fn a_commit_goes_on_only_if_the_gap_in_its_locks_cannot_have_mattered() {
    let fails = Err(SqlState::SERIALIZATION_FAILURE);
    for (first, intruder, expected) in [
        ("SELECT 1", &["INSERT INTO t VALUES (0, 0)"][..], Ok(())),
        ("SELECT 1", &["INSERT INTO t VALUES (500, 0)"], fails),
        ("SELECT 1", &["BEGIN", "LOCK TABLE t IN SHARE MODE"], fails),
        ("SELECT 1", &["CREATE INDEX ON t (v)"], fails),
        ("SELECT count(*) FROM u", &["INSERT INTO t VALUES (0, 0)"], Ok(())),
        ("SELECT count(*) FROM u", &["INSERT INTO u VALUES (1)"], fails),
        ("SELECT * FROM u WHERE id = 1", &["INSERT INTO u VALUES (1)"], fails),
        ("SELECT pg_advisory_xact_lock(1)", &[], fails),
    ] {
        let mut scene = Scene::committing(&["BEGIN", first, LOAD, "COMMIT"], 6);
        scene.intrude(intruder);
        assert_eq!(scene.outcome(), Some(expected), "{first}, beside {intruder:?}");
    }
}
