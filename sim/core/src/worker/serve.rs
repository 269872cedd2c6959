//! The side of a worker: it reads requests, and plays universes in its own process.

use std::io::{self, BufRead as _, BufReader};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::parent_id;
use std::thread::{self, Builder};
use std::time::Duration;

use anyhow::Context as _;
use serde::de::DeserializeOwned;

use super::{Reply, Request, Run, Setup, Source, line_of, send, stack_dump};
use crate::host::stacks;
use crate::report::Report;
use crate::saved::Saved;
use crate::{Played, Purpose, Universe, isolation, shrink};

pub(super) const SHRINKING_TIME: Duration = Duration::from_mins(1);

/// Answers requests in this process.
pub(crate) struct Player<'a> {
    pub draw: &'a dyn Fn(u64) -> Universe,
    pub load: &'a dyn Fn(&Saved) -> anyhow::Result<Universe>,
    pub page: &'a dyn Fn(&Saved, &str) -> anyhow::Result<String>,
}

impl Player<'_> {
    pub fn answer(&self, request: &Request) -> Reply {
        self.try_answer(request).unwrap_or_else(|error| Reply::Refused(format!("{error:#}")))
    }

    fn try_answer(&self, request: &Request) -> anyhow::Result<Reply> {
        let (report, universe) = match request {
            Request::Play { source: source @ Source::Json(_), twice: false } => {
                let universe = self.universe(source)?;
                let Played { report, idle, .. } = universe.play_for(Purpose::Shrinking);
                let run = Run::new(universe.system(), report.without_remarks(), None);
                return Ok(Reply::Run(Box::new(Run { idle: idle.into_iter().map(String::from).collect(), ..run })));
            }
            Request::Play { source, twice } => {
                let universe = self.universe(source)?;
                (if *twice { isolation::twice(|| universe.play()) } else { universe.play() }, universe)
            }
            Request::Assume { source, outcome } => {
                let universe = self.universe(source)?;
                (
                    Report { outcome: outcome.clone(), ..Report::new(universe.seed(), universe.describe().name) },
                    universe,
                )
            }
            Request::Shrink { trace, jobs } => {
                let options = shrink::Options { jobs: *jobs, time_limit: SHRINKING_TIME, steps: None, progress: false };
                let file = Saved::read(trace)?;
                let (report, small) = (self.load)(&file)?.shrunk(&options)?;
                return Ok(Reply::Run(Box::new(Run::new(&file.system(), report, Some(String::from_utf8(small)?)))));
            }
            Request::Page { trace, replay } => return (self.page)(&Saved::read(trace)?, replay).map(Reply::Page),
        };
        let trace = (!report.outcome.is_pass()).then(|| String::from_utf8(universe.trace(&report))).transpose()?;
        let files = universe.opened_files(&report.digest);
        Ok(Reply::Run(Box::new(Run { files, ..Run::new(universe.system(), report, trace) })))
    }

    fn universe(&self, source: &Source) -> anyhow::Result<Universe> {
        Ok(match source {
            Source::Seed(seed) => (self.draw)(*seed),
            Source::Branch(seed, branch) => (self.draw)(*seed).branched(*branch),
            Source::Trace(path) => (self.load)(&Saved::read(path)?)?,
            Source::Json(trace) => (self.load)(&Saved::in_memory(trace))?,
            Source::Neighbour(source, seed) => self.universe(source)?.with_seed(*seed),
            Source::Past(source, excused) => self.universe(source)?.past(excused).context("the run cannot go on")?,
        })
    }
}

/// A worker's connection to its sweep.
pub(crate) struct Connection(BufReader<UnixStream>);

impl Connection {
    pub fn open() -> anyhow::Result<(Self, Setup)> {
        end_with_parent()?;
        stack_dump::listen()?;
        let mut connection = Self(BufReader::new(io::stdin().as_fd().try_clone_to_owned()?.into()));
        let setup = connection.receive().ok().flatten().context("only a sweep can start a worker")?;
        Ok((connection, setup))
    }

    /// Says with an empty line that the worker is ready, and answers until the sweep has ended.
    pub fn serve(mut self, player: &Player<'_>) -> anyhow::Result<()> {
        send(self.0.get_ref(), b"\n")?;
        while let Some(request) = self.receive()? {
            send(self.0.get_ref(), &line_of(&player.answer(&request))?)?;
        }
        Ok(())
    }

    fn receive<T: DeserializeOwned>(&mut self) -> anyhow::Result<Option<T>> {
        let mut line = Vec::new();
        Ok((self.0.read_until(b'\n', &mut line)? > 0).then(|| serde_json::from_slice(&line)).transpose()?)
    }
}

/// Otherwise a universe that hangs would outlive a sweep that is killed.
fn end_with_parent() -> io::Result<()> {
    let parent = parent_id();
    let watch = move || {
        while parent_id() == parent {
            thread::park_timeout(Duration::from_millis(200));
        }
        std::process::exit(0);
    };
    Builder::new().stack_size(stacks::SHALLOW).spawn(watch).map(drop::<thread::JoinHandle<()>>)
}
