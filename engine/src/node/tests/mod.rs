//! Tests with a whole cluster and its clients.

mod allocations;
mod analysis;
mod as_of;
mod backups;
mod budget;
mod clients;
mod cluster;
mod divergence;
mod facts;
mod full;
mod golden;
mod indexes;
mod jobs;
mod members;
mod notify;
mod panics;
mod planning;
mod power;
mod promises;
mod repair;
mod retention;
mod roster;
mod snapshots;
mod staged_elections;
mod staging;
mod temporary;
mod tuning;
mod waits;

use cluster::Cluster;

use super::Input;
use super::protocol::Message;

#[test]
fn a_proposal_that_does_not_decode_never_reaches_the_log() {
    let mut cluster = Cluster::new(1);
    cluster.start(1);
    cluster.elect();
    let last = |cluster: &Cluster| cluster.node(1).unwrap().raft().last_index();
    let before = last(&cluster);
    let upgrade = super::Command::Upgrade { version: 255 }.encode().unwrap();
    for garbage in [&[][..], &upgrade, &[0xff; 40], &[0, 1, 2]] {
        cluster.input(1, Input::Peer(Message::Propose { from: 9, to: 1, command: garbage.into() }));
    }
    assert_eq!(last(&cluster), before);
}
