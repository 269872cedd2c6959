//! What the tests of the node and of the database share, and tests of the probes and knobs of all layers.

use std::collections::BTreeSet;

use crate::sql::functions::{Argument, Registry, Scalar};
use crate::sql::types::{DataType, Value};
use crate::{knob, probe};

/// A function that panics, for tests of bugs in statements.
pub(crate) static PANICS_AT: Scalar = Scalar::new("panics_at", &[Argument::TEXT], DataType::Boolean, |args| {
    assert!(!matches!(args, [Value::Text(text)] if text == "bug"), "this is a test");
    Ok(Value::Boolean(false))
});

pub(crate) fn with_panics_at(mut functions: Registry) -> Registry {
    functions.add(&PANICS_AT).unwrap();
    functions
}

#[test]
fn names_of_probes_are_unique() {
    for pair in probe::all().windows(2) {
        assert_ne!(
            pair[0].name, pair[1].name,
            "{}:{} and {}:{}",
            pair[0].file, pair[0].line, pair[1].file, pair[1].line
        );
    }
}

#[test]
fn names_of_knobs_are_unique() {
    let names: Vec<&str> = knob::all().iter().map(|knob| knob.name).collect();
    assert!(names.windows(2).all(|pair| pair[0] < pair[1]), "{names:?}");
}

#[test]
fn the_linker_collects_the_probes_of_every_crate() {
    let folders: BTreeSet<&str> = probe::all().iter().map(|probe| probe.file.split("/src/").next().unwrap()).collect();
    let crates = ["engine", "engine/base", "engine/mvcc", "engine/raft", "engine/sql", "engine/storage"];
    assert_eq!(folders, crates.into());
}

#[test]
fn tests_run_with_tiny_sizes_in_the_layers_below() {
    let presets: Vec<_> = knob::PRESETS.iter().copied().flatten().collect();
    assert!(!presets.is_empty());
    for preset in presets {
        let knob = knob::all().into_iter().find(|knob| knob.name == preset.knob).expect(preset.knob);
        assert_eq!(knob.value.get(), preset.value, "{}", knob.name);
        assert!(preset.value < knob.default, "{}", knob.name);
    }
}
