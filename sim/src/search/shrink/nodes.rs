//! Makes the cluster smaller. The nodes that are left get new ids from 1.

use scenarios::Scenario;
use sim_core::shrink::with_other_seeds;

use super::{SEEDS, Shrinker};
use crate::run::Cluster;

/// Removes nodes. A larger cluster is reduced to three at once, if possible. Some bugs need an even number of nodes, so
/// two are tried even if three are too few.
pub(super) fn nodes(shrinker: &mut Shrinker<'_>) {
    while shrinker.best().nodes > 1 && !shrinker.out_of_time() {
        let best = shrinker.best();
        let mut fewer = vec![3, best.nodes - 1, 2, 1];
        fewer.retain(|count| *count < best.nodes);
        fewer.dedup();
        let candidates = fewer.into_iter().flat_map(|count| {
            let smaller: Vec<Scenario> = subsets(best.nodes, count).iter().map(|kept| keep(best, kept)).collect();
            // Everything happens at other times now, and one of several seeds may still lead to the failure.
            with_other_seeds::<Cluster>(&smaller, SEEDS)
        });
        let candidates = candidates.collect();
        if !shrinker.adopt(candidates) {
            break;
        }
    }
}

/// Returns sets of `count` of the nodes 1 to `nodes`: all, or the first 40.
pub(super) fn subsets(nodes: u8, count: u8) -> Vec<Vec<u8>> {
    let all = (0_u32..1 << nodes).filter(|mask| mask.count_ones() == u32::from(count));
    all.take(40).map(|mask| (1..=nodes).filter(|node| mask >> (node - 1) & 1 == 1).collect()).collect()
}

/// Returns the scenario with only these nodes. Faults that need another node are removed.
pub(super) fn keep(scenario: &Scenario, kept: &[u8]) -> Scenario {
    let new = |node: u8| kept.iter().position(|&old| old == node).map(|place| place as u8 + 1);
    let mut smaller = scenario.clone();
    smaller.nodes = kept.len() as u8;
    smaller.clocks = kept.iter().map(|&old| scenario.clocks[usize::from(old) - 1]).collect();
    smaller.core = scenario.core.iter().filter_map(|&node| new(node)).collect();
    let stores = scenario.engine.node_storage.iter();
    smaller.engine.node_storage = stores.filter_map(|(&node, store)| Some((new(node)?, store.clone()))).collect();
    smaller.engine.encrypted = scenario.engine.encrypted.iter().filter_map(|&node| new(node)).collect();
    let layouts = scenario.engine.layouts.iter();
    smaller.engine.layouts = layouts.filter_map(|(&node, &layout)| Some((new(node)?, layout))).collect();
    smaller.faults = scenario.faults.iter().filter_map(|fault| fault.renumbered(&new)).collect();
    smaller.fates = scenario.fates.iter().filter_map(|fate| fate.renumbered(&new)).collect();
    smaller
}
