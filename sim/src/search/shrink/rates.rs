//! Replaces the rates of random faults by the single faults that are necessary.
//!
//! A rate causes many faults, and most of them are harmless. A reader can follow a few single ones.

use scenarios::{Fate, Scenario};

use super::Shrinker;
use super::options::RATES;
use crate::play::watch;
use crate::universe::Watch;

/// Rates become at most this many faults. With more, the result would be larger and not clearer.
const FEW: usize = 5;

pub(super) fn fates(shrinker: &mut Shrinker<'_>) {
    let mut silent = shrinker.best().clone();
    for rate in RATES {
        *rate(&mut silent) = 0;
    }
    if silent == *shrinker.best() {
        return;
    }
    let with = |fates: &[Fate]| Scenario { fates: [&silent.fates[..], fates].concat(), ..silent.clone() };
    let (_, footage) = watch(shrinker.best(), Watch { decisions: true, ..Watch::default() });
    let needed = shrinker.needed(footage.decisions, with);
    if needed.len() <= FEW {
        shrinker.adopt(vec![with(&needed)]);
    }
}
