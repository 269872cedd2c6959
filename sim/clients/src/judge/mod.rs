//! Judges a history: chooses the checker that fits the promise, and gives all their answers one form.
//!
//! Each search has a budget of steps, and not of time, so a verdict does not depend on the machine.

mod account;
mod lines;
mod objects;
mod rules;
#[cfg(test)]
mod tests;
mod transactions;
mod workloads;

use std::sync::Arc;

use checkers::formats::{self, Format, ModelName, Pairs, ReadOptions, Reading};
use checkers::history::{HistoryError, Outcome};
use checkers::transactions::Level;
use checkers::workloads::{Anomaly, Options as Rules, Workload as Counted};
use scenarios::file::interleaving::Interleaving;
use scenarios::file::{ScenarioFile, quoted, suggest};
use serde::Serialize;
use sim_core::account::{Account, ItemKind, WRITES};

use self::lines::Lines;
pub use self::lines::Operation;
use crate::client::Client;
use crate::error::{Error, refuse};
use crate::history::Ruling;
use crate::options::{Promise, Workload};
use crate::workloads::BANK_TOTAL;

/// A history is vacuous if fewer writes were acknowledged before the final phase.
const MIN_WRITES: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judge {
    checker: Checker,
    left_out: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Checker {
    /// Without a model, the history decides.
    Linearizability(Option<ModelName>),
    Isolation(Level),
    Workload(Counted, Rules),
    Rules(Arc<ScenarioFile>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Judgement {
    pub verdict: Verdict,
    /// In the order of their first lines.
    pub operations: Vec<Operation>,
    pub checker: &'static str,
    /// How many observations could have shown a violation.
    pub comparisons: u64,
    /// What was counted beside the checker, such as the verdicts of stateright.
    pub other_checks: Vec<(&'static str, u64)>,
    /// What a pass does not tell, in one sentence each.
    pub left_out: Vec<String>,
    /// What the clients have exercised. The caller judges whether that is enough.
    pub account: Account,
    /// Whether the server could not tell its commits, so that the account may lack unchecked states.
    pub is_blind: bool,
    /// The statements of a scenario file. Their times count from the start of its client.
    #[serde(skip)]
    pub interleaving: Interleaving,
    /// The rows of `sim.told`, if the scripts of a scenario file have run to their end.
    #[serde(skip)]
    pub told: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Verdict {
    Pass,
    Violated(Symptom),
    /// Too little was acknowledged to test the promise.
    Vacuous(String),
    /// A search has used up its budget, or the history says too little.
    Undecided(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Symptom {
    pub checker: &'static str,
    /// A name that does not depend on the run, like `lost-write` or `G2-item`.
    pub kind: String,
    pub message: String,
    pub evidence: Vec<String>,
    /// Indexes into [`Judgement::operations`].
    pub operations: Vec<usize>,
    /// Of a scenario file: the ids of the transactions in [`Judgement::interleaving`] that these belong to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub transactions: Vec<u64>,
}

/// The verdict of a checker, and its comparisons.
type Checked = Result<(Verdict, u64), HistoryError>;

impl Judge {
    /// For a user's own program. `model` names a model or a workload of the crate `checkers`.
    pub fn new(promise: Promise, model: Option<&str>) -> Result<Self, Error> {
        let (object, workload) = (model.and_then(ModelName::named), model.and_then(Counted::named));
        let objects = ModelName::ALL.map(ModelName::name);
        let workloads: Vec<&str> = Counted::ALL.iter().map(|workload| workload.name()).collect();
        if let (Some(model), None, None) = (model, object, workload) {
            let suggestion = suggest(model, objects.into_iter().chain(workloads));
            return refuse("model", format!("there is no model {}: {suggestion}", quoted(model)));
        }
        let needs = |what: String| refuse("model", format!("the promise {promise} needs {what}"));
        let checker = match (promise, workload) {
            (Promise::Linearizable, _) if model.is_none() || object.is_some() => Checker::Linearizability(object),
            (Promise::Linearizable, _) => return needs(format!("one of the models {}", objects.join(", "))),
            (Promise::Isolation(level), _) if model.is_none() => Checker::Isolation(level),
            (Promise::Isolation(_), _) => return needs("transactions, which have no model: remove the key".to_owned()),
            (Promise::Durable, _) if model.is_none() || workload == Some(Counted::Set) => {
                Checker::Workload(Counted::Set, Rules::default())
            }
            (Promise::Durable, _) => return needs("the model set".to_owned()),
            (Promise::Invariants, Some(workload)) => Checker::Workload(workload, Rules::default()),
            (Promise::Invariants, None) => return needs(format!("one of the models {}", workloads.join(", "))),
        };
        Ok(Self::with(checker))
    }

    pub(crate) fn of(client: &Client) -> Result<Self, Error> {
        let (workload, promise) = (client.options.workload, client.promise);
        let instead =
            |others| refuse("promise", format!("the workload {workload} cannot test {promise}: promise {others}"));
        let mut rules = Rules::default();
        let mut judge = Self::with(match (workload, promise) {
            (Workload::Register, Promise::Linearizable) => Checker::Linearizability(Some(ModelName::CasRegister)),
            (Workload::Register, _) => return instead("linearizable"),
            (Workload::List, Promise::Isolation(level)) => Checker::Isolation(level),
            (Workload::List, _) => return instead("a level of isolation, such as strict-serializable"),
            (Workload::Bank, _) if promise == Promise::Invariants || promise.implies(Level::SnapshotIsolation) => {
                rules.total = Some(BANK_TOTAL);
                Checker::Workload(Counted::Bank, rules)
            }
            (Workload::Bank, _) => return instead("invariants, or at least snapshot-isolation"),
            (Workload::Set, Promise::Durable) => Checker::Workload(Counted::Set, rules),
            (Workload::Set, Promise::Linearizable) => {
                rules.forbid.push(Anomaly::StaleRead);
                Checker::Workload(Counted::Set, rules)
            }
            (Workload::Set, _) => return instead("durable or linearizable"),
            (Workload::Sql, Promise::Invariants) if let Some(file) = &client.scenario => {
                Checker::Rules(Arc::clone(file))
            }
            (Workload::Sql, _) => return instead("invariants, and choose the level with `isolation`"),
        });
        let keys = client.scenario.iter().flat_map(|file| file.simulated_keys());
        judge.left_out.extend(keys.filter_map(|key| match (client.has_own_server(), key) {
            // The account has the faults.
            (_, "[[fault]]") | (true, "duration" | "faults") => None,
            (false, _) => Some(format!("`{key}` of the SQL scenario: the file of the cluster decides")),
            (true, _) => Some(format!("`{key}` of the file: PostgreSQL is one node, and only its connections fail")),
        }));
        Ok(judge)
    }

    fn with(checker: Checker) -> Self {
        let left_out = match &checker {
            Checker::Isolation(level) if !level.implies(Level::StrongSnapshotIsolation) => {
                Some("stale reads: the level does not promise the order of real time")
            }
            Checker::Workload(Counted::Bank, _) => {
                Some("lost transfers and stale reads: they keep the total of a bank")
            }
            Checker::Workload(Counted::Set, rules) if rules.forbid.is_empty() => {
                Some("stale reads: the promise allows them")
            }
            Checker::Workload(Counted::Set, _) => Some("the order of concurrent additions: only stale reads are found"),
            _ => None,
        };
        Self { checker, left_out: left_out.into_iter().map(String::from).collect() }
    }

    /// Judges what the clients have printed, in the order of time.
    ///
    /// # Errors
    /// The first line that is malformed, or that does not fit the promise.
    pub fn check(&self, history: &[u8]) -> Result<Judgement, Error> {
        let mut lines = Lines::read(history)?;
        let mut other_checks = Vec::new();
        let mut left_out = self.left_out.clone();
        let interleaving = Interleaving::of(lines.operations.iter().filter_map(|it| it.statement.clone()));
        let account = if let Checker::Rules(file) = &self.checker {
            rules::mark_commits(&mut lines);
            account::of_file(file, &lines)
        } else {
            account::of_calls(&lines.operations)
        };
        let (verdict, comparisons) = match &self.checker {
            _ if lines.operations.is_empty() => (Verdict::Vacuous("the history has no operation".to_owned()), 0),
            Checker::Linearizability(model) => objects::check(read(history, None)?, *model, &lines, &mut other_checks)?,
            Checker::Isolation(level) => transactions::check(read(history, None)?, *level, &lines)?,
            Checker::Workload(workload, rules) => workloads::check(read(history, Some(*workload))?, rules, &lines)?,
            Checker::Rules(file) => {
                let verdict = rules::verdict(&lines, &interleaving);
                // The exit code of each worker is a rule too.
                let workers = file.workers().iter().map(|worker| u64::from(worker.count)).sum::<u64>();
                (verdict.clone(), account.checks() + workers + u64::from(matches!(verdict, Verdict::Violated(_))))
            }
        };
        let acknowledged = || lines.operations.iter().filter(|operation| operation.outcome == Outcome::Ok);
        if !acknowledged().any(|operation| operation.is_final && operation.observes) {
            left_out.push("lost writes that no later read contradicts: the history has no final read".to_owned());
        }
        let writes = acknowledged().filter(|operation| operation.writes && !operation.is_final).count();
        if account.items().any(|(item, _)| item.kind == ItemKind::Write) {
            other_checks.push((WRITES, writes as u64));
        }
        // The writes of a scenario file can be in a rare branch, so only a whole sweep needs one.
        let needs_writes = !matches!(self.checker, Checker::Rules(_));
        // Workers without invariants read nothing if each loses its first statement. Their exit codes have been judged all the same.
        let is_observed = acknowledged().any(|it| it.observes)
            || interleaving.statements().any(|it| it.origin.is_worker && it.is_lost());
        let verdict = match verdict {
            Verdict::Pass if needs_writes && writes < MIN_WRITES => too_few_writes(writes, &lines),
            Verdict::Pass if comparisons == 0 || !is_observed => {
                Verdict::Vacuous("nothing was read that could show a violation".to_owned())
            }
            verdict => verdict,
        };
        let is_blind = lines.rulings.iter().any(|ruling| matches!(ruling, Ruling::Blind));
        let told = lines
            .rulings
            .into_iter()
            .find_map(|ruling| if let Ruling::Told(rows) = ruling { Some(rows) } else { None });
        Ok(Judgement {
            interleaving,
            told,
            verdict,
            operations: lines.operations,
            checker: self.checker.name(),
            comparisons,
            other_checks,
            left_out,
            account,
            is_blind,
        })
    }
}

impl Checker {
    fn name(&self) -> &'static str {
        match self {
            Self::Linearizability(_) => objects::NAME,
            Self::Isolation(_) => transactions::NAME,
            Self::Workload(workload, _) => workload.name(),
            Self::Rules(_) => "invariants",
        }
    }
}

fn read(history: &[u8], workload: Option<Counted>) -> Result<Reading, HistoryError> {
    let mut options = ReadOptions::default();
    options.format = Some(Format::Jsonl);
    options.workload = workload;
    // Nothing is guessed: a read of null has found no value, and a key has a field of its own.
    options.strict_nil = true;
    options.pairs = Some(Pairs::Values);
    formats::read_with(history, options)
}

/// The error for a history of another kind than the promise needs.
fn misfit(reading: &Reading) -> HistoryError {
    let reason = match reading {
        Reading::Workload(history) => {
            format!("this is the workload {}: name it as the model, and promise invariants", history.workload())
        }
        Reading::Recorded(formats::Recorded::Transactions(_), _) => {
            "these are transactions: promise a level of isolation, such as strict-serializable".to_owned()
        }
        _ => "these are operations on single objects: promise linearizable".to_owned(),
    };
    HistoryError { line: 1, reason }
}

fn too_few_writes(count: usize, lines: &Lines) -> Verdict {
    let failure = lines.operations.iter().rfind(|operation| operation.outcome != Outcome::Ok);
    let hint = failure.map_or_else(String::new, |operation| format!("; the last failure: {}", operation.text));
    Verdict::Vacuous(format!("a test needs {MIN_WRITES} acknowledged writes, and this one has {count}{hint}"))
}
