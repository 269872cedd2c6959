//! The ways to read a store. Each returns what the store has found beside what the model expects.

use std::ops::{Bound, RangeBounds as _};

use engine::storage::{Block, Entry, Error, Packed, Pair, Storage, VERSION_BYTES};

use super::Operation;
use super::model::Model;

pub(super) struct Answers {
    pub found: Vec<Pair>,
    pub expected: Vec<Pair>,
}

/// A block that a reader keeps while the store changes.
pub(super) struct HeldBlock {
    block: Option<Block>,
    /// From the pair that was found on, in the direction of the reader.
    positions: Vec<usize>,
    expected: Vec<Pair>,
}

impl HeldBlock {
    pub fn find(store: &impl Storage, model: &Model, key: u16, reverse: bool) -> Result<Self, Error> {
        let found = store.find(&model.key(key), reverse)?;
        let positions: Vec<usize> = match &found {
            Some((_, at)) if reverse => (0..=*at).rev().collect(),
            Some((block, at)) => (*at..block.len()).collect(),
            None => Vec::new(),
        };
        let count = positions.len().max(1);
        let expected = if reverse {
            model.present().range(..=key).rev().take(count).map(|entry| model.pair(entry)).collect()
        } else {
            model.present().range(key..).take(count).map(|entry| model.pair(entry)).collect()
        };
        Ok(Self { block: found.map(|(block, _)| block), positions, expected })
    }

    pub fn read(self) -> Result<Answers, Error> {
        let found = match &self.block {
            Some(block) => self.positions.iter().map(|at| pair_at(block, *at)).collect::<Result<_, _>>()?,
            None => Vec::new(),
        };
        Ok(Answers { found, expected: self.expected })
    }
}

/// Does an operation if it is a read.
pub(super) fn answer(store: &impl Storage, model: &Model, operation: &Operation) -> Result<Vec<Answers>, Error> {
    Ok(match *operation {
        Operation::Get { key } => {
            let mut answers = Vec::from_iter(find_group(store, model, key)?);
            answers.extend(find_version(store, model, key)?);
            answers.push(get(store, model, key)?);
            answers
        }
        Operation::Find { key, reverse } => vec![find(store, model, key, reverse)?],
        Operation::FindLast { key } => find_last(store, model, key)?.into(),
        Operation::FindRange { first, last } => {
            vec![find_range(store, model, first, last)?, copy_last(store, model, [first, last])]
        }
        Operation::Scan { from, to, reverse } => vec![scan(store, model, from, to, reverse)?],
        Operation::ScanBothEnds { from, to, turns } => scan_both_ends(store, model, (from, to), turns)?.into(),
        _ => Vec::new(),
    })
}

pub(super) fn everything(store: &impl Storage) -> Result<Vec<Pair>, Error> {
    store.scan((Bound::Unbounded, Bound::Unbounded)).collect()
}

/// Scans all pairs, and looks up each group.
pub(super) fn audit(store: &impl Storage, model: &Model) -> Result<Vec<Answers>, Error> {
    let expected = model.present().iter().map(|entry| model.pair(entry)).collect();
    let mut answers = vec![Answers { found: everything(store)?, expected }];
    let mut keys: Vec<u16> = model.present().keys().copied().collect();
    keys.dedup_by_key(|key| model.keys.group(*key));
    for key in keys {
        answers.extend(find_group(store, model, key)?);
    }
    Ok(answers)
}

/// `None` if the key has no group, or if the store leaves that group to scans.
fn find_group(store: &impl Storage, model: &Model, key: u16) -> Result<Option<Answers>, Error> {
    let Some(group) = model.keys.group(key) else { return Ok(None) };
    let Some(block) = store.find_equal(&group)? else { return Ok(None) };
    let found = (0..block.len()).map(|at| pair_at(&block, at)).collect::<Result<_, _>>()?;
    Ok(Some(Answers { found, expected: model.family(key, &group) }))
}

/// A store may return the last pair up to the key, or else the last one that is a version of it.
fn find_version(store: &impl Storage, model: &Model, key: u16) -> Result<[Answers; 2], Error> {
    let wanted = model.key(key);
    let stem = &wanted[..wanted.len().saturating_sub(VERSION_BYTES)];
    let of_block = store.find_version(&wanted)?.map(|(block, at)| pair_at(&block, at)).transpose()?;
    let of_entry = store.last_version(&wanted)?.map(|entry| pair_of(store, entry)).transpose()?;
    let earlier = || model.present().range(..=key).rev().map(|entry| model.pair(entry));
    let is_version = |(key, _): &Pair| key.len() == wanted.len() && key.starts_with(stem);
    Ok([of_block, of_entry].map(|found| {
        let last = earlier().next();
        if found == last {
            return Answers { found: Vec::from_iter(found), expected: Vec::from_iter(last) };
        }
        let expected = earlier().take_while(|(key, _)| key.starts_with(stem)).find(is_version);
        Answers { found: Vec::from_iter(found.filter(is_version)), expected: Vec::from_iter(expected) }
    }))
}

fn pair_at(block: &Block, at: usize) -> Result<Pair, Error> {
    Ok((block.key(at).to_vec(), block.value(at)?.into_owned()))
}

