//! Finds the volatility of an expression over the row of a table: the least one of its functions and casts.

use crate::algebra::{Binary, Expr};
use crate::catalog::Caller;
use crate::functions::Function;
use crate::schema::{Table, Type};
use crate::types::{DataType, Value, Volatility};

pub(super) fn volatility(expr: &Expr, table: &Table) -> Volatility {
    let mut least = Volatility::Immutable;
    expr.walk(0, &mut |_, expr| {
        least = least.min(match expr {
            Expr::Call(function, _) => function.volatility(),
            Expr::Cast(operand, to) if !is_fixed_literal(operand, *to) => {
                datatype(operand, table).map_or(Volatility::Immutable, |from| Volatility::of_cast(from, *to))
            }
            Expr::Subquery(_) => Volatility::Stable,
            _ => Volatility::Immutable,
        });
    });
    least
}

/// Whether an expression casts a value whose text depends on a setting. PostgreSQL calls that immutable for BYTEA.
pub(super) fn depends_on_style(expr: &Expr, table: &Table) -> bool {
    let mut depends = false;
    expr.walk(0, &mut |_, expr| {
        depends |= matches!(expr, Expr::Cast(operand, _) if datatype(operand, table).is_some_and(DataType::has_style));
    });
    depends
}

/// Whether it is a text literal that always gives the same value of a type. A stored text has the offsets of its times written
/// out, and follows a renamed label. Only words such as `now` remain, which a caller without a clock cannot read.
fn is_fixed_literal(expr: &Expr, to: DataType) -> bool {
    match expr {
        Expr::Constant(literal @ Value::Text(_)) => {
            matches!(to.element(), DataType::Enum(_)) || literal.clone().cast_for(to, Caller::ANYBODY).is_ok()
        }
        _ => false,
    }
}

/// The type of an expression. `None` stands for NULL, and for computed numbers and booleans, all of whose casts are immutable.
fn datatype(expr: &Expr, table: &Table) -> Option<DataType> {
    let of = |expr| datatype(expr, table);
    match expr {
        Expr::Constant(value) => value.datatype(),
        Expr::Column(column) => Some(table.columns[*column].datatype),
        Expr::Cast(_, to) => Some(*to),
        Expr::Binary(Binary::Concat, ..) => Some(DataType::Text),
        Expr::Case { branches, otherwise, .. } => {
            branches.iter().map(|(_, result)| result).chain(otherwise.as_deref()).find_map(of)
        }
        Expr::Call(Function::Coalesce, args) => args.iter().find_map(of),
        Expr::Call(Function::Routine(called), _) => called.returns.as_ref().and_then(Type::datatype),
        Expr::Call(Function::Scalar(scalar) | Function::Catalog(scalar, _), args) => {
            let types: Vec<_> = args.iter().map(of).collect();
            scalar.returns().or_else(|| scalar.result_for(&types).ok().filter(|_| types.iter().any(Option::is_some)))
        }
        _ => None,
    }
}
