//! Draws the scenarios of the systems beside the cluster from the bytes of a fuzzer.

use sim_core::System;

use super::alone::Overrides;
use super::embedded::{self, Embedded};
use super::nodes::{self, Nodes};
use super::servers::{self, Servers};
use super::sessions::{self, Sessions};
use super::source::Source;
use super::store::{self, Store};

/// A system whose scenarios a fuzzer can vary.
pub trait FromBytes: System<Overrides = Overrides> {
    /// Draws a valid scenario from any bytes, such as bolero's or those of [`arbitrary::Unstructured::take_rest`].
    ///
    /// The first 8 bytes are a seed, in little-endian order, and alone they give its scenario. Each further byte stands for one
    /// choice, which is drawn anew unless the byte is 0.
    fn from_bytes(bytes: &[u8], overrides: &Overrides) -> Self::Scenario;
}

impl FromBytes for Store {
    fn from_bytes(bytes: &[u8], overrides: &Overrides) -> Self::Scenario {
        draw_varied(bytes, |source| store::draw(source, overrides))
    }
}

impl FromBytes for Embedded {
    fn from_bytes(bytes: &[u8], overrides: &Overrides) -> Self::Scenario {
        draw_varied(bytes, |source| embedded::draw(source, overrides))
    }
}

impl FromBytes for Sessions {
    fn from_bytes(bytes: &[u8], overrides: &Overrides) -> Self::Scenario {
        draw_varied(bytes, |source| sessions::draw(source, overrides))
    }
}

impl FromBytes for Servers {
    fn from_bytes(bytes: &[u8], overrides: &Overrides) -> Self::Scenario {
        draw_varied(bytes, |source| servers::draw(source, overrides))
    }
}

impl FromBytes for Nodes {
    fn from_bytes(bytes: &[u8], overrides: &Overrides) -> Self::Scenario {
        draw_varied(bytes, |source| nodes::Scenario::draw(source, overrides))
    }
}

fn draw_varied<T>(bytes: &[u8], draw: impl Fn(&Source) -> T) -> T {
    draw(&Source::of_bytes(bytes, &draw))
}

#[cfg(test)]
mod tests {
    use rand_core::Rng as _;
    use scenarios::streams::stream;
    use serde_json::{Value, json};

    use super::*;

    fn assert_valid<S: FromBytes>(bytes: &[u8]) {
        let overrides = Overrides { ops: Some(60), ..Overrides::default() };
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
        let overrides = Overrides { ops: Some(4), ..Overrides::default() };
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
}
