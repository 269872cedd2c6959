//! Counts what a search for programs has compared and tolerated, and keeps its mismatches.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::{Value, json};

use super::pair::{End, Mismatch, Run};
use super::rules;
use super::triage::{Finding, Triage};
use sql_programs::grammar::{Expansion, Grammar, statements};
use sql_programs::{Answer, Kind, PRELUDE, Program, letter};

/// The rules of `programs.txt` with these prefixes are features.
const DIMENSIONS: [&str; 4] = ["place_", "effect_", "change_", "actor_"];

/// Shrinking a mismatch takes as long as playing about 30 programs. So a search spends about as much time on each of the two.
const PROGRAMS_PER_EXAMPLE: u64 = 30;

/// A search is vacuous if a smaller percentage of its steps succeeds, or of its programs is played to the end.
const LEAST_PERCENT: u64 = 40;

const LISTED_PAIRS: usize = 5;

#[derive(Default)]
pub struct Summary {
    seed: u64,
    programs: u64,
    complete: u64,
    steps: u64,
    /// Of the steps, on PostgreSQL.
    succeeded: u64,
    waited: u64,
    tolerated: BTreeMap<&'static str, u64>,
    symptoms: BTreeMap<(Kind, Vec<String>), u64>,
    triage: Triage,
    pairs: usize,
    /// The pairs of features that no program has had in steps that succeeded.
    unmet: BTreeSet<[&'static str; 2]>,
}

fn pairs(features: &BTreeSet<&'static str>) -> impl Iterator<Item = [&'static str; 2]> {
    features.iter().flat_map(|&first| features.range(first..).skip(1).map(move |&second| [first, second]))
}

fn is_feature(rule: &str) -> bool {
    DIMENSIONS.iter().any(|dimension| rule.starts_with(dimension))
}

impl Summary {
    pub fn new(grammar: &Grammar, seed: u64) -> Self {
        let unmet: BTreeSet<_> = pairs(&grammar.rules().filter(|rule| is_feature(rule)).collect()).collect();
        let tolerated = rules::all().map(|rule| (rule.name, 0)).collect();
        Self { seed, tolerated, pairs: unmet.len(), unmet, ..Self::default() }
    }

    pub fn count(&mut self, number: u64, run: &Run, drawn: &[Expansion]) {
        let mut succeeded = Vec::new();
        for played in &run.steps {
            match &played.sides[1][played.step.session] {
                Answer::Replied(reply) if reply.error.is_none() => succeeded.push(&played.step.text),
                Answer::Waits => self.waited += 1,
                _ => {}
            }
        }
        self.programs += 1;
        self.steps += run.steps.len() as u64;
        self.succeeded += succeeded.len() as u64;
        for rule in &run.rules {
            *self.tolerated.entry(rule.name).or_default() += 1;
        }
        match &run.end {
            End::Complete => self.complete += 1,
            End::Tolerated => {}
            End::Mismatch(mismatch) => {
                *self.symptoms.entry(mismatch.symptom()).or_default() += 1;
                let program = Program(run.steps.iter().map(|played| played.step.clone()).collect());
                self.triage.add(Finding { number, program, mismatch: (**mismatch).clone() });
            }
        }
        let has_run = |sql: &String| sql.starts_with(['s', '\\']) || succeeded.iter().any(|step| step.contains(sql));
        let features =
            drawn.iter().filter(|drawn| is_feature(drawn.rule) && statements(&drawn.sql).iter().all(has_run));
        for pair in pairs(&features.map(|feature| feature.rule).collect()) {
            self.unmet.remove(&pair);
        }
    }

    pub fn take_next_example(&mut self) -> Option<Finding> {
        self.triage.take_next((self.programs / PROGRAMS_PER_EXAMPLE) as usize)
    }

    pub fn keep(&mut self, example: Finding) {
        self.triage.keep(example);
    }

    fn times(&self, mismatch: &Mismatch) -> u64 {
        self.symptoms[&mismatch.symptom()]
    }

    fn mismatches(&self) -> u64 {
        self.symptoms.values().sum()
    }

    pub fn exit_code(&self) -> u8 {
        let is_enough = |part, all| 100 * part >= LEAST_PERCENT * all;
        match self.mismatches() {
            0 if is_enough(self.succeeded, self.steps) && is_enough(self.complete, self.programs) => 0,
            0 => 5,
            _ => 1,
        }
    }

    pub fn json(&self) -> Value {
        let examples = self.triage.examples.iter().map(|Finding { number, program, mismatch }| {
            let Mismatch { kind, session, answers, lock } = mismatch;
            json!({
                "program": number, "kind": kind.to_string(), "count": self.times(mismatch), "script": program.to_string(),
                "session": letter(*session), "orrery": answers[0].to_string(), "postgres": answers[1].to_string(), "lock": lock,
            })
        });
        json!({
            "programs": self.programs,
            "complete": self.complete,
            "steps": self.steps,
            "succeeded_on_postgres": self.succeeded,
            "waited_on_postgres": self.waited,
            "tolerated": self.tolerated,
            "pairs": self.pairs,
            "unmet_pairs": self.unmet,
            "mismatches": self.mismatches(),
            "examples": examples.collect::<Vec<_>>(),
        })
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, programs, complete, steps, succeeded, waited, pairs, .. } = self;
        if !self.triage.examples.is_empty() {
            writeln!(f, "-- In psql, begin with these lines, and repeat the second one in each further session:")?;
            writeln!(f, "--   {PRELUDE};\n--   SET search_path = dp;\n")?;
        }
        for Finding { number, program, mismatch } in &self.triage.examples {
            let Mismatch { kind, session, answers: [orrery, postgres], lock } = mismatch;
            writeln!(
                f,
                "-- {kind}, {} times (--seed {seed} --programs {number}..{})",
                self.times(mismatch),
                number + 1
            )?;
            writeln!(
                f,
                "{program}--   {0}, Orrery:     {orrery} {lock}\n--   {0}, PostgreSQL: {postgres}\n",
                letter(*session)
            )?;
        }
        writeln!(f, "{programs} programs, of which {complete} were played to their end")?;
        writeln!(f, "{steps} steps, of which {succeeded} succeeded at once on PostgreSQL, and {waited} waited")?;
        write!(f, "{} of {pairs} pairs of features were in one program without an error", pairs - self.unmet.len())?;
        let unmet: Vec<_> = self.unmet.iter().take(LISTED_PAIRS).map(|pair| pair.join(" with ")).collect();
        writeln!(f, "{}{}", if unmet.is_empty() { "" } else { "; among the others: " }, unmet.join(", "))?;
        writeln!(f, "tolerated differences:")?;
        for (rule, count) in &self.tolerated {
            writeln!(f, "{count:>8}  {rule}")?;
        }
        write!(f, "{} mismatches with {} symptoms", self.mismatches(), self.symptoms.len())
    }
}
