//! The workers of an application: how they start, and what their exits mean.

use std::net::Ipv4Addr;
use std::ops::Range;
use std::time::Duration;

use scenarios::file::interleaving::{Interleaving, Statement};
use scenarios::file::{quoted, slug};
use sim_clients::{Turn, port_of};
use sim_core::account::{Account, Expectation, Item, ItemKind};
use sim_core::verdict::{Finding, Verdict};
use sim_supervisor::cluster::{self as supervised, Blow, EventKind, Exit, Lifetime, Line, Outcome, Printed};

use crate::cluster::{Cluster, shell};
use crate::postgres;
use crate::timeline::{Timeline, printable};
use crate::verdict::finding;

/// The relay comes before the workers among the clients of a plan.
pub(crate) const FIRST: usize = 1;

/// How many of a worker's last lines a finding quotes.
const QUOTED: usize = 8;

/// With these codes, a shell says that it cannot run or find a program.
pub(crate) const NOT_STARTED: [Exit; 2] = [Exit::Code(126), Exit::Code(127)];

/// The turn and the command of each worker.
pub(crate) fn of(cluster: &Cluster) -> Vec<(&Turn, &str)> {
    let (Some(file), Some(story)) = (cluster.file(), cluster.story()) else { return Vec::new() };
    let command = |name: &str| Some(file.workers().iter().find(|worker| worker.name == name)?.command.as_str());
    story.turns.iter().filter_map(|turn| Some((turn, command(&turn.call.name)?))).collect()
}

/// Among the clients of a plan.
pub(crate) fn places(cluster: &Cluster) -> Range<usize> {
    FIRST..FIRST + of(cluster).len()
}

fn name(turn: &Turn) -> String {
    format!("worker {} ({})", turn.session, quoted(&turn.call.name))
}

/// `like` has the host and the variables of all clients.
pub(crate) fn client(cluster: &Cluster, turn: &Turn, command: &str, like: &supervised::Client) -> supervised::Client {
    let command = shell(&format!("sleep {:.6}\n{command}", turn.start_us as f64 / 1e6));
    let mut client = supervised::Client::new(name(turn), like.address, command);
    client.lifetime = Lifetime::MayFail;
    client.environment = cluster.file().map(|file| file.environment().clone()).unwrap_or_default();
    client.environment.extend(postgres::variables(Ipv4Addr::LOCALHOST, port_of(turn.session)));
    client.blows.extend(turn.cut.and_then(|cut| {
        let (cue, blow) = (cut.cue(turn.session)?, cut.blow?);
        Some(Blow { cue, is_kill: blow.is_kill, duration: Duration::from_micros(blow.for_us) })
    }));
    client.environment.extend(like.environment.get_key_value("SEED").map(|(name, seed)| (name.clone(), seed.clone())));
    client.environment.insert("WORKER".into(), turn.session.to_string());
    // The compiled modules are on the disk of the server, which only that may change.
    client.environment.insert("PYTHONDONTWRITEBYTECODE".into(), "1".into());
    client
}

/// The end of what a command has printed, as evidence.
pub(crate) fn last_lines(printed: &Printed) -> Vec<String> {
    let mut lines: Vec<&Line> = printed.output.iter().chain(&printed.errors).collect();
    lines.sort_by_key(|line| line.time);
    lines[lines.len().saturating_sub(QUOTED)..].iter().map(|line| format!("| {}", printable(&line.text))).collect()
}

/// Tells how the worker at this place among the clients was struck.
pub(crate) fn blow(cluster: &Cluster, client: usize) -> Option<String> {
    let (turn, _) = *of(cluster).get(client.checked_sub(FIRST)?)?;
    let (cue, blow) = (turn.cut?.cue(turn.session)?, turn.cut?.blow?);
    let end = if blow.is_kill { "starts again" } else { "goes on" };
    Some(format!("{cue}, and {end} {:?} later", Duration::from_micros(blow.for_us)))
}

