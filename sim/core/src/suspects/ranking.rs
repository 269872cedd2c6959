//! Ranks the signs of a failing run, and puts the best ones into words.
//!
//! A correct engine breaks no rule and does not panic, so these signs come first. All others mean something only beside runs that
//! pass. Hundreds of blocks often separate the runs equally well, because all that follows a wrong decision is new too. So a block
//! counts more if the run leaves the path of the passing ones there, and if that is shortly before the failure. A function
//! counts more if its name has [words](super::words) of the finding. Functions of one module tend to stand and fall together, so each
//! module gets one place before any gets a second one.

use std::collections::{BTreeMap, BTreeSet};

use super::spectrum::Sign;
use super::{source, words};

/// How many suspects are shown, and how many of them can be broken rules.
const SHOWN: usize = 3;
const RULES: usize = 2;

/// So many further functions are only named.
const FURTHER: usize = 7;

/// With fewer failing or passing runs than this, many signs separate them by chance.
const ENOUGH_RUNS: usize = 5;

/// A sign is weak if its share of the failing runs exceeds that of the passing ones by less than this.
const CLEAR_CONTRAST: f64 = 0.3;

/// How many of the best signs are looked up in the source. One function can have dozens of them.
const CANDIDATES: usize = 400;

/// A block that so many passing runs have entered is not watched any longer. It counts as one that all runs enter.
const CLEARING_RUNS: usize = 12;

/// For a block that fewer passing runs enter than the one before it.
const DEPARTURE_WEIGHT: f64 = 2.0;

/// A word that one function in 32 has then doubles the score.
const WORDS_EXPONENT: f64 = 0.2;

/// The distance to the failure counts the blocks that are first entered later. The very last ones only report the failure, so
/// this much is added to all.
const LEAST_DISTANCE: usize = 30;

/// The distance of a sign whose time is unknown.
const PLAIN_DISTANCE: usize = 500;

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

#[derive(Default)]
pub(super) struct Comparison {
    pub failing: Runs,
    pub passing: Runs,
}

impl Comparison {
    /// A title, the suspects among the signs of a failing run, and what limits their worth.
    pub fn lines(&self, signs: &[Sign], finding: &str) -> Vec<String> {
        let Self { failing, passing } = self;
        let matches = words::matches(finding, signs.iter().filter_map(Sign::function));
        let ranked = self.ranked(signs, &matches);
        let rules = signs.iter().filter(|sign| matches!(sign, Sign::Rule(_))).take(RULES);
        let stack = || signs.iter().filter(|sign| matches!(sign, Sign::Panic(_)));
        let all = rules.chain(stack().take(1)).chain(ranked.iter().copied()).chain(stack());
        let (functions, others): (Vec<&Sign>, Vec<&Sign>) = all.partition(|sign| sign.function().is_some());
        let sources =
            source::lines_of(&functions.iter().filter_map(|sign| sign.address()).take(CANDIDATES).collect::<Vec<_>>());
        let source_of = |sign: &Sign| sources.get(&sign.address()?);
        let mut named = BTreeSet::new();
        // A rule knows only the last part of its function's path.
        let functions = functions.into_iter().filter(|&sign| {
            let path = source_of(sign).map(|source| source.function.as_str()).or_else(|| sign.function());
            named.insert(path.and_then(|path| path.rsplit("::").next()))
        });
        let mut modules = BTreeSet::new();
        let (firsts, seconds): (Vec<&Sign>, Vec<&Sign>) = functions.partition(|&sign| {
            let module = source_of(sign).map(|source| source.file.as_str()).or_else(|| sign.module());
            module.is_none_or(|module| modules.insert(module))
        });
        let functions: Vec<&Sign> = firsts.into_iter().chain(seconds).take(SHOWN + FURTHER).collect();
        let is_clear = |sign: &Sign| self.contrast(sign) >= CLEAR_CONTRAST;
        let suspects: Vec<&Sign> = functions.iter().copied().chain(others).take(SHOWN).collect();

        let line = |sign: &Sign| {
            let text = source_of(sign).map_or_else(|| sign.to_string(), ToString::to_string);
            let has_words = sign.function().is_some_and(|function| matches[function] > 0.0);
            let words = if has_words && !is_clear(sign) { "; a word of the finding" } else { "" };
            if self.is_cleared(sign) {
                return format!("{text} (most runs{words})");
            }
            format!("{text} ({} failing, {} passing{words})", failing.showing(sign), passing.showing(sign))
        };
        let mut lines = vec![format!("suspects, from {} failing and {} passing runs", failing.count, passing.count)];
        lines.extend(suspects.iter().zip(1..).map(|(sign, rank)| format!("{rank}. {}", line(sign))));
        let place = |sign: &&Sign| source_of(sign).map_or_else(|| sign.who(), ToString::to_string);
        let further: Vec<String> = functions.iter().skip(SHOWN).map(place).collect();
        lines.extend((!further.is_empty()).then(|| format!("then: {}", further.join(", "))));
        let event = ranked.iter().find(|sign| matches!(sign, Sign::Probe { .. } | Sign::Fault(_)) && is_clear(sign));
        lines.extend(event.filter(|sign| !suspects.contains(sign)).map(|sign| format!("also: {}", line(sign))));
        match (failing.count < ENOUGH_RUNS, passing.count < ENOUGH_RUNS) {
            (true, true) => lines.push("too few runs for a reliable ranking: a shrunk trace gets more".into()),
            (true, false) => lines.push("too few failing runs for a reliable ranking".into()),
            (false, true) => lines.push("too few passing runs for a reliable ranking".into()),
            _ if !suspects.iter().chain(&ranked).any(|sign| is_clear(sign)) => {
                lines.push("nothing separates these runs clearly".into());
            }
            _ => {}
        }
        lines
    }

