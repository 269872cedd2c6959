//! Runs the scripts of a story, each session in a thread of its own.

use std::time::{Duration, Instant};

use engine::sql::types::Value;
use scenarios::file::interleaving::{Origin, Reply, Statement};
use scenarios::file::{Application, real};
use scenarios::{Answer, Client, Executed, Failure, Recorder};

use super::commits::{Ended, Transaction};
use super::complete;
use super::cuts::Forecast;
use super::plain::Plain;
use super::story::{Progress, Story, Turn};
use super::watcher::Watcher;
use crate::phases::{Job, Stop, in_threads};
use crate::protocols::postgres::Postgres;
use crate::session::Session;

/// Returns the record of all sessions. No turn begins after an invariant is broken.
pub(super) fn run(
    job: &Job,
    application: &Application,
    story: &Story,
    watcher: &Watcher<'_>,
) -> Result<Recorder, Stop> {
    // Turns that are late still run, but leave the final phase most of the time for the recovery.
    let deadline = watcher.began() + job.duration + job.patience / 2;
    let sessions = story.sessions();
    let recorders = in_threads(sessions.len() as u32, |number| {
        let id = sessions[number as usize];
        let mut plain = Plain::new(Session::new(job, id, Postgres::open), watcher.began(), deadline);
        plain.session.connect(deadline);
        let mut driver = Driver {
            plain,
            watcher,
            progress: None,
            attempts: 0,
            forecast: Forecast::default(),
            transaction: Transaction::default(),
        };
        let (mut recorder, mut turns) = (Recorder::new(), story.turns.iter().filter(|turn| turn.session == id));
        complete(real::run_scripts(application, &mut driver, &mut recorder, |driver| {
            let turn = turns.next().filter(|_| !watcher.is_broken())?;
            driver.await_turn(turn).then(|| turn.call.clone())
        }));
        recorder
    })?;
    let mut all = Recorder::new();
    for recorder in recorders {
        all.merge(recorder);
    }
    Ok(all)
}

/// A session that holds its statements back and loses its connection as its turn says.
struct Driver<'a, 'job> {
    plain: Plain<'a>,
    watcher: &'a Watcher<'job>,
    /// `None` before the first turn.
    progress: Option<Progress<'a>>,
    /// Of the present turn.
    attempts: u32,
    forecast: Forecast,
    transaction: Transaction,
}

impl<'a> Driver<'a, '_> {
    /// Returns whether the turn may begin.
    fn await_turn(&mut self, turn: &'a Turn) -> bool {
        let due = self.watcher.began() + Duration::from_micros(turn.start_us);
        std::thread::sleep(due.min(self.plain.deadline).saturating_duration_since(Instant::now()));
        (self.progress, self.attempts) = (Some(Progress::of(turn)), 0);
        Instant::now() < self.plain.deadline && !self.watcher.is_broken()
    }
}

impl Client for Driver<'_, '_> {
    fn id(&self) -> u64 {
        self.plain.id()
    }

    fn now(&self) -> u64 {
        self.plain.now()
    }

    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<Executed, Failure> {
        self.plain.execute(sql, params).await
    }

    async fn sleep(&mut self, duration_us: u64) {
        self.plain.sleep(duration_us).await;
    }

    /// Each attempt begins with it.
    async fn open_session(&mut self) -> u64 {
        self.attempts += 1;
        self.plain.open_session().await
    }

    async fn send(&mut self, sql: &str) -> Answer {
        let commits = self.forecast.follow(sql);
        let progress = self.progress.as_mut().expect("a turn has begun");
        let ((hold_us, cut), call) = (progress.count(commits), &progress.turn.call);
        std::thread::sleep(Duration::from_micros(hold_us));

        let mut origin = Origin::default();
        (origin.client, origin.serial, origin.part) = (self.plain.id(), call.serial, self.attempts - 1);
        origin.name.clone_from(&call.name);
        let mut statement = Statement::new(origin, self.plain.id(), sql, self.plain.now());
        let event = self.plain.session.event("sql", None);
        self.watcher.begin(&event, &statement, self.plain.session.connection().map_or(0, Postgres::process));
        let lost = || Answer::new(Err(Failure::Unknown { reason: "the connection is lost".to_owned() }));
        let mut answer = if cut.is_none_or(|cut| cut.is_after) { self.plain.send(sql).await } else { lost() };
        let ended = self.transaction.follow(&answer.result, answer.is_in_transaction == Some(true));
        if cut.is_some() {
            self.plain.session.leave();
            answer = lost();
            statement.unseen_commit_ns = matches!(ended, Ended::Committed | Ended::Written).then(|| self.plain.now());
        }
        let is_in_transaction = answer.is_in_transaction == Some(true);
        statement.reply = Some(Reply::new(self.plain.now(), &answer.result, is_in_transaction));
        self.watcher.end(&event, &mut statement);

        if !is_in_transaction {
            (self.forecast, self.transaction) = Default::default();
        }
        self.watcher.check(Some(&statement), ended);
        answer
    }
}
