//! How well the name of a function matches the words of a finding.
//!
//! A wrong line that every run passes does not separate failing runs from passing ones. But the finding "the log is still there after a
//! checkpoint" points to `vacuum::checkpoint` all the same. A word counts more the fewer of the run's functions have it in their
//! paths. This is the inverse document frequency of text retrieval, as in Zhou et al., "Where Should the Bugs Be Fixed?", ICSE 2012.

use std::collections::{BTreeMap, BTreeSet};

/// Words are equal if so many of their first letters are, like "generated" and "generate".
const STEM: usize = 5;

/// By the path of each function: 0 without a word of the finding, and else the sum of the logarithms of how rare those words are.
pub(super) fn matches<'a>(finding: &str, functions: impl Iterator<Item = &'a str>) -> BTreeMap<&'a str, f64> {
    let wanted = stems(finding);
    let functions: BTreeSet<&str> = functions.collect();
    let shared: BTreeMap<&str, BTreeSet<String>> =
        functions.into_iter().map(|path| (path, &stems(path) & &wanted)).collect();
    let rarity = |stem: &String| {
        let having = shared.values().filter(|stems| stems.contains(stem)).count();
        (shared.len() as f64 / having as f64).ln()
    };
    let rarities: BTreeMap<&String, f64> = wanted.iter().map(|stem| (stem, rarity(stem))).collect();
    shared.iter().map(|(path, stems)| (*path, stems.iter().map(|stem| rarities[stem]).sum())).collect()
}

/// A word also ends within `CamelCase`. Those with fewer than three letters say nothing.
fn stems(text: &str) -> BTreeSet<String> {
    let is_same_word = |one: &u8, next: &u8| {
        one.is_ascii_alphabetic()
            && (next.is_ascii_lowercase() || one.is_ascii_uppercase() && next.is_ascii_uppercase())
    };
    let stem =
        |word: &[u8]| String::from_utf8_lossy(word).to_lowercase().trim_end_matches('s').chars().take(STEM).collect();
    text.as_bytes().chunk_by(is_same_word).map(stem).filter(|stem: &String| stem.len() >= 3).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rare_word_counts_more() {
        let functions = ["db::log::append", "db::log::sync", "db::FuzzyCheckpoint::run", "db::parse"];
        let matches = matches("a log is left after both CHECKPOINTS", functions.into_iter());
        let in_bits = functions.map(|path| (matches[path] / 2_f64.ln()).round() as u8);
        assert_eq!(in_bits, [1, 1, 2, 0]);
    }
}
