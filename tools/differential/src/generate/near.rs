//! Draws values that equal stored ones, or differ from them as little as possible.
//!
//! Keys and indexes go wrong where values nearly collide: where one text begins with another, where two integers become
//! the same float, or where two keys share some of their parts. Independent values hardly ever come that close.

use engine::sql::types::{DataType, Value};

use super::schema::shape_of;
use super::{Generator, INEXACT, Typed};
use crate::ast::{Expr, Shape, Table};

fn fits(value: &Value, shape: Shape) -> bool {
    let own = shape_of(value);
    own.max <= shape.max && own.digits <= shape.digits
}

impl Generator<'_, '_> {
    /// Remembers the values of a row, for others to come close to.
    pub(super) fn remember(&mut self, row: &[Option<Expr>]) {
        let values = row.iter().flatten().filter_map(|expr| match expr {
            Expr::Literal(value) => Some(value.clone()),
            _ => None,
        });
        self.stored.extend(values);
    }

    /// A stored value or a neighbour of one, within the bounds; `None` if none is found.
    pub(super) fn near(&mut self, shape: Shape) -> Option<Value> {
        let same = |value: &&Value| match shape.datatype {
            // Integers and floats are compared by value, so each serves as the other.
            DataType::Integer | DataType::Float => matches!(value, Value::Integer(_) | Value::Float(_)),
            datatype => value.datatype() == Some(datatype),
        };
        let found: Vec<&Value> = self.stored.iter().filter(same).collect();
        if found.is_empty() {
            return None;
        }
        let value = match (found[self.draw.below(found.len())], shape.datatype) {
            (Value::Integer(n), DataType::Float) => Value::Float(*n as f64),
            (Value::Float(x), DataType::Integer) => Value::Integer(*x as i64),
            (value, _) => value.clone(),
        };
        let value = if self.draw.chance(2, 3) { self.neighbour_of(value) } else { value };
        fits(&value, shape).then_some(value)
    }

    /// A constant near a stored value, to compare an expression of this type with.
    pub(super) fn near_constant(&mut self, datatype: DataType) -> Option<Typed> {
        let max = if datatype == DataType::Text { 16.0 } else { f64::INFINITY };
        let value = self.near(Shape { datatype, max, digits: INEXACT })?;
        Some(Typed { shape: shape_of(&value), expr: Expr::Literal(value) })
    }

    fn neighbour_of(&mut self, value: Value) -> Value {
        match value {
            Value::Integer(n) => Value::Integer(match self.draw.below(4) {
                0 => n ^ (1 << self.draw.below(63)),
                1 => n.saturating_sub(1),
                _ => n.saturating_add(1),
            }),
            Value::Float(x) => Value::float(match self.draw.below(4) {
                0 => -x,
                // The direct neighbours of zero are so small that SQLite cannot read them exactly.
                _ if x == 0.0 => f64::EPSILON,
                1 => x.next_down(),
                _ => x.next_up(),
            }),
            Value::Text(text) => Value::from(&*self.neighbour_of_text(&text)),
            value => value,
        }
    }

    fn neighbour_of_text(&mut self, text: &str) -> String {
        // In SQLite, a text ends at a zero byte for some functions.
        let least = if self.wild { '\0' } else { '\u{1}' };
        match self.draw.below(7) {
            0 => text.to_ascii_uppercase(),
            1 => text.to_ascii_lowercase(),
            2 => text.chars().take(text.chars().count().saturating_sub(1)).collect(),
            3 => format!("{text}{}", self.draw.choose(&['a', 'b', ' '])),
            4 => text.replacen('a', &self.draw.choose(&[least, '\u{2}']).to_string(), 1),
            _ => format!("{text}{}", self.draw.choose(&[least, '\u{1}', '\u{2}'])),
        }
    }

    /// Gives a new row some values of an earlier one, so that keys of several columns share parts.
    pub(super) fn share(&mut self, table: &Table, row: &mut [Option<Expr>]) {
        let Some(rows) = self.rows.get(&table.name) else { return };
        if rows.is_empty() || !self.draw.chance(1, 3) {
            return;
        }
        let other = rows[self.draw.below(rows.len())].clone();
        for (value, other) in row.iter_mut().zip(other) {
            if self.draw.chance(1, 2) {
                *value = other;
            }
        }
    }
}
