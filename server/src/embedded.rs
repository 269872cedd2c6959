//! Answers the requests of one client from a database that a program embeds, as a node would.

use std::path::Path;
use std::sync::Arc;

use engine::database::{DatabaseOptions, Session};
use engine::disk::OsDisk;
use engine::node::protocol::{Body, Reply, ReplyBody, Request};
use engine::sql::types::Value;
use engine::sql::{Description, Failure, Kind, Output, Setting};
use engine::storage::{AnyStorage, Engine};

use crate::failure::Error;
use crate::host::{Response, now};

const DIALECT: &str = "SET dialect = postgresql";

pub struct Embedded(Session<AnyStorage<OsDisk>>);

impl Embedded {
    pub fn open(path: &Path) -> Result<Self, Failure> {
        let options = DatabaseOptions { time: Some(now), ..DatabaseOptions::default() };
        let mut session = engine::Database::open_any(path, Engine::BitCask, options)?.session();
        session.execute(DIALECT)?;
        Ok(Self(session))
    }

    pub fn answer(
        &mut self,
        Request { client, request, body, .. }: Request,
        description: Option<Arc<Description>>,
    ) -> Result<Response, Error> {
        self.0.expect_columns(description);
        let body = match body {
            Body::Connect => ReplyBody::Connected(1),
            Body::Disconnect => ReplyBody::NotConnected,
            Body::Execute { sql, params, .. } => match self.execute(&sql, &params) {
                Ok(output) => ReplyBody::Executed { output, snapshot: None, committed: None },
                Err(Failure::Sql(error)) => ReplyBody::Failed(error),
                Err(failure) => return Err(Error::Embedded(failure)),
            },
        };
        let reply = Arc::new(Reply { client, request, body });
        Ok(Response {
            reply,
            notices: self.0.take_full_notices(),
            reported: self.0.take_reported(),
            may_have_temporary_tables: true,
        })
    }

    fn execute(&mut self, sql: &str, params: &[Value]) -> Result<Output, Failure> {
        // Only `execute` makes the transaction fail after a syntax error.
        let prepared = self.0.prepare(sql).inspect_err(|_| _ = self.0.execute(sql))?;
        let output = self.0.run(&prepared, params)?;
        if let Kind::Set(Setting { name: None, .. }) = prepared.statement().kind() {
            self.0.execute(DIALECT)?;
        }
        Ok(output)
    }
}
