//! Turns the key ranges of a scan into disjoint ranges of storage keys.

use std::ops::Bound;

use super::evaluate::{Env, Tuple};
use super::hash::is_of_values;
use crate::algebra;
use crate::error::{Failure, SqlState};
use crate::schema::keys::{self, KeyColumn};
use crate::schema::{Index, Table};
use crate::types::Value;
use engine_storage::{KeyRange, encoding};

/// Storage keys that a scan reads.
#[derive(Debug)]
pub(super) enum Place {
    /// One key, which holds a row or an entry of a unique index, or nothing.
    Key(Vec<u8>),
    Range(KeyRange),
}

impl Place {
    pub fn key(&self) -> Option<&[u8]> {
        if let Self::Key(key) = self { Some(key) } else { None }
    }
}

/// An access path to a table's rows, resolved against the schema.
pub(super) struct Way<'a> {
    pub table: &'a Table,
    pub index: Option<&'a Index>,
    pub columns: Vec<KeyColumn>,
    /// What all its storage keys begin with.
    prefix: Vec<u8>,
}

impl<'a> Way<'a> {
    pub fn new(table: &'a Table, index: Option<usize>) -> Self {
        let index = index.map(|index| &table.indexes[index]);
        Self { table, index, columns: table.key_columns(index), prefix: table.prefix(index) }
    }

    /// What follows the prefix in a storage key that was read from one of its places.
    #[inline]
    pub fn values_in<'k>(&self, key: &'k [u8]) -> Result<&'k [u8], encoding::Error> {
        key.get(self.prefix.len()..)
            .ok_or_else(|| encoding::Error::Key(format!("{key:02x?} is too short for its table")))
    }

    /// The places to read for some ranges: disjoint, in ascending order of their keys.
    pub fn places(&self, ranges: &[algebra::KeyRange], env: Env<'_>) -> Result<Vec<Place>, Failure> {
        let whole = || vec![Place::Range(self.table.range(self.index))];
        if let [algebra::KeyRange { prefix, low: Bound::Unbounded, high: Bound::Unbounded }] = ranges
            && prefix.is_empty()
        {
            return Ok(whole());
        }
        let mut places = Vec::with_capacity(ranges.len());
        let mut equal = Vec::new();
        let Self { columns, prefix, .. } = self;
        for range in ranges {
            equal.clear();
            let (low, high) = match env.ahead(|| values(range, env, &mut equal)) {
                Ok(bounds) => bounds,
                // The optimizer derived the range from the filter. If a value fails to evaluate, only those before it limit
                // the range. The filter then raises the error for the first row that gets that far, or never, as a full
                // scan would.
                Err(failure) if !is_of_values(&failure) && !failure.is(SqlState::OUT_OF_MEMORY) => return Err(failure),
                Err(_) if equal.is_empty() => return Ok(whole()),
                Err(_) => (Bound::Unbounded, Bound::Unbounded),
            };
            let unique = self.index.is_none_or(|index| index.unique) && !range.finds_nulls();
            let mut add = |equal: &[Value]| {
                let is_unmatched = |(at, value): (usize, &Value)| {
                    matches!(value, Value::Null) && range.prefix[at] != algebra::KeyRange::IS_NULL
                };
                if equal.iter().enumerate().any(is_unmatched) {
                    return;
                }
                if unique && !columns.is_empty() && equal.len() == columns.len() {
                    places.extend(keys::point(prefix, columns, equal).map(Place::Key));
                } else if let Some(range) = keys::bounded_with_nulls(prefix.clone(), columns, equal, &low, &high) {
                    places.push(Place::Range(match (self.index, &low, &high) {
                        (Some(index), Bound::Unbounded, Bound::Unbounded) => {
                            self.table.hashed_range(index, equal.len(), range)
                        }
                        _ => range,
                    }));
                }
            };
            if let [array @ Value::Array(_), ..] = &mut equal[..]
                && !columns[0].datatype.is_array()
            {
                for element in array.take().parts() {
                    equal[0] = element.clone();
                    add(&equal);
                }
            } else {
                add(&equal);
            }
        }
        if places.len() > 1 {
            places = disjoint(places);
        }
        Ok(places)
    }
}

/// Evaluates a range. Appends the values of its prefix to `equal`, and returns its bounds.
fn values(
    range: &algebra::KeyRange,
    env: Env<'_>,
    equal: &mut Vec<Value>,
) -> Result<(Bound<Value>, Bound<Value>), Failure> {
    for expr in &range.prefix {
        equal.push(env.evaluate(expr, Tuple::of(&[]))?);
    }
    Ok((bound(&range.low, env)?, bound(&range.high, env)?))
}

fn bound(bound: &Bound<algebra::Expr>, env: Env<'_>) -> Result<Bound<Value>, Failure> {
    Ok(match bound {
        Bound::Unbounded => Bound::Unbounded,
        Bound::Included(expr) => Bound::Included(env.evaluate(expr, Tuple::of(&[]))?),
        Bound::Excluded(expr) => Bound::Excluded(env.evaluate(expr, Tuple::of(&[]))?),
    })
}

/// The first key, and the first key after the end; `None` if unbounded.
type Span = (Vec<u8>, Option<Vec<u8>>);

fn span(place: &Place) -> Span {
    // The smallest key greater than `key`.
    let next = |key: &[u8]| [key, &[0]].concat();
    match place {
        Place::Key(key) => (key.clone(), Some(next(key))),
        Place::Range((start, end)) => {
            let start = match start {
                Bound::Included(key) => key.clone(),
                Bound::Excluded(key) => next(key),
                Bound::Unbounded => Vec::new(),
            };
            let end = match end {
                Bound::Included(key) => Some(next(key)),
                Bound::Excluded(key) => Some(key.clone()),
                Bound::Unbounded => None,
            };
            (start, end)
        }
    }
}

/// Sorts the places and merges those that overlap, so no row comes twice.
fn disjoint(mut places: Vec<Place>) -> Vec<Place> {
    if places.iter().all(|place| place.key().is_some()) {
        places.sort_unstable_by(|a, b| a.key().cmp(&b.key()));
        places.dedup_by(|a, b| a.key() == b.key());
        return places;
    }
    let mut spans: Vec<(Span, Place)> = places.into_iter().map(|place| (span(&place), place)).collect();
    spans.retain(|((start, end), _)| end.as_ref().is_none_or(|end| start < end));
    spans.sort_by(|(a, _), (b, _)| a.0.cmp(&b.0));
    let mut joined: Vec<(Span, Option<Place>)> = Vec::with_capacity(spans.len());
    for ((start, end), place) in spans {
        match joined.last_mut() {
            Some(((_, last), whole)) if last.as_ref().is_none_or(|last| start < *last) => {
                let longer = match (&last, &end) {
                    (None, _) => false,
                    (Some(_), None) => true,
                    (Some(last), Some(end)) => end > last,
                };
                // Longer than either place, so neither describes the span any more.
                if longer {
                    *last = end;
                    *whole = None;
                }
            }
            _ => joined.push(((start, end), Some(place))),
        }
    }
    let place = |((start, end), place): (Span, Option<Place>)| {
        let end = end.map_or(Bound::Unbounded, Bound::Excluded);
        place.unwrap_or(Place::Range((Bound::Included(start), end)))
    };
    joined.into_iter().map(place).collect()
}
