//! The invariants of an application that are commands. They see what SQL cannot, such as the mails that its workers have sent.

use scenarios::file::{CommandInvariant, quoted, slug};
use sim_core::account::{Account, Item, ItemKind};
use sim_core::verdict::{Finding, Verdict};
use sim_supervisor::cluster::{Client, EventKind, Exit, Lifetime, Outcome, Plan};

use crate::cluster::{Cluster, shell};
use crate::postgres;
use crate::timeline::Timeline;
use crate::verdict::finding;
use crate::workers::{NOT_STARTED, last_lines};

/// Those that are not excused. They are the last clients of a plan.
pub(crate) fn of(cluster: &Cluster) -> Vec<&CommandInvariant> {
    let Some(file) = cluster.file() else { return Vec::new() };
    file.command_invariants().iter().filter(|it| !file.application().is_excused("invariant", &slug(&it.name))).collect()
}

/// They share the host of the workers, and so their `/tmp`, and reach the database without the relay.
pub(crate) fn clients(cluster: &Cluster, plan: &Plan) -> Vec<Client> {
    let client = |CommandInvariant { name, command, .. }: &CommandInvariant| {
        let mut client =
            Client::new(format!("the invariant {}", quoted(name)), plan.clients[0].address, shell(command));
        client.lifetime = Lifetime::MayFail;
        client.environment = cluster.file().map(|file| file.environment().clone()).unwrap_or_default();
        client.environment.extend(postgres::variables(plan.nodes[0].address, postgres::PORT));
        client.environment.insert("PYTHONDONTWRITEBYTECODE".into(), "1".into());
        client
    };
    of(cluster).into_iter().map(client).collect()
}

/// Each with its place among the clients, and its exit if it has come so far.
fn exits<'a>(cluster: &'a Cluster, outcome: &Outcome) -> Vec<(&'a CommandInvariant, usize, Option<Exit>)> {
    let all = of(cluster);
    let exit = |own| {
        outcome.events.iter().find_map(|event| match event.kind {
            EventKind::ClientExited { client, exit } if client == own => Some(exit),
            _ => None,
        })
    };
    let first = outcome.clients.len() - all.len();
    all.into_iter().zip(first..).map(|(invariant, place)| (invariant, place, exit(place))).collect()
}

pub(crate) fn judge(cluster: &Cluster, outcome: &Outcome, timeline: &Timeline) -> Option<Verdict> {
    exits(cluster, outcome).into_iter().find_map(|(CommandInvariant { name, command, .. }, place, exit)| {
        let exit = exit.filter(|exit| *exit != Exit::Code(0))?;
        let found = |anomaly: &str, what: &str| Finding {
            evidence: [vec![format!("its command {exit}")], last_lines(&outcome.clients[place])].concat(),
            ..finding("invariant", anomaly, &format!("the invariant {} {what}", quoted(name)), timeline)
        };
        Some(if NOT_STARTED.contains(&exit) {
            Verdict::Vacuous(found("missing-program", &format!("lacks a program of `{command}`: install it")))
        } else {
            Verdict::Rule(found(&slug(name), "is broken"))
        })
    })
}

pub(crate) fn count(account: &mut Account, cluster: &Cluster, outcome: &Outcome) {
    for (invariant, _, exit) in exits(cluster, outcome) {
        let count = account.count(Item::new(ItemKind::Invariant, &invariant.name));
        if let Some(exit) = exit.filter(|exit| !NOT_STARTED.contains(exit)) {
            count.check(exit == Exit::Code(0));
        }
    }
}
