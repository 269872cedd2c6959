//! Scales the seeds and iterations of all tests with one variable, `TEST_EFFORT`.
//!
//! A test names its full count, as in `for seed in 0..effort::scaled(300)`. `TEST_EFFORT` is a percentage of
//! that count:
//!
//! | `TEST_EFFORT` | seeds | for |
//! |---|---|---|
//! | not set, or 5 | 15 | a quick answer after an edit, and `.ci/run` |
//! | 100 | 300 | `.ci/long` |
//! | 1000 | 3,000 | a long search |
//!
//! A test that counts what it has seen scales the least count too, as in `assert!(crashes >= effort::scaled(60))`. If a
//! small sample could miss a rare case by chance, the test sets a floor: `effort::scaled(4_000).max(1_000)`.

use std::env::{self, VarError};

const DEFAULT_PERCENT: u64 = 5;

/// Returns the share of `full` that `TEST_EFFORT` asks for. It is rounded up, so every loop runs at least once.
pub fn scaled<N: TryFrom<u64> + TryInto<u64>>(full: N) -> N {
    #[expect(clippy::disallowed_methods, reason = "sets the length of tests")]
    let percent = percent(&env::var("TEST_EFFORT"));
    let count = full.try_into().ok().and_then(|full| share(full, percent)).and_then(|count| N::try_from(count).ok());
    count.unwrap_or_else(|| panic!("TEST_EFFORT={percent} takes a count of this test out of the range of its type"))
}

fn percent(variable: &Result<String, VarError>) -> u64 {
    if *variable == Err(VarError::NotPresent) {
        return DEFAULT_PERCENT;
    }
    let percent = variable.as_ref().ok().and_then(|text| text.parse().ok()).filter(|percent| *percent > 0);
    percent.unwrap_or_else(|| panic!("TEST_EFFORT must be a positive number of percent, such as 100: {variable:?}"))
}

fn share(full: u64, percent: u64) -> Option<u64> {
    Some(full.checked_mul(percent)?.div_ceil(100))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_rounded_up() {
        assert_eq!(share(300, percent(&Err(VarError::NotPresent))), Some(15));
        assert_eq!(share(300, percent(&Ok("100".into()))), Some(300));
        assert_eq!(share(300, 1_000), Some(3_000));
        assert_eq!(share(2, 1), Some(1));
    }

    #[test]
    #[should_panic(expected = "positive number of percent")]
    fn no_effort_would_test_nothing() {
        percent(&Ok("0".into()));
    }
}
