//! Inspects runs for the subcommands `show`, `film`, `diff` and `probes`.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use std::path::Path;

use anyhow::{Context, bail};
use commands::{Progress, files};
use engine::probe::Probe;
use scenarios::{Overrides, Scenario};
use serde::{Deserialize, Serialize};
use sim_core::saved::Saved;
use sim_core::trace::Trace;
use sim_core::{Purpose, System, Universe};

use crate::explain::narrate::moment;
use crate::play::watch;
use crate::run::digest;
use crate::run::report::number;
use crate::run::verdict::REVISION;
use crate::systems::{self, Cluster};
use crate::universe::Watch;
use sim_core::event::Event;
use sim_core::host::{interrupt, stacks};

/// The format of films. Format 4 adds requests, answers and the start of the faults. Format 2 has a note for their end.
pub const FILM_FORMAT: u32 = 4;
const OLDEST_FILM_FORMAT: u32 = 2;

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

/// Plays a trace and writes every event to a film file. Returns the number of events.
pub(crate) fn film_trace(trace: &Saved, out: &Path) -> anyhow::Result<u64> {
    files::check_writable(out)?;
    write_film(Film::of_trace(trace)?, out)
}

struct Film {
    seed: u64,
    digest: String,
    events: Vec<Event>,
}

impl Film {
    fn of_cluster(scenario: &Scenario) -> Self {
        let (report, footage) = watch(scenario, FILM);
        Self { seed: report.seed, digest: report.digest, events: footage.film }
    }

    fn of_trace(trace: &Saved) -> anyhow::Result<Self> {
        let subjects = systems::subjects();
        if subjects.name_of(trace)? == Cluster::NAME {
            return Ok(Self::of_cluster(&Trace::<Cluster>::parse(trace)?.scenario));
        }
        let played = subjects.load(trace)?.play_for(Purpose::Story);
        Ok(Self { seed: played.report.seed, digest: played.report.digest, events: played.story })
    }
}

fn write_film(Film { seed, digest, events }: Film, out: &Path) -> anyhow::Result<u64> {
    let header =
        Header { film: FILM_FORMAT, seed, revision: REVISION.to_string(), digest, digest_version: digest::VERSION };
    let mut text = serde_json::to_string(&header)? + "\n";
    for event in &events {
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
    fn load(path: &Path) -> anyhow::Result<Self> {
        let name = path.display().to_string();
        let file = Saved::read(path)?;
        let text = str::from_utf8(file.json()).with_context(|| format!("cannot read {name}"))?;
        // A film begins with a header. Any other file should be a trace.
        let first = text.lines().next().unwrap_or_default();
        let Ok(header) = serde_json::from_slice::<Header>(first.as_bytes()) else {
            let Film { digest, events, .. } =
                Film::of_trace(&file).context("it is neither a film nor a trace that can be played")?;
            let revision = REVISION.to_string();
            return Ok(Self { name, revision, digest, digest_version: digest::VERSION, events });
        };
        if !(OLDEST_FILM_FORMAT..=FILM_FORMAT).contains(&header.film) {
            let (path, format) = (path.display(), header.film);
            bail!("the film {path} has format {format}, but this version reads format {FILM_FORMAT}: film it again");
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
    let mut probes = engine::probe::all();
    probes.retain(|probe| Cluster::runs_probe(probe));
    count_probes(seeds, &probes, &|seed| Universe::of::<Cluster>(Scenario::draw(seed, overrides)), 1)
}

pub(crate) fn count_probes(
    seeds: std::ops::Range<u64>,
    probes: &[&Probe],
    draw: &(dyn Fn(u64) -> Universe + Sync),
    jobs: usize,
) -> BTreeMap<&'static str, u64> {
    // Begin with all probes of the system, so that the result lists those that no run passes.
    let mut counts: BTreeMap<&'static str, u64> = probes.iter().map(|probe| (probe.name, 0)).collect();
    let progress = Progress::new(seeds.end.saturating_sub(seeds.start), "universes", None);
    for first in seeds.clone().step_by(jobs).take_while(|_| !interrupt::has_come()) {
        let batch = 0..(seeds.end - first).min(jobs as u64) as usize;
        for run in stacks::in_parallel(batch, &|index| draw(first + index as u64).play()) {
            add_probes(&mut counts, &run.probes);
            progress.advance(1);
        }
    }
    if interrupt::has_come() {
        // The bar is locked while something is printed beside it.
        let played = progress.done();
        progress.aside(|| commands::note!("the counts are those of the first {played} seeds"));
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
