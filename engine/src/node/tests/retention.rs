//! The watermark of nodes that follow their readers: what holds it, what moves it, and VACUUM.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use super::panics::statement;
use crate::node::protocol::{Body, ClientId, ReplyBody, Request};
use crate::node::{GatewayOptions, Input, Retention};
use crate::raft::NodeId;
use crate::sql::types::Value;
use crate::sql::{Locking, Output, SqlState};
use crate::storage::{Status, Storage as _};

/// Three nodes, each with a client of its number.
pub(super) struct Group {
    pub cluster: Cluster,
    pub leader: NodeId,
    pub follower: NodeId,
    /// For each client its connection, its last transaction, and whether that is open.
    clients: BTreeMap<NodeId, (u64, u64, bool)>,
    requests: u64,
}

impl Group {
    pub fn new(positions: u64, limits: Retention) -> Self {
        let mut cluster = Cluster::new(3);
        (cluster.retention, cluster.limits) = (Some(positions), Some(limits));
        cluster.gateway = GatewayOptions { locking: Locking::On, steps_at_once: 5_000, ..GatewayOptions::native() };
        (1..=3).for_each(|id| cluster.start(id));
        let leader = cluster.elect();
        let mut group = Self { cluster, leader, follower: leader % 3 + 1, clients: BTreeMap::new(), requests: 0 };
        for id in 1..=3 {
            let ReplyBody::Connected(connection) = group.ask(id, 0, Body::Connect) else { panic!("not connected") };
            group.clients.insert(id, (connection, 0, false));
        }
        group.write("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)");
        group.write("INSERT INTO t VALUES (0, 'first')");
        group
    }

    fn ask(&mut self, id: NodeId, connection: u64, body: Body) -> ReplyBody {
        self.requests += 1;
        let (client, request) = (ClientId::from(id), self.requests);
        self.cluster.request(id, Request { client, connection, request, body });
        for _ in 0..200 {
            self.run_jobs();
            if let Some(reply) = self.cluster.replies.iter().find(|reply| reply.request == request) {
                return reply.body.clone();
            }
            self.wait(1);
        }
        panic!("no answer");
    }

    pub fn run_jobs(&mut self) {
        while let Some((id, job)) = self.cluster.jobs.pop() {
            let done = job.run(&self.cluster.node(id).unwrap().replica(), &|| {});
            self.cluster.input(id, Input::Done(Box::new(done)));
            self.cluster.settle();
        }
    }

    pub fn run(&mut self, id: NodeId, sql: &str) -> Result<Output, SqlState> {
        let (connection, last, begun) = self.clients[&id];
        let transaction = last + u64::from(!begun);
        let is_open = sql.starts_with("BEGIN") || begun && !["COMMIT", "ROLLBACK"].contains(&sql);
        self.clients.insert(id, (connection, transaction, is_open));
        match self.ask(id, connection, statement(sql, transaction, begun)) {
            ReplyBody::Executed { output, .. } => Ok(output),
            ReplyBody::Failed(error) => Err(error.state),
            other => panic!("{other:?}"),
        }
    }

    pub fn write(&mut self, sql: &str) {
        self.run(self.leader, sql).unwrap_or_else(|state| panic!("{sql}: {state:?}"));
    }

    pub fn value(&mut self, id: NodeId, sql: &str) -> Result<Value, SqlState> {
        let Output::Select { rows, .. } = self.run(id, sql)? else { panic!("no query: {sql}") };
        Ok(rows[0][0].clone())
    }

    pub fn wait(&mut self, ticks: u64) {
        for _ in 0..ticks {
            (1..=3).for_each(|id| self.cluster.tick(id));
        }
    }

    /// Commits once in each tick.
    fn churn(&mut self, ticks: u64) {
        for _ in 0..ticks {
            self.write("UPDATE t SET v = 'later' WHERE k = 0");
            self.wait(1);
        }
    }

    fn position(&self) -> u64 {
        self.cluster.node(self.leader).unwrap().machine().applied()
    }

    fn watermark(&self) -> u64 {
        self.cluster.node(self.leader).unwrap().machine().store().watermark()
    }

    pub fn status(&self, id: NodeId) -> Status {
        self.cluster.node(id).unwrap().machine().store().storage().status()
    }

    /// Begins a transaction on the follower that sees the first value. Returns a position from before.
    fn begin_reader(&mut self) -> u64 {
        self.run(self.follower, "BEGIN ISOLATION LEVEL REPEATABLE READ").unwrap();
        assert_eq!(self.read(), Ok("first".into()));
        self.position()
    }

    fn read(&mut self) -> Result<Value, SqlState> {
        self.value(self.follower, "SELECT v FROM t WHERE k = 0")
    }

