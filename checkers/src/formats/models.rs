//! Judges recorded calls: converts them for the model of their object, and decides whether they are linearizable.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::Value;

use super::initial;
use super::intern::Interner;
use super::keyed::{Keyed, RecordedSet};
use super::objects::{Call, Kind, ModelName, Objects, step_parts};
use super::scalar::Scalar;
use crate::history::{HistoryError, Names, Operation, Outcome};
use crate::linearizability::minimal::{Drop, minimal_until};
use crate::linearizability::partial::partials_until;
use crate::linearizability::{
    Decision, Hints, Model, Options, cas_register, counter, decide_until, key_value, multi_register, mutex, queue, set,
};

/// The judgement of recorded calls. Here and below, a call is an index into [`Objects::calls`].
#[derive(Clone, Debug, PartialEq)]
pub struct Judged {
    pub(crate) model: ModelName,
    /// The verdict, with its proof.
    pub decided: Decided,
    /// How many configurations the search explored.
    pub explored: u64,
}

/// Whether calls are linearizable. Calls are indices into [`Objects::calls`].
#[derive(Clone, Debug, PartialEq)]
pub enum Decided {
    /// Some order explains all answers.
    Linearizable {
        /// A possible linearization.
        order: Vec<usize>,
    },
    /// No order explains all answers.
    Illegal(Stuck),
    /// The search ended before the answer was certain.
    Unknown {
        /// Which limit ended the search.
        why: String,
    },
}

/// Why a history is not linearizable.
#[derive(Clone, Debug, PartialEq)]
pub struct Stuck {
    /// The first call whose completion no linearization can reach.
    pub call: usize,
    /// A linearization of the calls that completed before it.
    pub prefix: Vec<usize>,
    /// The states in which such linearizations end, and the answer that the model gives there.
    pub frontier: Vec<(String, String)>,
    /// Whether `frontier` has all such states.
    pub(crate) complete: bool,
    /// Calls that contradict each other, whatever the others did. Empty if no explanation was requested.
    pub core: Vec<usize>,
    /// Whether the evidence is minimal: no earlier call is stuck, and the core needs each of its calls. If not, a limit
    /// ended the search.
    pub(crate) minimal: bool,
    /// The longest linearization found for each call. Empty if no explanation was requested.
    pub(crate) partials: Vec<Vec<usize>>,
    /// Another initial value that makes the history linearizable, if the explanation found one.
    pub(crate) initial: Option<Value>,
}

/// The limits of an explanation: configurations of one search, and number of searches for a small core.
const EXPLAINED: (u64, u64) = (50_000, 300);
/// The maximum size of a core that is not known to be minimal. A larger core explains nothing.
const CORE: usize = 100;
/// Partial linearizations are computed only for histories with at most this many calls, and are kept up to this total
/// length.
const PARTIAL: (usize, usize) = (20_000, 400_000);

impl Stuck {
    /// Partial linearizations: first that of the calls before the stuck one, then the others, the longest first.
    pub(crate) fn orders(&self) -> Vec<Vec<usize>> {
        let mut orders = vec![self.prefix.clone()];
        orders.extend(self.partials.iter().filter(|order| **order != self.prefix).cloned());
        orders
    }
}

/// Judges the calls of a file. `model` and `initial` override those that the file names; a missing model is guessed.
/// With `explain`, a violation is also explained, which may take longer than finding it.
///
/// # Errors
/// A call that does not belong to the model, or an initial value that the model cannot have.
pub fn judge(
    objects: &Objects,
    model: Option<ModelName>,
    initial: Option<&Value>,
    options: &Options,
    explain: bool,
) -> Result<Judged, HistoryError> {
    judge_until(objects, model, initial, options, explain, &mut || false)
}

/// Like [`judge`], but ends soon after `stop` returns true, also during the explanation. `stop` is called every few
/// milliseconds.
///
/// # Errors
/// As [`judge`].
pub fn judge_until(
    objects: &Objects,
    model: Option<ModelName>,
    initial: Option<&Value>,
    options: &Options,
    explain: bool,
    stop: &mut dyn FnMut() -> bool,
) -> Result<Judged, HistoryError> {
    let model = objects.model(model)?;
    let initial = initial.or(objects.initial.as_ref()).unwrap_or(&Value::Null);
    let (mut decided, explored) = decide(objects, (model, initial), options, explain, stop)?;
    if explain && let Decided::Illegal(stuck) = &mut decided {
        // A suggestion of another initial value is worth only a small search.
        let options = Options { configurations: options.configurations.min(EXPLAINED.0), ..options.clone() };
        for other in initial::candidates(model, initial, &objects.calls[stuck.call], stuck) {
            if other != *initial
                && !stop()
                && let (Decided::Linearizable { .. }, _) = decide(objects, (model, &other), &options, false, stop)?
            {
                stuck.initial = Some(other);
                break;
            }
        }
    }
    Ok(Judged { model, decided, explored })
}

