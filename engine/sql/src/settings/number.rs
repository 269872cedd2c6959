//! Reads and shows the settings that are numbers.

use super::{Error, Number, Slot, Unit, invalid};

impl Slot<'_> {
    pub(super) fn get(self) -> u64 {
        match self {
            Self::Long(n) => *n,
            Self::Size(n) => *n as u64,
        }
    }

    pub(super) fn put(self, value: u64) {
        match self {
            Self::Long(n) => *n = value,
            Self::Size(n) => *n = usize::try_from(value).unwrap_or(usize::MAX),
        }
    }
}

impl Number {
    pub(super) fn parse(&self, name: &str, text: &str, most: u64) -> Result<u64, Error> {
        let (least, range) = self.range;
        let most = most.min(range);
        let text = text.trim();
        // These are valid only if the operator of the database has set no maximum.
        if self.unlimited && matches!(text, "0" | "-1") {
            return if most == u64::MAX {
                Ok(u64::MAX)
            } else {
                Err(invalid(name, text, &format!("a limit of at most {} is required", self.show(most))))
            };
        }
        let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
        let (digits, unit) = (&text[..end], text[end..].trim());
        let factor = match (self.unit, unit) {
            (Unit::None, "") | (Unit::Bytes, "B") | (Unit::Milliseconds, "" | "ms") => Some(1),
            (Unit::Bytes, "" | "kB" | "KB") => Some(1 << 10),
            (Unit::Bytes, "MB") => Some(1 << 20),
            (Unit::Bytes, "GB") => Some(1 << 30),
            (Unit::Bytes, "TB") => Some(1 << 40),
            (Unit::Milliseconds, "s") => Some(1_000),
            (Unit::Milliseconds, "min") => Some(60_000),
            (Unit::Milliseconds, "h") => Some(3_600_000),
            _ => None,
        };
        let n = digits.parse::<u64>().ok().zip(factor).and_then(|(n, factor)| n.checked_mul(factor));
        n.filter(|n| (least..=most).contains(n)).ok_or_else(|| {
            let units = match self.unit {
                Unit::None => "",
                Unit::Bytes => ", with B, kB, MB, GB or TB",
                Unit::Milliseconds => ", with ms, s, min or h",
            };
            let most = if most == u64::MAX { String::new() } else { format!(" to {}", self.show(most)) };
            invalid(name, text, &format!("it must be a number from {}{most}{units}", self.show(least)))
        })
    }

    pub(super) fn show(&self, n: u64) -> String {
        if self.unlimited && n == u64::MAX {
            return "0".to_string();
        }
        let units: &[(u64, &str)] = match self.unit {
            Unit::None => &[],
            Unit::Bytes => &[(1 << 40, "TB"), (1 << 30, "GB"), (1 << 20, "MB"), (1 << 10, "kB"), (1, "B")],
            Unit::Milliseconds => &[(3_600_000, "h"), (60_000, "min"), (1_000, "s"), (1, "ms")],
        };
        // The largest unit that divides the number.
        match units.iter().find(|(unit, _)| n > 0 && n.is_multiple_of(*unit)) {
            Some((unit, name)) => format!("{}{name}", n / unit),
            None => n.to_string(),
        }
    }
}
