//! The model of a store: a map, what undoes each batch, and which of its states is certainly durable.

use std::collections::BTreeMap;
use std::rc::Rc;

use engine::storage::Pair;

use super::keys::Keys;
use super::operation::{Value, Write};

/// How many keys that differ the evidence names.
const NAMED: usize = 5;

pub(super) type State = BTreeMap<u16, Value>;

#[derive(Clone)]
pub(super) struct Model {
    pub keys: Rc<Keys>,
    present: State,
    /// The empty state, and the one after each batch that may have been applied.
    versions: Vec<Version>,
    /// The position of the last version that is certainly durable.
    flushed: usize,
    /// How many batches a clean shutdown has vouched for.
    closed: usize,
}

#[derive(Clone, Default)]
struct Version {
    /// The earlier values of the keys that the batch has changed.
    replaced: Rc<[(u16, Option<Value>)]>,
    /// The position that was durable when the batch was written, which its record in a log can tell. 0 if the batch changes
    /// nothing, because then it needs no record.
    vouches_for: usize,
    /// The random bytes of all new values so far. The log has at least as many.
    bytes: usize,
    /// The bytes of all keys and values after the batch.
    size: usize,
}

impl Version {
    /// Turns the state after the batch into the one before it.
    fn undo(&self, state: &mut State) {
        for &(key, value) in &*self.replaced {
            replace(state, key, value);
        }
    }
}

/// Sets or removes a key, and returns its earlier value.
fn replace(state: &mut State, key: u16, value: Option<Value>) -> Option<Value> {
    match value {
        Some(value) => state.insert(key, value),
        None => state.remove(&key),
    }
}

/// What a store holds when it starts, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recovered {
    /// All flushed batches, and a prefix of the others.
    Right,
    /// Flushed batches at the end of the log are missing, for which no later batch vouches.
    LostLastFlush,
    /// Earlier batches are missing too.
    RolledBack,
    /// A state that never existed.
    WrongData,
}

impl Model {
    pub fn new(keys: Keys) -> Self {
        Self { keys: Rc::new(keys), present: State::new(), versions: vec![Version::default()], flushed: 0, closed: 0 }
    }

    /// A cheap copy that only answers reads.
    pub fn without_history(&self) -> Self {
        Self { keys: Rc::clone(&self.keys), present: self.present.clone(), ..Self::new(Keys::default()) }
    }

    /// The pairs that begin with a prefix of this key.
    pub fn family(&self, key: u16, prefix: &[u8]) -> Vec<Pair> {
        let is_member = |(key, _): &(&u16, &Value)| self.key(**key).starts_with(prefix);
        let first = self.present.range(..key).rev().take_while(is_member).last().map_or(key, |(first, _)| *first);
        self.present.range(first..).take_while(is_member).map(|entry| self.pair(entry)).collect()
    }

    pub fn key(&self, key: u16) -> Vec<u8> {
        self.keys.bytes(key)
    }

    /// The bytes of all keys and values.
    pub fn size(&self) -> usize {
        self.versions[self.position()].size
    }

    pub fn pair(&self, (&key, value): (&u16, &Value)) -> Pair {
        (self.key(key), value.bytes().to_vec())
    }

    pub fn present(&self) -> &State {
        &self.present
    }

    /// How many batches the present state has.
    pub fn position(&self) -> usize {
        self.versions.len() - 1
    }

    /// How many batches are certainly durable.
    pub fn flushed(&self) -> usize {
        self.flushed
    }

    pub fn apply(&mut self, writes: &[Write]) {
        let mut replaced = BTreeMap::new();
        let mut size = self.size();
        for &Write { key, value } in writes {
            let earlier = replace(&mut self.present, key, value);
            let key_bytes = self.key(key).len();
            let size_with = |value: Value| key_bytes + usize::from(value.len);
            size = size + value.map_or(0, size_with) - earlier.map_or(0, size_with);
            replaced.entry(key).or_insert(earlier);
        }
        replaced.retain(|key, earlier| self.present.get(key).copied().map(Value::bytes) != earlier.map(Value::bytes));
        let new = replaced.keys().filter_map(|key| self.present.get(key)).copied();
        let bytes = self.versions[self.position()].bytes + new.map(Value::random_bytes).sum::<usize>();
        let vouches_for = if replaced.is_empty() { 0 } else { self.flushed };
        self.versions.push(Version { replaced: replaced.into_iter().collect(), vouches_for, bytes, size });
    }

    /// To set a store aside is like a batch that removes all keys, and has no record.
    pub fn clear(&mut self) {
        let replaced = std::mem::take(&mut self.present).into_iter().map(|(key, value)| (key, Some(value))).collect();
        self.versions.push(Version { replaced, vouches_for: 0, bytes: self.versions[self.position()].bytes, size: 0 });
    }

    /// Notes that the batches up to a position are durable.
    pub fn flush(&mut self, position: usize) {
        self.flushed = self.flushed.max(position);
    }

    /// Notes that all batches are durable, and that the store knows where they end.
    pub fn close(&mut self) {
        (self.flushed, self.closed) = (self.position(), self.position());
    }

    /// A lost or misdirected write can be the one with which the store has noted its end.
    pub fn forget_close(&mut self) {
        self.closed = 0;
    }

