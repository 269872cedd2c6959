//! One list of all that happened in a run: events of the supervisor, faults, the nodes' own logs, and operations.
//!
//! The number of an event, as verdicts and `why` name it, is its place in this list, counted from 1.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use checkers::history::Outcome as Answer;
use sim_clients::{Judgement, Verdict};
use sim_core::event::{self, Event};
use sim_core::in_words;
use sim_core::report::moment;
use sim_supervisor::cluster::{EventKind, Exit, Line, Outcome};

use crate::cluster::name;
use crate::crash::{self, Unprovoked};
use crate::faults::{About, Kind, gives, runs};
use crate::scenario::Scenario;
use crate::workers;

#[derive(Default)]
pub(crate) struct Timeline {
    /// In order of time.
    pub entries: Vec<Entry>,
    /// When the clients and the faults began.
    pub work_us: Option<u64>,
    pub end_us: u64,
}

pub(crate) struct Entry {
    pub at_us: u64,
    pub node: Option<usize>,
    pub text: String,
    pub what: What,
}

#[derive(PartialEq)]
pub(crate) enum What {
    /// The clients and the faults begin.
    Unrest,
    /// The faults end.
    Peace,
    Event,
    /// A server starts.
    Start,
    /// A server has ended by itself.
    Exit {
        /// `None` if it does not count against the server.
        unprovoked: Option<Unprovoked>,
    },
    Fault {
        /// Among those of the scenario.
        place: usize,
        kind: Kind,
        until_us: u64,
    },
    /// A line that a node has printed, or else a client on standard error.
    Log,
    /// It stands at the time of its answer, or of its call if it got none.
    Operation {
        client: String,
        since_us: u64,
        answer: Answer,
        writes: bool,
        observes: bool,
        is_blamed: bool,
    },
}

impl Entry {
    pub fn is_blamed(&self) -> bool {
        matches!(self.what, What::Operation { is_blamed: true, .. })
    }

    pub fn start_us(&self) -> u64 {
        if let What::Operation { since_us, .. } = self.what { since_us } else { self.at_us }
    }

    /// The text, with who has said or done it.
    pub fn sentence(&self) -> String {
        let Self { node, text, what, .. } = self;
        match what {
            What::Log => format!("{} | {text}", node.map_or_else(|| "client".into(), name)),
            What::Operation { client, answer, .. } => {
                let end = match answer {
                    Answer::Ok => "",
                    Answer::Failed => " (failed)",
                    Answer::Unknown => " (its outcome is unknown)",
                };
                format!(
                    "client {client}{}: {text}{end}",
                    node.map_or(String::new(), |node| format!(" at {}", name(node)))
                )
            }
            _ => text.clone(),
        }
    }

    pub fn line(&self) -> String {
        format!("{}  {}", moment(self.at_us * 1_000), self.sentence())
    }
}

impl Timeline {
    /// `history` has the lines that were judged.
    pub fn of(scenario: &Scenario, outcome: &Outcome, history: &[&Line], judgement: Option<&Judgement>) -> Self {
        let work_us = time_of(outcome, &EventKind::ClientsStarted);
        let mut timeline = Self { entries: Vec::new(), work_us, end_us: micros(outcome.time) };
        for event in &outcome.events {
            timeline.add_event(scenario, outcome, event.time, &event.kind);
        }
        let of_nodes = outcome.logs.iter().enumerate().map(|(node, lines)| (Some(node), lines));
        let of_clients =
            outcome.clients.iter().enumerate().filter(|(place, _)| !workers::places(&scenario.cluster).contains(place));
        for (node, lines) in of_nodes.chain(of_clients.map(|(_, client)| (None, &client.errors))) {
            for line in lines {
                timeline.add(line.time, node, &line.text, What::Log);
            }
        }
        for (place, (turn, _)) in workers::of(&scenario.cluster).into_iter().enumerate() {
            let printed = &outcome.clients[workers::FIRST + place];
            for line in printed.output.iter().chain(&printed.errors) {
                timeline.add(line.time, None, &format!("worker {}: {}", turn.session, line.text), What::Log);
            }
        }
        if let Some(judgement) = judgement {
            timeline.add_operations(history, judgement, scenario.cluster.nodes.len());
        }
        timeline.entries.sort_by_key(|entry| entry.at_us);
        timeline
    }

