//! Intervals. Months, days and microseconds stay apart, because the length of the first two depends on the date.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::calendar::DAY;
use super::{Result, Time, out_of_range};

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Interval {
    pub months: i32,
    pub days: i32,
    pub micros: i64,
}

impl Interval {
    /// Fails if a field does not fit.
    pub(crate) fn of(months: impl TryInto<i32>, days: impl TryInto<i32>, micros: impl TryInto<i64>) -> Result<Self> {
        match (months.try_into(), days.try_into(), micros.try_into()) {
            (Ok(months), Ok(days), Ok(micros)) => Ok(Self { months, days, micros }),
            _ => Err(out_of_range("interval")),
        }
    }

    /// The length in microseconds, with months of 30 days and days of 24 hours.
    pub fn span(&self) -> i128 {
        (i128::from(self.months) * 30 + i128::from(self.days)) * i128::from(DAY) + i128::from(self.micros)
    }

    pub fn plus(self, other: Self) -> Result<Self> {
        self.combine(other, |a, b| a + b)
    }

    pub fn minus(self, other: Self) -> Result<Self> {
        self.combine(other, |a, b| a - b)
    }

    pub fn negated(self) -> Result<Self> {
        Self::default().minus(self)
    }

    fn combine(self, other: Self, operator: impl Fn(i128, i128) -> i128) -> Result<Self> {
        Self::of(
            operator(self.months.into(), other.months.into()),
            operator(self.days.into(), other.days.into()),
            operator(self.micros.into(), other.micros.into()),
        )
    }
}

impl PartialEq for Interval {
    fn eq(&self, other: &Self) -> bool {
        self.span() == other.span()
    }
}

impl Eq for Interval {}

impl PartialOrd for Interval {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Interval {
    fn cmp(&self, other: &Self) -> Ordering {
        self.span().cmp(&other.span())
    }
}

impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = |previous, is_positive| match previous {
            0 => "",
            ..0 if is_positive => " +",
            _ => " ",
        };
        let mut previous = 0;
        for (count, unit) in [(self.months / 12, "year"), (self.months % 12, "mon"), (self.days, "day")] {
            if count != 0 {
                write!(f, "{}{count} {unit}{}", separator(previous, count > 0), if count == 1 { "" } else { "s" })?;
                previous = count;
            }
        }
        if self.micros != 0 || previous == 0 {
            write!(f, "{}{}", separator(previous, self.micros > 0), Time(self.micros))?;
        }
        Ok(())
    }
}
