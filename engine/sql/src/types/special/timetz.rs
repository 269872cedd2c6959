//! TIMETZ: a time of day, and its offset from UTC. Two values are equal only if both parts are.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::types::time::Offset;
use crate::types::{CastContext, Time, Timestamp, TimestampTz, Zone};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct TimeTz {
    pub time: Time,
    /// In seconds to the east.
    pub offset: i32,
}

impl TimeTz {
    /// If the text names no zone, that of the session applies. A zone has the offset of the date, or else of today.
    pub(crate) fn parse(text: &str, context: impl CastContext) -> Result<Self, Error> {
        let (time, date, zone) = Time::parse_with_context(text)?;
        let zone = zone.as_ref().map_or_else(|| context.zone(), Ok)?;
        if let Some(offset) = zone.fixed_offset() {
            return Ok(Self { time, offset });
        }
        let date = date.map_or_else(|| context.now()?.local(zone).map(Timestamp::date), Ok)?;
        let instant = Timestamp::finite(date.midnight().0.saturating_add(time.0))?.in_zone(zone)?;
        Ok(Self { time, offset: zone.offset_at(instant.micros) })
    }

    /// Returns `None` for an infinity.
    pub(crate) fn at(instant: TimestampTz, zone: &Zone) -> Result<Option<Self>, Error> {
        Ok(instant.local(zone)?.time().map(|time| Self { time, offset: zone.offset_at(instant.micros) }))
    }

    pub(super) fn order(self) -> [i64; 2] {
        let west = -i64::from(self.offset);
        [self.time.0 + west * 1_000_000, west]
    }
}

impl fmt::Display for TimeTz {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.time, Offset(self.offset))
    }
}
