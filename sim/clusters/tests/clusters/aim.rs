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
    let sweep = "sweep --scenario db.toml --seeds 0..1 --faults none";
    place.expect(5, sweep, "the log line \"misspelt\" was never printed");
    place.write("db.toml", &format!("cues = ['misspelt']\nrare = ['misspelt']{REDIS}"));
    place.expect(0, sweep, " untested=1");
}

#[test]
#[ignore = "needs redis-server, user namespaces and ptrace"]
fn a_call_that_the_server_rejects_is_untested_and_no_failure() {
    let place = Place::with(&REDIS.replace("\"durable\"", "\"linearizable\"").replace("\"set\"", "\"register\""));
    for (command, call) in [("WATCH", "cas"), ("MGET", "read")] {
        place.write("redis.conf", &format!("rename-command {command} \"\""));
        let missing = format!("the call \"{call}\" never succeeded");
        place.expect(5, "--scenario db.toml --seed 1 --faults none", &format!("unknown command '{command}'"));
        place.expect(5, "sweep --scenario db.toml --seeds 0..1 --faults none --reports 0", &missing);
    }
}
