//! Nodes whose disks are wiped, damaged, or replaced by an older image: what they repair on their own, what they
//! recover from their peers, and when they stop.

use std::collections::BTreeSet;

use super::cluster::{Cluster, open_store};
use crate::disk::AnyDisk;
use crate::disk::{Disk, ErrorKind, File, MemDisk};
use crate::mvcc::Store;
use crate::node::protocol::{Body, ReplyBody, Request};
use crate::node::{self, Config, Error, Freshness, Machine, Node, Repair};
use crate::raft::{self, Entry, HardState, Log, NodeId, Opened, Payload};
use crate::storage::AnyStorage;
use crate::storage::{self, Storage};
use engine_testing::faulty::{Fault, FaultyDisk, Random};

pub(super) const LOG: &str = "raft/log";
pub(super) const DATA: &str = "store/data";

/// Runs statements on a node, each as a new client.
pub(super) fn execute(cluster: &mut Cluster, node: NodeId, statements: &[&str]) {
    for sql in statements {
        let client = cluster.replies.len() as u64 + 1;
        cluster.request(node, Request { client, connection: 0, request: 1, body: Body::Connect });
        let Some(ReplyBody::Connected(connection)) = cluster.replies.last().map(|reply| reply.body.clone()) else {
            panic!("not connected");
        };
        let body = Body::Execute { sql: (*sql).into(), params: vec![], transaction: 1, begun: false, retry: false };
        cluster.request(node, Request { client, connection, request: 2, body: body.clone() });
        if let ReplyBody::Redirected(_) = cluster.replies.last().unwrap().body {
            cluster.request(node, Request { client, connection, request: 3, body });
        }
        if cluster.replies.last().unwrap().request == 1 {
            // The leader has asked only a peer that cannot confirm the read. Its next heartbeat asks all.
            let leader = cluster.node(node).unwrap().raft().leader().unwrap();
            (0..raft::Options::default().heartbeat_ticks).for_each(|_| cluster.tick(leader));
        }
        let reply = cluster.replies.last().unwrap();
        assert!(reply.client == client && matches!(reply.body, ReplyBody::Executed { .. }), "{sql}: {:?}", reply.body);
    }
}

/// A cluster led by node 1, with a table of ten rows.
pub(super) fn filled(size: u8) -> Cluster {
    let mut cluster = Cluster::new(size);
    cluster.ids().into_iter().for_each(|id| cluster.start(id));
    (0..raft::Options::default().election_ticks * 2).for_each(|_| cluster.tick(1));
    assert_eq!(cluster.elect(), 1);
    execute(&mut cluster, 1, &["CREATE TABLE t (id INT PRIMARY KEY, x INT)"]);
    for row in 0..10 {
        execute(&mut cluster, size, &[&format!("INSERT INTO t VALUES ({row}, {row})")]);
    }
    pass(&mut cluster);
    cluster
}

/// Advances the leader's time, so that heartbeats tell all nodes about commits and losses.
fn pass(cluster: &mut Cluster) {
    let leader = cluster.elect();
    (0..10).for_each(|_| cluster.tick(leader));
}

fn bytes(disk: &MemDisk, path: &str) -> Vec<u8> {
    let file = disk.open(path).unwrap();
    let mut bytes = vec![0; file.len().unwrap() as usize];
    file.read_at(&mut bytes, 0).unwrap();
    bytes
}

/// Flips a bit in the middle of a file.
pub(super) fn damage(disk: &MemDisk, path: &str) {
    let bytes = bytes(disk, path);
    let middle = bytes.len() / 2;
    disk.open(path).unwrap().write_at(&[bytes[middle] ^ 1], middle as u64).unwrap();
}

/// A new disk with copies of some files.
pub(super) fn copy(disk: &MemDisk, paths: &[&str]) -> MemDisk {
    let copy = MemDisk::new();
    for path in paths {
        copy.create_dir(path.split('/').next().unwrap()).unwrap();
        copy.open(path).unwrap().write_at(&bytes(disk, path), 0).unwrap();
    }
    copy
}

/// The names of a node's files, without locks.
fn names(disk: &MemDisk) -> Vec<String> {
    let names = ["raft", "store"].map(|dir| disk.list(dir).unwrap_or_default());
    names.into_iter().flatten().filter(|name| name != "lock").collect()
}

