//! The events of Jepsen and Elle in all formats: each call has an invocation and a completion.
//!
//! Each event has a `:type`, `:process`, `:f` and `:value`. Other fields, such as `:time` and `:error`, are ignored. So
//! are events whose process is not a number, such as those of the nemesis. With `jepsen.independent`, each value is
//! `[key value]`; [`keys`] tells whether they are.
//!
//! The meanings are Jepsen's. `:fail` says that a call did not take effect, also for a `:cas`, and a read of `nil` from
//! a register says nothing. A file without invocations is a history without times.

mod json;
mod keys;
mod log;
mod objects;
mod transactions;
mod workloads;

use clojure_reader::edn::Edn;
use serde_json::Value;

use super::events::{Event, Pair, Phase, pair};
use super::objects::Objects;
use super::scalar::Scalar;
use super::{Pairs, ReadOptions, Reading, Recorded, edn, key_text, wrong};
use crate::history::HistoryError;
use crate::workloads::Marks;

pub(super) use json::read as read_json;
pub(super) use log::{is_event, read as read_log};

/// The operation of an event.
#[derive(Clone, Debug)]
struct What<'a> {
    f: Option<String>,
    key: Option<Edn<'a>>,
    value: Edn<'a>,
    marks: Marks,
}

impl What<'_> {
    /// Whether the event creates the initial state.
    fn is_initial(&self) -> bool {
        self.f.as_deref() == Some("init")
    }
}

/// Reads the history of a Jepsen or Elle test in EDN.
pub(super) fn read(text: &str, options: ReadOptions) -> Result<Reading, HistoryError> {
    let text = edn::plain(text)?;
    events(&text)?.reading(options)
}

pub(super) fn read_kv_log(text: &str) -> Result<Objects, HistoryError> {
    let text = edn::plain(text)?;
    let events = events(&text)?.events;
    for event in &events {
        if event.what.key.is_none() {
            return wrong(event.line, "no :key");
        }
        if !matches!(event.what.f.as_deref(), Some("get" | "put" | "append")) {
            return wrong(event.line, "a key-value log has only :get, :put and :append");
        }
    }
    if events.is_empty() {
        return wrong(1, NOBODY);
    }
    objects::read(pair(events)?, Pairs::Values, false).map(|(objects, _)| objects)
}

const NOBODY: &str = "no client runs any operation in this history: only processes with a number are clients";

fn events(text: &str) -> Result<Events<'_>, HistoryError> {
    let mut events = Events::default();
    edn::forms(text, |form, line| events.add(form, line))?;
    Ok(events)
}

/// The events of all clients.
#[derive(Default)]
struct Events<'a> {
    events: Vec<Event<What<'a>>>,
    /// The indexes of the events without a `:process`.
    nameless: Vec<usize>,
}

impl<'a> Events<'a> {
    /// Adds an event, unless its process is not a client.
    fn add(&mut self, mut form: Edn<'a>, line: usize) -> Result<(), HistoryError> {
        // Jepsen writes events as tagged records, whose fields are in the map.
        while let Edn::Tagged(_, inner) = &mut form {
            form = std::mem::replace(inner.as_mut(), Edn::Nil);
        }
        let Edn::Map(fields) = &mut form else {
            return wrong(line, "an event is a map such as {:type :invoke, :process 0, :f :read, :value nil}");
        };
        let mut take = |name: &'static str| fields.remove(&Edn::Key(name.into()));
        let process = match &take("process") {
            Some(Edn::Int(process)) => match u64::try_from(*process) {
                Ok(process) => process,
                Err(_) => return wrong(line, format!("{process} is not a process number")),
            },
            // A name such as `:nemesis` is no client, but a number may also be written as text.
            Some(Edn::Key(name) | Edn::Str(name)) => match name.parse() {
                Ok(process) => process,
                Err(_) => return Ok(()),
            },
            Some(Edn::Nil) => return Ok(()),
            Some(_) => return wrong(line, ":process is neither a number nor a name"),
            None => {
                self.nameless.push(self.events.len());
                0
            }
        };
        let phase = match &take("type") {
            Some(Edn::Key(name) | Edn::Str(name)) => match Phase::named(name) {
                Some(phase) => phase,
                None => return wrong(line, format!("unknown :type {name}; it is :invoke, :ok, :fail or :info")),
            },
            Some(_) => return wrong(line, ":type is not a keyword"),
            None => return wrong(line, "no :type"),
        };
        let f = match &take("f") {
            Some(Edn::Key(name) | Edn::Str(name)) => Some(name.to_ascii_lowercase()),
            Some(Edn::Nil) | None => None,
            Some(_) => return wrong(line, ":f is not a keyword"),
        };
        let key = take("key");
        let value = take("value").unwrap_or(Edn::Nil);
        let means_empty =
            |word: &Edn<'_>| matches!(word, Edn::Key(word) | Edn::Str(word) if word == "empty" || word == "exhausted");
        let marks = Marks {
            is_final: take("final?") == Some(Edn::Bool(true)),
            rewinds: take("seek-to-beginning?") == Some(Edn::Bool(true)),
            is_rebalanced: take("rebalance-log").as_ref().and_then(sequence).is_some_and(|log| !log.is_empty()),
            found_empty: phase == Phase::Fail
                && (means_empty(&value) || take("error").as_ref().is_some_and(means_empty)),
        };
        self.events.push(Event { line, process, phase, what: What { f, key, value, marks } });
        Ok(())
    }

