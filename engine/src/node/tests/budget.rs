//! Which statements become jobs for their work, and when their time is over.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;

use super::cluster::Cluster;
use super::panics::{Clients, statement};
use crate::node::protocol::ReplyBody;
use crate::node::{Done, GatewayOptions, Input, Job};
use crate::sql::{Error, SqlState};

/// 20 rows, whose functions touch 8 MB.
const COSTLY: &str = "SELECT count(md5(repeat('x', 100000) || i)) FROM generate_series(1, 20) AS i";
const ENDLESS: &str = "DO $$ BEGIN LOOP END LOOP; END $$";

/// Clients of a node that is set up like the server's. A tick has 10 ms.
pub(super) fn clients() -> Clients {
    let mut cluster = Cluster::new(1);
    cluster.gateway = GatewayOptions { steps_at_once: 5_000, ..GatewayOptions::native() };
    Clients::of(cluster)
}

/// Sends a statement that has to become a job.
pub(super) fn start(clients: &mut Clients, sql: &str, transaction: u64) -> (u64, Job) {
    let request = clients.send(0, statement(sql, transaction, false));
    let (_, job) = clients.cluster.jobs.pop().unwrap_or_else(|| panic!("no job: {sql}"));
    (request, job)
}

/// Runs a job, and gives its node to `pause` at each pause.
pub(super) fn run(clients: &mut Clients, job: Job, pause: impl Fn(&mut Clients)) -> Done {
    let replica = clients.cluster.node(1).unwrap().replica();
    let clients = RefCell::new(clients);
    job.run(&replica, &|| pause(&mut clients.borrow_mut()))
}

pub(super) fn finish(clients: &mut Clients, request: u64, done: Done) -> Result<(), Error> {
    clients.cluster.input(1, Input::Done(Box::new(done)));
    match clients.answer(0, request) {
        Some(ReplyBody::Executed { .. }) => Ok(()),
        Some(ReplyBody::Failed(error)) => Err(error),
        other => panic!("{other:?}"),
    }
}

#[test]
fn costly_work_on_few_rows_is_a_job() {
    let mut clients = clients();
    for (number, sql) in (1..).zip([
        "CREATE TABLE docs (id INTEGER PRIMARY KEY, body TEXT)",
        "INSERT INTO docs SELECT i, repeat('x', 100000) || i FROM generate_series(1, 20) AS i",
        "CREATE TABLE checked (n INTEGER CHECK (repeat('x', n) <> ''))",
    ]) {
        clients.execute(1, sql, number, false).unwrap();
    }
    for (number, sql) in (1..).zip([
        COSTLY,
        "SELECT max(body) FROM docs",
        // No single check has too much work.
        "INSERT INTO checked SELECT 100000 FROM generate_series(1, 20)",
    ]) {
        let (request, job) = start(&mut clients, sql, number);
        let done = run(&mut clients, job, |_| {});
        assert_eq!(finish(&mut clients, request, done), Ok(()), "{sql}");
    }
    // The work of earlier statements does not count.
    clients.send(0, statement("SELECT md5(body) FROM docs WHERE id = 1", 4, false));
    assert!(clients.cluster.jobs.is_empty());
}

#[test]
fn a_cancellation_ends_costly_work_within_a_batch() {
    let mut clients = clients();
    let (_, job) = start(&mut clients, COSTLY, 1);
    let pauses = Cell::new(0);
    run(&mut clients, job, |_| pauses.set(pauses.get() + 1));
    let all = pauses.replace(0);
    assert!(all > 40, "{all} pauses");

    let (request, job) = start(&mut clients, COSTLY, 2);
    let done = run(&mut clients, job, |clients| {
        if pauses.replace(pauses.get() + 1) == all / 2 {
            clients.cluster.node_mut(1).unwrap().cancel(1);
        }
    });
    assert_eq!(pauses.get(), all / 2 + 1);
    assert_eq!(finish(&mut clients, request, done).unwrap_err().message, "the statement was cancelled");
}

#[test]
fn the_timeout_of_a_job_is_ticks_and_not_steps() {
    let mut clients = clients();
    clients.execute(0, "SET statement_timeout = 1", 1, false).unwrap();
    assert!(clients.execute(0, "SELECT count(*) FROM generate_series(1, 20000)", 2, false).is_ok());

    clients.execute(0, "SET statement_timeout = 50", 3, false).unwrap();
    // Each statement has its own time.
    for number in [4, 5] {
        let (request, job) = start(&mut clients, ENDLESS, number);
        let ticks = Cell::new(0);
        let done = run(&mut clients, job, |clients| {
            ticks.set(ticks.get() + 1);
            assert!(ticks.get() < 100, "the job is not cancelled");
            clients.cluster.tick(1);
        });
        // The first tick may come at once.
        assert_eq!(ticks.get(), 6);
        let error = finish(&mut clients, request, done).unwrap_err();
        assert_eq!(error.state, SqlState::QUERY_CANCELED);
        assert_eq!(error.message, "the statement exceeded its timeout of 50 ms");
    }
}

#[test]
fn the_time_in_which_a_client_takes_no_rows_does_not_count() {
    let mut clients = clients();
    clients.execute(0, "SET statement_timeout = 50", 1, false).unwrap();
    let (request, job) = start(&mut clients, "SELECT i FROM generate_series(1, 20000) AS i", 2);
    let (replica, mut parts) = (clients.cluster.node(1).unwrap().replica(), 0);
    let done = job.stream(&replica, &mut |_| {
        (0..10).for_each(|_| clients.cluster.tick(1));
        parts += 1;
        ControlFlow::Continue(())
    });
    assert!(parts > 1);
    assert_eq!(finish(&mut clients, request, done), Ok(()));
}

#[test]
fn a_wait_for_a_lock_gets_only_the_rest_of_the_time() {
    let mut clients = clients();
    clients.execute(1, "CREATE TABLE t AS SELECT 1 AS n", 1, false).unwrap();
    clients.execute(1, "BEGIN", 2, true).unwrap();
    clients.execute(1, "SELECT n FROM t FOR UPDATE", 2, true).unwrap();
    clients.execute(0, "SET statement_timeout = 50", 1, false).unwrap();
    clients.execute(0, "SET implicit_locks = on", 2, false).unwrap();
    let (request, job) = start(&mut clients, "UPDATE t SET n = (SELECT count(*) FROM generate_series(1, 9000))", 3);
    (0..4).for_each(|_| clients.cluster.tick(1));
    let done = run(&mut clients, job, |_| {});
    clients.cluster.input(1, Input::Done(Box::new(done)));
    clients.cluster.tick(1);
    assert_eq!(clients.answer(0, request), None);
    clients.cluster.tick(1);
    let Some(ReplyBody::Failed(error)) = clients.answer(0, request) else { panic!("the statement still waits") };
    assert_eq!(error.state, SqlState::QUERY_CANCELED);
}

#[test]
fn without_jobs_the_timeout_counts_steps_and_bytes() {
    let mut clients = Clients::new();
    clients.execute(0, "SET statement_timeout = 5", 1, false).unwrap();
    for (number, sql) in [(2, ENDLESS), (3, COSTLY)] {
        let request = clients.send(0, statement(sql, number, false));
        let Some(ReplyBody::Failed(error)) = clients.answer(0, request) else { panic!("no error: {sql}") };
        assert_eq!(error.message, "the statement exceeded its timeout of 5 ms (5000 steps)");
    }
}
