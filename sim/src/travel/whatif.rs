//! The command `whatif`: plays a trace with other faults, and compares the two runs.
//!
//! Both runs are the same until the first changed fault. After it nearly every time differs, so the comparison looks for
//! differences that clients can see.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::PathBuf;

use super::Loaded;
use anyhow::{Context, ensure};
use clap::Args;
use commands::files;
use scenarios::file::{ABILITY, is_directed_line, parse_fault};
use scenarios::{Scenario, Told};
use serde::Serialize;
use sim_core::account::ItemKind;
use sim_core::command::{print, print_json, say, say_json};
use sim_core::trace::Trace;
use sim_core::{Purpose, Universe};

use crate::explain::compare::{compare, same_names};
use crate::explain::narrate::{Account, moment};
use crate::explain::recording::Recording;
use crate::run::report::row;
use crate::run::verdict::Verdict;
use crate::systems::Cluster;
use sim_core::event::{Event, What, sentence};
use sim_core::page::Comparison;

#[derive(Args)]
pub(crate) struct Arguments {
    /// The trace. Without further options, its faults are listed with their numbers
    path: PathBuf,
    /// Leave out the faults with these numbers
    #[arg(long, value_name = "N", value_delimiter = ',')]
    without: Vec<usize>,
    /// Add a fault, with the keys that it has in a scenario file: 'at = "2s", crash = "leader", for = "1s"'
    #[arg(long, value_name = "FAULT")]
    with: Vec<String>,
    /// Save the changed run as a trace
    #[arg(long, short, value_name = "PATH")]
    out: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Serialize)]
struct Difference {
    /// The verdict of the trace, and that of the changed run.
    before: Verdict,
    after: Verdict,
    /// `None` if all operations of the clients went alike.
    first_operation: Option<Operation>,
    /// `None` if both runs have the same events.
    events: Option<Comparison>,
}

/// An operation that went differently.
#[derive(Serialize)]
struct Operation {
    id: u64,
    client: u64,
    name: &'static str,
    invoke_ns: u64,
    before: String,
    after: String,
}

/// The exit code is that of the changed run.
pub(super) fn run(arguments @ Arguments { path, without, with, out, json }: &Arguments) -> anyhow::Result<u8> {
    let trace = super::load(path)?;
    let faults = match &trace {
        Loaded::Cluster(scenario) => list(scenario),
        Loaded::Other(universe) => universe.without_each_fault().into_iter().map(|(fault, _)| fault).collect(),
    };
    if without.is_empty() && with.is_empty() {
        ensure!(out.is_none(), "--out needs a change: add --without or --with");
        return if *json { print_json(&faults) } else { print(&numbered(&faults)) }.map(|()| 0);
    }
    if let Some(out) = out {
        ensure!(!files::are_same(path, out), "--out {} is the trace itself: choose another file", out.display());
        files::check_writable(out)?;
    }
    let mut changes = Vec::new();
    for &number in without {
        let fault = number.checked_sub(1).and_then(|place| faults.get(place));
        changes.push(format!(
            "without {}",
            fault.with_context(|| format!("there is no fault {number}\n{}", numbered(&faults)))?
        ));
    }
    let scenario = match trace {
        Loaded::Cluster(scenario) => *scenario,
        Loaded::Other(universe) => return of_other_system(universe, arguments, changes),
    };
    let (mut changed, mut numbers) = (scenario.clone(), 1..);
    changed.faults.retain(|_| numbers.next().is_some_and(|number| !without.contains(&number)));
    changed.fates.retain(|_| numbers.next().is_some_and(|number| !without.contains(&number)));
    changed.directions.faults.retain(|_| numbers.next().is_some_and(|number| !without.contains(&number)));
    for line in with {
        if is_directed_line(line) {
            let fault = ABILITY.parse_fault("--with", line)?;
            changes.push(format!("with {fault}"));
            changed.directions.faults.push(fault);
            continue;
        }
        let fault = parse_fault("--with", line, &scenario)?;
        changes.push(format!("with {}: {}", fault.when, fault.kind));
        changed.faults.push(fault);
    }
    changed.validate().context("the changed run cannot be played")?;
    let (before, after) = (Recording::of(scenario), Recording::of(changed));
    let difference = differ(&before, &after, changes.join(", and "));
    if let Some(out) = out {
        Trace::<Cluster>::of_run(after.scenario.clone(), &after.report).save(out)?;
    }
    if *json {
        say_json(&difference);
    } else {
        let is_new = |fault: &&scenarios::Fault| !before.scenario.faults.contains(fault);
        let missed = after.report.remarks.faults_not_fired.iter().filter(is_new);
        changes.extend(missed.map(|fault| format!("but the faults ended before the one {}", fault.when)));
        changes.extend(missed_faults(&after.report.account));
        let struck = |recording: &Recording| -> Vec<String> {
            let faults = recording.footage.film.iter().filter(|event| matches!(event.what, What::Fault { .. }));
            faults.map(|event| format!("{}: {}", moment(event.at_ns), event.what)).collect()
        };
        let known = struck(&before);
        let first_new = struck(&after).into_iter().find(|line| !known.contains(line));
        changes.extend(first_new.map(|line| format!("only the changed run has, at {line}")));
        say(&text(&changes, &difference, true));
    }
    Ok(difference.after.exit_code())
}

fn list(scenario: &Scenario) -> Vec<String> {
    let faults = scenario.faults.iter().map(|fault| format!("{}: {}", fault.when, fault.kind));
    faults
        .chain(scenario.fates.iter().map(ToString::to_string))
        .chain(scenario.directions.faults.iter().map(ToString::to_string))
        .collect()
}

