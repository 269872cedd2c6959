//! Describes what the snapshots and commit positions that a database reports say about a level.

use serde::Serialize;

use super::{About, Answer, Report};
use crate::Verdict;
use crate::budget::OUT_OF_TIME;
use crate::history::{History, Names, Transaction};
use crate::transactions::Level;
use crate::versions::{self, Options};

/// Each level of snapshot isolation, and the serializable level whose snapshots are as recent.
const SERIAL: [(Level, Level); 3] = [
    (Level::SnapshotIsolation, Level::Serializable),
    (Level::StrongSessionSnapshotIsolation, Level::StrongSessionSerializable),
    (Level::StrongSnapshotIsolation, Level::StrictSerializable),
];

/// The verdict on one level, if commits are in the order that the database has reported.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PositionsReport {
    pub(crate) level: Level,
    /// Whether the order of commits that the positions claim explains all observations.
    pub(crate) verdict: Answer,
    /// The name of the contradiction, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) anomaly: Option<String>,
    /// The contradiction or the reason why the level is undecided, in one sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message: Option<String>,
    /// The observations that contradict each other.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) evidence: Vec<String>,
}

impl PositionsReport {
    /// `names` are the original names of the history.
    pub(crate) fn new(level: Level, verdict: &Verdict, names: &Names) -> Self {
        let nothing = Self { level, verdict: Answer::Holds, anomaly: None, message: None, evidence: Vec::new() };
        match verdict {
            Verdict::Pass { .. } => nothing,
            Verdict::GaveUp { reason, .. } => {
                Self { verdict: Answer::Unknown, message: Some(named(reason, names)), ..nothing }
            }
            Verdict::Fail(violation) => Self {
                verdict: Answer::Violated,
                anomaly: Some(violation.anomaly.clone()),
                message: Some(named(&violation.message, names)),
                evidence: violation.evidence.iter().map(|line| named(line, names)).collect(),
                ..nothing
            },
        }
    }

    /// Judges the positions of a history. The result is empty if the database reports none, and an error if some are
    /// missing.
    ///
    /// Without `asked`, the levels of snapshot isolation are judged. A database may provide a serializable level in
    /// another order than that of its commit positions, so these levels must be requested. But a database whose commits
    /// are a serial order may let blind writers of a key overlap, which snapshot isolation forbids. If that explains all
    /// observations, the serializable level is reported instead.
    pub fn of(history: &History, asked: &[Level]) -> Result<Vec<Self>, String> {
        let mut reports = Self::out_of_time(history, asked);
        for report in &mut reports {
            *report = Self::judge(history, report.level, asked.is_empty(), &mut || false)?;
        }
        Ok(reports)
    }

    /// The reports of [`of`](Self::of) if the time is up before any level is judged.
    pub(crate) fn out_of_time(history: &History, asked: &[Level]) -> Vec<Self> {
        let reports = |one: &Transaction| one.snapshot.is_some() || one.commit.is_some();
        if history.is_vacuous() || !history.transactions.iter().any(reports) {
            return Vec::new();
        }
        let snapshots = SERIAL.map(|(snapshot, _)| snapshot);
        let levels = match asked {
            [] if history.timed => &snapshots[..],
            [] => &snapshots[..2],
            asked => asked,
        };
        let verdict = Verdict::GaveUp { reason: OUT_OF_TIME.to_owned(), comparisons: 0 };
        let levels = levels.iter().filter(|level| Options::of(**level).is_some());
        levels.map(|level| Self::new(*level, &verdict, &history.names)).collect()
    }