fn get(store: &impl Storage, model: &Model, key: u16) -> Result<Answers, Error> {
    let found = store.get(&model.key(key))?.map(|value| (model.key(key), value));
    let expected = model.present().get_key_value(&key).map(|entry| model.pair(entry));
    Ok(Answers { found: Vec::from_iter(found), expected: Vec::from_iter(expected) })
}

fn find(store: &impl Storage, model: &Model, key: u16, reverse: bool) -> Result<Answers, Error> {
    let found = store.find(&model.key(key), reverse)?.map(|(block, at)| pair_at(&block, at)).transpose()?;
    let state = model.present();
    let expected = if reverse { state.range(..=key).next_back() } else { state.range(key..).next() };
    Ok(Answers { found: Vec::from_iter(found), expected: Vec::from_iter(expected.map(|entry| model.pair(entry))) })
}

fn scan(store: &impl Storage, model: &Model, from: u16, to: u16, reverse: bool) -> Result<Answers, Error> {
    let found = store.scan((Bound::Included(model.key(from)), Bound::Excluded(model.key(to))));
    let expected = model.present().range(from..to.max(from)).map(|entry| model.pair(entry));
    Ok(if reverse {
        Answers { found: found.rev().collect::<Result<_, _>>()?, expected: expected.rev().collect() }
    } else {
        Answers { found: found.collect::<Result<_, _>>()?, expected: expected.collect() }
    })
}

/// A block may end anywhere after its first pair, but must have no gap.
fn find_range(store: &impl Storage, model: &Model, first: u16, last: u16) -> Result<Answers, Error> {
    let last = last.max(first);
    let last_key = model.key(last);
    let mut found = Vec::new();
    if let Some((block, at)) = store.find_range(&model.key(first), &last_key, usize::from(last - first))? {
        for position in at..block.up_to(&last_key) {
            found.push(pair_at(&block, position)?);
        }
    }
    let expected = model.present().range(first..=last).take(found.len().max(1));
    Ok(Answers { found, expected: expected.map(|entry| model.pair(entry)).collect() })
}

fn find_last(store: &impl Storage, model: &Model, key: u16) -> Result<[Answers; 2], Error> {
    let wanted = model.key(key);
    let of_block = store.find_last(&wanted)?.map(|(block, at)| pair_at(&block, at)).transpose()?;
    let of_entry = store.last_up_to(&wanted)?.map(|entry| pair_of(store, entry)).transpose()?;
    let expected = Vec::from_iter(model.present().range(..=key).next_back().map(|entry| model.pair(entry)));
    Ok([of_block, of_entry].map(|found| Answers { found: Vec::from_iter(found), expected: expected.clone() }))
}

/// Looks up two keys and their neighbours together. The store may leave out any of them.
fn copy_last(store: &impl Storage, model: &Model, near: [u16; 2]) -> Answers {
    let keys: Vec<u16> = near.into_iter().flat_map(|key| [0, 7, 1].map(|step| key.saturating_sub(step))).collect();
    let mut wanted = Packed::default();
    for &key in &keys {
        wanted.push_with(|bytes| bytes.extend(model.key(key)));
    }
    let (copies, mut answers) = (store.copy_last(&wanted), Answers { found: Vec::new(), expected: Vec::new() });
    for (number, &key) in keys.iter().enumerate() {
        if let Some((found, value)) = copies.as_ref().and_then(|copies| copies.get(number)) {
            answers.found.push((found.to_vec(), value.to_vec()));
            answers.expected.extend(model.present().range(..=key).next_back().map(|entry| model.pair(entry)));
        }
    }
    answers
}

fn scan_both_ends(
    store: &impl Storage,
    model: &Model,
    bounds: (Bound<u16>, Bound<u16>),
    turns: u16,
) -> Result<[Answers; 3], Error> {
    let range = || (bounds.0.map(|key| model.key(key)), bounds.1.map(|key| model.key(key)));
    let within = model.present().iter().filter(|(key, _)| bounds.contains(*key));
    let expected: Vec<Pair> = in_turns(within, turns).map(|entry| model.pair(entry)).collect();
    let pairs: Vec<Pair> = in_turns(store.scan(range()), turns).collect::<Result<_, _>>()?;
    let entries: Vec<Entry<'_>> = in_turns(store.entries(range()), turns).collect::<Result<_, _>>()?;
    let entries: Vec<Pair> = entries.into_iter().map(|entry| pair_of(store, entry)).collect::<Result<_, _>>()?;
    let keys: Vec<Vec<u8>> = in_turns(store.scan_keys(range()), turns).collect::<Result<_, _>>()?;
    let of_keys = Answers {
        found: keys.into_iter().map(|key| (key, Vec::new())).collect(),
        expected: expected.iter().map(|(key, _)| (key.clone(), Vec::new())).collect(),
    };
    Ok([Answers { found: pairs, expected: expected.clone() }, Answers { found: entries, expected }, of_keys])
}

fn in_turns<T>(mut items: impl DoubleEndedIterator<Item = T>, turns: u16) -> impl Iterator<Item = T> {
    (0..u16::BITS).map_while(move |bit| if (turns >> bit) & 1 == 1 { items.next_back() } else { items.next() })
}

/// Reads the value, unless the entry has it.
fn pair_of(store: &impl Storage, entry: Entry<'_>) -> Result<Pair, Error> {
    let value = match entry.value {
        Some(value) => value.to_vec(),
        None => store.get(&entry.key)?.unwrap_or_default(),
    };
    Ok((entry.key.into_owned(), value))
}
