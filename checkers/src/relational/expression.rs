//! Checks the types of expressions, and evaluates them with SQL's three-valued logic.

use std::cmp::Ordering;

use super::database::{Database, Row};
use super::statement::{Binary, Column, Expr, Unary};
use super::value::{Kind, Value, Zone};
use super::{Judged, Stop, require};

/// The columns that [`Expr::Column`] and [`Expr::Other`] can name.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    pub own: &'a [Column],
    pub other: &'a [Column],
}

impl<'a> Scope<'a> {
    pub fn of(own: &'a [Column]) -> Self {
        Self { own, other: &[] }
    }
}

impl Database {
    /// The kind of an expression. A literal alone has none, because it takes its type from its place.
    pub(super) fn kind(&self, expr: &Expr, scope: Scope<'_>) -> Judged<Kind> {
        let of_column = |columns: &[Column], name| {
            let column = columns.iter().find(|column| column.name == name);
            column.map(|column| column.datatype.kind()).ok_or(Stop::Undefined)
        };
        match expr {
            Expr::Column(name) => of_column(scope.own, *name),
            Expr::Other(name) => of_column(scope.other, *name),
            Expr::Literal(_) => Err(Stop::Undefined),
            Expr::Unary(operator, operand) => match (operator, self.kind(operand, scope)?) {
                (Unary::Not, Kind::Bool) | (Unary::IsNull, _) => Ok(Kind::Bool),
                (Unary::Lower, kind) if kind.is_text() => Ok(Kind::Text),
                (Unary::Day, Kind::Instant) => Ok(Kind::Instant),
                _ => Err(Stop::Undefined),
            },
            Expr::Binary(operator, left, right) => {
                let left = self.kind(left, scope)?;
                let right = match &**right {
                    Expr::Literal(value) => self.literal_kind(value)?.ok_or(Stop::Undefined)?,
                    right => self.kind(right, scope)?,
                };
                require(left.compares_with(right))?;
                match operator {
                    Binary::Equal | Binary::Less | Binary::AtLeast | Binary::Distinct => Ok(Kind::Bool),
                    Binary::And | Binary::Or if left == Kind::Bool => Ok(left),
                    Binary::Plus if left.is_number() => Ok(if left == right { left } else { Kind::Decimal }),
                    Binary::Concat if left == Kind::Text => Ok(left),
                    Binary::Coalesce if left == right => Ok(left),
                    _ => Err(Stop::Undefined),
                }
            }
        }
    }

    /// `None` for NULL.
    fn literal_kind(&self, value: &Value) -> Judged<Option<Kind>> {
        if let Value::Mood(label) = value {
            require(self.labels.contains(label) && !self.local.new_labels.contains(label))?;
        }
        require(value.is_modelled()).map(|()| value.kind())
    }

    pub(super) fn check_condition(&self, condition: Option<&Expr>, scope: Scope<'_>) -> Judged<()> {
        condition.map_or(Ok(()), |condition| require(self.kind(condition, scope)? == Kind::Bool))
    }

    /// Checks that an expression can be assigned to a column of this kind.
    pub(super) fn check_assigned(&self, expr: &Expr, scope: Scope<'_>, to: Kind) -> Judged<()> {
        match expr {
            Expr::Literal(value) => require(self.literal_kind(value)?.is_none_or(|kind| kind.compares_with(to))),
            _ => require(self.kind(expr, scope)?.converts_to(to)),
        }
    }

    /// Whether a condition is true. No condition is true too.
    pub(super) fn holds(&self, condition: Option<&Expr>, own: &Row, other: &Row) -> Judged<bool> {
        condition.map_or(Ok(true), |condition| Ok(self.evaluate(condition, own, other)? == Value::Bool(true)))
    }

    /// Evaluates an expression whose types were checked.
    pub(super) fn evaluate(&self, expr: &Expr, own: &Row, other: &Row) -> Judged<Value> {
        let value = match expr {
            Expr::Column(name) => own.get(*name).clone(),
            Expr::Other(name) => other.get(*name).clone(),
            Expr::Literal(Value::Char(text)) => Value::Char(text.trim_end().to_owned()),
            Expr::Literal(value) => value.clone(),
            Expr::Unary(operator, operand) => unary(*operator, self.evaluate(operand, own, other)?, self.local.zone),
            Expr::Binary(operator, left, right) => {
                binary(*operator, self.evaluate(left, own, other)?, self.evaluate(right, own, other)?)?
            }
        };
        require(value.is_modelled()).map(|()| value)
    }
}

fn unary(operator: Unary, operand: Value, zone: Zone) -> Value {
    match (operator, operand) {
        (Unary::IsNull, operand) => Value::Bool(operand == Value::Null),
        (_, Value::Null) => Value::Null,
        (Unary::Not, Value::Bool(truth)) => Value::Bool(!truth),
        (Unary::Lower, Value::Text(text) | Value::Char(text) | Value::Citext(text)) => Value::Text(text.to_lowercase()),
        (Unary::Day, Value::Instant { hour, .. }) => {
            Value::Instant { hour: hour - ((i32::from(hour) + zone.hours()) % 24) as u8, zone: Zone::Utc }
        }
        (operator, operand) => unreachable!("{operator:?} of {operand:?} has passed the check of types"),
    }
}

fn binary(operator: Binary, left: Value, right: Value) -> Judged<Value> {
    let compare = |test: fn(Ordering) -> bool| {
        left.key().zip(right.key()).map_or(Value::Null, |(left, right)| Value::Bool(test(left.cmp(&right))))
    };
    Ok(match operator {
        Binary::Equal => compare(Ordering::is_eq),
        Binary::Less => compare(Ordering::is_lt),
        Binary::AtLeast => compare(Ordering::is_ge),
        Binary::Distinct => Value::Bool(left.key() != right.key()),
        Binary::And | Binary::Or => {
            let decisive = Value::Bool(operator == Binary::Or);
            if left == decisive || left == Value::Null && right != decisive { left } else { right }
        }
        Binary::Plus => left.plus(&right).ok_or(Stop::Undefined)?,
        Binary::Concat => match (left, right) {
            (Value::Text(left), Value::Text(right)) => Value::Text(left + &right),
            _ => Value::Null,
        },
        Binary::Coalesce if left == Value::Null => right,
        Binary::Coalesce => left,
    })
}