    /// Judges one level that positions can decide. With `or_serial`, a serial order of commits is accepted as well.
    pub(crate) fn judge(
        history: &History,
        level: Level,
        or_serial: bool,
        stop: &mut dyn FnMut() -> bool,
    ) -> Result<Self, String> {
        let mut check = |level| {
            let options = Options::of(level).expect("positions can decide the level");
            versions::check_until(&history.transactions, options, stop)
        };
        let verdict = check(level);
        if let Some(violation) = verdict.violation() {
            // A missing position says nothing about the database's correctness.
            if violation.anomaly.ends_with("-missing") {
                return Err(violation.message.clone());
            }
            // A serial order excuses nothing but the overlap of two writers.
            if or_serial
                && violation.anomaly == "lost-update"
                && let Some(&(_, serial)) = SERIAL.iter().find(|(snapshot, _)| *snapshot == level)
            {
                let verdict = check(serial);
                if verdict.violation().is_none() {
                    return Ok(Self::new(serial, &verdict, &history.names));
                }
            }
        }
        Ok(Self::new(level, &verdict, &history.names))
    }

    pub(super) fn line(&self) -> String {
        let why = self.anomaly.as_ref().or(self.message.as_ref()).map_or("", String::as_str);
        format!("{:<8}  {:<34}  {why}", self.verdict.word(), self.level.name()).trim_end().to_owned()
    }

    pub(crate) fn evidence_lines(&self) -> Vec<String> {
        let what = match (&self.anomaly, &self.message) {
            (Some(anomaly), Some(message)) => Some(format!("{anomaly}: {message}")),
            (None, Some(message)) => Some(message.clone()),
            (_, None) => None,
        };
        what.into_iter().chain(self.evidence.iter().map(|line| format!("  {line}"))).collect()
    }
}

impl Report {
    /// Adds the verdicts of the positions. A verdict worse than that of the levels becomes the overall one.
    pub fn add_positions(&mut self, positions: Result<Vec<PositionsReport>, String>) {
        let About::Transactions(about) = &mut self.about else { return };
        match positions {
            Ok(positions) => {
                let worst = positions.iter().map(|one| one.verdict).max().unwrap_or(Answer::Holds);
                if worst > self.verdict {
                    self.verdict = worst;
                    self.summary += match worst {
                        Answer::Violated => ", but the reported positions contradict what was seen",
                        Answer::Unknown | Answer::Vacuous | Answer::Holds => {
                            ", but the reported positions are undecided"
                        }
                    };
                }
                about.positions = positions;
            }
            Err(reason) => about.positions_skipped = Some(reason),
        }
    }
}

/// Replaces numbers that stand for names by these names. Such numbers lie in ranges that no ordinary number is in, so
/// the text alone tells them apart.
fn named(text: &str, names: &Names) -> String {
    if names.clients.is_empty() && names.keys.is_empty() && names.values.is_empty() {
        return text.to_owned();
    }
    let mut told = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find(|sign: char| sign.is_ascii_digit()) {
        let minus = rest[..start].ends_with('-');
        let begin = start - usize::from(minus);
        let end = rest[start..].find(|sign: char| !sign.is_ascii_digit()).map_or(rest.len(), |length| start + length);
        told += &rest[..begin];
        let number = &rest[begin..end];
        // Values with names have negative numbers, clients and keys have positive ones.
        let name = if minus {
            number.parse().ok().and_then(|value: i64| names.values.get(&value))
        } else {
            let of = if told.ends_with("client ") { &names.clients } else { &names.keys };
            number.parse().ok().and_then(|key: u64| of.get(&key))
        };
        told += name.map_or(number, String::as_str);
        rest = &rest[end..];
    }
    told + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_called_by_their_names() {
        let names = Names {
            clients: [(1 << 62, "alice".to_owned())].into(),
            keys: [(1 << 62, "x".to_owned())].into(),
            values: [(i64::MIN, "\"v\"".to_owned())].into(),
        };
        let text = "T7 of client 4611686018427387904 read -9223372036854775808 in row 4611686018427387904, not -5";
        assert_eq!(named(text, &names), "T7 of client alice read \"v\" in row x, not -5");
        assert_eq!(named("", &names), "");
        assert_eq!(named("12", &names), "12");
    }
}
