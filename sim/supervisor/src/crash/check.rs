//! Runs the user's check on an image. It runs under the supervisor too, so it repeats, and its sleeps cost nothing.

use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::Stop;
use crate::recording::Boot;
use crate::run::{Data, Ending, Outcome, Run};
use crate::sandbox;
use crate::tree::Tree;

/// The exit codes of a check. Code 1 is none of them, because programs end with it for all kinds of errors.
const LOST: i32 = 10;
const CORRUPT: i32 = 11;

/// How many lines of its output a finding shows.
const LINES: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// An acknowledged write is missing
    Lost,
    /// The data is wrong
    Corrupt,
    /// The check fails in another way, or does not end
    DoesNotStart,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lost => "lost",
            Self::Corrupt => "corrupt",
            Self::DoesNotStart => "does-not-start",
        })
    }
}

pub struct Check<'a> {
    pub run: Run<'a>,
    pub data: &'a Path,
}

#[derive(Clone)]
pub(super) struct Failure {
    pub kind: Kind,
    /// The last line of the output, without its numbers.
    pub symptom: String,
    pub output: String,
}

/// Replaces each word that has a digit with `#`, and a list of such words too.
pub(super) fn without_numbers(line: &str) -> String {
    let mut text = String::new();
    for part in line.split_inclusive(|c: char| !c.is_alphanumeric()) {
        if part.contains(|c: char| c.is_ascii_digit()) {
            let list = text.trim_end_matches([' ', ',', '.', ':', '-']).strip_suffix('#').map(str::len);
            text.truncate(list.unwrap_or(text.len()));
            text.extend(["#", part.trim_start_matches(char::is_alphanumeric)]);
        } else {
            text.push_str(part);
        }
    }
    text
}

impl Failure {
    pub fn of(Outcome { ending, last_output, .. }: &Outcome) -> Option<Self> {
        let kind = match ending {
            Ending::Exited(0) => return None,
            Ending::Exited(LOST) => Kind::Lost,
            Ending::Exited(CORRUPT) | Ending::Broken(_) => Kind::Corrupt,
            _ => Kind::DoesNotStart,
        };
        // Rust ends each panic with the same hint.
        let says_something = |line: &&str| !line.trim().is_empty() && !line.contains("RUST_BACKTRACE");
        let (end, mut lines) = (ending.to_string(), last_output.lines().filter(says_something).collect::<Vec<_>>());
        if lines.is_empty() || !matches!(ending, Ending::Exited(_)) {
            lines.push(&end);
        }
        let symptom = without_numbers(lines[lines.len() - 1].trim());
        Some(Self { kind, symptom, output: lines[lines.len().saturating_sub(LINES)..].join("\n") })
    }

    pub fn is_like(&self, other: &Self) -> bool {
        (self.kind, &self.symptom) == (other.kind, &other.symptom)
    }
}

impl Check<'_> {
    pub(super) fn play(&self, boot: Boot, image: &Tree, lines: &[u8], is_recorded: bool) -> Result<Outcome, Stop> {
        let data = Data { path: self.data, contents: image, is_recorded, injection: None };
        let outcome = sandbox::play(&Run { boot, input: lines, data: Some(data), ..self.run })?;
        if outcome.ending.is_undecided() {
            return Err(Stop::GaveUp(format!("in the check, {}", outcome.ending)));
        }
        Ok(outcome)
    }

    /// `None` if the image passes.
    pub(super) fn judge(&self, boot: Boot, image: &Tree, lines: &[u8]) -> Result<Option<Failure>, Stop> {
        self.play(boot, image, lines, false).map(|outcome| Failure::of(&outcome))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_symptom_has_no_numbers() {
        let symptom = super::without_numbers("12:00:01.5 page 0x1f of log.7.old lacks the keys [3, 4, k5]");
        assert_eq!(symptom, "# page # of log.#.old lacks the keys [#]");
    }
}
