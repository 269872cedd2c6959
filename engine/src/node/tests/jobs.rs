//! Statements that run apart from their node.

use std::cell::{Cell, RefCell};

use super::cluster::Cluster;
use super::panics::{Clients, statement};
use crate::node::protocol::{Body, Message, ReplyBody};
use crate::node::{Command, Done, GatewayOptions, Input, Job, Replica};
use crate::sql::{Output, SqlState};

const fn is_sent<T: Send>() {}

/// Jobs can run on other threads.
const _: () = {
    is_sent::<(Job, Done)>();
    is_sent::<Replica>();
};

/// Clients of a node that makes a job of each statement with more steps.
fn clients(steps_at_once: u64) -> Clients {
    let mut cluster = Cluster::new(1);
    cluster.gateway = GatewayOptions { steps_at_once, ..GatewayOptions::native() };
    Clients::of(cluster)
}

/// Clients of a node with a table of 100 rows. Statements that read more than ten become jobs.
fn with_rows() -> Clients {
    let mut clients = clients(10);
    clients.execute(0, "CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER)", 1, false).unwrap();
    clients.execute(0, "INSERT INTO t SELECT n, 0 FROM generate_series(1, 100) AS s (n)", 2, false).unwrap();
    clients
}

fn job(clients: &mut Clients) -> Job {
    let (_, job) = clients.cluster.jobs.pop().expect("the statement is a job");
    job
}

#[test]
fn jobs_answer_as_statements_at_once_do() {
    let play = |steps_at_once| {
        let mut clients = clients(steps_at_once);
        let mut number = 0;
        let mut answers = Vec::new();
        for (sql, begun) in [
            ("CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER)", false),
            ("INSERT INTO t VALUES (1, 10), (2, 20), (3, 30)", false),
            ("INSERT INTO t VALUES (1, 11)", false),
            ("BEGIN", true),
            ("UPDATE t SET v = v + 1", true),
            ("SAVEPOINT s", true),
            ("DELETE FROM t WHERE v > 11", true),
            ("SELECT * FROM t", true),
            ("ROLLBACK TO s", true),
            ("SELECT v / 0 FROM t", true),
            ("SELECT * FROM t", true),
            ("ROLLBACK TO s", true),
            ("SELECT * FROM t", true),
            ("COMMIT", true),
            ("SELECT * FROM t AS OF SYSTEM TIME 4", false),
            ("SELECT SUM(v) FROM t", false),
        ] {
            number += u64::from(!begun || sql == "BEGIN");
            answers.push(clients.execute(0, sql, number, begun));
        }
        answers
    };
    let at_once = play(u64::MAX);
    assert_eq!(at_once.iter().filter(|answer| answer.is_err()).count(), 3);
    assert_eq!(play(0), at_once);
    assert_eq!(play(2), at_once);
}

#[test]
fn a_query_that_has_read_much_goes_to_another_thread_while_others_wait() {
    let mut clients = clients(1_500);
    let load = "CREATE TABLE t AS SELECT generate_series(1, 1000) AS k";
    clients.execute(0, load, 1, false).unwrap();
    let mut number = 1;
    let mut is_job = |clients: &mut Clients, sql: &str, count: i64| {
        number += 1;
        let request = clients.send(0, statement(sql, number, false));
        let job = clients.cluster.jobs.pop();
        let is_job = job.is_some();
        if let Some((_, job)) = job {
            let done = job.run(&clients.cluster.node(1).unwrap().replica(), &|| {});
            clients.cluster.input(1, Input::Done(Box::new(done)));
        }
        let Some(ReplyBody::Executed { output: Output::Select { rows, .. }, .. }) = clients.answer(0, request) else {
            panic!("no answer")
        };
        assert_eq!(rows, [[count.into()]]);
        is_job
    };
    let up_to = |most: i64| format!("SELECT count(*) FROM t WHERE k <= {most}");
    assert!(!is_job(&mut clients, &up_to(1), 1) && !is_job(&mut clients, &up_to(2), 2), "nobody else waits");
    clients.send(1, statement("SELECT count(*) FROM generate_series(1, 9000)", 1, false));
    let _of_the_other_client = job(&mut clients);
    assert!(is_job(&mut clients, &up_to(3), 3), "the last query of the session has read much");
    assert!(is_job(&mut clients, "SELECT count(*) FROM t, generate_series(1, 9)", 9_000), "a wrong guess");
    assert!(is_job(&mut clients, "SELECT 1", 1) && !is_job(&mut clients, "SELECT 2", 2));
}