    /// The entries as the events that all systems have.
    pub fn events(&self) -> Vec<Event> {
        let (mut lives, mut clients) = (BTreeMap::new(), BTreeMap::new());
        let client_of =
            |entry: &Entry| if let What::Operation { client, .. } = &entry.what { Some(client.clone()) } else { None };
        // A lane needs a number, and a user's clients can have any names.
        let are_numbers = self.entries.iter().filter_map(client_of).all(|client| client.parse::<u32>().is_ok());
        let event = |(n, entry): (u64, &Entry)| {
            let (node, text) = (entry.node.map(|node| node as u8 + 1), entry.text.clone());
            let what = match &entry.what {
                What::Unrest => event::What::Unrest,
                What::Peace => event::What::Peace,
                What::Start => {
                    event::What::Starts { life: *lives.entry(node).and_modify(|life| *life += 1).or_insert(1) }
                }
                What::Exit { .. } => event::What::Stops { why: text },
                What::Fault { kind, until_us, .. } => {
                    event::What::fault(kind.name(), text, node, Some(until_us * 1_000))
                }
                What::Operation { client, since_us, answer, .. } => {
                    let next = clients.len() as u32 + 1;
                    let (client, text) = match client.parse() {
                        Ok(number) if are_numbers => (number, text),
                        _ => (*clients.entry(client.clone()).or_insert(next), format!("({client}) {text}")),
                    };
                    let outcome = match answer {
                        Answer::Ok => event::Outcome::Ok,
                        Answer::Failed => event::Outcome::Failed,
                        Answer::Unknown => event::Outcome::Unknown,
                    };
                    let text = entry.node.map_or(String::new(), |node| format!("at {}: ", name(node))) + &text;
                    event::What::Answer { client, outcome, text, since_ns: Some(since_us * 1_000) }
                }
                _ => event::What::note(entry.sentence()),
            };
            Event { n, at_ns: entry.at_us * 1_000, node, what }
        };
        (1..).zip(&self.entries).map(event).collect()
    }

    /// How many entries there are up to this time.
    pub fn count_until(&self, us: u64) -> usize {
        self.entries.partition_point(|entry| entry.at_us <= us)
    }

    fn add(&mut self, time: Duration, node: Option<usize>, text: &str, what: What) {
        self.entries.push(Entry { at_us: micros(time), node, text: printable(text), what });
    }

