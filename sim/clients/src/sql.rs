//! The workload `sql`: the setup, the scripts and the rules of a user's scenario file.
//!
//! The crate `scenarios` runs them, through its trait `Client`. Each statement is a call in the history, and what the rules say is
//! printed as a [`Ruling`]. One more session evaluates the invariants in each round.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use checkers::history::Outcome;
use commands::files;
use engine::sql::types::Value;
use engine::sql::{self, Output, SqlState};
use engine_postgres::message::Status;
use scenarios::file::{Application, Objection, ObjectionKind, ScenarioFile, real};
use scenarios::{Answer, Executed, FaultsMode, Overrides, Recorder, Scenario};

use crate::error::Error;
use crate::history::Ruling;
use crate::pace::Pace;
use crate::phases::{Job, Phase, Stop, in_threads};
use crate::protocols::postgres::{Broken, Connection, Postgres, Reply};
use crate::protocols::{Failure, Store as _};
use crate::session::Session;

/// The scripts of a run are drawn at its start, and their records stay in memory.
const MAX_SCRIPTS: u64 = 100_000;

/// The session that evaluates the invariants during the work. The clients of a scenario count from 1.
pub(crate) const WATCHER: u32 = 0;

/// Reads a scenario file, and the files that it names.
pub fn read_scenario(path: &Path) -> Result<Arc<ScenarioFile>, Error> {
    let open = |name: &str| {
        let other = path.parent().unwrap_or(Path::new("")).join(name);
        files::read(&other).map(|content| (other.display().to_string(), content)).map_err(|error| with_cause(&error))
    };
    let (name, content) = (path.display().to_string(), files::read(path)?);
    if scenarios::file::table::top_keys(&content).iter().any(|key| key == "programs") {
        return Err(Error::Cluster(name));
    }
    Ok(Arc::new(ScenarioFile::read(&name, &content, &open)?))
}

fn with_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}

/// Runs the future of a [`scenarios::Client`] that blocks its thread. Such a client yields only when its time is over, and the
/// result is then `None`.
pub fn complete<T>(future: impl Future<Output = T>) -> Option<T> {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    }
}

pub(crate) fn run(job: &Job) -> Result<(), Stop> {
    let (pace, sessions) = (Pace::start(job), job.client.sessions());
    let file = job.client.scenario.as_ref().expect("the client has been checked");
    let overrides = Overrides {
        file: Some(Arc::clone(file)),
        clients: Some(sessions),
        ops: file.ops().or(Some((pace.max_turns() * u64::from(sessions)).clamp(1, MAX_SCRIPTS) as usize)),
        faults: Some(FaultsMode::None),
        ..Overrides::default()
    };
    let scenario = Scenario::draw(job.seed, &overrides);
    let application = scenario.application().expect("the scenario is that of a file");
    match job.phase {
        Phase::Prepare => set_up(job, application),
        Phase::Work => work(job, &pace, &scenario, application),
        Phase::Final => judge(job, application),
    }
}

/// The file in which the final phase learns what the sessions were told.
fn told_path(job: &Job) -> PathBuf {
    std::env::temp_dir().join(format!("sim-told-{}.json", job.seed))
}

fn set_up(job: &Job, application: &Application) -> Result<(), Stop> {
    let mut session = Session::new(job, 0, Postgres::open);
    session.insist("the first write", |session| session.attempt(Postgres::prepare))?;
    for statement in real::setup(application) {
        let fails = |why: String| format!("{}: the setup fails: {why}", statement.place);
        let reply = session.attempt(|server| server.ask(|it| it.query(statement.sql, Some(statement.data))));
        let (result, _) = reply.map_err(|failure| Stop::NoAnswer(fails(failure.to_string())))?;
        result.map_err(|error| Stop::Mistake(fails(error.to_string())))?;
    }
    Ok(())
}

fn work(job: &Job, pace: &Pace, scenario: &Scenario, application: &Application) -> Result<(), Stop> {
    let began = Instant::now();
    let driver = |id| Driver { session: Session::new(job, id, Postgres::open), began, deadline: pace.end() };
    let recorders = in_threads(scenario.clients.len() as u32 + 1, |number| {
        let mut recorder = Recorder::new();
        if let Some(program) = scenario.clients.get(number as usize) {
            let mut turns = pace.turns(program.id);
            let turn = |_| turns.next().map(|()| 0);
            complete(scenarios::real::run_client(scenario, program, &mut driver(program.id), &mut recorder, turn));
        } else {
            let mut watcher = driver(WATCHER);
            let answers = pace.bursts(0).map_while(|()| complete(real::watch(application, &mut watcher)));
            report(answers.sum(), Some(WATCHER));
        }
        recorder
    })?;
    let mut all = Recorder::new();
    for recorder in recorders {
        all.merge(recorder);
    }
    Ruling::Completed(all.stats().ok as usize).print();
    report(real::judge_scripts(&all), None);
    files::write(&told_path(job), real::told(&all).as_bytes()).map_err(|error| Stop::Mistake(with_cause(&error)))
}

