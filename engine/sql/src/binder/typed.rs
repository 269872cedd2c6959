//! Typed expressions, and the rules for implicit conversions.

use crate::algebra::{Binary, Expr};
use crate::catalog::Caller;
use crate::error::{Error, Failure, SqlState};
use crate::schema::{Modifiers, Table};
use crate::types::{DataType, Element, Value};

type Result<T> = std::result::Result<T, Error>;

/// An expression with its type, which is `None` for an untyped NULL. That fits everywhere.
#[derive(Clone, Debug)]
pub(super) struct Typed {
    pub expr: Expr,
    pub datatype: Option<DataType>,
    /// Whether it is a text literal or text parameter, which adapts to the type that its context asks for.
    pub adapts: bool,
    pub modifiers: Modifiers,
}

impl Typed {
    pub fn new(expr: Expr, datatype: Option<DataType>) -> Self {
        Self { expr, datatype, adapts: false, modifiers: Modifiers::default() }
    }

    pub fn boolean(expr: Expr) -> Self {
        Self::new(expr, Some(DataType::Boolean))
    }

    pub fn constant(value: Value) -> Self {
        let (datatype, adapts) = (value.datatype(), matches!(value, Value::Text(_)));
        Self { adapts, ..Self::new(Expr::Constant(value), datatype) }
    }

    /// The type for the choice of a function. A text literal is untyped, so that it fits any parameter.
    pub fn argument(&self) -> Option<DataType> {
        if self.adapts { None } else { self.datatype }
    }

    pub fn is_char(&self) -> bool {
        matches!(self.datatype, Some(DataType::Char(_) | DataType::Padded))
    }

    /// Converts a VARCHAR for a comparison with a CHAR, in which the trailing spaces of neither side count.
    pub fn beside_char(self) -> Result<Self> {
        let is_varchar = self.datatype == Some(DataType::Text) && self.modifiers.has_length();
        if is_varchar || self.datatype == Some(DataType::Padded) { self.cast(DataType::Char(0)) } else { Ok(self) }
    }

    /// Uses the expression as a condition of `clause`; an error if it is not BOOLEAN.
    pub fn condition(self, clause: &str) -> Result<Expr> {
        let typed = if self.adapts { self.cast(DataType::Boolean)? } else { self };
        match typed.datatype {
            None | Some(DataType::Boolean) => Ok(typed.expr),
            Some(other) => {
                let message = format!("the argument of {clause} is of type {other}, not BOOLEAN");
                Err(Error::new(SqlState::DATATYPE_MISMATCH, message))
            }
        }
    }

    /// Casts to a type, unless the expression has it. A literal is cast right away, so an invalid one is an error
    /// even where it would never be evaluated.
    pub fn cast(self, to: DataType) -> Result<Self> {
        if to.element() == DataType::Padded && matches!(self.datatype.map(DataType::element), Some(DataType::Char(1..)))
        {
            return super::cast::padded(self)
                .map_err(|failure| match failure {
                    Failure::Sql(error) => error,
                    Failure::Storage(error) => unreachable!("there is no storage to fail: {error}"),
                })?
                .cast(to);
        }
        let expr = match (self.expr, self.datatype) {
            (expr, Some(from)) if from.cost_to(to) == Some(0) => expr,
            (Expr::Constant(value), from) if from.is_none_or(|from| from.is_basic() || from.casts_to(to)) => {
                match value.clone().cast_for(to, Caller::PLANNER) {
                    Ok(value) => Expr::Constant(value),
                    Err(Failure::Sql(error)) if error.state != SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE => {
                        return Err(error);
                    }
                    // It depends on the session.
                    Err(_) => Expr::Cast(Box::new(Expr::Constant(value)), to),
                }
            }
            // The literals in `ARRAY['a', 'b']::mood[]` are those of the enum.
            (Expr::Call(function, elements), Some(DataType::Array(Element::Text)))
                if function.name() == "array" && to.is_array() =>
            {
                let cast = |element| Ok(Self::new(element, Some(DataType::Text)).cast(to.element())?.expr);
                Expr::Call(function, elements.into_iter().map(cast).collect::<Result<_>>()?)
            }
            (expr, None) => expr,
            (expr, Some(from)) if from.casts_to(to) => Expr::Cast(Box::new(expr), to),
            (_, Some(from)) => {
                return Err(Error::new(SqlState::DATATYPE_MISMATCH, format!("cannot cast {from} to {to}")));
            }
        };
        Ok(Self::new(expr, Some(to)))
    }

    /// Like [`Typed::cast`], for an operand. The executor mixes integers and floats by itself, and without rounding.
    fn widen(self, to: DataType) -> Result<Self> {
        if to == DataType::Float && self.datatype.is_some_and(DataType::is_integer) { Ok(self) } else { self.cast(to) }
    }

    /// A result that is computed with 64 bits, and must fit into its type.
    pub fn checked(expr: Expr, datatype: Option<DataType>) -> Self {
        match datatype {
            Some(to @ (DataType::Int2 | DataType::Int4)) => Self::new(Expr::Cast(Box::new(expr), to), datatype),
            _ => Self::new(expr, datatype),
        }
    }
}

/// The type in which an operator works. As in PostgreSQL, REAL beside another number gives FLOAT.
pub(super) fn operand_type(a: DataType, b: DataType) -> Option<DataType> {
    a.common(b).map(|common| if common == DataType::Real && a != b { DataType::Float } else { common })
}