    fn add_event(&mut self, scenario: &Scenario, outcome: &Outcome, time: Duration, event: &EventKind) {
        let on = |node: usize, text: &str| (Some(node), format!("{} {text}", name(node)), What::Event);
        let phase = |text: &str, what| (None, text.to_owned(), what);
        let (node, text, what) = match *event {
            EventKind::ClientsStarted => phase("the clients start", What::Unrest),
            EventKind::Healed => phase("the faults end", What::Peace),
            EventKind::FinalClientStarted => phase("the final client starts", What::Event),
            EventKind::Started { node } => (Some(node), format!("{} starts", name(node)), What::Start),
            EventKind::Ready { node } => on(node, "is ready"),
            EventKind::Exited { node, exit } => {
                let unprovoked = crash::judge(scenario, outcome, node, time, exit);
                (Some(node), format!("{} {exit}", name(node)), What::Exit { unprovoked })
            }
            EventKind::Destroyed { ref changes, .. } if changes.is_empty() => return,
            EventKind::Destroyed { node, ref changes } => {
                on(node, &format!("had not synced all: {}", first_few(changes)))
            }
            EventKind::DiskFailed { node, ref call } => on(node, &format!("fails at {call}")),
            EventKind::FaultBegan { fault } => {
                let About { kind, node, text } = scenario.about(&scenario.faults[fault]);
                let end = time_of(outcome, &EventKind::FaultEnded { fault }).filter(|_| kind != Kind::Failover);
                (node, text, What::Fault { place: fault, kind, until_us: end.unwrap_or(self.end_us) })
            }
            // One entry tells the end of all faults that last until then.
            EventKind::FaultEnded { .. } if time_of(outcome, &EventKind::Healed) == Some(micros(time)) => return,
            EventKind::FaultEnded { fault } => match scenario.about(&scenario.faults[fault]) {
                // These take no time, or a start or a command tells their end.
                About { kind: Kind::Kill | Kind::PowerLoss | Kind::Reset | Kind::Failover | Kind::Upgrade, .. } => {
                    return;
                }
                About { node, text, .. } => (node, format!("no longer: {text}"), What::Event),
            },
            EventKind::Aimed { node, is_leader, ref cue, .. } => {
                let role = if is_leader { "leads, and " } else { "" };
                let deed = cue.as_ref().map_or_else(
                    || "is the target of a fault, without a cue".into(),
                    |cue| format!("{}: a fault has waited for that", gives(cue)),
                );
                let entry = on(node, &format!("{role}{deed}"));
                // Several faults can share a cue.
                if self.entries.last().is_some_and(|last| last.at_us == micros(time) && last.text == entry.1) {
                    return;
                }
                entry
            }
            EventKind::MaintenanceStarted { node, maintenance } => {
                on(node, &runs(&scenario.maintenance[maintenance].command))
            }
            EventKind::MaintenanceExited { node, exit } => on(node, &format!("ends its maintenance, which {exit}")),
            EventKind::ActionExited { exit, .. } => (None, format!("the command of the failover {exit}"), What::Event),
            // The relay has printed the cue of each blow.
            EventKind::ClientExited { exit: Exit::Code(0), .. } | EventKind::ClientStruck { .. } => return,
            EventKind::ClientRestarted { .. } => (None, "a worker starts again".into(), What::Event),
            EventKind::ClientExited { exit, .. } => (None, format!("a client {exit}"), What::Event),
            _ => (None, in_words!("{event:?}"), What::Event),
        };
        self.add(time, node, &text, what);
    }

    fn add_operations(&mut self, history: &[&Line], Judgement { verdict, operations, .. }: &Judgement, nodes: usize) {
        let blamed: BTreeSet<&usize> = if let Verdict::Violated(symptom) = verdict {
            symptom.operations.iter().collect()
        } else {
            BTreeSet::new()
        };
        let time = |line: usize| history.get(line.saturating_sub(1)).map_or(Duration::ZERO, |line| line.time);
        for (place, operation) in operations.iter().enumerate() {
            let what = What::Operation {
                client: printable(&operation.client),
                since_us: micros(time(operation.first_line)),
                answer: operation.outcome,
                writes: operation.writes,
                observes: operation.observes,
                is_blamed: blamed.contains(&place),
            };
            let node = operation.node.filter(|number| (1..=nodes).contains(number)).map(|number| number - 1);
            self.add(time(operation.last_line.unwrap_or(operation.first_line)), node, &operation.text, what);
        }
    }
}

fn time_of(outcome: &Outcome, kind: &EventKind) -> Option<u64> {
    outcome.events.iter().find(|event| event.kind == *kind).map(|event| micros(event.time))
}

fn first_few(changes: &[String]) -> String {
    match changes.split_at_checked(3) {
        Some((first, rest @ [_, ..])) => format!("{}; and {} more", first.join("; "), rest.len()),
        _ => changes.join("; "),
    }
}

pub(crate) fn micros(time: Duration) -> u64 {
    time.as_micros() as u64
}

/// One line that cannot control a terminal.
pub(crate) fn printable(text: &str) -> String {
    text.replace(['\t', '\n', '\r'], " ").replace(char::is_control, "\u{fffd}")
}
