//! Plays steps on one server, as PostgreSQL's `isolationtester` does.
//!
//! A step is sent, and is over when each session has answered or waits for a lock. A further connection, the observer, asks
//! `pg_blocking_pids` who waits. So no timeout decides that, and a busy machine gives the same result.

use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::timeout;
use tokio_postgres::Config;

use super::script::{Action, SESSIONS, Step};
use super::wire::{Reply, Wire};

/// What each program can rely on. The roles are members of `dp_team`, and can create objects in both schemas.
pub const PRELUDE: &str = "CREATE ROLE dp_team; CREATE ROLE dp_ann IN ROLE dp_team; CREATE ROLE dp_bob IN ROLE dp_team; \
    CREATE SCHEMA dp; CREATE SCHEMA dp_other; GRANT ALL ON SCHEMA dp, dp_other TO PUBLIC";

const CLEANUP: &str = "DROP SCHEMA IF EXISTS dp, dp_other CASCADE; DROP ROLE IF EXISTS dp_ann, dp_bob, dp_team";

/// PostgreSQL then reads rows in the order of their primary key, as Orrery does. It ends a deadlock or an endless recursion at once.
const POSTGRES_OPTIONS: &str = "-c enable_seqscan=off -c enable_bitmapscan=off -c enable_hashjoin=off -c enable_mergejoin=off \
    -c jit=off -c deadlock_timeout=1 -c max_stack_depth=500";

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

struct Session {
    wire: Wire,
    pid: String,
    is_running: bool,
}

impl Session {
    async fn open(config: &Config) -> Result<Self> {
        let mut wire = Wire::connect(config).await?;
        let pid = must(&mut wire, "SELECT pg_backend_pid()").await?.row().context("no process id")?.to_owned();
        Ok(Self { wire, pid, is_running: false })
    }
}

pub struct Server {
    config: Config,
    observer: Wire,
    sessions: Vec<Session>,
    /// The value of `:past`.
    past: String,
}

async fn must(wire: &mut Wire, sql: &str) -> Result<Reply> {
    wire.send_query(sql).await?;
    let reply = timeout(PATIENCE, wire.receive()).await.with_context(|| format!("no answer to {sql}"))??;
    ensure!(reply.error.is_none(), "{sql}: {reply}");
    Ok(reply)
}

impl Server {
    pub async fn connect_both(orrery: &str, postgres: &str) -> Result<[Self; 2]> {
        Ok([
            Self::connect(orrery).await.context("cannot connect to Orrery: check --orrery")?,
            Self::connect(postgres).await.context("cannot connect to PostgreSQL: check --postgres")?,
        ])
    }

    async fn connect(connection: &str) -> Result<Self> {
        let mut config: Config = connection.parse()?;
        let mut observer = Wire::connect(&config).await?;
        let is_orrery =
            must(&mut observer, "SELECT version()").await?.row().is_some_and(|name| name.contains("Orrery"));
        let given = config.get_options().unwrap_or_default();
        config.options(format!("-c search_path=dp {} {given}", if is_orrery { "" } else { POSTGRES_OPTIONS }));
        let mut sessions = Vec::new();
        for _ in 0..SESSIONS {
            sessions.push(Session::open(&config).await?);
        }
        Ok(Self { config, observer, sessions, past: String::new() })
    }

    /// Removes all that the last program has left, and prepares the next one.
    pub async fn reset(&mut self) -> Result<()> {
        self.clean().await?;
        must(&mut self.observer, PRELUDE).await.map(drop)
    }

    pub async fn clean(&mut self) -> Result<()> {
        for session in 0..SESSIONS {
            if self.sessions[session].is_running {
                self.quit(session).await?;
            }
        }
        for sql in ["ROLLBACK", "DISCARD ALL"] {
            for session in &mut self.sessions {
                must(&mut session.wire, sql).await?;
            }
        }
        must(&mut self.observer, CLEANUP).await.map(drop)
    }

    /// Asks the observer, who is a superuser, for one row.
    pub async fn observe(&mut self, sql: &str) -> Result<String> {
        Ok(must(&mut self.observer, sql).await?.row().unwrap_or_default().to_owned())
    }

