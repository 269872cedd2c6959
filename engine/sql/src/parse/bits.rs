//! Converts `text::bit(n)::bigint`, which routines use to read hexadecimal digits. There is no type for bits otherwise.

use sqlparser::ast::{self, DataType as T};

use super::expression::{convert, function};
use super::{Result, types};
use crate::syntax::ast::Expr;
use crate::types::Value;

/// Converts a cast, whose operand may be a cast to bits.
#[inline(never)]
pub(super) fn cast(mut operand: ast::Expr, to: T) -> Result<Expr> {
    while let ast::Expr::Nested(inner) = operand {
        operand = *inner;
    }
    let width = match to {
        T::Int(None) | T::Integer(None) | T::Int4(None) => 32,
        T::BigInt(None) | T::Int8(None) => 64,
        _ => 0,
    };
    let operand = match operand {
        ast::Expr::Cast { expr, data_type: T::Bit(Some(count)), format: None, .. } if (1..=width).contains(&count) => {
            let (is_signed, count) = (Value::from(count == width), Value::Integer(count as i64));
            function("first bits", vec![convert(*expr)?, Expr::Literal(count), Expr::Literal(is_signed)])
        }
        other => convert(other)?,
    };
    Ok(types::cast(operand, types::type_name(to)?))
}
