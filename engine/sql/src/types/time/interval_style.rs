//! Writes intervals in the styles of the setting `intervalstyle`.

use super::Interval;
use super::calendar::{HOUR, MINUTE, SECOND};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum IntervalStyle {
    /// `1 year 2 mons 3 days 04:05:06`
    #[default]
    Postgres,
    /// `@ 1 year 2 mons 3 days 4 hours 5 mins 6 secs`
    PostgresVerbose,
    /// `+1-2 +3 +4:05:06`
    SqlStandard,
    /// `P1Y2M3DT4H5M6S`
    Iso8601,
}

impl IntervalStyle {
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "postgres" => Some(Self::Postgres),
            "postgres_verbose" => Some(Self::PostgresVerbose),
            "sql_standard" => Some(Self::SqlStandard),
            "iso_8601" => Some(Self::Iso8601),
            _ => None,
        }
    }
}

/// Years, months, days, hours, minutes and microseconds, each with its sign.
type Fields = [i64; 6];

impl Interval {
    pub(crate) fn text_in(self, style: IntervalStyle) -> String {
        let (months, micros) = (i64::from(self.months), self.micros);
        let fields =
            [months / 12, months % 12, self.days.into(), micros / HOUR, micros % HOUR / MINUTE, micros % MINUTE];
        match style {
            IntervalStyle::Postgres => self.to_string(),
            IntervalStyle::PostgresVerbose => verbose(fields),
            IntervalStyle::SqlStandard => standard(fields),
            IntervalStyle::Iso8601 => iso(fields),
        }
    }
}

/// Microseconds as seconds, without zeros at the end of the fraction.
fn seconds(micros: i64) -> String {
    let (sign, size) = (if micros < 0 { "-" } else { "" }, micros.abs());
    let text = format!("{sign}{}.{:06}", size / SECOND, size % SECOND);
    text.trim_end_matches('0').trim_end_matches('.').into()
}

/// The numbers of the fields, and an empty text for each that is 0.
fn amounts(fields: Fields) -> [String; 6] {
    std::array::from_fn(|at| match fields[at] {
        0 => String::new(),
        micros if at == fields.len() - 1 => seconds(micros),
        count => count.to_string(),
    })
}

fn iso(fields: Fields) -> String {
    let mut parts = amounts(fields);
    for (part, letter) in parts.iter_mut().zip("YMDHMS".chars()).filter(|(part, _)| !part.is_empty()) {
        part.push(letter);
    }
    match (parts[..3].concat(), parts[3..].concat()) {
        (date, time) if !time.is_empty() => format!("P{date}T{time}"),
        (date, _) if !date.is_empty() => format!("P{date}"),
        _ => "PT0S".into(),
    }
}

/// If the first field is negative, all signs turn, and `ago` follows.
fn verbose(fields: Fields) -> String {
    let Some(sign) = fields.iter().map(|field| field.signum()).find(|sign| *sign != 0) else { return "@ 0".into() };
    let units = ["year", "mon", "day", "hour", "min", "sec"];
    let mut words = vec!["@".to_string()];
    for (amount, unit) in amounts(fields.map(|field| field * sign)).iter().zip(units) {
        let is_one = amount == "1" || amount == "-1" && unit == "sec";
        if !amount.is_empty() {
            words.push(format!("{amount} {unit}{}", if is_one { "" } else { "s" }));
        }
    }
    words.extend((sign < 0).then(|| "ago".into()));
    words.join(" ")
}

/// The standard has one sign, and either years and months, or days and a time. Other intervals get three signed parts.
fn standard(fields: Fields) -> String {
    let is_negative = |part: &[i64]| part.iter().any(|field| *field < 0);
    let [years, months, days, hours, minutes, micros] = fields.map(i64::abs);
    let clock = format!("{hours}:{minutes:02}:{}{}", if micros < 10 * SECOND { "0" } else { "" }, seconds(micros));
    let (has_months, has_rest) = (fields[..2] != [0; 2], fields[2..] != [0; 4]);
    let has_both_signs = is_negative(&fields) && fields.iter().any(|field| *field > 0);
    if has_both_signs || has_months && has_rest {
        let [a, b, c] =
            [&fields[..2], &fields[2..3], &fields[3..]].map(|part| if is_negative(part) { '-' } else { '+' });
        return format!("{a}{years}-{months} {b}{days} {c}{clock}");
    }
    let sign = if is_negative(&fields) { "-" } else { "" };
    match (has_months, has_rest) {
        (true, _) => format!("{sign}{years}-{months}"),
        (_, true) if days != 0 => format!("{sign}{days} {clock}"),
        (_, true) => format!("{sign}{clock}"),
        _ => "0".into(),
    }
}
