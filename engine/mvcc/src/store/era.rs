//! Lets the times of commits go on after a clock was set back.
//!
//! The times in a store never decrease. Say that a clock shows 2031 for one commit, and is then set back to 2030. For a year,
//! all commits would get that one time, and a read as of 2030 would miss them. So the caller begins a new *era*, in which the
//! *store's time* is the clock's time plus a year. The clock's times from before the era have lost their meaning.
//!
//! The era is an ordinary key. So it reaches replicas and backups like a row, and an earlier release ignores it.

use serde::{Deserialize, Serialize};

use super::Store;
use crate::{Error, Time, space};
use engine_storage::encoding::value::Format;
use engine_storage::{self as storage, Storage};

const FORMAT: Format = Format { what: "the era of the clock", number: 1 };

/// How the store's time follows from the clock's. By default they are equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Era {
    /// How far the store's time is ahead of the clock's.
    offset: u64,
    /// The clock's time at which the era has begun.
    start: Time,
    /// The latest time that the clock has shown in an earlier era.
    repeats_until: Time,
}

impl Era {
    pub const KEY: &[u8] = &[space::CLOCK, b'e', b'r', b'a'];

    /// A clock can be so many milliseconds behind the last commit without a new era. Times stand still until it has caught up.
    pub const TOLERANCE_MS: u64 = 1_000;

    pub fn store_time(self, clock_time: Time) -> Time {
        clock_time.saturating_add(self.offset)
    }

    pub fn clock_time(self, store_time: Time) -> Time {
        store_time.saturating_sub(self.offset)
    }

    /// The era that has to begin, if the clock shows `now` although the store's time has `reached` a much later one.
    pub fn successor(self, reached: Time, now: Time) -> Option<Self> {
        (reached.saturating_sub(self.store_time(now)) > Self::TOLERANCE_MS).then(|| Self {
            offset: reached - now,
            start: now,
            repeats_until: self.repeats_until.max(self.clock_time(reached)),
        })
    }

    /// The value of [`Era::KEY`].
    pub fn encode(self) -> Vec<u8> {
        FORMAT.serialize(&self).expect("numbers encode")
    }

    /// Reads the value of [`Era::KEY`].
    pub fn decode(value: Option<&[u8]>) -> Result<Self, storage::Error> {
        Ok(value.map(|bytes| FORMAT.deserialize(bytes)).transpose()?.unwrap_or_default())
    }
}

impl<S: Storage> Store<S> {
    #[doc(hidden)]
    pub fn era(&self) -> Era {
        self.era
    }

    /// Whether the clock, which shows `now`, has passed a time of the store in the present era.
    #[doc(hidden)]
    pub fn is_in_era(&self, time: Time, now: Time) -> Result<bool, Error> {
        let (start, repeats_until) = (self.era.store_time(self.era.start), self.era.store_time(self.era.repeats_until));
        if !(start..repeats_until).contains(&time) {
            return Ok(time >= start);
        }
        // If the clock was set back by mistake, and forward again, then this time belongs to an earlier era.
        if time >= self.time {
            return Ok(self.era.store_time(now) < repeats_until);
        }
        // So it does if a commit of the wrong clock has passed it between the choice of the era and its commit.
        let position = self.position_at(time)?;
        Ok(self.time_up_to(position + 1)? < repeats_until && self.latest_version(Era::KEY)? <= Some(position))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_whose_position_precedes_the_era_is_not_in_it() {
        let mut store = Store::new(storage::Memory::new()).unwrap();
        store.commit_at(Some(9_000), 1, [], []).unwrap();
        let era = store.era().successor(store.time(), 1_000).unwrap();
        store.commit_at(Some(9_020), 2, [], []).unwrap();
        store.commit(3, [(Era::KEY.to_vec(), Some(era.encode()))], []).unwrap();
        store.commit_at(Some(era.store_time(1_050)), 4, [], []).unwrap();
        let is_in_era = |time| store.is_in_era(era.store_time(time), 1_060).unwrap();
        assert_eq!([1_010, 1_020, 1_055].map(is_in_era), [false, true, true]);
    }

    #[test]
    fn an_era_of_format_1_stays_readable() {
        let era = Era::default().successor(2_000, 5).unwrap();
        assert_eq!(Era::decode(Some(&[1, 0xcb, 0x0f, 5, 0xd0, 0x0f])), Ok(era));
    }
}
