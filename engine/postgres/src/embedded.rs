//! Answers the calls of one connection from a database that a program embeds, as a node would.

use std::sync::Arc;

use engine::database::Session;
use engine::node::protocol::{Body, Reply, ReplyBody, Request};
use engine::sql::types::Value;
use engine::sql::{Failure, Kind, Output, Setting};
use engine::storage::Storage;

use crate::call::{Call, NewMonitor, Response};

const DIALECT: &str = "SET dialect = postgresql";

/// A session of an embedded database, in the place of a node.
pub struct Embedded<S: Storage>(Session<S>);

impl<S: Storage> Embedded<S> {
    pub fn new(mut session: Session<S>) -> Result<Self, Failure> {
        session.execute(DIALECT)?;
        Ok(Self(session))
    }

    /// Runs a call to its end.
    ///
    /// # Errors
    /// Only if the storage fails. The errors of statements are in the response.
    pub fn answer(&mut self, call: Call) -> Result<Response, Failure> {
        let Request { client, request, body, .. } = call.request;
        if let Some(NewMonitor(monitor)) = call.monitor {
            self.0.monitor(monitor);
        }
        self.0.expect_columns(call.description);
        let body = match body {
            Body::Connect => ReplyBody::Connected(1),
            Body::Disconnect => ReplyBody::NotConnected,
            Body::Execute { sql, params, .. } => match self.execute(&sql, &params) {
                Ok(output) => ReplyBody::Executed { output, snapshot: None, committed: None },
                Err(Failure::Sql(error)) => ReplyBody::Failed(error),
                Err(failure) => return Err(failure),
            },
            Body::Fail => {
                self.0.fail_transaction();
                ReplyBody::failed_on_request()
            }
        };
        Ok(Response {
            held_bytes: 0,
            collected_bytes: 0,
            inbox: matches!(body, ReplyBody::Connected(_)).then(|| self.0.inbox()),
            reply: Arc::new(Reply { client, request, body }),
            notices: self.0.take_full_notices(),
            reported: self.0.take_reported(),
            may_have_temporary_tables: true,
            temporary_schema: None,
            node_view: None,
        })
    }

    fn execute(&mut self, sql: &str, params: &[Value]) -> Result<Output, Failure> {
        let prepared = self.0.prepare(sql).inspect_err(|_| self.0.fail_transaction())?;
        let output = self.0.run(&prepared, params)?;
        if let Kind::Set(Setting { name: None, .. }) = prepared.statement().kind() {
            self.0.execute(DIALECT)?;
        }
        Ok(output)
    }
}
