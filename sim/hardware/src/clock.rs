//! The clock of a node: converts between the universe's time and the time that the clock shows.
//!
//! Each clock has a constant error (skew) and runs a little fast or slow (drift). A host calls [`NodeClock::local`] to
//! get the time for the node, and [`NodeClock::universe`] to learn when to wake it. A clock that jumps is replaced by
//! [`NodeClock::jumped`]. All calculations use integers, so every platform gets the same nanosecond.

use serde::{Deserialize, Serialize};

/// The time that a perfect clock shows when the universe begins, in nanoseconds. It is one hour, so that a clock that
/// is behind never has to show a negative time.
pub const EPOCH_NS: u64 = 3_600_000_000_000;

/// The largest skew in either direction, in microseconds: the hour before [`EPOCH_NS`].
pub const MAX_SKEW_US: i64 = (EPOCH_NS / 1_000) as i64;

/// The largest drift in either direction, in parts per million. Such a clock runs at half or at one and a half times
/// the true speed.
pub const MAX_DRIFT_PPM: i32 = 500_000;

const MILLION: i128 = 1_000_000;

/// The clock of one node. The default is a perfect clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeClock {
    /// How far the clock is ahead of a perfect one when the universe begins, in microseconds. Within [`MAX_SKEW_US`].
    pub skew_us: i64,
    /// How much faster than the universe the clock runs, in parts per million. Within [`MAX_DRIFT_PPM`].
    pub drift_ppm: i32,
}

impl NodeClock {
    /// Errors beyond [`MAX_SKEW_US`] and [`MAX_DRIFT_PPM`] are reduced to these limits.
    pub fn new(skew_us: i64, drift_ppm: i32) -> Self {
        Self {
            skew_us: skew_us.clamp(-MAX_SKEW_US, MAX_SKEW_US),
            drift_ppm: drift_ppm.clamp(-MAX_DRIFT_PPM, MAX_DRIFT_PPM),
        }
    }

    /// The time that the clock shows at `now_ns` of the universe, in nanoseconds. It never decreases while the
    /// universe's time goes on.
    pub fn local(self, now_ns: u64) -> u64 {
        let shown = self.origin_ns() + divide(i128::from(now_ns) * self.rate(), MILLION);
        shown.clamp(0, i128::from(u64::MAX)) as u64
    }

    /// The first time of the universe, in nanoseconds, at which the clock shows `local_ns` or later.
    pub fn universe(self, local_ns: u64) -> u64 {
        let elapsed = (i128::from(local_ns) - self.origin_ns()).max(0);
        // Rounded up, because one nanosecond earlier the clock still shows less.
        let moment = divide(elapsed * MILLION + self.rate() - 1, self.rate());
        moment.min(i128::from(u64::MAX)) as u64
    }

    /// The clock after a jump. A negative `by_us` is a jump back. The skew stays within [`MAX_SKEW_US`].
    #[must_use]
    pub fn jumped(self, by_us: i64) -> Self {
        Self::new(self.skew_us.saturating_add(by_us), self.drift_ppm)
    }

    /// The time that the clock shows when the universe begins.
    fn origin_ns(self) -> i128 {
        i128::from(EPOCH_NS) + i128::from(self.skew_us) * 1_000
    }

    /// How many nanoseconds the clock counts in a million nanoseconds of the universe. Always positive, because the
    /// drift is limited.
    fn rate(self) -> i128 {
        let rate = MILLION + i128::from(self.drift_ppm);
        assert!(rate > 0, "a drift of {} ppm would stop the clock or turn it back", self.drift_ppm);
        rate
    }
}

/// For the first three hours of a run, the numbers fit into 64 bits. That division is several times as fast.
#[inline]
fn divide(dividend: i128, divisor: i128) -> i128 {
    match (u64::try_from(dividend), u64::try_from(divisor)) {
        (Ok(dividend), Ok(divisor)) => (dividend / divisor).into(),
        _ => dividend / divisor,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn examples() {
        assert_eq!(NodeClock::default().local(0), EPOCH_NS);
        assert_eq!(NodeClock::default().local(123), EPOCH_NS + 123);
        assert_eq!(NodeClock::new(5, 0).local(7), EPOCH_NS + 5_007);
        assert_eq!(NodeClock::new(-5, 0).local(7), EPOCH_NS - 4_993);
        // 100 ppm fast: a tenth of a millisecond gained in a second.
        assert_eq!(NodeClock::new(0, 100).local(1_000_000_000), EPOCH_NS + 1_000_100_000);
        assert_eq!(NodeClock::new(0, -100).local(1_000_000_000), EPOCH_NS + 999_900_000);
        assert_eq!(NodeClock::new(0, -100).universe(EPOCH_NS + 999_900_000), 1_000_000_000);
        assert_eq!(NodeClock::new(-1, 0).universe(EPOCH_NS), 1_000);
        assert_eq!(NodeClock::new(i64::MIN, i32::MIN), NodeClock { skew_us: -MAX_SKEW_US, drift_ppm: -MAX_DRIFT_PPM });
    }

    #[test]
    fn never_runs_backwards() {
        bolero::check!().with_type().with_iterations(effort::scaled(2_000)).cloned().for_each(
            |(skew, drift, now, step): (i64, i32, u64, u32)| {
                let clock = NodeClock::new(skew, drift);
                let later = now.saturating_add(u64::from(step));
                assert!(clock.local(now) <= clock.local(later));
            },
        );
    }

    #[test]
    fn the_inverse_is_the_first_moment() {
        bolero::check!().with_type().with_iterations(effort::scaled(2_000)).cloned().for_each(
            |(skew, drift, local, wide): (i64, i32, u32, u64)| {
                let clock = NodeClock::new(skew, drift);
                // Less than two centuries, so that the result stays far from the limits of u64.
                for local in [EPOCH_NS + u64::from(local), wide >> 2] {
                    let moment = clock.universe(local);
                    assert!(clock.local(moment) >= local, "woken too early");
                    assert!(moment == 0 || clock.local(moment - 1) < local, "woken too late");
                }
            },
        );
    }
}
