//! Times as users write and read them, like `2s` and `150 ms`.

use std::fmt;
use std::ops::RangeInclusive;

/// A duration in microseconds, displayed in a unit that fits.
pub struct Us(pub u64);

impl fmt::Display for Us {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            us @ 0..1_000 => write!(f, "{us} µs"),
            us @ 1_000..10_000 => write!(f, "{}.{} ms", us / 1_000, us / 100 % 10),
            us @ 10_000..1_000_000 => write!(f, "{} ms", us / 1_000),
            us => write!(f, "{}.{} s", us / 1_000_000, us / 100_000 % 10),
        }
    }
}

/// Reads a time like `2s`, `1.5 ms` or `1h 30min`, and returns its microseconds. An error says what to write.
pub fn parse_duration(text: &str, range: RangeInclusive<u64>) -> Result<u64, String> {
    if let Some(us) = microseconds(text.trim()).map(f64::round)
        && (*range.start() as f64..=*range.end() as f64).contains(&us)
    {
        return Ok(us as u64);
    }
    Err(format!(
        "write a time from {} to {} with its unit (us, ms, s, min or h), like 2s",
        Us(*range.start()),
        Us(*range.end())
    ))
}

fn microseconds(text: &str) -> Option<f64> {
    let parse = |text: &str| humantime::parse_duration(text).ok().map(|time| time.as_nanos() as f64 / 1e3);
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    match number.trim().parse::<f64>() {
        // `humantime` refuses numbers like `.5`, and fractions that need rounding.
        Ok(number) if unit.chars().all(char::is_alphabetic) => Some(number * parse(&format!("1{unit}"))?),
        _ => parse(text),
    }
}