fn judge(job: &Job, application: &Application) -> Result<(), Stop> {
    let told = files::read(&told_path(job))
        .map_err(|error| Stop::Mistake(format!("the sessions have not run to their end: {}", with_cause(&error))))?;
    let id = job.client.sessions() + 1;
    let mut session = Session::new(job, id, Postgres::open);
    session.insist("a write after the faults", |session| session.attempt(|server| server.put(0, "final")))?;
    let began = Instant::now();
    let mut driver = Driver { session, began, deadline: began + job.patience };
    let judged = complete(real::judge_invariants(application, &mut driver, &String::from_utf8_lossy(&told)));
    report(judged.ok_or_else(|| driver.session.give_up("the query of an invariant"))?, Some(id));
    Ok(())
}

fn report(judged: Result<u64, Objection>, process: Option<u32>) {
    let ruling = match judged {
        Ok(count) => Ruling::Held(count),
        Err(Objection { kind: ObjectionKind::Vacuous, message, evidence, .. }) => {
            Ruling::Vacuous([vec![message], evidence].concat().join("; "))
        }
        Err(Objection { name, message, evidence, .. }) => Ruling::Broken { process, name, message, evidence },
    };
    ruling.print();
}

/// A session as the crate `scenarios` needs it.
struct Driver<'a> {
    session: Session<'a, Postgres>,
    began: Instant,
    deadline: Instant,
}

impl Driver<'_> {
    /// Any text of a script may commit, so each one whose answer is lost has an unknown outcome.
    fn call(&mut self, sql: &str, request: impl FnOnce(&mut Connection) -> Result<Reply, Broken>) -> Answer {
        let (event, sql) = (self.session.event("sql", None), sql.trim().trim_end_matches(';'));
        event.invoke(&sql.into());
        let (result, status) = match self.session.attempt(|server| server.ask(request)) {
            Ok((result, status)) => (result.map_err(scenarios::Failure::Failed), status),
            Err(Failure::Unknown(reason)) => (Err(scenarios::Failure::Unknown { reason }), Status::Idle),
            Err(Failure::Refused(why) | Failure::Unavailable(why)) => {
                (Err(scenarios::Failure::Failed(sql::Error::new(SqlState::CONNECTION_FAILURE, why))), Status::Idle)
            }
        };
        match &result {
            Ok(results) => {
                let last = results.last().map(ToString::to_string).unwrap_or_default();
                event.complete(Outcome::Ok, &format!("{sql} → {last}").into(), None);
            }
            Err(scenarios::Failure::Failed(error)) => {
                event.complete(Outcome::Failed, &sql.into(), Some(&error.message));
            }
            Err(scenarios::Failure::Unknown { reason }) => event.complete(Outcome::Unknown, &sql.into(), Some(reason)),
        }
        let mut answer = Answer::new(result);
        answer.is_in_transaction = Some(status != Status::Idle);
        answer
    }
}

impl scenarios::Client for Driver<'_> {
    fn id(&self) -> u64 {
        self.session.id.into()
    }

    fn now(&self) -> u64 {
        self.began.elapsed().as_nanos() as u64
    }

    /// A scenario file uses this only to fill `sim.told`. So all results are rows of texts.
    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<Executed, scenarios::Failure> {
        self.open_session().await;
        let answer = self.call(sql, |connection| {
            connection.send_statement(sql, params)?;
            connection.read_reply(None)
        });
        let value = |text: &Option<String>| text.as_deref().map_or(Value::Null, Value::from);
        let rows = answer.result?.iter().flat_map(|it| &it.rows).map(|row| row.iter().map(value).collect()).collect();
        Ok(Executed { output: Output::Select { columns: Vec::new(), rows }, snapshot: None, committed: None })
    }

    async fn sleep(&mut self, duration_us: u64) {
        let pause = Duration::from_micros(duration_us);
        if Instant::now() + pause >= self.deadline {
            std::future::pending::<()>().await;
        }
        std::thread::sleep(pause);
    }

    async fn open_session(&mut self) -> u64 {
        if !self.session.connect(self.deadline) {
            std::future::pending::<()>().await;
        }
        self.id()
    }

    async fn send(&mut self, sql: &str) -> Answer {
        self.call(sql, |connection| connection.query(sql, None))
    }
}
