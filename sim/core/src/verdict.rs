//! Verdicts: how a run ended, as one line and as an exit code.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::program;

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "verdict", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Verdict {
    /// All checkers have run and found nothing wrong.
    Pass,
    /// The database did something that it must never do.
    Safety(Finding),
    /// The cluster did not recover in time after the faults had stopped.
    Liveness(Finding),
    /// Two runs of the same scenario differed.
    Determinism(Finding),
    /// The run tested nothing.
    Vacuous(Finding),
    /// A checker exceeded its budget.
    GaveUp(Finding),
    /// The engine or the simulator panicked.
    Panic(Finding),
    /// The user's transactions broke one of the user's own rules. That is no bug of the database.
    Rule(Finding),
}

/// What a run, or a set of runs, says about the code under test. No command may count the third as one of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Conclusion {
    #[serde(rename = "pass")]
    Held,
    #[serde(rename = "fail")]
    Broken,
    /// It was vacuous, or a checker gave up.
    #[serde(rename = "cannot-tell")]
    NotTested,
}

/// The exit code of a run or a sweep that has tested too little.
pub const VACUOUS: u8 = 5;

/// The exit code of many runs. `has_gaps` says that something was not tested, whatever their verdicts are.
///
/// It is the code on which all that have not passed agree. Otherwise it is 1, but only if something is broken.
pub fn exit_code_of<'a>(verdicts: impl Iterator<Item = &'a Verdict> + Clone, has_gaps: bool) -> u8 {
    let codes = verdicts.clone().map(Verdict::exit_code).filter(|code| *code > 0).chain(has_gaps.then_some(VACUOUS));
    let (least, greatest) = (codes.clone().min(), codes.max());
    if least != greatest && verdicts.into_iter().any(Verdict::is_broken) { 1 } else { least.unwrap_or(0) }
}

/// What was found, and where.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Finding {
    /// The checker or the phase that found it.
    pub checker: String,
    /// The anomaly, as a stable name.
    pub anomaly: String,
    /// A description in one sentence.
    pub message: String,
    /// Lines of text that show what happened.
    pub evidence: Vec<String>,
    /// How many events had happened when it was found.
    pub event: u64,
    /// The virtual time when it was found, in microseconds.
    pub time_us: u64,
    /// The node that it was found on, if it concerns a single one.
    pub node: Option<u8>,
    /// The ids of the operations that the message and the evidence are about, in ascending order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub operations: Vec<u64>,
}

impl Finding {
    /// An empty finding, for a run that passed.
    pub fn nothing() -> Self {
        Self {
            checker: String::new(),
            anomaly: String::new(),
            message: String::new(),
            evidence: Vec::new(),
            event: 0,
            time_us: 0,
            node: None,
            operations: Vec::new(),
        }
    }
}

/// A file of the standard library is like `/rustc/COMMIT/library/core/src/time.rs`. A new compiler must not make a failure new.
pub(crate) fn without_compiler(file: &str) -> &str {
    file.strip_prefix("/rustc/").and_then(|rest| rest.split_once('/')).map_or(file, |(_, rest)| rest)
}

impl Verdict {
    pub fn is_pass(&self) -> bool {
        matches!(self, Self::Pass)
    }

    pub fn conclusion(&self) -> Conclusion {
        match self {
            Self::Pass => Conclusion::Held,
            Self::Vacuous(_) | Self::GaveUp(_) => Conclusion::NotTested,
            Self::Safety(_) | Self::Liveness(_) | Self::Determinism(_) | Self::Panic(_) | Self::Rule(_) => {
                Conclusion::Broken
            }
        }
    }

    pub fn is_broken(&self) -> bool {
        self.conclusion() == Conclusion::Broken
    }

