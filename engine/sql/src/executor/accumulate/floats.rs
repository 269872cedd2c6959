//! The state of an aggregate of floats that fails on an overflow.

use crate::algebra::Binary;
use crate::error::Error;
use crate::functions::Statistic;
use crate::functions::checked::{check, in_range};
use crate::types::Value;

/// It has the updates of Youngs and Cramer (1971), as PostgreSQL does, so that a variance has the same last digit.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::executor) struct CheckedFloats {
    count: u64,
    sum: f64,
    /// The sum of the squared differences from the mean. Only variances and deviations keep it.
    squares: f64,
}

impl CheckedFloats {
    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn add(&mut self, statistic: Statistic, x: f64) -> Result<(), Error> {
        let (before, count) = (self.sum, (self.count + 1) as f64);
        let sum = match statistic {
            // The sum of only -0 is -0.
            Statistic::Sum | Statistic::RealSum if self.count == 0 => x,
            Statistic::RealSum => (before as f32 + x as f32).into(),
            _ => before + x,
        };
        (self.count, self.sum) = (self.count + 1, check(Binary::Add, before, x, sum)?);
        if matches!(statistic, Statistic::Sum | Statistic::RealSum | Statistic::Avg) {
            return Ok(());
        }
        if !sum.is_finite() {
            self.squares = f64::NAN;
        } else if self.count > 1 {
            let distance = x * count - sum;
            self.squares = in_range(self.squares + distance * distance / (count * (count - 1.0)), true, false)?;
        }
        Ok(())
    }

    pub(super) fn finish(self, statistic: Statistic) -> Value {
        let count = self.count as f64;
        match statistic {
            _ if self.count == 0 => Value::Null,
            Statistic::Sum => Value::float(self.sum),
            Statistic::RealSum => Value::real(self.sum as f32),
            Statistic::Avg => Value::float(self.sum / count),
            Statistic::Variance | Statistic::Deviation if self.count == 1 => Value::Null,
            Statistic::Variance => Value::float(self.squares / (count - 1.0)),
            Statistic::Deviation => Value::float((self.squares / (count - 1.0)).sqrt()),
            Statistic::VariancePopulation => Value::float(self.squares / count),
            Statistic::DeviationPopulation => Value::float((self.squares / count).sqrt()),
        }
    }
}
