//! One row that counts up through the whole run. The tables of a round end with it, so only this row shows a commit that a later
//! round loses. It also tells when a cluster takes writes again.

use engine::sql::types::Value;
use engine::sql::{Output, SqlState};
use scenarios::file::IsolationLevel;
use scenarios::real::is_transient;
use scenarios::{Client as _, Failure};
use sim_core::verdict::Verdict;

use super::client::{Database, LONG_TIMEOUT, RealClient, Session};
use super::{Halt, PATIENCE, UNPOISONED, finding, schema};

const CREATE: &str = "CREATE TABLE IF NOT EXISTS counter (id INTEGER PRIMARY KEY, n BIGINT NOT NULL)";
const INSERT: &str = "INSERT INTO counter VALUES (1, 0) ON CONFLICT (id) DO NOTHING";
const INCREMENT: &str = "UPDATE counter SET n = n + 1 WHERE id = 1 RETURNING n";

const RETRY_US: u64 = 10_000;

pub(super) struct Counter<'a> {
    database: &'a Database,
    session: Session,
    /// The value that the last acknowledged increment has returned.
    last: i64,
    /// How many increments may have committed, with or without an answer.
    most: i64,
    pub comparisons: u64,
}

impl<'a> Counter<'a> {
    /// Creates the row in a schema that exists.
    pub fn create(database: &'a Database, schema: &str) -> Result<Self, Halt> {
        let session =
            Session { schema: schema.to_owned(), isolation: IsolationLevel::Serializable, timeout: LONG_TIMEOUT };
        let mut client = RealClient::new(database, 0, session.clone());
        schema::persist(&mut client, CREATE)?;
        schema::persist(&mut client, INSERT)?;
        Ok(Self { database, session, last: 0, most: 0, comparisons: 0 })
    }

    /// A client in the schema of the counter, which begins with the server of this number.
    pub fn client(&self, server: u32) -> RealClient<'a> {
        RealClient::new(self.database, server, self.session.clone())
    }

    /// Increments once through each server.
    pub fn increment_everywhere(&mut self) -> Result<(), Halt> {
        let servers = self.database.addresses.read().expect(UNPOISONED).len();
        (0..servers as u32).try_for_each(|server| self.increment(server))
    }

    /// Retries until an increment is acknowledged, and checks its result. It begins with the server of this number.
    pub fn increment(&mut self, server: u32) -> Result<(), Halt> {
        let mut client = self.client(server);
        let result = client.patiently(async |client| {
            loop {
                let result = client.execute(INCREMENT, &[]).await;
                self.most += i64::from(!matches!(result, Err(Failure::Failed(_))));
                match result {
                    Err(failure) if is_transient(&failure) => client.sleep(RETRY_US).await,
                    result => return result,
                }
            }
        });
        let fail = |anomaly, what: String| {
            let message = format!("the counter of the run was acknowledged at {}, and now {what}", self.last);
            Err(Verdict::Safety(finding("counter", anomaly, message)).into())
        };
        let found = match result {
            None => {
                let message = format!("no write was acknowledged for {PATIENCE:?}; the last try: {}", client.trouble);
                return Err(Verdict::Liveness(finding("counter", "no-commit", message)).into());
            }
            Some(Ok(executed)) => match executed.output {
                Output::Returning { rows, .. } if let [Value::Integer(found)] = rows.concat()[..] => found,
                _ => return fail("lost-write", "its row is gone".to_owned()),
            },
            Some(Err(Failure::Failed(error))) if error.state == SqlState::UNDEFINED_TABLE => {
                return fail("lost-write", "its table is gone".to_owned());
            }
            Some(Err(failure)) => return fail("impossible-answer", format!("an increment fails: {failure}")),
        };
        if found <= self.last {
            return fail("lost-write", format!("an increment returns {found}"));
        }
        if found > self.most {
            return fail(
                "repeated-write",
                format!("is {found}, though at most {} increments have committed", self.most),
            );
        }
        self.last = found;
        self.comparisons += 1;
        Ok(())
    }
}
