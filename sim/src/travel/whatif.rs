//! The command `whatif`: plays a trace with other faults, and compares the two runs.
//!
//! Both runs are the same until the first changed fault. After it nearly every time differs, so the comparison looks for
//! differences that clients can see.

use std::fmt::Write as _;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::Args;
use commands::files;
use scenarios::file::parse_fault;
use scenarios::{Scenario, Told};
use serde::Serialize;
use sim_core::command::{print, print_json, say, say_json};
use sim_core::trace::Trace;

use crate::explain::compare::{compare, same_names};
use crate::explain::html::Comparison;
use crate::explain::narrate::{Account, moment};
use crate::explain::recording::Recording;
use crate::run::film::What;
use crate::run::report::row;
use crate::run::verdict::Verdict;
use crate::systems::Cluster;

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
pub(super) fn run(Arguments { path, without, with, out, json }: &Arguments) -> anyhow::Result<u8> {
    let scenario = super::load(path)?;
    let faults = list(&scenario);
    if without.is_empty() && with.is_empty() {
        ensure!(out.is_none(), "--out needs a change: add --without or --with");
        return if *json { print_json(&faults) } else { print(&numbered(&faults)) }.map(|()| 0);
    }
    if let Some(out) = out {
        ensure!(!files::are_same(path, out), "--out {} is the trace itself: choose another file", out.display());
        files::check_writable(out)?;
    }
    let (mut changed, mut changes) = (scenario.clone(), Vec::new());
    for &number in without {
        let fault = number.checked_sub(1).and_then(|place| faults.get(place));
        changes.push(format!(
            "without {}",
            fault.with_context(|| format!("there is no fault {number}\n{}", numbered(&faults)))?
        ));
    }
    let mut numbers = 1..;
    changed.faults.retain(|_| numbers.next().is_some_and(|number| !without.contains(&number)));
    changed.fates.retain(|_| numbers.next().is_some_and(|number| !without.contains(&number)));
    for line in with {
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
        let struck = |recording: &Recording| -> Vec<String> {
            let faults = recording.footage.film.iter().filter(|event| matches!(event.what, What::Fault { .. }));
            faults.map(|event| format!("{}: {}", moment(event.at_ns), event.what)).collect()
        };
        let known = struck(&before);
        let first_new = struck(&after).into_iter().find(|line| !known.contains(line));
        changes.extend(first_new.map(|line| format!("only the changed run has, at {line}")));
        say(&text(&changes, &difference));
    }
    Ok(difference.after.exit_code())
}

fn list(scenario: &Scenario) -> Vec<String> {
    let faults = scenario.faults.iter().map(|fault| format!("{}: {}", fault.when, fault.kind));
    faults.chain(scenario.fates.iter().map(ToString::to_string)).collect()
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

fn text(changes: &[String], Difference { before, after, first_operation, events }: &Difference) -> String {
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
    } else {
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
