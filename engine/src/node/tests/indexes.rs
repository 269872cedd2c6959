//! CREATE INDEX beside readers and writers.

use super::cluster::Cluster;
use super::panics::{Clients, statement};
use crate::knob;
use crate::mvcc::{Isolation, Txn, View};
use crate::node::protocol::{Body, ReplyBody, Request};
use crate::node::{Command, Input, Ready};
use crate::sql::functions::Registry;
use crate::sql::{self, Output, SqlState};

const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";
const BUILD: &str = "CREATE INDEX CONCURRENTLY i ON t (v)";
const STATE: &str = "SELECT string_agg(indisvalid::text, '') FROM pg_index WHERE NOT indisprimary";

/// A node with the table `t` of 20 rows, of which each step fills two. The client that builds the index is 0.
struct Build {
    clients: Clients,
    transactions: u64,
}

impl Build {
    fn new() -> Self {
        knob::all().into_iter().find(|knob| knob.name == "ddl.index_step").unwrap().set(16);
        let mut cluster = Cluster::new(1);
        cluster.gateway.locking = sql::Locking::ReadCommitted;
        let mut build = Self { clients: Clients::of(cluster), transactions: 0 };
        build.run("CREATE TABLE t (id int PRIMARY KEY, v int)").unwrap();
        build.run("INSERT INTO t SELECT n, n FROM generate_series(1, 20) AS s (n)").unwrap();
        build
    }

    /// Runs a single statement as client 1, and returns its first value.
    fn run(&mut self, sql: &str) -> Result<String, SqlState> {
        self.transactions += 1;
        self.clients.execute(1, sql, self.transactions, false).map(first)
    }

    /// Runs a statement in the open transaction of client 1.
    fn within(&mut self, sql: &str) -> String {
        self.transactions += u64::from(sql == BEGIN);
        first(self.clients.execute(1, sql, self.transactions, true).unwrap())
    }

    /// Runs a single statement as a client of its own, which must not have to wait.
    fn beside(&mut self, sql: &str) {
        let (client, cluster) = (3, &mut self.clients.cluster);
        let mut ask = |connection, body| {
            let request = cluster.replies.len() as u64;
            cluster.request(1, Request { client, connection, request, body });
            let reply = cluster.replies.iter().find(|reply| reply.client == client && reply.request == request);
            (request, reply.expect(sql).body.clone())
        };
        let (number, ReplyBody::Connected(connection)) = ask(0, Body::Connect) else { panic!("not connected") };
        let (_, answer) = ask(connection, statement(sql, number, false));
        assert!(matches!(answer, ReplyBody::Executed { .. }), "{sql}: {answer:?}");
    }

    /// Sends a statement as client 0, and gives the node some turns.
    fn start(&mut self, sql: &str, turns: usize) -> u64 {
        let request = self.clients.request(0, statement(sql, 1, false));
        let (number, cluster) = (request.request, &mut self.clients.cluster);
        cluster.node_mut(1).unwrap().step(Input::Client(request)).unwrap();
        for _ in 0..turns {
            let mut ready = Ready::default();
            cluster.node_mut(1).unwrap().ready(&mut ready).unwrap();
            cluster.replies.append(&mut ready.replies);
        }
        number
    }

    fn outcome(&self, request: u64) -> Option<Result<Output, SqlState>> {
        self.clients.answer(0, request).map(|answer| match answer {
            ReplyBody::Executed { output, .. } => Ok(output),
            ReplyBody::Failed(error) => Err(error.state),
            other => panic!("{other:?}"),
        })
    }

    fn assert_consistent(&self) {
        let store = self.clients.cluster.node(1).unwrap().machine().store();
        let mut txn = Txn::new(store.applied(), Isolation::Snapshot, true);
        assert_eq!(sql::inconsistencies(&View::new(&store, &mut txn), &Registry::default()).unwrap(), []);
    }
}

fn first(output: Output) -> String {
    if let Output::Select { rows, .. } = output { rows[0][0].to_string() } else { String::new() }
}

