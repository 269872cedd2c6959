//! Inspects runs for the subcommands `show`, `film`, `diff` and `probes`.

pub(crate) mod cli;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use anyhow::{Context, bail};
use commands::{Progress, files};
use engine::probe::Probe;
use scenarios::{Overrides, Scenario};
use serde::{Deserialize, Serialize};
use sim_core::saved::Saved;
use sim_core::trace::Trace;
use sim_core::{System, Universe};

use crate::explain::names::describe;
use crate::explain::narrate::{Account, Decisive, Sentence, moment};
use crate::explain::suspects;
use crate::host::interrupt;
use crate::play::watch;
use crate::run::digest;
use crate::run::film::{self, Event};
use crate::run::report::{self, number};
use crate::run::verdict::{REVISION, Verdict};
use crate::systems::{Cluster, Kind, Offered, with_system};
use crate::universe::Watch;

const FILM: Watch = Watch { film: true, decisions: false, states: false };

/// How many events are shown on either side of a difference.
const CONTEXT: usize = 6;

/// The first line of a film file. An [`Event`] per line follows.
#[derive(Debug, Serialize, Deserialize)]
struct Header {
    film: u32,
    seed: u64,
    revision: String,
    digest: String,
    #[serde(default = "digest::first_version")]
    digest_version: u32,
}

/// Plays a trace and tells what was found, what the trace contains, and what happened. Returns the text and the exit
/// code.
pub fn show(path: &Path) -> anyhow::Result<(String, u8)> {
    let file = Saved::read(path)?;
    let (text, outcome) = with_system!(Kind::of(&file)?, S => S::show(&Trace::<S>::parse(&file)?.scenario));
    Ok((text, outcome.exit_code()))
}

/// Plays a scenario of the cluster, and returns the text of [`show`].
pub(crate) fn show_cluster(scenario: &Scenario) -> (String, Verdict) {
    let (report, footage) = watch(scenario, FILM);
    let account = Account::of(&footage, &report.outcome);
    let mut text = match &report.outcome {
        Verdict::Rule(finding) => sim_core::report::evidence(finding).trim_start().to_owned(),
        _ => found(&account, &suspects::of_cluster(scenario, &report, &footage.film)),
    };
    text.push_str(&report::draw(scenario));
    if !scenario.faults.is_empty() || !scenario.fates.is_empty() {
        text.push_str("\nwhat goes wrong\n");
        let faults = scenario.faults.iter().map(|fault| format!("{}: {}", fault.when, fault.kind));
        let fates = scenario.fates.iter().map(ToString::to_string);
        lines(&mut text, faults.chain(fates));
    }
    text.push_str("\nwhat the clients do\n");
    let programs = scenario.clients.iter().map(|client| {
        let steps: Vec<String> = client.steps.iter().map(|step| step.operation.to_string()).collect();
        format!("client {}: {}", client.id, steps.join("; "))
    });
    lines(&mut text, programs);
    text.push_str("\nwhat happens\n");
    lines(&mut text, account.story().iter().map(told));
    text.push('\n');
    text.push_str(&report.text());
    text.push_str(&report.outcome.line(report.seed));
    text.push('\n');
    (text, report.outcome)
}

fn told(sentence: &Sentence) -> String {
    format!("{}  {}", moment(sentence.at_ns), sentence.text)
}

/// Tells what was found and what led to it. Returns an empty text if the run passed.
fn found(account: &Account, suspects: &[String]) -> String {
    let (Some(finding), Some(decisive)) = (&account.finding, &account.decisive) else { return String::new() };
    let mut text = format!("found by {}: {}\n", finding.checker, finding.anomaly);
    lines(&mut text, [finding.message.clone()].into_iter());
    text.push_str("\nthe decisive moment\n");
    let Decisive { at_ns, text: what, .. } = decisive;
    lines(&mut text, [format!("{}  {what}", moment(*at_ns))].into_iter());
    text.push('\n');
    text.push_str(&suspects::section(suspects));
    let before = account.before();
    if !before.is_empty() {
        text.push_str("before it\n");
        lines(&mut text, before.iter().map(told));
        text.push('\n');
    }
    if !account.blamed.is_empty() {
        text.push_str("operations to blame (\"0 is 7\" reads 7 from row 0, and \"0 := 7\" writes it)\n");
        let of = |(id, why): (&u64, &String)| {
            let operation = account.told.iter().find(|told| told.id == *id)?;
            Some(format!("{} ({why})", describe(operation)))
        };
        lines(&mut text, account.blamed.iter().filter_map(of));
        text.push('\n');
    }
    text
}

