//! Ranks places in the engine by how failing runs differ there from similar runs that pass.
//!
//! A place is a probe that a run passes, or a rule of the audit that it breaks. The failing scenario is
//! varied a little, and each variant is played. A place is suspect if the variants that fail in the same way show it, and
//! those that pass do not. This is statistical fault localization (Liblit et al., "Scalable Statistical Bug Isolation",
//! PLDI 2005). The ranking is evidence and no proof: the mistake can be in code that runs before the place.

use std::cmp::Reverse;

use commands::Progress;
use scenarios::Scenario;
use sim_core::report::{self, Report};
use sim_core::{Purpose, System};

use super::near;
use crate::host::interrupt;
use crate::play::watch;
use crate::run::film::{Event, What};
use crate::run::verdict::Verdict;
use crate::universe::Watch;

/// The most variants that are played.
const RUNS: usize = 24;

/// No variant starts after this many events of all together. A limit in seconds would make the report depend on the machine.
const EVENTS: u64 = 1_000_000;

/// How many rules are shown, and how many probes.
const SHOWN: usize = 2;

/// A probe is shown if its share of the failing runs exceeds its share of the passing ones by this many percentage points.
const LEAST_CONTRAST: usize = 50;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Place {
    /// The function that should keep the rule, with its file.
    Rule(String),
    /// The name of the probe.
    Probe(String),
}

/// What a run has shown.
struct Spectrum {
    outcome: Verdict,
    events: u64,
    /// The rules in the order in which they were first broken, and then the probes.
    places: Vec<Place>,
}

impl Spectrum {
    fn of<R>(report: &Report<R>, film: &[Event]) -> Self {
        let mut places = Vec::new();
        for event in film {
            if let What::Mistake { place, .. } = &event.what
                && !places.contains(&Place::Rule(place.clone()))
            {
                places.push(Place::Rule(place.clone()));
            }
        }
        places.extend(
            report.probes.keys().filter(|name| !name.starts_with(engine::check::PREFIX)).cloned().map(Place::Probe),
        );
        Self { outcome: report.outcome.clone(), events: report.counts.events, places }
    }
}

/// Returns a line for each suspect place of a filmed run of the cluster, the most suspect first. There is none if the run has
/// passed.
pub fn of_cluster<R>(scenario: &Scenario, report: &Report<R>, film: &[Event]) -> Vec<String> {
    // Of a small scenario, all variants with less in them are played. They are the ones that are likely to pass.
    let (smaller, reseeded): (Vec<_>, Vec<_>) =
        near::scenarios(scenario).into_iter().partition(|near| near.scenario.seed == scenario.seed);
    let step = smaller.len().div_ceil(RUNS * 2 / 3).max(1);
    let variants: Vec<_> = smaller.into_iter().step_by(step).chain(reseeded).take(RUNS).collect();
    rank(Spectrum::of(report, film), &variants, |near| {
        let (report, footage) = watch(&near.scenario, Watch { film: true, ..Watch::default() });
        Spectrum::of(&report, &footage.film)
    })
}

/// The same for a system without an audit. Its variants differ only in the seed.
pub fn of_system<S: System>(scenario: &S::Scenario, report: &Report) -> Vec<String> {
    let seeds: Vec<u64> = (1..=RUNS as u64).map(|bits| report.seed ^ bits).collect();
    rank(Spectrum::of(report, &[]), &seeds, |seed| {
        Spectrum::of(&S::play(&S::with_seed(scenario.clone(), *seed), Purpose::Verdict).report, &[])
    })
}

/// Plays the variants, and compares them with the run.
fn rank<T>(run: Spectrum, variants: &[T], play: impl Fn(&T) -> Spectrum) -> Vec<String> {
    // No place in the engine is to blame for a broken rule of the user.
    if matches!(run.outcome, Verdict::Pass | Verdict::Rule(_)) {
        return Vec::new();
    }
    let progress = Progress::new(variants.len() as u64, "similar runs", None);
    let signature = run.outcome.signature();
    let (mut failing, mut passing, mut events) = (vec![run], Vec::new(), 0);
    for variant in variants {
        if events > EVENTS || interrupt::has_come() {
            break;
        }
        let other = play(variant);
        events += other.events;
        progress.advance(1);
        // A run that fails in another way tells nothing about this failure.
        if other.outcome.is_pass() {
            passing.push(other);
        } else if other.outcome.signature() == signature {
            failing.push(other);
        }
    }
    compare(&failing, &passing)
}

