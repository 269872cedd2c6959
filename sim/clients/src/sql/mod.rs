//! The workload `sql`: the setup, the scripts and the rules of a user's scenario file.
//!
//! Each statement is a call in the history, and what the rules say is printed as a [`Ruling`].
//!
//! | module | what it does |
//! | --- | --- |
//! | `story` | says which script or worker begins when, how long its statements are held, and where its connection is lost |
//! | `scripts`, `plain` | run the scripts, through the trait `Client` of the crate `scenarios` |
//! | `relay`, `tap` | pass on and read the connections of workers, which are other programs |
//! | `cuts` | guesses which statements will commit a write |
//! | `commits`, `invariants` | ask the server what has committed, and query the invariants on each new state |
//! | `watcher` | does that after the answers of all sessions, and finds their waits for locks |

mod commits;
mod cuts;
mod invariants;
mod plain;
mod relay;
mod scripts;
pub(crate) mod story;
mod tap;
mod watcher;

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use commands::files;
use scenarios::file::interleaving::Origin;
use scenarios::file::{Application, ClientFaults, Mistake, Objection, ObjectionKind, ScenarioFile, real};
use sim_core::account::Account;
use sim_core::directed::Ability;

use self::commits::Ended;
pub use self::cuts::Forecast;
use self::plain::Plain;
pub use self::relay::port_of;
use self::watcher::Watcher;
use crate::client::MAX_SESSIONS;
use crate::error::Error;
use crate::history::Ruling;
use crate::phases::{Job, Phase, Stop};
use crate::protocols::Store as _;
use crate::protocols::postgres::Postgres;
use crate::session::Session;

/// The session that evaluates the invariants during the work. The clients of a scenario count from 1.
const WATCHER: u32 = 0;

/// Reads a scenario file, and the files that it names. Orrery must know all its SQL.
pub fn read_scenario(path: &Path) -> Result<Arc<ScenarioFile>, Error> {
    read_with(path, ScenarioFile::read)
}

/// Like [`read_scenario`], for a real server, which alone decides what SQL is valid.
pub fn read_scenario_for_server(path: &Path) -> Result<Arc<ScenarioFile>, Error> {
    read_with(path, ScenarioFile::read_for_server)
}

/// Like [`read_scenario`], for another simulated system.
pub fn read_scenario_for(ability: Ability, path: &Path) -> Result<Arc<ScenarioFile>, Error> {
    read_with(path, |name, content, open| ScenarioFile::read_for(ability, name, content, open))
}

type Open<'a> = &'a dyn Fn(&str) -> Result<(String, Vec<u8>), String>;

fn read_with(
    path: &Path,
    read: impl Fn(&str, &[u8], Open<'_>) -> Result<ScenarioFile, Mistake>,
) -> Result<Arc<ScenarioFile>, Error> {
    let open = |name: &str| {
        let other = path.parent().unwrap_or(Path::new("")).join(name);
        files::read(&other).map(|content| (other.display().to_string(), content)).map_err(|error| with_cause(&error))
    };
    let (name, content) = (path.display().to_string(), files::read(path)?);
    if sim_core::file::table::top_keys(&content).iter().any(|key| key == "programs") {
        return Err(Error::Cluster(name));
    }
    Ok(Arc::new(read(&name, &content, &open)?))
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
    let file = job.client.scenario.as_ref().expect("the client has been checked");
    match job.phase {
        Phase::Prepare => set_up(job, file.application()),
        Phase::Work => work(job, file),
        Phase::Final => judge(job, file),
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

fn work(job: &Job, file: &ScenarioFile) -> Result<(), Stop> {
    // A trace of an earlier version has no story.
    let story = &job
        .client
        .story
        .clone()
        .unwrap_or_else(|| job.client.draw_story(file, job.seed, job.duration, ClientFaults::default()));
    let watcher = Watcher::new(job, file.application());
    if !file.workers().is_empty() {
        return watcher.during(|| {
            watcher.check(None, Ended::InDoubt);
            relay::serve(job, story, &watcher)
        });
    }
    watcher.check(None, Ended::InDoubt);
    let all = watcher.during(|| scripts::run(job, file.application(), story, &watcher))?;
    let account = file.application().account(&all);
    let judged = real::judge_scripts(file.application(), &all, &account);
    Ruling::Scripts(account).print();
    judged.unwrap_or_else(|objection| report(objection, None, None));
    let told = real::told(&all);
    files::write(&told_path(job), told.as_bytes()).map_err(|error| Stop::Mistake(with_cause(&error)))?;
    Ruling::Told(told).print();
    Ok(())
}

fn judge(job: &Job, file: &ScenarioFile) -> Result<(), Stop> {
    let told = if file.workers().is_empty() { files::read(&told_path(job)) } else { Ok(b"[]".into()) };
    let told =
        told.map_err(|error| Stop::Mistake(format!("the sessions have not run to their end: {}", with_cause(&error))))?;
    let id = MAX_SESSIONS + 1;
    let mut session = Session::new(job, id, Postgres::open);
    if !job.client.has_own_server() {
        session.insist("a write after the faults", |session| session.attempt(|server| server.put(0, "final")))?;
    }
    let began = Instant::now();
    let mut client = Plain::new(session, began, began + job.patience);
    let (told, mut account) = (String::from_utf8_lossy(&told), Account::default());
    let judged = complete(real::judge_invariants(file.application(), &mut client, &told, &mut account));
    match judged.ok_or_else(|| client.session.give_up("the query of an invariant"))? {
        Ok(()) => Ruling::Settled.print(),
        Err(objection) => report(objection, Some(id), None),
    }
    Ok(())
}

/// `process` has evaluated invariants, `after` a commit.
fn report(
    Objection { kind, name, message, evidence, serials, .. }: Objection,
    process: Option<u32>,
    after: Option<&Origin>,
) {
    let ruling = match kind {
        ObjectionKind::Vacuous => Ruling::Vacuous([vec![message], evidence].concat().join("; ")),
        _ => Ruling::Broken { process, name, message, evidence, serials, after: after.cloned() },
    };
    ruling.print();
}