    fn read_at(&mut self, table: &str, position: u64) -> Result<Value, SqlState> {
        self.value(self.leader, &format!("SELECT count(*) FROM {table} AS OF SYSTEM TIME {position}"))
    }

    /// Writes about 20 kB.
    pub fn load(&mut self, table: &str) {
        self.write(&format!("INSERT INTO {table} SELECT k, repeat('x', 200) FROM generate_series(1, 100) AS k"));
    }
}

#[test]
fn a_reader_on_a_follower_holds_the_watermark_until_it_ends() {
    let mut group = Group::new(5, Retention::default());
    let snapshot = group.begin_reader();
    group.churn(150);
    assert_eq!(group.read(), Ok("first".into()));
    group.run(group.follower, "COMMIT").unwrap();
    group.wait(10);
    assert!(group.watermark() > snapshot + 140);
}

#[test]
fn a_reader_is_given_up_after_its_time() {
    let mut group = Group::new(5, Retention { reader_ticks: 40, ..Retention::default() });
    group.begin_reader();
    group.churn(38);
    assert_eq!(group.read(), Ok("first".into()));
    group.churn(12);
    assert_eq!(group.read(), Err(SqlState::SNAPSHOT_TOO_OLD));
}

#[test]
fn the_report_of_a_silent_gateway_expires() {
    let mut group = Group::new(5, Retention::default());
    let snapshot = group.begin_reader();
    group.churn(10);
    group.cluster.isolate(group.follower);
    group.churn(10 * u64::from(crate::raft::Options::default().election_ticks) - 10);
    assert!(group.watermark() <= snapshot);
    group.churn(20);
    assert!(group.watermark() > snapshot + 100);
}

#[test]
fn a_new_leader_waits_for_the_reports() {
    let mut group = Group::new(5, Retention::default());
    let snapshot = group.begin_reader();
    group.churn(30);
    let successor = 6 - group.leader - group.follower;
    group.cluster.isolate(group.follower);
    group.cluster.node_mut(group.leader).unwrap().transfer_leadership(Some(successor)).unwrap();
    group.wait(50);
    group.leader = group.cluster.elect();
    assert_eq!(group.leader, successor);
    assert!(group.watermark() <= snapshot);
}

#[test]
fn read_committed_neither_grows_old_nor_holds_the_watermark() {
    let mut group = Group::new(5, Retention { reader_ticks: 20, ..Retention::default() });
    group.run(group.follower, "BEGIN ISOLATION LEVEL READ COMMITTED").unwrap();
    group.run(group.follower, "INSERT INTO t VALUES (1, 'own')").unwrap();
    group.churn(60);
    assert!(group.watermark() > 45);
    assert_eq!(group.read(), Ok("later".into()));
    assert_eq!(group.run(group.follower, "COMMIT"), Ok(Output::Commit));
}

#[test]
fn the_number_of_an_open_transaction_does_not_expire() {
    let mut group = Group::new(5, Retention::default());
    group.run(group.follower, "BEGIN ISOLATION LEVEL READ COMMITTED").unwrap();
    group.run(group.follower, "INSERT INTO t VALUES (1, 'own')").unwrap();
    group.churn(60);
    group.cluster.node_mut(group.leader).unwrap().reconfigure(|tuning| tuning.outcome_retention = Some(16));
    group.wait(10);
    assert_eq!(group.run(group.follower, "COMMIT"), Ok(Output::Commit));
    group.wait(10);
    assert!(group.cluster.node(group.leader).unwrap().machine().expiry().horizon > 0);
}

#[test]
fn the_past_ends_after_its_time_and_then_the_cluster_rests() {
    let mut group = Group::new(100_000, Retention { time_ms: Some(1_000), ..Retention::default() });
    let at = |group: &mut Group, time, writes| {
        (1..=3).for_each(|id| group.cluster.tell_time(id, time));
        group.churn(writes);
        group.wait(10);
        group.position()
    };
    let (first, second) = (at(&mut group, 10_000, 1), at(&mut group, 10_500, 1));
    at(&mut group, 11_900, 1);
    assert_eq!(group.read_at("t", first), Ok(1.into()));
    at(&mut group, 12_100, 0);
    assert_eq!(
        (group.read_at("t", first), group.read_at("t", second)),
        (Err(SqlState::SNAPSHOT_TOO_OLD), Ok(1.into()))
    );
    let last = at(&mut group, 20_000, 0);
    assert_eq!(at(&mut group, 30_000, 0), last);
}

