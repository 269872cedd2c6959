//! The bytes of keys. Operations name a key by its number, and the order of the numbers is that of the bytes.
//!
//! A [`KeySet`] draws keys that are hard to tell apart: they share long prefixes, begin with each other, and end in the bytes 0
//! and 255. They come in families, which are the groups of a hash index or the versions of one key.
//!
//! ```text
//! first byte | shared prefix | word | GROUP_END | infix | word and padding, or a version
//! '----------------------- family ----------------------'
//! ```

use std::collections::BTreeSet;
use std::iter::{repeat_n, repeat_with};
use std::num::NonZeroU16;

use engine::storage::{GROUP_END, VERSION_BYTES};
use serde::{Deserialize, Serialize};

use super::Options;
use sim_hardware::draw::{Dice, below, chance};
use sim_harness::swarm::choose;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct KeySet {
    pub seed: u32,
    pub count: u16,
    /// How many bytes most keys share.
    pub prefix: u16,
    /// How many more bytes the keys of a family share. They make the separators of a B+ tree long, and so the tree deep.
    #[serde(default)]
    pub infix: u16,
}

#[derive(Default)]
pub(super) struct Keys {
    /// In ascending order. Later keys are the last of these, followed by their number.
    drawn: Vec<Vec<u8>>,
    padding: usize,
    group_size: Option<NonZeroU16>,
    is_versioned: bool,
}

impl Keys {
    pub fn new(options: &Options) -> Self {
        let numbered = Self {
            drawn: Vec::new(),
            padding: options.key_padding.into(),
            group_size: options.group_keys,
            is_versioned: options.versioned,
        };
        Self { drawn: options.key_set.map(|set| numbered.draw(set)).unwrap_or_default(), ..numbered }
    }

    fn draw(&self, set: KeySet) -> Vec<Vec<u8>> {
        let random = &mut Dice::of([set.seed.into(), 0, 0, 0]);
        let mut keys = BTreeSet::new();
        while keys.len() < set.count.into() {
            let is_usual = chance(random, 900_000);
            let mut family = if is_usual { vec![1] } else { word(random, 1) };
            let prefix = if is_usual { set.prefix.into() } else { below(random, set.prefix.into()) };
            family.extend(repeat_n(b'k', prefix as usize));
            family.extend(word(random, 8));
            if self.group_size.is_some() && chance(random, 900_000) {
                family.extend(GROUP_END);
            }
            family.extend(repeat_n(b'i', set.infix.into()));
            for _ in 0..=below(random, self.group_size.map_or(8, NonZeroU16::get).into()) {
                let word = word(random, 3);
                let padding = below(random, self.padding as u64 + 1) as usize;
                keys.insert(if self.is_versioned {
                    [&family, &[0; VERSION_BYTES][word.len()..], &word].concat()
                } else {
                    [family.clone(), word, vec![b'k'; padding]].concat()
                });
            }
        }
        keys.into_iter().collect()
    }

    pub fn bytes(&self, key: u16) -> Vec<u8> {
        if let Some(drawn) = self.drawn.get(usize::from(key)) {
            return drawn.clone();
        }
        let mut bytes = self.drawn.last().cloned().unwrap_or_default();
        if let Some(keys) = self.group_size {
            bytes.extend([&[1], &(key / keys).to_be_bytes()[..], GROUP_END].concat());
        }
        bytes.extend(key.to_be_bytes());
        let padding = if self.is_versioned { self.padding } else { usize::from(key) * 7_919 % (self.padding + 1) };
        bytes.extend(repeat_n(b'k', padding));
        bytes
    }

    /// What a key and its neighbours begin with, if it asks for a hash index.
    pub fn group(&self, key: u16) -> Option<Vec<u8>> {
        let mut bytes = self.group_size.map(|_| self.bytes(key))?;
        let start = bytes.windows(GROUP_END.len()).position(|window| window == GROUP_END)?;
        bytes.truncate(start + GROUP_END.len());
        Some(bytes)
    }

    /// The number of a key as text, or its bytes if it has none.
    pub fn name(&self, bytes: &[u8]) -> String {
        let numbers: Vec<u16> = (0..=u16::MAX).collect();
        let number = numbers.binary_search_by(|key| self.bytes(*key).as_slice().cmp(bytes));
        number.map_or_else(|_| format!("{bytes:?}"), |number| number.to_string())
    }
}

fn word(random: &mut Dice, longest: u64) -> Vec<u8> {
    let length = below(random, longest + 1) as usize;
    repeat_with(|| choose(random, &[0, 1, b'k', 0xfe, 0xff])).take(length).collect()
}
