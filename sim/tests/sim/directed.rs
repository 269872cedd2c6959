//! Directed tests, kept failures, and the timeline that all systems share.

use serde_json::{Value, json};

use crate::program::{Folder, assert_has};

const DIRECTED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scenarios/directed");

const VOTE: &str = include_str!("../../../scenarios/directed/crash-when-the-vote-returns.toml");

/// A lost update, which needs no luck.
const RACE: &str = "nodes = 1\nclients = 3\nops = 9\nfaults = 'none'\nisolation = 'read committed'\n\
    setup = 'CREATE TABLE c AS SELECT 0 AS n; CREATE TABLE sales (id bigint)'\n\
    [[transaction]]\nname = 'sell'\nscript = '''\nBEGIN;\nSELECT n FROM c \\gset\nUPDATE c SET n = :n + 1;\n\
    INSERT INTO sales VALUES (:serial);\nCOMMIT;\n'''\n\
    [[invariant]]\nname = 'counted'\nnever = 'SELECT n FROM c WHERE n <> (SELECT count(*) FROM sales)'\n";

fn with(test: &str) -> Folder {
    let folder = Folder::new();
    folder.write("t.toml", test);
    folder
}

#[test]
fn the_examples_reach_their_situations() {
    let seeds = effort::scaled(20_u64).max(2);
    let results = Folder::new().json(&format!("test '{DIRECTED}' --seeds 0..{seeds}"), 0);
    assert!(results.as_array().unwrap().len() >= 4, "{results}");
}

#[test]
fn a_fault_hits_the_node_that_has_passed_its_probe() {
    let folder = with(VOTE);
    folder.sim("--scenario t.toml --seed 1 --trace t.json", 0);
    let event = |line: &str| {
        let answer = folder.sim(&format!("debug t.json --json {line}"), 0);
        serde_json::from_str::<Value>(answer.lines().last().unwrap()).unwrap()["events"][0].clone()
    };
    let wiped = "-c 'until lost files' -c 'until got its vote back'";
    let (probe, stop) = (event(wiped), event(&format!("{wiped} -c 'until stops power'")));
    assert!(probe["node"].is_u64(), "{probe}");
    assert_eq!([&probe["node"], &probe["at_ns"]], [&stop["node"], &stop["at_ns"]]);
}

#[test]
fn a_test_that_misses_its_situation_is_vacuous() {
    let without_wipe = VOTE.replace("wipe = ", "pause = ");
    for line in ["test t.toml --seeds 0..2", "sweep --scenario t.toml --seeds 0..2"] {
        assert_has(&with(&without_wipe).sim(line, 5), &["a node got its vote back", "never happened"]);
    }
    let unreached = VOTE.replace("a leader reinstates a node", "a write was refused because the disk is full");
    assert_has(&with(&unreached).sim("test . --seeds 0..2", 5), &["disk is full\" was never passed", "vacuous=1"]);
}

#[test]
fn knobs_and_options_are_in_the_trace() {
    let folder = with(
        "system = 'store'\nops = 20\nknobs = { 'mvcc.sweep_batch' = 3 }\noptions = { storage = 'lsm', key_padding = 7 }",
    );
    folder.command("--scenario t.toml --seed 4 --trace t.json").output().unwrap();
    let options = &serde_json::from_str::<Value>(&folder.read("t.json")).unwrap()["scenario"]["options"];
    assert!(options["engine"]["storage"]["lsm"].is_object(), "{options}");
    assert_eq!([&options["engine"]["knobs"]["mvcc.sweep_batch"], &options["key_padding"]], [&json!(3), &json!(7)]);
}

#[test]
fn a_mistake_in_a_test_is_named() {
    let fault = "[[fault]]\nat = '1s'\n";
    for (test, words) in [
        ("system = 'node'", "did you mean `nodes`?"),
        ("system = 'nodes'\nreach = ['a node got its vote bak']", "did you mean `a node got its vote back`?"),
        ("system = 'store'\nreach = ['a node got its vote back']", "`store` does not run engine/raft"),
        ("system = 'nodes'\nknobs = { 'snapshot.chunks' = 1 }", "no such knob"),
        ("system = 'nodes'\nknobs = { snapshot.chunk = 1 }", "put it in quotes"),
        ("system = 'nodes'\noptions = { log_margim = 64 }", "did you mean `log_margin`?"),
        ("system = 'nodes'\nnodes = 2", "2 is not within 3 to 7"),
        ("system = 'nodes'\nfaults = ['flood']", "do not fit the system"),
        ("system = 'nodes'\nseeds = '5'", "first..end"),
        (&format!("system = 'nodes'\n{fault}crash = 'that node'"), "only a probe has"),
        (&format!("system = 'store'\n{fault}pause = 1"), "use power_off"),
        (&format!("system = 'twins'\n{RACE}"), "has a workload of its own"),
    ] {
        assert_has(&with(test).sim("test t.toml", 2), &["t.toml", words]);
    }
}

