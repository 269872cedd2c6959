//! The command `why`: prints the [odds] of a failure as a plot.

pub(crate) use sim_core::command::Why as Arguments;

use crate::explain::odds;
use crate::explain::recording::Recording;

pub(super) fn run(why: &Arguments) -> anyhow::Result<u8> {
    let recording = Recording::of(super::load(&why.path)?);
    let look = |event| format!("cargo run -p sim -- debug {} -c 'goto event {event}'", why.path.display());
    why.run(recording.report.seed, &recording.report.outcome, &|options| odds::estimate(&recording, options), &look)
}
