//! GROUP BY and aggregates, by a hash table or over sorted input.
//!
//! When memory runs out, the hash table keeps the groups it has and takes no new ones. Rows of other groups are sorted
//! by group, in temporary files if needed, and aggregated afterwards. Either way the rows of a group arrive in input
//! order, so sums of floats do not depend on the memory limit.
//!
//! In a [parallel query](super::gather), each worker aggregates its part, and the leader merges their groups.

use super::accumulate::{NO_GROUP, States};
use super::batch::{Batch, WANTED};
use super::bytecode::Evaluator;
use super::context::Memory;
use super::evaluate::{Env, Tuple};
use super::gather::{Gather, Part, suits_worker};
use super::hash::{Image, Key, Keys};
use super::key_table::KeyTable;
use super::sort::{Sorted, Sorter};
use super::sort_keys::key_into;
use super::{Boxed, Context, Operator, Outer};
use crate::algebra::{Aggregate, AggregateCall, Expr};
use crate::error::Failure;
use crate::functions::operators::same;
use crate::types::Value;

/// The arguments that a DISTINCT aggregate has already counted, each after its group's number.
struct Seen<'a> {
    table: KeyTable,
    columns: Vec<usize>,
    /// Unseen arguments from the time when memory ran out, possibly with duplicates. [`Groups::complete`] takes them.
    rest: Option<Sorter<'a>>,
}

/// The aggregate states of numbered groups.
struct Groups<'a> {
    ctx: &'a Context<'a>,
    aggregate: &'a Aggregate,
    states: Vec<States>,
    seen: Vec<Option<Seen<'a>>>,
    memory: Memory<'a>,
    scratch: Vec<Value>,
    /// The first argument of each call.
    arguments: Vec<Evaluator<'a>>,
}

impl<'a> Groups<'a> {
    fn new(ctx: &'a Context<'a>, aggregate: &'a Aggregate) -> Self {
        let seen = aggregate.calls.iter().map(|call| {
            let width = 1 + call.args.len();
            call.distinct.then(|| Seen { table: KeyTable::new(width), columns: (0..width).collect(), rest: None })
        });
        let states = aggregate.calls.iter().map(|call| States::new(call.function)).collect();
        let arguments =
            aggregate.calls.iter().map(|call| Evaluator::of_aggregate(&call.args, call.filter.as_ref())).collect();
        Self { ctx, aggregate, states, arguments, seen: seen.collect(), memory: Memory::new(ctx), scratch: Vec::new() }
    }

    /// Counts input rows, with each of their keys and calls.
    fn count_work(&self, rows: usize) -> Result<(), Failure> {
        self.ctx.step(rows)?;
        self.ctx.operate(rows * (self.aggregate.groups.len() + self.aggregate.calls.len()))
    }

    /// Adds a group, with the states of an empty input.
    fn add_group(&mut self) {
        for (call, states) in self.aggregate.calls.iter().zip(&mut self.states) {
            states.add_group(call.function);
        }
    }

    /// Approximate size of a group in bytes, without its key.
    fn size(&self) -> usize {
        self.states.iter().map(States::size).sum()
    }

