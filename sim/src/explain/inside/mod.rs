//! Lets the [debugger](sim_core::debug) look inside the nodes of the cluster. Each answer plays the run again up to its event.

mod serve;

use std::thread::JoinHandle;

use scenarios::file::Replica;
use scenarios::{Aim, Rows, Scenario, World as _};
use sim_core::debug::{Film, Inside, Part, Table};
use sim_core::event::Event;

use super::names::Names;
use super::recording::Recording;
use crate::universe::orrery::still;

/// How many of the last entries of a log are shown.
const SHOWN_ENTRIES: usize = 20;

struct Nodes {
    recording: Recording,
    names: Names,
    /// The last replica that was asked, with its place and its node.
    replica: Option<(usize, u8, Replica)>,
    servers: Vec<JoinHandle<()>>,
}

pub(crate) fn film(scenario: &Scenario) -> Film {
    let recording = Recording::of(scenario.clone());
    let names = Names::new(&recording.footage.film, &recording.footage.record.told());
    Film {
        events: recording.footage.film.clone(),
        report: recording.report.clone().without_remarks(),
        failure: recording.place_of_failure(),
        inside: Some(Box::new(Nodes { recording, names, replica: None, servers: Vec::new() })),
    }
}

fn table(Rows { columns, rows, tag, .. }: Rows) -> Table {
    Table { columns, rows, tag }
}

impl Inside for Nodes {
    fn size(&self) -> u8 {
        self.recording.scenario.nodes
    }

    fn named(&self, event: &Event) -> Event {
        self.names.event(event)
    }

    fn furthest(&self, place: usize) -> Result<Option<u8>, String> {
        self.recording.look(place, still::furthest)
    }

    fn leader(&self, place: usize) -> Result<Option<u8>, String> {
        self.recording.look(place, |universe| universe.find(Aim::Leader))
    }

    fn nodes(&self, place: usize) -> Result<Table, String> {
        self.recording.look(place, still::nodes).map(table)
    }

    fn part(&self, place: usize, node: u8, part: Part) -> Result<Table, String> {
        let mut rows = self.recording.look(place, |universe| still::part(universe, node, part))??;
        if part == Part::Log {
            rows.rows.drain(..rows.rows.len().saturating_sub(SHOWN_ENTRIES));
            rows.rows.iter_mut().flatten().flatten().for_each(|text| *text = self.names.name(text));
        }
        Ok(table(rows))
    }

    fn query(&mut self, place: usize, node: u8, sql: &str) -> Result<Table, String> {
        let replica = match self.replica.take() {
            Some((at, of, replica)) if (at, of) == (place, node) => replica,
            _ => self.recording.replica(place, node)?,
        };
        let (.., replica) = self.replica.insert((place, node, replica));
        replica.query(sql, self.recording.footage.film[place].at_ns).map(table).map_err(|error| error.to_string())
    }

    fn serve(&mut self, place: usize, node: u8, port: u16) -> Result<u16, String> {
        let (store, at_ns) = (self.recording.store(place, node)?, self.recording.footage.film[place].at_ns);
        let (port, server) =
            serve::start(port, store, at_ns).map_err(|error| format!("cannot listen on port {port}: {error}"))?;
        self.servers.push(server);
        Ok(port)
    }

    fn keep_serving(&mut self) {
        if let Some(server) = self.servers.pop() {
            commands::note!("serving until Ctrl-C");
            server.join().expect("a listener does not panic");
        }
    }

    fn watch(&self, present: usize, is_back: bool, sql: &str) -> Result<usize, String> {
        let recording @ Recording { scenario, footage, .. } = &self.recording;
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
            if if is_back { place >= present } else { found.is_some() } {
                break;
            }
            if replica.apply(&logged.entry).is_some() {
                let has_rows = has_rows(&replica, logged.at_ns);
                if has_rows && !had_rows && (is_back || place > present) {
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
