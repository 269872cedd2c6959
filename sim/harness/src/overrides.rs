//! What the command line can fix in the scenario of a system, instead of its seed: the number of operations, the faults, and a directed test.

use std::fmt;
use std::str::FromStr;

use anyhow::ensure;
use commands::files;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::command::{Choices, Flag};
use sim_core::directed::{Ability, Test};
use sim_core::file::table::{self, Table};
use sim_core::machine::{Class, Plan, expected_counts};
use sim_core::{System, program};
use sim_hardware::draw::{below, chance};
use sim_hardware::faults::{self, FaultName, Selection};

use crate::Source;

/// The most operations of all clients together.
pub const MAX_STEPS: usize = 1_000_000;

/// How hostile a drawn scenario is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FaultsMode {
    /// No faults.
    None,
    /// Rates are low, and at most one node is down at a time.
    Light,
    /// All faults are possible, but each seed turns some classes of faults off.
    #[default]
    Full,
}

impl fmt::Display for FaultsMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "none",
            Self::Light => "light",
            Self::Full => "full",
        })
    }
}

impl FromStr for FaultsMode {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name {
            "none" => Ok(Self::None),
            "light" => Ok(Self::Light),
            "full" => Ok(Self::Full),
            _ => Err(format!("there is no faults mode {name:?}: choose one of none, light, full")),
        }
    }
}

/// What the command line can fix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Overrides {
    /// The number of operations of all lives together.
    pub ops: Option<usize>,
    /// [`FaultsMode::Full`] if not given. [`FaultsMode::Light`] has only kills and power losses.
    pub faults: Option<FaultsMode>,
    /// The only faults that can happen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub named_faults: Option<Vec<FaultName>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub test: Option<Test>,
}

/// The names of the faults of one machine with these destructive classes.
pub fn machine_faults(destructive: &[Class]) -> Vec<FaultName> {
    let has = |class: &Class| Class::SURVIVABLE.contains(class) || destructive.contains(class);
    FaultName::all().filter(|name| Class::named(*name).iter().any(has)).collect()
}

impl Overrides {
    /// A flag comes before the key of a directed test.
    pub(crate) fn of<S: System<Overrides = Self>>(choices: &Choices) -> anyhow::Result<Self> {
        let (mut test, mut selection, mut ops) = (None, choices.faults()?, choices.count(Flag::Ops, MAX_STEPS)?);
        if let Some(path) = choices.text(Flag::Scenario) {
            let (own, own_faults, own_ops) = read_test(Ability::of::<S>(), path)?;
            (test, selection, ops) = (Some(own), selection.or(own_faults), ops.or(own_ops));
        }
        let plain = Self { ops, ..Self::with_faults(selection)? };
        test.iter().try_for_each(|test| test.check::<S>(&|seed| S::draw(seed, &plain))).map_err(anyhow::Error::msg)?;
        Ok(Self { test, ..plain })
    }

    pub fn with_faults(selection: Option<Selection>) -> anyhow::Result<Self> {
        let (faults, named_faults) = match selection {
            None => (None, None),
            Some(Selection::None) => (Some(FaultsMode::None), None),
            Some(Selection::Light) => (Some(FaultsMode::Light), None),
            Some(Selection::Full) => (Some(FaultsMode::Full), None),
            Some(Selection::Named(names)) => {
                let has = |wanted| names.iter().any(|name| name.covers(wanted));
                if names.contains(&FaultName::OldBlocks) && !has(FaultName::PowerLoss) {
                    return Err(
                        faults::Error::Needs { name: FaultName::OldBlocks, needed: FaultName::PowerLoss }.into()
                    );
                }
                (None, Some(names.into_iter().collect()))
            }
        };
        Ok(Self { faults, named_faults, ..Self::default() })
    }

    /// Draws the scenario of a seed, and lets a directed test change it.
    pub fn directed<S: System>(&self, seed: u64, draw: fn(&Source, &Self) -> S::Scenario) -> S::Scenario {
        let draw = |seed| draw(&Source::of_seed(seed), self);
        self.test.as_ref().map_or_else(|| draw(seed), |test| test.scenario::<S>(seed, &draw))
    }

    /// The named faults, and the members of the named groups.
    pub fn only(&self) -> Option<Vec<FaultName>> {
        let named = self.named_faults.as_ref()?;
        Some(FaultName::all().filter(|other| named.iter().any(|name| name.covers(*other))).collect())
    }

    /// Removes the kind of crash that was not named.
    pub fn restrict<Options: Clone, Operation: Clone>(
        &self,
        mut plan: Plan<Options, Operation>,
    ) -> Plan<Options, Operation> {
        if let Some(names) = self.only() {
            plan.keep_crashes(&names);
        }
        plan
    }

    /// Draws the classes of faults. Each seed turns some of them off, so that the others can act for longer.
    pub fn classes(&self, source: &Source, destructive: &[Class]) -> Vec<Class> {
        let random = &mut source.stream("classes", 0);
        if let Some(names) = self.only() {
            return Class::draw(&names, random);
        }
        match self.faults.unwrap_or_default() {
            FaultsMode::None => Vec::new(),
            FaultsMode::Light => vec![Class::Crashes],
            FaultsMode::Full => {
                let is_on = |class: &Class| *class == Class::Crashes || chance(random, 400_000);
                let mut classes: Vec<Class> = Class::SURVIVABLE.into_iter().filter(is_on).collect();
                // Damage excuses much, so three of four runs have none.
                classes.extend(destructive.get(below(random, 4 * destructive.len() as u64) as usize));
                classes
            }
        }
    }

    pub fn expected_faults(&self, destructive: &[Class]) -> Vec<&'static str> {
        if let Some(names) = self.only() {
            return names.into_iter().flat_map(expected_counts).collect();
        }
        let classes = match self.faults.unwrap_or_default() {
            FaultsMode::None => Vec::new(),
            FaultsMode::Light => vec![Class::Crashes],
            FaultsMode::Full => [&Class::SURVIVABLE[..], destructive].concat(),
        };
        classes.into_iter().flat_map(Class::counted_as).collect()
    }
}

/// Also returns the random faults and the number of operations that the file names.
fn read_test(ability: Ability, path: &str) -> anyhow::Result<(Test, Option<Selection>, Option<usize>)> {
    let (system, is_file) = (ability.system, path.contains(['.', '/']));
    ensure!(
        is_file,
        "the system `{system}` has no workloads: leave out --scenario {path}, or name the file of a directed test"
    );
    let content = files::read(path.as_ref())?;
    ensure!(
        !table::top_keys(&content).iter().any(|key| key == "transaction"),
        "{path} has transactions, and the system `{system}` has a workload of its own: use the program `sim` with the system `cluster` or `servers`"
    );
    let read = |top: &Table<'_>, test: &mut Test| {
        top.one_of("test", &["system"])?;
        for key in ["nodes", "clients"] {
            top.get(key, |item| item.number(1..=100).map(|count| test.set(key, count)))?;
        }
        top.get("ops", |item| item.number(1..=MAX_STEPS as u32).map(|ops| ops as usize))
    };
    Ok(Test::read(ability, path, &content, &["nodes", "clients", "ops"], read)?)
}

impl fmt::Display for Overrides {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.test.iter().try_for_each(|test| write!(f, " --scenario {}", program::word(&test.path)))?;
        self.ops.iter().try_for_each(|ops| write!(f, " --ops {ops}"))?;
        self.faults.iter().try_for_each(|mode| write!(f, " --faults {mode}"))?;
        self.named_faults.iter().try_for_each(|names| write!(f, " --faults {}", FaultName::list(names.iter().copied())))
    }
}
