//! A session as the crate `scenarios` needs it, without holds or cuts. The watcher and the final phase use it as it is.

use std::time::{Duration, Instant};

use checkers::history::Outcome;
use engine::sql::types::Value;
use engine::sql::{self, Output, SqlState};
use engine_postgres::message::Status;
use scenarios::{Answer, Executed};

use crate::protocols::Failure;
use crate::protocols::postgres::{Broken, Connection, Postgres, Reply};
use crate::session::Session;

pub(super) struct Plain<'a> {
    pub session: Session<'a, Postgres>,
    began: Instant,
    /// A call that would wait beyond it never returns, see [`complete`](super::complete).
    pub deadline: Instant,
}

impl<'a> Plain<'a> {
    pub fn new(session: Session<'a, Postgres>, began: Instant, deadline: Instant) -> Self {
        Self { session, began, deadline }
    }

    /// Any text of a script may commit, so each one whose answer is lost has an unknown outcome.
    fn call(&mut self, sql: &str, request: impl FnOnce(&mut Connection) -> Result<Reply, Broken>) -> Answer {
        // The judge needs the final reads. The scripts print their own statements, and those of the watcher would only clutter.
        let event = Some(self.session.event("sql", None)).filter(|event| event.is_final);
        let text = sql.trim().trim_end_matches(';').into();
        if let Some(event) = &event {
            event.invoke(&text);
        }
        let (result, status) = match self.session.attempt(|server| server.ask(request)) {
            Ok((result, status)) => (result.map_err(scenarios::Failure::Failed), status),
            Err(Failure::Unknown(reason)) => (Err(scenarios::Failure::Unknown { reason }), Status::Idle),
            Err(Failure::Refused(why) | Failure::Unavailable(why) | Failure::Unsupported(why)) => {
                (Err(scenarios::Failure::Failed(sql::Error::new(SqlState::CONNECTION_FAILURE, why))), Status::Idle)
            }
        };
        if let Some(event) = event {
            match &result {
                Ok(_) => event.complete(Outcome::Ok, &text, None),
                Err(scenarios::Failure::Failed(error)) => event.complete(Outcome::Failed, &text, Some(&error.message)),
                Err(scenarios::Failure::Unknown { reason }) => event.complete(Outcome::Unknown, &text, Some(reason)),
            }
        }
        let mut answer = Answer::new(result);
        answer.is_in_transaction = Some(status != Status::Idle);
        answer
    }
}

impl scenarios::Client for Plain<'_> {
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
