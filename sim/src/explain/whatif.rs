//! The command `whatif` for the cluster, which has faults of single messages too.
//!
//! After the first changed fault nearly every time differs, so the comparison looks for differences that clients can see.

use anyhow::Context;
use scenarios::file::{ABILITY, is_directed_line, parse_fault};
use scenarios::{Scenario, Told};
use sim_core::command::{ChangedOperation, Difference, WhatIf};
use sim_core::event::What;
use sim_core::trace::Trace;

use super::compare::{compare, same_names};
use super::narrate::{Account, moment};
use super::recording::Recording;
use crate::run::Cluster;

pub(crate) fn run(scenario: &Scenario, arguments: &WhatIf) -> anyhow::Result<u8> {
    let WhatIf { without, with, out, .. } = arguments;
    let Some(mut changes) = arguments.begin(&list(scenario), true)? else { return Ok(0) };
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
        let fault = parse_fault("--with", line, scenario)?;
        changes.push(format!("with {}: {}", fault.when, fault.kind));
        changed.faults.push(fault);
    }
    changed.validate().context("the changed run cannot be played")?;
    let (before, after) = (Recording::of(scenario.clone()), Recording::of(changed));
    let difference = differ(&before, &after, changes.join(", and "));
    if let Some(out) = out {
        Trace::<Cluster>::of_run(after.scenario.clone(), &after.report).save(out)?;
    }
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
    Ok(arguments.end(changes, &after.report.account, &difference, true))
}

fn list(scenario: &Scenario) -> Vec<String> {
    let faults = scenario.faults.iter().map(|fault| format!("{}: {}", fault.when, fault.kind));
    faults
        .chain(scenario.fates.iter().map(ToString::to_string))
        .chain(scenario.directions.faults.iter().map(ToString::to_string))
        .collect()
}

fn differ(before: &Recording, after: &Recording, what: String) -> Difference {
    let here = before.account();
    let there = Account::new(&after.footage.film, same_names(&here.told, after.footage.record.told(), None), None);
    let fate = |told: &Told| format!("{}: {}", format!("{:?}", told.outcome).to_lowercase(), told.text);
    let differs = |told: &Told| {
        let other = there.told.iter().find(|other| other.id == told.id).map_or("it never begins".to_owned(), fate);
        let Told { id, client, name, invoke: invoke_ns, .. } = *told;
        (other != fate(told)).then(|| ChangedOperation {
            id,
            client,
            name,
            invoke_ns,
            before: fate(told),
            after: other,
        })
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
