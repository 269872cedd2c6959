//! Travels through a run: back and forth in it, and into runs that it could have been.
//!
//! | command | what it does |
//! | --- | --- |
//! | [`debug`] | goes to any moment, and looks at the nodes |
//! | [`whatif`] | plays the run without a fault, or with another one |
//! | [`live`] | shows the cluster in a browser, whose visitor adds faults |
//!
//! All of them rest on one fact: a run repeats exactly. So none saves a state. Each plays the run again.

mod debug;
mod live;
mod whatif;

use std::path::Path;

use anyhow::bail;
use clap::Subcommand;
use scenarios::Scenario;
use sim_core::saved::Saved;
use sim_core::trace::Trace;
use sim_core::{System as _, Universe};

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

/// The content of a trace. Only the cluster can stop in the middle of a run, and has faults of single messages.
enum Loaded {
    Cluster(Box<Scenario>),
    Other(Universe),
}

fn load(path: &Path) -> anyhow::Result<Loaded> {
    let (file, subjects) = (Saved::read(path)?, systems::subjects());
    Ok(if subjects.name_of(&file)? == Cluster::NAME {
        Loaded::Cluster(Trace::<Cluster>::parse(&file)?.scenario.into())
    } else {
        Loaded::Other(subjects.load(&file)?)
    })
}

fn load_cluster(path: &Path) -> anyhow::Result<Scenario> {
    match load(path)? {
        Loaded::Cluster(scenario) => Ok(*scenario),
        Loaded::Other(universe) => bail!(
            "{} is of the system `{}`, and this command needs a cluster of Orrery's simulated nodes: try `sim debug`",
            path.display(),
            universe.system()
        ),
    }
}
