//! Each judge passes a right history, and fails it after one change.

use std::path::Path;

use serde_json::{Value, json};

use super::*;
use crate::Options;

/// `more` has further keys of the options.
fn client(protocol: &str, workload: &str, promise: &str, mut more: Value) -> Result<Client, Error> {
    (more["protocol"], more["workload"]) = (protocol.into(), workload.into());
    let options: Options = serde_json::from_value(more).unwrap();
    Client::new(options, promise.parse().unwrap(), Path::new(""))
}

/// Turns calls like `ok add 1; final read [1]` into events. Each call has a process of its own.
fn events(calls: &str) -> String {
    let mut lines = Vec::new();
    for (process, call) in calls.split("; ").enumerate() {
        let [end, f, value] = call.split(' ').collect::<Vec<_>>()[..] else { panic!("{call}") };
        let value: Value = serde_json::from_str(&value.replace('A', "\"append\"").replace('R', "\"r\"")).unwrap();
        let asked = if f == "read" { &Value::Null } else { &value };
        for (phase, value) in [("invoke", asked), (&end.replace("final", "ok"), &value)] {
            let event = json!({ "type": phase, "process": process, "f": f, "value": value, "final?": end == "final" });
            lines.push(format!("{event}\n"));
        }
    }
    lines.concat()
}

fn verdict(judge: &Judge, history: &str) -> String {
    match judge.check(history.as_bytes()).map(|judgement| judgement.verdict) {
        Ok(Verdict::Pass) => "pass".to_owned(),
        Ok(Verdict::Violated(symptom)) => format!("{} {:?}", symptom.kind, symptom.operations),
        Ok(Verdict::Vacuous(_)) => "vacuous".to_owned(),
        Ok(Verdict::Undecided(why)) => why,
        Err(error) => error.to_string(),
    }
}

#[track_caller]
fn expect(workload: &str, promise: &str, start: &str, endings: &[(&str, &str)]) {
    let judge = client("etcd", workload, promise, json!({})).unwrap().judge();
    for (ending, expected) in endings {
        assert_eq!(verdict(&judge, &events(&format!("{start}; {ending}"))), *expected, "{ending}");
    }
}

#[test]
fn registers_are_judged() {
    let endings = [
        ("ok read 3", "pass"),
        ("info write 4; ok read 3; ok read 4", "pass"),
        ("fail write 4; ok read 4", "not-linearizable [4]"),
        ("ok read \"junk\"", "not-linearizable [3]"),
        ("ok read [\"row\",3]", "not-linearizable [3]"),
        ("ok read 2", "not-linearizable [1, 2, 3]"),
        ("ok read null", "not-linearizable [2, 3]"),
    ];
    expect("register", "linearizable", "ok write 1; ok cas [1,2]; ok write 3", &endings);
}

#[test]
fn lists_are_judged_by_their_level_and_never_lose_a_write() {
    let start = "ok txn [[A,1,1]]; ok txn [[A,1,2]]; ok txn [[A,1,3]]";
    let skew = "ok txn [[R,2,[]],[A,3,4]]; ok txn [[R,3,[]],[A,2,5]]; final txn [[R,2,[5]],[R,3,[4]]]";
    let stale = "ok txn [[R,1,[1,2]]]; final txn [[R,1,[1,2,3]]]";
    let endings = [
        (stale, "pass"),
        ("info txn [[A,1,4]]; final txn [[R,1,[1,2,3]]]", "pass"),
        ("final txn [[R,1,[1,2]]]", "lost-write [2, 3]"),
        ("final txn [[R,1,[]]]", "lost-write [0, 3]"),
        (skew, "G2-item [3, 4]"),
    ];
    expect("list", "serializable", start, &endings);
    expect("list", "snapshot-isolation", start, &[(skew, "pass")]);
    expect("list", "strict-serializable", start, &[(stale, "G-single-realtime [3, 2]")]);
}

#[test]
fn banks_and_sets_are_judged() {
    let endings = [
        ("ok read [599,1]", "pass"),
        ("ok read [599,2]", "wrong-total [3]"),
        ("ok read [600,null]", "nil-balance [3]"),
    ];
    expect("bank", "serializable", "ok transfer {}; ok transfer {}; ok transfer {}", &endings);
    let (start, stale) = ("ok add 1; ok add 2; ok add 3", "ok read [1,2]; final read [1,2,3]");
    expect("set", "durable", start, &[(stale, "pass"), ("final read [1,3]", "lost-write [1, 3]")]);
    expect("set", "linearizable", start, &[(stale, "stale-read [2, 3]")]);
}

#[test]
fn too_little_is_vacuous_unless_it_is_wrong() {
    let endings = [
        ("info add 3; final add 4; final read [1,2,3,4]", "vacuous"),
        ("ok add 3; fail read null", "vacuous"),
        ("final read [2]", "lost-write [0, 2]"),
    ];
    expect("set", "durable", "ok add 1; ok add 2", &endings);
    expect("register", "linearizable", "ok write 1; ok write 2", &[("ok write 3", "vacuous")]);
    let judge = Judge::new(Promise::Linearizable, None).unwrap();
    assert_eq!(verdict(&judge, ""), "vacuous");
    let left_out = |calls| judge.check(events(calls).as_bytes()).unwrap().left_out.concat();
    assert!(left_out("ok read null").contains("no final read"));
    assert_eq!(left_out("final read null"), "");
}

