//! The state of the debugger: a moment of the run and a node. It does what the commands say.

use std::collections::BTreeMap;
use std::fmt;
use std::thread::JoinHandle;

use scenarios::Rows;
use scenarios::file::Replica;
use serde::Serialize;

use super::command::{Command, Condition, Goal, HELP};
use super::serve;
use crate::explain::names::Names;
use crate::explain::narrate::moment;
use crate::explain::recording::Recording;
use crate::travel::Loaded;
use crate::universe::orrery::still::{self, Part};
use sim_core::event::{Event, What};
use sim_core::report::Report;
use sim_core::{Played, Purpose};

/// How many of the last entries of a log are shown.
const SHOWN_ENTRIES: usize = 20;

pub(super) struct Session {
    film: Vec<Event>,
    report: Report,
    /// `None` for any other system.
    cluster: Option<Recording>,
    names: Names,
    /// The place of the present event in the film.
    place: usize,
    node: u8,
    /// The last replica that was asked, with its place and its node.
    replica: Option<(usize, u8, Replica)>,
    servers: Vec<JoinHandle<()>>,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reply {
    Text(String),
    Table(Rows),
    Events(Vec<Shown>),
}

#[derive(Serialize)]
pub(super) struct Shown {
    event: u64,
    at_ns: u64,
    node: Option<u8>,
    text: String,
    is_present: bool,
}

impl fmt::Display for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mark, node) =
            (if self.is_present { '→' } else { ' ' }, self.node.map_or(String::new(), |id| format!("n{id}")));
        write!(f, "{mark} event {:<6} {}  {node:<3} {}", self.event, moment(self.at_ns), self.text)
    }
}

impl Session {
    /// Begins at the failure, or else at the start.
    pub fn new(trace: Loaded) -> Self {
        let (film, report, cluster) = match trace {
            Loaded::Cluster(scenario) => {
                let recording = Recording::of(*scenario);
                (recording.footage.film.clone(), recording.report.clone().without_remarks(), Some(recording))
            }
            Loaded::Other(universe) => {
                let Played { mut story, report, .. } = universe.play_for(Purpose::Story);
                let (n, at_ns) = story.last().map_or((0, 0), |last| (last.n, last.at_ns));
                let end = report
                    .outcome
                    .finding()
                    .map_or(What::note("the run ends"), |it| What::Violation { text: it.message.clone() });
                story.push(Event { n, at_ns, node: None, what: end });
                (story, report.without_remarks(), None)
            }
        };
        let names = cluster.as_ref().map(|it| Names::new(&film, &it.footage.record.told())).unwrap_or_default();
        let mut session = Self { film, report, cluster, names, place: 0, node: 1, replica: None, servers: Vec::new() };
        session.place = session.place_of_failure().unwrap_or(0);
        let blamed = session.report.outcome.finding().and_then(|finding| finding.node);
        let furthest = || session.cluster.as_ref()?.look(session.place, still::furthest).ok()?;
        session.node = blamed.or_else(furthest).unwrap_or(1);
        session
    }

    fn place_of_failure(&self) -> Option<usize> {
        self.cluster
            .as_ref()
            .map_or_else(|| self.report.outcome.finding().map(|_| self.film.len() - 1), Recording::place_of_failure)
    }

    fn recording(&self) -> Result<&Recording, String> {
        let refusal = "only the system `cluster` can look inside a node: try `nodes`, `events` or `back until WORDS`";
        self.cluster.as_ref().ok_or_else(|| refusal.to_owned())
    }

    /// What the events so far tell of each node.
    fn nodes(&self) -> Rows {
        let mut nodes: BTreeMap<u8, [String; 6]> = BTreeMap::new();
        for Event { node, what, .. } in &self.film[..=self.place] {
            let Some(node) = *node else { continue };
            let [name, role, known_term, log @ ..] = nodes.entry(node).or_default();
            *name = format!("n{node}");
            match what {
                What::Starts { life } => *role = format!("runs, life {life}"),
                What::Stops { .. } => *role = "down".into(),
                What::Role { role: new, term } => (*role, *known_term) = (new.clone(), term.to_string()),
                What::Log { last, commit, applied, .. } => *log = [last, commit, applied].map(u64::to_string),
                _ => {}
            }
        }
        let mut rows = Rows::default();
        rows.columns = ["node", "role", "term", "last", "commit", "applied"].map(String::from).into();
        rows.rows = nodes.into_values().map(|row| row.map(Some).into()).collect();
        rows
    }