#[test]
fn the_history_is_bounded_by_the_live_data() {
    // TRUNCATE then retires the table, and writes nothing for its rows.
    crate::knob::all().into_iter().find(|knob| knob.name == "ddl.small_table").unwrap().set(0);
    for empty in ["DELETE FROM t", "TRUNCATE t"] {
        let mut group = Group::new(100_000, Retention { bytes: 1_000, ..Retention::default() });
        group.load("t");
        let (first, live) = (group.position(), group.status(group.leader).size);
        group.write("CREATE TABLE kept (k INTEGER PRIMARY KEY, v TEXT)");
        group.load("kept");
        for round in 0..12 {
            group.write(empty);
            group.load("t");
            group.wait(10);
            let size = group.status(group.follower).size;
            assert!(size < 8 * live, "{empty}: {size} bytes in round {round}, for twice {live}");
            if round < 2 {
                assert_eq!(group.read_at("t", first), Ok(101.into()));
            }
        }
        assert_eq!(group.read_at("t", first), Err(SqlState::SNAPSHOT_TOO_OLD));
    }
}

#[test]
fn a_table_that_was_dropped_before_a_restart_counts_as_history() {
    crate::knob::all().into_iter().find(|knob| knob.name == "ddl.small_table").unwrap().set(0);
    let mut group = Group::new(100_000, Retention::default());
    group.load("t");
    group.write("DROP TABLE t");
    // A flush, so that no start applies the DROP again.
    (0..4).for_each(|number| group.write(&format!("CREATE SCHEMA s{number}")));
    let before = group.status(1).size;
    group.cluster.limits = Some(Retention { bytes: 100, ..Retention::default() });
    (1..=3).for_each(|id| group.cluster.kill(id));
    (1..=3).for_each(|id| group.cluster.start(id));
    group.wait(200);
    assert!(group.status(1).size < before / 2, "{} of {before} bytes are left", group.status(1).size);
}

#[test]
fn vacuum_collects_what_the_retention_allows_before_it_answers() {
    let mut group = Group::new(20, Retention::default());
    group.load("t");
    group.write("DELETE FROM t WHERE k > 0");
    group.churn(22);
    let (before, position) = (group.status(group.follower).size, group.position());
    assert_eq!(group.watermark(), 0);
    group.run(group.follower, "VACUUM").unwrap();
    assert_eq!(group.watermark(), position - 20);
    assert!(group.status(group.follower).size < before - 20_000);
}

#[test]
fn vacuum_full_gives_up_the_past_of_all_but_open_readers() {
    let mut group = Group::new(100_000, Retention::default());
    group.load("t");
    group.write("DELETE FROM t WHERE k > 0");
    let snapshot = group.begin_reader();
    group.churn(3);
    group.write("VACUUM FULL");
    assert_eq!((group.watermark(), group.read()), (snapshot, Ok("first".into())));
    group.run(group.follower, "VACUUM FULL").unwrap();
    assert_eq!(group.watermark(), snapshot);
    group.run(group.follower, "ROLLBACK").unwrap();
    let position = group.position();
    group.run(group.follower, "VACUUM FULL ANALYZE t").unwrap();
    assert_eq!(group.watermark(), position);
    group.wait(2);
    (1..=3).for_each(|id| assert!(group.status(id).disk_size < 5_000, "{:?}", group.status(id)));
}

#[test]
fn only_a_superuser_gives_up_the_past() {
    let mut group = Group::new(100_000, Retention::default());
    group.write("CREATE ROLE plain");
    group.write("SET ROLE plain");
    group.write("VACUUM FULL");
    assert_eq!(group.watermark(), 0);
    let notices = group.cluster.node(group.leader).unwrap().take_notices(group.leader.into());
    assert!(notices[0].contains("only a superuser"), "{notices:?}");
}

#[test]
fn beyond_the_size_limit_only_removals_work() {
    let mut group = Group::new(100_000, Retention::default());
    group.cluster.node_mut(group.leader).unwrap().reconfigure(|tuning| tuning.max_data_bytes = Some(30_000));
    group.load("t");
    let grow = "INSERT INTO t SELECT -k, repeat('x', 200) FROM generate_series(1, 60) AS k";
    assert_eq!(group.run(group.leader, grow), Err(SqlState::DISK_FULL));
    group.cluster.node_mut(group.leader).unwrap().reconfigure(|tuning| tuning.max_data_bytes = Some(20_000));
    assert_eq!(group.run(group.leader, "UPDATE t SET v = '' WHERE k = 1"), Err(SqlState::DISK_FULL));
    for sql in ["DELETE FROM t WHERE k > 50", "TRUNCATE t", "CREATE TABLE u (n INTEGER)", "DROP TABLE u", "VACUUM FULL"]
    {
        group.write(sql);
    }
    group.write(grow);
}
