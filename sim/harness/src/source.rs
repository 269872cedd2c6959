//! Where the choices of a scenario come from: a seed, and the bytes with which a fuzzer varies them.
//!
//! The first 8 bytes are the seed. After them, each component has a region with one byte for each choice that it makes
//! for this seed. A byte that is 0 or missing keeps the choice of the seed, and any other value draws that choice anew.
//! So a changed byte changes one choice of one component, and a fuzzer that shrinks its input approaches a plain seed.
//!
//! No list of components is kept, which a new one could miss. The regions are measured by drawing once from the seed alone.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, TryRng};
use sim_hardware::streams::stream;

use sim_core::System;
use sim_hardware::draw::{Dice, Draw};

use crate::Overrides;

/// A system whose scenarios a fuzzer can vary.
pub trait FromBytes: System<Overrides = Overrides> {
    /// Like [`System::draw`], with the choices of a source.
    fn draw_from(source: &Source, overrides: &Overrides) -> Self::Scenario;

    /// Draws a valid scenario from any bytes, such as bolero's or those of `arbitrary::Unstructured::take_rest`.
    ///
    /// The first 8 bytes are a seed, in little-endian order, and alone they give its scenario. Each further byte stands for one
    /// choice, which is drawn anew unless the byte is 0.
    fn from_bytes(bytes: &[u8], overrides: &Overrides) -> Self::Scenario {
        let draw = |source: &Source| Self::draw_from(source, overrides);
        draw(&Source::of_bytes(bytes, draw))
    }
}

/// The name and the index of a stream.
type Component = (String, u64);

pub struct Source {
    seed: u64,
    regions: RefCell<BTreeMap<Component, Rc<Region>>>,
}

#[derive(Default)]
struct Region {
    bytes: Vec<u8>,
    /// How many choices the component has made.
    choices: Cell<usize>,
}

impl Source {
    pub fn of_seed(seed: u64) -> Self {
        Self { seed, regions: RefCell::default() }
    }

    /// Divides the bytes among the components that `draw` asks for.
    pub fn of_bytes<T>(bytes: &[u8], draw: impl FnOnce(&Self) -> T) -> Self {
        let mut bytes = bytes.iter().copied();
        let seed = u64::from_le_bytes(std::array::from_fn(|_| bytes.next().unwrap_or(0)));
        let measured = Self::of_seed(seed);
        draw(&measured);

        let mut components = Vec::from_iter(measured.regions.into_inner());
        // Otherwise a long list of operations would put the options beyond the end of most inputs.
        components.sort_by_key(|(_, region)| region.choices.get());
        let mut regions = BTreeMap::new();
        for (component, region) in components {
            let bytes = bytes.by_ref().take(region.choices.get()).collect();
            regions.insert(component, Rc::new(Region { bytes, choices: Cell::new(0) }));
        }
        Self { seed, regions: RefCell::new(regions) }
    }

    /// The seed of the run, which decides what a scenario does not list.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// The choices of a component, from the first. Without bytes, they are those of [`stream`].
    pub fn stream(&self, name: &str, index: u64) -> impl Draw + Rng + use<> {
        let region = Rc::clone(self.regions.borrow_mut().entry((name.to_owned(), index)).or_default());
        Choices { of_seed: stream(self.seed, name, index), region, position: 0 }
    }
}

struct Choices {
    of_seed: ChaCha8Rng,
    region: Rc<Region>,
    position: usize,
}

impl Choices {
    /// Applies the next byte of the region to a choice of the seed.
    fn vary(&mut self, choice: u64) -> u64 {
        let byte = self.region.bytes.get(self.position).copied().unwrap_or(0);
        self.position += 1;
        self.region.choices.set(self.region.choices.get().max(self.position));
        if byte == 0 { choice } else { Dice::of([choice, byte.into(), 0, 0]).draw() }
    }
}

impl Draw for Choices {
    fn draw(&mut self) -> u64 {
        let choice = self.of_seed.next_u64();
        self.vary(choice)
    }
}

impl TryRng for Choices {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        let choice = self.of_seed.next_u32();
        Ok(self.vary(choice.into()) as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.draw())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        self.of_seed.fill_bytes(bytes);
        for byte in bytes {
            *byte = self.vary((*byte).into()) as u8;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nine choices of three components.
    fn choices<R: Rng>(stream: impl Fn(&str, u64) -> R) -> Vec<u64> {
        let of_component = |(name, index)| {
            let mut random = stream(name, index);
            [random.next_u64(), random.next_u32().into(), random.next_u64()]
        };
        [("disk", 0), ("client", 1), ("client", 2)].map(of_component).concat()
    }

    fn draw(source: &Source) -> Vec<u64> {
        choices(|name, index| source.stream(name, index))
    }

    #[test]
    fn a_seed_alone_gives_its_streams() {
        let expected = choices(|name, index| stream(7, name, index));
        assert_eq!(draw(&Source::of_seed(7)), expected);
        assert_eq!(draw(&Source::of_bytes(&[7], draw)), expected);
    }

    #[test]
    fn each_choice_has_a_byte_that_changes_no_other() {
        let plain = draw(&Source::of_seed(0));
        let mut changed = Vec::new();
        for place in 0..plain.len() {
            let mut bytes = [0; 32];
            bytes[8 + place] = 1;
            let varied = draw(&Source::of_bytes(&bytes, draw));
            changed.extend((0..plain.len()).filter(|&choice| varied[choice] != plain[choice]));
            assert_eq!(changed.len(), place + 1);
        }
        changed.sort_unstable();
        assert_eq!(changed, (0..plain.len()).collect::<Vec<_>>());
    }
}