    pub fn prompt(&self) -> String {
        format!("{} n{}> ", moment(self.film[self.place].at_ns), self.node)
    }

    pub fn verdict(&self) -> String {
        let report = &self.report;
        let message = report.outcome.finding().map_or(String::new(), |finding| format!("\n{}", finding.message));
        format!("{} digest={}{message}", report.outcome.line(report.seed), report.digest)
    }

    /// Returns `None` to quit. An error says why the command cannot be done, and then nothing has changed.
    pub fn obey(&mut self, command: Command<'_>) -> Result<Option<Reply>, String> {
        let place = match command {
            Command::Goto(goal) => self.find(&goal)?,
            Command::Move { by, is_notable } => self.moved(by, is_notable),
            Command::Until { is_back, condition: Condition::Words(words) } => self.search(is_back, words)?,
            Command::Until { is_back, condition: Condition::Query(sql) } => {
                let place = self.watch(is_back, sql)?;
                // The other nodes do not have that commit yet.
                self.node = self.recording()?.look(place, still::furthest)?.unwrap_or(self.node);
                place
            }
            Command::Quit => return Ok(None),
            question => return self.answer(&question).map(Some),
        };
        self.place = place;
        Ok(Some(self.events(0)))
    }

    fn answer(&mut self, question: &Command<'_>) -> Result<Reply, String> {
        let place = self.place;
        match *question {
            Command::Events(count) => return Ok(self.events(count)),
            Command::Nodes if self.cluster.is_none() => return Ok(Reply::Table(self.nodes())),
            Command::Verdict => return Ok(Reply::Text(self.verdict())),
            Command::Help => return Ok(Reply::Text(HELP.to_owned())),
            _ => self.recording()?,
        };
        let recording = self.cluster.as_ref().expect("the other systems were refused");
        Ok(match *question {
            Command::Nodes => Reply::Table(recording.look(place, still::nodes)?),
            Command::Choose(node) => {
                self.node = self.checked(Some(node))?;
                Reply::Text(format!("the node is n{node}"))
            }
            Command::Show(part, node) => {
                // Only a leader has locks, so that is the node which is meant.
                let (is_leader_meant, node) = (part == Part::Locks && node.is_none(), self.checked(node)?);
                let leader =
                    |universe: &crate::universe::Universe| scenarios::World::find(universe, scenarios::Aim::Leader);
                let mut rows = recording.look(place, |universe| {
                    still::part(universe, leader(universe).filter(|_| is_leader_meant).unwrap_or(node), part)
                })??;
                if part == Part::Log {
                    rows.rows.drain(..rows.rows.len().saturating_sub(SHOWN_ENTRIES));
                    rows.rows.iter_mut().flatten().flatten().for_each(|text| *text = self.names.name(text));
                }
                Reply::Table(rows)
            }
            Command::Sql(sql, node) => {
                let node = self.checked(node)?;
                let replica = match self.replica.take() {
                    Some((at, of, replica)) if (at, of) == (place, node) => replica,
                    _ => recording.replica(place, node)?,
                };
                let (.., replica) = self.replica.insert((place, node, replica));
                Reply::Table(
                    replica.query(sql, recording.footage.film[place].at_ns).map_err(|error| error.to_string())?,
                )
            }
            Command::Serve(port) => {
                let (store, at_ns) = (recording.store(place, self.node)?, recording.footage.film[place].at_ns);
                let (port, server) = serve::start(port, store, at_ns)
                    .map_err(|error| format!("cannot listen on port {port}: {error}"))?;
                self.servers.push(server);
                Reply::Text(format!("n{} at {}: psql -h 127.0.0.1 -p {port}", self.node, moment(at_ns)))
            }
            _ => unreachable!("`obey` has done the moves"),
        })
    }

    /// If a script has begun to serve, goes on with that until the process is ended.
    pub fn keep_serving(mut self) {
        if let Some(server) = self.servers.pop() {
            commands::note!("serving until Ctrl-C");
            server.join().expect("a listener does not panic");
        }
    }

