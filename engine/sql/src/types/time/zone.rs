//! Time zones.
//!
//! The rules come from the database that is compiled into `jiff`, so no result depends on the machine. Only common
//! abbreviations are known. Most have one fixed offset, and a few have had several.

use std::fmt;
use std::sync::LazyLock;

use jiff::tz::{TimeZone, TimeZoneDatabase};
use smol_str::{SmolStr, format_smolstr};

use super::Result;
use super::calendar::{DAY, SECOND, UNIX_EPOCH};
use super::scanner::{Scanner, lowercase, number};
use crate::error::{Error, SqlState};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Zone {
    name: SmolStr,
    rules: Rules,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Rules {
    /// Seconds east of UTC.
    Fixed(i32),
    Changing(TimeZone),
    /// What the name has meant in a zone, which has other abbreviations too: MSK is not the summer time of Moscow.
    Abbreviated(TimeZone),
}

impl Default for Zone {
    fn default() -> Self {
        Self { name: SmolStr::new_static("UTC"), rules: Rules::Fixed(0) }
    }
}

impl Zone {
    pub(crate) fn utc() -> &'static Self {
        static UTC: LazyLock<Zone> = LazyLock::new(Zone::default);
        &UTC
    }

    /// A zone as in SET TIME ZONE: hours east of UTC, an IANA name, or a POSIX rule.
    pub fn parse(text: &str) -> Result<Self> {
        let Some(hours) = text.parse::<f64>().ok().filter(|hours| hours.abs() < 168.0) else {
            return Self::named(text);
        };
        let east = (hours * 3600.0) as i32;
        let shown = format_smolstr!("{}", Offset(east));
        let name = format_smolstr!("<{shown}>{}{}", if east < 0 { '+' } else { '-' }, &shown[1..]);
        Ok(Self { name, rules: Rules::Fixed(east) })
    }

    /// A zone as in a literal or AT TIME ZONE: an abbreviation, an IANA name, or a POSIX rule.
    pub(crate) fn lookup(text: &str) -> Result<Self> {
        if let Some(minutes) = abbreviated_minutes(text) {
            return Ok(Self::fixed(minutes * 60));
        }
        match &*text.to_ascii_uppercase() {
            "MSK" => {
                let rules = TimeZoneDatabase::bundled().get("Europe/Moscow").expect("the database has Moscow");
                Ok(Self { name: "MSK".into(), rules: Rules::Abbreviated(rules) })
            }
            "SGT" => Self::named("Asia/Singapore"),
            _ => Self::named(text),
        }
    }

    pub(crate) fn fixed(seconds_east: i32) -> Self {
        Self { name: SmolStr::default(), rules: Rules::Fixed(seconds_east) }
    }

    /// The offset of a zone that never changes it.
    pub(crate) fn fixed_offset(&self) -> Option<i32> {
        if let Rules::Fixed(offset) = self.rules { Some(offset) } else { None }
    }

    fn named(text: &str) -> Result<Self> {
        if text.eq_ignore_ascii_case("UTC") {
            return Ok(Self::default());
        }
        let zone = if text.len() < 256 { Self::iana(text).or_else(|| Self::posix(text)) } else { None };
        zone.ok_or_else(|| {
            Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("time zone \"{text:.256}\" not recognized"))
                .with_hint("use a name such as 'UTC' or 'Europe/Paris'")
        })
    }

    fn iana(text: &str) -> Option<Self> {
        let rules = TimeZoneDatabase::bundled().get(text).ok()?;
        Some(Self { name: rules.iana_name()?.into(), rules: Rules::Changing(rules) })
    }

    /// POSIX counts hours to the west. Summer time without dates follows the United States.
    fn posix(text: &str) -> Option<Self> {
        let name = text.to_ascii_uppercase();
        let rules = posix_offset(&name).map(Rules::Fixed).or_else(|| {
            let dates = if name.contains(',') { "" } else { ",M3.2.0,M11.1.0" };
            TimeZone::posix(&format!("{name}{dates}")).ok().map(Rules::Changing)
        })?;
        Some(Self { name: name.into(), rules })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Seconds east of UTC.
    pub(crate) fn offset_at(&self, utc: i64) -> i32 {
        match &self.rules {
            Rules::Fixed(offset) => *offset,
            Rules::Changing(rules) => rules.to_offset(instant(utc)).seconds(),
            // The last meaning until then, or else the first one.
            Rules::Abbreviated(rules) => {
                let next_second = instant(utc.saturating_add(SECOND));
                let mut changes = rules.preceding(next_second).chain(rules.following(instant(utc)));
                let change = changes.find(|change| change.abbreviation() == self.name.as_str());
                change.expect("the zone has used its abbreviation").offset().seconds()
            }
        }
    }

    pub(crate) fn abbreviation_at(&self, utc: i64) -> SmolStr {
        match &self.rules {
            Rules::Fixed(_) => posix_abbreviation(&mut Scanner(&self.name)).into(),
            Rules::Changing(rules) => rules.to_offset_info(instant(utc)).abbreviation().into(),
            Rules::Abbreviated(_) => self.name.clone(),
        }
    }

    pub(crate) fn to_local(&self, utc: i64) -> i64 {
        utc.saturating_add(i64::from(self.offset_at(utc)) * SECOND)
    }

    /// A time that is skipped or repeated gets the later of its two readings, as in PostgreSQL.
    pub(crate) fn to_utc(&self, local: i64) -> i64 {
        let with = |offset| local.saturating_sub(i64::from(offset) * SECOND);
        let after = self.offset_at(local.saturating_add(DAY));
        with(self.offset_at(with(after)))
    }
}