#[test]
fn readers_and_a_new_index_do_not_wait_for_each_other() {
    let mut build = Build::new();
    build.run("CREATE TABLE child (id int REFERENCES t)").unwrap();
    for sql in [BEGIN, "TABLE t", "INSERT INTO child VALUES (1)"] {
        build.within(sql);
    }
    build.beside("CREATE INDEX i ON t (v)");
    build.within("UPDATE t SET v = 0 WHERE v = 2");
    build.within("COMMIT");

    build.within(BEGIN);
    build.within("CREATE INDEX ON t ((v + 1)) WHERE v > 3");
    build.beside("TABLE t");
    build.beside("INSERT INTO child VALUES (2)");
    let write = build.start("DELETE FROM t WHERE id = 9", 5);
    assert_eq!(build.outcome(write), None);
    build.within("COMMIT");
    assert_eq!(build.outcome(write), Some(Ok(Output::Delete { count: 1 })));
    build.assert_consistent();
}

#[test]
fn a_build_waits_for_an_earlier_writer_and_later_ones_pass() {
    let mut build = Build::new();
    build.within(BEGIN);
    build.within("INSERT INTO t VALUES (0, 100)");
    let request = build.start(BUILD, 30);
    build.beside("UPDATE t SET v = 200 WHERE id = 5");
    assert_eq!(build.within(STATE), "false");
    assert_eq!(build.within("SELECT count(*) FROM t WHERE v = 7"), "1");
    build.within("UPDATE t SET v = 300 WHERE id = 6");
    assert_eq!(build.outcome(request), None);
    build.within("COMMIT");
    assert_eq!(build.outcome(request), Some(Ok(Output::CreateIndex)));
    assert_eq!(build.run(STATE).unwrap(), "true");
    build.assert_consistent();
}

#[test]
fn a_writer_without_locks_does_not_outlive_the_first_step() {
    let mut build = Build::new();
    for sql in ["BEGIN ISOLATION LEVEL SNAPSHOT", "INSERT INTO t VALUES (0, 100)"] {
        build.clients.execute(1, sql, 9, true).unwrap();
    }
    build.clients.execute(0, BUILD, 1, false).unwrap();
    assert_eq!(build.clients.execute(1, "COMMIT", 9, true), Err(SqlState::SERIALIZATION_FAILURE));
}

#[test]
fn a_build_without_locks_makes_an_earlier_writer_fail() {
    for sql in [BUILD, "CREATE INDEX ON t (v)"] {
        let mut build = Build::new();
        build.within(BEGIN);
        build.within("INSERT INTO t VALUES (0, 100)");
        build.clients.execute(0, "SET implicit_locks = off", 1, false).unwrap();
        build.clients.execute(0, sql, 2, false).unwrap();
        let commit = build.clients.execute(1, "COMMIT", build.transactions, true);
        assert_eq!(commit, Err(SqlState::SERIALIZATION_FAILURE), "{sql}");
    }
}

#[test]
fn each_step_meets_each_write() {
    let indexes = [
        "INDEX CONCURRENTLY i ON t (v)",
        "UNIQUE INDEX CONCURRENTLY i ON t ((v * 2)) WHERE v % 3 > 0",
        "UNIQUE INDEX CONCURRENTLY i ON t (twice(v)) WHERE v % 3 > 0",
    ];
    let writes = [
        "UPDATE t SET v = v + 100 WHERE id % 2 = 0",
        "DELETE FROM t WHERE id % 2 = 1",
        "UPDATE t SET id = -id",
        "TRUNCATE t",
    ];
    for (index, write) in indexes.into_iter().flat_map(|index| writes.map(|write| (index, write))) {
        for turns in [0, 1, 2, 3, 6, 11, 12] {
            let mut build = Build::new();
            build.run("CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE RETURN 2 * n").unwrap();
            let request = build.start(&format!("CREATE {index}"), turns);
            build.within(BEGIN);
            build.within(write);
            build.within("COMMIT");
            assert_eq!(build.outcome(request), Some(Ok(Output::CreateIndex)), "{index}, {write}, {turns}");
            build.assert_consistent();
        }
    }
}