/// Asserts that all nodes are voters and hold the same data.
fn demand_equal(cluster: &Cluster) {
    let state = |id| {
        let node = cluster.node(id).unwrap();
        assert!(!node.is_recovering(), "{id} has not been reinstated");
        (node.machine().applied(), node.machine().store().digest().unwrap())
    };
    let first = state(1);
    cluster.ids().into_iter().for_each(|id| assert_eq!(state(id), first, "node {id}"));
}

/// Asserts that the node recovers and becomes a voter again: with another node down, a commit needs its
/// acknowledgement.
fn demand_recovery(cluster: &mut Cluster, id: NodeId) {
    assert!(cluster.node(id).unwrap().is_recovering());
    assert_eq!(cluster.node(id).unwrap().machine().applied(), 0, "the store of before is not trusted");
    pass(cluster);
    demand_equal(cluster);
    let other = cluster.ids().into_iter().find(|&other| other != id && other != cluster.elect()).unwrap();
    cluster.kill(other);
    execute(cluster, id, &["INSERT INTO t VALUES (100, 1)"]);
    cluster.start(other);
    pass(cluster);
    demand_equal(cluster);
}

#[test]
fn a_damaged_store_is_rebuilt_from_the_log() {
    for size in [1, 2, 3] {
        let mut cluster = filled(size);
        cluster.kill(size);
        damage(cluster.disk(size), DATA);
        let damaged = bytes(cluster.disk(size), DATA);
        cluster.start(size);
        let node = cluster.node(size).unwrap();
        let Repair::StoreRebuilt(storage::Error::Corrupt { path, .. }) = node.repaired() else {
            panic!("{:?}", node.repaired())
        };
        assert_eq!(path, DATA);
        assert!(!node.is_recovering() && node.machine().applied() == 0 && node.raft().last_index() > 10);
        pass(&mut cluster);
        demand_equal(&cluster);
        assert_eq!(bytes(cluster.disk(size), "store/data.damaged"), damaged);
        // The next start has nothing to repair.
        cluster.kill(size);
        cluster.start(size);
        assert_eq!(*cluster.node(size).unwrap().repaired(), Repair::Nothing);
        pass(&mut cluster);
        demand_equal(&cluster);
    }
}

#[test]
fn a_wiped_node_recovers_from_its_peers() {
    for id in 1..=3 {
        let mut cluster = filled(3);
        cluster.kill(id);
        *cluster.disk(id) = MemDisk::new();
        cluster.start(id);
        let reason = storage::Error::NotFormatted { path: LOG.into() };
        assert_eq!(*cluster.node(id).unwrap().repaired(), Repair::LogLost(Some(reason.into())));
        demand_recovery(&mut cluster, id);
    }
}

#[test]
fn a_damaged_log_is_set_aside_with_the_store() {
    let mut cluster = filled(3);
    cluster.kill(2);
    damage(cluster.disk(2), LOG);
    let before = [LOG, DATA].map(|path| bytes(cluster.disk(2), path));
    cluster.start(2);
    let repair = cluster.node(2).unwrap().repaired();
    assert!(matches!(repair, Repair::LogLost(Some(Error::Storage(storage::Error::Corrupt { .. })))), "{repair:?}");
    assert_eq!(["raft/log.damaged", "store/data.damaged"].map(|path| bytes(cluster.disk(2), path)), before);
    demand_recovery(&mut cluster, 2);
}

/// The store still holds effects of entries that the log has lost.
#[test]
fn a_log_that_ends_before_the_store_is_lost() {
    let mut cluster = filled(3);
    let older = copy(cluster.disk(2), &[LOG]);
    (20..40).for_each(|row| execute(&mut cluster, 2, &[&format!("INSERT INTO t VALUES ({row}, 0)")]));
    cluster.kill(2);
    let disk = copy(cluster.disk(2), &[DATA]);
    disk.create_dir("raft").unwrap();
    disk.open(LOG).unwrap().write_at(&bytes(&older, LOG), 0).unwrap();
    *cluster.disk(2) = disk;
    cluster.start(2);
    let repair = cluster.node(2).unwrap().repaired();
    assert!(matches!(repair, Repair::LogLost(Some(Error::StoreAheadOfLog { .. }))), "{repair:?}");
    demand_recovery(&mut cluster, 2);
}

