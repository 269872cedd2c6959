//! Counts the allocations of the most frequent steps of a cluster. Unlike times, these counts are the same on each machine.

use allocation_counter::measure;

use super::cluster::Cluster;
use super::panics::Clients;
use crate::node::protocol::Message;
use crate::node::{Input, Ready};
use crate::raft::NodeId;

/// Passes messages in buffers that it uses again, as the real hosts do.
#[derive(Default)]
struct Host {
    ready: Ready,
    network: Vec<Message>,
    delivered: usize,
}

impl Host {
    fn turn(&mut self, cluster: &mut Cluster, id: NodeId, input: Input) {
        let node = cluster.node_mut(id).unwrap();
        node.step(input).unwrap();
        assert!(!node.ready(&mut self.ready).unwrap());
        self.network.append(&mut self.ready.messages);
    }

    fn pass_ticks(&mut self, cluster: &mut Cluster, ticks: usize) {
        for id in (1..=3).cycle().take(3 * ticks) {
            self.turn(cluster, id, Input::Tick);
            while let Some(message) = self.network.pop() {
                self.delivered += 1;
                self.turn(cluster, message.to(), Input::Peer(message));
            }
        }
    }
}

fn three_nodes() -> Clients {
    let mut cluster = Cluster::new(3);
    cluster.start(2);
    cluster.start(3);
    let mut clients = Clients::of(cluster);
    clients.execute(0, "CREATE TABLE t (k INT PRIMARY KEY, v INT)", 1, false).unwrap();
    clients.execute(0, "INSERT INTO t VALUES (1, 0)", 2, false).unwrap();
    clients
}

#[test]
fn idle_turns_and_heartbeats_allocate_nothing() {
    let (mut cluster, mut host) = (three_nodes().cluster, Host::default());
    host.pass_ticks(&mut cluster, 30);
    host.delivered = 0;
    let counted = measure(|| host.pass_ticks(&mut cluster, 30));
    assert_eq!(host.delivered, 40, "ten heartbeats to each follower, and their answers");
    assert_eq!(counted.count_total, 0);
}

/// The count includes the statement, all three logs and stores, and the buffers of the test's own host.
#[test]
fn a_commit_allocates_no_more_than_it_did() {
    let mut clients = three_nodes();
    let mut commit =
        |transaction| _ = clients.execute(0, "UPDATE t SET v = v + 1 WHERE k = 1", transaction, false).unwrap();
    (3..10).for_each(&mut commit);
    let each = measure(|| (10..110).for_each(commit)).count_total / 100;
    assert!((1..=150).contains(&each), "a commit makes {each} allocations");
}
