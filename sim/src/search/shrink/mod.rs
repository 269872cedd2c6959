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

use crate::run::Cluster;

pub(crate) use size::Size;

/// How many other seeds a pass tries for a set of candidates.
const SEEDS: usize = 24;

type Shrinker<'a> = sim_core::shrink::Shrinker<'a, Cluster>;
