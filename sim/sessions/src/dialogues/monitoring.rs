//! Monitoring: sessions of four users work, look at `pg_stat_activity` and `pg_stat_statements`, and signal each other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine::sql;
use engine_postgres::message::Status;
use engine_postgres::monitor::{Attempt, Event, Monitor, Observer, Origin};

use crate::client::{Client, Style, batch};
use crate::said::{Said, Wrong};
use crate::scene::{Scene, startup};

const ACTIVITY: &str = "SELECT pid, usename, coalesce(state, '-'), query FROM pg_stat_activity ORDER BY pid";
const TOTALS: &str = "SELECT query, calls, rows FROM pg_stat_statements JOIN pg_roles ON userid = oid \
                      WHERE rolname = current_user AND query ILIKE 'SELECT g %'";
const SERIES: &str = "SELECT g FROM generate_series($1, $2) AS g";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum User {
    Superuser,
    /// It is a member of the clerk's role.
    Manager,
    Clerk,
    /// It is a member of `pg_monitor`.
    Agent,
}

impl User {
    fn name(self, id: u32) -> String {
        match self {
            Self::Superuser => "orrery".into(),
            Self::Manager => format!("manager{id}"),
            Self::Clerk => format!("clerk{id}"),
            Self::Agent => format!("agent{id}"),
        }
    }

    /// Whether it may watch and signal the sessions of another user.
    fn reaches(self, other: Self) -> bool {
        self == other || matches!((self, other), (Self::Superuser, _) | (Self::Manager, Self::Clerk))
    }
}

struct Session {
    client: Client,
    pid: u64,
    user: User,
    status: Status,
    /// As others must see it.
    query: String,
}

impl Session {
    fn run(&mut self, style: Style, sql: &str, answer: &[Said]) -> Result<(), Wrong> {
        self.query = sql.replace("'secret' 1234", "'********' '********'");
        if answer.iter().any(|said| matches!(said, Said::Error(_))) && self.status == Status::Open {
            self.status = Status::Failed;
        }
        self.client.run(style, sql, answer, self.status)
    }

    /// Its row of [`ACTIVITY`], as `viewer` sees it.
    fn row(&self, viewer: &Self, id: u32) -> Said {
        let (state, query) = match self.status {
            _ if viewer.user != User::Agent && !viewer.user.reaches(self.user) => ("-", "<insufficient privilege>"),
            _ if viewer.pid == self.pid => ("active", ACTIVITY),
            Status::Idle => ("idle", &*self.query),
            Status::Open => ("idle in transaction", &*self.query),
            Status::Failed => ("idle in transaction (aborted)", &*self.query),
        };
        Said::row([&self.pid.to_string(), &self.user.name(id), state, query])
    }
}

/// A host without logs, whose time stands still.
struct Silent;

impl Observer for Silent {
    fn now(&self) -> Duration {
        Duration::ZERO
    }

    fn stopwatch(&self) -> Option<fn() -> Duration> {
        None
    }

    fn allow(&self, _: &Origin, _: Attempt<'_>) -> Result<(), sql::Error> {
        Ok(())
    }

