//! Functions that take values of any type.

use std::cmp::Ordering;

use super::{Argument, Output, Scalar, mismatch};
use crate::types::{DataType, Value};

const COMMON: Argument = Argument::Common;

pub(super) static FUNCTIONS: &[Scalar] = &[
    // Never called: both names resolve to `Function::Coalesce`, which does not evaluate arguments after its result.
    Scalar::general("coalesce", &[COMMON], Some(COMMON), Output::Common, first_known),
    Scalar::general("ifnull", &[COMMON, COMMON], None, Output::Common, first_known),
    Scalar::general("nullif", &[COMMON, COMMON], None, Output::Common, |args| match args {
        [a, b] if a.compare(b).is_some_and(Ordering::is_eq) => Ok(Value::Null),
        [a, _] => Ok((*a).clone()),
        _ => Err(mismatch("nullif", args)),
    })
    .total(),
    Scalar::general("greatest", &[COMMON], Some(COMMON), Output::Common, |args| Ok(extreme(args, Ordering::Greater)))
        .total(),
    Scalar::general("least", &[COMMON], Some(COMMON), Output::Common, |args| Ok(extreme(args, Ordering::Less))).total(),
    Scalar::general("typeof", &[Argument::Any], None, Output::Is(DataType::Text), type_name).total(),
    Scalar::general("pg_typeof", &[Argument::Any], None, Output::Is(DataType::Text), type_name).total().stable(),
    Scalar::general("num_nulls", &[Argument::Any], Some(Argument::Any), Output::Is(DataType::Int4), |args| {
        Ok(Value::Integer(args.iter().filter(|value| matches!(value, Value::Null)).count() as i64))
    })
    .total(),
    Scalar::general("num_nonnulls", &[Argument::Any], Some(Argument::Any), Output::Is(DataType::Int4), |args| {
        Ok(Value::Integer(args.iter().filter(|value| !matches!(value, Value::Null)).count() as i64))
    })
    .total(),
];

/// Returns its argument. SQL cannot call it: see [`Expr::in_index`](crate::algebra::Expr::in_index).
pub(crate) static INDEXED: Scalar = Scalar::general("indexed", &[COMMON], None, Output::Common, first_known).total();

fn first_known(args: &[&Value]) -> Result<Value, crate::error::Error> {
    super::Function::Coalesce.call(args)
}

/// The greatest or least value that is not NULL; the first of equal ones.
fn extreme(args: &[&Value], wanted: Ordering) -> Value {
    let known = args.iter().filter(|value| !matches!(value, Value::Null));
    let best = known.copied().reduce(|best, value| if value.sort_order(best) == wanted { value } else { best });
    best.cloned().unwrap_or(Value::Null)
}

fn type_name(args: &[&Value]) -> Result<Value, crate::error::Error> {
    let [value] = args else { return Err(mismatch("typeof", args)) };
    let name = value.datatype().map_or_else(|| "null".to_string(), |datatype| datatype.to_string().to_lowercase());
    Ok(name.into())
}
