//! What a seed decides about twins.

use std::sync::LazyLock;

use serde::{Deserialize, Serialize};
use sim_core::machine::{Invalid, scaled};
use sim_core::odds::Fork;
use sim_hardware::draw::{Draw, below, chance};
use sim_harness::{Overrides, Source};
use sql_programs::grammar::Grammar;
use sql_programs::{Program, SESSIONS, SIZED_TEMPLATES, SizedProgram, Step};

use super::cancellation::Cancellation;
use super::costs;
use crate::Fault;

static GRAMMAR: LazyLock<Grammar> = LazyLock::new(|| Grammar::load(SIZED_TEMPLATES));

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Scenario {
    /// The twin that is not plain. It has neither operations nor trials.
    pub cluster: crate::Scenario,
    /// The member to which each session connects, counted from 0 and around.
    pub(super) gateways: [u8; SESSIONS],
    /// Whether the cluster is one node with little uncounted memory, whose [`costs`] are judged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_frugal: bool,
    pub(super) program: Vec<Line>,
}

/// A step of the program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Line {
    session: u8,
    text: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cancellation: Option<Cancellation>,
}

impl Line {
    pub fn step(&self) -> Step {
        Step { session: self.session.into(), text: self.text.clone() }
    }
}

fn lines(Program(steps): Program) -> Vec<Line> {
    steps.into_iter().map(|Step { session, text }| Line { session: session as u8, text, cancellation: None }).collect()
}

fn choose<T: Copy>(random: &mut impl Draw, choices: &[T]) -> T {
    choices[below(random, choices.len() as u64) as usize]
}

impl Scenario {
    pub(super) fn draw(source: &Source, overrides: &Overrides) -> Self {
        let random = &mut source.stream("twins", 0);
        let mut cluster = crate::Scenario::draw(source, overrides).without_work();
        // Most faults end a program, so there are few.
        cluster.steps.truncate(choose(random, &[0, 0, 0, 1, 1, 3]));
        cluster.nodes = choose(random, &[1, 1, 2, 3]);
        // A step takes few round trips, and its sessions wait for each other.
        cluster.latency_us = cluster.latency_us.min(2_000);
        let knobs = &mut cluster.environment.knobs;
        for (name, value, ppm) in [("locks.forced_reruns", 1, 400_000), ("locks.memory", 0, 150_000)] {
            if chance(random, ppm) {
                knobs.insert(name.into(), value);
            }
        }
        let gateway = below(random, 3) as u8;
        let gateways = if chance(random, 500_000) { [gateway; SESSIONS] } else { [0, 1, 2].map(|next| gateway + next) };
        let size = choose(random, &[None, None, None, None, None, None, None, None, Some(200), Some(200)]);
        let is_frugal = size.is_some() && chance(random, 100_000);
        let mut program = if let Some(size) = size {
            let rule = if is_frugal { "bulky" } else { "sized" };
            let (sized, drawn) = SizedProgram::draw(&GRAMMAR, rule, random.draw(), 0);
            let has_loop = drawn.expansions.iter().any(|expansion| expansion.rule == "size_rounds");
            let is_wide = drawn.expansions.iter().any(|expansion| expansion.rule == "width" && expansion.sql != "0");
            let size = match (is_frugal, has_loop) {
                (false, _) => size,
                (true, false) if is_wide => choose(random, &costs::SIZES).min(costs::MOST_WIDE_ROWS),
                (true, false) => choose(random, &costs::SIZES),
                (true, true) => costs::ROUNDS,
            };
            let mut work = lines(sized.work(size));
            let may_transfer = Fault::allowed(overrides).contains(&Fault::Transfer);
            for line in work.iter_mut().filter(|line| line.text != "BEGIN" && line.text != "ROLLBACK") {
                let after_ms = scaled(random, 100) as u16;
                let during_handover = may_transfer && chance(random, 300_000);
                line.cancellation = chance(random, 300_000).then_some(Cancellation { after_ms, during_handover });
            }
            [lines(sized.setup(size)), work].concat()
        } else {
            lines(Program::draw(&GRAMMAR, random.draw(), 0).0)
        };
        program.truncate(overrides.ops.unwrap_or(usize::MAX));
        if is_frugal {
            cluster = cluster.plain();
        }
        Self { cluster, gateways, is_frugal, program }
    }

    pub(super) fn forked(&self, fork: Fork) -> Self {
        Self { cluster: self.cluster.forked(fork), ..self.clone() }
    }

    pub(super) fn validate(&self) -> Result<(), Invalid> {
        let invalid = |field: &str, reason: &str| Err(Invalid { field: field.into(), reason: reason.into() });
        self.cluster
            .validate()
            .map_err(|Invalid { field, reason }| Invalid { field: format!("cluster.{field}"), reason })?;
        if self.cluster != self.cluster.clone().without_work() {
            return invalid(
                "cluster",
                "twins play only their program: remove the operations, the trials and the branch",
            );
        }
        if self.is_frugal && self.cluster != self.cluster.plain() {
            return invalid(
                "cluster",
                "a frugal cluster is one node with fixed settings: remove its options, or `is_frugal`",
            );
        }
        for (at, line) in self.program.iter().enumerate() {
            Invalid::unless_within(&format!("program[{at}].session"), line.session.into(), 0, SESSIONS as u64 - 1)?;
            if let Err(error) = line.step().action() {
                return invalid(&format!("program[{at}].text"), &error.to_string());
            }
        }
        Ok(())
    }

    pub(super) fn rows(&self) -> Vec<(String, String)> {
        let gateways = self.gateways.map(|gateway| format!("n{}", gateway % self.cluster.nodes + 1)).join(", ");
        let frugal = if self.is_frugal { "; its costs are judged" } else { "" };
        let program = ("program".into(), format!("{} steps, with sessions on {gateways}{frugal}", self.program.len()));
        [program].into_iter().chain(self.cluster.rows_of_cluster()).collect()
    }
}
