//! Decides whether the pairs in a history are `[key value]`, as `jepsen.independent` writes them, or values.
//!
//! Jepsen invokes the read of a key with `[key nil]`, which settles the question. Other tools invoke it with `nil`, and
//! name the key only in the answer. Then `[1 5]` may as well be one value, unless some call fits no such object.

use clojure_reader::edn::Edn;

use super::{What, sequence};
use crate::formats::events::{Pair, Phase};
use crate::formats::{Pairs, wrong};
use crate::history::HistoryError;

type Call<'a> = Pair<What<'a>>;

/// What the calls show their pairs to be; `None` if they may be both.
pub(super) fn meaning(calls: &[Call<'_>]) -> Option<Pairs> {
    if calls.iter().any(|call| call.asked.key.is_some()) {
        return Some(Pairs::Values);
    }
    let is_pair = |call: &Call<'_>| matches!(sequence(&call.asked.value), Some([_, _]));
    let asks_for_key = |call: &Call<'_>| observes(&call.asked) && lacks_value(&call.asked);
    if calls.iter().all(|call| has_key(&call.asked)) || calls.iter().all(is_pair) && calls.iter().any(asks_for_key) {
        return Some(Pairs::Keys);
    }
    let asked = || calls.iter().filter(|call| !is_blank(call)).map(|call| &call.asked);
    let answers = || calls.iter().filter(|call| is_blank(call)).filter_map(answer);
    if asked().next().is_none() || !asked().chain(answers()).all(has_key) {
        return Some(Pairs::Values);
    }
    // Only a register or a queue returns a pair just as it got it.
    let returns_pairs = asked().all(|what| matches!(what.f.as_deref(), Some("write" | "enqueue")))
        && answers().all(|what| what.f.as_deref() != Some("drain"))
        && (asked().any(lacks_value) || !answers().any(lacks_value));
    (!returns_pairs).then_some(Pairs::Keys)
}

/// Gives each call that was invoked with `nil` the key of its answer. Without an answer, such a call is left out.
///
/// # Errors
/// A call without a key that may have changed something.
pub(super) fn complete(calls: Vec<Call<'_>>) -> Result<Vec<Call<'_>>, HistoryError> {
    let mut completed = Vec::with_capacity(calls.len());
    for mut call in calls {
        if is_blank(&call) {
            let has_failed = matches!(call.end, Some((Phase::Fail, ..)));
            let takes = matches!(call.asked.f.as_deref(), Some("dequeue" | "drain"));
            match answer(&call).map(|what| sequence(&what.value)) {
                Some(Some([key, _])) => call.asked.value = Edn::Vector(vec![key.clone(), Edn::Nil]),
                None if has_failed || !takes => continue,
                _ => {}
            }
        }
        if !matches!(sequence(&call.asked.value), Some([_, _] | [_, _, _])) {
            return wrong(call.line, "this call has no key: with independent keys, each value is [key value]");
        }
        completed.push(call);
    }
    Ok(completed)
}

fn observes(what: &What<'_>) -> bool {
    matches!(what.f.as_deref(), Some("read" | "final-read" | "get" | "dequeue" | "drain"))
}

/// Whether the call observes an object, and does not say which.
fn is_blank(call: &Call<'_>) -> bool {
    observes(&call.asked) && call.asked.value == Edn::Nil
}

fn answer<'c, 'a>(call: &'c Call<'a>) -> Option<&'c What<'a>> {
    call.end.as_ref().filter(|(phase, ..)| *phase == Phase::Ok).map(|(_, _, what)| what)
}

fn lacks_value(what: &What<'_>) -> bool {
    matches!(sequence(&what.value), Some([_, Edn::Nil]))
}

/// Whether the value may be a key with a value.
fn has_key(what: &What<'_>) -> bool {
    let is_key = |key: &Edn<'_>| !matches!(key, Edn::Nil | Edn::Vector(_) | Edn::List(_) | Edn::Map(_) | Edn::Set(_));
    match (what.f.as_deref(), sequence(&what.value)) {
        // A plain `:cas` has two scalars as well, so its second element must be a list.
        (Some("cas"), Some([key, values])) => is_key(key) && sequence(values).is_some(),
        (Some("cas"), Some([_, _, _])) => true,
        (Some("cas" | "txn"), _) => false,
        (_, Some([key, _])) => is_key(key),
        _ => false,
    }
}
