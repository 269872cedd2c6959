//! Traffic that queues up before a host, and then drains.
//!
//! After a partition, all that a connection has held arrives in one piece. Here the old messages keep their rhythm, and the queue
//! of each sender begins to drain at another moment. So the host can act between any two of them, and they meet in many orders.
//!
//! ```text
//! sent     a-------b---------------c-------|
//! arrives  ------------------------a-b---c-|
//! ```

use std::ops::Range;
use std::time::Duration;

use sim_hardware::draw::Dice;

use super::host::{HostId, up_to};

pub struct Congestion {
    pub senders: Range<HostId>,
    /// All that is sent in this time also arrives in it, within its last eighth.
    pub span: Range<Duration>,
    pub salt: u64,
}

impl Congestion {
    /// The earliest time for a segment. `None` if it does not meet this queue.
    pub(super) fn arrival(&self, sender: HostId, sent: Duration) -> Option<Duration> {
        if !self.senders.contains(&sender) || !self.span.contains(&sent) {
            return None;
        }
        let [whole, left] = [self.span.start, sent].map(|time| self.span.end.saturating_sub(time));
        let drain = up_to(whole / 8, &mut Dice::of([self.salt, sender as u64, 0, 0]));
        let before_end = Duration::from_nanos_u128(drain.as_nanos() * left.as_nanos() / whole.as_nanos());
        self.span.end.checked_sub(before_end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_queue_drains_in_order_within_the_last_eighth() {
        let second = Duration::from_secs;
        let congestion = Congestion { senders: 0..2, span: second(2)..second(10), salt: 0 };
        let arrivals = |sender| [2, 5, 9].map(|sent| congestion.arrival(sender, second(sent)).unwrap());
        for [first, middle, last] in (0..2).map(arrivals) {
            assert!(second(9) <= first && first < middle && middle < last && last <= second(10));
        }
        assert_ne!(arrivals(0), arrivals(1));
        assert_eq!(congestion.arrival(2, second(5)), None);
    }
}
