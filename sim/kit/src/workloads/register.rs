//! One value that clients read and write. The answers must be linearizable.

use checkers::history::Operation;
use checkers::linearizability::cas_register::{CasRegister, Op, Ret};
use checkers::linearizability::{check, second_opinion};
use serde::{Deserialize, Serialize};

use super::{Call, SEARCH_BUDGET, SECOND_OPINION_CALLS, Verdict, Workload};

/// Reads and writes of one number.
#[derive(Clone, Copy, Debug)]
pub struct Register;

/// What a client asks of the register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Asks for a [`Response::Value`].
    Read,
    /// Sets a value that no other write of the run has.
    Write(i64),
}

/// What a node answers to a [`Request`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Response {
    /// The register holds 0 at first.
    Value(i64),
    /// Answers a write.
    Written,
}

impl Workload for Register {
    const NAME: &'static str = "register";

    type Request = Request;
    type Response = Response;

    fn draw(&self, number: u32, random: &mut dyn FnMut(u64) -> u64) -> Request {
        if random(3) == 0 { self.write(number) } else { Request::Read }
    }

    fn read_all(&self) -> Request {
        Request::Read
    }

    fn write(&self, number: u32) -> Request {
        Request::Write(number.into())
    }

    fn is_write(&self, request: &Request) -> bool {
        *request != Request::Read
    }

    fn judge(&self, calls: &[Call<Self>]) -> Verdict {
        check(&CasRegister(Some(0)), &operations(calls), SEARCH_BUDGET)
    }

    fn second_opinion(&self, calls: &[Call<Self>], has_passed: bool) -> Option<Verdict> {
        second_opinion::check([(CasRegister(Some(0)), operations(calls))], has_passed, SECOND_OPINION_CALLS)
    }
}

fn operations(calls: &[Call<Register>]) -> Vec<Operation<Op, Ret>> {
    let operation = |call: &Call<Register>| {
        let input = match call.request {
            Request::Read => Op::Read,
            Request::Write(value) => Op::Write(value),
        };
        let output = call.response.map(|response| match response {
            Response::Value(value) => Ret::Value(Some(value)),
            Response::Written => Ret::Written,
        });
        call.operation(input, output)
    };
    calls.iter().filter(|call| !call.is_refused()).map(operation).collect()
}
