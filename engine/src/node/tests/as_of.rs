//! Reads AS OF a time, on nodes whose clocks disagree.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use crate::node::Input;
use crate::node::protocol::{Body, ReplyBody, Request};
use crate::raft::NodeId;
use crate::sql::types::Value;
use crate::sql::{Output, SqlState};

/// Added to all times in these tests, in milliseconds since 1970.
const BEGINNING: u64 = 1_700_000_000_000;

const YEAR: i64 = 365 * 86_400_000;
const REFUSED: Result<Value, SqlState> = Err(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE);

/// One client on each node of a cluster.
struct Clients {
    cluster: Cluster,
    connections: BTreeMap<NodeId, u64>,
    requests: u64,
    transactions: u64,
}

impl Clients {
    fn new() -> Self {
        Self::of(3)
    }

    fn of(size: u8) -> Self {
        let mut cluster = Cluster::new(size);
        // Unoptimised code takes many seconds to reach the default limit.
        cluster.gateway.statements.settings.steps /= 20;
        (1..=size).for_each(|id| cluster.start(id));
        cluster.elect();
        let mut clients = Self { cluster, connections: BTreeMap::new(), requests: 0, transactions: 0 };
        for id in 1..=size {
            let ReplyBody::Connected(connection) = clients.ask(id, Body::Connect) else { panic!("not connected") };
            clients.connections.insert(id, connection);
        }
        clients
    }

    /// Sets the clock of a client's node.
    fn tell(&mut self, id: NodeId, time: u64) {
        self.cluster.tell_time(id, BEGINNING + time);
    }

    /// Sets all clocks, one of them with an error, and lets the nodes compare them.
    fn pass_to(&mut self, time: u64, odd: NodeId, error: i64) {
        for id in self.cluster.ids() {
            let shown = (BEGINNING + time).saturating_add_signed(if id == odd { error } else { 0 });
            self.cluster.node_mut(id).unwrap().tell_clocks(shown, time);
        }
        super::snapshots::pass(&mut self.cluster, 20);
    }

    /// The row is 0 from second 1 on. At second 5, a node with a wrong clock makes it 10.
    fn with_wrong_clock(size: u8, odd: NodeId, error: i64) -> Self {
        let mut clients = Self::of(size);
        clients.cluster.connect(&clients.cluster.ids());
        clients.pass_to(1_000, odd, 0);
        clients.execute(1, "CREATE TABLE t AS SELECT 1 AS id, 0 AS a");
        clients.pass_to(5_000, odd, error);
        clients.write(odd, 10);
        clients.pass_to(7_000, odd, error);
        clients
    }

    fn ask(&mut self, id: NodeId, body: Body) -> ReplyBody {
        self.requests += 1;
        let connection = self.connections.get(&id).copied().unwrap_or(0);
        let (client, request) = (u64::from(id), self.requests);
        self.cluster.request(id, Request { client, connection, request, body });
        for _ in 0..100 {
            let reply = self.cluster.replies.iter().find(|reply| reply.client == client && reply.request == request);
            if let Some(reply) = reply {
                return reply.body.clone();
            }
            self.cluster.ids().into_iter().for_each(|id| self.cluster.tick(id));
        }
        panic!("no answer");
    }

    fn execute(&mut self, id: NodeId, sql: &str) -> ReplyBody {
        self.transactions += 1;
        let (params, transaction) = (Vec::new(), self.transactions);
        self.ask(id, Body::Execute { sql: sql.into(), params, transaction, begun: false, retry: false })
    }

    fn write(&mut self, id: NodeId, value: i64) {
        let reply = self.execute(id, &format!("UPDATE t SET a = {value}"));
        assert!(matches!(reply, ReplyBody::Executed { committed: Some(_), .. }), "{reply:?}");
    }

