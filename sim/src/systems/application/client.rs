//! A session of the scenario file on the servers. It holds its statements back and loses its connection as its turn says.

use std::time::Duration;

use checkers::history::Outcome as Ending;
use engine::sql::types::Value;
use engine::sql::{Error, Output, SqlState};
use scenarios::file::interleaving::Reply;
use scenarios::{Answer, Client, Executed, Failure, Rows};
use sim_clients::postgres::is_in_doubt;
use sim_clients::{Cut, Forecast, Progress, Turn};
use sim_core::event::{Outcome, What};
use sim_servers::stage::{self, Session, Stage};

use super::Scenario;

/// How long a client waits for an answer, unless the file says otherwise.
const TIMEOUT_MS: u32 = 8_000;

/// The pause after a node has given no session.
const PAUSE: Duration = Duration::from_millis(50);

pub(super) struct Visitor<'a> {
    stage: Stage<'a>,
    scenario: &'a Scenario,
    id: u32,
    /// With the number of its node.
    session: Option<(Session<'a>, u8)>,
    /// The position of the last commit of that session.
    last_commit: Option<u64>,
    /// `None` for the setup and the judge, whose statements are no part of the story.
    progress: Option<Progress<'a>>,
    /// When the present turn is due, in nanoseconds.
    due_ns: u64,
    forecast: Forecast,
    /// How the connection is lost at the statement that was held last.
    cut: Option<Cut>,
    /// The last failure, in words.
    pub trouble: String,
}

impl<'a> Visitor<'a> {
    pub fn new(stage: Stage<'a>, scenario: &'a Scenario, id: u32) -> Self {
        let (forecast, trouble) = (Forecast::default(), "no answer".to_owned());
        Self {
            stage,
            scenario,
            id,
            session: None,
            last_commit: None,
            progress: None,
            due_ns: 0,
            cut: None,
            forecast,
            trouble,
        }
    }

    /// The story has begun at `begin_ns`.
    pub fn begin_turn(&mut self, turn: &'a Turn, begin_ns: u64) {
        (self.progress, self.due_ns) = (Some(Progress::of(turn)), begin_ns + turn.start_us * 1_000);
    }

    /// Any text of a script may commit, so each one whose answer is lost has an unknown outcome. `data` has the rows of a COPY.
    pub async fn exchange(&mut self, sql: &str, data: Option<&str>) -> Answer {
        let no_effect = |state, why| Err(Failure::Failed(Error::new(state, why)));
        let result = match &mut self.session {
            _ if sql.contains('\0') => no_effect(SqlState::SYNTAX_ERROR, "SQL cannot contain a zero byte"),
            None => no_effect(SqlState::CONNECTION_FAILURE, "the connection is lost"),
            Some((session, _)) => match session.send(sql, data).await {
                Ok(results) => Ok(results.into_iter().map(Rows::from).collect()),
                Err(stage::Failure::Error { state, message, is_fatal }) if !is_in_doubt(&Error::new(state, "")) => {
                    self.session.take_if(|_| is_fatal);
                    Err(Failure::Failed(Error::new(state, message)))
                }
                Err(failure) => Err(self.lose(&failure.to_string())),
            },
        };
        if let Err(failure) = &result {
            self.trouble = failure.to_string();
        }
        let mut answer = Answer::new(result);
        answer.is_in_transaction = Some(self.session.as_ref().is_some_and(|(session, _)| session.is_in_transaction()));
        answer
    }

    fn lose(&mut self, reason: &str) -> Failure {
        self.session = None;
        Failure::Unknown { reason: reason.to_owned() }
    }

    /// Asks for the position of the session's last commit, and returns it if it is new.
    async fn new_commit(&mut self) -> Option<u64> {
        let results = self.exchange("SELECT orrery_last_commit()", None).await.result.ok()?;
        let position = results[0].rows[0][0].as_ref()?.parse().expect("a position is a number");
        (self.last_commit.replace(position) != Some(position)).then_some(position)
    }
}

impl Client for Visitor<'_> {
    fn id(&self) -> u64 {
        self.id.into()
    }

    fn now(&self) -> u64 {
        self.stage.now_ns()
    }

    /// A scenario file uses this only to fill `sim.told`, with at most one text, and looks at no result.
    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<Executed, Failure> {
        let with = |text: &Value| sql.replace("$1", &format!("'{}'", text.to_string().replace('\'', "''")));
        self.open_session().await;
        self.exchange(&params.first().map_or_else(|| sql.to_owned(), with), None).await.result?;
        Ok(Executed { output: Output::Commit, snapshot: None, committed: None })
    }

    async fn sleep(&mut self, duration_us: u64) {
        self.stage.sleep(Duration::from_micros(duration_us)).await;
    }

    /// Each attempt begins with it, so this also waits for the time of the turn.
    async fn open_session(&mut self) -> u64 {
        let Scenario { file, isolation, .. } = self.scenario;
        let settings = [("default_transaction_isolation", isolation.in_sql().to_owned())];
        let timeout = Duration::from_millis(file.timeout_ms().unwrap_or(TIMEOUT_MS).into());
        let timeout = if self.progress.is_some() { timeout } else { stage::PATIENCE };
        while self.session.is_none() {
            match self.stage.connect(&settings, timeout).await {
                Ok(session) => (self.session, self.last_commit) = (Some(session), None),
                Err(failure) => {
                    self.trouble = failure.to_string();
                    self.stage.sleep(PAUSE).await;
                }
            }
        }
        if let Some(early_ns @ 1..) = self.due_ns.checked_sub(self.now()) {
            self.stage.sleep(Duration::from_nanos(early_ns)).await;
        }
        self.id()
    }

    async fn hold(&mut self, sql: &str) {
        let progress = self.progress.as_mut().expect("a script runs in a turn");
        let hold_us;
        (hold_us, self.cut) = progress.count(self.forecast.follow(sql));
        if hold_us > 0 {
            self.sleep(hold_us).await;
        }
    }

    async fn send(&mut self, sql: &str) -> Answer {
        if self.progress.is_none() {
            return self.exchange(sql, None).await;
        }
        let cut = self.cut.take();
        let (stage, client, node) = (self.stage, self.id, self.session.as_ref().map(|(_, node)| *node));
        stage.record(node, What::Request { client, text: format!("sends {}", sql.trim()) });
        let mut answer = if cut.is_none_or(|cut| cut.is_after) {
            self.exchange(sql, None).await
        } else {
            Answer::new(Ok(Vec::new()))
        };
        if cut.is_some() {
            stage.count_fault("lost commit");
            answer = Answer::new(Err(self.lose("the connection is lost")));
        }
        let (ending, outcome) = match answer.result {
            Ok(_) => (Ending::Ok, Outcome::Ok),
            Err(Failure::Failed(_)) => (Ending::Failed, Outcome::Failed),
            Err(Failure::Unknown { .. }) => (Ending::Unknown, Outcome::Unknown),
        };
        stage.record(None, What::answer(client, outcome, format!("→ {}", Reply::new(0, &answer.result, false).text)));
        if answer.is_in_transaction != Some(true) {
            self.forecast = Forecast::default();
            answer.at_ns = Some(self.now());
            answer.committed = self.new_commit().await;
        }
        stage.count(ending, answer.committed.is_some());
        answer
    }
}
