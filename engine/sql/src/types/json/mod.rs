//! The types `json` and `jsonb`.
//!
//! A `json` is a validated text. A `jsonb` is a tree whose copies share their parts. Its methods are recursive, so a
//! new tree must pass `Jsonb::checked`. The functions of SQL are in `functions::json`.

mod text;

use std::cmp::Ordering;
use std::fmt::{self, Write};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Numeric, SmolStr, Value};
use crate::error::{Error, SqlState};
pub use text::validate;
pub(crate) use text::{Quoted, invalid, tokens, unquote};

/// How deeply arrays and objects can be nested.
const MAX_DEPTH: usize = 100;
/// The maximum length of a value's text, in bytes.
const MAX_BYTES: usize = 16 << 20;

/// Rows store a variant as its position in this list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Jsonb {
    Null,
    Boolean(bool),
    /// Always finite.
    Number(Numeric),
    String(SmolStr),
    Array(Arc<[Self]>),
    /// The keys are unique. They are sorted by length, then by bytes.
    Object(Arc<[(SmolStr, Self)]>),
}

impl Jsonb {
    /// An object of members in any order. The last value of a key wins.
    pub(crate) fn object(mut members: Vec<(SmolStr, Self)>) -> Self {
        members.reverse();
        members.sort_by(|a, b| key_order(&a.0, &b.0));
        members.dedup_by(|a, b| a.0 == b.0);
        Self::Object(members.into())
    }

    /// The value of a key, if this is an object that has it.
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        let Self::Object(members) = self else { return None };
        members.binary_search_by(|member| key_order(&member.0, key)).ok().map(|place| &members[place].1)
    }

    /// The elements of an array. Any other value is its own only element.
    pub(crate) fn elements(&self) -> &[Self] {
        if let Self::Array(elements) = self { elements } else { std::slice::from_ref(self) }
    }

    /// The elements of an array, or the values of an object.
    pub(crate) fn children(&self) -> impl Iterator<Item = &Self> {
        let elements = if let Self::Array(elements) = self { &**elements } else { &[] };
        let members = if let Self::Object(members) = self { &**members } else { &[] };
        elements.iter().chain(members.iter().map(|member| &member.1))
    }

    pub(crate) fn is_scalar(&self) -> bool {
        !matches!(self, Self::Array(_) | Self::Object(_))
    }

    /// The result of `jsonb_typeof`.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean(_) => "boolean",
            Self::Number(_) => "number",
            Self::String(_) => "string",
            Self::Array(_) => "array",
            Self::Object(_) => "object",
        }
    }

    /// Refuses a value that is too large or too deep.
    pub(crate) fn checked(self) -> Result<Self, Error> {
        // The size goes first, because that check stops at the limit. Shared parts can make a tree huge.
        check_size(&self)?;
        if self.depth() > MAX_DEPTH { Err(too_deep()) } else { Ok(self) }
    }

    fn depth(&self) -> usize {
        usize::from(!self.is_scalar()) + self.children().map(Self::depth).max().unwrap_or(0)
    }

    /// How many bytes the value has outside of itself, roughly.
    pub fn heap_size(&self) -> usize {
        match self {
            Self::Null | Self::Boolean(_) => 0,
            Self::Number(number) => number.heap_size(),
            Self::String(text) => text.len(),
            Self::Array(elements) => elements.iter().map(|element| size_of_val(element) + element.heap_size()).sum(),
            Self::Object(members) => {
                members.iter().map(|pair| size_of_val(pair) + pair.0.len() + pair.1.heap_size()).sum()
            }
        }
    }

    /// Appends a key that sorts like the value. No key is a prefix of another.
    pub fn key_into(&self, key: &mut Vec<u8>) {
        if self.is_least() { key.push(0) } else { self.nested_key_into(key) }
    }

    fn nested_key_into(&self, key: &mut Vec<u8>) {
        key.push(self.rank());
        match self {
            Self::Null => {}
            Self::Boolean(truth) => key.push((*truth).into()),
            Self::Number(number) => number.key_into(key),
            Self::String(text) => text_key_into(text, key),
            Self::Array(elements) => {
                key.extend((elements.len() as u32).to_be_bytes());
                for element in elements.iter() {
                    element.nested_key_into(key);
                }
            }
            Self::Object(members) => {
                key.extend((members.len() as u32).to_be_bytes());
                for (name, value) in members.iter() {
                    text_key_into(name, key);
                    value.nested_key_into(key);
                }
            }
        }
    }

    /// PostgreSQL sorts an empty array before all other values, but only at the top level.
    fn is_least(&self) -> bool {
        self.elements().is_empty()
    }

    /// The order of the kinds. Keys store these numbers.
    fn rank(&self) -> u8 {
        match self {
            Self::Null => 1,
            Self::String(_) => 2,
            Self::Number(_) => 3,
            Self::Boolean(_) => 4,
            Self::Array(_) => 5,
            Self::Object(_) => 6,
        }
    }

    fn nested_order(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Boolean(a), Self::Boolean(b)) => a.cmp(b),
            (Self::Number(a), Self::Number(b)) => a.cmp(b),
            (Self::String(a), Self::String(b)) => a.cmp(b),
            (Self::Array(a), Self::Array(b)) => shorter_first(a, b, Self::nested_order),
            (Self::Object(a), Self::Object(b)) => {
                shorter_first(a, b, |a, b| a.0.cmp(&b.0).then_with(|| a.1.nested_order(&b.1)))
            }
            _ => self.rank().cmp(&other.rank()),
        }
    }
}