fn instant(utc: i64) -> jiff::Timestamp {
    let nearest = if utc < 0 { jiff::Timestamp::MIN } else { jiff::Timestamp::MAX };
    jiff::Timestamp::from_second(utc.div_euclid(SECOND) - UNIX_EPOCH / SECOND).unwrap_or(nearest)
}

fn posix_abbreviation<'a>(text: &mut Scanner<'a>) -> &'a str {
    let Some((name, rest)) = text.0.strip_prefix('<').and_then(|rest| rest.split_once('>')) else { return text.word() };
    text.0 = rest;
    name
}

/// The seconds east of a rule without summer time. Unlike `jiff`, this takes any abbreviation, or none.
fn posix_offset(rule: &str) -> Option<i32> {
    let mut text = Scanner(rule);
    posix_abbreviation(&mut text);
    let sign = text.sign();
    let hours: i64 = text.digits().parse().ok()?;
    let [minutes, seconds] = [(); 2].map(|()| if text.eat(":") { number(text.digits()) } else { 0 });
    let is_valid = text.0.is_empty() && hours < 168 && minutes < 60 && seconds < 60;
    is_valid.then(|| (-sign * (hours * 3600 + minutes * 60 + seconds)) as i32)
}

fn abbreviated_minutes(name: &str) -> Option<i32> {
    Some(match lowercase(name, &mut [0; 4]) {
        b"hst" => -600,
        b"akst" => -540,
        b"pst" | b"akdt" => -480,
        b"mst" | b"pdt" => -420,
        b"cst" | b"mdt" => -360,
        b"est" | b"cdt" | b"cot" | b"pet" => -300,
        b"ast" | b"edt" => -240,
        b"nst" => -210,
        b"adt" | b"brt" | b"art" => -180,
        b"ndt" => -150,
        b"brst" => -120,
        b"z" | b"zulu" | b"ut" | b"utc" | b"uct" | b"gmt" | b"wet" => 0,
        b"cet" | b"met" | b"mez" | b"bst" | b"wat" => 60,
        b"eet" | b"cest" | b"mest" | b"mesz" | b"sast" | b"ist" => 120,
        b"eest" | b"eat" | b"idt" => 180,
        b"msd" => 240,
        b"pkt" => 300,
        b"npt" => 345,
        b"ict" => 420,
        b"awst" | b"hkt" | b"myt" | b"pht" => 480,
        b"jst" | b"kst" => 540,
        b"acst" => 570,
        b"aest" => 600,
        b"acdt" => 630,
        b"aedt" => 660,
        b"nzst" => 720,
        b"nzdt" => 780,
        _ => return None,
    })
}

/// Shows seconds east of UTC as `+02`, `+05:30` or `-04:56:02`.
pub(crate) struct Offset(pub i32);

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0.unsigned_abs();
        write!(f, "{}{:02}", if self.0 < 0 { '-' } else { '+' }, seconds / 3600)?;
        match (seconds / 60 % 60, seconds % 60) {
            (0, 0) => Ok(()),
            (minutes, 0) => write!(f, ":{minutes:02}"),
            (minutes, seconds) => write!(f, ":{minutes:02}:{seconds:02}"),
        }
    }
}
