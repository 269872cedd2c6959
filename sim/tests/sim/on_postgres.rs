//! Plays scenario files on the installed PostgreSQL: scripts and workers, from the first failure to its repair.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::program::{Folder, assert_has};
use crate::real::Postgres;

/// The first ones need the most of the simulator: a commit that is held back, and a wait for a lock that ends in a deadlock.
const RACES: [&str; 10] = [
    "insert-or-select",
    "parent-lock",
    "create-if-not-exists",
    "find-or-create",
    "last-owner",
    "lock-after-snapshot",
    "merge-upsert",
    "next-number",
    "skipped-event",
    "voucher-limit",
];

const COUNTER: &str = "setup = 'CREATE TABLE c AS SELECT 0 AS n'\n";

fn applications() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/applications")
}

fn workers(top: &str, count: u32, command: &str, rest: &str) -> Folder {
    let folder = Folder::new();
    folder.write("a.toml", format!("{top}[[worker]]\nname = 'go'\ncount = {count}\ncommand = '''{command}'''\n{rest}"));
    folder
}

/// Sweeps a file until it fails, and shrinks that trace to `small.json`. Returns its evidence, and the sizes that are left.
fn find_and_shrink(folder: &Folder, file: &str, options: &str) -> (String, Value) {
    let sweep = format!("sweep --scenario '{file}' --on postgres --seeds 0..40 --jobs 1 --reports 0 --max-failures 1");
    let summary = folder.json(&format!("{sweep} {options}"), 1);
    let shrunk =
        folder.json(&format!("shrink {} --out small.json --time-limit 3600", summary["failures"][0]["trace"]), 0);
    let outcome = &shrunk["report"]["outcome"];
    assert_eq!(outcome["verdict"], "rule", "{file}");
    (outcome["evidence"].to_string(), shrunk["after"].clone())
}

/// Exports `small.json`, and returns the exit code of that script on a plain PostgreSQL.
fn run_script(folder: &Folder, edit: impl Fn(String) -> String) -> Option<i32> {
    folder.sim("export small.json --out race.sh", 0);
    folder.write("race.sh", edit(folder.read("race.sh")));
    let postgres = Postgres::start();
    let run = || Command::new("bash").args(["race.sh", &postgres.url]).current_dir(folder.path("")).status().unwrap();
    let code = run().code();
    assert_eq!(run().code(), Some(2), "the database is no longer empty");
    code
}

#[test]
#[ignore = "needs PostgreSQL, and the rights of the supervisor"]
fn each_race_is_found_shrunk_explained_repeated_and_repaired() {
    for name in &RACES[..effort::scaled(RACES.len() as u64) as usize] {
        let folder = Folder::new();
        let [file, repaired] =
            ["", ".repaired"].map(|end| format!("{}/races/{name}{end}.toml", applications().display()));
        let (evidence, size) = find_and_shrink(&folder, &file, "");
        assert_has(&evidence, &["this is a race: ", "T1 is", "T2 is"]);
        assert!(size["transactions"].as_u64().unwrap() <= 4, "{name}: {size}");
        assert_eq!(run_script(&folder, |script| script), Some(1), "{name}");
        folder.sim(&format!("replay small.json --scenario '{repaired}'"), 0);
        let seeds = effort::scaled(100);
        folder.sim(&format!("sweep --scenario '{repaired}' --on postgres --seeds 0..{seeds}"), 0);
    }
}

#[test]
#[ignore = "needs PostgreSQL, and the rights of the supervisor"]
fn a_rule_that_also_breaks_in_a_serial_order_is_no_race() {
    let folder = Folder::new();
    let rule = "[[invariant]]\nname = 'at most one'\nnever = 'SELECT n FROM c WHERE n > 1'\n";
    // Orrery does not know this type.
    let script = "[[transaction]]\nname = 'go'\nscript = \"UPDATE c SET n = n + 1 WHERE '1'::xid8 IS NOT NULL\"\n";
    folder.write("a.toml", format!("{COUNTER}{script}{rule}"));
    let (evidence, size) = find_and_shrink(&folder, "a.toml", "--ops 3 --faults none");
    assert_has(&evidence, &["this is no race: the rule is also broken in the serial order"]);
    assert_eq!(size["transactions"], 2);
    assert_eq!(run_script(&folder, |script| script.replace("n + 1", "1")), Some(0), "the script can pass");
}

#[test]
#[ignore = "needs PostgreSQL, and the rights of the supervisor"]
fn a_kill_strands_a_job_and_sends_a_mail_twice_until_they_are_repaired() {
    let folder = Folder::new();
    folder.sim("new mail.toml --kind workers", 0);
    let once = "  grep -qsx \"mail $WORKER\" $OUTBOX || echo";
    folder.write("mail.repaired.toml", folder.read("mail.toml").replace("  echo", once));
    let stranded = applications().join("jobs/stranded").display().to_string();
    for (file, anomaly) in [("mail", "no-mail-is-sent-twice"), (&stranded, "no-job-is-stranded")] {
        let sweep = format!("sweep --scenario '{file}.toml' --seeds 0..20 --jobs 1 --reports 0 --max-failures 1");
        let summary = folder.json(&sweep, 1);
        assert_eq!(summary["failures"][0]["outcome"]["anomaly"], anomaly);
        folder.sim(&format!("replay {} --scenario '{file}.repaired.toml'", summary["failures"][0]["trace"]), 0);
        folder.sim(&format!("sweep --scenario '{file}.repaired.toml' --seeds 0..{}", effort::scaled(200)), 0);
    }
}