fn lines(text: &mut String, lines: impl Iterator<Item = String>) {
    for line in lines {
        report::row(text, "  ", &line);
    }
}

/// Plays a scenario and writes every event to a film file. Returns the number of events.
pub fn film(scenario: &Scenario, out: &Path) -> anyhow::Result<u64> {
    film_of::<Cluster>(scenario, out)
}

/// Like [`film()`], for any system.
pub(crate) fn film_of<S: Offered>(scenario: &S::Scenario, out: &Path) -> anyhow::Result<u64> {
    files::check_writable(out)?;
    let (digest, events) = S::film(scenario);
    write_film(S::seed(scenario), digest, &events, out)
}

fn write_film(seed: u64, digest: String, events: &[Event], out: &Path) -> anyhow::Result<u64> {
    let header =
        Header { film: film::FORMAT, seed, revision: REVISION.to_string(), digest, digest_version: digest::VERSION };
    let mut text = serde_json::to_string(&header)? + "\n";
    for event in events {
        text.push_str(&serde_json::to_string(event)?);
        text.push('\n');
    }
    files::write(out, text.as_bytes())?;
    Ok(events.len() as u64)
}

/// A run to compare, from a film or from playing a trace.
struct Run {
    name: String,
    revision: String,
    digest: String,
    digest_version: u32,
    events: Vec<Event>,
}

impl Run {
    #[expect(clippy::disallowed_methods, reason = "a film is a file of the host")]
    fn load(path: &Path) -> anyhow::Result<Self> {
        let name = path.display().to_string();
        let text = fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        // A film begins with a header. Any other file should be a trace.
        let first = text.lines().next().unwrap_or_default();
        let Ok(header) = serde_json::from_slice::<Header>(first.as_bytes()) else {
            let file = Saved::read(path)?;
            let (digest, events) = with_system!(Kind::of(&file)?, S => {
                S::film(&Trace::<S>::parse(&file).context("it is neither a film nor a trace")?.scenario)
            });
            let revision = REVISION.to_string();
            return Ok(Self { name, revision, digest, digest_version: digest::VERSION, events });
        };
        if header.film != film::FORMAT {
            let (path, format) = (path.display(), header.film);
            bail!("the film {path} has format {format}, but this version reads format {}: film it again", film::FORMAT);
        }
        // Lines count from 1, and the first one is the header.
        let events = (2..).zip(text.lines().skip(1)).map(|(line, text)| {
            serde_json::from_slice(text.as_bytes())
                .with_context(|| format!("{}, line {line}: not an event of a film", path.display()))
        });
        Ok(Self {
            name,
            revision: header.revision,
            digest: header.digest,
            digest_version: header.digest_version,
            events: events.collect::<anyhow::Result<_>>()?,
        })
    }
}