fn missed_faults(account: &sim_core::account::Account) -> impl Iterator<Item = String> {
    let faults = account.items().map(|(item, _)| item).filter(|item| item.kind == ItemKind::Fault);
    account.unmet(&faults.cloned().collect::<Vec<_>>()).into_iter().map(|gap| format!("but {gap}"))
}

/// So many sentences are shown before the first difference, and of each run after it.
const AROUND: usize = 6;

/// Compares the stories of the two runs. `changes` has the faults to leave out, in words.
fn of_other_system(universe: Universe, arguments: &Arguments, mut changes: Vec<String>) -> anyhow::Result<u8> {
    let before = universe.play_for(Purpose::Story);
    let begin_ns = before.story.iter().find(|event| event.what == What::Unrest).map_or(0, |event| event.at_ns);
    let mut changed = universe;
    // From the last one, so that the others keep their numbers.
    for number in BTreeSet::from_iter(&arguments.without).into_iter().rev() {
        changed = changed.without_each_fault().swap_remove(number - 1).1;
    }
    for line in &arguments.with {
        let fault;
        (fault, changed) = changed.with_fault(line, begin_ns / 1_000)?;
        changes.push(format!("with {fault}"));
    }
    let after = changed.play_for(Purpose::Story);
    let report = after.report.without_remarks();
    arguments.out.iter().try_for_each(|out| changed.save(&report, out))?;
    let [here, there] = [&before.story, &after.story].map(|story| {
        let told = |event: &Event| Some((event.n, event.at_ns, sentence(event)?));
        story.iter().filter_map(told).collect::<Vec<_>>()
    });
    let same = here.iter().zip(&there).take_while(|(one, other)| one == other).count();
    let events = here.get(same).or(there.get(same)).map(|&(first_difference_event, first_difference_ns, _)| {
        let parts = [(" ", &here[same.saturating_sub(AROUND)..same]), ("-", &here[same..]), ("+", &there[same..])];
        let lines = parts.into_iter().flat_map(|(sign, part)| {
            part.iter()
                .take(AROUND)
                .map(move |(_, at_ns, text)| (sign.to_owned(), format!("{}  {text:.300}", moment(*at_ns))))
        });
        let (what, lines) = (changes.join(", and "), lines.collect());
        Comparison { what, first_difference_event, first_difference_ns, lines, ..Comparison::default() }
    });
    changes.extend(missed_faults(&report.account));
    let difference = Difference { before: before.report.outcome, after: report.outcome, first_operation: None, events };
    if arguments.json {
        say_json(&difference);
    } else {
        say(&text(&changes, &difference, false));
    }
    Ok(difference.after.exit_code())
}

fn numbered(faults: &[String]) -> String {
    let mut text = if faults.is_empty() { "the trace has no single faults\n".to_owned() } else { String::new() };
    (1..).zip(faults).for_each(|(number, fault)| row(&mut text, &format!("{number:>4}  "), fault));
    text + "leave one out with --without N, or add one with --with 'at = \"2s\", crash = \"leader\"'\n"
}

fn differ(before: &Recording, after: &Recording, what: String) -> Difference {
    let here = before.account();
    let there = Account::new(&after.footage.film, same_names(&here.told, after.footage.record.told(), None), None);
    let fate = |told: &Told| format!("{}: {}", format!("{:?}", told.outcome).to_lowercase(), told.text);
    let differs = |told: &Told| {
        let other = there.told.iter().find(|other| other.id == told.id).map_or("it never begins".to_owned(), fate);
        let Told { id, client, name, invoke: invoke_ns, .. } = *told;
        (other != fate(told)).then(|| Operation { id, client, name, invoke_ns, before: fate(told), after: other })
    };
    // The operations to blame matter most.
    let blamed = here.told.iter().filter(|told| here.blamed.contains_key(&told.id));
    Difference {
        before: before.report.outcome.clone(),
        after: after.report.outcome.clone(),
        first_operation: blamed.chain(&here.told).find_map(differs),
        events: (before.footage.film != after.footage.film).then(|| compare(what, &here, &there)),
    }
}

fn text(
    changes: &[String],
    Difference { before, after, first_operation, events }: &Difference,
    has_compared_clients: bool,
) -> String {
    let mut text = String::new();
    for change in changes {
        row(&mut text, "", change);
    }
    let _ = writeln!(text, "\n- the trace:       {}\n+ the changed run: {}", before.signature(), after.signature());
    if let Some(finding) = after.finding().filter(|_| before.signature() != after.signature()) {
        row(&mut text, "  ", &finding.message);
    }
    let Some(Comparison { first_difference_ns, passed_over, lines, .. }) = events else {
        return text + "\nboth runs have the same events\n";
    };
    if let Some(Operation { id, client, name, invoke_ns, before, after }) = first_operation {
        let _ = writeln!(text, "\nT{id} goes differently ({name} of client {client}, from {})", moment(*invoke_ns));
        row(&mut text, "- ", before);
        row(&mut text, "+ ", after);
    } else if has_compared_clients {
        text.push_str("\nthe clients get the same answers\n");
    }
    let _ = writeln!(
        text,
        "\nthe first event that matters is at {} (lesser differences before it: {passed_over})\nlines without a sign are of the trace",
        moment(*first_difference_ns)
    );
    for (sign, line) in lines {
        row(&mut text, &format!("{sign} "), line);
    }
    text
}