    /// Adds each row to the group at its position in `groups`, or to none. Works aggregate by aggregate: with many
    /// groups, updates are mostly cache misses, and a tight loop lets the processor overlap them.
    fn add(&mut self, rows: &Batch, groups: &[u32], env: Env<'_>) -> Result<(), Failure> {
        for (nth, call) in self.aggregate.calls.iter().enumerate() {
            let members = rows.iter().zip(groups).filter(|(_, group)| **group != NO_GROUP);
            let members = members.map(|(row, group)| (row, *group as usize));
            let plain = call.filter.is_none() && !call.distinct;
            match call.args.as_slice() {
                [] if plain => {
                    let rows = members.map(|(_, group)| (group, &Value::Null));
                    self.states[nth].add_all(call.function, rows, &mut self.memory)?;
                }
                [] | [_]
                    if gains_from_vector(call, &self.states[nth])
                        && let Some(vector) = self.arguments[nth].vector(rows, 0, rows.len(), env)? =>
                {
                    self.states[nth].add_vector(call.function, vector, groups, &mut self.memory)?;
                }
                // NULLs do not count, except for COUNT(*).
                [Expr::Column(column)] if plain => {
                    let values = members.map(|(row, group)| (group, &row[*column]));
                    let values = values.filter(|(_, value)| !matches!(value, Value::Null));
                    self.states[nth].add_all(call.function, values, &mut self.memory)?;
                }
                _ => {
                    self.arguments[nth].reset();
                    for (position, &group) in groups.iter().enumerate().filter(|(_, group)| **group != NO_GROUP) {
                        self.add_value(nth, group as usize, rows, position, env)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn add_row(&mut self, group: usize, rows: &Batch, position: usize, env: Env<'_>) -> Result<(), Failure> {
        (0..self.aggregate.calls.len()).try_for_each(|nth| self.add_value(nth, group, rows, position, env))
    }

    /// Adds a row to the `nth` aggregate of a group.
    fn add_value(
        &mut self,
        nth: usize,
        group: usize,
        rows: &Batch,
        position: usize,
        env: Env<'_>,
    ) -> Result<(), Failure> {
        let (call, states) = (&self.aggregate.calls[nth], &mut self.states[nth]);
        let first = self.arguments[nth].get(rows, position, env)?;
        if matches!(*first, Value::Null) {
            return Ok(());
        }
        let second = match call.args.get(1) {
            Some(second) => Some(env.value(second, Tuple::of(rows.row(position)))?),
            None => None,
        };
        if let Some(seen) = &mut self.seen[nth] {
            self.scratch.clear();
            self.scratch.extend([Value::Integer(group as i64), first.clone()]);
            self.scratch.extend(second.iter().map(|second| second.clone().into_owned()));
            let key = Key { values: &self.scratch, columns: &seen.columns };
            let image = key.image();
            if seen.table.find(image, key).is_some() {
                return Ok(());
            }
            // Once anything is in `rest`, new arguments must go there too: the table cannot tell whether `rest` has
            // them.
            if seen.rest.is_some() || !self.memory.take(KeyTable::size_of(key)) {
                if self.ctx.spill().is_none() {
                    return Err(self.ctx.out_of_memory());
                }
                let width = self.scratch.len();
                let rest = seen.rest.get_or_insert_with(|| Sorter::new(self.ctx, width));
                let mut one = Batch::with_capacity(width, 1);
                one.push(&self.scratch);
                return rest.add(one, |rows, position, bytes| {
                    for value in rows.row(position) {
                        key_into(bytes, value, false, false);
                    }
                    Ok(())
                });
            }
            seen.table.insert(image, key);
        }
        states.add(group, call.function, (first, second.as_deref()), &mut self.memory)
    }

    /// Counts the deferred DISTINCT arguments. Must run after the last row and before the first result.
    fn complete(&mut self) -> Result<(), Failure> {
        for (nth, call) in self.aggregate.calls.iter().enumerate() {
            let Some(rest) = self.seen[nth].as_mut().and_then(|seen| seen.rest.take()) else { continue };
            let mut sorted = rest.finish()?;
            let (mut last, mut key) = (Vec::new(), Vec::new());
            let mut row = Batch::new(1 + call.args.len());
            while sorted.next(&mut row, &mut key)? {
                self.ctx.step(1)?;
                // Equal arguments of one group are adjacent now, and only the first one counts.
                if key != last
                    && let [Value::Integer(group), value, second @ ..] = row.row(0)
                {
                    let values = (value, second.first());
                    self.states[nth].add(*group as usize, call.function, values, &mut self.memory)?;
                }
                std::mem::swap(&mut last, &mut key);
                key.clear();
                row.truncate(0);
            }
        }
        Ok(())
    }

    fn finish(&self, group: usize, values: &mut Vec<Value>) -> Result<(), Failure> {
        let calls = &self.aggregate.calls;
        let start = values.len();
        values.extend(Value::nulls(calls.len()));
        for ((call, states), result) in calls.iter().zip(&self.states).zip(&mut values[start..]) {
            states.finish(group, call.function, result)?;
        }
        Ok(())
    }

    fn clear(&mut self) {
        self.states.iter_mut().for_each(States::clear);
        self.seen.iter_mut().flatten().for_each(|seen| seen.table.clear());
        self.memory.clear();
    }
}

/// Only sums of decimals take a column faster as a vector than from the rows.
fn gains_from_vector(call: &AggregateCall, states: &States) -> bool {
    let is_column = call.filter.is_none() && matches!(call.args[..], [Expr::Column(_)]);
    !call.distinct && (!is_column || states.are_decimals())
}

/// The groups of a part of the input, and the states of each call for them.
type Partial = (KeyTable, Vec<States>);

/// Aggregates with a hash table. Groups come out in the order of their first rows.
pub(super) struct HashAggregate<'a> {
    ctx: &'a Context<'a>,
    aggregate: &'a Aggregate,
    input: Option<Gather<'a>>,
    keys: Keys<'a>,
    table: KeyTable,
    groups: Groups<'a>,
    /// How many groups of the table were returned.
    given: usize,
    /// The groups that did not fit into the table.
    rest: Option<SortedAggregate<'a>>,
}

impl<'a> HashAggregate<'a> {
    pub fn new(ctx: &'a Context<'a>, aggregate: &'a Aggregate, input: Gather<'a>) -> Self {
        Self {
            ctx,
            aggregate,
            input: Some(input),
            keys: Keys::new(aggregate.groups.iter().collect()),
            table: KeyTable::new(aggregate.groups.len()),
            groups: Groups::new(ctx, aggregate),
            given: 0,
            rest: None,
        }
    }

    /// Lets workers aggregate as much of the input as they can.
    fn run_parts(&mut self, input: &mut Gather<'a>, outer: Option<&Outer<'_>>) -> Result<(), Failure> {
        let aggregate = self.aggregate;
        let of_calls = aggregate.calls.iter().flat_map(|call| call.args.iter().chain(&call.filter));
        if !input.is_parallel()
            || aggregate.calls.iter().any(|call| call.distinct)
            || !of_calls.chain(&aggregate.groups).all(|expr| suits_worker(0, expr))
        {
            return Ok(());
        }
        let work = |Part { ctx, pipeline, .. }: Part<'_, 'a>| {
            let mut own = HashAggregate::new(ctx, aggregate, Gather::serial(pipeline));
            own.run(None)?;
            Ok(own.groups.states.iter().all(States::can_merge).then_some((own.table, own.groups.states)))
        };
        while input.round(outer, work, |partial| self.merge(partial))? {}
        Ok(())
    }

    /// Returns false, and changes nothing, if the new groups do not fit in memory.
    fn merge(&mut self, (table, states): Partial) -> Result<bool, Failure> {
        let columns: Vec<usize> = (0..table.width()).collect();
        let keys = (0..table.len()).map(|number| Key { values: table.key(number), columns: &columns });
        let found: Vec<_> = keys.map(|key| (key, self.table.find(key.image(), key))).collect();
        let new = found.iter().filter(|(_, number)| number.is_none());
        if !self.groups.memory.try_take(new.map(|(key, _)| KeyTable::size_of(*key) + self.groups.size()).sum()) {
            return Ok(false);
        }
        let mut insert = |key: Key<'_>| {
            self.groups.add_group();
            self.table.insert(key.image(), key)
        };
        let numbers: Vec<u32> =
            found.into_iter().map(|(key, number)| number.unwrap_or_else(|| insert(key)) as u32).collect();
        for ((call, own), part) in self.aggregate.calls.iter().zip(&mut self.groups.states).zip(states) {
            own.merge(call.function, part, &numbers, &mut self.groups.memory)?;
        }
        Ok(true)
    }

    /// Reads the whole input, unless an earlier call has.
    fn run(&mut self, outer: Option<&Outer<'_>>) -> Result<(), Failure> {
        let Some(mut input) = self.input.take() else { return Ok(()) };
        let env = Env::new(self.ctx, outer);
        let mut numbers: Vec<u32> = Vec::new();
        // Without GROUP BY there is one group, even for an empty input.
        if self.aggregate.groups.is_empty() {
            let key = Key { values: &[], columns: &[] };
            self.table.insert(key.image(), key);
            self.groups.add_group();
            self.run_parts(&mut input, outer)?;
            while let Some(batch) = input.next(outer, WANTED.get())? {
                self.groups.count_work(batch.len())?;
                numbers.resize(batch.len(), 0);
                self.groups.add(&batch, &numbers, env)?;
            }
            return self.groups.complete();
        }
        self.run_parts(&mut input, outer)?;
        let mut rest: Option<Sorter<'a>> = None;
        let mut images: Vec<Image> = Vec::new();
        while let Some(batch) = input.next(outer, WANTED.get())? {
            self.groups.count_work(batch.len())?;
            // As in `Groups::add`, each stage handles the whole batch before the next begins.
            let mut left = Batch::new(batch.width());
            let keys = self.keys.of_rows(&batch, env)?;
            images.clear();
            images.extend(keys.images());
            numbers.clear();
            for (position, &image) in images.iter().enumerate() {
                let key = keys.key(position);
                if let Some(number) = self.table.find(image, key) {
                    numbers.push(number as u32);
                    continue;
                }
                let size = KeyTable::size_of(key) + self.groups.size();
                // After the first row that does not fit, no new group may enter the table, even if there is room again:
                // earlier rows of the same group may already be in `rest`.
                if rest.is_some() || !left.is_empty() || !self.groups.memory.take(size) {
                    left.push(batch.row(position));
                    numbers.push(NO_GROUP);
                } else {
                    self.groups.add_group();
                    numbers.push(self.table.insert(image, key) as u32);
                }
            }
            self.groups.add(&batch, &numbers, env)?;
            if !left.is_empty() {
                if self.ctx.spill().is_none() {
                    return Err(self.ctx.out_of_memory());
                }
                let rest = rest.get_or_insert_with(|| Sorter::new(self.ctx, batch.width()));
                let keys = &mut self.keys;
                rest.add(left, |rows, position, bytes| {
                    keys.of(rows, position, env)?.iter().for_each(|value| key_into(bytes, value, false, false));
                    Ok(())
                })?;
            }
        }
        self.groups.complete()?;
        // The sort is stable, so the rows of each group keep their input order.
        if let Some(rest) = rest {
            let sorted = Box::new(InOrder(rest.finish()?));
            self.rest = Some(SortedAggregate::new(self.ctx, self.aggregate, sorted));
        }
        Ok(())
    }
}

impl Operator for HashAggregate<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        self.run(outer)?;
        let count = want.min(self.table.len() - self.given);
        if count > 0 {
            let mut batch = Batch::with_capacity(self.aggregate.groups.len() + self.aggregate.calls.len(), count);
            for group in self.given..self.given + count {
                batch.try_push_with(|values| {
                    values.extend_from_slice(self.table.key(group));
                    self.groups.finish(group, values)
                })?;
            }
            self.given += count;
            return Ok(Some(batch));
        }
        match &mut self.rest {
            Some(rest) => {
                if self.given > 0 {
                    self.given = 0;
                    // The table's groups are all returned, so free their memory for the rest.
                    self.table = KeyTable::new(self.aggregate.groups.len());
                    self.groups = Groups::new(self.ctx, self.aggregate);
                }
                rest.next(outer, want)
            }
            None => Ok(None),
        }
    }
}

/// Sorted rows as an operator.
struct InOrder<'a>(Sorted<'a>);

