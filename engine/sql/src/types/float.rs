//! The text of a finite float: the fewest digits that identify it.
//!
//! Rust and PostgreSQL choose other digits in two rare cases. PostgreSQL rounds a tie to the even digit, and it avoids a
//! decimal that lies exactly between two floats. This module follows PostgreSQL.

use std::fmt::{self, Display, LowerExp};
use std::str::FromStr;

pub(super) trait Float: Copy + PartialEq + Into<f64> + FromStr + Display + LowerExp {}

impl Float for f32 {}
impl Float for f64 {}

pub(super) fn write<T: Float>(x: T, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let size = x.into().abs();
    let plain = if size_of::<T>() == size_of::<f32>() { 1e-4_f32.into()..1e6 } else { 1e-4..1e15 };
    let is_plain = size == 0.0 || plain.contains(&size);
    // A tie needs an exact decimal of at most 18 digits, with a fraction.
    if is_plain && (size.fract() == 0.0 || (size * f64::from(1 << 26)).fract() != 0.0) {
        return write!(f, "{x}");
    }
    let shortest = format!("{x:e}");
    let places = split(&shortest).0.bytes().filter(u8::is_ascii_digit).count() - 1;
    let rounded = |places: usize| format!("{x:.places$e}");
    let mut candidates = [rounded(places), shortest].into_iter().chain((places + 1..).map(rounded));
    let text = candidates.find(|text| identifies(text, x)).expect("enough digits identify a float");
    let (mantissa, exponent) = split(&text);
    if !is_plain {
        return write!(f, "{mantissa}e{exponent:+03}");
    }
    write!(f, "{x:.*}", (places as i32 - exponent).max(0) as usize)
}

fn split(text: &str) -> (&str, i32) {
    let (mantissa, exponent) = text.split_once('e').expect("it has an exponent");
    (mantissa, exponent.parse().expect("it is an integer"))
}

/// Whether the decimals just below and above a decimal both round to a float.
fn identifies<T: Float>(text: &str, x: T) -> bool {
    let (mantissa, exponent) = split(text);
    let places = mantissa.split_once('.').map_or(0, |(_, fraction)| fraction.len() as i32);
    let digits: i128 = mantissa.replace('.', "").parse().expect("it is an integer");
    [-1, 1]
        .iter()
        .all(|step| format!("{}e{}", digits * 10_i128.pow(19) + step, exponent - places - 19).parse().ok() == Some(x))
}