/// An older image of a whole disk looks valid. Only the leader knows that the node had acknowledged more.
#[test]
fn an_older_disk_is_found_out_by_the_leader() {
    let mut cluster = filled(3);
    let older = copy(cluster.disk(3), &[LOG, DATA]);
    execute(&mut cluster, 1, &["INSERT INTO t VALUES (50, 0)"]);
    cluster.kill(3);
    *cluster.disk(3) = older;
    cluster.start(3);
    assert_eq!(*cluster.node(3).unwrap().repaired(), Repair::Nothing);
    cluster.stopped = Some(Vec::new());
    (0..5).for_each(|_| cluster.tick(1));
    let stopped = cluster.stopped.take().unwrap();
    assert!(matches!(stopped[..], [(3, Error::Forgot(raft::Forgot { acknowledged, last }))] if acknowledged > last));
    assert!(cluster.node(3).is_none());
    cluster.start(3);
    assert!(matches!(cluster.node(3).unwrap().repaired(), Repair::LogLost(Some(_))));
    demand_recovery(&mut cluster, 3);
}

/// If the peers are no quorum, they cannot reinstate a node. So it stops, and its disk is not changed.
#[test]
fn a_node_that_its_peers_cannot_spare_stops() {
    for size in [1, 2] {
        let mut cluster = filled(size);
        cluster.kill(size);
        let whole = copy(cluster.disk(size), &[LOG, DATA]);
        let mut demand_stop = |disk: MemDisk, expected: fn(&Error) -> bool| {
            let before = names(&disk);
            *cluster.disk(size) = disk.clone();
            for _ in 0..2 {
                let error = cluster.try_start(size).unwrap_err();
                assert!(expected(&error), "{error}");
                assert_eq!(names(&disk), before);
            }
        };
        demand_stop(MemDisk::new(), |error| matches!(error, Error::Storage(storage::Error::NotFormatted { .. })));
        damage(&whole, LOG);
        demand_stop(copy(&whole, &[LOG, DATA]), |error| {
            matches!(error, Error::Storage(storage::Error::Corrupt { .. }))
        });
        let fresh = copy(&whole, &[DATA]);
        node::format(&fresh).unwrap();
        demand_stop(fresh, |error| matches!(error, Error::StoreAheadOfLog { last: 0, .. }));
    }
    // An older image reveals itself only through the leader. Here too nothing is set aside.
    let mut cluster = filled(2);
    let older = copy(cluster.disk(2), &[LOG, DATA]);
    execute(&mut cluster, 1, &["INSERT INTO t VALUES (50, 0)"]);
    cluster.kill(2);
    *cluster.disk(2) = older;
    cluster.start(2);
    cluster.stopped = Some(Vec::new());
    (0..5).for_each(|_| cluster.tick(1));
    assert!(matches!(cluster.stopped.take().unwrap()[..], [(2, Error::Forgot(_))]));
    assert_eq!(cluster.disk(2).list("raft").unwrap(), ["lock", "log"]);
}

pub(super) fn config() -> Config {
    Config { peers: BTreeSet::from([2, 3]), ..super::cluster::quiet(1) }
}

#[test]
fn a_store_in_memory_needs_no_repair() {
    let disk = MemDisk::new();
    let mut asked = Vec::new();
    let node = Node::open(config(), AnyDisk::local(disk.clone()), 1, &mut |_, freshness| {
        asked.push(freshness);
        Ok(AnyStorage::in_memory())
    });
    assert!(node.unwrap().is_recovering());
    assert_eq!(asked, [Freshness::Empty]);
    // The first start has begun a new log, but the node never took part. The second start continues with that log.
    let node = Node::open(config(), AnyDisk::local(disk), 2, &mut |_, _| Ok(AnyStorage::in_memory())).unwrap();
    assert_eq!((node.is_recovering(), node.repaired()), (true, &Repair::LogLost(None)));
}

/// A disk with a log of six entries, and a store that has applied them.
pub(super) fn used() -> FaultyDisk {
    let disk = FaultyDisk::default();
    node::format(&disk).unwrap();
    let entries: Vec<Entry> = (1..=6).map(|index| Entry { index, term: 2, payload: Payload::Empty }).collect();
    let Opened::Whole(mut log, _) = Log::open(disk.clone(), "raft").unwrap() else { panic!("it was formatted") };
    log.append(Some(HardState { term: 2, vote: Some(2), recovering: None }), &entries[..3]).unwrap();
    log.sync().unwrap();
    log.append(None, &entries[3..]).unwrap();
    log.sync().unwrap();
    let store = open_store(&AnyDisk::local(disk.clone()), Freshness::Kept).unwrap();
    let mut machine = Machine::new(Store::new(store).unwrap(), 1);
    for entry in &entries {
        machine.apply(entry).unwrap();
    }
    disk
}

