//! Column vectors: the values of one expression for the selected rows of a batch.
//!
//! The values decide the form of a vector, and not the declared type. A column of NUMERIC is an array of words as long as
//! its numbers are small and have one scale, and falls back to plain values otherwise.

use std::borrow::Cow;

use crate::error::{Error, Failure, SqlState};
use crate::executor::batch::{BATCH, Batch};
use crate::executor::row::MAX_TEXTS;
use crate::schema::row;
use crate::types::{SmolStr, Value, WordKind};

#[derive(Clone, Debug)]
pub(in crate::executor) enum Vector<'r> {
    /// The same value for each row.
    Scalar(Value),
    Words(WordVector),
    Truths(Vec<Truth>),
    /// Borrowed from the rows; `None` is NULL.
    Texts(Vec<Option<&'r [u8]>>),
    Values(Vec<Value>),
}

#[derive(Clone, Debug)]
pub(in crate::executor) struct WordVector {
    pub kind: WordKind,
    /// Where a value is NULL, its word means nothing.
    pub words: Vec<i64>,
    /// Empty if no value is NULL.
    pub nulls: Vec<bool>,
}

/// In this order, AND is the minimum and OR is the maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::executor) enum Truth {
    False,
    Unknown,
    True,
}

impl From<bool> for Truth {
    #[inline]
    fn from(holds: bool) -> Self {
        if holds { Self::True } else { Self::False }
    }
}

impl From<Option<bool>> for Truth {
    #[inline]
    fn from(holds: Option<bool>) -> Self {
        holds.map_or(Self::Unknown, Self::from)
    }
}

impl Truth {
    #[inline]
    pub fn known(self) -> Option<bool> {
        (self != Self::Unknown).then_some(self == Self::True)
    }
}

/// Rows from which a program loads columns.
pub(in crate::executor) trait Source {
    fn len(&self) -> usize;

    /// A column of the selected rows. JSONB objects may lack all members but `member`.
    fn load(&self, column: usize, member: Option<&SmolStr>, selection: &[u32]) -> Result<Vector<'_>, Failure>;
}

/// A value in a [`Source`], which may not be decoded yet.
pub(super) trait Field<'r>: Copy {
    fn is_null(self) -> bool;
    fn word(self) -> Option<(WordKind, i64)>;
    fn text(self) -> Option<&'r [u8]>;
}

impl<'r> Field<'r> for &'r Value {
    #[inline]
    fn is_null(self) -> bool {
        matches!(self, Value::Null)
    }

    #[inline]
    fn word(self) -> Option<(WordKind, i64)> {
        self.as_word()
    }

    #[inline]
    fn text(self) -> Option<&'r [u8]> {
        let Value::Text(text) = self else { return None };
        // After a join, many rows share one long text. Lent bytes would become a copy for each of them.
        (text.len() <= MAX_TEXTS / BATCH).then_some(text.as_bytes())
    }
}

impl Source for Batch {
    fn len(&self) -> usize {
        self.len()
    }

    fn load(&self, column: usize, _: Option<&SmolStr>, selection: &[u32]) -> Result<Vector<'_>, Failure> {
        Ok(Vector::of_borrowed(selection.iter().map(|&position| &self.row(position as usize)[column])))
    }
}

impl WordVector {
    /// `None` unless the fields are NULLs and words of one kind.
    fn of<'r>(fields: impl ExactSizeIterator<Item = impl Field<'r>> + Clone) -> Option<Self> {
        let (kind, _) = fields.clone().find(|field| !field.is_null())?.word()?;
        let count = fields.len();
        let (mut words, mut nulls) = (vec![0; count], Vec::new());
        for (position, (field, place)) in fields.zip(&mut words).enumerate() {
            match field.word() {
                Some((own, word)) if own == kind => *place = word,
                None if field.is_null() => {
                    nulls.resize(count, false);
                    nulls[position] = true;
                }
                _ => return None,
            }
        }
        Some(Self { kind, words, nulls })
    }

    #[inline]
    pub fn is_null(&self, position: usize) -> bool {
        self.nulls.get(position) == Some(&true)
    }
}

