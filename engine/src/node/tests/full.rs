//! A node whose disk is full: reads go on, and writes fail until there is space again.

use std::collections::BTreeSet;

use super::cluster::open_store;
use super::panics::statement;
use crate::disk::AnyDisk;
use crate::disk::{DeferringDisk, Disk, File as _};
use crate::mvcc::Commit;
use crate::node::peer_space::SpaceReport;
use crate::node::protocol::{Body, Message, ReplyBody, Request};
use crate::node::{self, Command, Config, Input, Node, Ready};
use crate::raft;
use crate::sql::{Output, SqlState};
use crate::storage::AnyStorage;
use crate::storage::{BTree, BTreeOptions};
use engine_testing::faulty::FaultyDisk;

/// The only node of a cluster, with one client.
struct Alone {
    node: Node,
    connection: u64,
    requests: u64,
}

fn config() -> Config {
    // A collection is always due.
    Config { retention: Some(1), ..super::cluster::quiet(1) }
}

fn open<D: Disk>(disk: &D, earlier_lives: u64) -> Node {
    Node::open(config(), AnyDisk::local(disk.clone()), earlier_lives + 1, &mut open_store).unwrap()
}

impl Alone {
    fn start(disk: &impl Disk) -> Self {
        node::format(disk).unwrap();
        Self::open(disk, 0)
    }

    /// Each life of the node has its own seed and its own numbers of transactions.
    fn open(disk: &impl Disk, earlier_lives: u64) -> Self {
        let node = open(disk, earlier_lives);
        let mut alone = Self { node, connection: 0, requests: 100 * earlier_lives };
        let ReplyBody::Connected(connection) = alone.ask(Body::Connect) else { panic!("not connected") };
        alone.connection = connection;
        alone
    }

    fn send(&mut self, body: Body) {
        self.requests += 1;
        let request = Request { client: 1, connection: self.connection, request: self.requests, body };
        self.node.step(Input::Client(request)).unwrap();
    }

    fn ask(&mut self, body: Body) -> ReplyBody {
        self.send(body);
        self.answer()
    }

    fn answer(&mut self) -> ReplyBody {
        let mut ready = Ready::default();
        loop {
            let more = self.node.ready(&mut ready).unwrap();
            if let Some(reply) = ready.replies.pop() {
                return reply.body.clone();
            }
            if !more {
                self.node.step(Input::Tick).unwrap();
            }
        }
    }

    fn execute(&mut self, sql: &str, begun: bool) -> Result<Output, SqlState> {
        let transaction = if begun { 1_000 } else { self.requests };
        match self.ask(statement(sql, transaction, begun)) {
            ReplyBody::Executed { output, .. } => Ok(output),
            ReplyBody::Failed(error) => Err(error.state),
            other => panic!("{other:?}"),
        }
    }
}