impl Operator for InOrder<'_> {
    fn next(&mut self, _: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        self.0.next_batch(want)
    }
}

/// Aggregates input that arrives sorted by group, one group at a time.
pub(super) struct SortedAggregate<'a> {
    ctx: &'a Context<'a>,
    aggregate: &'a Aggregate,
    input: Boxed<'a>,
    keys: Keys<'a>,
    /// The key of the current group; `None` before the first row.
    current: Option<Vec<Value>>,
    groups: Groups<'a>,
    /// The current input batch, and the position of its next row.
    rows: Batch,
    next: usize,
    done: bool,
}

impl<'a> SortedAggregate<'a> {
    pub fn new(ctx: &'a Context<'a>, aggregate: &'a Aggregate, input: Boxed<'a>) -> Self {
        Self {
            ctx,
            aggregate,
            input,
            keys: Keys::new(aggregate.groups.iter().collect()),
            current: None,
            groups: Groups::new(ctx, aggregate),
            rows: Batch::default(),
            next: 0,
            done: false,
        }
    }

    /// Returns the current group, leaving `groups` empty for the next.
    fn give(key: &[Value], groups: &mut Groups<'_>, batch: &mut Batch) -> Result<(), Failure> {
        groups.complete()?;
        batch.try_push_with(|values| {
            let start = values.len();
            values.extend(Value::nulls(key.len()));
            values[start..].iter_mut().zip(key).for_each(|(value, key)| value.set(key));
            groups.finish(0, values)
        })?;
        groups.clear();
        Ok(())
    }
}

