//! Built-in functions that serve routines and triggers.

use crate::error::{Error, SqlState};
use crate::functions::{Scalar, functions};
use crate::types::Value;

pub(in crate::functions) static FUNCTIONS: &[Scalar] = functions! {
    "pg_trigger_depth"[caller]() -> Int4 = caller.txn().map(|_| i64::from(caller.trigger_depth))?;
    // The binder calls it, and knows the type of the result.
    "field at"(row: Any, position: Integer) -> First = row.parts().get(position as usize).cloned();
    "has only nulls"(row: Common) -> Boolean, with_nulls = row.parts().iter().all(|field| matches!(field, Value::Null));
    "has no nulls"(row: Common) -> Boolean, with_nulls =
        !matches!(row, Value::Null) && !row.parts().iter().any(|field| matches!(field, Value::Null));
    "first bits"(text: Text, count: Integer, is_signed: Boolean) -> Integer = first_bits(text, count, is_signed)?;
};

/// The number in the first bits of a text such as `x1f` or `b101`. Missing bits are 0.
fn first_bits(text: &str, count: i64, is_signed: bool) -> Result<i64, Error> {
    let binary = || (text.strip_prefix(['b', 'B']).unwrap_or(text), 1);
    let (digits, width) = text.strip_prefix(['x', 'X']).map_or_else(binary, |digits| (digits, 4));
    let invalid = || Error::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("{text:?} is not a string of bits"));
    let (mut bits, mut free) = (0u64, 64u32);
    for digit in digits.chars() {
        let value = digit.to_digit(1 << width).ok_or_else(invalid)?;
        if free > 0 {
            free -= width;
            bits |= u64::from(value) << free;
        }
    }
    let rest = 64 - count.clamp(1, 64);
    Ok(if is_signed { bits.cast_signed() >> rest } else { (bits >> rest).cast_signed() })
}
