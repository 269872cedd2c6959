//! The proleptic Gregorian calendar, on days since 2000-01-01.
//!
//! It also works far outside the years of the SQL types, so callers check only their final result. The year 0 is 1 BC.

pub const SECOND: i64 = 1_000_000;
pub const MINUTE: i64 = 60 * SECOND;
pub const HOUR: i64 = 60 * MINUTE;
pub const DAY: i64 = 24 * HOUR;
/// 0001-01-01.
pub const FIRST_DAY: i64 = -730_119;
/// 10000-01-01.
pub const END_DAY: i64 = 2_921_940;
/// 1970-01-01, in microseconds.
pub const UNIX_EPOCH: i64 = -10_957 * DAY;
/// The Julian day of 2000-01-01.
pub const JULIAN: i64 = 2_451_545;

pub static MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
pub static WEEKDAYS: [&str; 7] = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/// The fields of a date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Civil {
    pub year: i64,
    pub month: i64,
    pub day: i64,
}

impl Civil {
    pub fn of(days: i64) -> Self {
        // Years start in March here, so that the leap day comes last. 400 years have 146,097 days, and 4 have 1,461.
        let quarters = 4 * (days - 60) + 3;
        let (century, quarters) = (quarters.div_euclid(146_097), quarters.rem_euclid(146_097) | 3);
        let (year, day) = (2000 + 100 * century + quarters / 1461, quarters % 1461 / 4);
        let month = (5 * day + 2) / 153;
        Self { year: year + month / 10, month: (month + 2) % 12 + 1, day: day - (153 * month + 2) / 5 + 1 }
    }

    /// `None` if there is no such date, or if its microseconds could overflow.
    pub fn days(self) -> Option<i64> {
        let Self { year, month, day } = self;
        let is_valid = year.unsigned_abs() < 200_000
            && (1..=12).contains(&month)
            && (1..=month_length(year, month)).contains(&day);
        is_valid.then(|| month_start(year, month) + day - 1)
    }
}

/// The first day of a month. Months outside 1 to 12 carry into the year.
pub fn month_start(year: i64, month: i64) -> i64 {
    let (year, month) = (year - 2000 + (month - 3).div_euclid(12), (month - 3).rem_euclid(12));
    year * 365 + year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400) + (153 * month + 2) / 5 + 60
}

pub fn month_length(year: i64, month: i64) -> i64 {
    month_start(year, month + 1) - month_start(year, month)
}

/// From 1 for Monday to 7 for Sunday.
pub fn iso_weekday(days: i64) -> i64 {
    (days + 5).rem_euclid(7) + 1
}

pub fn monday(days: i64) -> i64 {
    days + 1 - iso_weekday(days)
}

/// From 1.
pub fn day_of_year(days: i64) -> i64 {
    days - month_start(Civil::of(days).year, 1) + 1
}

/// The year and the week of ISO 8601. A week belongs to the year of its Thursday.
pub fn iso_week(days: i64) -> (i64, i64) {
    let thursday = monday(days) + 3;
    (Civil::of(thursday).year, (day_of_year(thursday) + 6) / 7)
}

/// The fields of a time or a duration. All have the same sign.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clock {
    pub hour: i64,
    pub minute: i64,
    /// Includes the seconds.
    pub micros: i64,
}

impl Clock {
    pub fn of(micros: i64) -> Self {
        Self { hour: micros / HOUR, minute: micros % HOUR / MINUTE, micros: micros % MINUTE }
    }

    /// Microseconds since midnight. A leap second and 24:00 are valid.
    pub fn time_of_day(self) -> Option<i64> {
        let Self { hour, minute, micros } = self;
        let is_valid = (0..=24).contains(&hour) && (0..60).contains(&minute) && (0..61 * SECOND).contains(&micros);
        is_valid.then(|| hour * HOUR + minute * MINUTE + micros).filter(|time| *time <= DAY)
    }
}