#[test]
fn the_history_of_any_program_is_judged_or_refused_with_its_line() {
    let write = r#"{"client":"a","kind":"write","value":1,"call_ts":0,"return_ts":1,"output":"ok"}"#;
    let judge = Judge::new(Promise::Linearizable, Some("register")).unwrap();
    for (line, expected) in [
        (r#"{"client":"b","kind":"read","call_ts":4,"return_ts":5,"output":null}"#, "not-linearizable [0, 1]"),
        (r#"{"client":"b","kind":"read","call_ts":4,"return_ts":3,"output":1}"#, "line 3: returned at 3"),
        ("connected", "line 3: \"connected\" is no JSON object"),
        ("{}", "line 3: \"{}\" is no operation"),
    ] {
        let found = verdict(&judge, &format!("\u{feff}{write}\r\n\r\n{line}\r\n"));
        assert!(found.contains(expected), "{found}");
    }
    assert!(verdict(&judge, &events("ok txn [[A,1,1]]")).contains("promise a level"));
    let ids = Judge::new(Promise::Invariants, Some("unique-ids")).unwrap();
    assert_eq!(verdict(&ids, &events("ok generate 1; ok generate 2; ok generate 1")), "duplicate [0, 2]");
}

#[test]
fn what_makes_no_sense_is_refused_by_name() {
    for (protocol, workload, promise, more, expected) in [
        ("redis", "sql", "invariants", json!({}), "`workload`: redis cannot run sql"),
        ("postgres", "sql", "invariants", json!({}), "`workload`: sql needs a scenario file"),
        ("etcd", "list", "linearizable", json!({}), "`promise`: the workload list cannot test linearizable"),
        ("postgres", "bank", "read committed", json!({}), "`promise`: the workload bank cannot test read-committed"),
        ("postgres", "list", "serializable", json!({ "reads": "any" }), "`reads`: a standby"),
        ("redis", "set", "durable", json!({ "isolation": "snapshot" }), "`isolation`: the client for redis"),
        ("redis", "set", "durable", json!({ "scenario": "a.toml" }), "`scenario`: the workload set"),
        ("redis", "set", "durable", json!({ "rate": 0 }), "`rate`"),
        ("redis", "set", "durable", json!({ "sessions": 0 }), "`sessions`"),
    ] {
        let error = client(protocol, workload, promise, more).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error}");
    }
    assert!(Judge::new(Promise::Linearizable, Some("bank")).unwrap_err().to_string().contains("cas-register"));
    assert!(Judge::new(Promise::Invariants, Some("bnak")).unwrap_err().to_string().contains("bank"));
}

#[test]
fn stateright_judges_registers_too() {
    let judge = Judge::new(Promise::Linearizable, None).unwrap();
    for calls in ["ok write 1; ok read 1", "ok write 1; ok read 2"] {
        let judgement = judge.check(events(calls).as_bytes()).unwrap();
        assert_eq!(judgement.other_checks, [("stateright", 1)]);
        assert!(!matches!(judgement.verdict, Verdict::Violated(Symptom { checker: "stateright", .. })));
    }
}

#[test]
fn a_set_that_returns_an_element_twice_is_not_linearizable() {
    let judge = Judge::new(Promise::Linearizable, Some("set")).unwrap();
    let history = r#"{"client":1,"kind":"add","value":1,"call_ts":0,"return_ts":1,"output":true}
                     {"client":1,"kind":"read","call_ts":2,"return_ts":3,"output":[1,1]}"#;
    assert!(verdict(&judge, history).starts_with("not-linearizable"));
}

#[test]
fn each_committed_state_is_checked_or_counted() {
    let text = "[[transaction]]\nname = 'go'\nscript = 'SELECT 1'\n[[invariant]]\nname = 'a'\nnever = 'SELECT 1'";
    let file = ScenarioFile::read_for_server("a.toml", text.as_bytes(), &|_| Err(String::new())).unwrap();
    let judge = Judge::with(Checker::Rules(file.into()));
    let look = |commits: u64, held: Value, missed: Value| json!({ "ruling": { "looked": { "commits": commits, "held": held, "missed": missed, "has_written": false } } });
    let lines = [
        json!({ "type": "ok", "process": 1, "f": "sql", "value": "SELECT 1" }),
        look(0, json!([["a", 0]]), json!([])),
        look(2, json!([["a", 2]]), json!([])),
        look(2, json!([["a", 2]]), json!([])),
        look(4, json!([]), json!([["a", "locked"]])),
        json!({ "ruling": "settled" }),
    ];
    let judgement = judge.check(lines.map(|line| line.to_string()).join("\n").as_bytes()).unwrap();
    assert_eq!((judgement.verdict, judgement.comparisons), (Verdict::Pass, 3));
    assert_eq!(judgement.account.gaps(), [r#"the invariant "a" was not checked on 2 of 5 committed states: locked"#]);
}

#[test]
fn a_level_is_drawn_only_for_a_scenario_file_that_names_none() {
    use scenarios::file::IsolationLevel::{ReadCommitted, Serializable, Snapshot};
    let mut client = client("postgres", "bank", "invariants", json!({})).unwrap();
    assert_eq!(client.with_drawn_isolation(Snapshot), None);
    let text = b"[[transaction]]\nname = 'go'\nscript = 'SELECT 1'";
    client.scenario = Some(ScenarioFile::read("a.toml", text, &|_| Err(String::new())).unwrap().into());
    assert_eq!(client.isolation_level(), Some(Serializable), "as in old traces");
    let drawn = client.with_drawn_isolation(Snapshot).unwrap();
    assert_eq!(drawn.isolation_level(), Some(Snapshot));
    assert_eq!(drawn.with_drawn_isolation(ReadCommitted), None);
}