/// Compares two films or traces. Returns the first difference as text, with the events around it, and whether the runs
/// are equal.
pub fn diff(left: &Path, right: &Path) -> anyhow::Result<(String, bool)> {
    let (mut left, mut right) = (Run::load(left)?, Run::load(right)?);
    if left.revision != right.revision {
        // Another revision can describe the same event in other words and film additional ones. So only events that the
        // digest covers are compared, and without their texts.
        left.events.retain(|event| event.what.is_covered());
        right.events.retain(|event| event.what.is_covered());
    }
    let words = left.revision == right.revision;
    let alike = |a: &Event, b: &Event| if words { a == b } else { a.without_words() == b.without_words() };
    let same = left.events.iter().zip(&right.events).take_while(|(a, b)| alike(a, b)).count();
    if same == left.events.len() && same == right.events.len() {
        if left.digest_version != right.digest_version {
            let why = "their digests cover different things, and cannot be compared";
            return Ok((format!("the same {} events; {why}\n", number(same as u64)), true));
        }
        // Without texts, the events of two revisions can be equal although their digests differ.
        let digests = if left.digest == right.digest { "equal digests" } else { "but their digests differ" };
        return Ok((format!("the same {} events, {digests}\n", number(same as u64)), left.digest == right.digest));
    }
    let mut text = format!("the first {} events are the same; then the runs differ\n", number(same as u64));
    let before = same.saturating_sub(CONTEXT);
    if before < same {
        text.push_str("  both\n");
        left.events[before..same].iter().for_each(|event| line(&mut text, "    ", event));
    }
    for Run { name, events, digest, .. } in [&left, &right] {
        let after = &events[same..events.len().min(same + CONTEXT)];
        let _ = writeln!(text, "  {name} (digest {digest})");
        if after.is_empty() {
            text.push_str("    ends here\n");
        }
        for (place, event) in after.iter().enumerate() {
            line(&mut text, if place == 0 { "  → " } else { "    " }, event);
        }
    }
    Ok((text, false))
}

fn line(text: &mut String, indent: &str, event: &Event) {
    let node = event.node.map_or("  ".to_string(), |node| format!("n{node}"));
    let _ = writeln!(text, "{indent}{:>8}  {}  {node}  {}", event.n, moment(event.at_ns), event.what);
}

/// Plays some seeds and counts how often they passed each probe. The result includes probes that were never passed.
pub fn probes(seeds: std::ops::Range<u64>, overrides: &Overrides) -> BTreeMap<&'static str, u64> {
    probes_of::<Cluster>(seeds, overrides)
}

/// Like [`probes`], for any system.
pub(crate) fn probes_of<S: System>(
    seeds: std::ops::Range<u64>,
    overrides: &S::Overrides,
) -> BTreeMap<&'static str, u64> {
    count_probes(seeds, S::has_probe, &|seed| Universe::of::<S>(S::draw(seed, overrides)))
}

fn count_probes(
    seeds: std::ops::Range<u64>,
    has_probe: fn(&Probe) -> bool,
    draw: &dyn Fn(u64) -> Universe,
) -> BTreeMap<&'static str, u64> {
    // Begin with all probes of the system, so that the result lists those that no run passes.
    let own = engine::probe::all().into_iter().filter(|probe| has_probe(probe));
    let mut counts: BTreeMap<&'static str, u64> = own.map(|probe| (probe.name, 0)).collect();
    let progress = Progress::new(seeds.end.saturating_sub(seeds.start), "universes", None);
    for seed in seeds.take_while(|_| !interrupt::has_come()) {
        add_probes(&mut counts, &draw(seed).play().probes);
        progress.advance(1);
    }
    if interrupt::has_come() {
        // The bar is locked while something is printed beside it.
        let played = progress.done();
        progress.aside(|| eprintln!("the counts are those of the first {played} seeds"));
    }
    counts
}

pub fn add_probes(counts: &mut BTreeMap<&'static str, u64>, run: &BTreeMap<String, u64>) {
    for (name, total) in counts {
        *total += run.get(*name).copied().unwrap_or(0);
    }
}

pub fn probes_text(counts: &BTreeMap<&'static str, u64>) -> String {
    let mut text = String::new();
    for probe in engine::probe::all() {
        let Some(&count) = counts.get(probe.name) else { continue };
        let _ = writeln!(text, "{:>12}  {}  ({}:{})", number(count), probe.name, probe.file, probe.line);
    }
    let missing = counts.values().filter(|&&count| count == 0).count();
    let _ = writeln!(text, "{} probes, {missing} never passed", counts.len());
    text
}