/// The initial state of a register, and the calls on it.
type RegisterHistory = (cas_register::CasRegister, Vec<Operation<cas_register::Op, cas_register::Ret>>);

/// The history of each key, as [`judge`] gives it to the search. Empty if the objects are no registers.
///
/// # Errors
/// As [`judge`].
pub fn registers(objects: &Objects, model: Option<ModelName>) -> Result<Vec<RegisterHistory>, HistoryError> {
    if !matches!(objects.model(model)?, ModelName::Register | ModelName::CasRegister) {
        return Ok(Vec::new());
    }
    let stop = &mut || false;
    let mut task = Task { objects, options: Options::default(), explain: false, stop, interner: Interner::default() };
    let first = task.optional(objects.initial.as_ref().unwrap_or(&Value::Null)).map_err(start)?;
    let Asked { operations, places } = task.operations(Task::register_op, Task::register_ret)?;
    let mut by_key: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (operation, place) in operations.into_iter().zip(places) {
        by_key.entry(objects.calls[place].key).or_default().push(operation);
    }
    Ok(by_key.into_values().map(|history| (cas_register::CasRegister(first), history)).collect())
}

fn decide(
    objects: &Objects,
    (model, initial): (ModelName, &Value),
    options: &Options,
    explain: bool,
    stop: &mut dyn FnMut() -> bool,
) -> Found {
    let mut task = Task { objects, options: options.clone(), explain, stop, interner: Interner::default() };
    match model {
        ModelName::Register | ModelName::CasRegister => task.register(initial),
        ModelName::Kv => task.key_value(initial),
        ModelName::MultiRegister => task.multi_register(initial),
        ModelName::Set => task.set(initial),
        ModelName::Queue => task.queue(initial),
        ModelName::Counter => task.counter(initial),
        ModelName::Mutex => task.mutex(initial),
    }
}

struct Task<'a> {
    objects: &'a Objects,
    options: Options,
    explain: bool,
    stop: &'a mut dyn FnMut() -> bool,
    interner: Interner,
}

type Found = Result<(Decided, u64), HistoryError>;

/// Operations in the types of a model. `places[i]` is the call of `operations[i]`.
struct Asked<O, R> {
    operations: Vec<Operation<O, R>>,
    places: Vec<usize>,
}

/// How to print the states and answers of a model.
struct Shown<M: Model> {
    state: fn(&M, &Names) -> String,
    answer: fn(&M::Ret, &Names) -> String,
}