/// The verdict on the first worker that has failed, or that never reached the database. It comes with the transactions to show.
pub(crate) fn judge(
    cluster: &Cluster,
    outcome: &Outcome,
    run: &Interleaving,
    timeline: &Timeline,
) -> Option<(Verdict, Vec<u64>)> {
    let workers = of(cluster);
    let application = cluster.file()?.application();
    outcome.events.iter().find_map(|event| {
        let EventKind::ClientExited { client, exit } = event.kind else { return None };
        let (turn, command) = workers.get(client.checked_sub(FIRST)?)?;
        let statements: Vec<&Statement> = run.statements().filter(|it| it.origin.serial == turn.call.serial).collect();
        let found = |anomaly: &str, what: String| Finding {
            evidence: last_lines(&outcome.clients[client]),
            ..finding("worker", anomaly, &format!("{} {what}", name(turn)), timeline)
        };
        if NOT_STARTED.contains(&exit) {
            let what =
                format!("{exit}, so a program of `{command}` is missing: install it, or add its directory to PATH");
            Some((Verdict::Vacuous(found("missing-program", what)), Vec::new()))
        } else if statements.is_empty() {
            let what = format!("{exit} without sending a statement: it must connect to $DATABASE_URL, without TLS");
            Some((Verdict::Vacuous(found("no-connection", what)), Vec::new()))
        } else if exit == Exit::Code(0)
            || turn.cut.is_some_and(|cut| cut.blow.is_none()) && has_given_up(&statements)
            || application.is_excused("worker", &slug(&turn.call.name))
        {
            None
        } else {
            let last = statements.iter().max_by_key(|it| it.sent_ns).map(|it| &it.origin);
            let shown = run.blame(|transaction| Some(&transaction.origin) == last);
            Some((Verdict::Rule(found(&slug(&turn.call.name), exit.to_string())), shown))
        }
    })
}

/// Adds each worker to the account of a run.
pub(crate) fn count(account: &mut Account, cluster: &Cluster, outcome: &Outcome, run: &Interleaving) {
    for worker in cluster.file().iter().flat_map(|file| file.workers()) {
        let count = account.count(Item::new(ItemKind::Worker, &worker.name));
        count.expected = if worker.is_rare { Expectation::Rare } else { Expectation::Success };
    }
    let workers = of(cluster);
    for event in &outcome.events {
        let EventKind::ClientExited { client, exit } = event.kind else { continue };
        let Some((turn, _)) = client.checked_sub(FIRST).and_then(|place| workers.get(place)) else { continue };
        let statements: Vec<&Statement> = run.statements().filter(|it| it.origin.serial == turn.call.serial).collect();
        let count = account.count(Item::new(ItemKind::Worker, &turn.call.name));
        if exit != Exit::Code(0) {
            count.stop(&format!("it {exit}"));
        } else if statements.iter().any(|it| it.is_done() && !is_housekeeping(it)) {
            count.succeed(1);
        } else {
            let last = statements.iter().rev().find_map(|it| it.reply.as_ref().filter(|_| !it.is_done()));
            count.stop(last.map_or("it has sent no statement that does work", |reply| &reply.text));
        }
    }
}

/// Whether a worker has done nothing more after it has lost a connection. It may exit with an error then, and the invariants still
/// judge what it has left.
fn has_given_up(statements: &[&Statement]) -> bool {
    let Some(lost) = statements.iter().find(|it| it.is_lost()) else { return false };
    !statements.iter().any(|it| it.sent_ns > lost.sent_ns && it.is_done() && !is_housekeeping(it))
}

/// A pool may open a new connection before its program exits.
fn is_housekeeping(statement: &Statement) -> bool {
    statement.sql.split(';').all(|part| {
        let first_word = part.split(|c: char| !c.is_alphabetic()).find(|word| !word.is_empty());
        first_word.is_none_or(|word| ["set", "begin", "rollback"].iter().any(|it| word.eq_ignore_ascii_case(it)))
    })
}
