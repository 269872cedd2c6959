use std::io::{BufRead as _, BufReader};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus, Stdio};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use crate::Place;

#[test]
#[ignore = "needs the supervisor's rights"]
fn workers_print_what_single_runs_print_and_leave_no_file() {
    let place = Place::new();
    let program = "--json -- sh -c 'cksum; od -N8 /dev/urandom; false' <input";
    place.run(0, r"printf 'a\377' >input");
    let single = place.run(1, &format!("for seed in 1 3 5; do sim exec --seed $seed {program}; done"));
    assert_eq!(place.run(1, &format!("sim exec --seeds 0..6 --shard 2/2 --jobs 3 {program} 2>/dev/null")), single);
    assert!(!place.path("failures").exists());
    place.expect(2, "sim exec --seeds 0..1000000 -- no-such-program", "cannot run no-such-program");
    // No worker takes an argument that is not UTF-8.
    place.expect(0, "sim exec --seeds 0..2 -- true $(cat input)", "PASS seeds=0..2 passed=2\n");
    place.expect(2, "sim exec --seeds 0..2 --jobs 2 -- true $(cat input)", "cannot use --jobs");
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn the_files_of_a_sweep_keep_no_passed_on_value() {
    let place = Place::new();
    let sweep = "sim exec --seeds 0..2 --env WORD --out o --junit j --github --github-summary s";
    place.expect(
        1,
        &format!("export WORD=sesame; {sweep} -- sh -c 'exit ${{#WORD}}'"),
        "::error title=safety/exec/exited",
    );
    for file in ["o", "j", "s", "failures/exec-1.json"] {
        let text = place.run(0, &format!("cat {file}"));
        assert!(text.contains("exited with code 6") && !text.contains("sesame"), "{text}");
    }
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn a_seed_repeats_its_search_of_a_sweep() {
    let place = Place::new();
    let search = "--data db --check './counter.sh check' --images 4 --faults disk --allow corrupt,lost --json";
    place.run(0, "mkdir db; echo 0 >db/counter");
    let [single, swept] = ["--seed 1", "--seeds 1..2 --twice"].map(|seeds| {
        let text = place.run(0, &format!("sim crash {seeds} {search} -- ./counter.sh write sync 2>/dev/null"));
        serde_json::from_str::<serde_json::Value>(&text).unwrap()
    });
    assert_eq!(single, swept);
}

/// Signals a sweep after its first result. Like a terminal, it signals the whole process group. Also counts the printed results.
fn interrupt(place: &Place, flags: &[&str], signal: Signal) -> (ExitStatus, usize) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sim-supervisor"));
    command.args(["exec", "--seeds", "0..5000", "--json"]).args(flags).args(["--", "true"]);
    command.current_dir(place.path(".")).process_group(0).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut sweep = command.spawn().unwrap();
    let mut results = BufReader::new(sweep.stdout.take().unwrap()).lines().map(Result::unwrap);
    results.next().unwrap();
    killpg(Pid::from_raw(sweep.id().try_into().unwrap()), signal).unwrap();
    let printed = 1 + results.count();
    (sweep.wait().unwrap(), printed)
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn an_interrupted_sweep_saves_what_it_has_played() {
    let place = Place::new();
    let (status, printed) = interrupt(&place, &["--out", "results.json"], Signal::SIGINT);
    assert!(status.success(), "{status}");
    assert!(printed < 5_000);
    let results: serde_json::Value = serde_json::from_str(&place.run(0, "cat results.json")).unwrap();
    assert_eq!(results["summary"]["played"], printed);

    // Not SIGINT, which a test in the background of a shell inherits as ignored.
    let (status, _) = interrupt(&place, &[], Signal::SIGTERM);
    assert_eq!(status.signal(), Some(Signal::SIGTERM as i32));
}

#[test]
fn no_flag_is_ignored() {
    let place = Place::new();
    place.expect(2, "sim exec --seed 1 --junit j -- true", "--junit is a flag of sweeps");
    place.expect(2, "sim crash --seeds 0..2 --save s --data db --check true -- true", "--save");
    place.expect(5, "sim exec --seeds 0..2 --time-limit 0 -- true", "vacuous seeds=0..2 passed=0 skipped=2");
}

#[test]
fn no_output_overwrites_an_input() {
    let place = Place::new();
    place.run(0, "mkdir db; touch db/file exec-0.json");
    for (line, refusal) in [
        ("exec --film race.py -- python3 ./race.py", "is an input"),
        ("exec --film race.py -- cat <race.py", "is an input"),
        ("exec --film db/file --data db -- true", "within --data"),
        ("exec --seeds 0..1 --out race.py --stdin race.py -- cat", "is an input"),
        ("exec --seeds 0..1 --junit counter.sh -- ./counter.sh", "is an input"),
        ("exec --seeds 0..1 --failures . -- cat exec-0.json", "could overwrite the input"),
        ("crash --seeds 0..1 --junit log.py --data db --check 'python3 log.py check' -- true", "is an input"),
    ] {
        place.expect(2, &format!("sim {line}"), refusal);
    }
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn a_state_knows_a_failure_again_and_keeps_no_passed_on_value() {
    let place = Place::new();
    for (end, groups) in [(2, "new=1 known=0"), (4, "new=0 known=1")] {
        let sweep = format!("sim exec --state nights --seeds 0..{end} --env WORD");
        place.expect(1, &format!("export WORD=sesame; {sweep} -- sh -c 'exit ${{#WORD}}'"), groups);
    }
    place.run(1, "grep -r sesame nights");
}