    /// The exit code of the process. 2 is missing here, because it means wrong usage.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Pass => 0,
            Self::Safety(_) | Self::Rule(_) => 1,
            Self::Liveness(_) => 3,
            Self::Determinism(_) => 4,
            Self::Vacuous(_) => VACUOUS,
            Self::GaveUp(_) => 6,
            Self::Panic(_) => 7,
        }
    }

    /// The name of the kind of verdict.
    pub fn class(&self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Safety(_) => "safety",
            Self::Liveness(_) => "liveness",
            Self::Determinism(_) => "determinism",
            Self::Vacuous(_) => "vacuous",
            Self::GaveUp(_) => "gave-up",
            Self::Panic(_) => "panic",
            Self::Rule(_) => "rule",
        }
    }

    /// `None` for a pass.
    pub fn finding(&self) -> Option<&Finding> {
        match self {
            Self::Pass => None,
            Self::Safety(finding)
            | Self::Liveness(finding)
            | Self::Determinism(finding)
            | Self::Vacuous(finding)
            | Self::GaveUp(finding)
            | Self::Panic(finding)
            | Self::Rule(finding) => Some(finding),
        }
    }

    /// A name for failures that probably have the same cause: the class, the checker and the anomaly, and the source
    /// file of a panic.
    pub fn signature(&self) -> String {
        match self {
            Self::Pass => "pass".to_string(),
            Self::Panic(Finding { checker, anomaly, message, .. }) => {
                // The message begins like "panicked at engine/raft/src/core.rs:12:5:". The line is left out, because it
                // changes with every edit of the file.
                let place = message.strip_prefix("panicked at ").and_then(|rest| rest.split(':').next());
                format!("{}/{checker}/{anomaly}@{}", self.class(), place.map_or("unknown", without_compiler))
            }
            Self::Safety(found)
            | Self::Liveness(found)
            | Self::Determinism(found)
            | Self::Vacuous(found)
            | Self::GaveUp(found)
            | Self::Rule(found) => format!("{}/{}/{}", self.class(), found.checker, found.anomaly),
        }
    }

    /// The verdict of a run of this program, as one line.
    pub fn line(&self, seed: u64) -> String {
        self.line_at(seed, program::this().revision)
    }

    /// The verdict of a run of this `revision`, as one line.
    pub fn line_at(&self, seed: u64, revision: &str) -> String {
        let Some(finding) = self.finding() else { return format!("PASS seed={seed} rev={revision}") };
        let Finding { event, time_us, node, .. } = finding;
        let node = node.map(|node| format!(" node={node}")).unwrap_or_default();
        let (seconds, micros) = (time_us / 1_000_000, time_us % 1_000_000);
        let signature = self.signature();
        format!("FAIL {signature} seed={seed} rev={revision} event={event} t={seconds}.{micros:06}s{node}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding() -> Finding {
        Finding {
            checker: "snapshot-isolation".into(),
            anomaly: "lost-update".into(),
            message: "two transactions updated one version".into(),
            evidence: vec!["T1".into()],
            event: 18_204,
            time_us: 41_207_000,
            node: Some(2),
            operations: vec![1],
        }
    }

    #[test]
    fn a_line_says_what_and_where() {
        let line = Verdict::Safety(finding()).line(7291);
        assert_eq!(
            line,
            "FAIL safety/snapshot-isolation/lost-update seed=7291 rev=unknown event=18204 t=41.207000s node=2"
        );
        assert_eq!(Verdict::Pass.line(1), "PASS seed=1 rev=unknown");
    }

    #[test]
    fn exit_codes_differ() {
        let all = [
            Verdict::Pass,
            Verdict::Safety(finding()),
            Verdict::Liveness(finding()),
            Verdict::Determinism(finding()),
            Verdict::Vacuous(finding()),
            Verdict::GaveUp(finding()),
            Verdict::Panic(finding()),
        ];
        let codes: Vec<u8> = all.iter().map(Verdict::exit_code).collect();
        assert_eq!(codes, [0, 1, 3, 4, 5, 6, 7]);
        assert_eq!([0..1, 2..3, 3..5, 4..6, 5..6].map(|some| exit_code_of(all[some].iter(), false)), [0, 3, 1, 5, 6]);
    }
}
