//! Draws values and expressions.

use super::Draw;
use crate::relational::database::Table;
use crate::relational::statement::{Binary, Column, Expr, Name, Unary};
use crate::relational::value::{Kind, Value, Zone};

pub(super) fn binary(operator: Binary, left: Expr, right: Expr) -> Expr {
    Expr::Binary(operator, Box::new(left), Box::new(right))
}

/// Columns that an expression can read, each as an expression.
pub(super) fn readable<'t>(columns: impl IntoIterator<Item = &'t Column>, read: fn(Name) -> Expr) -> Vec<(Expr, Kind)> {
    columns.into_iter().map(|column| (read(column.name), column.datatype.kind())).collect()
}

impl Draw<'_> {
    /// One of about eight values, in any spelling. A few are beyond the limits of some types.
    pub(super) fn value(&mut self, kind: Kind) -> Value {
        let small = self.below(8) as u8;
        let value = match kind {
            Kind::Int if self.percent(2) => Value::Int(40_000),
            Kind::Int => Value::Int(i32::from(small) - 1),
            Kind::Decimal if self.percent(15) => {
                Value::Decimal { units: self.pick(&[-150, 50, 125, 145, 250, 9_995]), scale: 2 }
            }
            Kind::Decimal => Value::Decimal { units: small.into(), scale: 0 },
            Kind::Text | Kind::Char | Kind::Citext => {
                let text = if self.percent(4) {
                    "abcd"
                } else {
                    ["a", "A", "b", "ab", "a ", "", "c", "abc"][usize::from(small)]
                };
                match kind {
                    Kind::Char => Value::Char(text.to_owned()),
                    Kind::Citext => Value::Citext(text.to_owned()),
                    _ => Value::Text(text.to_owned()),
                }
            }
            Kind::Instant => Value::Instant { hour: 120 + 7 * small, zone: Zone::Utc },
            Kind::Interval => Value::Interval { days: small / 2, hours: small % 2 * 12 },
            Kind::Bool => Value::Bool(small < 4),
            Kind::Mood => Value::Mood(*self.any(&self.database.labels).expect("an enum keeps its labels")),
        };
        self.respell(value)
    }

    /// An equal value, often in another spelling.
    pub(super) fn respell(&mut self, value: Value) -> Value {
        match value {
            _ if self.percent(40) => value,
            Value::Decimal { units, scale: scale @ (1 | 2) } if units % 10 == 0 && self.percent(50) => {
                Value::Decimal { units: units / 10, scale: scale - 1 }
            }
            Value::Decimal { units, scale: scale @ (0 | 1) } => Value::Decimal { units: units * 10, scale: scale + 1 },
            Value::Char(text) => Value::Char(text + self.pick(&[" ", "    "])),
            Value::Citext(text) => {
                Value::Citext(if self.percent(50) { text.to_uppercase() } else { text.to_lowercase() })
            }
            Value::Instant { hour, .. } => Value::Instant { hour, zone: self.pick(&[Zone::Seoul, Zone::Phoenix]) },
            Value::Interval { days: days @ 1.., hours: hours @ ..48 } => {
                Value::Interval { days: days - 1, hours: hours + 24 }
            }
            other => other,
        }
    }

    /// A value that a column has in one of its rows, in any spelling.
    pub(super) fn stored_value(&mut self, table: &Table, column: Name) -> Option<Value> {
        let value = self.any(table.rows.values().map(|row| row.get(column)).filter(|value| **value != Value::Null))?;
        Some(self.respell(value.clone()))
    }

    /// One of `columns`, or something that is computed from it.
    pub(super) fn term(&mut self, columns: &[(Expr, Kind)], computed_percent: usize) -> Option<(Expr, Kind)> {
        let (column, kind) = self.any(columns)?.clone();
        if !self.percent(computed_percent) {
            return Some((column, kind));
        }
        let other = self.maybe(30, |draw| draw.any(columns.iter().filter(|(_, other)| *other == kind)));
        let other = other.map_or_else(|| Expr::Literal(self.value(kind)), |(other, _)| other.clone());
        Some(match kind {
            _ if self.percent(20) => (binary(Binary::Coalesce, column, other), kind),
            Kind::Int | Kind::Decimal => (binary(Binary::Plus, column, other), kind),
            Kind::Text if self.percent(40) => (binary(Binary::Concat, column, other), kind),
            Kind::Text | Kind::Char | Kind::Citext => (Expr::Unary(Unary::Lower, Box::new(column)), Kind::Text),
            Kind::Instant => (Expr::Unary(Unary::Day, Box::new(column)), kind),
            Kind::Interval | Kind::Bool | Kind::Mood => (binary(Binary::Less, column, other), Kind::Bool),
        })
    }

    /// A term that can be assigned to a column of this kind.
    pub(super) fn term_for(&mut self, columns: &[(Expr, Kind)], kind: Kind) -> Option<Expr> {
        let fitting: Vec<_> = columns.iter().filter(|(_, own)| own.converts_to(kind)).cloned().collect();
        self.term(&fitting, 60).map(|(term, _)| term)
    }

    /// A condition over some columns.
    pub(super) fn test(&mut self, columns: &[(Expr, Kind)]) -> Option<Expr> {
        let (left, kind) = self.term(columns, 20)?;
        let other = self.maybe(15, |draw| {
            draw.any(columns.iter().filter(|(own, other)| *own != left && other.compares_with(kind)))
        });
        let literal_kind = if kind.is_number() && self.percent(20) { Kind::Decimal } else { kind };
        let right = other.map_or_else(|| Expr::Literal(self.value(literal_kind)), |(other, _)| other.clone());
        let test = match self.below(10) {
            0 => Expr::Unary(Unary::IsNull, Box::new(left)),
            _ => binary(self.pick(&[Binary::Equal, Binary::Less, Binary::AtLeast, Binary::Distinct]), left, right),
        };
        Some(match self.below(10) {
            0 => Expr::Unary(Unary::Not, Box::new(test)),
            1 => binary(Binary::And, test, self.test(columns)?),
            2 => binary(Binary::Or, test, self.test(columns)?),
            _ => test,
        })
    }

    /// A condition that most rows meet.
    pub(super) fn check(&mut self, columns: &[(Expr, Kind)]) -> Option<Expr> {
        let (term, kind) = self.term(columns, 30)?;
        let avoids = binary(Binary::Distinct, term, Expr::Literal(self.value(kind)));
        if self.percent(60) { Some(avoids) } else { Some(binary(Binary::Or, self.test(columns)?, self.test(columns)?)) }
    }

    /// A condition for WHERE or ON. With a source, it joins. Otherwise it often fits an index, or a row that exists.
    pub(super) fn condition(&mut self, table: &Table, source: Option<&Table>) -> Option<Expr> {
        let own = readable(&table.columns, Expr::Column);
        if let Some(source) = source {
            let (left, kind) = self.term(&own, 10)?;
            let right = self.any(source.columns.iter().filter(|column| column.datatype.kind().compares_with(kind)))?;
            return Some(binary(Binary::Equal, left, Expr::Other(right.name)));
        }
        let indexed = self.maybe(30, |draw| draw.any(table.indexes()).and_then(|index| index.keys.first()));
        if indexed.is_none() && self.percent(50) {
            return self.test(&own);
        }
        let term = if let Some(key) = indexed { key.clone() } else { self.any(own)?.0 };
        let row = self.any(table.rows.values())?;
        let value = self.database.evaluate(&term, row, row).ok()?;
        let operator = self.pick(&[Binary::Equal, Binary::Equal, Binary::AtLeast, Binary::Less]);
        Some(binary(operator, term, Expr::Literal(self.respell(value))))
    }
}
