//! Statistics that the leader renews in the background.

use super::retention::Group;
use crate::mvcc::space::ESTIMATES;
use crate::node::Retention;
use crate::sql::Output;
use crate::storage::encoding::keycode::prefix_range;

fn group() -> Group {
    let mut group = Group::new(100_000, Retention::default());
    (1..=3).for_each(|id| group.cluster.node_mut(id).unwrap().reconfigure(|tuning| tuning.analyze_ticks = Some(5)));
    group
}

/// Returns how many jobs there were.
fn rest(group: &mut Group) -> usize {
    group.wait(20);
    let jobs = group.cluster.jobs.len();
    group.run_jobs();
    jobs
}

fn known_rows(group: &mut Group) -> String {
    group.value(group.follower, "SELECT reltuples::int FROM pg_class WHERE relname = 't'").unwrap().to_string()
}

fn estimates(group: &Group) -> usize {
    let store = group.cluster.node(group.follower).unwrap().machine().store();
    store.snapshot_scan(prefix_range(&[ESTIMATES]), store.applied()).unwrap().count()
}

#[test]
fn enough_changes_lead_to_new_statistics_and_plans() {
    let mut group = group();
    assert_eq!((rest(&mut group), known_rows(&mut group)), (0, "-1".into()));
    let plan = |group: &mut Group| group.run(group.follower, "EXPLAIN SELECT * FROM t").unwrap();
    let before = plan(&mut group);
    group.load("t");
    assert_eq!((rest(&mut group), known_rows(&mut group)), (1, "101".into()));
    assert_ne!(plan(&mut group), before);
    group.write("DELETE FROM t WHERE k > 50");
    assert_eq!((rest(&mut group), known_rows(&mut group)), (0, "101".into()));
    group.write("DELETE FROM t WHERE k > 35");
    assert_eq!((rest(&mut group), known_rows(&mut group)), (1, "36".into()));
    group.write("DELETE FROM t WHERE k > 30");
    group.write("ANALYZE t");
    assert_eq!((rest(&mut group), known_rows(&mut group)), (0, "31".into()));
}

#[test]
fn no_transaction_fails_or_waits() {
    for locks in ["on", "off"] {
        for sql in ["UPDATE t SET v = '' WHERE v < 'a'", "ANALYZE t", "DROP TABLE t", "LOCK TABLE t"] {
            let mut group = group();
            group.load("t");
            for sql in [&format!("SET implicit_locks = {locks}"), "BEGIN ISOLATION LEVEL SERIALIZABLE", sql] {
                group.run(group.follower, sql).unwrap();
            }
            assert_eq!((rest(&mut group), estimates(&group)), (1, 1));
            group.run(group.follower, "CREATE TABLE written (n INTEGER)").unwrap();
            assert_eq!(group.run(group.follower, "COMMIT"), Ok(Output::Commit), "{sql}");
        }
    }
}

#[test]
fn an_estimate_does_not_outlive_its_types_or_its_table() {
    let mut group = group();
    group.load("t");
    group.wait(20);
    let late = std::mem::take(&mut group.cluster.jobs);
    group.write("ALTER TABLE t ALTER v TYPE INTEGER USING 1");
    group.cluster.jobs = late;
    group.run_jobs();
    assert_eq!((estimates(&group), known_rows(&mut group)), (1, "-1".into()));
    group.write("DROP TABLE t");
    group.write("CREATE TABLE u (k INTEGER, v TEXT)");
    group.load("u");
    while rest(&mut group) > 0 {}
    assert_eq!(estimates(&group), 1);
}

/// A step reads one version here, so the count takes over 100 steps.
#[test]
fn a_count_takes_its_time_unless_it_is_urgent() {
    crate::knob::all().into_iter().find(|knob| knob.name == "mvcc.count_step").unwrap().set(1);
    let rests_until_statistics = |bytes: u64, next: &str| {
        let mut group = Group::new(100_000, Retention { bytes, ..Retention::default() });
        group.load("t");
        let now = |group: &Group| group.cluster.node(group.leader).unwrap().gateway.now;
        let start = now(&group);
        group.write(next);
        assert!(now(&group) < start + 20, "{next} has waited");
        group.cluster.node_mut(group.leader).unwrap().reconfigure(|tuning| tuning.analyze_ticks = Some(5));
        (1..10).find(|_| rest(&mut group) > 0)
    };
    assert_eq!(rests_until_statistics(1 << 30, "SELECT 1"), Some(4));
    assert_eq!(rests_until_statistics(1 << 30, "VACUUM"), Some(1));
    assert_eq!(rests_until_statistics(1, "SELECT 1"), Some(1));
}
