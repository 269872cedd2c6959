//! The assertions and probes of a program, in the format of Antithesis's open SDKs.
//!
//! Outside of Antithesis, these libraries append lines of JSON to the file that a variable names. Each run sets that variable, and
//! reads the lines as they are written. A line with `"hit": false` only declares an assertion, so that a sweep can miss it.
//!
//! ```json
//! {"antithesis_assert": {"assert_type": "always", "message": "the balance is not negative", "condition": false}}
//! ```

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use sim_core::account::{Account, Item, ItemKind};

pub const VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
pub const FILE: &str = "/dev/assertions";

/// The SDKs also write lines about themselves, events of the program, and hints for a search. These have no meaning here.
#[derive(Deserialize)]
struct Line {
    antithesis_assert: Option<Statement>,
}

/// The SDKs write all fields. The defaults keep the lines of a shell script short.
#[derive(Deserialize)]
struct Statement {
    assert_type: Kind,
    message: String,
    condition: Option<bool>,
    hit: Option<bool>,
    /// If false, an `always` may never run, and a `reachability` must never run.
    must_hit: Option<bool>,
    location: Option<Location>,
    #[serde(default)]
    details: serde_json::Value,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Always,
    Sometimes,
    Reachability,
}

#[derive(Deserialize)]
struct Location {
    file: String,
    begin_line: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Broken {
    pub message: String,
    /// Like `src/bank.rs:12`.
    pub place: Option<String>,
    /// As JSON.
    pub details: Option<String>,
    pub is_unreachable: bool,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, how) = if self.is_unreachable { ("unreachable", "reached") } else { ("assertion", "broken") };
        write!(f, "the {what} {:?} is {how}", self.message)?;
        self.place.iter().try_for_each(|place| write!(f, " at {place}"))?;
        self.details.iter().try_for_each(|details| write!(f, ", with {details:.300}"))
    }
}

/// What a line means for the run.
#[derive(Debug, PartialEq)]
pub(crate) enum News {
    Nothing,
    Passed(String),
    Broken(Broken),
}

/// How often each `always` has held and each probe was passed, by their messages. The SDKs report only the first time in a process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assertions {
    always: BTreeMap<String, u64>,
    probes: BTreeMap<String, u64>,
}

impl Assertions {
    /// An error says what is wrong with the line.
    pub(crate) fn read(&mut self, line: &[u8]) -> Result<News, String> {
        let parsed: Line = serde_json::from_slice(line).map_err(|error| error.to_string())?;
        let Some(Statement { assert_type, message, condition, hit, must_hit, location, details }) =
            parsed.antithesis_assert
        else {
            return Ok(News::Nothing);
        };
        let (hit, must_hit) = (hit.unwrap_or(true), must_hit.unwrap_or(true));
        let holds = match assert_type {
            Kind::Reachability => must_hit,
            _ => hit && condition.ok_or("missing field `condition`")?,
        };
        let is_unreachable = matches!(assert_type, Kind::Reachability) && !must_hit;
        let is_probe = !is_unreachable && !matches!(assert_type, Kind::Always);
        if hit && !holds && !is_probe {
            let place = location.map(|it| format!("{}:{}", it.file, it.begin_line));
            let has_details = !details.is_null() && details.as_object().is_none_or(|fields| !fields.is_empty());
            let details = has_details.then(|| details.to_string());
            return Ok(News::Broken(Broken { message, place, details, is_unreachable }));
        }
        if hit || must_hit {
            let counts = if is_probe { &mut self.probes } else { &mut self.always };
            *counts.entry(message.clone()).or_default() += u64::from(hit && holds);
        }
        Ok(if is_probe && hit && holds { News::Passed(message) } else { News::Nothing })
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (own, other) in [(&mut self.always, &other.always), (&mut self.probes, &other.probes)] {
            for (message, count) in other {
                *own.entry(message.clone()).or_default() += count;
            }
        }
    }

    /// Adds them to an account, together with the probes that the user has asked for.
    pub fn count_in(&self, account: &mut Account, wanted: &[String]) {
        for (message, &count) in &self.always {
            let own = account.count(Item::new(ItemKind::Invariant, message));
            own.succeed(count);
            own.checked += count;
        }
        for (message, count) in self.probes.iter().chain(wanted.iter().map(|message| (message, &0))) {
            account.count(Item::new(ItemKind::Probe, message)).succeed(*count);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(assertions: &mut Assertions, kind: &str, fields: &str) -> Result<News, String> {
        let line = format!(r#"{{"antithesis_assert":{{"assert_type":"{kind}","message":"{kind}"{fields}}}}}"#);
        assertions.read(line.as_bytes())
    }

    #[test]
    fn only_a_false_always_and_a_reached_unreachable_break() {
        for (kind, fields, breaks) in [
            ("always", r#","condition":false"#, true),
            ("always", r#","condition":false,"must_hit":false"#, true),
            ("always", r#","condition":false,"hit":false"#, false),
            ("always", r#","condition":true"#, false),
            ("sometimes", r#","condition":false"#, false),
            ("reachability", r#","condition":true"#, false),
            ("reachability", r#","condition":false,"must_hit":false"#, true),
            ("reachability", r#","condition":false,"must_hit":false,"hit":false"#, false),
        ] {
            let news = read(&mut Assertions::default(), kind, fields).unwrap();
            assert_eq!(matches!(news, News::Broken(_)), breaks, "{kind}{fields}");
        }
        assert!(read(&mut Assertions::default(), "always", "").is_err());
    }

    #[test]
    fn a_declaration_is_missing_until_it_is_met() {
        let mut assertions = Assertions::default();
        let missing = |assertions: &Assertions| {
            let mut account = Account::default();
            assertions.count_in(&mut account, &[]);
            account.missing().len()
        };
        for kind in ["always", "sometimes", "reachability"] {
            read(&mut assertions, kind, r#","hit":false"#).unwrap();
            assert_eq!(missing(&assertions), 1, "{kind}");
            read(&mut assertions, kind, r#","condition":true"#).unwrap();
            assert_eq!(missing(&assertions), 0, "{kind}");
        }
    }
}
