//! A trace is replayed in another folder.

use std::fs;

use serde_json::json;

use crate::{Place, REDIS};

#[test]
#[ignore = "needs redis-server, user namespaces and ptrace"]
fn a_trace_keeps_its_digest_or_names_what_differs() {
    let (first, second) = (Place::with(REDIS), Place::with(""));
    first.run(0, "--scenario db.toml --seed 3 --faults none --trace trace.json");
    second.write("trace.json", &fs::read_to_string(first.0.path().join("trace.json")).unwrap());
    drop(first);
    assert_eq!(second.json(0, "replay trace.json")["same_digest"], true);

    second.write("redis.conf", "appendonly yes\n# A comment.");
    assert_eq!(second.json(0, "replay trace.json")["differences"], json!(["./redis.conf has changed"]));
}
