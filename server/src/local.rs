//! Runs statements on the directory of a node, in this process and without a server.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use engine::node::protocol::{Reply, Request};
use engine::sql;
use engine::sql::types::Value;

use crate::client::{Answer, Client, Statement, Status};
use crate::failure::Error;
use crate::host::Host;

/// A node with one client.
pub struct Local {
    host: Host,
    client: Client,
}

impl Local {
    pub fn open(path: &Path) -> Result<Self, Error> {
        let host = Host::open(path)?;
        let client = Client::new(1, Arc::new(AtomicU64::new(host.first_transaction())));
        let mut local = Self { host, client };
        let request = local.client.connect();
        let reply = local.ask(request)?;
        local.client.connected(&reply);
        Ok(local)
    }

    pub fn status(&self) -> Status {
        self.client.status()
    }

    /// # Errors
    /// The outer one if the node has stopped, and the inner one if the statement has failed.
    pub fn execute(&mut self, statement: &Statement, params: Vec<Value>) -> Result<Result<Answer, sql::Error>, Error> {
        let request = self.client.execute(statement, params);
        let reply = self.ask(request)?;
        Ok(self.client.executed(&statement.kind, reply))
    }

    fn ask(&mut self, request: Request) -> Result<Arc<Reply>, Error> {
        self.host.step(request)?;
        loop {
            let (mut answer, mut jobs) = (None, Vec::new());
            self.host.tick()?;
            self.host.turn(|reply| answer = Some(reply), |job| jobs.push(job))?;
            if let Some(answer) = answer {
                return Ok(answer);
            }
            // Nobody else waits, so they run here.
            for job in jobs {
                self.host.finish(job.run())?;
            }
        }
    }
}