/// Ranks the places of the first failing run.
fn compare(failing: &[Spectrum], passing: &[Spectrum]) -> Vec<String> {
    let count = |runs: &[Spectrum], place| runs.iter().filter(|run| run.places.contains(place)).count();
    let percent = |runs: &[Spectrum], place| 100 * count(runs, place) / runs.len().max(1);
    let contrast = |place| percent(failing, place).saturating_sub(percent(passing, place));
    let mut places: Vec<&Place> = failing[0].places.iter().collect();
    places.sort_by_key(|place| Reverse(contrast(*place)));
    let (rules, probes): (Vec<&Place>, Vec<&Place>) = places.iter().partition(|place| matches!(place, Place::Rule(_)));
    // A correct engine breaks no rule. But it passes probes, so they mean something only beside runs that pass.
    let probes = probes.into_iter().filter(|probe| !passing.is_empty() && contrast(*probe) >= LEAST_CONTRAST);
    let mut suspects: Vec<&Place> = rules.into_iter().take(SHOWN).chain(probes.take(SHOWN)).collect();
    suspects.sort_by_key(|place| Reverse(contrast(*place)));
    let line = |place| {
        let (failed, passed) = (count(failing, place), count(passing, place));
        format!(
            "{}: in {failed} of {} failing runs, {passed} of {} passing",
            describe(place),
            failing.len(),
            passing.len()
        )
    };
    suspects.into_iter().map(line).collect()
}

/// The lines of a ranking under their title, and then an empty line. Without lines, the text is empty.
pub fn section(suspects: &[String]) -> String {
    if suspects.is_empty() {
        return String::new();
    }
    let mut text = "where failing runs differ from similar ones that pass\n".to_owned();
    for line in suspects {
        report::row(&mut text, "  ", line);
    }
    text + "\n"
}

/// The evidence of a finding for its page, followed by the ranking.
pub fn after(mut evidence: Vec<String>, suspects: &[String]) -> Vec<String> {
    evidence.extend(section(suspects).trim_end().lines().map(str::to_owned));
    evidence
}

fn describe(place: &Place) -> String {
    match place {
        Place::Rule(function) => format!("a broken rule of {function}"),
        Place::Probe(name) => match engine::probe::all().into_iter().find(|probe| probe.name == name) {
            Some(probe) => format!("{}:{}, \"{name}\"", probe.file, probe.line),
            // The simulator itself counts some states of the whole cluster.
            None => format!("\"{name}\""),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::examples::event;
    use crate::run::verdict::Finding;

    /// A run that ends with this anomaly, or passes if it is empty. Places in backquotes are rules.
    fn run((anomaly, places): &(&str, &str)) -> Spectrum {
        let finding = Finding { anomaly: (*anomaly).into(), ..Finding::nothing() };
        let outcome = if anomaly.is_empty() { Verdict::Pass } else { Verdict::Safety(finding) };
        let (rules, probes): (Vec<&str>, Vec<&str>) = places.split(' ').partition(|place| place.starts_with('`'));
        let mistake = |place: &&str| event(0, 1, What::Mistake { text: String::new(), place: (*place).into() });
        let film: Vec<Event> = rules.iter().map(mistake).collect();
        let probes = probes.into_iter().map(|name| (name.into(), 1)).collect();
        Spectrum::of(&Report { outcome, probes, ..Report::<()>::new(0, "") }, &film)
    }

    #[test]
    fn what_only_failing_runs_show_comes_first() {
        let variants = [("lost", "`g` common rare"), ("", "`f` common"), ("", "common"), ("stale", "rare")];
        let expected = [
            "a broken rule of `g`: in 2 of 2 failing runs, 0 of 2 passing",
            "\"rare\": in 2 of 2 failing runs, 0 of 2 passing",
            "a broken rule of `f`: in 1 of 2 failing runs, 1 of 2 passing",
        ];
        assert_eq!(rank(run(&("lost", "`f` `g` common rare")), &variants, run), expected);
    }

    #[test]
    fn without_a_passing_run_only_rules_are_suspect() {
        let ranked = rank(run(&("lost", "`f` common")), &[("lost", "`f` common")], run);
        assert_eq!(ranked, ["a broken rule of `f`: in 2 of 2 failing runs, 0 of 0 passing"]);
        assert!(rank(run(&("", "`f`")), &[("lost", "`f`")], run).is_empty());
    }
}
