//! The options of the command line that fix a part of a scenario. `F` lists the kinds of faults of a system.

use std::fmt;

use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};
use sim_core::hardware::draw::chance;
use sim_core::hardware::streams::stream;

pub(crate) trait FaultKind: ValueEnum + Copy + Send + Sync + 'static {}

impl<F: ValueEnum + Copy + Send + Sync + 'static> FaultKind for F {}

#[derive(Args, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Overrides<F: FaultKind> {
    /// Number of operations [default: the seed decides]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=5_000))]
    pub ops: Option<u16>,
    /// The faults that can happen, separated by commas [default: the constant FAULTS of the adapter]
    #[arg(long, value_enum, value_delimiter = ',')]
    faults: Vec<F>,
    /// Let no fault happen
    #[arg(long, conflicts_with = "faults")]
    no_faults: bool,
}

impl<F: FaultKind> Overrides<F> {
    /// The kinds of faults that can happen. `promised` are those that the adapter names.
    pub fn allowed<'a>(&'a self, promised: &'a [F]) -> &'a [F] {
        if self.no_faults || !self.faults.is_empty() { &self.faults } else { promised }
    }

    /// The kinds of faults of one seed. It turns some off, so that the others can act for longer.
    pub fn draw_faults(&self, seed: u64, promised: &[F]) -> Vec<F> {
        let allowed = self.allowed(promised);
        let is_on = |kind: &F| chance(&mut stream(seed, &name(*kind), 0), 600_000);
        let drawn: Vec<F> = allowed.iter().copied().filter(is_on).collect();
        if drawn.is_empty() { allowed.to_vec() } else { drawn }
    }
}

fn name(kind: impl FaultKind) -> String {
    kind.to_possible_value().expect("no kind of fault is hidden").get_name().to_string()
}

impl<F: FaultKind> Default for Overrides<F> {
    fn default() -> Self {
        Self { ops: None, faults: Vec::new(), no_faults: false }
    }
}

impl<F: FaultKind> fmt::Display for Overrides<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(ops) = self.ops {
            write!(f, " --ops {ops}")?;
        }
        if !self.faults.is_empty() {
            write!(f, " --faults {}", self.faults.iter().copied().map(name).collect::<Vec<_>>().join(","))?;
        }
        f.write_str(if self.no_faults { " --no-faults" } else { "" })
    }
}
