//! Builds the indexes that the advisor recommends, in the background.
//!
//! The node is a client of its own gateway for that, so a build takes the locks, jobs and steps of any CREATE INDEX CONCURRENTLY.
//! At each tick this client looks for its answer: it connects, sends one statement, and leaves. If anything goes wrong, it leaves too,
//! and the next round finds the unfinished index in the catalog.

use std::num::NonZero;

use super::protocol::{Body, ClientId, ReplyBody, Request, next_transaction};
use super::{Error, Node};
use crate::mvcc::{Isolation, Txn, View};
use crate::raft::NodeId;
use crate::sql::{AutomaticIndexes, Failure, IndexTask, SessionId, catch_panic};
use engine_base::mix::splitmix64;

#[derive(Default)]
pub(super) struct Indexing {
    /// The tick at which the last round ended.
    idle_since: u64,
    /// Whether the last round has found nothing, and no statement or entry has come since.
    pub is_up_to_date: bool,
    indexes: AutomaticIndexes,
    task: Option<IndexTask>,
    client: ClientId,
    request: u64,
    transaction: u64,
}

impl Indexing {
    /// Outcomes are replicated by client, so each life of each node has another one.
    pub fn new(node: NodeId, seed: u64) -> Self {
        let incarnation = NonZero::<u32>::MIN | splitmix64(seed) as u32;
        Self { client: SessionId::new(node.max(1), incarnation, SessionId::MAX_SLOT).0, ..Self::default() }
    }
}

impl Node {
    /// The client as which the node builds indexes.
    pub fn own_client(&self) -> ClientId {
        self.indexing.client
    }

    /// Whether the node builds or drops an index that its advisor has named.
    pub fn is_building_index(&self) -> bool {
        self.indexing.task.is_some()
    }

    pub(super) fn tick_indexing(&mut self) -> Result<(), Error> {
        let super::Tuning { automatic_indexes: limit, advisor_ticks, .. } = self.config.tuning;
        if let Some(task) = self.indexing.task.clone() {
            return self.continue_task(task);
        }
        if limit == 0 || self.indexing.is_up_to_date || self.gateway.now - self.indexing.idle_since < advisor_ticks {
            return Ok(());
        }
        self.indexing.idle_since = self.gateway.now;
        if self.serves_clients() && self.raft.members().has_voter(self.config.id) && self.shutdown.is_none() {
            self.indexing.task = self.next_task()?;
            self.indexing.is_up_to_date = self.indexing.task.is_none();
        }
        if self.indexing.task.is_some() { self.ask_gateway(0, Body::Connect) } else { Ok(()) }
    }

    fn next_task(&mut self) -> Result<Option<IndexTask>, Error> {
        let mut txn = Txn::new(self.machine.applied(), Isolation::default(), true);
        let (indexes, limit) = (&mut self.indexing.indexes, self.config.tuning.automatic_indexes);
        match catch_panic(|| indexes.next(&self.gateway.caches, limit, &View::new(&self.machine.store(), &mut txn))) {
            Ok(task) => Ok(task),
            Err(Failure::Storage(error)) => Err(error.into()),
            Err(Failure::Sql(error)) => {
                tracing::warn!(%error, "the advisor has failed");
                Ok(None)
            }
        }
    }

    fn continue_task(&mut self, task: IndexTask) -> Result<(), Error> {
        let indexing = &mut self.indexing;
        indexing.idle_since = self.gateway.now;
        let Some(session) = self.gateway.sessions.get(&indexing.client) else {
            indexing.task = None;
            return Ok(());
        };
        let Some(answer) = &session.answer else { return Ok(()) };
        match &answer.body {
            ReplyBody::Redirected(routes) if routes.must_leave => {}
            ReplyBody::Connected(_) | ReplyBody::Redirected(_) => {
                session
                    .state
                    .variables()
                    .inputs()
                    .inspect(|inputs| inputs.build_automatically(self.config.tuning.automatic_indexes));
                let transaction = next_transaction(indexing.transaction, self.machine.applied());
                indexing.transaction = transaction;
                let body =
                    Body::Execute { sql: task.sql.into(), params: Vec::new(), transaction, begun: false, retry: false };
                return self.ask_gateway(session.connection, body);
            }
            ReplyBody::Executed { .. } => {
                probe!("a node built an index by itself");
                indexing.indexes.settle(task, None);
            }
            ReplyBody::Failed(error) => _ = indexing.indexes.settle(task, Some(error)),
            ReplyBody::NotConnected => unreachable!("no session gives this answer"),
        }
        indexing.task = None;
        self.ask_gateway(session.connection, Body::Disconnect)
    }

    fn ask_gateway(&mut self, connection: u64, body: Body) -> Result<(), Error> {
        self.indexing.request += 1;
        self.step_client(Request { client: self.indexing.client, connection, request: self.indexing.request, body })
    }
}
