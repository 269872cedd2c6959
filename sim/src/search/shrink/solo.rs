//! Tries each client alone, on one node and without faults.
//!
//! A wrong SQL result often needs no more, but does need a dozen statements in their order: a table, its rows, an index and a
//! trigger. The random samples of `miniature` and `leap` hardly ever keep all of those.

use scenarios::Scenario;

use super::options::all_plain;
use super::{Shrinker, nodes};

/// Returns whether one client is enough.
pub(super) fn solo(shrinker: &mut Shrinker<'_>) -> bool {
    let best = shrinker.best();
    let calm = Scenario {
        clients: Vec::new(),
        faults: Vec::new(),
        fates: Vec::new(),
        knobs: best.knobs.clone(),
        ..all_plain(best)
    };
    let calm = nodes::keep(&calm, &nodes::subsets(calm.nodes, 1)[0]);
    let candidates = best.clients.iter().map(|client| Scenario { clients: vec![client.clone()], ..calm.clone() });
    shrinker.adopt(candidates.collect())
}