#[test]
#[ignore = "needs PostgreSQL, and the rights of the supervisor"]
fn workers_that_test_nothing_do_not_pass() {
    let play = |top: &str, command: &str, code| {
        workers(top, 1, command, "").sim("--scenario a.toml --seed 1 --faults none", code)
    };
    assert_has(&play("", "no-such-program --flag", 2), &["cannot find the program \"no-such-program\""]);
    assert_has(&play("migrate = 'echo broken; exit 9'\n", "true", 2), &["broken", "`migrate` has exited with code 9"]);
    assert_has(&play("\nsetup = 'SELEC 1'\n", "true", 2), &["a.toml:2", "syntax error"]);
    assert_has(&play(COUNTER, "A=1 no-such-program", 5), &["vacuous/worker/missing-program"]);
    assert_has(&play(COUNTER, "psql -p 1", 5), &["vacuous/worker/no-connection", "refused"]);
    assert_has(&play(COUNTER, "psql -c 'UPDATE typo SET n = 1' || true", 5), &["vacuous/worker/failed-statements"]);
    assert_has(
        &play(COUNTER, "psql -c 'UPDATE c SET n = 1'; exit 3", 1),
        &["rule/worker/go", "UPDATE c SET n = 1 → UPDATE 1"],
    );
}

#[test]
#[ignore = "needs PostgreSQL, and the rights of the supervisor"]
fn a_lost_connection_excuses_only_a_worker_that_gives_up() {
    let add = "psql -c 'UPDATE c SET n = n + 1'";
    let folder = workers(COUNTER, 1, &format!("{add}\n# retry"), "");
    folder.sim("--scenario a.toml --seed 1 --faults none --trace t.json", 0);
    let mut trace: Value = serde_json::from_str(&folder.read("t.json")).unwrap();
    let turn = trace.pointer_mut("/scenario/cluster/client/built-in/story/turns/0").unwrap();
    turn["cut"] = serde_json::json!({ "commit": 0, "is_after": true });
    folder.write("t.json", trace.to_string());
    assert_eq!(folder.json("replay t.json", 0)["report"]["counts"]["faults"]["reset"], 1);

    folder.write(
        "a.toml",
        folder.read("a.toml").replace("\n# retry", &format!(" || {add}; [ $(psql -Atc 'TABLE c') = 1 ]")),
    );
    assert_has(&folder.sim("replay t.json --scenario a.toml", 1), &["FAIL rule/worker/go"]);
}

#[test]
#[ignore = "needs PostgreSQL, and the rights of the supervisor"]
fn each_state_that_the_server_commits_is_checked_or_counted() {
    let top = "setup = \"CREATE TABLE c AS SELECT 0 AS n; CREATE TABLE caps AS SELECT 0 AS most; \
               CREATE FUNCTION add(k int) RETURNS int LANGUAGE sql AS 'UPDATE c SET n = n + k RETURNING n'\"\n";
    let rule = "[[invariant]]\nname = 'cap'\nnever = 'SELECT n FROM c, caps WHERE n > most'\n";
    let play =
        |command: &str, code| workers(top, 1, command, rule).sim("--scenario a.toml --seed 1 --faults none", code);
    play("psql -c 'SELECT pg_advisory_xact_lock(1), add(1)' -c 'SELECT add(-1)'", 1);
    play("psql -c 'BEGIN; SELECT add(1); COMMIT; BEGIN; ROLLBACK' -c 'SELECT add(-1)'", 1);
    let hidden = "psql -c 'BEGIN; SELECT add(1); COMMIT; SELECT add(-1)'";
    assert_has(&play(hidden, 0), &["not checked on 1 of 3 committed states", " untested=1"]);
    let savepoints = "psql -c BEGIN -c 'SAVEPOINT a' -c 'SELECT add(1)' -c 'SAVEPOINT b' -c 'SELECT add(-1)' -c COMMIT";
    assert!(!play(savepoints, 0).contains("untested"));
    let locked = "psql -c BEGIN -c 'LOCK caps' -c 'SELECT pg_sleep(3)' -c COMMIT & sleep 1; psql -c 'SELECT add(1)' -c 'SELECT add(-1)'; wait";
    assert_has(&play(locked, 0), &["was not checked on", "lock timeout"]);
}

#[test]
#[ignore = "needs PostgreSQL, and the rights of the supervisor"]
fn a_state_notices_a_change_of_a_file_that_a_worker_reads() {
    let folder = workers(COUNTER, 1, "psql -f work.sql", "");
    folder.write("work.sql", "UPDATE c SET n = 1");
    let night = "sweep --scenario a.toml --state s --seeds 0..1 --faults none";
    for _ in 0..2 {
        folder.sim(night, 0);
    }
    folder.write("work.sql", "UPDATE c SET n = 2");
    folder.sim(night, 5);
}

#[test]
fn a_file_says_what_does_not_fit_its_workers() {
    let told = "[[invariant]]\nname = 'a'\nfinally = 'TABLE sim.told'";
    for (top, rest, options, part) in [
        ("ops = 5\n", "", "", "`ops` is for scripts"),
        ("faults = ['partition']\n", "", "", "choose among kill,pause,reset"),
        ("nodes = 3\n", "", "", "`nodes` is for Orrery's cluster"),
        ("", told, "", "`sim.told` has only what scripts were told"),
        ("", "", "--on orrery", "add --on postgres"),
        ("", "", "--on postgre", "did you mean `postgres`?"),
        ("", "", "--ops 3", "are for scripts"),
        ("", "", "--faults partition", "choose among kill,pause,reset"),
    ] {
        assert_has(&workers(top, 1, "true", rest).sim(&format!("--scenario a.toml --seed 1 {options}"), 2), &[part]);
    }
}
