//! The cache of results and automatic indexes in a cluster.

use super::retention::Group;
use crate::node::Retention;
use crate::raft::NodeId;

fn group() -> Group {
    let mut group = Group::new(100_000, Retention::default());
    group.write("CREATE TABLE u (a INTEGER, b INTEGER)");
    group.write("INSERT INTO u VALUES (1, 1), (2, 2)");
    group
}

fn value(group: &mut Group, id: NodeId, sql: &str) -> String {
    group.value(id, sql).unwrap().to_string()
}

/// Makes an index worth its build on one node.
fn search(group: &mut Group, id: NodeId, table: &str, condition: &str) {
    (0..30).for_each(|_| drop(value(group, id, &format!("SELECT count(*) FROM {table} WHERE {condition}"))));
}

/// For each index that is no primary key, whether it is finished.
fn indexes(group: &mut Group) -> String {
    for _ in 0..40 {
        group.wait(1);
        group.run_jobs();
    }
    value(group, group.leader, "SELECT string_agg(indisvalid::text, ' ') FROM pg_index WHERE NOT indisprimary")
}

#[test]
fn a_write_on_another_node_outdates_a_result() {
    let group = &mut group();
    let (id, sum) = (group.follower, "SELECT sum(a) FROM u");
    group.cluster.node_mut(id).unwrap().reconfigure(|tuning| tuning.result_cache_bytes = 1 << 16);
    assert_eq!([value(group, id, sum), value(group, id, sum)], ["3", "3"]);
    group.write("DELETE FROM u WHERE a = 1");
    assert_eq!([value(group, id, sum), value(group, id, "SELECT hits FROM orrery_result_cache")], ["2", "1"]);
}

#[test]
fn nodes_that_build_at_once_keep_the_limit() {
    let group = &mut group();
    search(group, group.leader, "t", "v = 'x'");
    search(group, group.follower, "u", "a = 1");
    for (limit, built) in [(0, "NULL"), (1, "true"), (3, "true true")] {
        (1..=3).for_each(|id| {
            group
                .cluster
                .node_mut(id)
                .unwrap()
                .reconfigure(|tuning| (tuning.automatic_indexes, tuning.advisor_ticks) = (limit, 5));
        });
        assert_eq!(indexes(group), built);
    }
}

#[test]
fn another_node_finishes_an_interrupted_build() {
    let group = &mut group();
    search(group, group.follower, "u", "a = 1");
    // The build waits for this writer.
    group.write("BEGIN");
    group.write("INSERT INTO u VALUES (3, 3)");
    group
        .cluster
        .node_mut(group.follower)
        .unwrap()
        .reconfigure(|tuning| (tuning.automatic_indexes, tuning.advisor_ticks) = (1, 5));
    group.wait(10);
    let node = group.cluster.node_mut(group.follower).unwrap();
    node.reconfigure(|tuning| (tuning.automatic_indexes, tuning.advisor_ticks) = (0, 5));
    node.cancel(node.own_client());
    group.wait(5);
    group.write("COMMIT");
    assert_eq!(indexes(group), "false");
    group
        .cluster
        .node_mut(group.leader)
        .unwrap()
        .reconfigure(|tuning| (tuning.automatic_indexes, tuning.advisor_ticks) = (1, 5));
    assert_eq!(indexes(group), "true");
    assert_eq!(value(group, group.leader, "SELECT b FROM u WHERE a = 3"), "3");
}
