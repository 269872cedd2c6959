//! A pass has tested something, and a failure is the program's own.

use crate::Place;

/// Calls `io_uring_setup`, which the supervisor refuses.
const PROBE: &str = "syscall(425, 1, 0)";

/// It prints the number of a pipe, which no seed decides.
const DIFFERS: &str = "readlink /proc/self/fd/1 >&2";

#[test]
#[ignore = "needs the supervisor's rights"]
fn a_check_has_to_reject_something() {
    let place = Place::new();
    for (code, options, part) in [
        (5, "--check true", "passes an empty directory"),
        (5, "--check true --allow lost", "hold garbage"),
        (5, "--check 'test -e db/counter' --after-lines 1", "hold garbage"),
        (5, "--check './counter.sh check' --allow lost,corrupt,does-not-start", "no image can fail"),
        (0, "--check './counter.sh check </dev/null' --allow lost", "PASS"),
    ] {
        place.expect(code, &format!("sim crash --data db --images 2 {options} -- ./counter.sh write sync"), part);
    }
    // A weak check keeps what it finds.
    place.expect(
        1,
        "sim crash --data db --images 12 --check './counter.sh check </dev/null' -- ./counter.sh write",
        "corrupt",
    );
}

#[test]
#[ignore = "needs the supervisor's rights, and Perl"]
fn a_refused_call_excuses_only_the_failure_that_it_causes() {
    let place = Place::new();
    let work = "open F, q(>file); syswrite F, 1";
    for (code, rest) in [
        (6, "exit 1".to_owned()),
        (6, "sleep".to_owned()),
        (6, format!("$error = qq($!); {work}; die $error")),
        (1, format!("{work}; exit 1")),
        (1, format!("warn $!; {work}; exit 1")),
    ] {
        place.expect(code, &format!("sim exec -- perl -e '{PROBE}; {rest}'"), "refused io_uring_setup");
    }
    let after_clone3 = place.run(1, "sim exec -- perl -e 'syscall(435, 0, 0); exit 1'");
    assert!(!after_clone3.contains("refused"), "{after_clone3}");

    let search = |check: &str| format!("sim crash --data db --images 12 --check \"{check}\" -- ./counter.sh write");
    let stops = format!("perl -e '{PROBE}; exit 1'");
    place.expect(6, &format!("sim crash --data db --check true -- {stops}"), "refused io_uring_setup");
    place.expect(6, &search(&stops), "refused io_uring_setup");
    place.expect(6, &search(&format!("./counter.sh check || {stops}")), "in the check of an image");
    place.expect(1, &search(&format!("{stops}; ./counter.sh check")), "corrupt: ");
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn a_failing_image_is_shown_although_its_run_does_not_repeat() {
    let program = format!("sh -c '{DIFFERS}; ./counter.sh write'");
    let text =
        Place::new().run(1, &format!("sim crash --data db --images 12 --check './counter.sh check' -- {program}"));
    assert!(text.contains("the counter is empty") && text.contains("does not repeat"), "{text}");
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn a_finding_says_that_it_was_not_shrunk() {
    let search = "sim crash --data db --images 12 --no-shrink --check './counter.sh check' -- ./counter.sh write";
    Place::new().expect(1, search, "not all calls below may matter");
}
