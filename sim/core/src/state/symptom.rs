//! Says which failures probably have one cause.
//!
//! The [signature](Verdict::signature) of a verdict is too fine for wrong data: the workload, and not the bug, decides which checker
//! sees it, and as which anomaly. It is too coarse for panics, of which it has only the file. So a panic is also known by the first
//! words of its message and by its line. A [group](super::group) follows that line when the source changes.

use serde::{Deserialize, Serialize};

use crate::verdict::{Finding, Verdict, without_compiler};
use crate::worker;

const WRONG_ANSWER: &str = "safety/wrong-answer";
const UNEXPECTED_ERROR: &str = "safety/unexpected-error";

/// The checkers that judge what clients have read.
const HISTORY_CHECKERS: [&str; 14] = [
    "aborted-reads",
    "answers",
    "append",
    "bank",
    "isolation",
    "linearizability",
    "lists",
    "queue",
    "rules",
    "schemas",
    "snapshot",
    "sql",
    "tables",
    "timestamps",
];

/// A line with one of these words says why a program has ended.
const ALARMS: [&str; 3] = ["panic", "fatal", "assert"];

const MOST_WORDS: usize = 8;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Symptom {
    /// Like `safety/raft/log-matching`, or `panic/src/log.rs`.
    pub kind: String,
    /// The start of a crash's message, without its data.
    pub words: String,
    /// The line of a panic.
    pub line: Option<u32>,
}

impl Symptom {
    /// `None` for a pass.
    pub fn of(outcome: &Verdict) -> Option<Self> {
        let Finding { checker, anomaly, message, evidence, .. } = outcome.finding()?;
        let kind = match outcome {
            Verdict::Safety(_) if HISTORY_CHECKERS.contains(&checker.as_str()) => WRONG_ANSWER.into(),
            // The anomaly is the code of an unexpected error, which depends on the statement that has met the bug.
            Verdict::Safety(_) if checker == "errors" => UNEXPECTED_ERROR.into(),
            _ => format!("{}/{checker}/{anomaly}", outcome.class()),
        };
        // What a worker has printed may be of earlier universes.
        let has_own_words = match outcome {
            Verdict::Panic(_) => !worker::was_lost(outcome),
            Verdict::Safety(_) => checker == "exec",
            _ => false,
        };
        if !has_own_words {
            return Some(Self { kind, words: String::new(), line: None });
        }
        // A program prints the message of its panic in the line after the place.
        let with_next = |(place, line): (usize, &String)| match evidence.get(place + 1) {
            Some(next) if line.ends_with(':') => format!("{line} {next}"),
            _ => line.clone(),
        };
        let panic = Self::of_panic(message)
            .or_else(|| evidence.iter().enumerate().map(with_next).find_map(|text| Self::of_panic(&text)));
        Some(panic.unwrap_or_else(|| {
            let alarm = evidence.iter().find_map(|line| {
                let lower = line.to_ascii_lowercase();
                ALARMS.iter().filter_map(|alarm| lower.find(alarm)).min().map(|start| &line[start..])
            });
            Self { kind, words: words(alarm.unwrap_or(evidence.last().unwrap_or(message))), line: None }
        }))
    }

    /// Reads what Rust prints, like `panicked at src/log.rs:12:5: no entry 7`.
    fn of_panic(text: &str) -> Option<Self> {
        let mut parts = text.split_once("panicked at ")?.1.splitn(4, ':');
        let (file, line) = (without_compiler(parts.next()?), parts.next()?.parse().ok()?);
        // The path of a dependency begins with folders of the machine that has built it.
        let start = file.rmatch_indices('/').nth(2).filter(|_| file.starts_with('/')).map_or(0, |(slash, _)| slash + 1);
        Some(Self {
            kind: format!("panic/{}", &file[start..]),
            words: words(parts.nth(1).unwrap_or_default()),
            line: Some(line),
        })
    }

    /// Whether many bugs have this symptom. Then its groups are told apart, and excused, by their signatures.
    pub fn is_broad(&self) -> bool {
        [WRONG_ANSWER, UNEXPECTED_ERROR].contains(&self.kind.as_str())
    }

    pub fn name(&self) -> String {
        if self.words.is_empty() { self.kind.clone() } else { format!("{}: {}", self.kind, self.words) }
    }

    /// Whether two failures of one build belong together. One line can panic with many messages.
    pub fn is_same(&self, other: &Self) -> bool {
        self.kind == other.kind && self.line == other.line && (self.line.is_some() || self.words == other.words)
    }

    /// Whether two failures of different builds may belong together.
    pub fn is_like(&self, other: &Self) -> bool {
        self.kind == other.kind && self.words == other.words
    }
}

/// Leaves out what differs from seed to seed: numbers, paths, quoted words, and all after a string or a structure begins.
fn words(message: &str) -> String {
    let message = message.replace("assertion `left == right` failed", "assertion failed");
    let end = ["\"", "{", " [", " left: "].iter().filter_map(|data| message.find(data)).min().unwrap_or(message.len());
    let is_data = |word: &str| {
        word.starts_with('\'')
            || word.contains(|sign: char| sign.is_numeric() || sign.is_control() || "/#".contains(sign))
    };
    let words: Vec<&str> = message[..end].split_whitespace().filter(|word| !is_data(word)).take(MOST_WORDS).collect();
    words.join(" ").trim_end_matches([':', ',']).chars().take(100).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(class: fn(Finding) -> Verdict, checker: &str, message: &str, evidence: &[&str]) -> String {
        let evidence = evidence.iter().map(ToString::to_string).collect();
        let finding = Finding {
            checker: checker.into(),
            anomaly: "x".into(),
            message: message.into(),
            evidence,
            ..Finding::nothing()
        };
        Symptom::of(&class(finding)).unwrap().name()
    }

    #[test]
    fn a_name_has_nothing_of_the_seed_the_workload_or_the_machine() {
        let panic = |message| name(Verdict::Panic, "engine", message, &[]);
        assert_eq!(
            panic("panicked at a/b/src/log.rs:12:5: n3 lacks entry 7: [1, 2]"),
            "panic/a/b/src/log.rs: lacks entry"
        );
        assert_eq!(panic("panicked at /home/me/redb/src/db.rs:1:1: no key \"k\""), "panic/redb/src/db.rs: no key");
        assert_eq!(panic("panicked at /rustc/5980/library/core/src/time.rs:1:1:"), "panic/library/core/src/time.rs");
        assert_eq!(name(Verdict::Safety, "bank", "", &[]), name(Verdict::Safety, "append", "", &[]));
        let printed = ["thread 'main' panicked at src/log.rs:9:5:", "the log has a gap", "note: run with"];
        assert_eq!(name(Verdict::Safety, "exec", "", &printed), "panic/src/log.rs: the log has a gap");
        assert_eq!(name(Verdict::Safety, "raft", "term 3", &[]), "safety/raft/x");
        assert_eq!(name(Verdict::Safety, "exec", "", &["hello", "KeyError: 'k'"]), "safety/exec/x: KeyError");
        assert_eq!(
            name(Verdict::Panic, "server", "", &["Mon n1 PANIC: bad page 7", "exit"]),
            "panic/server/x: PANIC: bad page"
        );
    }
}
