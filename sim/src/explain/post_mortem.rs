//! Writes the post-mortem of a run as an HTML page: what happened, what is to blame, and how a similar run passes.

use std::time::Duration;

use checkers::history::Outcome;
use commands::Progress;
use scenarios::file::interleaving_of;
use scenarios::{Scenario, Told};
use sim_core::command::Caption;
use sim_core::host::cores;
use sim_core::report::Undone as _;
use sim_core::suspects;

use crate::explain::compare::{compare, same_names};
use crate::explain::narrate::Account;
use crate::explain::near::{self, Near};
use crate::explain::odds::{self, Odds};
use crate::explain::recording::Recording;
use crate::play::{play, watch};
use crate::run::Cluster;
use crate::run::verdict::{Finding, REVISION, Verdict};
use crate::universe::Watch;
use sim_core::event::{Event, What};
use sim_core::host::WallClock;
use sim_core::host::interrupt;
use sim_core::page::{self as html, Edge, Operation};

/// About how many events all branches for the plot of the odds may have together. That takes a few seconds.
const ODDS_EVENTS: u64 = 3_000_000;

/// The time limit of the search for a run that passes, and that of the plot.
const SEARCH: Duration = Duration::from_secs(10);

/// Plays a scenario of the cluster and returns its page.
pub fn page(scenario: &Scenario, caption: &Caption) -> (String, Verdict) {
    let recording = Recording::of(scenario.clone());
    let account = recording.account();
    let passing = account.finding.as_ref().and_then(|_| nearest(scenario)).map(|Near { what, scenario, without }| {
        // Filming slows a run down, so the search has not filmed.
        let (_, footage) = watch(&scenario, FILM);
        let told = same_names(&account.told, footage.record.told(), without);
        compare(what, &account, &Account::new(&footage.film, told, None))
    });
    let mut page = html::Report { passing, odds: odds_of(&recording), ..data(&recording, account, caption) };
    page.evidence.extend(suspects::lines::<Cluster>(scenario, &recording.report.outcome));
    let side_by_side = match &recording.report.outcome {
        Verdict::Rule(finding) => interleaving_of(scenario, &recording.footage.record, &recording.footage.log)
            .side_by_side(&finding.operations),
        _ => String::new(),
    };
    (html::render_with(&page, &side_by_side), recording.report.outcome)
}

/// Estimates the odds of a failure with as many branches as [`ODDS_EVENTS`] allows. A long run gets none.
fn odds_of(recording: &Recording) -> Option<Odds> {
    let events = recording.footage.film.last().map_or(0, |event| event.n);
    let branches = (ODDS_EVENTS / odds::MOMENTS / events.max(1)).min(16);
    (branches >= 3)
        .then(|| odds::estimate(recording, &odds::Options { branches, jobs: cores(), time_limit: SEARCH }))?
}

/// What the page shows of the run itself, without playing any other.
pub(crate) fn data(
    Recording { scenario, report, .. }: &Recording,
    account: Account,
    caption: &Caption,
) -> html::Report {
    let found = account.finding.clone().unwrap_or_else(Finding::nothing);
    let mut drawn = scenario.summary();
    let remarks = report.remarks.lines(&report.counts).into_iter();
    drawn.extend(
        remarks
            .map(|(label, text)| (if label.is_empty() { String::new() } else { format!("not done: {label}") }, text)),
    );
    html::Report {
        title: format!("universe {}: {}", scenario.seed, report.outcome.signature()),
        seed: scenario.seed,
        revision: REVISION.to_string(),
        replay: caption.replay.clone(),
        change: caption.change(&report.outcome),
        gaps: report.gaps(),
        verdict_line: report.outcome.line(scenario.seed),
        passed: account.finding.is_none(),
        class: report.outcome.class().to_string(),
        checker: found.checker,
        anomaly: found.anomaly,
        message: found.message,
        cycle: cycle(&found.evidence, &account.told),
        evidence: found.evidence,
        found_event: found.event,
        found_ns: found.time_us * 1_000,
        found_node: found.node,
        drawn,
        story: account.story(),
        decisive: account.decisive.clone(),
        nodes: scenario.nodes,
        clients: scenario.clients.iter().map(|client| client.id).collect(),
        // The run can go on after its last event.
        end_ns: account.film.last().map_or(0, |event| event.at_ns).max(report.counts.virtual_us * 1_000),
        phases: phases(&account.film),
        operations: account.told.iter().map(|told| operation(told, &account)).collect(),
        events: account.film.into_iter().filter(|event| !is_echo(&event.what)).collect(),
        is_in_steps: false,
        passing: None,
        odds: None,
    }
}

const FILM: Watch = Watch { film: true, decisions: false, states: false };

/// Whether an event only repeats what another one says. The time of arrival is part of the message.
fn is_echo(what: &What) -> bool {
    matches!(what, What::Arrives { .. })
}

fn phases(film: &[Event]) -> Vec<(u64, String)> {
    let peace = film.iter().find(|event| event.what == What::Peace);
    let peace = peace.map(|event| (event.at_ns, "liveness".to_string()));
    [(0, "safety".to_string())].into_iter().chain(peace).collect()
}

fn operation(told: &Told, account: &Account) -> Operation {
    let outcome = match told.outcome {
        Outcome::Ok => "ok",
        Outcome::Failed => "failed",
        Outcome::Unknown => "unknown",
    };
    Operation {
        id: told.id,
        label: None,
        client: told.client as u32,
        name: told.name.to_string(),
        invoke_ns: told.invoke,
        complete_ns: told.complete,
        outcome: outcome.to_string(),
        text: told.text.clone(),
        snapshot: told.snapshot,
        commit: told.commit,
        blamed: account.blamed.contains_key(&told.id),
        why: account.blamed.get(&told.id).cloned().unwrap_or_default(),
    }
}

/// Returns the edges of the dependency cycle in the evidence, from lines like "T3 -rw-> T5: ...". Empty if the lines
/// form no cycle.
fn cycle(evidence: &[String], told: &[Told]) -> Vec<Edge> {
    let known = |name: &str| {
        let id = name.strip_prefix('T')?.parse().ok()?;
        told.iter().any(|told| told.id == id).then_some(id)
    };
    let edge = |line: &String| {
        let words: Vec<&str> = line.split(|c: char| c.is_whitespace() || matches!(c, ':' | ',' | '(' | ')')).collect();
        let from = known(words.first()?)?;
        let to = words.iter().skip(1).find_map(|word| known(word)).filter(|to| *to != from)?;
        Some(Edge { from, to, why: line.clone() })
    };
    let edges: Vec<Edge> = evidence.iter().filter_map(edge).collect();
    // Other lines can look like edges by accident, so only a closed cycle counts.
    let closed = edges.len() > 1
        && edges.windows(2).all(|pair| pair[0].to == pair[1].from)
        && edges.last().map(|edge| edge.to) == edges.first().map(|edge| edge.from);
    if closed { edges } else { Vec::new() }
}

/// Searches for a run that passes and differs as little as possible.
fn nearest(scenario: &Scenario) -> Option<Near> {
    let (clock, tries) = (WallClock::start(), near::scenarios(scenario));
    let progress = Progress::new(tries.len() as u64, "runs tried to find one that passes", Some(SEARCH));
    tries.into_iter().take_while(|_| clock.elapsed() <= SEARCH && !interrupt::has_come()).find(|near| {
        progress.advance(1);
        play(&near.scenario).outcome.is_pass()
    })
}
