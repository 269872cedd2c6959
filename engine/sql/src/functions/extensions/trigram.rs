//! The similarity of `pg_trgm`: the share of their trigrams that two texts have in common.

use std::collections::BTreeSet;

use crate::catalog::Caller;
use crate::error::{Error, SqlState};
use crate::functions::{Scalar, functions};
use crate::types::Value;

const THRESHOLD: &str = "pg_trgm.similarity_threshold";

pub static FUNCTIONS: &[Scalar] = functions! {
    "similarity"(a: Text, b: Text) -> Real = Value::Real(similarity(a, b));
    "<->"(a: Text, b: Text) -> Real = Value::Real(1.0 - similarity(a, b));
    "%"[caller](a: Text, b: Text) -> Boolean = f64::from(similarity(a, b)) >= threshold(caller)?;
};

fn threshold(caller: Caller<'_>) -> Result<f64, Error> {
    // Without a session this must fail, or the planner would fold the call with the default.
    caller.variables()?;
    let Some(text) = caller.setting(THRESHOLD).filter(|text| !text.is_empty()) else { return Ok(0.3) };
    text.parse().ok().filter(|share| (0.0..=1.0).contains(share)).ok_or_else(|| {
        Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("{THRESHOLD} must be from 0 to 1, not {text:?}"))
    })
}

/// Each word counts in lower case, with two spaces before it and one after it.
fn trigrams(text: &str) -> BTreeSet<[char; 3]> {
    let mut all = BTreeSet::new();
    for word in text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()) {
        let mut window = [' '; 3];
        for c in word.chars().flat_map(char::to_lowercase).chain([' ']) {
            window = [window[1], window[2], c];
            all.insert(window);
        }
    }
    all
}

fn similarity(a: &str, b: &str) -> f32 {
    let (a, b) = (trigrams(a), trigrams(b));
    let common = a.intersection(&b).count();
    common as f32 / (a.len() + b.len() - common).max(1) as f32
}
