//! Plays steps on one server, as PostgreSQL's `isolationtester` does.
//!
//! A step is sent, and is over when each session has answered or waits for a lock. A further connection, the observer, asks
//! `pg_blocking_pids` who waits. So no timeout decides that, and a busy machine gives the same result.

use std::pin::pin;
use std::time::Duration;
use std::{fmt, io};

use futures_util::future::{Either, select};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::Error;
use crate::script::{Action, SESSIONS, Step};
use crate::wire::{Reply, Wire};

/// What each program can rely on. The roles are members of `dp_team`, and can create objects in both schemas.
pub const PRELUDE: &str = "CREATE ROLE dp_team; CREATE ROLE dp_ann IN ROLE dp_team; CREATE ROLE dp_bob IN ROLE dp_team; \
    CREATE SCHEMA dp; CREATE SCHEMA dp_other; GRANT ALL ON SCHEMA dp, dp_other TO PUBLIC";

const CLEANUP: &str = "DROP SCHEMA IF EXISTS dp, dp_other CASCADE; DO $$ DECLARE role text; BEGIN \
    FOR role IN SELECT rolname FROM pg_roles WHERE rolname ~ '^dp_(ann|bob|team|r[0-9]+)$' LOOP EXECUTE 'DROP ROLE ' || role; END LOOP; END $$";

/// The time after which a statement counts as endless, if it neither answers nor waits for a lock.
const PATIENCE: Duration = Duration::from_secs(20);

/// What a step has done to one session.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Answer {
    /// The session had no statement.
    #[default]
    Idle,
    Waits,
    Replied(Reply),
    /// The statement neither ends nor waits for a lock.
    Endless,
}

impl Answer {
    pub fn reply(&self) -> Option<&Reply> {
        if let Self::Replied(reply) = self { Some(reply) } else { None }
    }

    pub fn code(&self) -> Option<&str> {
        self.reply()?.code()
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Idle => f.write_str("is idle"),
            Self::Waits => f.write_str("waits"),
            Self::Replied(reply) => reply.fmt(f),
            Self::Endless => write!(f, "gives no answer within {} s", PATIENCE.as_secs()),
        }
    }
}

pub type Answers = [Answer; SESSIONS];

/// The way to a server, and the clock.
pub trait Host {
    type Socket: AsyncRead + AsyncWrite + Unpin;

    /// After so long without an answer, the observer asks whether a statement waits.
    const FIRST_LOOK: Duration;

    /// Logs in as a superuser with the search path `dp`. In a cluster, each session has its node.
    fn connect(&self, session: usize) -> impl Future<Output = io::Result<Self::Socket>>;

    fn sleep(duration: Duration) -> impl Future<Output = ()>;
}

async fn timeout<H: Host, T>(duration: Duration, work: impl Future<Output = T>) -> Option<T> {
    match select(pin!(work), pin!(H::sleep(duration))).await {
        Either::Left((result, _)) => Some(result),
        Either::Right(_) => None,
    }
}

async fn ask<H: Host>(wire: &mut Wire<H::Socket>, sql: &str) -> Result<Reply, Error> {
    wire.send_query(sql).await?;
    timeout::<H, _>(PATIENCE, wire.receive()).await.ok_or_else(|| Error::NoAnswer(sql.to_owned()))?
}

async fn must<H: Host>(wire: &mut Wire<H::Socket>, sql: &str) -> Result<Reply, Error> {
    let reply = ask::<H>(wire, sql).await?;
    if reply.error.is_none() { Ok(reply) } else { Err(Error::Refused { sql: sql.to_owned(), reply: Box::new(reply) }) }
}

struct Session<H: Host> {
    wire: Wire<H::Socket>,
    pid: String,
    is_running: bool,
}

impl<H: Host> Session<H> {
    async fn open(host: &H, session: usize) -> Result<Self, Error> {
        let mut wire = Wire::new(host.connect(session).await?);
        let pid = must::<H>(&mut wire, "SELECT pg_backend_pid()").await?.row().unwrap_or_default().to_owned();
        Ok(Self { wire, pid, is_running: false })
    }
}

