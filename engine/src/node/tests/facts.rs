//! Statements that stop for facts about their server.

use std::sync::Arc;
use std::time::Duration;

use super::cluster::Cluster;
use super::panics::{Clients, statement};
use crate::node::protocol::ReplyBody;
use crate::node::{GatewayOptions, Input};
use crate::sql::monitor::{Activity, Facts, Monitor, NodeFacts, Outline, Signal, State};
use crate::sql::types::Value;
use crate::sql::{Locking, Output};
use engine_base::latch::Latch;

/// The monitor of client 1. It knows the clients 1 and 2, whose serial numbers are 10 and 20.
#[derive(Default)]
struct Recording {
    signals: Latch<Vec<(u64, Signal)>>,
    runs: Latch<usize>,
}

impl Monitor for Recording {
    fn pid(&self) -> i32 {
        1
    }

    fn facts(&self) -> Facts {
        let session = |client| Activity { client, serial: client * 10, state: State::Active, ..Activity::default() };
        Facts { sessions: vec![session(1), session(2)], ..Facts::default() }
    }

    fn signal(&self, serial: u64, signal: Signal) {
        self.signals.write().push((serial, signal));
    }

    fn forget_statements(&self, _: &dyn Fn(u32, i64) -> bool) {
        unreachable!("no test resets statistics");
    }

    fn planned(&self, _: Arc<dyn Outline>) {
        *self.runs.write() += 1;
    }

    fn stopwatch(&self) -> Option<fn() -> Duration> {
        None
    }
}

fn monitored() -> (Clients, Arc<Recording>) {
    let mut cluster = Cluster::new(1);
    cluster.gateway = GatewayOptions { steps_at_once: 50, locking: Locking::On, ..GatewayOptions::native() };
    let (mut clients, monitor) = (Clients::of(cluster), Arc::<Recording>::default());
    clients.cluster.node(1).unwrap().monitor(1, Arc::clone(&monitor) as _);
    clients.execute(0, "CREATE TABLE t (id SERIAL PRIMARY KEY, v BOOLEAN)", 1, false).unwrap();
    (clients, monitor)
}

/// Runs a statement of client 1 as a host does. Returns its output, and how often the node has wanted facts.
fn run(clients: &mut Clients, sql: &str, transaction: u64) -> (Output, u64) {
    let (request, mut questions) = (clients.send(0, statement(sql, transaction, false)), 0);
    for _ in 0..100 {
        if let Some((id, job)) = clients.cluster.jobs.pop() {
            let done = job.run(&clients.cluster.node(id).unwrap().replica(), &|| {});
            clients.cluster.input(id, Input::Done(Box::new(done)));
        }
        let node = clients.cluster.node_mut(1).unwrap();
        if node.wants_facts() {
            questions += 1;
            node.tell_facts(&NodeFacts { term: transaction, ..NodeFacts::default() }).unwrap();
        }
        clients.cluster.tick(1);
        match clients.answer(0, request) {
            Some(ReplyBody::Executed { output, .. }) => return (output, questions),
            Some(other) => panic!("{sql}: {other:?}"),
            None => {}
        }
    }
    panic!("{sql} has no answer");
}

fn value((output, questions): (Output, u64)) -> (Value, u64) {
    let Output::Select { rows, .. } = output else { panic!("{output:?} has no rows") };
    (rows[0][0].clone(), questions)
}

#[test]
fn only_a_statement_that_reads_facts_asks_for_them() {
    let (mut clients, _) = monitored();
    assert_eq!(value(run(&mut clients, "SELECT count(*) FROM pg_class WHERE relname = 't'", 2)), (1.into(), 0));
    for term in [3, 4] {
        let sql = "SELECT term FROM orrery_node, pg_stat_activity";
        assert_eq!(value(run(&mut clients, sql, term)), ((term as i64).into(), 1));
    }
}

#[test]
fn a_statement_that_runs_again_signals_once() {
    let (mut clients, monitor) = monitored();
    *monitor.runs.write() = 0;
    let sql = "INSERT INTO t (v) SELECT pg_terminate_backend(2) FROM generate_series(1, 100)";
    assert_eq!(run(&mut clients, sql, 2), (Output::Insert { count: 100 }, 1));
    assert!(*monitor.runs.read() > 2, "it runs again for the facts, for its sequence, and as a job");
    assert_eq!(*monitor.signals.read(), [(20, Signal::Terminate)]);
    run(&mut clients, "SELECT pg_terminate_backend(2)", 3);
    assert_eq!(monitor.signals.read().len(), 2);
}

#[test]
fn the_node_adds_what_a_session_waits_for() {
    let (mut clients, _) = monitored();
    run(&mut clients, "SELECT pg_advisory_lock(7)", 2);
    clients.send(1, statement("SELECT pg_advisory_lock(7)", 1, false));
    let sql = "SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
    assert_eq!(value(run(&mut clients, sql, 3)), (2.into(), 1));
}