    /// Gives a process to the events that have none. Each such call gets a process of its own, because nothing is known
    /// about its client.
    fn named(mut self) -> Result<Vec<Event<What<'a>>>, HistoryError> {
        let largest = self.events.iter().map(|event| event.process).max();
        // If every event lacks a process, the 0 that `add` put there is no client's number.
        let mut next = largest.filter(|_| self.nameless.len() < self.events.len()).map_or(0, |largest| largest + 1);
        let invokes = self.events.iter().any(|event| event.phase == Phase::Invoke);
        let (mut process, mut open) = (next, None);
        for place in self.nameless {
            let event = &mut self.events[place];
            // The completion belongs to the call before it, the only one that can be open.
            if event.phase != Phase::Invoke && invokes {
                open = None;
            } else {
                if let Some(earlier) = open {
                    let reason = format!(
                        "this call and that of line {earlier} are open at once, and without a :process it is unclear \
                         which of them completes: give every event a :process"
                    );
                    return wrong(event.line, reason);
                }
                open = invokes.then_some(event.line);
                (process, next) = (next, next + 1);
            }
            event.process = process;
        }
        Ok(self.events)
    }

    /// Decides whether the events are a workload, calls of objects or transactions, and converts them.
    fn reading(self, options: ReadOptions) -> Result<Reading, HistoryError> {
        let events = self.named()?;
        let Some(first) = events.first() else { return wrong(1, NOBODY) };
        let has = |event: &Event<What<'_>>, names| has_steps(&event.what.value, names);
        let transactional =
            events.iter().any(|event| match event.what.f.as_deref() {
                Some("init") | None => true,
                Some(_) => has(event, &["r", "w", "append", "insert", "delete", "rp"]),
            }) || events.iter().all(|event| event.what.f.as_deref() == Some("txn") && !has(event, &["read", "write"]));
        let line = first.line;
        if let Some(workload) = options.workload.or_else(|| workloads::detect(&events)) {
            return workloads::read(workload, events, options.pairs).map(Reading::Workload);
        }
        let without_notes = |recorded| Reading::Recorded(recorded, Vec::new());
        if events.iter().any(|event| event.phase == Phase::Invoke) {
            let pairs = pair(events)?;
            if transactional {
                return transactions::read(pairs, true).map(without_notes);
            }
            let read = |calls, meaning| objects::read(calls, meaning, options.strict_nil);
            if let Some(meaning) = options.pairs.or_else(|| keys::meaning(&pairs)) {
                let (objects, notes) = read(pairs, meaning)?;
                return Ok(Reading::Recorded(Recorded::Objects(objects), notes));
            }
            let (values, notes) = read(pairs.clone(), Pairs::Values)?;
            Ok(Reading::Ambiguous { values, keys: read(pairs, Pairs::Keys).ok().map(|(keys, _)| keys), notes })
        } else if transactional {
            transactions::read(events.into_iter().enumerate().map(completion_only).collect(), false).map(without_notes)
        } else {
            wrong(line, "a history of operations needs invocations, but there are none")
        }
    }
}

/// A call whose invocation was not recorded.
fn completion_only((at, event): (usize, Event<What<'_>>)) -> Pair<What<'_>> {
    let Event { line, process, phase, what } = event;
    let end = Some((phase, line, what.clone()));
    Pair { line, process, invoke: at as u64, asked: what, complete: None, end }
}

fn sequence<'a, 'e>(value: &'a Edn<'e>) -> Option<&'a [Edn<'e>]> {
    match value {
        Edn::Vector(elements) | Edn::List(elements) => Some(elements),
        _ => None,
    }
}

/// Whether a value is a list that contains a step with one of these names.
fn has_steps(value: &Edn<'_>, names: &[&str]) -> bool {
    let is_one = |step: &Edn<'_>| match sequence(step).and_then(<[_]>::first) {
        Some(Edn::Key(name)) => names.contains(&name.as_ref()),
        _ => false,
    };
    sequence(value).is_some_and(|steps| steps.iter().any(is_one))
}

/// A key. Keywords and strings with the same name are the same key.
fn name_of(key: &Edn<'_>) -> Result<Scalar, String> {
    match key {
        Edn::Nil => Err("a key cannot be nil".into()),
        Edn::Key(name) => Ok(Scalar::Other(name.as_ref().into())),
        key => scalar(key),
    }
}

/// Any value. A set becomes a sorted list, and a record or another tagged value loses its tag.
fn value(form: &Edn<'_>) -> Result<Value, String> {
    match form {
        Edn::Vector(elements) | Edn::List(elements) => elements.iter().map(value).collect(),
        Edn::Set(elements) => elements.iter().map(value).collect(),
        Edn::Map(entries) => {
            let entry = |(key, inner)| Ok((key_text(&value(key)?).into_owned(), value(inner)?));
            let map: serde_json::Map<_, _> = entries.iter().map(entry).collect::<Result<_, String>>()?;
            if map.len() == entries.len() { Ok(map.into()) } else { Err(format!("two keys of {form} have one name")) }
        }
        Edn::Tagged(_, inner) => value(inner),
        Edn::Symbol(_) | Edn::Char(_) | Edn::Rational(_) => Ok(form.to_string().into()),
        _ => scalar(form).map(Scalar::value),
    }
}

fn scalar(value: &Edn<'_>) -> Result<Scalar, String> {
    match value {
        Edn::Nil => Ok(Scalar::Null),
        Edn::Int(integer) => Ok(Scalar::Integer(*integer)),
        Edn::Bool(value) => Ok(Scalar::Other((*value).into())),
        Edn::Str(text) => Ok(Scalar::Other(text.as_ref().into())),
        Edn::Key(name) => Ok(Scalar::Other(format!(":{name}").into())),
        Edn::Double(double) => Scalar::of(double.0.into()).and_then(|scalar| match scalar {
            Scalar::Null => Err(format!("{value} is not a finite number")),
            scalar => Ok(scalar),
        }),
        _ => Err(format!("{value} is not a key or value: use a number, string, keyword, true, false or nil")),
    }
}