impl Ord for Jsonb {
    fn cmp(&self, other: &Self) -> Ordering {
        other.is_least().cmp(&self.is_least()).then_with(|| self.nested_order(other))
    }
}

impl PartialOrd for Jsonb {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl From<Jsonb> for Value {
    fn from(json: Jsonb) -> Self {
        Self::Jsonb(json.into())
    }
}

fn key_order(a: &str, b: &str) -> Ordering {
    (a.len(), a).cmp(&(b.len(), b))
}

fn shorter_first<T>(a: &[T], b: &[T], order: impl Fn(&T, &T) -> Ordering) -> Ordering {
    let mut orders = a.iter().zip(b).map(|(a, b)| order(a, b));
    a.len().cmp(&b.len()).then_with(|| orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal))
}

/// UTF-8 has no byte 255, so adding 1 frees the 0 to mark the end.
fn text_key_into(text: &str, key: &mut Vec<u8>) {
    key.extend(text.bytes().map(|byte| byte + 1).chain([0]));
}

/// A writer that only counts, and fails at the limit.
struct Counter(usize);

impl Write for Counter {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0 += text.len();
        if self.0 > MAX_BYTES { Err(fmt::Error) } else { Ok(()) }
    }
}

fn check_size(value: impl fmt::Display) -> Result<(), Error> {
    write!(Counter(0), "{value}").map_err(|_| too_large())
}

fn too_large() -> Error {
    Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("a JSON value has more than {MAX_BYTES} bytes"))
        .with_hint("split it into several values")
}

fn too_deep() -> Error {
    Error::new(SqlState::STATEMENT_TOO_COMPLEX, format!("a JSON value is nested more than {MAX_DEPTH} levels deep"))
        .with_hint("use a flatter structure")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(value: &Jsonb) -> Vec<u8> {
        let mut key = Vec::new();
        value.key_into(&mut key);
        key
    }

    fn ascending() -> Vec<Jsonb> {
        let texts = r#"[] null "" "\n" "a" "aa" "b" -1 0 1.50 10 false true [null] [2] [[]] [1,1] {} {"aa":1} {"b":0}
            {"b":1} {"b":1,"d":1} {"aa":1,"c":1}"#;
        texts.split_whitespace().map(|text| Jsonb::parse(text).unwrap()).collect()
    }

    #[test]
    fn keys_sort_like_values() {
        let values = ascending();
        for (i, a) in values.iter().enumerate() {
            for (j, b) in values.iter().enumerate() {
                assert_eq!((a.cmp(b), key(a).cmp(&key(b))), (i.cmp(&j), i.cmp(&j)), "{a} and {b}");
                assert_eq!(key(a).starts_with(&key(b)), i == j, "{a} and {b}");
            }
        }
        assert_eq!(key(&Jsonb::parse("[1.0]").unwrap()), key(&Jsonb::parse("[1]").unwrap()));
    }

    #[test]
    fn values_survive_text_and_storage() {
        for value in ascending() {
            assert_eq!(Jsonb::parse(&value.to_string()).unwrap(), value);
            assert_eq!(postcard::from_bytes::<Jsonb>(&postcard::to_stdvec(&value).unwrap()).unwrap(), value);
        }
    }

    #[test]
    fn depth_and_size_are_bounded() {
        let nested = |depth| Jsonb::parse(&("[".repeat(depth) + &"]".repeat(depth)));
        assert_eq!(nested(100_000), Err(too_deep()));
        assert_eq!(Jsonb::Array([nested(MAX_DEPTH).unwrap()].into()).checked(), Err(too_deep()));
        assert_eq!(Jsonb::parse(&format!("[{}0]", "1e-16000,".repeat(2000))), Err(too_large()));
        let leaf = Jsonb::String("x".repeat(10_000).into());
        let huge = (0..60).fold(leaf, |half, _| Jsonb::Array([half.clone(), half].into()));
        assert_eq!(huge.checked().err(), Some(too_large()));
    }
}