impl Task<'_> {
    fn value(&mut self, value: &Value) -> Result<i64, String> {
        let scalar = Scalar::opaque(value.clone())?;
        self.interner.value(&scalar).ok_or_else(|| "null is not allowed here".to_owned())
    }

    fn optional(&mut self, value: &Value) -> Result<Option<i64>, String> {
        Scalar::opaque(value.clone()).map(|scalar| self.interner.value(&scalar))
    }

    fn values(&mut self, value: &Value) -> Result<Vec<i64>, String> {
        match value {
            Value::Null => Ok(Vec::new()),
            Value::Array(elements) => elements.iter().map(|element| self.value(element)).collect(),
            other => Err(format!("{other} is not an array")),
        }
    }

    fn register_op(&mut self, call: &Call) -> Result<cas_register::Op, String> {
        use cas_register::Op;
        match (call.kind, call.value.as_array().map(Vec::as_slice)) {
            (Kind::Write, _) => self.value(&call.value).map(Op::Write),
            (Kind::Cas, Some([from, to])) => Ok(Op::CompareAndSet { from: self.value(from)?, to: self.value(to)? }),
            _ => Ok(Op::Read),
        }
    }

    fn register_ret(&mut self, call: &Call) -> Result<cas_register::Ret, String> {
        use cas_register::Ret;
        match call.kind {
            Kind::Write => Ok(Ret::Written),
            Kind::Cas => Ok(Ret::Compared(call.output == Value::Bool(true))),
            _ => self.optional(&call.output).map(Ret::Value),
        }
    }

    fn register(&mut self, initial: &Value) -> Found {
        use cas_register::{CasRegister, Ret};
        let first = self.optional(initial).map_err(start)?;
        let shown = Shown::<CasRegister> {
            state: |state, names| optional(state.0, names),
            answer: |ret, names| match ret {
                Ret::Value(value) => optional(*value, names),
                Ret::Written => "ok".into(),
                Ret::Compared(held) => held.to_string(),
            },
        };
        self.decide(CasRegister(first), Self::register_op, Self::register_ret, &shown)
    }

    fn set(&mut self, initial: &Value) -> Found {
        use set::{Op, Ret, Set};
        let first: BTreeSet<i64> = self.values(initial).map_err(start)?.into_iter().collect();
        let op = |task: &mut Self, call: &Call| match call.kind {
            Kind::Add => task.value(&call.value).map(Op::Add),
            Kind::Remove => task.value(&call.value).map(Op::Remove),
            Kind::Contains => task.value(&call.value).map(Op::Contains),
            _ => Ok(Op::Read),
        };
        let ret = |task: &mut Self, call: &Call| match &call.output {
            Value::Bool(was) => Ok(Some(Ret::Was(*was))),
            Value::Array(elements) => {
                let values = task.values(&call.output)?;
                let mut set: BTreeSet<i64> = values.iter().copied().collect();
                if set.len() < elements.len() {
                    // No set has an element twice. The model cannot express that, so it gets an element that nobody has added.
                    set.insert(task.value(&serde_json::json!({ "with duplicates": elements }))?);
                }
                Ok(Some(Ret::Elements(set)))
            }
            // Some histories record `ok` for an add or remove, which does not say whether the set changed.
            _ => Ok(None),
        };
        let shown = Shown::<RecordedSet> {
            state: |state, names| list(state.0.0.iter(), names),
            answer: |ret, names| match ret {
                Some(Ret::Elements(elements)) => list(elements.iter(), names),
                Some(Ret::Was(was)) => was.to_string(),
                None => "ok".into(),
            },
        };
        self.decide(RecordedSet(Set(first)), op, ret, &shown)
    }

    fn queue(&mut self, initial: &Value) -> Found {
        use queue::{Op, Queue, Ret};
        let first: VecDeque<i64> = self.values(initial).map_err(start)?.into();
        let op = |task: &mut Self, call: &Call| match call.kind {
            Kind::Enqueue => task.value(&call.value).map(Op::Enqueue),
            _ => Ok(Op::Dequeue),
        };
        let ret = |task: &mut Self, call: &Call| match call.kind {
            Kind::Enqueue => Ok(Ret::Enqueued),
            _ => task.optional(&call.output).map(Ret::Dequeued),
        };
        let shown = Shown::<Queue> {
            state: |state, names| list(state.0.iter(), names),
            answer: |ret, names| match ret {
                Ret::Enqueued => "ok".into(),
                Ret::Dequeued(element) => optional(*element, names),
            },
        };
        self.decide(Queue(first), op, ret, &shown)
    }

    fn counter(&mut self, initial: &Value) -> Found {
        use counter::{Counter, Op, Ret};
        let first = match initial {
            Value::Null => 0,
            other => other.as_i64().ok_or_else(|| start(format!("{other} is not a whole number")))?,
        };
        let number = |value: &Value| value.as_i64().ok_or_else(|| format!("{value} is not a whole number"));
        let op = |_: &mut Self, call: &Call| match call.kind {
            Kind::Add => number(&call.value).map(Op::Add),
            _ => Ok(Op::Read),
        };
        let ret = |_: &mut Self, call: &Call| match call.kind {
            Kind::Add => Ok(Ret::Added),
            _ => number(&call.output).map(Ret::Value),
        };
        let shown = Shown::<Counter> {
            state: |state, _| state.0.to_string(),
            answer: |ret, _| match ret {
                Ret::Value(value) => value.to_string(),
                Ret::Added => "ok".into(),
            },
        };
        self.decide(Counter(first), op, ret, &shown)
    }

    fn mutex(&mut self, initial: &Value) -> Found {
        use mutex::{Mutex, Op, Ret};
        let held = match initial {
            Value::Null | Value::Bool(false) => false,
            Value::Bool(true) => true,
            Value::String(word) if word == "free" => false,
            Value::String(word) if word == "held" => true,
            other => return Err(start(format!("{other} is neither \"free\" nor \"held\""))),
        };
        let op = |_: &mut Self, call: &Call| Ok(if call.kind == Kind::Acquire { Op::Acquire } else { Op::Release });
        let ret = |_: &mut Self, _: &Call| Ok(Ret::Done);
        let shown = Shown::<Mutex> {
            state: |state, _| if state.held { "held" } else { "free" }.into(),
            answer: |ret, _| if *ret == Ret::Done { "ok" } else { "refused" }.into(),
        };
        self.decide(Mutex { held }, op, ret, &shown)
    }

    fn key_value(&mut self, initial: &Value) -> Found {
        use key_value::{KeyValue, Op, Ret};
        let objects = self.objects;
        let name = |call: &Call| call.key.map_or_else(String::new, |key| objects.names.key(key));
        let first = match initial {
            Value::Null => BTreeMap::new(),
            Value::String(text) if text.is_empty() => BTreeMap::new(),
            // A single initial value applies to all keys of the history.
            Value::String(text) => objects.calls.iter().map(|call| (name(call), text.clone())).collect(),
            other => return Err(start(format!("{other} is not a string"))),
        };
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let op = |_: &mut Self, call: &Call| {
            let key = name(call);
            Ok(match call.kind {
                Kind::Put => Op::Put { key, value: text(&call.value) },
                Kind::Append => Op::Append { key, value: text(&call.value) },
                _ => Op::Get { key },
            })
        };
        let ret = |_: &mut Self, call: &Call| {
            Ok(if call.kind == Kind::Get { Ret::Value(text(&call.output)) } else { Ret::Done })
        };
        let shown = Shown::<KeyValue> {
            state: |state, _| {
                let entries = state.0.iter().map(|(key, value)| format!("{key} = {}", Value::from(value.as_str())));
                entries.collect::<Vec<_>>().join(", ")
            },
            answer: |ret, _| match ret {
                Ret::Value(value) => Value::from(value.as_str()).to_string(),
                Ret::Done => "ok".into(),
            },
        };
        let asked = self.operations(op, ret)?;
        // This model has keys of its own, unlike those that `decide` wraps in `Keyed`.
        Ok(self.run(&KeyValue(first), &asked, |state, _, names| (shown.state)(state, names), shown.answer))
    }

    fn multi_register(&mut self, initial: &Value) -> Found {
        use multi_register::{MultiRegister, Step};
        let name = |key: &Value| key.as_str().map_or_else(|| key.to_string(), str::to_owned);
        let mut first = BTreeMap::new();
        match initial {
            Value::Null => {}
            Value::Object(values) => {
                for (key, value) in values {
                    first.insert(key.clone(), self.value(value).map_err(start)?);
                }
            }
            value => {
                let value = self.value(value).map_err(start)?;
                // A single initial value applies to all registers of the history.
                let steps = self.objects.calls.iter().filter_map(|call| call.value.as_array()).flatten();
                let parts = steps.filter_map(|step| step_parts(step).ok());
                first = parts.map(|(_, key, _)| (name(key), value)).collect();
            }
        }
        let op = |task: &mut Self, call: &Call| {
            let mut steps = Vec::new();
            for step in call.value.as_array().into_iter().flatten() {
                let (kind, key, value) = step_parts(step)?;
                let key = name(key);
                steps.push(if kind == "read" { Step::Read(key) } else { Step::Write(key, task.value(value)?) });
            }
            Ok(steps)
        };
        let ret = |task: &mut Self, call: &Call| {
            let mut seen = Vec::new();
            for step in call.output.as_array().into_iter().flatten() {
                let (kind, _, value) = step_parts(step)?;
                if kind == "read" {
                    seen.push(task.optional(value)?);
                }
            }
            Ok(seen)
        };
        let shown = Shown::<MultiRegister> {
            state: |state, names| {
                let entries = state.0.iter().map(|(key, value)| format!("{key} = {}", names.value(*value)));
                entries.collect::<Vec<_>>().join(", ")
            },
            answer: |ret, names| {
                let seen: Vec<String> = ret.iter().map(|value| optional(*value, names)).collect();
                format!("[{}]", seen.join(" "))
            },
        };
        self.decide(MultiRegister(first), op, ret, &shown)
    }

    /// Converts the calls for the model. Failed calls did not take effect and are left out.
    fn operations<O, R>(
        &mut self,
        mut op: impl FnMut(&mut Self, &Call) -> Result<O, String>,
        mut ret: impl FnMut(&mut Self, &Call) -> Result<R, String>,
    ) -> Result<Asked<O, R>, HistoryError> {
        let mut operations = Vec::new();
        let mut places = Vec::new();
        for (place, call) in self.objects.calls.iter().enumerate() {
            if call.outcome == Outcome::Failed {
                continue;
            }
            let (line, client, invoke, complete) = (call.line, call.client, call.invoke, call.complete);
            let input = op(self, call).map_err(|reason| HistoryError { line, reason })?;
            let output = match call.outcome {
                Outcome::Ok => Some(ret(self, call).map_err(|reason| HistoryError { line, reason })?),
                _ => None,
            };
            operations.push(Operation { client, invoke, complete, input, output });
            places.push(place);
        }
        Ok(Asked { operations, places })
    }

    /// Decides the history of one object, or of one object per key.
    fn decide<M: Model + Hints<M>>(
        &mut self,
        first: M,
        op: impl FnMut(&mut Self, &Call) -> Result<M::Op, String>,
        ret: impl FnMut(&mut Self, &Call) -> Result<M::Ret, String>,
        shown: &Shown<M>,
    ) -> Found {
        let asked = self.operations(op, ret)?;
        let objects = self.objects;
        if objects.calls.iter().all(|call| call.key.is_none()) {
            return Ok(self.run(&first, &asked, |state, _, names| (shown.state)(state, names), shown.answer));
        }
        let Asked { operations, places } = asked;
        let with_keys = operations.into_iter().zip(&places).map(|(operation, place)| {
            let Operation { client, invoke, complete, input, output } = operation;
            Operation { client, invoke, complete, input: (objects.calls[*place].key, input), output }
        });
        let operations: Vec<_> = with_keys.collect();
        // The fast check of registers applies to one register at a time, so it needs the history split by key.
        self.options.special &= self.options.split;
        let state = |state: &Keyed<M>, key, names: &Names| (shown.state)(state.at(key), names);
        Ok(self.run(&Keyed::new(first), &Asked { operations, places }, state, shown.answer))
    }

    fn run<M: Model + Hints<M>>(
        &mut self,
        first: &M,
        Asked { operations, places }: &Asked<M::Op, M::Ret>,
        state: impl Fn(&M, Option<u64>, &Names) -> String,
        answer: fn(&M::Ret, &Names) -> String,
    ) -> (Decided, u64) {
        let names = std::mem::take(&mut self.interner).names();
        let places = |order: Vec<usize>| order.into_iter().map(|at| places[at]).collect::<Vec<_>>();
        match decide_until::<M, M>(first, operations, &self.options, self.stop) {
            Decision::Linearizable { order, explored } => (Decided::Linearizable { order: places(order) }, explored),
            Decision::Unknown { why, explored } => (Decided::Unknown { why }, explored),
            Decision::Illegal(illegal) => {
                let call = places(vec![illegal.stuck])[0];
                let key = self.objects.calls[call].key;
                let ends = illegal.frontier.iter();
                let frontier = ends.map(|end| (state(&end.state, key, &names), answer(&end.answer, &names))).collect();
                let (mut core, mut partials, mut smallest) = (Vec::new(), Vec::new(), illegal.shortest);
                if self.explain {
                    let (configurations, attempts) = EXPLAINED;
                    let options = Options { configurations, ..self.options.clone() };
                    let drop = Drop::Forget;
                    let limits = (&options, attempts);
                    let found = minimal_until::<M, M>(first, operations, &illegal, drop, limits, self.stop);
                    if found.minimal || found.operations.len() <= CORE {
                        core = places(found.operations);
                    }
                    // The evidence is minimal only if both the stuck call and the core are.
                    smallest &= found.minimal;
                    if operations.len() <= PARTIAL.0 {
                        partials = partials_until::<M, M>(first, operations, &options, self.stop).orders;
                        partials.sort_by_cached_key(|order| std::cmp::Reverse(order.len()));
                        // The longest orders come first, so these are kept if not all fit.
                        let mut room = PARTIAL.1;
                        partials.retain(|order| {
                            let fits = order.len() <= room;
                            room -= if fits { order.len() } else { 0 };
                            fits
                        });
                    }
                }
                let partials = partials.into_iter().map(&places).collect();
                let (prefix, complete, explored) = (places(illegal.prefix), illegal.complete, illegal.explored);
                let stuck =
                    Stuck { call, prefix, frontier, complete, core, minimal: smallest, partials, initial: None };
                (Decided::Illegal(stuck), explored)
            }
        }
    }
}

/// The error for an initial value that the model cannot have.
fn start(reason: impl Into<String>) -> HistoryError {
    HistoryError { line: 1, reason: format!("invalid initial value: {}", reason.into()) }
}

fn optional(value: Option<i64>, names: &Names) -> String {
    value.map_or_else(|| "nothing".to_owned(), |value| names.value(value))
}

fn list<'a>(elements: impl Iterator<Item = &'a i64>, names: &Names) -> String {
    format!("[{}]", elements.map(|element| names.value(*element)).collect::<Vec<_>>().join(" "))
}