/// Gives a text literal the type of the other side, as PostgreSQL does with literals of unknown type. Converts other operands
/// to their common type, if they have one.
pub(super) fn adapt(a: Typed, b: Typed) -> Result<(Typed, Typed)> {
    let (a, b) = if a.is_char() || b.is_char() { (a.beside_char()?, b.beside_char()?) } else { (a, b) };
    match (a.datatype, b.datatype) {
        (_, Some(to)) if a.adapts && to != DataType::Text => Ok((a.cast(to)?, b)),
        (Some(to), _) if b.adapts && to != DataType::Text => Ok((a, b.cast(to)?)),
        (Some(x), Some(y)) if let Some(to) = operand_type(x, y) => Ok((a.widen(to)?, b.widen(to)?)),
        _ => Ok((a, b)),
    }
}

/// Makes an expression comparable with several others. Text literals among them take on the type of the rest.
pub(super) fn adapt_all(op: Binary, expr: Typed, others: Vec<Typed>) -> Result<(Typed, Vec<Typed>)> {
    let (expr, others) = if expr.is_char() || others.iter().any(Typed::is_char) {
        (expr.beside_char()?, others.into_iter().map(Typed::beside_char).collect::<Result<_>>()?)
    } else {
        (expr, others)
    };
    let types = std::iter::once(&expr).chain(&others).filter_map(Typed::argument);
    let (first, is_list) = (types.clone().next(), op == Binary::Equal && others.len() > 1);
    let wanted = types.reduce(|a, b| if is_list { a.common(b) } else { operand_type(a, b) }.unwrap_or(a));
    let adapted = |typed: Typed| match (wanted, typed.datatype) {
        // As a float, a large integer would be rounded.
        (Some(DataType::Float), _) if typed.adapts && first == Some(DataType::Integer) => typed.cast(DataType::Integer),
        (Some(wanted), Some(own)) if typed.adapts || own.cost_to(wanted).is_some() => typed.widen(wanted),
        _ => Ok(typed),
    };
    let expr = adapted(expr)?;
    let others = others.into_iter().map(adapted).collect::<Result<Vec<_>>>()?;
    for other in &others {
        comparable(op, &expr, other)?;
    }
    Ok((expr, others))
}

pub(super) fn comparable(op: Binary, a: &Typed, b: &Typed) -> Result<()> {
    // Integers and floats are comparable.
    let class = |datatype: DataType| if datatype == DataType::Float { DataType::Integer } else { datatype.widest() };
    match (a.datatype, b.datatype) {
        (Some(x), Some(y)) if class(x) != class(y) => Err(no_operator(op.symbol(), &[a, b])),
        (Some(DataType::Json), _) => Err(no_operator(op.symbol(), &[a, b]).with_hint("cast to JSONB")),
        (Some(DataType::Xml), _) => Err(no_operator(op.symbol(), &[a, b])),
        _ => Ok(()),
    }
}

/// The common type of several results. Numbers and times widen, and text literals take on any type.
pub(super) fn common_type<'t>(what: &str, types: impl Iterator<Item = &'t Typed> + Clone) -> Result<Option<DataType>> {
    let of = |typed: &Typed| (typed.datatype, typed.adapts);
    common_of(what, types.map(of))
}

/// As [`common_type`], for pairs of a type and whether it adapts.
pub(super) fn common_of(
    what: &str,
    types: impl Iterator<Item = (Option<DataType>, bool)> + Clone,
) -> Result<Option<DataType>> {
    let mut common: Option<DataType> = None;
    for (datatype, _) in types.clone().filter(|(_, adapts)| !adapts) {
        common = match (common, datatype) {
            (Some(a), Some(b)) if let Some(both) = a.common(b) => Some(both),
            (Some(a), Some(b)) if a != b => {
                let message = format!("{what} types {a} and {b} cannot be matched");
                return Err(Error::new(SqlState::DATATYPE_MISMATCH, message));
            }
            (a, b) => a.or(b),
        };
    }
    // If there are only text literals and NULLs, the type is TEXT.
    Ok(common.or_else(|| types.into_iter().find_map(|(datatype, _)| datatype)))
}

/// Converts a value for assignment to a column. As in PostgreSQL, numbers convert to each other, everything converts
/// to text, and a text literal converts to everything.
pub(super) fn assign(value: Typed, table: &Table, column: usize) -> Result<Expr> {
    let column = &table.columns[column];
    if !value.argument().is_none_or(|from| from.assigns_to(column.datatype)) {
        let from = value.datatype.map_or_else(String::new, |from| from.to_string());
        let message =
            format!("column {:?} is of type {}, but the value is of type {from}", column.name, column.datatype);
        return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).with_hint("use CAST"));
    }
    Ok(value.cast(column.datatype)?.expr)
}

pub(super) fn no_operator(name: &str, args: &[&Typed]) -> Error {
    let types: Vec<String> = args
        .iter()
        .map(|arg| arg.datatype.map_or_else(|| "NULL".to_string(), |datatype| datatype.to_string()))
        .collect();
    let message = format!("{name} does not take {}", types.join(" and "));
    Error::new(SqlState::UNDEFINED_FUNCTION, message).with_hint("use CAST")
}