    /// The row's value as of a time, or the error.
    fn read(&mut self, id: NodeId, time: u64) -> Result<Value, SqlState> {
        // A node's clock moves only when a test sets it, so the literal can be exact.
        let time = BEGINNING + time;
        let (seconds, ms) = (time / 1000 - 1_700_000_000, time % 1000);
        let sql = format!("SELECT a FROM t AS OF SYSTEM TIME '2023-11-14 22:13:{}.{ms:03}' WHERE id = 1", 20 + seconds);
        match self.execute(id, &sql) {
            ReplyBody::Executed { output: Output::Select { mut rows, .. }, .. } => Ok(rows.remove(0).remove(0)),
            ReplyBody::Failed(error) => Err(error.state),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_time_says_the_same_forever_whatever_clocks_say() {
    let mut clients = Clients::new();
    for id in 1..=3 {
        clients.tell(id, 1_000);
    }
    clients.execute(1, "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER)");
    clients.execute(1, "INSERT INTO t VALUES (1, 0)");
    for id in 1..=3 {
        clients.tell(id, 2_000);
    }
    clients.write(1, 10);
    clients.tell(1, 5_000);
    clients.tell(2, 4_000);
    // Nothing was committed after 2.000 yet. From this read on, the state at 3.000 is final.
    assert_eq!(clients.read(1, 3_000), Ok(10.into()));
    assert_eq!(clients.read(1, 1_999), Ok(0.into()));
    assert_eq!(clients.read(1, 2_000), Ok(10.into()));
    // The clock of node 3 still says 2.000. Its commit is later than 3.000 all the same.
    clients.write(3, 20);
    for id in 1..=2 {
        assert_eq!(clients.read(id, 3_000), Ok(10.into()), "on node {id}");
        assert_eq!(clients.read(id, 3_001), Ok(20.into()), "on node {id}");
    }
    // For node 3, 3.000 is still in the future.
    assert_eq!(clients.read(3, 3_000), Err(SqlState::INVALID_PARAMETER_VALUE));
    assert_eq!(clients.read(2, 4_001), Err(SqlState::INVALID_PARAMETER_VALUE));
    // A time before the table was created.
    assert_eq!(clients.read(1, 500), Err(SqlState::UNDEFINED_TABLE));
    clients.write(1, 30);
    clients.tell(1, 9_000);
    assert_eq!(clients.read(1, 4_999), Ok(20.into()));
    assert_eq!(clients.read(1, 5_000), Ok(30.into()));
}

/// Several commits can come within one millisecond. Once it was read, none may join them.
#[test]
fn the_time_of_the_last_commit_is_final_once_it_was_read() {
    let mut clients = Clients::new();
    for id in 1..=3 {
        clients.tell(id, 1_000);
    }
    clients.execute(1, "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER)");
    clients.execute(1, "INSERT INTO t VALUES (1, 0)");
    clients.write(1, 10);
    assert_eq!(clients.read(1, 1_000), Ok(10.into()));
    clients.write(1, 20);
    assert_eq!(clients.read(1, 1_000), Ok(10.into()));
}

#[test]
fn a_node_without_a_clock_knows_positions_only() {
    let mut clients = Clients::new();
    clients.execute(1, "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER)");
    clients.execute(1, "INSERT INTO t VALUES (1, 0)");
    assert_eq!(clients.read(1, 0), Err(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE));
    let position = clients.cluster.node(1).unwrap().machine().applied();
    clients.write(2, 10);
    let sql = format!("SELECT a FROM t AS OF SYSTEM TIME {position}");
    let reply = clients.execute(1, &sql);
    let ReplyBody::Executed { output: Output::Select { rows, .. }, snapshot, .. } = reply else { panic!("{reply:?}") };
    assert_eq!((rows, snapshot), (vec![vec![0.into()]], Some(position)));
}

/// A relative time is resolved once, when the read comes, however long the log takes to pass it.
#[test]
fn how_long_ago_is_counted_from_when_it_was_asked() {
    let mut clients = Clients::new();
    for id in 1..=3 {
        clients.tell(id, 1_000);
    }
    clients.execute(1, "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER)");
    clients.execute(1, "INSERT INTO t VALUES (1, 0)");
    clients.tell(1, 2_000);
    let reply = clients.execute(1, "SELECT a FROM t AS OF SYSTEM TIME '-0ms'");
    assert!(matches!(reply, ReplyBody::Executed { .. }), "{reply:?}");
    clients.cluster.input(1, Input::Tick);
    clients.write(1, 10);
    let reply = clients.execute(1, "SELECT a FROM t AS OF SYSTEM TIME '-1ms'");
    let ReplyBody::Executed { output: Output::Select { rows, .. }, .. } = reply else { panic!("{reply:?}") };
    assert_eq!(rows, [[0.into()]]);
}

/// A statement with too many steps fails, so that it does not block its node.
#[test]
fn a_cross_join_does_not_keep_a_node_busy() {
    let mut clients = Clients::new();
    clients.execute(1, "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER)");
    let rows: Vec<String> = (0..50).map(|id| format!("({id}, {id})")).collect();
    clients.execute(1, &format!("INSERT INTO t VALUES {}", rows.join(", ")));
    // A session may change its settings only within the node's limits.
    let set = clients.execute(1, "SET max_steps = 0");
    assert!(matches!(set, ReplyBody::Failed(ref error) if error.state == SqlState::INVALID_PARAMETER_VALUE), "{set:?}");
    let sql =
        "SELECT count(*) FROM t, t AS a, t AS b, t AS c, t AS d, t AS e WHERE t.a + a.a + b.a + c.a + d.a + e.a < 0";
    let reply = clients.execute(1, sql);
    assert!(matches!(reply, ReplyBody::Failed(ref error) if error.state == SqlState::QUERY_CANCELED), "{reply:?}");
    clients.write(1, 1);
}

/// Under READ COMMITTED, each statement normally reads the latest commit.
#[test]
fn a_transaction_in_the_past_stays_there_under_read_committed() {
    let mut clients = Clients::new();
    clients.execute(1, "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER)");
    clients.execute(1, "INSERT INTO t VALUES (1, 0)");
    let position = clients.cluster.node(1).unwrap().machine().applied();
    clients.write(2, 10);
    clients.transactions += 1;
    let (transaction, params) = (clients.transactions, Vec::new());
    let begin = format!("BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY AS OF SYSTEM TIME {position}");
    let replies = [(begin.as_str(), false), ("SELECT a FROM t", true)].map(|(sql, begun)| {
        clients.ask(1, Body::Execute { sql: sql.into(), params: params.clone(), transaction, begun, retry: false })
    });
    let [_, ReplyBody::Executed { output: Output::Select { rows, .. }, .. }] = replies else { panic!("{replies:?}") };
    assert_eq!(rows, [[0.into()]]);
}

#[test]
fn a_majority_overrules_a_wrong_clock() {
    for odd in 1..=3 {
        for error in [YEAR, -YEAR, 2_000, -2_000] {
            let mut clients = Clients::with_wrong_clock(3, odd, error);
            for id in 1..=3 {
                assert_eq!([4_999, 5_000].map(|time| clients.read(id, time)), [Ok(0.into()), Ok(10.into())]);
                assert_eq!(clients.cluster.node(id).unwrap().clock_error_ms(), if id == odd { error } else { 0 });
            }
        }
    }
}

#[test]
fn two_clocks_that_disagree_do_not_spoil_the_past() {
    for odd in 1..=2 {
        for (error, meanwhile) in [(YEAR, REFUSED), (-YEAR, Ok(10.into()))] {
            let mut clients = Clients::with_wrong_clock(2, odd, error);
            (1..=2).for_each(|id| assert_eq!(clients.read(id, 6_000), meanwhile));
            clients.pass_to(9_000, odd, 0);
            assert_eq!([4_999, 5_000].map(|time| clients.read(odd, time)), [Ok(0.into()), Ok(10.into())]);
        }
    }
}

#[test]
fn times_go_on_when_the_clock_of_a_single_node_is_mended() {
    for error in [YEAR, 10_000] {
        let mut clients = Clients::with_wrong_clock(1, 1, error);
        clients.cluster.node_mut(1).unwrap().tell_clocks(BEGINNING + 8_000, 8_000);
        assert_eq!(clients.read(1, 6_000), REFUSED);
        clients.pass_to(8_000, 1, 0);
        clients.pass_to(10_000, 1, 0);
        clients.write(1, 20);
        clients.pass_to(30_000, 1, 0);
        assert_eq!([6_000, 9_999, 29_000].map(|time| clients.read(1, time)), [REFUSED, Ok(10.into()), Ok(20.into())]);
        let era = clients.cluster.node(1).unwrap().machine().store().era();
        clients.cluster.kill(1);
        clients.cluster.start(1);
        clients.cluster.elect();
        assert_eq!(clients.cluster.node(1).unwrap().machine().store().era(), era);
    }
}
