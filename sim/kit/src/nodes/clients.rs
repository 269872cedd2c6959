//! The history of a run. A client waits for its answer for ever, and each request goes to a client that is idle or new.
//! So requests keep coming during a fault, and even a very late answer is judged.

use std::collections::BTreeSet;

use super::{NodeId, RequestId};
use crate::workloads::{Call, Workload};

pub(super) struct Clients<W: Workload> {
    /// By the id of the request.
    pub calls: Vec<Call<W>>,
    /// The node of each call.
    asked: Vec<NodeId>,
    idle: BTreeSet<u64>,
    count: u64,
}

impl<W: Workload> Clients<W> {
    pub fn new() -> Self {
        Self { calls: Vec::new(), asked: Vec::new(), idle: BTreeSet::new(), count: 0 }
    }

    pub fn begin(&mut self, now_ns: u64, node: NodeId, request: W::Request) -> RequestId {
        let client = self.idle.pop_first().unwrap_or(self.count + 1);
        self.count = self.count.max(client);
        self.calls.push(Call { client, begin_us: now_ns / 1_000, end_us: None, request, response: None });
        self.asked.push(node);
        self.calls.len() as RequestId - 1
    }

    /// Ends a call and returns it, if it is open and waits for this node.
    pub fn end(&mut self, now_ns: u64, node: NodeId, id: RequestId, response: Option<W::Response>) -> Option<&Call<W>> {
        let index = id as usize;
        let call = self.calls.get_mut(index).filter(|call| call.end_us.is_none() && self.asked[index] == node)?;
        call.end_us = Some(now_ns / 1_000);
        call.response = response;
        self.idle.insert(call.client);
        Some(call)
    }
}
