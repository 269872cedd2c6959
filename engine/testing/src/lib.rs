//! What the unit tests of the engine's crates share: a [`faulty`] disk, a runner of [`golden`] scripts, and tiny sizes.
//!
//! A test program that links this crate starts with the sizes below instead of the knobs' defaults, in all its threads.
//! So a test of any layer needs only a few keys to reach a second leaf or a second batch in the layers beneath it.

pub mod damage;
pub mod faulty;
pub mod golden;
pub mod layers;

use engine_base::knob::{PRESETS, Preset};

// The linker builds the slice from one section of each object file. `linkme` checks the types.
#[allow(unsafe_code, reason = "a static is placed in a named section; nothing is called or dereferenced")]
#[linkme::distributed_slice(PRESETS)]
static TINY: &[Preset] = &[
    Preset { knob: "memory.group", value: 3 },
    Preset { knob: "memory.leaf", value: 48 },
    Preset { knob: "mvcc.spill_bundle", value: 50 },
    Preset { knob: "mvcc.spill_run", value: 2 },
    Preset { knob: "mvcc.spill_walked", value: 2 },
    Preset { knob: "mvcc.sweep_batch", value: 3 },
    Preset { knob: "mvcc.sweep_step", value: 4 },
];
