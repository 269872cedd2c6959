//! The elements of an array.
//!
//! Copies of an array share their elements. The only owner changes them in place, and the array knows its size. So a loop
//! that adds one element in each round takes linear time.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Value;

/// The values of a [`Value::Array`]. It reads like a slice, and comes from a vector or an iterator.
#[derive(Clone, Default, PartialEq)]
pub struct Array(Arc<Elements>);

#[derive(Clone, Default, PartialEq)]
struct Elements {
    values: Vec<Value>,
    /// The sum of [`size`] over the values.
    bytes: usize,
}

fn size(value: &Value) -> usize {
    size_of::<Value>() + value.heap_size()
}

impl Array {
    pub(crate) fn heap_size(&self) -> usize {
        self.0.bytes
    }

    /// Replaces the element at a position from 0. Behind the end, it adds the element, and NULLs before it.
    pub(crate) fn set(&mut self, position: usize, value: Value) {
        let Elements { values, bytes } = Arc::make_mut(&mut self.0);
        let added = (position + 1).saturating_sub(values.len());
        values.extend(Value::nulls(added));
        *bytes = *bytes + added * size(&Value::Null) + size(&value) - size(&values[position]);
        values[position] = value;
    }

    /// Moves so many elements from the end to the front.
    pub(crate) fn rotate_right(&mut self, count: usize) {
        Arc::make_mut(&mut self.0).values.rotate_right(count);
    }
}

impl Deref for Array {
    type Target = [Value];

    fn deref(&self) -> &[Value] {
        &self.0.values
    }
}

impl From<Vec<Value>> for Array {
    fn from(mut values: Vec<Value>) -> Self {
        values.shrink_to_fit();
        Self(Arc::new(Elements { bytes: values.iter().map(size).sum(), values }))
    }
}

impl<const N: usize> From<[Value; N]> for Array {
    fn from(values: [Value; N]) -> Self {
        Vec::from(values).into()
    }
}

impl FromIterator<Value> for Array {
    fn from_iter<I: IntoIterator<Item = Value>>(values: I) -> Self {
        Vec::from_iter(values).into()
    }
}

impl fmt::Debug for Array {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.values.fmt(f)
    }
}

impl Serialize for Array {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.values.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Array {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::deserialize(deserializer).map(Self::from)
    }
}