#[test]
fn a_scenario_file_can_be_directed() {
    let fault = "[[fault]]\non = { probe = 'a request waits for a lock' }\npause = 'that node'\nfor = '5ms'";
    let safe = RACE.replace("FROM c \\gset", "FROM c FOR UPDATE \\gset");
    assert_has(&with(&format!("{safe}{fault}")).sim("--scenario t.toml --seed 1", 0), &["pause 1"]);
    with(&format!("reach = ['a snapshot was installed']\n{safe}")).sim("test t.toml --seeds 0..1", 5);
}

#[test]
fn a_kept_failure_fails_until_its_repair_and_then_must_stay_alive() {
    let folder = with(RACE);
    assert_has(&folder.sim("--scenario t.toml --seed 1 --trace f.json", 1), &["what prevents a lost update"]);
    folder.sim("keep f.json --out kept/race.toml --time-limit 1", 0);
    let failed = folder.sim("test kept", 1);
    let (_, show) = failed.split_once(" show ").unwrap();
    assert!(folder.sim(&format!("show {}", show.lines().next().unwrap()), 1).lines().count() <= 60);

    let trace = folder.read("kept/race.json");
    folder.write("kept/race.json", trace.replace("FROM c \\\\gset", "FROM c FOR UPDATE \\\\gset"));
    folder.sim("test kept --seeds 0..3", 0);
    folder.write("kept/race.json", trace.replace("n = :n + 1", "n = 0 WHERE false").replace("(:serial)", "(1 / 0)"));
    folder.sim("test kept --seeds 0..3", 5);
}

