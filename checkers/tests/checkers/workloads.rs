//! Histories of workloads that the checkers must accept and must reject.

use checkers::formats::{ReadOptions, Reading, Recorded, judge, read_with};
use checkers::{evidence, workloads};

/// Reads calls that follow each other, written as `f asked > type answered` and separated by `|`.
fn read(calls: &str, options: ReadOptions) -> Reading {
    let events = calls.split('|').map(|call| {
        let (asked, told) = call.split_once('>').unwrap();
        let ((f, asked), (end, told)) = (asked.trim().split_once(' ').unwrap(), told.trim().split_once(' ').unwrap());
        format!(
            "{{:type :invoke :process 0 :f :{f} :value {asked}}}\n{{:type :{end} :process 0 :f :{f} :value {told}}}\n"
        )
    });
    read_with(events.collect::<Vec<_>>().concat().as_bytes(), options).unwrap()
}

/// `expected` is the verdict, followed by the anomalies.
#[track_caller]
fn check(workload: Option<&str>, calls: &str, expected: &str) {
    let mut options = ReadOptions::default();
    options.workload = workload.and_then(workloads::Workload::named);
    let Reading::Workload(history) = read(calls, options) else { panic!("no workload") };
    let report = workloads::judge("test", &history, &workloads::Options::default(), &mut || false).unwrap();
    let words = [report.verdict.word()].into_iter().chain(report.anomalies.iter().map(|found| found.name.name()));
    assert_eq!(words.collect::<Vec<_>>().join(" "), expected, "{}", report.text());
}

#[test]
fn banks_keep_their_total() {
    let start = "read nil > ok {0 30, 1 20} | transfer {:from 0 :to 1 :amount 7} > fail [:negative 0]";
    check(None, start, "vacuous");
    check(None, &format!("{start} | read nil > ok {{0 23, 1 27M}}"), "holds");
    check(None, &format!("{start} | read nil > ok {{0 23, 1 20}}"), "violated wrong-total");
    check(None, &format!("{start} | read nil > ok {{0 51, 1 -1}}"), "violated negative-balance");
}

#[test]
fn sets_may_lag_but_lose_nothing() {
    let after =
        |reads, expected| check(None, &format!("broadcast 4 > ok 4 | broadcast 5 > fail 5 | {reads}"), expected);
    after("read nil > ok [] | read nil > ok [4]", "holds stale-read");
    after("read nil > ok [4] | read nil > ok []", "violated lost");
    after("read nil > ok [] :final? true | read nil > ok [4]", "violated diverged");
    after("read nil > ok [4 4 5 6]", "violated unexpected aborted-read duplicate");
    after("read nil > info nil", "vacuous");
    check(Some("set"), "add [0 1] > ok [0 1] | read [0 nil] > ok [0 #{1}] | read [1 nil] > ok [1 #{}]", "holds");
}

#[test]
fn ids_are_unique() {
    check(None, "generate nil > ok [1 2] | generate nil > ok #uuid \"a\"", "holds");
    check(None, "generate nil > ok 1 | generate nil > ok 1", "violated duplicate");
}

#[test]
fn queues_deliver_once() {
    let after = |calls, expected| check(None, &format!("enqueue 1 > ok 1 | enqueue 2 > ok 2 | {calls}"), expected);
    after("drain nil > ok [2 1]", "holds");
    after("drain nil > ok [2]", "violated lost");
    after("dequeue nil > info nil | drain nil > ok [2]", "holds maybe-lost");
    after("dequeue nil > ok 1 | drain nil > ok [1 2 3]", "violated unexpected duplicate");
}

#[test]
fn counters_stay_within_their_bounds() {
    let after = |name, read, expected| check(Some(name), &format!("add 5 > ok 5 | add 2 > info 2 | {read}"), expected);
    after("counter", "read nil > ok 7", "holds");
    after("counter", "read nil > ok 2", "violated stale-read");
    after("counter", "read nil > ok 8", "violated unexpected");
    after("g-counter", "read nil > ok 0 | read nil > ok 7 :final? true", "holds stale-read");
    after("pn-counter", "read nil > ok 6", "violated diverged");
}