    pub fn has_more_failures(&self) -> bool {
        self.failing.count > self.passing.count
    }

    /// Whether a block can still become a suspect. To watch the others would only cost time.
    pub fn is_candidate(&self, address: usize) -> bool {
        let block = Sign::Block(address);
        self.failing.showing(&block) > 0 && !self.is_cleared(&block)
    }

    fn is_cleared(&self, sign: &Sign) -> bool {
        sign.address().is_some() && self.passing.showing(sign) >= CLEARING_RUNS
    }

    /// 0 without passing runs.
    fn contrast(&self, sign: &Sign) -> f64 {
        let is_known = self.passing.count > 0 && !self.is_cleared(sign);
        if is_known { self.failing.share(sign) - self.passing.share(sign) } else { 0.0 }
    }

    /// The signs of functions, and the others that failing runs show more often than passing ones. The best comes first.
    fn ranked<'a>(&self, signs: &'a [Sign], matches: &BTreeMap<&str, f64>) -> Vec<&'a Sign> {
        let score = |(place, sign): (usize, &'a Sign)| {
            let (failing_share, passes) = if self.is_cleared(sign) {
                (1.0, self.passing.count)
            } else {
                (self.failing.share(sign), self.passing.showing(sign))
            };
            let (distance, departs) = match sign {
                Sign::Block(_) => {
                    let departs = signs[..place].last().is_some_and(|before| self.passing.showing(before) > passes);
                    (signs.len() - place + LEAST_DISTANCE, departs)
                }
                Sign::Rule(_) | Sign::Panic(_) => return None,
                Sign::Probe { .. } | Sign::Fault(_) | Sign::LogLine(_) => (PLAIN_DISTANCE, false),
            };
            let words = sign.function().map(|function| (WORDS_EXPONENT * matches[function]).exp());
            let weight = (distance as f64).powf(-0.3) * if departs { DEPARTURE_WEIGHT } else { 1.0 };
            // Wrong code can run without harm, but no run fails without it. So a failing run that lacks a sign counts most.
            let separation = failing_share.powi(2) / (passes + 1) as f64;
            (words.is_some() || self.contrast(sign) > 0.0).then(|| (separation * weight * words.unwrap_or(1.0), sign))
        };
        let mut scored: Vec<(f64, &Sign)> = signs.iter().enumerate().filter_map(score).collect();
        scored.sort_by(|one, other| other.0.total_cmp(&one.0));
        scored.into_iter().map(|(_, sign)| sign).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Words in backquotes are rules, and the others are faults.
    fn lines(failing: &[&str], passing: &[&str]) -> Vec<String> {
        let sign = |word: &str| if word.starts_with('`') { Sign::Rule(word.into()) } else { Sign::Fault(word.into()) };
        let signs = |run: &str| run.split(' ').map(sign).collect::<Vec<_>>();
        let mut comparison = Comparison::default();
        for (runs, texts) in [(&mut comparison.failing, failing), (&mut comparison.passing, passing)] {
            for text in texts {
                runs.add(signs(text));
            }
        }
        comparison.lines(&signs(failing[0]), "")
    }

    #[test]
    fn rules_come_first_and_then_what_only_failing_runs_show() {
        let expected = [
            "suspects, from 5 failing and 5 passing runs",
            "1. `f` breaks its rule (5 failing, 1 passing)",
            "2. the fault \"rare\" happens (5 failing, 0 passing)",
            "3. the fault \"some\" happens (5 failing, 2 passing)",
        ];
        assert_eq!(lines(&["all some rare `f`"; 5], &["all `f`", "all some", "all some", "all", "all"]), expected);
    }

    #[test]
    fn the_block_that_leaves_the_passing_path_comes_before_its_consequences() {
        let signs = [1, 2, 3, 4].map(Sign::Block);
        let mut comparison = Comparison::default();
        comparison.failing.add(signs.to_vec());
        comparison.passing.add(vec![Sign::Block(1)]);
        let ranked: Vec<usize> =
            comparison.ranked(&signs, &BTreeMap::new()).into_iter().filter_map(Sign::address).collect();
        assert_eq!(ranked, [2, 4, 3]);
    }

    #[test]
    fn words_decide_between_functions_that_all_runs_enter_and_modules_take_turns() {
        let functions = ["db::log::append", "db::log::Log::sync", "db::sql::parse", "db::log::checkpoint"];
        let signs = functions.map(|function| Sign::Probe { name: "p".into(), function: Some(function) });
        let mut comparison = Comparison::default();
        comparison.failing.add(signs.to_vec());
        let lines = comparison.lines(&signs, "the checkpoint has no effect");
        let named: Vec<_> = lines[1..4].iter().filter_map(|line| line.split('`').nth(1)).collect();
        assert_eq!(named, ["checkpoint", "parse", "append"]);
        assert!(lines[1].ends_with("(1 failing, 0 passing; a word of the finding)"), "{lines:?}");
    }

    #[test]
    fn too_few_runs_are_named() {
        assert_eq!(lines(&["all"; 5], &[])[1..], ["too few passing runs for a reliable ranking"]);
        assert_eq!(lines(&["all"], &["all"; 5])[1..], ["too few failing runs for a reliable ranking"]);
    }
}
