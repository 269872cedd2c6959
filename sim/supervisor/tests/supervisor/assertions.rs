//! The assertions and probes of a program decide its verdict.

use std::path::Path;

use crate::Place;

#[test]
#[ignore = "needs the supervisor's rights, and the examples, which `cargo test` builds"]
fn the_crate_of_antithesis_fails_by_its_always_and_is_vacuous_without_its_sometimes() {
    let place = Place::new();
    std::os::unix::fs::symlink(
        Path::new(env!("CARGO_BIN_EXE_sim-supervisor")).with_file_name("examples/ledger"),
        place.path("ledger"),
    )
    .unwrap();
    let sweep = |code, mode: &str| place.run(code, &format!("sim exec --seeds 0..60 -- ./ledger {mode}"));
    sweep(0, "");
    let racy = sweep(1, "racy");
    assert!(racy.contains(r#""the balance is not negative" is broken at "#) && racy.contains("ledger.rs:"), "{racy}");
    let rich = sweep(5, "rich");
    assert!(rich.contains("a withdrawal is refused"), "{rich}");
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn a_shell_script_states_assertions() {
    let place = Place::new();
    let says = |code, options: &str, fields: &str, part| {
        let line = format!(r#"{{"antithesis_assert": {{"message": "it works", {fields}}}}}"#);
        std::fs::write(place.path("say"), format!("echo '{line}' >>$ANTITHESIS_SDK_LOCAL_OUTPUT")).unwrap();
        place.expect(code, &format!("sim exec --seeds 0..2 {options} -- sh say"), part);
    };
    says(0, "", r#""assert_type": "always", "condition": true"#, "PASS");
    says(1, "", r#""assert_type": "always", "condition": false"#, "\"it works\" is broken");
    says(1, "", r#""assert_type": "reachability", "must_hit": false"#, "\"it works\" is reached");
    says(2, "--env ANTITHESIS_SDK_LOCAL_OUTPUT=/tmp/a", "", "leave it out");
    says(0, "--reach 'it works'", r#""assert_type": "reachability""#, "PASS");
    says(5, "--reach another", r#""assert_type": "reachability""#, "another");
}