#[test]
fn without_steps_at_once_even_a_plain_insert_is_a_job() {
    let mut clients = clients(0);
    clients.execute(0, "CREATE TABLE t (id INTEGER PRIMARY KEY)", 1, false).unwrap();
    clients.send(0, statement("INSERT INTO t VALUES (1)", 2, false));
    assert_eq!(clients.cluster.jobs.len(), 1);
}

/// Each block that the job reads lets another client change all rows, and the node collect garbage.
#[test]
fn a_job_reads_its_snapshot_while_its_node_goes_on() {
    let mut clients = with_rows();
    let request = clients.send(0, statement("SELECT SUM(v), COUNT(*) FROM t", 3, false));
    let job = job(&mut clients);
    assert_eq!(clients.answer(0, request), None);
    let replica = clients.cluster.node(1).unwrap().replica();
    let (clients, writes) = (RefCell::new(clients), RefCell::new(0));
    let done = job.run(&replica, &|| {
        let number = writes.replace_with(|number| *number + 1) + 1;
        let sql = if number % 2 == 0 { "DELETE FROM t WHERE id % 7 = 0" } else { "UPDATE t SET v = v + 1" };
        clients.borrow_mut().execute(1, sql, number, false).unwrap();
    });
    assert!(writes.into_inner() > 3, "the job has read one block");
    let mut clients = clients.into_inner();
    clients.cluster.input(1, Input::Done(Box::new(done)));
    let Some(ReplyBody::Executed { output: Output::Select { rows, .. }, .. }) = clients.answer(0, request) else {
        panic!("no answer")
    };
    assert_eq!(rows, [[0.into(), 100.into()]]);
}

#[test]
fn what_ends_a_session_or_its_request_cancels_its_job() {
    for (body, open) in [
        (Body::Disconnect, SqlState::CONNECTION_FAILURE),
        (statement("SELECT 1", 3, true), SqlState::NO_ACTIVE_TRANSACTION),
    ] {
        let mut clients = with_rows();
        clients.execute(0, "BEGIN", 3, true).unwrap();
        let request = clients.send(0, statement("UPDATE t SET v = 1", 3, true));
        let job = job(&mut clients);
        let newer = clients.send(0, body);
        match clients.answer(0, newer) {
            Some(ReplyBody::Failed(error)) => assert_eq!(error.state, open),
            answer => assert!(answer.is_none() && open == SqlState::CONNECTION_FAILURE, "{answer:?}"),
        }
        let done = job.run(&clients.cluster.node(1).unwrap().replica(), &|| {});
        assert!(format!("{done:?}").contains("the statement was cancelled"));
        clients.cluster.input(1, Input::Done(Box::new(done)));
        assert_eq!(clients.answer(0, request), None);
        assert_eq!(clients.cluster.node(1).unwrap().backlog().unanswered, 0);
        // The transaction was rolled back, and blocks nobody.
        clients.execute(1, "UPDATE t SET v = 2", 1, false).unwrap();
    }
}

/// Replicas collect garbage at the same log index, whether or not they have jobs.
#[test]
fn a_job_fails_once_it_is_older_than_the_watermark() {
    // Collects before the job reads anything, and before its last block.
    for is_late in [false, true] {
        let mut clients = with_rows();
        let request = clients.send(0, statement("SELECT * FROM t", 3, false));
        let job = job(&mut clients);
        let replica = clients.cluster.node(1).unwrap().replica();
        let blocks = Cell::new(0_i32);
        job.clone().run(&replica, &|| blocks.set(blocks.get() + 1));
        let (left, clients) = (Cell::new(if is_late { blocks.get() } else { 1 }), RefCell::new(clients));
        let done = job.run(&replica, &|| {
            left.set(left.get() - 1);
            if left.get() == 0 {
                collect(&mut clients.borrow_mut());
            }
        });
        let mut clients = clients.into_inner();
        clients.cluster.input(1, Input::Done(Box::new(done)));
        let Some(ReplyBody::Failed(error)) = clients.answer(0, request) else { panic!("no error") };
        assert_eq!(error.state, SqlState::SNAPSHOT_TOO_OLD);
    }
}