impl Operator for SortedAggregate<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let env = Env::new(self.ctx, outer);
        let mut batch = Batch::new(self.aggregate.groups.len() + self.aggregate.calls.len());
        while !self.done && batch.len() < want {
            if self.next == self.rows.len() {
                // Below a LIMIT, a few rows may be enough.
                let guess = want.saturating_mul(4).max(self.rows.len() + self.rows.len() / 2);
                let input = self.input.next(outer, WANTED.get().min(guess))?;
                let Some(input) = input else {
                    self.done = true;
                    if self.current.is_none() && self.aggregate.groups.is_empty() {
                        // Without GROUP BY, an empty input still has one group.
                        self.current = Some(Vec::new());
                        self.groups.add_group();
                    }
                    if let Some(key) = self.current.take() {
                        Self::give(&key, &mut self.groups, &mut batch)?;
                    }
                    break;
                };
                self.groups.count_work(input.len())?;
                (self.rows, self.next) = (input, 0);
                self.groups.arguments.iter_mut().for_each(Evaluator::reset);
            }
            let key = self.keys.of(&self.rows, self.next, env)?;
            match &mut self.current {
                Some(current) if current.iter().zip(key.iter()).all(|(a, b)| same(a, b)) => {}
                Some(current) => {
                    Self::give(current, &mut self.groups, &mut batch)?;
                    current.iter_mut().zip(key.iter()).for_each(|(current, key)| current.set(key));
                    self.groups.add_group();
                }
                None => {
                    self.current = Some(key.iter().cloned().collect());
                    self.groups.add_group();
                }
            }
            self.groups.add_row(0, &self.rows, self.next, env)?;
            self.next += 1;
        }
        Ok((!batch.is_empty()).then_some(batch))
    }
}
