//! The systems that `sim` can simulate. Each implements [`System`], so [`sim_core`] sweeps, shrinks and replays it.
//!
//! A command learns its system from `--system` or from its file, and `with_system!` calls its generic code with that type.

mod alone;
mod cluster;
pub mod embedded;
pub mod store;

use anyhow::{anyhow, bail};
use clap::ValueEnum;
use sim_core::System;
use sim_core::saved::Saved;
use sim_core::sweep::{Options, Summary};

use crate::explain::plain;
use crate::run::film::Event;
use crate::run::verdict::Verdict;

pub use alone::{Engine, Overrides};
pub use cluster::Cluster;
pub use embedded::Embedded;
pub use store::Store;

/// The systems by their [names](System::NAME).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    /// Nodes with Raft and SQL, and their clients
    #[default]
    Cluster,
    /// A storage engine alone on its disk
    Store,
    /// The database as a library, with several threads
    Embedded,
}

/// Evaluates an expression in which a name stands for the type of a system: `with_system!(kind, S => S::NAME)`.
macro_rules! with_system {
    ($kind:expr, $S:ident => $body:expr) => {
        match $kind {
            $crate::systems::Kind::Cluster => {
                type $S = $crate::systems::Cluster;
                $body
            }
            $crate::systems::Kind::Store => {
                type $S = $crate::systems::Store;
                $body
            }
            $crate::systems::Kind::Embedded => {
                type $S = $crate::systems::Embedded;
                $body
            }
        }
    };
}
pub(crate) use with_system;

impl Kind {
    /// The system that a trace or the results of a sweep name.
    pub(crate) fn of(file: &Saved) -> anyhow::Result<Self> {
        let name = file.system();
        Self::from_str(&name, false).map_err(|_| {
            anyhow!(
                "{} is of the system `{name}`, which this version does not have: use a newer version",
                file.path().display()
            )
        })
    }
}

/// What the command line needs beyond [`System`]. By default, a run is explained by its [story](sim_core::Played::story).
pub(crate) trait Offered: System {
    /// Takes the options of the command line, and refuses those that mean nothing to this system.
    fn overrides(options: scenarios::Overrides) -> anyhow::Result<Self::Overrides>;

    fn sweep_guided(_: &Options<Self>) -> anyhow::Result<Summary<Self>> {
        bail!("the system `{}` has no guided sweeps: leave out --guided", Self::NAME)
    }

    /// Plays a scenario, and returns its text for `show`.
    fn show(scenario: &Self::Scenario) -> (String, Verdict) {
        plain::show(&plain::Run::of::<Self>(scenario))
    }

    /// Plays a scenario, and returns its digest and its events.
    fn film(scenario: &Self::Scenario) -> (String, Vec<Event>) {
        plain::film(&plain::Run::of::<Self>(scenario))
    }

    /// Plays a scenario, and returns its post-mortem in HTML. `replay` is the command that plays it again.
    fn page(scenario: &Self::Scenario, replay: &str) -> (String, Verdict) {
        plain::page(&plain::Run::of::<Self>(scenario), replay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_and_files_have_the_same_names() {
        for kind in Kind::value_variants() {
            assert_eq!(Kind::from_str(with_system!(kind, S => S::NAME), false), Ok(*kind));
        }
    }
}
