//! Shrinks a failing scenario of the cluster. [`sim_core::shrink`] tries candidates; the passes of this module propose them.
//!
//! The passes cut the lists of clients, operations, faults and options, and repeat until none of them makes progress or the
//! time is over. No dimension of [`Size`] grows.
//!
//! The last passes make the trace robust against changes of the code around the bug. They replace the rates of random
//! faults by [fates](scenarios::Fate), if a few lost messages or failed disk operations are enough. And they tie faults
//! at a fixed time to an event at that time.

mod ending;
mod leap;
mod miniature;
mod nodes;
mod options;
pub(crate) mod passes;
mod rates;
mod rows;
mod schedule;
mod size;
mod solo;
mod times;

use scenarios::Scenario;
use serde::Serialize;
use sim_core::shrink::Gain;
pub use sim_core::shrink::{OTHER_DICE, Options};

use crate::run::Cluster;
use crate::run::report::Report;

pub use size::Size;

/// How many other seeds a pass tries for a set of candidates.
const SEEDS: usize = 24;

type Shrinker<'a> = sim_core::shrink::Shrinker<'a, Cluster>;

pub type Error = sim_core::shrink::Error<Cluster>;

/// Like [`sim_core::shrink::Shrunk`], with a field for each dimension of the sizes.
#[derive(Debug, Serialize)]
pub struct Shrunk {
    /// The smallest scenario that was found.
    pub scenario: Scenario,
    /// The report of its run.
    pub report: Report,
    pub before: Size,
    pub after: Size,
    /// With how many of [`OTHER_DICE`] other seeds it fails in the same way. The more, the less the failure depends on
    /// exact timing.
    pub steadiness: u64,
    /// How many universes were played.
    pub played: u64,
    /// How many candidates were adopted.
    pub steps: u64,
    /// Of all universes.
    pub cpu_us: u64,
    /// Whether the time limit or a signal ended the passes.
    pub out_of_time: bool,
}

pub fn shrink(scenario: &Scenario, options: &Options) -> Result<Shrunk, Error> {
    let sim_core::shrink::Shrunk { scenario, report, gain } = sim_core::shrink::shrink::<Cluster>(scenario, options)?;
    let Gain { before, after, steadiness, played, steps, cpu_us, out_of_time } = gain;
    let (before, after) = (Size::from_dimensions(&before), Size::from_dimensions(&after));
    Ok(Shrunk { scenario, report, before, after, steadiness, played, steps, cpu_us, out_of_time })
}

impl Shrunk {
    /// Returns a summary for a terminal.
    pub fn text(&self) -> String {
        let Self { before, after, steadiness, played, steps, cpu_us, out_of_time, .. } = *self;
        let (before, after) = (before.dimensions(), after.dimensions());
        Gain { before, after, steadiness, played, steps, cpu_us, out_of_time }.text()
    }
}