fn rows(client: &mut Alone) -> usize {
    match client.execute("SELECT id FROM t", false) {
        Ok(Output::Select { rows, .. }) => rows.len(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_node_starts_on_a_full_disk_and_writes_when_there_is_space() {
    let disk = FaultyDisk::default();
    let mut client = Alone::start(&disk);
    client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)", false).unwrap();
    client.execute("INSERT INTO t VALUES (1)", false).unwrap();
    drop(client);
    disk.crash(|| false);

    disk.limit_space(0);
    let deferring = DeferringDisk::new(disk.clone());
    let mut client = Alone::open(&deferring, 1);
    assert_eq!(rows(&mut client), 1);
    assert!(deferring.is_behind(), "the node's election has found no space");
    assert_eq!(client.execute("INSERT INTO t VALUES (2)", false), Err(SqlState::DISK_FULL));
    assert_eq!(rows(&mut client), 1);

    disk.limit_space(1 << 30);
    client.node.step(Input::Tick).unwrap();
    assert_eq!(rows(&mut client), 1);
    assert!(!deferring.is_behind());
    client.execute("INSERT INTO t VALUES (2)", false).unwrap();
    drop((client, deferring));
    disk.crash(|| false);
    assert_eq!(rows(&mut Alone::open(&disk, 2)), 2);
}

#[test]
fn a_crash_takes_no_election_away_that_waits_for_space() {
    // The space decides what a crash leaves of the election: nothing, the vote, or both the vote and the entry.
    let mut stored = BTreeSet::new();
    for space in 0..100 {
        let disk = FaultyDisk::default();
        Alone::start(&disk).execute("CREATE TABLE t (id INTEGER PRIMARY KEY)", false).unwrap();
        disk.limit_space(space);
        let mut client = Alone::open(&DeferringDisk::new(disk.clone()), 1);
        assert_eq!(rows(&mut client), 0);
        let (index, term) = (client.node.raft().commit_index(), client.node.raft().term());
        drop(client);
        disk.crash(|| false);

        let node = open(&DeferringDisk::new(disk.clone()), 2);
        assert_eq!(node.raft().term_at(index), Some(term), "with {space} bytes");
        stored.insert(node.raft().last_index() > index);
    }
    assert_eq!(stored.len(), 2, "some elections have found space, and some have not");
}

#[test]
fn only_writes_fail_until_there_is_space() {
    let disk = FaultyDisk::default();
    let mut client = Alone::start(&disk);
    client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)", false).unwrap();
    client.execute("INSERT INTO t VALUES (1)", false).unwrap();
    disk.limit_space(0);
    for round in 0..20 {
        assert_eq!(client.execute("INSERT INTO t VALUES (2)", false), Err(SqlState::DISK_FULL), "{round}");
        assert_eq!(rows(&mut client), 1);
    }
    client.execute("BEGIN", true).unwrap();
    client.execute("DELETE FROM t", true).unwrap();
    assert_eq!(client.execute("COMMIT", true), Err(SqlState::DISK_FULL));
    assert_eq!(rows(&mut client), 1);
    disk.limit_space(1 << 30);
    client.node.step(Input::Tick).unwrap();
    client.node.ready(&mut Ready::default()).unwrap();
    client.execute("INSERT INTO t VALUES (2)", false).unwrap();
    assert_eq!(rows(&mut client), 2);
}

#[test]
fn a_commit_in_the_log_succeeds_though_the_disk_has_become_full() {
    let disk = FaultyDisk::default();
    let mut client = Alone::start(&disk);
    client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)", false).unwrap();
    client.send(statement("INSERT INTO t VALUES (1)", 100, false));
    let mut ready = Ready::default();
    client.node.ready(&mut ready).unwrap();
    assert!(ready.replies.is_empty(), "the commit is not durable yet");
    disk.limit_space(10_000);
    client.node.step(Input::Tick).unwrap();
    let answer = client.answer();
    assert!(matches!(answer, ReplyBody::Executed { committed: Some(_), .. }), "{answer:?}");
}

#[test]
fn only_removals_may_use_the_reserve() {
    let disk = FaultyDisk::default();
    let mut client = Alone::start(&disk);
    client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)", false).unwrap();
    client.execute("INSERT INTO t VALUES (1), (2)", false).unwrap();
    disk.limit_space(2 << 20);
    assert_eq!(client.execute("INSERT INTO t VALUES (3)", false), Err(SqlState::DISK_FULL));
    assert!(client.node.is_disk_full());
    client.execute("DELETE FROM t WHERE id = 1", false).unwrap();
    disk.limit_space(512 << 10);
    assert_eq!(client.execute("DELETE FROM t", false), Err(SqlState::DISK_FULL));
    client.execute("DROP TABLE t", false).unwrap();
}

/// A compaction does this: it writes a copy, and removes the original.
#[test]
fn space_that_was_borrowed_returns_to_the_reserve_without_a_tick() {
    let disk = FaultyDisk::default();
    let deferring = DeferringDisk::with_reserve(disk.clone()).unwrap();
    let write = |path| deferring.open(path).unwrap().write_at(&vec![1; 3 << 20], 0).unwrap();
    let files_after_catching_up = || {
        deferring.catch_up().unwrap();
        disk.list("reserve").unwrap().len()
    };
    disk.limit_space(1 << 30);
    write("original");
    // Each call writes only half of the files.
    deferring.hold_reserve(4 << 20).and_then(|()| deferring.hold_reserve(4 << 20)).unwrap();
    assert_eq!(files_after_catching_up(), 16);

    disk.limit_space(0);
    write("copy");
    assert_eq!(files_after_catching_up(), 4);
    deferring.remove("original").unwrap();
    assert_eq!(files_after_catching_up(), 15, "the space of one file stays free for small writes");
    disk.limit_space(1 << 30);
    assert_eq!(files_after_catching_up(), 16, "the reserve takes no more than it has lent");
}

