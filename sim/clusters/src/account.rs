//! The [account](sim_core::account) of a run: what its clients have exercised, and what the supervisor has seen of the rest of the file.

use sim_clients::Judgement;
use sim_core::account::{Account, Expectation, Item, ItemKind};
use sim_supervisor::cluster::{EventKind, Exit, Outcome};

use crate::faults::Kind;
use crate::scenario::Scenario;
use crate::timeline::{Timeline, What};
use crate::{invariants, workers};

pub(crate) fn of(scenario: &Scenario, outcome: &Outcome, judgement: &Judgement, timeline: &Timeline) -> Account {
    let (cluster, mut account) = (&scenario.cluster, judgement.account.clone());
    workers::count(&mut account, cluster, outcome, &judgement.interleaving);
    invariants::count(&mut account, cluster, outcome);
    outcome.assertions.count_in(&mut account, &cluster.reach);
    count_maintenance(&mut account, scenario, outcome);
    for text in cluster.leader.iter().chain(&cluster.cues) {
        let lines = outcome.logs.iter().flatten().filter(|line| line.text.contains(text));
        account.count(Item::new(ItemKind::LogLine, text)).succeed(lines.count() as u64);
    }
    for described in [Kind::Failover, Kind::Upgrade].into_iter().filter(|kind| cluster.faults.contains(kind)) {
        let faults =
            timeline.entries.iter().filter(|it| matches!(it.what, What::Fault { kind, .. } if kind == described));
        account.count(Item::new(ItemKind::Fault, described.name())).succeed(faults.count() as u64);
    }
    let rare = account.items().map(|(item, _)| item).filter(|item| cluster.rare.contains(&item.name));
    for item in rare.cloned().collect::<Vec<_>>() {
        let count = account.count(item);
        (count.expected, count.is_wrong) = (Expectation::Rare, false);
    }
    account
}

fn count_maintenance(account: &mut Account, scenario: &Scenario, outcome: &Outcome) {
    for command in scenario.cluster.nodes.iter().flat_map(|node| &node.maintenance) {
        account.count(Item::new(ItemKind::Maintenance, command));
    }
    // A node runs one command at a time.
    let mut running = vec![None; scenario.cluster.nodes.len()];
    for event in &outcome.events {
        match event.kind {
            EventKind::MaintenanceStarted { node, maintenance } => {
                running[node] = scenario.maintenance[maintenance].command.last();
            }
            EventKind::MaintenanceExited { node, exit } if let Some(command) = running[node].take() => {
                let count = account.count(Item::new(ItemKind::Maintenance, command));
                if exit == Exit::Code(0) { count.succeed(1) } else { count.stop(&format!("it {exit}")) }
            }
            _ => {}
        }
    }
}
