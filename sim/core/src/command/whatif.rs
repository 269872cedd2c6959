//! The command `whatif`: plays a trace with other faults, and compares the two runs.
//!
//! Both runs are the same until the first changed fault, and the stories are compared from there. A system that knows which
//! differences its clients can see makes its own [`Difference`].

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::Args;
use commands::files;
use serde::Serialize;

use super::{print, print_json, say, say_json};
use crate::account::{Account, ItemKind};
use crate::event::{Event, What, sentence};
use crate::page::Comparison;
use crate::report::{moment, row};
use crate::verdict::Verdict;
use crate::{Purpose, Universe};

#[derive(Args)]
pub struct WhatIf {
    /// The trace. Without further options, its faults are listed with their numbers
    pub path: PathBuf,
    /// Leave out the faults with these numbers
    #[arg(long, value_name = "N", value_delimiter = ',')]
    pub without: Vec<usize>,
    /// Add a fault, with the keys that it has in a scenario file: 'at = "2s", crash = "leader", for = "1s"'
    #[arg(long, value_name = "FAULT")]
    pub with: Vec<String>,
    /// Save the changed run as a trace
    #[arg(long, short, value_name = "PATH")]
    pub out: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Serialize)]
pub struct Difference {
    /// The verdict of the trace, and that of the changed run.
    pub before: Verdict,
    pub after: Verdict,
    /// `None` if all operations of the clients went alike.
    pub first_operation: Option<ChangedOperation>,
    /// `None` if both runs have the same events.
    pub events: Option<Comparison>,
}

/// An operation that went differently.
#[derive(Serialize)]
pub struct ChangedOperation {
    pub id: u64,
    pub client: u64,
    pub name: &'static str,
    pub invoke_ns: u64,
    pub before: String,
    pub after: String,
}

impl WhatIf {
    /// Checks the options against the faults of the trace, and returns those to leave out, in words. Without any change, it
    /// lists the faults instead, and returns `None`. `can_add` says whether the system takes further faults.
    pub fn begin(&self, faults: &[String], can_add: bool) -> anyhow::Result<Option<Vec<String>>> {
        let Self { path, without, with, out, json } = self;
        if without.is_empty() && with.is_empty() {
            ensure!(out.is_none(), "--out needs a change: add --without or --with");
            return if *json { print_json(&faults) } else { print(&numbered(faults, can_add)) }.map(|()| None);
        }
        if let Some(out) = out {
            ensure!(!files::are_same(path, out), "--out {} is the trace itself: choose another file", out.display());
            files::check_writable(out)?;
        }
        let change = |number: &usize| {
            let fault = number.checked_sub(1).and_then(|place| faults.get(place));
            let fault = fault.with_context(|| format!("there is no fault {number}\n{}", numbered(faults, can_add)))?;
            Ok(format!("without {fault}"))
        };
        without.iter().map(change).collect::<anyhow::Result<_>>().map(Some)
    }

    /// Prints the result. The exit code is that of the changed run, which has this account.
    pub fn end(
        &self,
        changes: Vec<String>,
        account: &Account,
        difference: &Difference,
        has_compared_clients: bool,
    ) -> u8 {
        if self.json {
            say_json(difference);
        } else {
            let faults = account.items().map(|(item, _)| item).filter(|item| item.kind == ItemKind::Fault);
            let missed =
                account.unmet(&faults.cloned().collect::<Vec<_>>()).into_iter().map(|gap| format!("but {gap}"));
            say(&text(&changes.into_iter().chain(missed).collect::<Vec<_>>(), difference, has_compared_clients));
        }
        difference.after.exit_code()
    }
}

/// So many sentences are shown before the first difference, and of each run after it.
const AROUND: usize = 6;

/// Compares the stories of the two runs.
pub(super) fn run(universe: Universe, arguments: &WhatIf) -> anyhow::Result<u8> {
    let faults: Vec<String> = universe.without_each_fault().into_iter().map(|(fault, _)| fault).collect();
    let Some(mut changes) = arguments.begin(&faults, universe.takes_faults())? else { return Ok(0) };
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
    let difference = Difference { before: before.report.outcome, after: report.outcome, first_operation: None, events };
    Ok(arguments.end(changes, &report.account, &difference, false))
}

fn numbered(faults: &[String], can_add: bool) -> String {
    let mut text = if faults.is_empty() { "the trace has no single faults\n".to_owned() } else { String::new() };
    (1..).zip(faults).for_each(|(number, fault)| row(&mut text, &format!("{number:>4}  "), fault));
    if !faults.is_empty() {
        text.push_str("leave one out with --without N\n");
    }
    if can_add {
        text.push_str("add one with --with 'at = \"2s\", crash = \"leader\"'\n");
    }
    text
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
    if let Some(ChangedOperation { id, client, name, invoke_ns, before, after }) = first_operation {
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