    fn checked(&self, node: Option<u8>) -> Result<u8, String> {
        match (node.unwrap_or(self.node), self.recording()?.scenario.nodes) {
            (node, most) if (1..=most).contains(&node) => Ok(node),
            (node, most) => Err(format!("there is no node {node}: choose one from 1 to {most}")),
        }
    }

    fn shown(&self, place: usize) -> Shown {
        let event = self.names.event(&self.film[place]);
        Shown {
            event: event.n,
            at_ns: event.at_ns,
            node: event.node,
            text: event.what.to_string(),
            is_present: place == self.place,
        }
    }

    fn events(&self, around: usize) -> Reply {
        let last = self.place.saturating_add(around).min(self.film.len() - 1);
        Reply::Events((self.place.saturating_sub(around)..=last).map(|place| self.shown(place)).collect())
    }

    fn find(&self, goal: &Goal) -> Result<usize, String> {
        match *goal {
            Goal::Time(at_ns) => Ok(self.film.partition_point(|event| event.at_ns <= at_ns).saturating_sub(1)),
            Goal::Event(n) => Ok(self.film.partition_point(|event| event.n <= n).saturating_sub(1)),
            Goal::Failure => self.place_of_failure().ok_or_else(|| "the run has passed".to_owned()),
        }
    }

    /// The places after the present one, or those before it with the nearest first.
    fn ahead(&self, is_back: bool) -> Box<dyn Iterator<Item = usize>> {
        if is_back { Box::new((0..self.place).rev()) } else { Box::new(self.place + 1..self.film.len()) }
    }

    fn moved(&self, by: i64, is_notable: bool) -> usize {
        let is_routine = |what: &What| {
            matches!(what, What::Message { .. } | What::Arrives { .. } | What::Log { .. } | What::Probe { .. })
        };
        let places = self.ahead(by < 0).filter(|&place| !is_notable || !is_routine(&self.film[place].what));
        places.take(by.unsigned_abs() as usize).last().unwrap_or(self.place)
    }

    fn search(&self, is_back: bool, words: &str) -> Result<usize, String> {
        let wanted = words.to_lowercase();
        let has_all = |&place: &usize| {
            let text = self.shown(place).to_string().to_lowercase();
            // `n1` must not find `n10`, and `fault` not `default`.
            let is_whole = |word: &str| {
                text.match_indices(word).any(|(at, _)| {
                    !text[..at].ends_with(char::is_alphabetic)
                        && !text[at + word.len()..].starts_with(|c: char| c.is_ascii_digit())
                })
            };
            wanted.split_whitespace().all(is_whole)
        };
        let side = if is_back { "earlier" } else { "later" };
        self.ahead(is_back).find(has_all).ok_or_else(|| format!("no {side} event has these words"))
    }

    /// Finds the nearest commit after which a query returns rows, though it returned none before.
    fn watch(&self, is_back: bool, sql: &str) -> Result<usize, String> {
        let recording @ Recording { scenario, footage, .. } = self.recording()?;
        let (mut replica, mut found, mut has_run, mut error) = (Replica::of(scenario), None, false, None);
        // The query fails as long as its tables do not exist.
        let mut has_rows = |replica: &Replica, at_ns| {
            let rows = replica.query(sql, at_ns).map_err(|why| error = Some(why));
            has_run |= rows.is_ok();
            rows.is_ok_and(|rows| !rows.rows.is_empty())
        };
        let mut had_rows = has_rows(&replica, 0);
        for logged in &footage.log {
            let place = recording.place_at(logged.at_ns);
            if if is_back { place >= self.place } else { found.is_some() } {
                break;
            }
            if replica.apply(&logged.entry).is_some() {
                let has_rows = has_rows(&replica, logged.at_ns);
                if has_rows && !had_rows && (is_back || place > self.place) {
                    found = Some(place);
                }
                had_rows = has_rows;
            }
        }
        found.ok_or_else(|| match error.filter(|_| !has_run) {
            Some(error) => error.to_string(),
            None => {
                format!("the query begins to return rows at no {} commit", if is_back { "earlier" } else { "later" })
            }
        })
    }
}