/// Flips a bit that was durable.
fn damage_durably(disk: &FaultyDisk, path: &str) {
    let mut bytes = disk.bytes(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    disk.put(path, &bytes);
}

pub(super) fn open(disk: &FaultyDisk, seed: u64) -> Result<Node, Error> {
    Node::open(config(), AnyDisk::local(disk.clone()), seed, &mut open_store)
}

/// Loses power at each operation of `open`, and again during the next attempt. Whenever `open` succeeds, `check` must
/// hold.
fn crash_everywhere(disk: fn() -> FaultyDisk, check: fn(&Node)) {
    let operations = {
        let disk = disk();
        disk.restart_process();
        check(&open(&disk, 1).unwrap());
        disk.operations()
    };
    for at in 0..=operations {
        for again in (0..=operations).step_by(3) {
            let disk = disk();
            let mut random = Random((at * 1_000 + again) as u64);
            for (seed, at) in [(1, at), (2, again)] {
                disk.restart_process();
                disk.fault_at(at, Fault::PowerLoss);
                if let Ok(node) = open(&disk, seed) {
                    check(&node);
                }
                disk.lose_power(&mut random);
            }
            check(&open(&disk, 3).unwrap());
        }
    }
}

#[test]
fn a_crash_in_the_middle_of_amnesia_never_makes_a_voter() {
    let check = |node: &Node| {
        assert!(node.is_recovering());
        assert!(matches!(node.repaired(), Repair::LogLost(_)), "{:?}", node.repaired());
        assert_eq!((node.raft().last_index(), node.machine().applied()), (0, 0));
    };
    let damaged_log = || {
        let disk = used();
        damage_durably(&disk, LOG);
        disk
    };
    let store_ahead = || {
        let disk = used();
        let log = disk.bytes(LOG).unwrap();
        disk.put(LOG, &log[..log.len() - 10]);
        disk
    };
    let both_damaged = || {
        let disk = used();
        damage_durably(&disk, LOG);
        damage_durably(&disk, DATA);
        disk
    };
    for disk in [damaged_log, store_ahead, both_damaged] {
        crash_everywhere(disk, check);
    }
}

#[test]
fn a_crash_while_the_store_is_rebuilt_loses_nothing() {
    let damaged_store = || {
        let disk = used();
        damage_durably(&disk, DATA);
        disk
    };
    crash_everywhere(damaged_store, |node| {
        assert!(!node.is_recovering());
        assert_eq!((node.raft().last_index(), node.raft().vote(), node.machine().applied()), (6, Some(2), 0));
    });
}

#[test]
fn what_cannot_be_read_is_repaired_like_damage() {
    // The log is opened before the store, so this error hits both.
    let disk = used();
    let mut opened = 0;
    disk.fail(Some(("read", ErrorKind::Io)));
    let node = Node::open(config(), AnyDisk::local(disk.clone()), 1, &mut |files, freshness| {
        assert_eq!(freshness, Freshness::Empty);
        opened += 1;
        disk.fail(None);
        open_store(files, freshness)
    });
    let node = node.unwrap();
    let repair = node.repaired();
    assert!(matches!(repair, Repair::LogLost(Some(Error::Storage(storage::Error::Unreadable(_))))), "{repair:?}");
    assert!(node.is_recovering() && opened == 1);

    // Here only the store is unreadable.
    let disk = used();
    let node = Node::open(config(), AnyDisk::local(disk.clone()), 1, &mut |files, freshness| {
        disk.fail((freshness == Freshness::Kept).then_some(("read", ErrorKind::Io)));
        open_store(files, freshness)
    });
    let node = node.unwrap();
    assert!(matches!(node.repaired(), Repair::StoreRebuilt(storage::Error::Unreadable(_))), "{:?}", node.repaired());
    assert!(!node.is_recovering() && node.raft().last_index() == 6);
    assert_eq!(node.machine().store().storage().status().keys, 0);
}
