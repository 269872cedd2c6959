//! A failure names its line, and a debugger finds the same line in the core file.

use crate::Place;

const CHECK: &str = "--check '! grep -q saved $ACKNOWLEDGED || grep -q saved db/value'";

fn each_failure_names_its_line(source: &str, compile: &str) {
    let place = Place::new();
    place.run(0, &format!("{compile} {source} -o failures"));
    let text = std::fs::read_to_string(place.path(source)).unwrap();
    for (mode, command, code) in [
        ("crash", "exec".to_owned(), 1),
        ("deadlock", "exec".to_owned(), 3),
        ("unsynced", format!("crash --data db {CHECK}"), 1),
    ] {
        let screen = place.run(code, &format!("sim {command} --seeds 0..1 --failures {mode} -- ./failures {mode}"));
        let core =
            format!("sim core {mode}/*.json >/dev/null && gdb -nx -batch -ex 'thread apply all bt' failures core");
        let backtraces = place.run(0, &core);
        let marked = (1..).zip(text.lines()).filter(|(_, line)| line.ends_with(&format!("// {mode}")));
        let lines: Vec<String> = marked.map(|(number, _)| format!("{source}:{number}")).collect();
        assert!(!lines.is_empty());
        for line in lines {
            assert!(screen.lines().take(40).any(|it| it.contains(&line)), "{line}\n{screen}");
            assert!(backtraces.contains(&line), "{line}\n{backtraces}");
        }
    }
}

#[test]
#[ignore = "needs the supervisor's rights, and gdb"]
fn each_failure_of_c_names_its_line() {
    each_failure_names_its_line("failures.c", "cc -g -Wall -Wextra -Werror -pthread");
}

#[test]
#[ignore = "needs the supervisor's rights, and gdb"]
fn each_failure_of_rust_names_its_line() {
    each_failure_names_its_line("failures.rs", "rustc -g --edition 2024");
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn a_core_file_replaces_no_other_file_and_needs_its_moment() {
    let place = Place::new();
    place.run(1, "sim exec --seeds 0..1 --failures f -- sh -c 'sleep 1; exit 1'");
    place.expect(2, "sim core f/*.json --out race.py", "is no core file");
    place.expect(2, "sim core f/*.json --at 99999", "no such moment");
    place.expect(0, "sim core f/*.json --at 5", "open it: gdb ");
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn the_verdict_and_the_core_file_are_of_the_crash_that_ends_the_run() {
    let place = Place::new();
    place.run(0, "cc -g -pthread failures.c -o failures");
    let terminated = place.run(1, "sim exec -- sh -c './failures crash; kill $$'");
    assert!(terminated.contains("killed by signal 15\n"), "{terminated}");
    place.expect(1, "sim exec --core c -- sh -c './failures crash; sleep 1; exec ./failures crash'", "process 2 at 1.");
    place.expect(0, "sim exec --core c -- true", "PASS");
}