#[test]
fn a_trace_without_its_faults_is_vacuous() {
    let folder = with(VOTE);
    folder.sim("--scenario t.toml --seed 1 --trace t.json", 0);
    let mut trace: Value = serde_json::from_str(&folder.read("t.json")).unwrap();
    trace["needs"] = json!([{"kind": "fault", "name": "power loss"}]);
    folder.write("t.json", trace.to_string());
    folder.sim("test t.json", 0);
    trace["scenario"]["directions"] = json!({});
    folder.write("t.json", trace.to_string());
    for line in ["replay t.json", "test t.json --seeds 0..2"] {
        assert_has(&folder.sim(line, 5), &["the fault \"power loss\""]);
    }
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn each_system_has_lanes_a_debugger_and_whatif() {
    for system in ["store", "embedded", "sessions", "nodes", "servers", "twins"] {
        let folder = Folder::new();
        folder.sim(&format!("--system {system} --seed 3 --ops 6 --faults none --trace 'a b.json'"), 0);
        folder.sim("report 'a b.json' --out a.html", 0);
        assert_has(&folder.read("a.html"), &["\"what\":\"starts\"", "\"label\":\"#1\"", "replay 'a b.json'"]);
        assert_has(
            &folder.sim("debug 'a b.json' -c 'goto end' -c 'back until starts life' -c nodes", 0),
            &["starts life", "n1"],
        );
        assert_has(&folder.sim("debug 'a b.json' -c log", 2), &["only the system `cluster`"]);
        if system == "sessions" {
            continue;
        }
        let begins = folder.sim("debug 'a b.json' -c 'until faults begin'", 0);
        let at = begins.split_whitespace().nth(3).unwrap();
        let with = format!("whatif 'a b.json' --with 'at = \"{at}s\", power_off = 1' --out c.json");
        assert_has(&String::from_utf8(folder.command(&with).output().unwrap().stdout).unwrap(), &["fault: "]);
        assert_has(&folder.sim("whatif c.json", 0), &["1  power_off n1"]);
    }
}

#[test]
fn a_stored_film_is_read() {
    let film = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/film-4.jsonl");
    assert_has(&Folder::new().sim(&format!("diff '{film}' '{film}'"), 0), &["equal digests"]);
}

#[test]
fn a_scenario_file_runs_on_the_servers() {
    let folder = with(RACE);
    let failed = folder.sim("--system servers --scenario t.toml --seed 1 --trace f.json", 1);
    assert_has(&failed, &["rule/invariant/counted", "by the commit of T", "UPDATE c SET n =", "read committed"]);
    folder.sim("export f.json --out race.sh", 0);
    let safe = RACE.replace("FROM c \\gset", "FROM c FOR UPDATE \\gset");
    folder.write("safe.toml", &safe);
    folder.sim("replay f.json --scenario safe.toml", 0);
    let fault = "[[fault]]\non = { probe = 'a request waits for a lock' }\ncrash = 'that node'\nfor = '100ms'";
    folder.write("t.toml", format!("system = 'servers'\n{safe}{fault}"));
    assert_has(&folder.sim("--scenario t.toml --seed 1", 0), &["process crash 1", "your rules"]);
    folder.write("t.toml", format!("system = 'servers'\n{safe}{}", fault.replace("crash", "damage_log")));
    assert_has(&folder.sim("--scenario t.toml --seed 1", 2), &["t.toml:", "damage_log"]);
}

/// No client reads the wrong state, and the next commit ends it.
#[test]
fn the_servers_are_judged_in_each_committed_state() {
    let folder = with(
        "nodes = 1\nclients = 1\nops = 2\nfaults = 'none'\nsetup = 'CREATE TABLE c AS SELECT 0 AS n'\n\
        [[transaction]]\nname = 'flicker'\nscript = '''\nUPDATE c SET n = 1;\nUPDATE c SET n = 0;\n'''\n\
        [[invariant]]\nname = 'zero'\nnever = 'SELECT n FROM c WHERE n <> 0'\n",
    );
    assert_has(&folder.sim("--system servers --scenario t.toml --seed 1", 1), &["by the commit of T1", "n = 1"]);
    // Nothing says what the clients had been told in a past state, so such a rule gets no plain pass.
    folder.write("t.toml", folder.read("t.toml").replace("n <> 0'", "n <> 0 AND EXISTS (SELECT FROM sim.told)'"));
    assert_has(&folder.sim("--system servers --scenario t.toml --seed 1", 0), &["untested=1"]);
}

#[test]
fn a_transcript_is_judged_and_becomes_a_script() {
    let (folder, trace) = (Folder::new(), include_str!("../../../traces/sessions/label-of-a-nested-view.json"));
    folder.write("t.json", trace.replace("(1, 0)", "(1, 7)"));
    assert_has(&folder.sim("replay t.json", 1), &["dialogues/migrations", "expected: the rows (1, 7), (1, 1)"]);
    folder.sim("export t.json --out t.sql", 0);
    assert_has(
        &folder.read("t.sql"),
        &["'l2') \\;\n", "SELECT * FROM outer_view;\n-- expected: the rows (1, 7), (1, 1)\n"],
    );
    folder.write("t.json", trace.replacen("\"success\"", "{\"recorded\": \"another answer\"}", 1));
    assert_has(&folder.sim("replay t.json", 5), &["other-dialogue"]);
    folder.write("t.json", trace.replacen("\"client\": 1", "\"client\": 2", 1));
    assert_has(&folder.sim("replay t.json", 2), &["transcript[1]", "no connection"]);
}

#[test]
fn the_sample_of_an_application_passes() {
    Folder::new().sim(&format!("test '{DIRECTED}/../../traces/application'"), 0);
}

/// The folders have a space in their names.
#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn each_command_on_a_page_works_in_the_folder_of_its_sweep() {
    let folder = with(RACE);
    for system in ["cluster", "servers"] {
        let sweep = format!("sweep --system {system} --scenario t.toml --seeds 1..2");
        folder.sim(&format!("{sweep} --state 'night of {system}'"), 1);
        folder.sim(&format!("{sweep} --failures 'failures of {system}' --shrink"), 1);
    }
    let mut pages = 0;
    for system in ["cluster", "servers"] {
        for name in [format!("night of {system}"), format!("night of {system}/groups"), format!("failures of {system}")]
        {
            let files = commands::files::list(&folder.path(&name)).unwrap();
            for path in files.iter().filter(|path| path.extension().is_some_and(|it| it == "html")) {
                let page = commands::files::read_text(path).unwrap();
                let commands: Vec<&str> =
                    page.split("-- replay ").skip(1).map(|rest| rest.split(['"', '<', '\n']).next().unwrap()).collect();
                assert!(!commands.is_empty(), "{} offers no command", path.display());
                for arguments in commands {
                    assert_has(&folder.sim(&format!("replay {arguments}"), 1), &["verdict: the same"]);
                }
                pages += 1;
            }
        }
    }
    assert_eq!(pages, 6);
}
