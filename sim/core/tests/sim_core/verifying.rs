//! Tests `verify` and the suspects of `show` through the command line of the example `planted`.

use serde_json::json;

use crate::nights::Place;

fn with_lost_write() -> Place {
    let place = Place::new();
    place.run("lost-write:2", "--seed 1 --trace t.json", 1);
    place
}

#[test]
fn a_bug_that_has_moved_to_other_seeds_is_not_repaired() {
    let (place, verify) = (with_lost_write(), "verify t.json --neighbours 12");
    assert_eq!(place.json("", verify, 0)["too_few_runs"], true);
    place.run("lost-write:2", &format!("{verify} --record"), 1);

    let moved = place.json("lost-write:3", &format!("{verify} --out next.json"), 1);
    assert_eq!(moved["now"]["trace"], "pass");
    assert_eq!(moved["before"]["neighbours"]["reseeded"], json!({ "failed": 6, "played": 12 }));
    assert_eq!(moved["now"]["neighbours"]["reseeded"], json!({ "failed": 4, "played": 12 }));
    place.run("lost-write:3", "replay next.json", 1);
    assert_eq!(place.json("", verify, 0)["too_few_runs"], false);
}

#[test]
fn exit_codes_suit_a_bisection() {
    let (place, verify) = (with_lost_write(), "verify t.json --neighbours 2");
    place.run("read:3", verify, 1);
    place.run("read:3", &format!("{verify} --same-kind"), 0);
    place.run("read:1", &format!("{verify} --same-kind"), 125);
    place.run("exit:3", &format!("{verify} --hang-limit 60"), 1);
    place.run("", &format!("{verify} --record"), 125);
    place.run("", "verify missing.json", 125);
}

#[test]
fn a_run_that_ends_its_process_is_shrunk_shown_and_verified() {
    let place = Place::new();
    place.run("exit:20", "sweep --seeds 19..20 --hang-limit 60", 7);
    place.run("exit:20", "shrink failures/planted-19.json --out t.json", 0);
    assert!(place.run("exit:20", "show t.json", 7).starts_with("found by process: exit"));
    place.run("exit:20", "verify t.json --fail-fast", 1);
}

#[test]
fn shrinking_ends_a_variant_that_hangs() {
    let place = Place::new();
    place.run("lost-write:2", "sweep --seeds 1..2", 1);
    let shrunk = place.run("lost-write:2,hang:20", "shrink failures/planted-1.json --time-limit 40", 0);
    assert!(shrunk.contains("with 9 of 20 other seeds"), "{shrunk}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_hang_tells_where_it_was_stopped() {
    let place = Place::new();
    place.run("hang:20", "sweep --seeds 19..20 --hang-limit 1", 3);
    let shown = place.run("hang:20", "show failures/planted-19.json", 3);
    assert!(shown.contains("it was stopped in planted::"), "{shown}");
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[ignore = "needs binutils, and a build without inlining"]
fn the_branch_that_only_failing_runs_take_is_a_suspect() {
    let place = with_lost_write();
    let shown = place.run("lost-write:2", "show t.json", 1);
    assert!(shown.contains("`run` in planted takes a branch ("), "{shown}");
    let shown = place.run("read:2", "show t.json", 7);
    assert!(shown.contains("1. `run` in planted is on the stack of the panic"), "{shown}");
}
