//! The client that a scenario asks for.

use std::rc::Rc;

use engine::sql::types::Value;
use scenarios::{Answer, Client, Executed, Failure, Workload};

use super::client::SimClient;
use super::postgres::{Driver, PostgresClient};
use crate::universe::{FIRST_OWN_CLIENT, Universe};

pub enum AnyClient {
    Native(SimClient),
    Postgres(Box<PostgresClient>),
    Driver(Box<Driver>),
}

impl AnyClient {
    pub fn new(universe: Rc<Universe>, id: u32) -> Self {
        if let Workload::File { isolation, .. } = universe.scenario.workload
            && (1..FIRST_OWN_CLIENT).contains(&id)
        {
            return Self::Driver(Box::new(Driver::new(universe, id, isolation)));
        }
        match universe.scenario.protocol().cloned() {
            None => Self::Native(SimClient::new(universe, id)),
            Some(habits) => Self::Postgres(Box::new(PostgresClient::new(universe, id, habits))),
        }
    }
}

/// Evaluates the same expression for each kind of client.
macro_rules! either {
    ($any:expr, $client:ident => $expression:expr) => {
        match $any {
            AnyClient::Native($client) => $expression,
            AnyClient::Postgres($client) => $expression,
            AnyClient::Driver($client) => $expression,
        }
    };
}

impl Client for AnyClient {
    fn id(&self) -> u64 {
        either!(self, client => client.id())
    }

    fn first_value(&self) -> i64 {
        either!(self, client => client.first_value())
    }

    fn now(&self) -> u64 {
        either!(self, client => client.now())
    }

    fn commit_time(&self) -> Option<u64> {
        either!(self, client => client.commit_time())
    }

    fn receives_offsets(&self) -> bool {
        matches!(self, Self::Native(_))
    }

    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<Executed, Failure> {
        match self {
            Self::Native(client) => client.execute(sql, params).await,
            // Its future is large, and would be a part of each workload's.
            Self::Postgres(client) => Box::pin(client.execute(sql, params)).await,
            Self::Driver(client) => client.execute(sql, params).await,
        }
    }

    async fn open_session(&mut self) -> u64 {
        either!(self, client => Box::pin(client.open_session()).await)
    }

    async fn send(&mut self, sql: &str) -> Answer {
        either!(self, client => Box::pin(client.send(sql)).await)
    }

    async fn sleep(&mut self, duration_us: u64) {
        either!(self, client => client.sleep(duration_us).await);
    }
}
