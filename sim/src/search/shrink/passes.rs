//! The passes of the shrinker and their order. Each one tries a different way to make the scenario smaller or simpler.

use super::ending::ending;
use super::leap::leap;
use super::miniature::miniature;
use super::nodes::nodes;
use super::options::options;
use super::rates::fates;
use super::rows::rows;
use super::schedule::{clients, items, statements, thin};
use super::solo::solo;
use super::times::{anchors, durations};
use super::{SEEDS, Shrinker};

/// Repeats all passes as long as they make progress.
pub(crate) fn run(shrinker: &mut Shrinker<'_>) {
    if shrinker.collects_neighbours() {
        return shrinker.repeat(&[options, nodes, items, statements, durations]);
    }
    if solo(shrinker) {
        shrinker.repeat(&[items, statements]);
    }
    // The later passes need hundreds of runs. These make each of them cheap.
    miniature(shrinker, 64);
    shrinker.repeat(&[ending, thin]);
    miniature(shrinker, 320);
    leap(shrinker);
    let passes = [options, nodes, clients, thin, items, statements, rows, durations];
    shrinker.repeat(&passes);
    // Other seeds cost many runs. So they are tried when the scenario is small already.
    miniature(shrinker, 1_600);
    shrinker.try_other_seeds(SEEDS);
    shrinker.repeat(&passes);
    fates(shrinker);
    // This comes last, because the events name log indexes, which move with each removed operation.
    anchors(shrinker);
}
