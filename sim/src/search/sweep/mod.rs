//! Sweeps of the cluster: plays many universes in parallel, and sums up the results. [`sim_core::sweep`] does the work
//! for all systems. Only the cluster has sweeps with a corpus.

mod guided;

pub use sim_core::sweep::{Failure, Histogram, Part, Shard};

pub(crate) use self::guided::guided_into;
use crate::run::Cluster;
use crate::run::trace;

pub type Options = sim_core::sweep::Options<Cluster>;

/// The results of one sweep, or of several that were merged.
pub type Summary = sim_core::sweep::Summary<Cluster>;

/// A summary in a file, together with the traces of failures.
pub type Results = sim_core::sweep::Results<Cluster>;

/// Plays all seeds. If a trace cannot be saved, the sweep ends with that error.
pub fn sweep(options: &Options) -> Result<Summary, trace::Error> {
    sim_core::sweep::sweep(options)
}
