//! Plays scenario files as a user does: the examples, the rules, the faults, and runs that test nothing.

use serde_json::{Value, json};

use crate::program::{Folder, assert_has, example};

/// Each example, with the anomaly that its report must name, and the most transactions that its shrunk trace may have.
const EXAMPLES: [(&str, &str, u64); 6] = [
    ("double-booking", "by a write skew", 2),
    ("lost-update", "by a lost update", 2),
    ("retried-payment", "by a repeated commit", 2),
    ("job-queue", "by a lost update", 3),
    ("deadlock", "by a deadlock", 2),
    ("raft-story", "by an unacknowledged commit", 4),
];

/// A table, and one client without faults.
const CALM: &str =
    "nodes = 3\nclients = 1\nops = 6\nfaults = 'none'\nsetup = 'CREATE TABLE t (id bigint PRIMARY KEY, n int)'\n";

fn file(top: &str, script: &str, rest: &str) -> Folder {
    let folder = Folder::new();
    folder.write("a.toml", format!("{top}[[transaction]]\nname = 'go'\nscript = '''\n{script}\n'''\n{rest}"));
    folder
}

fn invariant(kind: &str, query: &str) -> String {
    format!("[[invariant]]\nname = '{kind}'\n{kind} = '''{query}'''\n")
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn each_example_fails_and_shrinks_to_its_anomaly() {
    for (name, anomaly, most) in EXAMPLES {
        let folder = Folder::new();
        let summary = folder.json(&format!("sweep --scenario '{}' --seeds 0..3 --reports 0", example(name)), 1);
        let shrunk = folder.json(&format!("shrink {} --time-limit 3600", summary["failures"][0]["trace"]), 0);
        let outcome = &shrunk["report"]["outcome"];
        assert_eq!(outcome["verdict"], "rule", "{name}");
        assert_has(outcome["message"].as_str().unwrap(), &[anomaly]);
        assert!(shrunk["after"]["operations"].as_u64().unwrap() <= most, "{name}: {}", shrunk["after"]);
    }
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn each_repaired_example_passes() {
    let seeds = effort::scaled(6);
    for (name, ..) in EXAMPLES {
        let summary = Folder::new()
            .json(&format!("sweep --scenario '{}' --seeds 0..{seeds}", example(&format!("{name}.repaired"))), 0);
        assert!(summary["checks"]["your rules"].as_u64().unwrap() >= seeds, "{name}");
    }
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn the_new_example_holds_only_under_serializable() {
    let folder = Folder::new();
    folder.sim("new", 0);
    assert_has(&folder.sim("new", 2), &["scenario.toml exists already"]);
    let levels = folder.json("levels scenario.toml --seeds 0..8", 0);
    let holds: Vec<&Value> = levels.as_array().unwrap().iter().map(|level| &level["holds"]).collect();
    assert_eq!(holds, [false, false, true]);
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn a_trace_needs_no_file_and_blames_no_place_in_the_engine() {
    let folder = Folder::new();
    folder.sim("new", 0);
    folder.sim("--scenario scenario.toml --seed 0 --trace a.json", 1);
    std::fs::remove_file(folder.path("scenario.toml")).unwrap();
    assert_has(
        &folder.sim("replay a.json", 1),
        &["verdict: the same; digest: the same", "FAIL rule/invariant/somebody-is-on-call"],
    );
    let small = folder.json("shrink a.json --time-limit 3600", 0);
    assert_eq!(small["after"]["faults"], 0);
    let shown = folder.sim("show a.min.json", 1);
    assert_has(&shown, &["on_call = 0", "→ others = ", "UPDATE doctors SET on_call = false WHERE id = "]);
    assert!(!shown.contains("engine/"), "{shown}");
}

#[test]
fn a_state_that_no_client_reads_breaks_an_invariant() {
    let script = "INSERT INTO t VALUES (:serial, 1);\nDELETE FROM t;";
    let run =
        |kind, code| file(CALM, script, &invariant(kind, "SELECT id FROM t")).sim("--scenario a.toml --seed 1", code);
    assert_has(&run("never", 1), &["id = 1", "shrink the trace"]);
    run("finally", 0);
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn an_assertion_names_its_line_its_values_and_a_read_skew() {
    let top = "clients = 4\nfaults = 'none'\nisolation = 'read committed'\nsetup = 'CREATE TABLE t AS SELECT 0 AS n'\n";
    let script = "BEGIN;\nSELECT n AS a FROM t \\gset\nSELECT n AS b FROM t \\gset\n\\assert :a = :b\nCOMMIT;";
    let folder = file(top, script, "[[transaction]]\nname = 'add'\nscript = 'UPDATE t SET n = n + 1'");
    let shown = folder.sim("--scenario a.toml --seed 1", 1);
    assert_has(&shown, &["FAIL rule/assertion/go", "by a read skew", "a.toml:11: \\assert :a = :b, with a = "]);
    folder.sim("--scenario a.toml --seed 1 --isolation snapshot", 0);
}

#[test]
fn clients_are_told_their_outcomes_and_variables() {
    let script = "\\set n 10 * :serial\nINSERT INTO t VALUES (least(:serial, 5), :n);";
    let told = "SELECT string_agg(concat_ws(' ', serial, client, name, variables->>'n', outcome, sqlstate, attempts), ', ' ORDER BY serial) \
                FROM sim.told WHERE serial > 4";
    let outcome = &file(CALM, script, &invariant("finally", told)).json("--scenario a.toml --seed 1", 1)["outcome"];
    assert_eq!(outcome["evidence"][1], "  string_agg = 5 1 go 50 ok 1, 6 1 go 60 failed 23505 1");
}

#[test]
fn a_script_has_branches_and_keeps_its_variables() {
    let script = "\\set count :count + 1\n\\if :count % 3 = 0\n\\set n 0\n\\elif :count % 3 = 1\n\\set n 1\n\\else\n\\set n 2\n\\endif\n\
                  \\sleep 2 ms\nINSERT INTO t VALUES (:count, :n) \\; SELECT 'it''s' AS word \\gset my_\n\
                  SELECT length(:'my_word') AS four \\gset\n\\assert :four = 4";
    let rule = invariant("finally", "SELECT 1 FROM t HAVING array_agg(n ORDER BY id) IS DISTINCT FROM '{1,2,0,1,2,0}'");
    let report =
        file(&format!("{CALM}variables = {{ count = 0 }}\n"), script, &rule).json("--scenario a.toml --seed 1", 0);
    assert!(report["checks"].as_array().unwrap().contains(&json!(["your rules", 7])), "{}", report["checks"]);
}

#[test]
fn a_fault_finds_its_node_and_a_lost_connection_leaves_the_outcome_unknown() {
    let fault = "[[fault]]\non = 'commit 2'\ncrash = 'gateway of client 1'\nfor = '1s'\n";
    let rule = invariant("finally", "SELECT serial, outcome FROM sim.told JOIN t ON id = serial WHERE outcome <> 'ok'");
    let folder = file(CALM, "INSERT INTO t VALUES (:serial);", &format!("{rule}{fault}"));
    for seed in 0..4 {
        let outcome = &folder.json(&format!("--scenario a.toml --seed {seed}"), 1)["outcome"];
        assert_eq!(outcome["evidence"][1], "  serial = 2, outcome = unknown", "seed {seed}");
    }
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn each_listed_fault_can_be_written_and_happens() {
    let listed = Folder::new().json("faults", 0);
    for action in listed["actions"].as_array().unwrap() {
        let line = action["name"].as_str().unwrap().replace("NODE", "'leader'");
        let folder = file(CALM, "INSERT INTO t VALUES (:serial);", &format!("[[fault]]\non = 'commit 2'\n{line}"));
        let report = folder.json("--scenario a.toml --seed 1 --trace a.json", 0);
        assert_eq!(report["counts"]["faults_not_fired"], 0, "{line}");
        folder.sim("replay a.json", 0);
    }
    assert_has(&Folder::new().sim("workloads", 0), &["bank", "generated"]);
}

#[test]
fn flags_choose_the_classes_of_faults_and_the_duration() {
    let summary = Folder::new()
        .json("sweep --seeds 0..6 --faults pause --duration 2s --protocol native --scenario bank --ops 30", 0);
    let faults: Vec<&String> = summary["counts"]["faults"].as_object().unwrap().keys().collect();
    assert!(faults.contains(&&"pause".to_owned()), "{faults:?}");
    assert!(faults.iter().all(|name| ["pause", "stutter", "ballast"].contains(&name.as_str())), "{faults:?}");
    assert!(summary["counts"]["virtual_us"].as_u64().unwrap() < 6 * 8_000_000);
    assert_has(&Folder::new().sim("--seed 1 --faults crash,dsk", 2), &["did you mean `disk`?"]);
    assert_has(&Folder::new().sim("--seed 1 --isolation snapshot", 2), &["is for scenario files"]);
}

#[test]
fn a_write_skew_is_named_also_within_one_statement_and_beside_a_shared_counter() {
    let top = "nodes = 3\nclients = 4\nops = 80\nfaults = 'none'\nisolation = 'read committed'\n\
               setup = 'CREATE TABLE t (id int); CREATE TABLE counter (n int); INSERT INTO counter VALUES (0)'\n";
    for script in [
        "INSERT INTO t SELECT :id WHERE NOT EXISTS (SELECT FROM t WHERE id = :id);",
        "BEGIN; SELECT count(*) AS n FROM t WHERE id = :id \\gset\n\\if :n = 0\nINSERT INTO t VALUES (:id);\
         \n\\endif\nUPDATE counter SET n = n + 1; COMMIT;",
    ] {
        let rule = invariant("never", "SELECT id FROM t GROUP BY id HAVING count(*) > 1");
        let folder = file(top, &format!("\\set id :serial / 8\n{script}"), &rule);
        assert_has(&folder.sim("--scenario a.toml --seed 1", 1), &["by a write skew"]);
    }
}

#[test]
fn the_setup_the_nodes_and_the_invariants_have_one_clock() {
    let top = CALM.replace("n int)", "at timestamptz); INSERT INTO t VALUES (0, now())");
    let rule = invariant("never", "SELECT id FROM t WHERE abs(extract(epoch FROM at - now())) > 60");
    file(&top, "INSERT INTO t VALUES (:serial, now());", &rule).sim("--scenario a.toml --seed 1", 0);
}

#[test]
fn an_expected_error_does_not_make_a_run_vacuous() {
    let script = "INSERT INTO t VALUES (1);";
    file(CALM, script, "").sim("--scenario a.toml --seed 1", 5);
    file(&format!("{CALM}expect = ['23505']\n"), script, "").sim("--scenario a.toml --seed 1", 0);
}

#[test]
fn values_of_a_wide_range_are_not_shared() {
    let folder = file(CALM, "\\set id random(1, 1000000)\nINSERT INTO t VALUES (:id);", "");
    assert_eq!(folder.json("sweep --scenario a.toml --seeds 0..10", 0)["counts"]["failed_statements"], 0);
}

#[test]
fn a_pass_names_the_lines_that_never_ran() {
    let folder = file(CALM, "SELECT 1;\n\\if :serial > 6\nINSERT INTO t VALUES (:serial);\n\\assert true\n\\endif", "");
    let gaps = ["the branch of \"go\" at a.toml:10", "the write of \"go\" at a.toml:11", " untested=3"];
    assert_has(&folder.sim("--scenario a.toml --seed 1", 0), &gaps);
    let report = folder.json("--scenario a.toml --seed 1 --ops 7", 0);
    for check in ["your writes", "your rules"] {
        assert!(report["checks"].as_array().unwrap().contains(&json!([check, 1])), "{}", report["checks"]);
    }
}

#[test]
fn a_sweep_needs_a_write_but_not_in_each_universe() {
    let script = |condition| format!("SELECT 1;\n\\if {condition}\nINSERT INTO t VALUES (:serial);\n\\endif");
    let never = file(CALM, &script("false"), &invariant("never", "SELECT 1 FROM t"));
    assert_has(&never.sim("sweep --scenario a.toml --seeds 0..2", 5), &["the branch of \"go\" at a.toml:10"]);
    assert_has(&never.sim("levels a.toml --seeds 0..1", 5), &["the branch of \"go\" at a.toml:10"]);
    file(CALM, &script("random(1, 10) = 1"), "").sim("sweep --scenario a.toml --seeds 0..10", 0);
}

#[test]
fn a_run_that_tests_nothing_is_vacuous() {
    let rule = invariant("finally", "SELECT 1 FROM t HAVING count(*) = 0");
    for (script, words) in [
        ("INSERT INTO t (id, nn) VALUES (:serial, 1);", &["failed-statements", "6 × a.toml:9", "nn"][..]),
        ("SELECT n FROM t \\gset", &["failed-statements", "\\gset needs one row"]),
        ("BEGIN; INSERT INTO t VALUES (1);", &["failed-statements", "ends within a transaction"]),
        ("DROP SCHEMA IF EXISTS sim CASCADE;", &["reserved-schema"]),
    ] {
        assert_has(&file(CALM, script, &rule).sim("--scenario a.toml --seed 1", 5), words);
    }
    assert_has(
        &file(CALM, "\\sleep 1000 s\nSELECT 1;", "").sim("--scenario a.toml --seed 1", 5),
        &["no-transaction-succeeded"],
    );
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn an_endless_statement_makes_a_run_vacuous() {
    let shown = file(CALM, "DO $$ BEGIN LOOP END LOOP; END $$;", "").sim("--scenario a.toml --seed 1", 5);
    assert_has(&shown, &["endless-statement", "10000000 steps"]);
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn a_large_setup_survives_faults_and_can_be_debugged() {
    let top = "nodes = 3\nops = 30\nisolation = 'serializable'\n\
               setup = \"CREATE TABLE t (id serial PRIMARY KEY, n text); INSERT INTO t (n) SELECT repeat('x', 100) FROM generate_series(1, 2000)\"\n";
    let wipe = "[[fault]]\nat = '1s'\nwipe = 'follower'\nfor = '10ms'\n";
    let folder = file(
        top,
        "INSERT INTO t (n) VALUES ('new');",
        &(invariant("never", "SELECT id FROM t WHERE id <= 2000 AND n = 'new'") + wipe),
    );
    let summary = folder.json("sweep --scenario a.toml --seeds 0..4 --twice", 0);
    assert_eq!(summary["checks"]["replicas"], 3, "only seed 2 reads all data");
    let report = folder.json("--scenario a.toml --seed 2 --faults none --trace a.json", 0);
    assert_eq!(report["counts"]["faults"]["disk wiped"], 1);
    assert!(folder.read("a.json").contains("\"log_margin\": 1073741824"), "the setup counts as large");
    let shown =
        folder.sim("debug a.json -c 'goto end' -c 'sql 1 SELECT count(*) FROM t' -c 'sql 2 SELECT count(*) FROM t'", 0);
    // The wiped node ends the connections of a few transactions.
    let counts: Vec<u32> = shown.lines().filter_map(|line| line.parse().ok()).collect();
    assert!(matches!(counts[..], [first @ 2021..=2030, second] if first == second), "{shown}");
    assert!(!folder.sim("debug a.json -c 'until mistake'", 2).is_empty(), "the audit blames nothing");
}

const TWO_CLIENTS: &str = "nodes = 1\nclients = 2\nops = 2\nfaults = 'none'\nisolation = 'read committed'\n\
    setup = 'CREATE TABLE t AS SELECT 0 AS n'\n";

#[test]
fn serial_orders_tell_a_race_and_an_edited_file_plays_the_same_story() {
    let script =
        "BEGIN;\nSELECT n FROM t \\gset\n\\sleep 50 ms\n\\if :n = 0\nUPDATE t SET n = n + 1;\n\\endif\nCOMMIT;";
    let folder = file(TWO_CLIENTS, script, &invariant("never", "SELECT n FROM t WHERE n > 1"));
    let failure = folder.sim("--scenario a.toml --seed 1 --trace t.json", 1);
    assert_has(&failure, &["by a stale check", "this is a race: both serial orders"]);

    let original = folder.read("a.toml");
    folder.write("a.toml", original.replace(":n = 0", "true"));
    assert_has(&folder.sim("replay t.json --scenario a.toml", 1), &["this is no race"]);

    folder.write("a.toml", original.replace("FROM t \\gset", "FROM t FOR UPDATE \\gset"));
    assert_has(&folder.sim("replay t.json --scenario a.toml", 0), &["waited for a lock", "add --on postgres"]);
    folder.sim("verify t.json --scenario a.toml --neighbours 4", 0);

    folder.write("a.toml", original.replace("'go'", "'gone'"));
    assert_has(&folder.sim("replay t.json --scenario a.toml", 2), &["the trace runs the transaction \"go\""]);
}

#[test]
fn sequences_ascend_across_nodes() {
    let top = "nodes = 3\nclients = 3\nops = 12\nfaults = 'none'\nisolation = 'read committed'\n\
        setup = 'CREATE SEQUENCE s; CREATE TABLE t AS SELECT 0::bigint AS last'\n";
    // A statement with several values leaves some of its block.
    let script = "BEGIN;\nSELECT last FROM t FOR UPDATE \\gset\n\
        SELECT min(id), max(id) FROM (SELECT nextval('s') AS id FROM generate_series(1, 3)) AS ids \\gset\n\
        \\assert :min > :last\nUPDATE t SET last = :max;\nCOMMIT;";
    file(top, script, "").sim("--scenario a.toml --seed 1", 0);
}