/// Changes all rows, and removes the versions from before.
fn collect(clients: &mut Clients) {
    let watermark = clients.cluster.node(1).unwrap().machine().applied() + 1;
    clients.execute(1, "UPDATE t SET v = 1", 1, false).unwrap();
    clients.execute(1, "UPDATE t SET v = 2", 2, false).unwrap();
    let command = Command::Collect { watermark }.encode().unwrap();
    clients.cluster.input(1, Input::Peer(Message::Propose { from: 1, to: 1, command }));
}

/// The client has seen an error that rests on what the statement has read. So these reads must be validated.
#[test]
fn a_job_that_fails_keeps_its_reads() {
    let mut clients = with_rows();
    clients.execute(0, "BEGIN ISOLATION LEVEL SERIALIZABLE", 3, true).unwrap();
    clients.execute(0, "SAVEPOINT s", 3, true).unwrap();
    assert_eq!(clients.execute(0, "SELECT 1 / v FROM t WHERE id > 10", 3, true), Err(SqlState::DIVISION_BY_ZERO));
    clients.execute(0, "ROLLBACK TO s", 3, true).unwrap();
    clients.execute(0, "UPDATE t SET v = 1 WHERE id = 1", 3, true).unwrap();
    clients.execute(1, "UPDATE t SET v = 1 WHERE id = 50", 1, false).unwrap();
    assert_eq!(clients.execute(0, "COMMIT", 3, true), Err(SqlState::SERIALIZATION_FAILURE));
}

#[test]
fn a_statement_that_is_cancelled_fails_and_its_transaction_with_it() {
    let mut clients = with_rows();
    clients.execute(0, "BEGIN", 3, true).unwrap();
    let request = clients.send(0, statement("SELECT * FROM t", 3, true));
    let job = job(&mut clients);
    clients.cluster.node_mut(1).unwrap().cancel(1);
    let done = job.run(&clients.cluster.node(1).unwrap().replica(), &|| {});
    clients.cluster.input(1, Input::Done(Box::new(done)));
    let Some(ReplyBody::Failed(error)) = clients.answer(0, request) else { panic!("no error") };
    assert_eq!(error.state, SqlState::QUERY_CANCELED);
    assert_eq!(clients.execute(0, "SELECT 1", 3, true), Err(SqlState::IN_FAILED_TRANSACTION));
    assert_eq!(clients.execute(0, "ROLLBACK", 3, true), Ok(Output::Rollback));
}

#[test]
fn a_schema_change_that_reads_many_rows_is_a_job_and_can_be_cancelled() {
    for sql in [
        "CREATE INDEX ON t (v)",
        "ALTER TABLE t ADD CHECK (v = 0)",
        "ALTER TABLE t ALTER v TYPE TEXT",
        "ALTER TABLE t ADD FOREIGN KEY (id) REFERENCES t",
        "ANALYZE t",
    ] {
        let mut clients = with_rows();
        clients.send(0, statement(sql, 3, false));
        let job = job(&mut clients);
        clients.send(0, Body::Disconnect);
        let done = job.run(&clients.cluster.node(1).unwrap().replica(), &|| {});
        assert!(format!("{done:?}").contains("the statement was cancelled"), "{sql}");
        clients.execute(1, sql, 1, false).unwrap();
    }
    let mut clients = with_rows();
    clients.send(0, statement("ALTER TABLE t ADD c INTEGER DEFAULT 1", 3, false));
    assert!(clients.cluster.jobs.is_empty());
}
