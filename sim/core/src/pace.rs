//! How much slower the cluster is after the faults.

use std::fmt;

use serde::Serialize;

/// The times of the fastest single write, in virtual microseconds. Both are `None` if the run ended before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Pace {
    /// While the tables were filled. Faults may have begun already.
    pub before_us: Option<u64>,
    /// At rest, after the faults. A node that leads answers its clients sooner than others, which alone can double or
    /// halve this.
    pub after_us: Option<u64>,
}

impl Pace {
    /// The time after the faults in percent of that before. `None` if one of them is unknown.
    pub fn percent(&self) -> Option<u64> {
        Some(self.after_us?.saturating_mul(100) / self.before_us?.max(1))
    }
}

impl fmt::Display for Pace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |us: u64| format!("{}.{} ms", us / 1_000, us / 100 % 10);
        match (self.before_us, self.after_us) {
            (Some(before), Some(after)) => {
                write!(f, "a write took {} at first, and {} in the end", ms(before), ms(after))
            }
            (Some(before), None) => write!(f, "a write took {} at first", ms(before)),
            (None, _) => f.write_str("no write was measured"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pace_compares_both_times() {
        let pace = Pace { before_us: Some(4_000), after_us: Some(9_060) };
        assert_eq!(pace.percent(), Some(226));
        assert_eq!(pace.to_string(), "a write took 4.0 ms at first, and 9.0 ms in the end");
        assert_eq!(Pace { after_us: None, ..pace }.percent(), None);
        assert_eq!(Pace { before_us: Some(0), after_us: Some(3) }.percent(), Some(300));
    }
}