pub struct Server<H: Host> {
    host: H,
    observer: Wire<H::Socket>,
    sessions: Vec<Session<H>>,
    /// The value of `:past`.
    past: String,
}

impl<H: Host> Server<H> {
    pub async fn connect(host: H) -> Result<Self, Error> {
        let observer = Wire::new(host.connect(0).await?);
        let mut sessions = Vec::new();
        for session in 0..SESSIONS {
            sessions.push(Session::open(&host, session).await?);
        }
        Ok(Self { host, observer, sessions, past: String::new() })
    }

    /// Prepares an empty database for a program.
    pub async fn prepare(&mut self) -> Result<(), Error> {
        self.observe(PRELUDE).await.map(drop)
    }

    /// Removes all that the last program has left, and prepares the next one.
    pub async fn reset(&mut self) -> Result<(), Error> {
        self.clean().await?;
        self.prepare().await
    }

    pub async fn clean(&mut self) -> Result<(), Error> {
        for session in 0..SESSIONS {
            if self.sessions[session].is_running {
                self.quit(session).await?;
            }
        }
        for sql in ["ROLLBACK", "DISCARD ALL"] {
            for session in &mut self.sessions {
                must::<H>(&mut session.wire, sql).await?;
            }
        }
        // The temporary tables of a terminated session can outlive it by a second, and their owner cannot be dropped until then.
        for _ in 0..30 {
            if ask::<H>(&mut self.observer, CLEANUP).await?.error.is_none() {
                return Ok(());
            }
            H::sleep(Duration::from_millis(100)).await;
        }
        self.observe(CLEANUP).await.map(drop)
    }

    /// Asks the observer, who is a superuser, for one row.
    pub async fn observe(&mut self, sql: &str) -> Result<String, Error> {
        Ok(must::<H>(&mut self.observer, sql).await?.row().unwrap_or_default().to_owned())
    }

    /// The last value of each sequence, and the advisory locks. `None` while a transaction has locked a sequence.
    pub async fn leftovers(&mut self) -> Result<Option<Vec<String>>, Error> {
        let sql = "SET LOCAL lock_timeout = 1; \
            SELECT sequencename::text, last_value FROM pg_sequences WHERE schemaname LIKE 'dp%'; \
            SELECT DISTINCT objid FROM pg_locks WHERE locktype = 'advisory' AND granted; \
            SELECT last_value FROM dp.s";
        let reply = ask::<H>(&mut self.observer, sql).await?;
        match reply.code() {
            None | Some("42P01") => Ok(Some(reply.results)),
            Some("55P03") => Ok(None),
            Some(_) => Err(Error::Refused { sql: sql.to_owned(), reply: Box::new(reply) }),
        }
    }

    pub fn pid(&self, session: usize) -> &str {
        &self.sessions[session].pid
    }

    /// A session that waits hears only `\cancel` and `\quit`. Its other steps are skipped.
    pub async fn play(&mut self, step: &Step) -> Result<Answers, Error> {
        let session = &mut self.sessions[step.session];
        let mut answers = Answers::default();
        match (step.action()?, session.is_running) {
            (Action::Query(sql), false) => {
                session.is_running = true;
                session.wire.send_query(&sql.replace(":past", &self.past)).await?;
            }
            (Action::KeepPast(sql), false) => {
                let reply = ask::<H>(&mut session.wire, sql).await?;
                reply.row().unwrap_or("NULL").clone_into(&mut self.past);
                answers[step.session] = Answer::Replied(reply);
            }
            (Action::Messages(messages), false) => {
                session.is_running = true;
                session.wire.send_messages(&messages).await?;
            }
            (Action::Cancel, true) => {
                self.signal(step.session, "pg_cancel_backend").await?;
                let session = &mut self.sessions[step.session];
                let Some(reply) = timeout::<H, _>(PATIENCE, session.wire.receive()).await else {
                    answers[step.session] = Answer::Endless;
                    return Ok(answers);
                };
                answers[step.session] = Answer::Replied(reply?);
                session.is_running = false;
            }
            (Action::Quit, _) => self.quit(step.session).await?,
            (Action::Query(_) | Action::KeepPast(_) | Action::Messages(_), true) | (Action::Cancel, false) => {}
        }
        self.look_again(&mut answers).await?;
        Ok(answers)
    }

