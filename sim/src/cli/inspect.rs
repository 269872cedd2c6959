//! The subcommands that inspect runs: their arguments, output and exit codes.

use std::ops::Range;
use std::path::PathBuf;

use clap::Subcommand;
use sim_core::command::{Choices, Jobs, print, print_json, refuse_same, say, seeds};
use sim_core::saved::Saved;

use crate::{inspect, systems};
use sim_core::host::interrupt;

/// The exit code of `diff` if the runs differ.
const DIFFERENT: u8 = 4;

#[derive(Subcommand)]
pub(crate) enum Inspect {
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
        choices: Box<Choices>,
        #[command(flatten)]
        jobs: Jobs,
        /// Print the counts as JSON
        #[arg(long)]
        json: bool,
    },
}

impl Inspect {
    /// Returns the exit code.
    pub(crate) fn run(self) -> anyhow::Result<u8> {
        match self {
            Self::Film { path, out } => {
                refuse_same(&path, &out)?;
                let events = inspect::film_trace(&Saved::read(&path)?, &out)?;
                print(&format!("{events} events in {}\n", out.display()))?;
                Ok(0)
            }
            #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
            Self::Diff { left, right } if sim_supervisor::is_film(&left) || sim_supervisor::is_film(&right) => {
                let (text, same) = sim_supervisor::diff(&left, &right)?;
                say(&text);
                Ok(if same { 0 } else { DIFFERENT })
            }
            Self::Diff { left, right } => {
                let (text, same) = inspect::diff(&left, &right)?;
                say(&text);
                Ok(if same { 0 } else { DIFFERENT })
            }
            Self::Probes { seeds, choices, jobs, json } => {
                interrupt::listen()?;
                let subjects = systems::subjects();
                let counts = inspect::count_probes(
                    seeds,
                    &subjects.probes(&choices)?,
                    &subjects.universes(&choices)?,
                    jobs.count(),
                );
                if json {
                    print_json(&counts)?;
                } else {
                    print(&inspect::probes_text(&counts))?;
                }
                Ok(0)
            }
        }
    }
}