impl<'r> Vector<'r> {
    /// The fields as words or texts, if they are all alike.
    pub(super) fn compact(fields: impl ExactSizeIterator<Item = impl Field<'r>> + Clone) -> Option<Self> {
        if let Some(words) = WordVector::of(fields.clone()) {
            return Some(Self::Words(words));
        }
        let mut texts = Vec::with_capacity(fields.len());
        for field in fields {
            texts.push(if field.is_null() { None } else { Some(field.text()?) });
        }
        Some(Self::Texts(texts))
    }

    pub(super) fn of_borrowed(values: impl ExactSizeIterator<Item = &'r Value> + Clone) -> Self {
        Self::compact(values.clone()).unwrap_or_else(|| Self::Values(values.cloned().collect()))
    }

    pub(super) fn of_values(values: Vec<Value>) -> Self {
        WordVector::of(values.iter()).map_or(Self::Values(values), Self::Words)
    }

    /// The same, with texts that functions have returned in the form for kernels.
    pub(super) fn lent(&self) -> Cow<'_, Vector<'_>> {
        let texts = if let Self::Values(values) = self { Vector::compact(values.iter()) } else { None };
        texts.map_or(Cow::Borrowed(self), Cow::Owned)
    }

    /// Writes one value to each place. The places must be NULL.
    pub fn write_to<'v>(self, places: impl Iterator<Item = &'v mut Value>) -> Result<(), Failure> {
        match self {
            Self::Scalar(value) => places.for_each(|place| place.set(&value)),
            Self::Words(words) => {
                for (position, place) in places.enumerate().filter(|(position, _)| !words.is_null(*position)) {
                    place.set_with(|| words.kind.value(words.words[position]));
                }
            }
            Self::Truths(truths) => places.zip(truths).for_each(|(place, truth)| *place = truth.known().into()),
            Self::Texts(texts) => {
                for (place, text) in places.zip(texts) {
                    *place = text.map_or(Ok(Value::Null), row::decode_text)?;
                }
            }
            Self::Values(values) => places.zip(values).for_each(|(place, value)| place.set_with(|| value)),
        }
        Ok(())
    }

    /// The values of a vector with so many rows.
    pub fn into_values(self, rows: usize) -> Result<Vec<Value>, Failure> {
        if let Self::Values(values) = self {
            assert_eq!(values.len(), rows, "a vector has a value for each selected row");
            return Ok(values);
        }
        let mut values: Vec<Value> = Value::nulls(rows).collect();
        self.write_to(values.iter_mut())?;
        Ok(values)
    }

    /// The same as a scalar or as values, which [`Vector::plain_value`] can lend.
    pub(super) fn into_plain(self, rows: usize) -> Result<Self, Failure> {
        if matches!(self, Self::Scalar(_)) { Ok(self) } else { self.into_values(rows).map(Self::Values) }
    }

    pub(super) fn to_plain(&self, rows: usize) -> Result<Cow<'_, Self>, Failure> {
        if matches!(self, Self::Values(_)) {
            Ok(Cow::Borrowed(self))
        } else {
            self.clone().into_plain(rows).map(Cow::Owned)
        }
    }

    #[inline]
    pub(super) fn plain_value(&self, position: usize) -> &Value {
        match self {
            Self::Scalar(value) => value,
            Self::Values(values) => &values[position],
            _ => unreachable!("the vector is plain"),
        }
    }

    pub(super) fn into_truths(self, rows: usize) -> Result<Vec<Truth>, Failure> {
        if let Self::Truths(truths) = self {
            return Ok(truths);
        }
        let truth = |value: Value| match value {
            Value::Boolean(holds) => Ok(holds.into()),
            Value::Null => Ok(Truth::Unknown),
            other => Err(Error::new(SqlState::DATATYPE_MISMATCH, format!("{other} is no condition")).into()),
        };
        self.into_values(rows)?.into_iter().map(truth).collect()
    }

    /// Which values are NULL.
    pub(super) fn nulls(&self, rows: usize) -> Vec<bool> {
        match self {
            Self::Scalar(value) => vec![matches!(value, Value::Null); rows],
            Self::Words(words) => (0..rows).map(|position| words.is_null(position)).collect(),
            Self::Truths(truths) => truths.iter().map(|truth| *truth == Truth::Unknown).collect(),
            Self::Texts(texts) => texts.iter().map(Option::is_none).collect(),
            Self::Values(values) => values.iter().map(|value| matches!(value, Value::Null)).collect(),
        }
    }
}
