//! The keys `leader`, `cues` and `maintenance`, from the file to the time line.

use crate::{Place, REDIS};

#[test]
#[ignore = "needs redis-server, user namespaces and ptrace"]
fn harmful_maintenance_is_found_and_shown() {
    let place = Place::with(&format!("{REDIS}maintenance = ['redis-cli flushall']").replace("1s", "500ms"));
    let sweep = "sweep --scenario db.toml --seeds 0..20 --jobs 1 --max-failures 1 --faults none --reports 0";
    let seed = place.json(1, sweep)["failures"][0]["seed"].clone();
    place.run(1, &format!("--scenario db.toml --seed {seed} --faults none --trace lost.json"));
    place.expect(1, "show lost.json", "n1 ends its maintenance, which exited with code 0");
}

#[test]
#[ignore = "needs redis-server, user namespaces and ptrace"]
fn a_sweep_names_the_texts_that_no_server_prints() {
    let place = Place::with(&format!("leader = 'Ready to accept'\ncues = ['misspelt']{REDIS}"));
    place.expect(0, "sweep --scenario db.toml --seeds 0..1 --faults none", "never fired: line of `cues`");
}