    fn note(&self, _: &Origin, _: Event<'_>) {}
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let _knobs = super::in_memory::move_by_chance(scene);
    scene.start_node();
    let (id, monitor) = (scene.id, Monitor::new(Arc::new(Silent)));
    let mut owner = scene.connect(&[])?;
    owner.set_up(&format!(
        "CREATE USER clerk{id}; CREATE USER manager{id} IN ROLE clerk{id}; CREATE USER agent{id} IN ROLE pg_monitor"
    ))?;
    let mut sessions: Vec<Session> = Vec::new();
    // The calls and rows of `SERIES`.
    let mut totals: BTreeMap<User, (usize, usize)> = BTreeMap::new();
    for _ in 0..steps {
        if scene.skips_turn() {
            continue;
        }
        while sessions.len() < 3 {
            sessions.push(connect(scene, &monitor)?);
        }
        let (own, style) = (scene.below(sessions.len()), scene.style());
        let session = &mut sessions[own];
        match scene.below(9) {
            _ if session.status == Status::Failed => {
                session.status = Status::Idle;
                session.run(style, "ROLLBACK", &[Said::tag("ROLLBACK")])?;
            }
            0 if session.status == Status::Idle => {
                session.status = Status::Open;
                session.run(style, "BEGIN", &[Said::tag("BEGIN")])?;
            }
            0 | 1 => session.run(style, "ALTER ROLE nobody PASSWORD 'secret' 1234", &[Said::error("42601")])?,
            2 | 3 => {
                let (first, count) = (scene.below(9) as i64 - 4, scene.below(4));
                let rows = (first..first + count as i64).map(|value| Said::row([value]));
                let sql =
                    SERIES.replace("$1", &first.to_string()).replace("$2", &(first + count as i64 - 1).to_string());
                session.run(style, &sql, &selected(rows))?;
                let (calls, rows) = totals.entry(session.user).or_default();
                (*calls, *rows) = (*calls + 1, *rows + count);
            }
            4 => {
                let row = |(calls, rows): &(usize, usize)| Said::row([SERIES, &calls.to_string(), &rows.to_string()]);
                session.run(style, TOTALS, &selected(totals.get(&session.user).map(row)))?;
            }
            5 if session.user == User::Superuser => {
                session.run(style, "SELECT pg_stat_statements_reset()", &selected([Said::row([""])]))?;
                totals.clear();
            }
            5 => session.run(style, "SELECT pg_stat_statements_reset()", &[Said::error("42501")])?,
            6 => signal(scene, &mut sessions, own)?,
            _ => {
                let rows = selected(sessions.iter().map(|session| session.row(&sessions[own], id)));
                sessions[own].run(style, ACTIVITY, &rows)?;
            }
        }
    }
    sessions.into_iter().try_for_each(|session| session.client.hang_up()).and(owner.hang_up())
}

fn connect(scene: &mut Scene, monitor: &Monitor) -> Result<Session, Wrong> {
    let user = scene.choose(&[User::Superuser, User::Manager, User::Clerk, User::Agent]);
    let mut client = scene.dial().monitored(monitor);
    client.greet(&startup(0, &[("user", &user.name(scene.id))]), &[Said::Ready(Status::Idle)])?;
    Ok(Session { client, pid: scene.clients, user, status: Status::Idle, query: String::new() })
}

/// A session cancels or ends another one. Nothing runs there, so a cancellation must have no effect.
fn signal(scene: &mut Scene, sessions: &mut Vec<Session>, own: usize) -> Result<(), Wrong> {
    let other = (own + 1 + scene.below(sessions.len() - 1)) % sessions.len();
    let (function, style) = (scene.choose(&["pg_cancel_backend", "pg_terminate_backend"]), scene.style());
    if scene.one_in(4) {
        let answer = [Said::Warning("01000".into()), Said::row(["f"]), Said::tag("SELECT 1")];
        return sessions[own].run(style, &format!("SELECT {function}(1000000)"), &answer);
    }
    let sql = format!("SELECT {function}({})", sessions[other].pid);
    if !sessions[own].user.reaches(sessions[other].user) {
        return sessions[own].run(style, &sql, &[Said::error("42501")]);
    }
    sessions[own].run(style, &sql, &selected([Said::row(["t"])]))?;
    if function == "pg_terminate_backend" {
        let mut client = sessions.remove(other).client;
        // The session must not run what its client still sends.
        let answer = client.ask(&batch(style, &["SELECT 1"]));
        client.compare(&answer, &[Said::Fatal("57P01".into()), Said::End])?;
    }
    Ok(())
}

fn selected(rows: impl IntoIterator<Item = Said>) -> Vec<Said> {
    let mut answer = Vec::from_iter(rows);
    answer.push(Said::tag(format!("SELECT {}", answer.len())));
    answer
}
