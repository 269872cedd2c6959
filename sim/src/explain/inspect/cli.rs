//! The subcommands that inspect runs: their arguments, output and exit codes.

use std::ops::Range;
use std::path::PathBuf;

use clap::Subcommand;
use sim_core::command::{Shrink, refuse_same};
use sim_core::saved::Saved;
use sim_core::trace::Trace;

use crate::cli::{Fixed, print, print_json};
use crate::explain::{inspect, post_mortem};
use crate::host::interrupt;
use crate::run::trace;
use crate::search::sweep::cli::seeds;
use crate::systems::{self, Kind, with_system};

/// The exit code of `diff` if the runs differ.
const DIFFERENT: u8 = 4;

/// Subcommands that inspect runs
#[derive(Subcommand)]
pub(crate) enum Inspect {
    /// Play a trace, and tell what failed, what led to it, and the whole story
    Show {
        /// The trace
        path: PathBuf,
    },
    /// Play a trace, and write a post-mortem as one HTML file, which needs no network
    Report {
        /// The trace
        path: PathBuf,
        /// The HTML file to write
        #[arg(long, short, value_name = "PATH")]
        out: PathBuf,
    },
    /// Shrink a failing trace: fewer nodes, clients, operations and faults, but the same failure
    Shrink(Shrink),
    /// Play a trace, and write every event to a film, which `diff` can compare
    Film {
        /// The trace
        path: PathBuf,
        /// The film to write, as JSON lines
        #[arg(long, short, value_name = "PATH")]
        out: PathBuf,
    },
    /// Find the first event in which two runs differ, for example those of two builds or machines
    Diff {
        /// A film, also one of `exec`, or a trace to play
        left: PathBuf,
        /// The film or trace to compare it with
        right: PathBuf,
    },
    /// Play some seeds, and count how often they pass each probe, which marks a rare place in the code
    Probes {
        /// The seeds, as first..end; the end itself is not played
        #[arg(long, value_name = "A..B", value_parser = seeds, default_value = "0..200")]
        seeds: Range<u64>,
        #[command(flatten)]
        overrides: Fixed,
        /// Print the counts as JSON
        #[arg(long)]
        json: bool,
    },
    /// Print the JSON schema of the cluster's traces
    Schema,
}

impl Inspect {
    /// Returns the exit code.
    pub(crate) fn run(self) -> anyhow::Result<u8> {
        match self {
            Self::Show { path } => {
                let (text, code) = inspect::show(&path)?;
                print(&text)?;
                Ok(code)
            }
            Self::Report { path, out } => {
                refuse_same(&path, &out)?;
                let file = Saved::read(&path)?;
                let outcome = with_system!(Kind::of(&file)?, S => post_mortem::report::<S>(&file, &out))?;
                print(&format!("{}: {}\n", out.display(), outcome.signature()))?;
                Ok(outcome.exit_code())
            }
            Self::Shrink(shrink) => {
                let file = shrink.read()?;
                with_system!(Kind::of(&file)?, S => shrink.run::<S>(&file))
            }
            Self::Film { path, out } => {
                refuse_same(&path, &out)?;
                let file = Saved::read(&path)?;
                let events = with_system!(Kind::of(&file)?, S => {
                    inspect::film_of::<S>(&Trace::<S>::parse(&file)?.scenario, &out)?
                });
                print(&format!("{events} events in {}\n", out.display()))?;
                Ok(0)
            }
            #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
            Self::Diff { left, right } if sim_supervisor::is_film(&left) || sim_supervisor::is_film(&right) => {
                let (text, same) = sim_supervisor::diff(&left, &right)?;
                print(&text)?;
                Ok(if same { 0 } else { DIFFERENT })
            }
            Self::Diff { left, right } => {
                let (text, same) = inspect::diff(&left, &right)?;
                print(&text)?;
                Ok(if same { 0 } else { DIFFERENT })
            }
            Self::Probes { seeds, overrides, json } => {
                interrupt::listen()?;
                let counts = if let Some(kind) = overrides.system {
                    with_system!(kind, S => inspect::probes_of::<S>(seeds, &overrides.of::<S>()?))
                } else {
                    let fixed = overrides.options()?;
                    inspect::count_probes(seeds, |_| true, &|seed| systems::draw(seed, fixed))
                };
                if json {
                    print_json(&counts)?;
                } else {
                    print(&inspect::probes_text(&counts))?;
                }
                Ok(0)
            }
            Self::Schema => {
                print_json(&trace::schema())?;
                Ok(0)
            }
        }
    }
}
