//! Ranks the signs of a failing run, and puts the best ones into words.

use std::collections::{BTreeMap, BTreeSet};

use super::spectrum::Sign;

const SHOWN: usize = 3;

/// With fewer failing or passing runs than this, many places separate them by chance.
const ENOUGH_RUNS: usize = 5;

/// The runs with one outcome.
#[derive(Default)]
pub(super) struct Runs {
    count: usize,
    showing: BTreeMap<Sign, usize>,
}

impl Runs {
    pub fn add(&mut self, signs: Vec<Sign>) {
        self.count += 1;
        for sign in BTreeSet::from_iter(signs) {
            *self.showing.entry(sign).or_default() += 1;
        }
    }

    fn showing(&self, sign: &Sign) -> usize {
        self.showing.get(sign).copied().unwrap_or(0)
    }

    fn share(&self, sign: &Sign) -> f64 {
        self.showing(sign) as f64 / self.count.max(1) as f64
    }
}

pub(super) fn lines(signs: &[Sign], failing: &Runs, passing: &Runs) -> Vec<String> {
    let mut ranked: Vec<_> = signs.iter().map(|sign| (failing.share(sign) - passing.share(sign), sign)).collect();
    ranked.sort_by(|a, b| b.0.total_cmp(&a.0));
    let mut lines = vec![format!("suspects, from {} failing and {} passing runs", failing.count, passing.count)];
    lines.extend(ranked.iter().take(SHOWN).map(|(_, sign)| format!("{sign:?}")));
    if failing.count.min(passing.count) < ENOUGH_RUNS {
        lines.push("too few runs to trust this".into());
    }
    lines
}
