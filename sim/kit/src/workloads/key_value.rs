//! An ordered map with scans. The answers must be linearizable, so a scan must see all its keys at one moment.

use std::collections::{BTreeMap, BTreeSet};

use checkers::history::Operation;
use checkers::linearizability::{Hints, check, second_opinion};
use serde::{Deserialize, Serialize};
use stateright::semantics::SequentialSpec;

use super::{Call, SEARCH_BUDGET, SECOND_OPINION_CALLS, Verdict, Workload};

/// Keys are below this. They are few, so that requests meet.
const KEYS: u64 = 4;

/// Gets, puts, deletes and scans on four keys. The map is empty at first.
#[derive(Clone, Copy, Debug)]
pub struct KeyValue;

/// What a client asks of the map.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Request {
    /// Asks for a [`Response::Value`].
    Get {
        /// From 0 to 3.
        key: u64,
    },
    /// Inserts the key, or replaces its value.
    Put {
        /// From 0 to 3.
        key: u64,
        /// No other put of the run has this value.
        value: i64,
    },
    /// Removes the key, which may be missing already.
    Delete {
        /// From 0 to 3.
        key: u64,
    },
    /// Asks for the pairs with `from <= key < to`.
    Scan {
        /// The first key of the range.
        from: u64,
        /// The first key behind the range.
        to: u64,
    },
}

/// What a node answers to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Response {
    /// Answers a get. `None` if the key is missing.
    Value(Option<i64>),
    /// Answers a put or a delete.
    Written,
    /// In the order of their keys.
    Pairs(Vec<(u64, i64)>),
}

impl Workload for KeyValue {
    const NAME: &'static str = "key-value";

    type Request = Request;
    type Response = Response;

    fn draw(&self, number: u32, random: &mut dyn FnMut(u64) -> u64) -> Request {
        let key = random(KEYS);
        match random(10) {
            0..3 => Request::Get { key },
            3..7 => Request::Put { key, value: number.into() },
            7 => Request::Delete { key },
            _ => Request::Scan { from: random(key + 1), to: key + 1 },
        }
    }

    fn read_all(&self) -> Request {
        Request::Scan { from: 0, to: KEYS }
    }

    fn write(&self, number: u32) -> Request {
        Request::Put { key: 0, value: number.into() }
    }

    fn is_write(&self, request: &Request) -> bool {
        matches!(request, Request::Put { .. } | Request::Delete { .. })
    }

    fn judge(&self, calls: &[Call<Self>]) -> Verdict {
        check(&Map::default(), &operations(calls), SEARCH_BUDGET)
    }

    fn second_opinion(&self, calls: &[Call<Self>], has_passed: bool) -> Option<Verdict> {
        second_opinion::check([(Map::default(), operations(calls))], has_passed, SECOND_OPINION_CALLS)
    }
}

fn operations(calls: &[Call<KeyValue>]) -> Vec<Operation<Request, Response>> {
    let mut seen: BTreeSet<i64> = BTreeSet::new();
    for call in calls {
        match &call.response {
            Some(Response::Value(value)) => seen.extend(value),
            Some(Response::Pairs(pairs)) => seen.extend(pairs.iter().map(|(_, value)| value)),
            Some(Response::Written) | None => {}
        }
    }
    // An open put that nobody has seen explains nothing, and would only widen the search.
    let matters = |call: &&Call<KeyValue>| match (call.request, call.end_us) {
        (Request::Put { value, .. }, None) => seen.contains(&value),
        _ => !call.is_refused(),
    };

    calls.iter().filter(matters).map(|call| call.operation(call.request, call.response.clone())).collect()
}

/// The model for the checker, whose own map has no scans.
#[derive(Clone, Default, PartialEq, Hash)]
struct Map(BTreeMap<u64, i64>);

impl SequentialSpec for Map {
    type Op = Request;
    type Ret = Response;

    fn invoke(&mut self, request: &Request) -> Response {
        match *request {
            Request::Get { key } => return Response::Value(self.0.get(&key).copied()),
            Request::Scan { from, to } => {
                return Response::Pairs(self.0.range(from..to.max(from)).map(|(key, value)| (*key, *value)).collect());
            }
            Request::Put { key, value } => self.0.insert(key, value),
            Request::Delete { key } => self.0.remove(&key),
        };
        Response::Written
    }
}

impl Hints<Self> for Map {
    type Key = ();

    fn read_only(request: &Request, _: Option<&Response>) -> bool {
        !KeyValue.is_write(request)
    }
}
