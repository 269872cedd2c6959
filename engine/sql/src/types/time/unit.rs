//! The names of units and fields, for intervals, `extract` and `date_trunc`.

use super::calendar::{DAY, HOUR, MINUTE, SECOND};
use super::scanner::lowercase;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Microsecond,
    Millisecond,
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
    Decade,
    Century,
    Millennium,
    Epoch,
    Julian,
    DayOfWeek,
    IsoDayOfWeek,
    DayOfYear,
    IsoYear,
    Zone,
    ZoneHour,
    ZoneMinute,
}

impl Unit {
    pub fn parse(name: &str) -> Option<Self> {
        Some(match lowercase(name, &mut [0; 16]) {
            b"microsecond" | b"microseconds" | b"us" | b"usec" | b"usecs" | b"usecond" | b"useconds" => {
                Self::Microsecond
            }
            b"millisecond" | b"milliseconds" | b"ms" | b"msec" | b"msecs" | b"msecond" | b"mseconds" => {
                Self::Millisecond
            }
            b"second" | b"seconds" | b"s" | b"sec" | b"secs" => Self::Second,
            b"minute" | b"minutes" | b"m" | b"min" | b"mins" => Self::Minute,
            b"hour" | b"hours" | b"h" | b"hr" | b"hrs" => Self::Hour,
            b"day" | b"days" | b"d" => Self::Day,
            b"week" | b"weeks" | b"w" => Self::Week,
            b"month" | b"months" | b"mon" | b"mons" => Self::Month,
            b"quarter" | b"qtr" => Self::Quarter,
            b"year" | b"years" | b"y" | b"yr" | b"yrs" => Self::Year,
            b"decade" | b"decades" | b"dec" | b"decs" => Self::Decade,
            b"century" | b"centuries" | b"c" | b"cent" => Self::Century,
            b"millennium" | b"millenniums" | b"millennia" | b"mil" | b"mils" => Self::Millennium,
            b"epoch" => Self::Epoch,
            b"julian" | b"j" => Self::Julian,
            b"dow" => Self::DayOfWeek,
            b"isodow" => Self::IsoDayOfWeek,
            b"doy" => Self::DayOfYear,
            b"isoyear" => Self::IsoYear,
            b"timezone" => Self::Zone,
            b"timezone_hour" => Self::ZoneHour,
            b"timezone_minute" => Self::ZoneMinute,
            _ => return None,
        })
    }

    /// The length of a unit up to a day.
    pub fn micros(self) -> Option<i64> {
        Some(match self {
            Self::Microsecond => 1,
            Self::Millisecond => 1000,
            Self::Second => SECOND,
            Self::Minute => MINUTE,
            Self::Hour => HOUR,
            Self::Day => DAY,
            _ => return None,
        })
    }

    /// The length of a unit from a month on.
    pub fn months(self) -> Option<i32> {
        Some(match self {
            Self::Month => 1,
            Self::Quarter => 3,
            Self::Year => 12,
            Self::Decade => 120,
            Self::Century => 1200,
            Self::Millennium => 12_000,
            _ => return None,
        })
    }
}
