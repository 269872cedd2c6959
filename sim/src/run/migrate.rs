//! Converts traces of older formats to the newest one.
//!
//! Each format has one step, which converts from the format before. A trace goes through all steps that it needs. The
//! values that a step adds describe what older versions always did. A step does not check the trace. If something is
//! wrong, the reader reports it afterwards.

use serde_json::{Map, Value, json};

/// Converts a trace of an older format to the newest one.
pub fn migrate(trace: &mut Value, format: u32) {
    if format < 2 {
        to_2(trace);
    }
    // Format 3 only adds workloads, and formats 4 and 5 are those of other systems.
    to_6(trace);
}

/// Format 6 names its system, and has a field for the branch, which was stored as four knobs. Each node now
/// waits for space on a full disk, so the fault `wait_for_space` is `disk_full`.
fn to_6(trace: &mut Value) {
    trace["format"] = json!(6);
    if let Some(faults) = trace.pointer_mut("/scenario/faults") {
        rename(faults, "wait_for_space", "disk_full");
    }
    let Some(knobs) = trace.pointer_mut("/scenario/knobs").and_then(Value::as_object_mut) else { return };
    let [probe, earlier_passes, seed, crash] = ["probe", "earlier_passes", "seed", "crash"]
        .map(|name| knobs.remove(&format!("branch.{name}")).unwrap_or(json!(0)));
    let crash = match crash.as_u64() {
        Some(1) => json!("kill"),
        Some(2) => json!("power_loss"),
        _ => Value::Null,
    };
    if probe != 0 {
        trace["scenario"]["branch"] =
            json!({"probe": probe, "earlier_passes": earlier_passes, "seed": seed, "crash": crash});
    }
}

/// Format 2 adds faults that wait for an event instead of a time, and options for what was fixed before, such as the
/// size of a sector. All nodes ran at the end, so all of them are in the core.
fn to_2(trace: &mut Value) {
    trace["format"] = json!(2);
    let Some(scenario) = trace.get_mut("scenario").and_then(Value::as_object_mut) else { return };
    let nodes = scenario.get("nodes").and_then(Value::as_u64).unwrap_or(0).min(u64::from(u8::MAX));
    add(
        scenario,
        &[
            ("mode", json!("recoverable")),
            ("fates", json!([])),
            ("buggify", json!(0)),
            ("core", json!((1..=nodes).collect::<Vec<u64>>())),
        ],
    );
    if let Some(engine) = object(scenario, "engine") {
        add(engine, &[("cached_statements", json!(256))]);
    }
    if let Some(network) = object(scenario, "network") {
        add(network, &[("replay_ppm", json!(0)), ("replay_us", json!(0))]);
    }
    if let Some(disk) = object(scenario, "disk") {
        add(
            disk,
            &[
                ("sector", json!(512)),
                ("rot_read_ppm", json!(0)),
                ("misdirect_read_ppm", json!(0)),
                ("drop_on_sync_failure_ppm", json!(0)),
                ("crash_in_flight_ppm", json!(0)),
            ],
        );
    }
    let faults = scenario.get_mut("faults").and_then(Value::as_array_mut);
    for fault in faults.into_iter().flatten().filter_map(Value::as_object_mut) {
        if let Some(us) = fault.remove("at_us") {
            fault.insert("when".to_owned(), json!({"time": {"us": us}}));
        }
    }
}

/// Renames a field at any depth, because a fault can stand within another one.
fn rename(value: &mut Value, old: &str, new: &str) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| rename(item, old, new)),
        Value::Object(fields) => {
            if let Some(field) = fields.remove(old) {
                fields.insert(new.into(), field);
            }
            fields.values_mut().for_each(|field| rename(field, old, new));
        }
        _ => {}
    }
}

fn object<'a>(parent: &'a mut Map<String, Value>, name: &str) -> Option<&'a mut Map<String, Value>> {
    parent.get_mut(name).and_then(Value::as_object_mut)
}

/// Adds the fields that are missing.
fn add(object: &mut Map<String, Value>, fields: &[(&str, Value)]) {
    for (name, value) in fields {
        object.entry(*name).or_insert_with(|| value.clone());
    }
}