    /// Whether a store can tell damage to a batch from a torn write: it was closed since, or a durable batch that begins at
    /// least `reach` bytes later says that this one was durable.
    fn is_vouched_for(&self, position: usize, reach: usize) -> bool {
        let far_enough = self.versions[position].bytes.saturating_add(reach);
        let mut later = self.versions[position..=self.flushed].windows(2);
        position <= self.closed || later.any(|pair| pair[0].bytes >= far_enough && pair[1].vouches_for >= position)
    }

    /// Compares all pairs of a store that has just started. If they are right, the model goes on from their state.
    /// Damage can have hit a stretch of `reach` bytes.
    pub fn recover(&mut self, pairs: &[Pair], reach: usize) -> Recovered {
        let matches = |state: &State| {
            let is_equal =
                |((&key, value), pair): ((&u16, &Value), &Pair)| pair.1 == value.bytes() && pair.0 == self.key(key);
            state.len() == pairs.len() && state.iter().zip(pairs).all(is_equal)
        };
        let mut state = self.present.clone();
        let mut found = Some(self.position());
        while let Some(position) = found
            && !matches(&state)
        {
            self.versions[position].undo(&mut state);
            found = position.checked_sub(1);
        }
        match found {
            None => Recovered::WrongData,
            Some(found) if found < self.flushed && self.is_vouched_for(found + 1, reach) => Recovered::RolledBack,
            Some(found) if found < self.flushed => Recovered::LostLastFlush,
            Some(found) => {
                self.present = state;
                self.versions.truncate(found + 1);
                self.doubt_cancelled_batches();
                Recovered::Right
            }
        }
    }

    /// If the last unflushed batches cancel each other, a start cannot tell whether the log has them. They vouch for nothing.
    fn doubt_cancelled_batches(&mut self) {
        let mut state = self.present.clone();
        for position in (self.flushed..self.position()).rev() {
            self.versions[position + 1].undo(&mut state);
            let is_equal = |(a, b): ((&u16, &Value), (&u16, &Value))| a.0 == b.0 && a.1.bytes() == b.1.bytes();
            if state.len() == self.present.len() && state.iter().zip(&self.present).all(is_equal) {
                let bytes = self.versions[position].bytes;
                for version in &mut self.versions[position + 1..] {
                    (version.vouches_for, version.bytes) = (0, bytes);
                }
            }
        }
    }

    pub fn flushed_pairs(&self) -> Vec<Pair> {
        let mut state = self.present.clone();
        for version in self.versions[self.flushed + 1..].iter().rev() {
            version.undo(&mut state);
        }
        state.iter().map(|entry| self.pair(entry)).collect()
    }
}

/// Names the first keys at which two lists of pairs differ.
pub(super) fn differences(keys: &Keys, found: &[Pair], expected: &[Pair]) -> Vec<String> {
    let mut sides: BTreeMap<&[u8], [Option<&[u8]>; 2]> = BTreeMap::new();
    for (side, pairs) in [found, expected].into_iter().enumerate() {
        for (key, value) in pairs {
            sides.entry(key).or_default()[side] = Some(value);
        }
    }
    let shown = |value: Option<&[u8]>| value.map_or("nothing".into(), |value| format!("{} bytes", value.len()));
    let line = |(key, [found, expected]): (&[u8], [Option<&[u8]>; 2])| {
        let key = keys.name(key);
        format!("key {key}: the store has {}, which is not the model's {}", shown(found), shown(expected))
    };
    let lines: Vec<String> = sides.into_iter().filter(|(_, [a, b])| a != b).take(NAMED).map(line).collect();
    if lines.is_empty() { vec!["the same pairs, but in another order or more than once".into()] } else { lines }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_must_find_what_was_flushed_and_a_prefix_of_the_rest() {
        let value = Value { start: 7, len: 3, repeats: false };
        let recovered = |keys: &[u16]| {
            let mut model = Model::new(Keys::default());
            for key in 1..=4 {
                model.apply(&[Write { key, value: Some(value) }]);
                if key <= 2 {
                    model.flush(model.position());
                }
            }
            let pairs: Vec<Pair> = keys.iter().map(|key| model.pair((key, &value))).collect();
            model.recover(&pairs, 0)
        };
        assert_eq!([&[1, 2][..], &[1, 2, 3], &[1, 2, 3, 4]].map(recovered), [Recovered::Right; 3]);
        assert_eq!((recovered(&[1]), recovered(&[])), (Recovered::LostLastFlush, Recovered::RolledBack));
        assert_eq!([&[1, 2, 4][..], &[2, 1]].map(recovered), [Recovered::WrongData; 2]);
    }

    #[test]
    fn only_a_batch_after_the_flush_and_in_another_sector_vouches() {
        let is_vouched_for = |len, flush_ends_after| {
            let mut model = Model::new(Keys::default());
            for key in 1..=3 {
                model.apply(&[Write { key, value: Some(Value { start: 0, len, repeats: false }) }]);
                if key == flush_ends_after {
                    model.flush(1);
                }
            }
            model.flush(3);
            model.is_vouched_for(1, 512)
        };
        assert_eq!([is_vouched_for(512, 2), is_vouched_for(511, 2), is_vouched_for(512, 3)], [true, false, false]);
    }
}
