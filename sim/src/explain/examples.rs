//! Small operations and events for the tests of this module.

use checkers::history::Outcome;
use scenarios::Told;

use sim_core::event::{Event, What};

/// A write that has succeeded. Client 1 begins T1 at 100 ns and has the answer at 150 ns, and so on.
pub(super) fn told(id: u64, text: &str) -> Told {
    let (client, name, invoke, outcome) = (id, "write", id * 100, Outcome::Ok);
    let complete = Some(id * 100 + 50);
    Told { id, client, name, invoke, complete, outcome, text: text.into(), snapshot: None, commit: None }
}

pub(super) fn event(at_ns: u64, node: u8, what: What) -> Event {
    Event { n: at_ns, at_ns, node: Some(node), what }
}

/// A message from client 3 to node 1.
pub(super) fn message(at_ns: u64, kind: &str, text: &str) -> Event {
    let (from, to, fate) = ("c3".into(), "n1".into(), "delivered".into());
    let what = What::Message { from, to, kind: kind.into(), term: None, text: text.into(), arrives_ns: None, fate };
    event(at_ns, 1, what)
}
