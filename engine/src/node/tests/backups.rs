//! Backups of nodes that go on working, and the files that they yield.

use super::cluster::{Cluster, open_store};
use super::repair::{execute, filled};
use super::snapshots::{compact, digest, pass};
use super::waits::Client;
use crate::disk::MemDisk;
use crate::node::{self, Backup, BackupError, BackupReader, BackupStep, Freshness, RestoreError};
use crate::raft::NodeId;

const PATIENCE: u64 = 50;

fn begin(cluster: &Cluster, id: NodeId, allows_stale: bool) -> Backup {
    cluster.node(id).unwrap().begin_backup(PATIENCE, allows_stale)
}

/// The next part, or `None` at the end. Time passes only while the backup waits.
fn part(cluster: &mut Cluster, id: NodeId, backup: &mut Backup) -> Result<Option<Vec<u8>>, BackupError> {
    loop {
        match cluster.node_mut(id).unwrap().continue_backup(backup)? {
            BackupStep::Waiting => pass(cluster, 1),
            BackupStep::Part(bytes) => return Ok(Some(bytes)),
            BackupStep::Ended => return Ok(None),
        }
    }
}

fn parts(cluster: &mut Cluster, id: NodeId, mut backup: Backup) -> Result<Vec<Vec<u8>>, BackupError> {
    std::iter::from_fn(|| part(cluster, id, &mut backup).transpose()).collect()
}

/// A disk with the single node that a backup yields.
fn restore(file: &[u8]) -> Result<MemDisk, RestoreError> {
    let disk = MemDisk::new();
    let files = crate::disk::AnyDisk::local(disk.clone());
    let store = || open_store(&files, Freshness::Kept).unwrap();
    BackupReader::new(file)?.load(store(), |_| {})?;
    node::rescue(&files, &files, store(), |_| 0).unwrap();
    Ok(disk)
}

fn restored(file: &[u8]) -> Cluster {
    let mut cluster = Cluster::new(1);
    *cluster.disk(1) = restore(file).unwrap();
    cluster.start(1);
    cluster
}

fn garbage(cluster: &Cluster, id: NodeId) -> usize {
    cluster.node(id).unwrap().machine().store().uncollected().unwrap()
}

const LARGE: &str = "CREATE TABLE large AS SELECT i, repeat('x', 9999) AS s FROM generate_series(1, 40) i";

#[test]
fn a_backup_is_of_one_position_while_commits_and_garbage_collection_go_on() {
    let mut cluster = Cluster::new(3);
    cluster.retention = Some(2);
    cluster.ids().into_iter().for_each(|id| cluster.start(id));
    cluster.elect();
    execute(&mut cluster, 1, &[LARGE, "CREATE TABLE last AS SELECT 0 AS n"]);
    let mut backup = begin(&cluster, 2, false);
    let mut file = part(&mut cluster, 2, &mut backup).unwrap().unwrap();
    let (position, wanted) = (cluster.node(2).unwrap().machine().applied(), digest(&cluster, 2));
    let mut count = 0;
    while let Some(bytes) = {
        execute(&mut cluster, 2, &["UPDATE last SET n = n + 1", "UPDATE large SET i = i + 1 WHERE i % 7 = 0"]);
        pass(&mut cluster, 3);
        part(&mut cluster, 2, &mut backup).unwrap()
    } {
        file.extend(bytes);
        count += 1;
        if count == 5 {
            assert!(cluster.node(2).unwrap().machine().store().watermark() > position);
            assert!(garbage(&cluster, 2) > garbage(&cluster, 3), "only the node with the backup keeps its garbage");
        }
    }
    assert!(count > 5, "{count} parts");
    pass(&mut cluster, 30);
    assert_eq!(garbage(&cluster, 2), 0);

    let header = BackupReader::new(&file[..]).unwrap().header();
    assert_eq!((header.position, header.is_current), (position, true));
    let mut single = restored(&file);
    assert_eq!(digest(&single, 1), wanted);
    single.elect();
    // New clients, because the backup remembers the transactions of the old ones.
    single.replies = cluster.replies;
    execute(&mut single, 1, &["INSERT INTO last SELECT 1 / (1 - n) FROM last"]);
}

#[test]
fn a_node_that_is_behind_catches_up_first() {
    let mut cluster = filled(3);
    // The answer to an earlier backup says nothing about a later one.
    let earlier = begin(&cluster, 3, false);
    parts(&mut cluster, 3, earlier).unwrap();
    cluster.isolate(3);
    execute(&mut cluster, 1, &["DELETE FROM t"]);
    let acknowledged = cluster.node(1).unwrap().machine().applied();
    let mut backup = begin(&cluster, 3, false);
    assert_eq!(cluster.node_mut(3).unwrap().continue_backup(&mut backup), Ok(BackupStep::Waiting));
    pass(&mut cluster, 1);
    cluster.heal();
    let file = parts(&mut cluster, 3, backup).unwrap().concat();
    assert!(BackupReader::new(&file[..]).unwrap().header().position >= acknowledged);
}