#[test]
fn sets_and_counters_are_known_by_their_other_operations() {
    check(None, "add 1 > ok 1 | read nil > ok #{} | final-read nil > ok #{1}", "holds stale-read");
    check(None, "init nil > ok nil | add 1 > ok 1 | read nil > ok []", "violated lost");
    check(None, "add 2 > ok 2 | read nil > ok 0 | final-read nil > ok 2", "holds stale-read");
    check(None, "init nil > ok nil | add 2 > ok 2 | read nil > ok 0", "violated stale-read");
    check(None, "inc nil > ok nil | dec nil > info nil | read nil > ok 2", "violated unexpected");
    check(None, "inc 2 > ok 2 | read nil > ok 0 | read nil > ok 2 :final? true", "holds stale-read");
}

#[test]
fn keys_may_be_named_by_the_answer_alone() {
    let adds = "add [0 1] > ok [0 1] | add [1 2] > ok [1 2] | read nil > info nil";
    check(Some("set"), &format!("{adds} | read nil > ok [0 #{{1}}]"), "holds");
    check(Some("counter"), &format!("{adds} | read nil > ok [1 1]"), "violated stale-read");
    check(Some("set"), &format!("{adds} | read nil > ok [[0 1] [1 2]]"), "holds");
    check(None, "enqueue [0 1] > ok [0 1] | drain nil > ok [0 [1]]", "holds");
}

#[test]
fn logs_keep_their_order() {
    let sends = "send [[:send 0 1]] > ok [[:send 0 [1 1]]] | send [[:send 0 2]] > ok [[:send 0 [3 2]]] | \
                 send [[:send 0 3]] > ok [[:send 0 [4 3]]] | send [[:send 0 4]] > fail [[:send 0 4]] | crash nil > info nil";
    for (polled, expected) in [
        ("[1 1] [3 2] [4 3]", "holds"),
        ("[1 1] [3 2]", "holds unseen"),
        ("[1 1] [4 3]", "violated lost poll-skip"),
        ("[1 1] [3 2] [4 3] [4 3]", "violated nonmonotonic-poll"),
        ("[1 1] [3 2] [4 3] [5 4] [6 1]", "violated aborted-read duplicate"),
        ("[1 2] [3 1] [4 3]", "violated inconsistent-offsets duplicate"),
    ] {
        check(None, &format!("{sends} | poll [[:poll]] > ok [[:poll {{\"0\" [{polled}]}}]]"), expected);
    }
    let commit = |listed| {
        format!("commit {{0 1}} > ok nil | commit {{0 3}} > ok nil | list-committed-offsets [0] > ok {{0 {listed}}}")
    };
    check(Some("kafka"), &commit(3), "holds");
    check(Some("kafka"), &commit(1), "violated lost-commit");
}

#[test]
fn registers_hold_collections_and_may_be_strict_about_nil() {
    for (calls, strict_nil, expected) in [
        ("write {:a 1 :b [2]} > ok nil | read nil > ok {:b [2] :a 1}", false, ("holds", 0)),
        ("write [1 2] > ok nil | cas [[1 2] [3 4]] > ok nil | read nil > ok [1 2]", false, ("violated", 0)),
        ("write [0 [1 2]] > ok [0 [1 2]] | read [0 nil] > ok [0 [1 2]]", false, ("holds", 0)),
        ("write 8 > ok 8 | read nil > ok nil", false, ("holds", 1)),
        ("write 8 > ok 8 | read nil > ok nil", true, ("violated", 0)),
    ] {
        let mut options = ReadOptions::default();
        options.strict_nil = strict_nil;
        let Reading::Recorded(Recorded::Objects(objects), notes) = read(calls, options) else { panic!("{calls}") };
        let judged = judge(&objects, None, None, &Default::default(), true).unwrap();
        assert_eq!((evidence::objects("test", &objects, &judged).verdict.word(), notes.len()), expected, "{calls}");
    }
}
