//! The bytes of a fuzzer vary the scenarios of the systems beside the cluster.

use rand_core::Rng as _;
use scenarios::streams::stream;
use serde_json::{Value, json};
use sim::systems::{Embedded, FromBytes, Overrides, Servers, Sessions, Store};

fn assert_valid<S: FromBytes>(bytes: &[u8]) {
    let mut overrides = Overrides::default();
    overrides.ops = Some(60);
    if let Err(error) = S::validate(&S::from_bytes(bytes, &overrides)) {
        panic!("{}: {error}", S::NAME);
    }
}

#[test]
fn any_bytes_give_a_valid_scenario() {
    bolero::check!().with_iterations(effort::scaled(30)).with_max_len(4_096).for_each(|bytes: &[u8]| {
        assert_valid::<Store>(bytes);
        assert_valid::<Embedded>(bytes);
        assert_valid::<Sessions>(bytes);
        assert_valid::<Servers>(bytes);
    });
}

/// Each of these JSON pointers must lead to a value that the bytes after the seed can change.
fn assert_varied<S: FromBytes>(pointers: &[&str]) {
    const SEED: u64 = 5;
    let mut overrides = Overrides::default();
    overrides.ops = Some(4);
    let plain = json!(S::draw(SEED, &overrides));
    assert_eq!(json!(S::from_bytes(&SEED.to_le_bytes(), &overrides)), plain);

    let varied = |round| -> Value {
        let mut bytes = [0; 8_192];
        bytes[..8].copy_from_slice(&SEED.to_le_bytes());
        stream(round, "bytes", 0).fill_bytes(&mut bytes[8..]);
        json!(S::from_bytes(&bytes, &overrides))
    };
    assert_eq!(varied(0)["seed"], SEED);
    for pointer in pointers {
        let is_varied = (0..50).any(|round| varied(round).pointer(pointer) != plain.pointer(pointer));
        assert!(is_varied, "{}: {pointer}", S::NAME);
    }
}

#[test]
fn bytes_change_each_part_of_the_scenario_of_a_seed() {
    assert_varied::<Store>(&["/options/engine/storage", "/options/key_padding", "/drive", "/lives/0/faults"]);
    assert_varied::<Embedded>(&["/options/engine/knobs", "/options/accounts", "/lives/0/operations/0"]);
    assert_varied::<Sessions>(&["/options/engine/encrypted", "/options/split_ppm", "/lives/0/operations/0"]);
    assert_varied::<Servers>(&["/nodes", "/steps", "/trials"]);
}
