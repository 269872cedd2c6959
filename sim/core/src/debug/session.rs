//! The state of the debugger: a moment of the run and a node. It does what the commands say.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use super::command::{Command, Condition, Goal, HELP};
use super::{Film, Inside, Part, Table};
use crate::event::{Event, What};
use crate::report::{Report, moment};

pub(super) struct Session {
    film: Vec<Event>,
    report: Report,
    failure: Option<usize>,
    inside: Option<Box<dyn Inside>>,
    /// The place of the present event in the film.
    place: usize,
    node: u8,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reply {
    Text(String),
    Table(Table),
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
    pub fn new(Film { events: film, report, failure, inside }: Film) -> Self {
        let (place, blamed) = (failure.unwrap_or(0), report.outcome.finding().and_then(|finding| finding.node));
        let node = blamed.or_else(|| inside.as_ref()?.furthest(place).ok()?).unwrap_or(1);
        Self { film, report, failure, inside, place, node }
    }

    fn inside(&mut self) -> Result<&mut dyn Inside, String> {
        let refusal = "only the system `cluster` can look inside a node: try `nodes`, `events` or `back until WORDS`";
        Ok(&mut **self.inside.as_mut().ok_or(refusal)?)
    }

    /// What the events so far tell of each node. Nodes without Raft only run or are down.
    fn nodes(&self) -> Table {
        let has_roles = self.film.iter().any(|event| matches!(event.what, What::Role { .. }));
        let mut nodes: BTreeMap<u8, [String; 6]> = BTreeMap::new();
        for Event { node, what, .. } in &self.film[..=self.place] {
            let Some(node) = *node else { continue };
            let [name, role, known_term, log @ ..] = nodes.entry(node).or_default();
            *name = format!("n{node}");
            match what {
                What::Starts { life } => *role = format!("runs, life {life}"),
                What::Stops { .. } => *role = "down".into(),
                What::Role { role: new, term } => (*role, *known_term) = (new.clone(), term.to_string()),
                What::Log { last, commit, applied, term } => {
                    (*known_term, *log) = (term.to_string(), [last, commit, applied].map(u64::to_string));
                }
                _ => {}
            }
        }
        let columns = &["node", "role", "term", "last", "commit", "applied"][..if has_roles { 6 } else { 2 }];
        let rows = nodes.into_values().map(|row| row.into_iter().take(columns.len()).map(Some).collect()).collect();
        Table { columns: columns.iter().map(ToString::to_string).collect(), rows, ..Table::default() }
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
                let present = self.place;
                let place = self.inside()?.watch(present, is_back, sql)?;
                // The other nodes do not have that commit yet.
                self.node = self.inside()?.furthest(place)?.unwrap_or(self.node);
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
        Ok(match *question {
            Command::Events(count) => self.events(count),
            Command::Verdict => Reply::Text(self.verdict()),
            Command::Help => Reply::Text(HELP.to_owned()),
            Command::Nodes if self.inside.is_none() => Reply::Table(self.nodes()),
            Command::Nodes => Reply::Table(self.inside()?.nodes(place)?),
            Command::Choose(node) => {
                self.node = self.checked(Some(node))?;
                Reply::Text(format!("the node is n{node}"))
            }
            Command::Show(part, node) => {
                // Only a leader has locks, so that is the node which is meant.
                let node = if part == Part::Locks && node.is_none() { self.inside()?.leader(place)? } else { node };
                let node = self.checked(node)?;
                Reply::Table(self.inside()?.part(place, node, part)?)
            }
            Command::Sql(sql, node) => {
                let node = self.checked(node)?;
                Reply::Table(self.inside()?.query(place, node, sql)?)
            }
            Command::Serve(port) => {
                let node = self.node;
                let port = self.inside()?.serve(place, node, port)?;
                Reply::Text(format!("n{node} at {}: psql -h 127.0.0.1 -p {port}", moment(self.film[place].at_ns)))
            }
            _ => unreachable!("`obey` has done the moves"),
        })
    }

    pub fn keep_serving(mut self) {
        self.inside.iter_mut().for_each(|inside| inside.keep_serving());
    }

    fn checked(&mut self, node: Option<u8>) -> Result<u8, String> {
        match (node.unwrap_or(self.node), self.inside()?.size()) {
            (node, most) if (1..=most).contains(&node) => Ok(node),
            (node, most) => Err(format!("there is no node {node}: choose one from 1 to {most}")),
        }
    }

    fn shown(&self, place: usize) -> Shown {
        let event = &self.film[place];
        let event = self.inside.as_ref().map_or_else(|| event.clone(), |inside| inside.named(event));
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
            Goal::Failure => self.failure.ok_or_else(|| "the run has passed".to_owned()),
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
}
