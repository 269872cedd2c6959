//! Adds to a failure where the programs stood, and writes their core files. Both come from an inspected replay.

use std::time::Duration;

use anyhow::{Context, bail};
use scenarios::file::interleaving::Interleaving;
use sim_clients::port_of;
use sim_core::saved::Saved;
use sim_core::trace::Trace;
use sim_core::verdict::{Finding, Verdict};
use sim_supervisor::CoreArguments;
use sim_supervisor::cluster::Outcome;
use sim_supervisor::stack::{CoreRequest, Inspection, Moment, Sent, Sighting, describe};

use crate::cluster::name;
use crate::run::Run;
use crate::scenario::Scenario;
use crate::system::Programs;
use crate::timeline::{micros, printable};
use crate::workers;

/// Of the changes that power losses have destroyed, so many of the last ones are looked up, and so many different places are shown.
const INSPECTED_CHANGES: usize = 200;
const SHOWN_PLACES: usize = 3;

/// So many first characters of a statement are searched in what its worker has sent. The values of parameters come later.
const COMPARED: usize = 12;

/// What the replay of a failed run should collect.
pub(crate) fn inspection(scenario: &Scenario, failed: &Run) -> Inspection {
    let mut inspection = Inspection::default();
    inspection.changes = failed.destroyed.iter().rev().take(INSPECTED_CHANGES).map(|it| it.change).collect();
    inspection.sends = !workers::of(&scenario.cluster).is_empty();
    inspection
}

/// Gives each statement of a worker the line that has sent it: that of the last write before the reply, or better the last one with
/// its text.
pub(crate) fn add_sources(run: &mut Interleaving, sends: &[Sent]) {
    for statement in run.transactions.iter_mut().flat_map(|transaction| &mut transaction.statements) {
        let (port, end_ns) = (port_of(statement.origin.client as u32), statement.reply.as_ref().map(|it| it.at_ns));
        let is_earlier =
            |sent: &&Sent| sent.port == port && end_ns.is_none_or(|end| sent.time.as_nanos() <= end.into());
        let mut earlier = sends.iter().rev().filter(is_earlier);
        let start: String = statement.sql.chars().take(COMPARED).collect();
        let sent = earlier.clone().find(|sent| sent.text.contains(&start)).or_else(|| earlier.next());
        statement.source = sent.map(|sent| sent.frame.place.clone());
    }
}

/// The lines of evidence for a finding.
pub(crate) fn evidence(found: &Finding, Outcome { sightings, destroyed, logs, .. }: &Outcome) -> Vec<String> {
    let (node, nodes) = (found.node.map(|number| usize::from(number) - 1), logs.len());
    let is_of_node = |it: &&Sighting| node.is_none_or(|node| node == it.host);
    let crashes = sightings.crashes.iter().filter(is_of_node).filter(|it| micros(it.time) <= found.time_us);
    let matters = |it: &&Sighting| node.is_some() || it.host >= nodes || it.stack.own_frame().is_some();
    let hangs = sightings.at_end.iter().filter(is_of_node).filter(matters);
    let on_host = |sighting: &Sighting| {
        let host = if sighting.host < nodes { name(sighting.host) } else { "a client".into() };
        Sighting { thread: format!("on {host}, {}", sighting.thread), ..sighting.clone() }
    };
    let mut lines = describe(&crashes.chain(hangs).map(on_host).collect::<Vec<_>>());
    let mut places = Vec::new();
    for change in destroyed.iter().rev() {
        let stack = sightings.changes.get(&change.change).filter(|stack| stack.own_frame().is_some());
        if let Some(stack) = stack.filter(|stack| places.len() < SHOWN_PLACES && !places.contains(&stack.own_frame())) {
            places.push(stack.own_frame());
            lines.push(format!("at a power loss of {}, {}", name(change.node), change.text));
            lines.extend(stack.lines().iter().map(|line| format!("  {line}")));
        }
    }
    lines.iter().map(|line| printable(line)).collect()
}

/// `sim core` for the trace of a cluster.
pub fn write_core(file: &Saved, arguments: &CoreArguments) -> anyhow::Result<()> {
    let Trace { scenario, digest, .. } = Trace::<Programs>::parse(file)?;
    arguments.check_out()?;
    let nodes = scenario.cluster.nodes.len();
    let named = arguments.node.as_deref().map(|word| {
        let node = (0..nodes).find(|node| name(*node) == word).or((word == "clients").then_some(nodes));
        node.with_context(|| {
            format!("--node {word}: write {}, or clients", (0..nodes).map(name).collect::<Vec<_>>().join(", "))
        })
    });
    let named = named.transpose()?;
    let Run { report, timeline, .. } = Run::try_once(&scenario, None, None)?;
    let (moment, node) = if let Some(number) = arguments.at {
        let entry = timeline.entries.get(number as usize - 1);
        let entry = entry.with_context(|| format!("--at {number}: the run has {} events", timeline.entries.len()))?;
        (Moment::Time(Duration::from_micros(entry.at_us)), entry.node)
    } else {
        let Some(found) = report.outcome.finding() else {
            bail!("this run passes: choose one of its events with --at")
        };
        // An earlier exit of a server has nothing to do with a wrong answer.
        let moment = if matches!(report.outcome, Verdict::Safety(_)) { Moment::Time } else { Moment::Failure };
        let of_clients = ["worker", "client", "assertion"].contains(&&*found.checker).then_some(nodes);
        let time = Duration::from_nanos(found.time_us * 1_000 + 999);
        (moment(time), found.node.map(|number| usize::from(number) - 1).or(of_clients))
    };
    let host = named.or(node).filter(|_| arguments.process.is_none() || named.is_some());
    let mut inspection = Inspection::default();
    inspection.core = Some(CoreRequest { path: arguments.out.clone(), moment, host, process: arguments.process });
    let replay = Run::try_once(&scenario, None, Some(inspection))?;
    Ok(arguments.report(replay.core.as_ref(), replay.report.digest == digest)?)
}
