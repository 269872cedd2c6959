//! A round in which two transactions insert more rows into one table than they can lock.
//!
//! One takes the even keys and the other the odd ones, in turns. Neither may wait, and both must commit. In some rounds both also
//! insert one further key, without a lock. Then exactly the first one to commit must succeed.

use engine::node::protocol::{Body, ReplyBody};
use engine::sql::types::Value;
use engine::sql::{Output, SqlState};

use super::Round;
use super::cluster::Event;
use super::session::Session;
use crate::said::Wrong;

/// With so much memory, a transaction locks about 80 new keys, and would escalate at 160.
pub const MEMORY: usize = 64_000;
const ROWS_PER_STATEMENT: usize = 90;

impl Round<'_> {
    pub fn load_side_by_side(&mut self) -> Result<(), Wrong> {
        let [mut first, mut second] = [(); 2]
            .map(|()| {
                let mut session = self.connect();
                self.set_up(&mut session, "SET statement_timeout = 0");
                self.sessions.entry(session.client).or_insert(session).client
            })
            .map(|client| self.sessions.remove(&client).expect("it has connected"));
        let constraint = self.scene.choose(&["", "UNIQUE"]);
        self.set_up(&mut first, &format!("CREATE TABLE loaded (k int PRIMARY KEY, v int {constraint})"));
        let collision = self.scene.one_in(2).then(|| self.scene.choose(&[-1, 1_000_000]));
        self.set_up(&mut first, "BEGIN");
        self.set_up(&mut second, "BEGIN");
        for number in 0..2 {
            for (parity, session) in [&mut first, &mut second].into_iter().enumerate() {
                let duplicate =
                    collision.filter(|_| number == 1).map(|key| format!("INSERT INTO loaded VALUES ({key})"));
                for sql in duplicate.into_iter().chain([insert(number, parity)]) {
                    self.expect(session, &sql, None)?;
                }
            }
        }
        self.expect(&mut first, "COMMIT", None)?;
        // A further statement has to validate the spilled rows, before it reads a new snapshot.
        let (goes_on, error) = (self.scene.one_in(2), collision.map(|_| SqlState::SERIALIZATION_FAILURE));
        if goes_on {
            self.expect(&mut second, &insert(2, 1), error)?;
        }
        if !goes_on || error.is_none() {
            self.expect(&mut second, "COMMIT", error)?;
        }
        let rows =
            if error.is_some() { 2 * ROWS_PER_STATEMENT + 1 } else { (4 + usize::from(goes_on)) * ROWS_PER_STATEMENT };
        self.set_up(&mut first, "BEGIN");
        let answer = self.ask(&mut first, "SELECT count(*) FROM loaded");
        let is_right = matches!(&answer, Some(ReplyBody::Executed { output, .. })
            if matches!(output, Output::Select { rows: found, .. } if *found == [[Value::Integer(rows as i64)]]));
        self.require(is_right, "a table has the rows of the loads that have committed", &(rows, answer))
    }

    /// Runs a statement of the open transaction. `None` if it waits.
    fn ask(&mut self, session: &mut Session, sql: &str) -> Option<ReplyBody> {
        self.record(format!("client {} on node {} says {sql}", session.client, session.node));
        let (sql, transaction) = (sql.into(), session.transactions);
        self.request(session, Body::Execute { sql, params: Vec::new(), transaction, begun: true, retry: false });
        while self.cluster.deliver() {}
        self.cluster.events.drain(..).find_map(|event| match event {
            Event::Reply(reply) => Some(reply.body.clone()),
            Event::Commit { .. } => None,
        })
    }

    fn expect(&mut self, session: &mut Session, sql: &str, expected: Option<SqlState>) -> Result<(), Wrong> {
        let answer = self.ask(session, sql);
        let is_right = match &answer {
            Some(ReplyBody::Executed { .. }) => expected.is_none(),
            Some(ReplyBody::Failed(error)) => Some(error.state) == expected,
            _ => false,
        };
        self.require(is_right, "a load neither waits for other rows, nor commits a duplicate", &(expected, answer))
    }
}

fn insert(number: usize, parity: usize) -> String {
    let (first, last) = (number * ROWS_PER_STATEMENT, (number + 1) * ROWS_PER_STATEMENT - 1);
    format!("INSERT INTO loaded SELECT 2 * n + {parity}, -2 * n - {parity} FROM generate_series({first}, {last}) n")
}