    /// The last value of each sequence, and the advisory locks. `None` while a transaction has locked a sequence.
    pub async fn leftovers(&mut self) -> Result<Option<Vec<String>>> {
        let sql = "SET LOCAL lock_timeout = 1; \
            SELECT sequencename::text, last_value FROM pg_sequences WHERE schemaname LIKE 'dp%'; \
            SELECT DISTINCT objid FROM pg_locks WHERE locktype = 'advisory' AND granted; \
            SELECT last_value FROM dp.s";
        self.observer.send_query(sql).await?;
        let reply = timeout(PATIENCE, self.observer.receive()).await.context(sql)??;
        ensure!(matches!(reply.code(), None | Some("55P03" | "42P01")), "{sql}: {reply}");
        Ok((reply.code() != Some("55P03")).then_some(reply.results))
    }

    pub fn pid(&self, session: usize) -> &str {
        &self.sessions[session].pid
    }

    /// A session that waits hears only `\cancel` and `\quit`. Its other steps are skipped.
    pub async fn play(&mut self, step: &Step) -> Result<Answers> {
        let session = &mut self.sessions[step.session];
        let mut answers = Answers::default();
        match (step.action()?, session.is_running) {
            (Action::Query(sql), false) => {
                session.is_running = true;
                session.wire.send_query(&sql.replace(":past", &self.past)).await?;
            }
            (Action::KeepPast(sql), false) => {
                session.wire.send_query(sql).await?;
                let reply = timeout(PATIENCE, session.wire.receive()).await.context("no answer")??;
                reply.row().unwrap_or("NULL").clone_into(&mut self.past);
                answers[step.session] = Answer::Replied(reply);
            }
            (Action::Messages(messages), false) => {
                session.is_running = true;
                session.wire.send_messages(&messages).await?;
            }
            (Action::Cancel, true) => {
                must(&mut self.observer, &format!("SELECT pg_cancel_backend({})", session.pid)).await?;
                let Ok(reply) = timeout(PATIENCE, session.wire.receive()).await else {
                    answers[step.session] = Answer::Endless;
                    return Ok(answers);
                };
                answers[step.session] = Answer::Replied(reply?);
                session.is_running = false;
            }
            (Action::Quit, _) => self.quit(step.session).await?,
            (Action::Query(_) | Action::KeepPast(_) | Action::Messages(_), true) | (Action::Cancel, false) => {}
        }
        let rest = timeout(PATIENCE, self.settle(&mut answers))
            .await
            .map_or(Ok(Answer::Endless), |settled| settled.map(|()| Answer::Waits))?;
        for (answer, _) in answers.iter_mut().zip(&self.sessions).filter(|(_, session)| session.is_running) {
            *answer = rest.clone();
        }
        Ok(answers)
    }

    /// Collects replies until all statements that still run wait for locks.
    async fn settle(&mut self, answers: &mut Answers) -> Result<()> {
        loop {
            for (answer, session) in
                answers.iter_mut().zip(&mut self.sessions).filter(|(_, session)| session.is_running)
            {
                if let Ok(reply) = timeout(Duration::from_millis(2), session.wire.receive()).await {
                    (*answer, session.is_running) = (Answer::Replied(reply?), false);
                }
            }
            if self.all_wait().await? {
                return Ok(());
            }
        }
    }

    /// Sessions that wait for each other in a cycle do not count, because the server is about to end that wait.
    async fn all_wait(&mut self) -> Result<bool> {
        let mut undecided = Vec::new();
        for session in self.sessions.iter().filter(|session| session.is_running) {
            let sql = format!("SELECT array_to_string(pg_blocking_pids({}), ' ')", session.pid);
            let reply = must(&mut self.observer, &sql).await?;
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

    async fn quit(&mut self, session: usize) -> Result<()> {
        let pid = self.sessions[session].pid.clone();
        self.observe(&format!("SELECT pg_terminate_backend({pid})")).await?;
        let is_gone = format!(
            "SELECT count(*) FROM (SELECT pid FROM pg_stat_activity UNION ALL SELECT pid FROM pg_locks) t WHERE pid = {pid}"
        );
        let wait = async {
            while self.observe(&is_gone).await? != "0" {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            anyhow::Ok(())
        };
        timeout(PATIENCE, wait).await.context("a session does not end after pg_terminate_backend")??;
        // Only now, because Orrery gives the same process id to the next session.
        self.sessions[session] = Session::open(&self.config).await?;
        Ok(())
    }
}
