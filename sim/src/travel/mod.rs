//! Travels through a run of the cluster: back and forth in it, and into runs that it could have been.
//!
//! | command | what it does |
//! | --- | --- |
//! | [`debug`] | goes to any moment, and looks at the nodes |
//! | [`whatif`] | plays the run without a fault, or with another one |
//! | [`live`] | shows it in a browser, whose visitor adds faults |
//!
//! All of them rest on one fact: a run repeats exactly. So none saves a state. Each plays the run again.

mod debug;
mod live;
mod whatif;

use std::path::Path;

use anyhow::ensure;
use clap::Subcommand;
use scenarios::Scenario;
use sim_core::System as _;
use sim_core::saved::Saved;
use sim_core::trace::Trace;

use crate::systems::{self, Cluster};

#[derive(Subcommand)]
pub(crate) enum Travel {
    /// Go to any moment of a trace, look at the nodes, and run SQL on their replicas
    Debug(debug::Arguments),
    /// Play a trace without a fault or with another one, and tell the first difference that matters
    Whatif(whatif::Arguments),
    /// Serve a page that plays a universe, in which you crash nodes, cut links and type SQL
    Live(Box<live::Arguments>),
}

impl Travel {
    /// Returns the exit code.
    pub(crate) fn run(self) -> anyhow::Result<u8> {
        match self {
            Self::Debug(arguments) => debug::run(&arguments),
            Self::Whatif(arguments) => whatif::run(&arguments),
            Self::Live(arguments) => live::run(&arguments),
        }
    }
}

/// The scenario of a trace, which must be of the cluster.
fn load(path: &Path) -> anyhow::Result<Scenario> {
    let file = Saved::read(path)?;
    let (name, system) = (path.display(), systems::subjects().name_of(&file)?);
    ensure!(
        system == Cluster::NAME,
        "{name} is of the system `{system}`, and this command needs a cluster of Orrery's simulated nodes: try `sim show`"
    );
    Ok(Trace::<Cluster>::parse(&file)?.scenario)
}
