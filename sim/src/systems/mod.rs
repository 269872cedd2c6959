//! The systems that `sim` can simulate. Each implements [`System`], so [`sim_core`] sweeps, shrinks and replays it.
//!
//! A command learns its system from `--system`, from its file or from the seed, and `with_system!` calls its generic code with
//! that type.

mod alone;
mod cluster;
pub mod embedded;
pub mod servers;
pub mod sessions;
pub mod store;

use anyhow::{anyhow, bail};
use clap::ValueEnum;
use scenarios::streams::stream;
use sim_core::saved::Saved;
use sim_core::sweep::{Options, Summary};
use sim_core::{System, Universe};

use crate::explain::plain;
use crate::hardware::draw::below;
use crate::run::film::Event;
use crate::run::verdict::Verdict;

pub use alone::{Engine, Overrides};
pub use cluster::Cluster;
pub use embedded::Embedded;
pub use servers::Servers;
pub use sessions::Sessions;
pub use store::Store;

/// The systems by their [names](System::NAME).
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    /// Nodes with Raft and SQL, and their clients
    Cluster,
    /// A storage engine alone on its disk
    Store,
    /// The database as a library, with several threads
    Embedded,
    /// Dialogues in PostgreSQL's protocol with the embedded database
    Sessions,
    /// The processes of a real cluster, on simulated TCP
    Servers,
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
            $crate::systems::Kind::Sessions => {
                type $S = $crate::systems::Sessions;
                $body
            }
            $crate::systems::Kind::Servers => {
                type $S = $crate::systems::Servers;
                $body
            }
        }
    };
}
pub(crate) use with_system;

impl Kind {
    /// The system of a seed: of ten seeds, seven draw the cluster, and one each a store, the embedded database and sessions.
    /// Servers must be asked for by name. The first 30 seeds draw the
    /// cluster, so that the first runs of a user show one. So do all seeds if an override means something only to the cluster.
    pub(crate) fn drawn(seed: u64, overrides: &scenarios::Overrides) -> Self {
        if seed < 30 || !Overrides::has_all(overrides) {
            return Self::Cluster;
        }
        match below(&mut stream(seed, "system", 0), 10) {
            0 => Self::Store,
            1 => Self::Embedded,
            2 => Self::Sessions,
            _ => Self::Cluster,
        }
    }

    /// The system that a trace or the results of a sweep name.
    pub(crate) fn of(file: &Saved) -> anyhow::Result<Self> {
        let name = file.system();
        #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
        if name == sim_clusters::NAME {
            bail!(
                "{} is of a cluster of other programs. Only replay, show, report, shrink, why and merge take it, without \
                 --verbose, and not from a pipe",
                file.path().display()
            );
        }
        Self::from_str(&name, false).map_err(|_| {
            anyhow!(
                "{} is of the system `{name}`, which this version does not have: use a newer version",
                file.path().display()
            )
        })
    }
}

/// The universe that `sim --seed` plays. The seed also draws its system.
pub fn draw(seed: u64, options: &scenarios::Overrides) -> Universe {
    with_system!(Kind::drawn(seed, options), S => {
        let overrides = S::overrides(options.clone()).expect("a seed draws only a system that takes the overrides");
        Universe::of::<S>(S::draw(seed, &overrides))
    })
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
        let run = plain::Run::of::<Self>(scenario);
        plain::show(&run, &run.suspects::<Self>(scenario))
    }

    /// Plays a scenario, and returns its digest and its events.
    fn film(scenario: &Self::Scenario) -> (String, Vec<Event>) {
        plain::film(&plain::Run::of::<Self>(scenario))
    }

    /// Plays a scenario, and returns its post-mortem in HTML. `replay` is the command that plays it again.
    fn page(scenario: &Self::Scenario, replay: &str) -> (String, Verdict) {
        let run = plain::Run::of::<Self>(scenario);
        plain::page(&run, &run.suspects::<Self>(scenario), replay)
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

    #[test]
    fn the_options_of_a_scenario_lead_back_to_its_system() {
        let free = scenarios::Overrides::default();
        let seed = (0..100).find(|seed| Kind::drawn(*seed, &free) == Kind::Store).unwrap();
        assert_eq!(Cluster::options(seed, Store::NAME, &free), "");
        assert_eq!(Cluster::options(seed, "bank", &free), " --system cluster");
        assert_eq!(Cluster::options(1, "bank", &free), "");
        let nodes = scenarios::Overrides { nodes: Some(3), ..free };
        assert_eq!(Cluster::options(seed, "bank", &nodes), " --nodes 3");
    }
}
