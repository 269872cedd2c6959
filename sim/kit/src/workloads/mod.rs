//! What clients ask of [nodes](crate::nodes), and how the answers are judged.
//!
//! Each write has a value of its own, so an answer tells which write it has seen. The enums of requests and responses are
//! exhaustive on purpose: the compiler shows that a node handles each request.

pub mod key_value;
pub mod register;
pub mod transactions;

use std::fmt::Debug;

use checkers::history::Operation;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use checkers::{Verdict, Violation};

/// How many configurations a search for a linearization may explore.
const SEARCH_BUDGET: u64 = 2_000_000;

/// How many calls stateright judges. They are fewer than usual, because the run of a small engine is cheap.
const SECOND_OPINION_CALLS: usize = 12;

/// Implement this for requests or promises that the three workloads of this module do not have.
pub trait Workload: Sized + 'static {
    /// Names the workload and its checker in reports.
    const NAME: &'static str;

    /// What a client sends to a node. Traces store it.
    type Request: Clone + Debug + PartialEq + Serialize + DeserializeOwned + Send + Sync;
    /// What a node gives to [`Host::reply`](crate::nodes::Host::reply).
    type Response: Clone + Debug;

    /// Draws a request. No other request of the run has this `number`. `random(n)` returns a number below `n`.
    fn draw(&self, number: u32, random: &mut dyn FnMut(u64) -> u64) -> Self::Request;

    /// A request that reads everything. It shows when the nodes are ready, and what has survived the faults.
    fn read_all(&self) -> Self::Request;

    /// A request that writes. It shows that the nodes work again after the faults.
    fn write(&self, number: u32) -> Self::Request;

    /// Whether the request can change the state.
    fn is_write(&self, request: &Self::Request) -> bool;

    /// Judges all calls of a run, which are in the order of their beginnings.
    fn judge(&self, calls: &[Call<Self>]) -> Verdict;

    /// Lets [stateright](checkers::linearizability::second_opinion::check) judge the same calls, if they must be linearizable.
    /// `has_passed` says whether [`judge`](Self::judge) has passed them.
    fn second_opinion(&self, calls: &[Call<Self>], has_passed: bool) -> Option<Verdict> {
        let _ = (calls, has_passed);
        None
    }
}

/// A request, and what came of it.
#[non_exhaustive]
pub struct Call<W: Workload> {
    /// A client has one open call at most.
    pub client: u64,
    /// The virtual time of the request, in microseconds.
    pub begin_us: u64,
    /// When it was answered or refused. Without this, it may have had an effect or not.
    pub end_us: Option<u64>,
    /// What the client sent.
    pub request: W::Request,
    /// `None` if the request was refused, or never answered.
    pub response: Option<W::Response>,
}

impl<W: Workload> Call<W> {
    /// Whether the request must have had no effect.
    pub fn is_refused(&self) -> bool {
        self.end_us.is_some() && self.response.is_none()
    }

    /// The call for the checker of linearizability, in the terms of its model.
    fn operation<I, O>(&self, input: I, output: Option<O>) -> Operation<I, O> {
        Operation { client: self.client, invoke: self.begin_us, complete: self.end_us, input, output }
    }
}