#[test]
fn without_a_quorum_a_backup_fails_or_is_marked_as_stale() {
    let mut cluster = filled(3);
    // It still takes itself for the leader.
    cluster.isolate(1);
    let backup = begin(&cluster, 1, false);
    assert_eq!(parts(&mut cluster, 1, backup), Err(BackupError::Unconfirmed));
    let backup = begin(&cluster, 1, true);
    let file = parts(&mut cluster, 1, backup).unwrap().concat();
    assert!(!BackupReader::new(&file[..]).unwrap().header().is_current);
    assert_eq!(digest(&restored(&file), 1), digest(&cluster, 1));

    cluster.join(4);
    let backup = begin(&cluster, 4, true);
    assert_eq!(parts(&mut cluster, 4, backup), Err(BackupError::NoData));
}

#[test]
fn a_snapshot_from_a_peer_ends_a_backup() {
    let mut cluster = filled(3);
    let mut backup = begin(&cluster, 3, false);
    part(&mut cluster, 3, &mut backup).unwrap();
    cluster.isolate(3);
    compact(&mut cluster);
    cluster.heal();
    pass(&mut cluster, 60);
    assert_eq!(digest(&cluster, 3), digest(&cluster, 1));
    assert_eq!(part(&mut cluster, 3, &mut backup), Err(BackupError::Interrupted));
}

fn verify(file: &[u8]) -> Result<(), RestoreError> {
    BackupReader::new(file)?.verify(|_| {})
}

#[test]
fn every_cut_and_every_wrong_bit_is_noticed() {
    let mut cluster = filled(1);
    let backup = begin(&cluster, 1, false);
    let mut file = parts(&mut cluster, 1, backup).unwrap().concat();
    verify(&file).unwrap();
    for place in 0..file.len() {
        let is_mark = place < 8;
        let cut = verify(&file[..place]).unwrap_err();
        assert!(is_mark || matches!(cut, RestoreError::Truncated { length } if length == place as u64), "{cut}");
        file[place] ^= 1 << (place % 8);
        let flipped = verify(&file).unwrap_err();
        assert!(is_mark || matches!(flipped, RestoreError::Damaged { .. }), "{place}: {flipped}");
        file[place] ^= 1 << (place % 8);
    }
    file.push(0);
    assert!(verify(&file).unwrap_err().to_string().ends_with("something follows its end"));
}

#[test]
fn a_part_is_valid_only_in_its_place() {
    let mut cluster = filled(1);
    execute(&mut cluster, 1, &[LARGE]);
    let [own, other] = ["DELETE FROM t", "DROP TABLE t"].map(|sql| {
        execute(&mut cluster, 1, &[sql]);
        let backup = begin(&cluster, 1, false);
        parts(&mut cluster, 1, backup).unwrap()
    });
    let refuses = |change: &dyn Fn(&mut Vec<Vec<u8>>)| {
        let mut parts = own.clone();
        change(&mut parts);
        matches!(restore(&parts.concat()), Err(RestoreError::Damaged { .. }))
    };
    assert!(!refuses(&|_| {}));
    assert!(refuses(&|parts| parts.swap(2, 3)));
    assert!(refuses(&|parts| _ = parts.remove(2)));
    assert!(refuses(&|parts| parts.insert(2, own[2].clone())));
    assert!(refuses(&|parts| parts[2].clone_from(&other[2])));
}

#[test]
fn a_restored_node_gives_out_no_id_of_a_transaction_again() {
    let mut cluster = filled(1);
    let backup = begin(&cluster, 1, false);
    let file = parts(&mut cluster, 1, backup).unwrap().concat();
    let id = |cluster: &mut Cluster| Client::new(cluster, 1).run(cluster, "SELECT txid_current()");
    assert_eq!(id(&mut cluster), "1");
    for (now, wanted) in [(0, (1_u64 << 32) + 1), (1_800_000_000_000, 1_800_000_000_000_001)] {
        let mut cluster = Cluster::new(1);
        let disk = MemDisk::new();
        let files = crate::disk::AnyDisk::local(disk.clone());
        let store = || open_store(&files, Freshness::Kept).unwrap();
        BackupReader::new(&file[..]).unwrap().load(store(), |_| {}).unwrap();
        node::rescue_at(Some(now), &files, &files, store(), |_| 0).unwrap();
        *cluster.disk(1) = disk;
        cluster.start(1);
        cluster.elect();
        assert_eq!(id(&mut cluster), wanted.to_string());
    }
}