    /// Renews the answers of the sessions whose statements still run.
    pub async fn look_again(&mut self, answers: &mut Answers) -> Result<(), Error> {
        let is_settled = self.settle(answers).await?;
        for (answer, _) in answers.iter_mut().zip(&self.sessions).filter(|(_, session)| session.is_running) {
            *answer = if is_settled { Answer::Waits } else { Answer::Endless };
        }
        Ok(())
    }

    /// Collects replies until all statements that still run wait for locks. Returns false if that takes longer than [`PATIENCE`].
    ///
    /// It looks ever more rarely, because that is work for the server. A timeout around the whole loop could leave an answer to the observer unread.
    async fn settle(&mut self, answers: &mut Answers) -> Result<bool, Error> {
        let (mut pause, mut waited) = (H::FIRST_LOOK, Duration::ZERO);
        while waited < PATIENCE {
            for (answer, session) in
                answers.iter_mut().zip(&mut self.sessions).filter(|(_, session)| session.is_running)
            {
                if let Some(reply) = timeout::<H, _>(pause, session.wire.receive()).await {
                    (*answer, session.is_running) = (Answer::Replied(reply?), false);
                }
            }
            if self.all_wait().await? {
                return Ok(true);
            }
            waited += pause;
            pause += pause / 2;
        }
        Ok(false)
    }

    /// Sessions that wait for each other in a cycle do not count, because the server is about to end that wait.
    async fn all_wait(&mut self) -> Result<bool, Error> {
        let mut undecided = Vec::new();
        for session in self.sessions.iter().filter(|session| session.is_running) {
            let sql = format!("SELECT array_to_string(pg_blocking_pids({}), ' ')", session.pid);
            let reply = must::<H>(&mut self.observer, &sql).await?;
            let blockers: Vec<String> = reply.row().unwrap_or_default().split_whitespace().map(str::to_owned).collect();
            if blockers.is_empty() {
                return Ok(false);
            }
            undecided.push((&session.pid, blockers));
        }
        while let Some(at) =
            undecided.iter().position(|(_, blockers)| undecided.iter().all(|(pid, _)| !blockers.contains(pid)))
        {
            undecided.swap_remove(at);
        }
        Ok(undecided.is_empty())
    }

    /// Calls a function with the process id of a session. Only the session's own node knows that id.
    async fn signal(&self, session: usize, function: &str) -> Result<Wire<H::Socket>, Error> {
        let mut operator = Wire::new(self.host.connect(session).await?);
        must::<H>(&mut operator, &format!("SELECT {function}({})", self.pid(session))).await?;
        Ok(operator)
    }

    async fn quit(&mut self, session: usize) -> Result<(), Error> {
        let mut operator = self.signal(session, "pg_terminate_backend").await?;
        // The drop of its temporary tables may go on waiting for another session, under the same process id.
        let is_gone = format!(
            "SELECT count(*) FROM (SELECT pid FROM pg_stat_activity UNION ALL SELECT pid FROM pg_locks WHERE granted) t WHERE pid = {}",
            self.pid(session)
        );
        let wait = async {
            while must::<H>(&mut operator, &is_gone).await?.row() != Some("0") {
                H::sleep(H::FIRST_LOOK).await;
            }
            Ok(())
        };
        let gone: Option<Result<(), Error>> = timeout::<H, _>(PATIENCE, wait).await;
        gone.ok_or_else(|| Error::NoAnswer("pg_terminate_backend: the session does not end".to_owned()))??;
        // Only now, because Orrery gives the same process id to the next session.
        self.sessions[session] = Session::open(&self.host, session).await?;
        Ok(())
    }
}
