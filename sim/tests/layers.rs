//! Keeps the modules of `sim` in layers. This is a program of its own, because `engine_testing` changes the knobs of any that links it.

/// The top-level modules, the lowest first. Each may use only those before it. The root of the crate says what they do.
const LAYERS: &[&str] =
    &["run", "universe", "play", "search", "explain", "systems", "inspect", "live", "real", "model", "cli"];

/// Another crate.
const EXCEPTIONS: [&str; 1] = ["crate::hardware"];

#[test]
fn modules_use_only_lower_layers() {
    engine_testing::layers::assert_layered(env!("CARGO_MANIFEST_DIR"), LAYERS, &EXCEPTIONS);
}
