//! The options of the command line that fix a part of a scenario. `F` lists the kinds of faults of a system.

use std::fmt;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use sim_core::command::{Choices, Flag};
use sim_core::hardware::draw::chance;
use sim_core::hardware::faults::{FaultName, Selection};
use sim_core::hardware::streams::stream;

pub(crate) trait FaultKind: ValueEnum + Copy + Eq + Send + Sync + 'static {
    fn shared_name(self) -> FaultName {
        name(self).parse().expect("each kind of fault has one of the shared names")
    }

    fn named() -> Vec<(Self, FaultName)> {
        Self::value_variants().iter().map(|kind| (*kind, kind.shared_name())).collect()
    }
}

impl<F: ValueEnum + Copy + Eq + Send + Sync + 'static> FaultKind for F {}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Overrides<F: FaultKind> {
    pub ops: Option<u16>,
    /// Empty for those that the adapter promises to survive.
    faults: Vec<F>,
    no_faults: bool,
}

impl<F: FaultKind> Overrides<F> {
    /// Only a name can ask for a fault beyond the `promised` ones.
    pub fn of(choices: &Choices, promised: &[F]) -> anyhow::Result<Self> {
        let selection = choices.faults()?.unwrap_or(Selection::Full);
        let faults = match selection {
            Selection::Full => Vec::new(),
            _ => selection.among_promised(&F::named(), |fault| promised.contains(&fault))?,
        };
        Ok(Self { ops: choices.count(Flag::Ops, 5_000)?, faults, no_faults: selection == Selection::None })
    }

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