#[test]
fn a_step_waits_for_one_row_and_keeps_nobody_from_the_others() {
    let mut build = Build::new();
    let request = build.start(BUILD, 2);
    // These run while the build is still at its first rows.
    for sql in [BEGIN, "UPDATE t SET v = 0 WHERE id = 15"] {
        let request = build.clients.request(1, statement(sql, 9, true));
        let node = build.clients.cluster.node_mut(1).unwrap();
        node.step(Input::Client(request)).unwrap();
        (0..2).for_each(|_| _ = node.ready(&mut Ready::default()).unwrap());
    }
    build.clients.cluster.tick(1);
    build.beside("UPDATE t SET v = v + 100 WHERE id <> 15");
    assert_eq!(build.outcome(request), None);
    build.clients.execute(1, "ROLLBACK", 9, true).unwrap();
    assert_eq!(build.outcome(request), Some(Ok(Output::CreateIndex)));
    build.assert_consistent();
}

#[test]
fn a_cancelled_build_leaves_an_invalid_index_that_nobody_reads() {
    let mut build = Build::new();
    let request = build.start(BUILD, 5);
    build.clients.cluster.node_mut(1).unwrap().cancel(1);
    build.clients.cluster.tick(1);
    assert_eq!(build.outcome(request), Some(Err(SqlState::QUERY_CANCELED)));
    assert_eq!(build.run(STATE).unwrap(), "false");
    let position = build.clients.cluster.node(1).unwrap().machine().applied();
    assert_eq!(build.run("SELECT max(v) FROM t").unwrap(), "20");
    assert_eq!(build.run(BUILD), Err(SqlState::DUPLICATE_TABLE));
    build.run("DROP INDEX i").unwrap();
    build.run(BUILD).unwrap();
    assert_eq!(build.run(&format!("SELECT count(*) FROM t AS OF SYSTEM TIME {position} WHERE v = 20")).unwrap(), "1");
    build.assert_consistent();
}

#[test]
fn a_client_continues_its_build_after_a_crash_and_late_steps_change_nothing() {
    let mut build = Build::new();
    build.start("CREATE INDEX CONCURRENTLY ON t (v)", 6);
    build.clients.cluster.kill(1);
    build.clients = Clients::of(build.clients.cluster);
    assert_eq!(build.run(STATE).unwrap(), "false");
    build.run("UPDATE t SET v = -v").unwrap();
    let raft = build.clients.cluster.node(1).unwrap().raft();
    let commands = (1..=raft.last_index()).filter_map(|index| raft.entry(index)?.payload.command().cloned());
    let is_step = |command: &[u8]| matches!(Command::decode(command), Ok(Command::CommitStep { .. }));
    let steps: Vec<_> = commands.filter(|command| is_step(command)).collect();
    assert!(steps.len() > 3);
    for command in steps {
        build.clients.cluster.input(1, Input::Peer(super::Message::Propose { from: 9, to: 1, command }));
    }
    assert_eq!(build.clients.execute(0, "CREATE INDEX CONCURRENTLY ON t (v)", 1, false), Ok(Output::CreateIndex));
    assert_eq!(build.run(STATE).unwrap(), "true");
    build.assert_consistent();
}

#[test]
fn truncate_delays_only_the_schema_changes_that_read_its_table() {
    knob::all().into_iter().find(|knob| knob.name == "ddl.small_table").unwrap().set(0);
    let mut build = Build::new();
    build.run("CREATE TABLE other (id serial)").unwrap();
    build.within(BEGIN);
    build.within("TRUNCATE t");
    for sql in ["CREATE TABLE u (n int)", "CREATE INDEX ON u (n)", "ALTER TABLE u ADD m int", "DROP TABLE other"] {
        build.beside(sql);
    }
    // A rename reads all definitions.
    let rename = build.start("ALTER TABLE u RENAME TO w", 5);
    assert_eq!(build.outcome(rename), None);
    build.within("COMMIT");
    assert!(matches!(build.outcome(rename), Some(Ok(_))));
    assert_eq!(build.run("SELECT count(*) FROM t").unwrap(), "0");
}
