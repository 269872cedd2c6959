//! Caveats: things that have happened in a run, and that limit what its pass means.
//!
//! A system counts them among the probes of its report, as a sentence after [`PREFIX`]. So sweeps and their merges add them up, and
//! `--json` has them. They are printed only beside a pass.

use std::collections::BTreeMap;

use crate::report::number;

pub const PREFIX: &str = "caveat: ";

/// The label of their rows.
pub(crate) const LABEL: &str = "caveat";

/// A sentence for each caveat among these probes.
pub fn lines(probes: &BTreeMap<String, u64>) -> impl Iterator<Item = String> {
    probes.iter().filter_map(|(name, count)| {
        let times = if *count == 1 { "once".to_owned() } else { format!("{} times", number(*count)) };
        Some(format!("{times}, {}", name.strip_prefix(PREFIX)?))
    })
}
