//! Binds operators. The executor knows logic, comparisons, and arithmetic on numbers. All other operators are functions.

use super::call::built_in;
use super::typed::{adapt, comparable, no_operator, operand_type};
use super::{Binder, Result, Typed};
use crate::algebra::{Binary, Expr, Unary};
use crate::error::Error;
use crate::functions;
use crate::functions::operators;
use crate::types::{DataType, Value, Volatility};

fn combine(op: Binary, a: Typed, b: Typed) -> Expr {
    Expr::Binary(op, Box::new(a.expr), Box::new(b.expr))
}

#[inline(never)]
pub(super) fn unary(op: Unary, typed: Typed) -> Result<Typed> {
    let datatype = typed.datatype;
    Ok(match op {
        Unary::Not => Typed::boolean(Expr::Unary(op, Box::new(typed.condition("NOT")?))),
        // As in SQLite, a plus sign also takes other types than numbers, and does nothing.
        Unary::Plus => Typed::new(typed.expr, datatype),
        Unary::Minus if datatype == Some(DataType::Interval) => built_in("-", [typed])?,
        Unary::Minus if datatype.is_none_or(DataType::is_number) => match &typed.expr {
            // Literals are negated here. The least integer is not: evaluation reports its overflow.
            Expr::Constant(value)
                if *value != Value::Null
                    && let Ok(negated) = operators::unary(op, value) =>
            {
                Typed::checked(Expr::Constant(negated), datatype)
            }
            _ => Typed::checked(Expr::Unary(op, Box::new(typed.expr)), datatype),
        },
        Unary::Factorial if datatype.is_none_or(DataType::is_integer) => {
            Typed::new(Expr::Unary(op, Box::new(typed.expr)), datatype.map(DataType::widest))
        }
        Unary::Minus | Unary::Factorial => {
            return Err(no_operator(if op == Unary::Minus { "-" } else { "!" }, &[&typed]).into());
        }
    })
}