/// Node 2 leads term 1, and has committed these entries, which follow the one at `prev_index`.
fn append(prev_index: u64, commands: Vec<Command>) -> Input {
    let entry = |(index, command): (u64, Command)| raft::Entry {
        index,
        term: 1,
        payload: raft::Payload::Command(command.encode().unwrap()),
    };
    let (prev_term, commit) = (prev_index.min(1), prev_index + commands.len() as u64);
    let entries = (prev_index + 1..).zip(commands).map(entry).collect();
    let append = raft::Append { prev_index, prev_term, entries, commit, round: 0, matched: 0 };
    Input::Peer(Message::Raft(raft::Envelope { from: 2, to: 1, term: 1, message: raft::Message::Append(append) }))
}

/// Node 1 of three, which keeps a reserve and defers the writes that find no space.
fn start_follower(disk: &FaultyDisk) -> Node {
    node::format(disk).unwrap();
    let config = Config { peers: [2, 3].into(), ..config() };
    Node::open(config, AnyDisk::local(DeferringDisk::new(disk.clone())), 1, &mut open_store).unwrap()
}

#[test]
fn a_full_follower_waits_and_catches_up() {
    let disk = FaultyDisk::default();
    let mut node = start_follower(&disk);
    for (space, answers) in [(0, false), (0, false), (1 << 30, true)] {
        disk.limit_space(space);
        node.step(Input::Tick).unwrap();
        node.step(append(0, Vec::new())).unwrap();
        let mut ready = Ready::default();
        node.ready(&mut ready).unwrap();
        assert_eq!(ready.messages.iter().any(|message| matches!(message, Message::Raft(_))), answers);
    }
}

#[test]
fn a_mute_follower_blames_its_disk_however_long_it_has_no_leader() {
    let disk = FaultyDisk::default();
    let mut node = start_follower(&disk);
    node.reconfigure(|tuning| tuning.leaderless_ticks = Some(100));
    let mut client = Alone { node, connection: 0, requests: 0 };
    let ReplyBody::Connected(connection) = client.ask(Body::Connect) else { panic!("not connected") };
    client.connection = connection;
    disk.limit_space(0);
    client.node.step(append(0, Vec::new())).unwrap();
    // Each of them waits for a tick.
    for _ in 0..300 {
        assert_eq!(client.execute("SELECT * FROM t", false), Err(SqlState::DISK_FULL));
    }
    disk.limit_space(1 << 30);
    client.node.step(Input::Tick).unwrap();
    assert_eq!(client.execute("SELECT * FROM t", false), Err(SqlState::CANNOT_CONNECT_NOW));
}

#[test]
fn a_full_follower_takes_no_removal_whose_pages_would_use_up_its_reserve() {
    const ROWS: u16 = 1_000;
    let write = |transaction: u64, rows: u16, value: Option<Vec<u8>>| {
        let writes = (0..rows).map(|row| (row.to_be_bytes().to_vec(), value.clone())).collect();
        let commit = Commit { snapshot: transaction - 1, writes, read_keys: Vec::new(), read_ranges: Vec::new() };
        vec![Command::Commit { client: 1, transaction, output: Output::Commit, commit }]
    };
    for (rows, peers_have_room, is_taken) in [(ROWS, true, false), (ROWS, false, true), (10, true, true)] {
        let disk = FaultyDisk::default();
        node::format(&disk).unwrap();
        let config = Config { peers: [2, 3].into(), ..config() };
        let mut store =
            |disk: &AnyDisk, _| BTree::open(disk.clone(), "store", BTreeOptions::default()).map(AnyStorage::BTree);
        let mut node = Node::open(config, AnyDisk::local(disk.clone()), 1, &mut store).unwrap();
        node.step(append(0, write(1, ROWS, Some(vec![7; 900])))).unwrap();
        while node.ready(&mut Ready::default()).unwrap() {}
        if peers_have_room {
            node.gateway.space.peers.reports.extend([2, 3].map(|peer| (peer, SpaceReport::default())));
        }
        disk.limit_space(3 << 20);
        node.step(Input::Tick).unwrap();
        assert!(node.is_disk_full());
        node.step(append(1, write(2, rows, None))).unwrap();
        assert_eq!(node.raft.last_index(), 1 + u64::from(is_taken), "{rows} rows");
    }
}
