//! Transactions that read lists and append to them. A list shows the order of its writes, from which the checker derives
//! how transactions depend on each other (Kingsbury and Alvaro, "Elle", 2020).

use checkers::history::{History, Micro, Outcome, Transaction};
use checkers::transactions::{Options, judge};
use serde::{Deserialize, Serialize};

use super::{Call, Verdict, Violation, Workload};

pub use checkers::transactions::Level;

/// Keys are below this.
const KEYS: u64 = 5;
/// Below 10, because the last digit of an element is the index of its step.
const MAX_STEPS: u64 = 4;

/// The workload, with the level of isolation that the nodes promise.
#[derive(Clone, Copy, Debug)]
pub struct Transactions(pub Level);

/// A whole transaction. A node aborts it by [refusing](crate::nodes::Host::refuse) it.
pub type Request = Vec<Step>;

/// One list for each [`Step::Read`], in their order.
pub type Response = Vec<Vec<i64>>;

/// One operation of a transaction, which has up to four.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Step {
    /// Reads a list, with the transaction's own appends. All lists are empty at first.
    Read {
        /// Names the list, from 0 to 4.
        key: u64,
    },
    /// Adds an element at the end of a list.
    Append {
        /// Names the list, from 0 to 4.
        key: u64,
        /// No other append of the run has this element.
        element: i64,
    },
}

impl Workload for Transactions {
    const NAME: &'static str = "transactions";

    type Request = Request;
    type Response = Response;

    fn draw(&self, number: u32, random: &mut dyn FnMut(u64) -> u64) -> Request {
        let steps = 0..=random(MAX_STEPS);
        let step = |index| {
            let key = random(KEYS);
            if random(2) == 0 { Step::Read { key } } else { append(key, number, index) }
        };
        steps.map(step).collect()
    }

    fn read_all(&self) -> Request {
        (0..KEYS).map(|key| Step::Read { key }).collect()
    }

    fn write(&self, number: u32) -> Request {
        vec![append(0, number, 0)]
    }

    fn is_write(&self, request: &Request) -> bool {
        reads(request) < request.len()
    }

    fn judge(&self, calls: &[Call<Self>]) -> Verdict {
        if let Some(violation) = calls.iter().find_map(malformed) {
            return Verdict::Fail(violation);
        }
        let transactions = (0..).zip(calls).map(|(id, call)| transaction(id, call)).collect();
        let history = History { transactions, timed: true, ..History::default() };
        judge(&history, &Options { levels: vec![self.0], ..Options::default() }).verdict(Self::NAME, &history, self.0)
    }
}

fn append(key: u64, number: u32, index: u64) -> Step {
    Step::Append { key, element: i64::from(number) * 10 + index as i64 }
}

fn reads(steps: &[Step]) -> usize {
    steps.iter().filter(|step| matches!(step, Step::Read { .. })).count()
}

fn malformed(call: &Call<Transactions>) -> Option<Violation> {
    let lists = call.response.as_ref().filter(|lists| lists.len() != reads(&call.request))?;
    Some(Violation {
        checker: Transactions::NAME,
        anomaly: "malformed-response".into(),
        message: "a response must have one list for each read of its transaction".into(),
        evidence: vec![format!("{:?} -> {lists:?}", call.request)],
        at: call.end_us,
        operations: Vec::new(),
    })
}

fn transaction(id: u64, call: &Call<Transactions>) -> Transaction {
    let mut lists = call.response.iter().flatten();
    let micro = |step: &Step| match *step {
        Step::Read { key } => lists.next().map(|list| Micro::ReadList { key, elements: list.clone() }),
        Step::Append { key, element } => Some(Micro::Append { key, element }),
    };
    Transaction {
        id,
        client: call.client,
        invoke: call.begin_us,
        complete: call.end_us,
        outcome: match (&call.response, call.end_us) {
            (Some(_), _) => Outcome::Ok,
            (None, Some(_)) => Outcome::Failed,
            (None, None) => Outcome::Unknown,
        },
        snapshot: None,
        commit: None,
        historic: false,
        initial: false,
        operations: call.request.iter().filter_map(micro).collect(),
    }
}
