//! Chooses the kernel for an operation by the forms of its operands. `None` means that no kernel fits, and the machine then
//! applies the interpreter's function to each row.

use std::borrow::Cow;

use super::kernels;
use super::vector::{Truth, Vector, WordVector};
use crate::algebra::Binary;
use crate::functions::checked::check;
use crate::types::WordKind::{self, Decimal, Float, Integer};
use crate::types::{DataType, Date, Value};

/// Products with a larger scale are left to NUMERIC, which knows when to round them.
const MAX_SCALE: u16 = 100;

fn words<'v>(vector: &'v Vector<'_>, rows: usize) -> Option<Cow<'v, WordVector>> {
    match vector {
        Vector::Words(words) => Some(Cow::Borrowed(words)),
        Vector::Scalar(value) => {
            let (kind, word) = value.as_word()?;
            Some(Cow::Owned(WordVector { kind, words: vec![word; rows], nulls: Vec::new() }))
        }
        _ => None,
    }
}

/// The words of both operands as one kind: decimals get the larger scale.
fn aligned<'v>(a: &'v WordVector, b: &'v WordVector) -> Option<(WordKind, [Cow<'v, [i64]>; 2])> {
    let shifted = |words: &[i64], digits: u16| {
        kernels::integers(Binary::Multiply, words, &vec![10i64.checked_pow(digits.into())?; words.len()])
            .map(Cow::Owned)
    };
    match (a.kind, b.kind) {
        (x, y) if x == y => Some((x, [Cow::from(&a.words), Cow::from(&b.words)])),
        (Decimal(x), Decimal(y)) if x < y => Some((b.kind, [shifted(&a.words, y - x)?, Cow::from(&b.words)])),
        (Decimal(x), Decimal(y)) => Some((a.kind, [Cow::from(&a.words), shifted(&b.words, x - y)?])),
        _ => None,
    }
}

fn either_null(a: &WordVector, b: &WordVector) -> Vec<bool> {
    (0..a.nulls.len().max(b.nulls.len())).map(|position| a.is_null(position) || b.is_null(position)).collect()
}

pub(super) fn compare(op: Binary, a: &Vector<'_>, b: &Vector<'_>, rows: usize) -> Option<Vec<Truth>> {
    if let (Vector::Texts(texts), Vector::Scalar(Value::Text(other))) = (a, b) {
        return compare_texts(op, texts, other.as_bytes());
    }
    let (a, b) = (words(a, rows)?, words(b, rows)?);
    let mut truths = match aligned(&a, &b)? {
        (Float, [a, b]) => kernels::compare(op, &kernels::ordered(&a), &kernels::ordered(&b))?,
        (_, [a, b]) => kernels::compare(op, &a, &b)?,
    };
    for (truth, is_null) in truths.iter_mut().zip(either_null(&a, &b)) {
        *truth = if is_null { Truth::Unknown } else { *truth };
    }
    Some(truths)
}

fn compare_texts(op: Binary, texts: &[Option<&[u8]>], other: &[u8]) -> Option<Vec<Truth>> {
    // Most texts differ in their first byte, which saves a call.
    let equals = |text: &[u8]| text.first() == other.first() && text == other;
    Some(match op {
        Binary::Equal => test_texts(texts, equals),
        Binary::NotEqual => test_texts(texts, |text| !equals(text)),
        Binary::Less => test_texts(texts, |text| text < other),
        Binary::LessOrEqual => test_texts(texts, |text| text <= other),
        Binary::Greater => test_texts(texts, |text| text > other),
        Binary::GreaterOrEqual => test_texts(texts, |text| text >= other),
        _ => return None,
    })
}

pub(super) fn test_texts(texts: &[Option<&[u8]>], test: impl Fn(&[u8]) -> bool) -> Vec<Truth> {
    texts.iter().map(|text| text.map(&test).into()).collect()
}

pub(super) fn calculate(op: Binary, a: &Vector<'_>, b: &Vector<'_>, rows: usize) -> Option<WordVector> {
    let (a, b) = (words(a, rows)?, words(b, rows)?);
    let (kind, words) = match (op, a.kind, b.kind) {
        (_, Integer, Integer) => (Integer, kernels::integers(op, &a.words, &b.words)?),
        (_, Float, Float) if op.is_checked() => (Float, checked_floats(op.unchecked(), &a, &b)?),
        (_, Float, Float) => (Float, kernels::floats(op, &a.words, &b.words)?),
        (Binary::Multiply, Decimal(x), Decimal(y)) if x.saturating_add(y) <= MAX_SCALE => {
            (Decimal(x + y), kernels::integers(op, &a.words, &b.words)?)
        }
        (Binary::Add | Binary::Subtract, Decimal(_), Decimal(_)) => {
            let (kind, [a, b]) = aligned(&a, &b)?;
            (kind, kernels::integers(op, &a, &b)?)
        }
        _ => return None,
    };
    Some(WordVector { kind, words, nulls: either_null(&a, &b) })
}

/// `None` if the operation fails for a row. The word of a NULL is no operand.
fn checked_floats(op: Binary, a: &WordVector, b: &WordVector) -> Option<Vec<i64>> {
    let (results, float) = (kernels::floats(op, &a.words, &b.words)?, |word: i64| f64::from_bits(word as u64));
    let is_valid = |at: usize| {
        a.is_null(at) || b.is_null(at) || check(op, float(a.words[at]), float(b.words[at]), float(results[at])).is_ok()
    };
    (kernels::are_ordinary(&results) || (0..results.len()).all(is_valid)).then_some(results)
}

/// Converts a vector in place.
pub(super) fn cast(vector: &mut Vector<'_>, to: DataType) -> Option<()> {
    let Vector::Words(WordVector { kind, words, .. }) = vector else {
        return matches!((vector, to), (Vector::Texts(_), DataType::Text)).then_some(());
    };
    match (*kind, to) {
        (Integer, DataType::Integer) | (Decimal(_), DataType::Numeric) | (Float, DataType::Float) => {}
        (Integer, DataType::Int4) if kernels::magnitude(words) < i32::BITS => {}
        (Integer, DataType::Int2) if kernels::magnitude(words) < i16::BITS => {}
        (Integer, DataType::Numeric) => *kind = Decimal(0),
        (Integer, DataType::Float) => {
            *kind = Float;
            for word in words {
                *word = (*word as f64).to_bits() as i64;
            }
        }
        (WordKind::Date, DataType::Timestamp) => {
            *kind = WordKind::Timestamp;
            for word in words {
                *word = Date(*word as i32).midnight().0;
            }
        }
        _ => return None,
    }
    Some(())
}