impl Binder<'_> {
    /// Like [`unary`], but `+TRUE` is an error. Revision 12b0a83 has accepted it, so a stored text or a routine still can have it.
    #[inline(never)]
    pub(super) fn unary(&self, op: Unary, typed: Typed) -> Result<Typed> {
        let is_stored = self.is_in_stored.get() || self.locals.is_some();
        if op == Unary::Plus && typed.datatype == Some(DataType::Boolean) && !is_stored {
            return Err(no_operator("+", &[&typed]).into());
        }
        if op == Unary::Plus && self.is_strict() {
            // As in PostgreSQL, a literal becomes a float.
            return match typed.datatype {
                _ if typed.argument().is_none() => Ok(typed.cast(DataType::Float)?),
                // The parser puts a plus sign before a row within a row.
                Some(of) if of.is_number() || of == DataType::Record => unary(op, typed),
                _ => Err(no_operator("+", &[&typed]).into()),
            };
        }
        unary(op, typed)
    }

    #[inline(never)]
    pub(super) fn binary(&self, op: Binary, a: Typed, b: Typed) -> Result<Typed> {
        match op {
            Binary::And | Binary::Or => {
                let (a, b) = (a.condition(op.symbol())?, b.condition(op.symbol())?);
                Ok(Typed::boolean(Expr::Binary(op, Box::new(a), Box::new(b))))
            }
            Binary::Concat => self.concat(a, b),
            Binary::Remainder
                if [&a, &b].iter().all(|side| side.datatype.map(DataType::widest) == Some(DataType::Text)) =>
            {
                self.operator("%", a, b)
            }
            Binary::Add | Binary::Subtract | Binary::Multiply | Binary::Divide | Binary::Remainder | Binary::Power => {
                self.arithmetic(op, a, b)
            }
            _ => {
                let (a, b) = adapt(a, b)?;
                comparable(op, &a, &b)?;
                if matches!(op, Binary::Less | Binary::LessOrEqual | Binary::Greater | Binary::GreaterOrEqual) {
                    self.check_order(a.datatype)?;
                }
                Ok(Typed::boolean(combine(op, a, b)))
            }
        }
    }

    /// Fails if values of a type have another order than in PostgreSQL. Indexes hold that order, so it cannot change.
    pub(super) fn check_order(&self, datatype: Option<DataType>) -> Result<()> {
        match datatype.map(DataType::element) {
            Some(of @ (DataType::TsVector | DataType::TsQuery)) if self.is_strict() => {
                Err(Error::unsupported(format!("an order of values of type {of}"))
                    .with_hint("cast them to TEXT")
                    .into())
            }
            _ => Ok(()),
        }
    }

    fn concat(&self, a: Typed, b: Typed) -> Result<Typed> {
        let types = [a.argument(), b.argument()];
        match types.map(|side| side.map(DataType::is_array)) {
            [Some(true), Some(false)] => return built_in("array_append", [a, b]),
            [Some(false), Some(true)] => return built_in("array_prepend", [a, b]),
            [Some(true), _] | [_, Some(true)] => return built_in("array_cat", [a, b]),
            _ if types.contains(&Some(DataType::Ltree)) => {
                return built_in("||", [a.cast(DataType::Ltree)?, b.cast(DataType::Ltree)?]);
            }
            _ => {}
        }
        let is_text = |side: &Typed| side.datatype.is_none_or(|datatype| datatype.cost_to(DataType::Text).is_some());
        if !is_text(&a) && !is_text(&b) || types != [None; 2] && functions::scalar("||", &types).is_ok() {
            return self.operator("||", a, b);
        }
        // One TEXT side is enough. The operator converts the other one, but it does not know the settings, nor show the
        // mask of a host.
        let is_stable = |of| Volatility::of_cast(of, DataType::Text) == Volatility::Stable;
        let [a, b] = [a, b].map(|side| {
            if side.datatype.is_some_and(|of| is_stable(of) || of.has_style() || of == DataType::Inet) {
                side.cast(DataType::Text)
            } else {
                Ok(side)
            }
        });
        Ok(Typed::new(combine(Binary::Concat, a?, b?), Some(DataType::Text)))
    }

    fn arithmetic(&self, op: Binary, a: Typed, b: Typed) -> Result<Typed> {
        if [&a, &b].iter().any(|side| side.argument().is_some_and(|of| !of.is_number() && !of.is_basic())) {
            return self.operator(op.symbol(), a, b);
        }
        let (mut a, b) = adapt(a, b)?;
        if ![&a, &b].iter().all(|side| side.datatype.is_none_or(DataType::is_number)) {
            return Err(no_operator(op.symbol(), &[&a, &b]).into());
        }
        if op == Binary::Power
            && self.is_postgres()
            && a.datatype.is_some_and(|of| of != DataType::Numeric && of != DataType::Float)
        {
            a = a.cast(DataType::Float)?;
            return self.arithmetic(op, a, b);
        }
        let datatype = a.datatype.zip(b.datatype).map_or(a.datatype.or(b.datatype), |(a, b)| operand_type(a, b));
        let is_checked = self.is_strict() && matches!(datatype, Some(DataType::Float | DataType::Real));
        Ok(Typed::checked(combine(if is_checked { op.checked() } else { op }, a, b), datatype))
    }

    /// An operator that is a function. As in PostgreSQL, an untyped operand first tries the type of the other one.
    pub(super) fn operator(&self, name: &str, mut a: Typed, mut b: Typed) -> Result<Typed> {
        let types = [a.argument(), b.argument()];
        if let [Some(known), None] | [None, Some(known)] = types
            && functions::scalar(name, &[Some(known); 2]).is_ok_and(|resolved| resolved.arguments == [known; 2])
        {
            (a, b) = (a.cast(known)?, b.cast(known)?);
        } else if functions::scalar(name, &types).is_err() {
            return Err(no_operator(name, &[&a, &b]).into());
        }
        self.function(name, vec![a, b])
    }
}
