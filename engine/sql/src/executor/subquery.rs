//! Subqueries within expressions, with a cache of their results.
//!
//! The result of a subquery depends only on the outer columns it reads and on the common table expressions around it.
//! So each result is cached under the values of those columns until such a table is computed again, and an uncorrelated
//! subquery runs once. The cache stops growing if it is hardly ever hit.
//!
//! The optimizer copies subqueries into the bounds of a scan, below a join, and into gates. Such a copy runs [ahead](Env::ahead), and
//! all equal subqueries that come later share its cache.
//!
//! A volatile subquery has no cache. As in PostgreSQL, it runs again for each outer row that it reads, even if that
//! row has the same values as an earlier one.

use std::cell::RefCell;
use std::mem::discriminant;
use std::rc::Rc;

use super::batch::WANTED;
use super::evaluate::{Env, Tuple};
use super::hash::{AddressMap, Key, is_of_values};
use super::key_table::KeyTable;
use super::{Context, Outer, build};
use crate::algebra::{Binary, Expr, Node, Quantifier, Subquery, SubqueryKind};
use crate::error::{Error, Failure, SqlState};
use crate::functions::operators::{and, comparison, or};
use crate::types::Value;

/// The cache of each subquery of a statement, by the address of its plan. Addresses only identify subqueries.
#[derive(Default)]
pub(crate) struct Memos {
    all: AddressMap<Rc<RefCell<Memo>>>,
    /// The first subqueries that have run ahead, with the addresses of their caches.
    ran_ahead: Vec<(Subquery, usize)>,
    /// Whether any has [`Reuse::WithinRun`]. Only then must the start of a run look for subqueries.
    has_runs: bool,
}

/// When a result can be used again.
enum Reuse {
    /// Whenever the outer columns have the same values.
    ByKey,
    /// The subquery is volatile, and reads only rows further out. Its latest result holds until one of these rows changes.
    WithinRun(Option<Answer>),
    /// The subquery is volatile, and reads the row that it is evaluated for.
    Never,
}

/// The cached results of one subquery.
struct Memo {
    reuse: Reuse,
    /// The common table expressions from outside that the subquery reads.
    ctes: Vec<usize>,
    /// Which computation of these the results belong to, see `Context::generation`.
    generation: u64,
    /// The values of the outer columns; a key's number is the position of its result in `answers`.
    keys: KeyTable,
    answers: Vec<Answer>,
    /// How often the subquery was evaluated in this generation.
    asked: u64,
}

/// The result of a run.
#[derive(Clone)]
enum Answer {
    /// A scalar, or whether a row exists.
    Value(Value),
    /// All rows, for IN, ANY and ALL.
    Set(Rc<Set>),
    /// A statement goes on after such a failure in a bound or an attempt, and must not pay for it again at each row.
    Failed(Failure),
}

/// The distinct rows of a subquery.
struct Set {
    /// Rows without a NULL, which a lookup can find.
    rows: KeyTable,
    /// Rows with a NULL, which have to be compared one by one.
    partial: KeyTable,
}

/// Each new subquery is compared with at most so many earlier ones.
pub(crate) const MAX_SHARED: usize = 32;

/// Whether the copies of a subquery can share their cache.
pub(crate) fn may_share_runs(subquery: &Subquery) -> bool {
    subquery.outer.iter().all(|(level, _)| *level > 1) && !subquery.plan.has_effects()
}

/// Whether two subqueries are of one kind and run the same plan. The left side of an IN does not count: it is not cached, and a
/// copy below a join has other column numbers there.
pub(crate) fn have_same_answer(a: &Subquery, b: &Subquery) -> bool {
    discriminant(&a.kind) == discriminant(&b.kind) && a.plan == b.plan
}

knob! {
    /// After this many evaluations, the cache grows only while it has at most 7/8 as many entries as there were
    /// evaluations.
    TRIAL = "subquery.cache_trial", 1024, at least 0
}

impl Env<'_> {
    /// Evaluates a copy of a condition, or of its values, ahead of that condition.
    #[inline]
    pub(super) fn ahead<T>(self, evaluate: impl FnOnce() -> T) -> T {
        let was_ahead = self.ctx.is_ahead.replace(true);
        let result = evaluate();
        self.ctx.is_ahead.set(was_ahead);
        result
    }

    pub fn subquery(self, subquery: &Subquery, row: Tuple<'_>) -> Result<Value, Failure> {
        let set = match self.answer(subquery, row)? {
            Answer::Value(value) => return Ok(value),
            Answer::Set(set) => set,
            Answer::Failed(failure) => return Err(failure),
        };
        let truth = match &subquery.kind {
            SubqueryKind::Quantified { expr, op, quantifier } => {
                set.compare(&*self.value(expr, row)?, *op, *quantifier, self)?
            }
            SubqueryKind::In { row: exprs } => {
                let values = exprs.iter().map(|expr| self.evaluate(expr, row)).collect::<Result<Vec<_>, _>>()?;
                set.contains(&values, self)?
            }
            SubqueryKind::Scalar | SubqueryKind::Exists => unreachable!("these give a value"),
        };
        Ok(truth.map_or(Value::Null, Value::Boolean))
    }

    /// The subquery's result for a row, from the cache if possible.
    fn answer(self, subquery: &Subquery, row: Tuple<'_>) -> Result<Answer, Failure> {
        if self.ctx.plain.is_some() && !(subquery.outer.is_empty() && subquery.plan.outer_commons().is_empty()) {
            return self.run(subquery, row);
        }
        let memo = self.ctx.memos.borrow_mut().of(subquery, self.ctx.is_ahead.get());
        let columns: Vec<usize> = (0..subquery.outer.len()).collect();
        let mut values = Vec::with_capacity(columns.len());
        // From inside the subquery, level 1 is `row` itself; the rows around it are one level closer from here.
        for &(level, column) in &subquery.outer {
            let value = if level == 1 { row.get(column) } else { self.outer_value(level - 1, column)? };
            values.push(value.clone());
        }
        let key = Key { values: &values, columns: &columns };
        let image = key.image();
        {
            let mut memo = memo.borrow_mut();
            let generation = self.ctx.generation(&memo.ctes);
            if memo.generation != generation {
                memo.forget(generation);
            }
            if let Reuse::WithinRun(Some(answer)) = &memo.reuse {
                return Ok(answer.clone());
            }
            memo.asked += 1;
            // The table treats equal numbers of different types as one key, but a query can tell them apart, for
            // example by casting them to text. So a hit needs equal types as well.
            if let Some(number) = memo.keys.find(image, key)
                && memo.keys.key(number).iter().zip(&values).all(|(a, b)| a.datatype() == b.datatype() && a == b)
            {
                return Ok(memo.answers[number].clone());
            }
        }
        let answer = match self.run(subquery, row) {
            Err(failure) if is_of_values(&failure) => Answer::Failed(failure),
            answer => answer?,
        };
        let mut memo = memo.borrow_mut();
        match &mut memo.reuse {
            Reuse::ByKey => {}
            Reuse::WithinRun(latest) => {
                self.ctx.memos.borrow_mut().has_runs = true;
                return Ok(latest.insert(answer).clone());
            }
            Reuse::Never => return Ok(answer),
        }
        let worthwhile = memo.asked < TRIAL.get() as u64 || memo.keys.len() as u64 <= memo.asked - memo.asked / 8;
        let is_current = memo.generation == self.ctx.generation(&memo.ctes);
        if is_current && worthwhile && memo.keys.find(image, key).is_none() {
            let size = KeyTable::size_of(key) + size_of::<Answer>() + answer.size();
            if !self.ctx.take_shared(size, columns.is_empty()) {
                // An uncorrelated subquery that is not cached would run again for every row.
                if columns.is_empty() {
                    return Err(self.ctx.out_of_memory());
                }
                return Ok(answer);
            }
            memo.keys.insert(image, key);
            memo.answers.push(answer.clone());
        }
        Ok(answer)
    }

    /// Runs the subquery with `row` as its innermost outer row.
    fn run(self, subquery: &Subquery, row: Tuple<'_>) -> Result<Answer, Failure> {
        let outer = Outer { row, around: self.outer };
        self.ctx.memos.borrow_mut().begin_run(&subquery.plan);
        let mut rows = build(&subquery.plan, self.ctx, 0)?;
        Ok(match &subquery.kind {
            SubqueryKind::Exists => Answer::Value(Value::Boolean(rows.next(Some(&outer), 1)?.is_some())),
            SubqueryKind::Scalar => {
                // Ask for two rows: the second one is an error.
                let Some(mut batch) = rows.next(Some(&outer), 2)? else { return Ok(Answer::Value(Value::Null)) };
                if batch.len() > 1 || rows.next(Some(&outer), 1)?.is_some() {
                    let message = "a scalar subquery returned more than one row";
                    return Err(Error::new(SqlState::CARDINALITY_VIOLATION, message).into());
                }
                Answer::Value(batch.row_mut(0)[0].take())
            }
            SubqueryKind::In { .. } | SubqueryKind::Quantified { .. } => {
                let columns: Vec<usize> = (0..subquery.plan.width()).collect();
                let mut set = Set { rows: KeyTable::new(columns.len()), partial: KeyTable::new(columns.len()) };
                let mut memory = self.ctx.host_memory.reservation();
                while let Some(batch) = rows.next(Some(&outer), WANTED.get())? {
                    self.ctx.step(batch.len())?;
                    for row in batch.iter() {
                        let key = Key { values: row, columns: &columns };
                        let image = key.image();
                        let rows = if key.is_comparable() { &mut set.rows } else { &mut set.partial };
                        if rows.find(image, key).is_none() {
                            memory.add(KeyTable::size_of(key))?;
                            if memory.bytes() > self.ctx.memory_limit() {
                                return Err(self.ctx.out_of_memory());
                            }
                            rows.insert(image, key);
                        }
                    }
                }
                Answer::Set(Rc::new(set))
            }
        })
    }
}

impl Memos {
    fn of(&mut self, subquery: &Subquery, is_ahead: bool) -> Rc<RefCell<Memo>> {
        let address = std::ptr::from_ref(subquery).addr();
        if let Some(memo) = self.all.get(&address) {
            return Rc::clone(memo);
        }
        let mut memo = Rc::new(RefCell::new(Memo::new(subquery)));
        if may_share_runs(subquery) {
            if let Some((_, earlier)) = self.ran_ahead.iter().find(|(earlier, _)| have_same_answer(earlier, subquery)) {
                memo = Rc::clone(&self.all[earlier]);
            } else if is_ahead && self.ran_ahead.len() < MAX_SHARED {
                self.ran_ahead.push((subquery.clone(), address));
            }
        }
        self.all.insert(address, Rc::clone(&memo));
        memo
    }

    /// Notes that a plan gets a new outer row, for which the volatile subqueries that read this row must run again.
    pub(super) fn begin_run(&mut self, plan: &Node) {
        if !self.has_runs {
            return;
        }
        plan.walk(1, &mut |depth, expr| {
            if let Expr::Subquery(subquery) = expr
                && subquery.outer.iter().any(|(level, _)| *level == depth + 1)
                && let Some(memo) = self.all.get(&std::ptr::from_ref(&**subquery).addr())
                && let Reuse::WithinRun(latest) = &mut memo.borrow_mut().reuse
            {
                *latest = None;
            }
        });
    }

    /// Carries the results of uncorrelated subqueries through a statement that has a new context for each row.
    pub(crate) fn lend<T>(&mut self, ctx: &Context<'_>, evaluate: impl FnOnce() -> T) -> T {
        ctx.memos.replace(std::mem::take(self));
        let result = evaluate();
        *self = ctx.memos.take();
        self.all.retain(|_, memo| memo.borrow().keys.width() == 0 && memo.borrow().ctes.is_empty());
        self.ran_ahead.retain(|(_, address)| self.all.contains_key(address));
        result
    }
}

impl Memo {
    fn new(subquery: &Subquery) -> Self {
        let ctes = subquery.plan.outer_commons();
        let reuse = match subquery.outer.first() {
            Some((1, _)) if subquery.plan.has_effects() => Reuse::Never,
            Some((2.., _)) if subquery.plan.has_effects() => Reuse::WithinRun(None),
            _ => Reuse::ByKey,
        };
        Self { reuse, ctes, generation: 0, keys: KeyTable::new(subquery.outer.len()), answers: Vec::new(), asked: 0 }
    }

    /// Empties the cache, because a common table expression has changed.
    fn forget(&mut self, generation: u64) {
        (self.generation, self.asked) = (generation, 0);
        self.keys.clear();
        self.answers.clear();
        if let Reuse::WithinRun(latest) = &mut self.reuse {
            *latest = None;
        }
    }
}

impl Answer {
    /// Approximate size in bytes, without the enum itself.
    fn size(&self) -> usize {
        match self {
            Self::Value(value) => value.heap_size(),
            Self::Set(set) => set.size(),
            Self::Failed(_) => 0,
        }
    }
}

impl Set {
    fn size(&self) -> usize {
        let of = |rows: &KeyTable| -> usize {
            let columns: Vec<usize> = (0..rows.width()).collect();
            (0..rows.len()).map(|row| KeyTable::size_of(Key { values: rows.key(row), columns: &columns })).sum()
        };
        of(&self.rows) + of(&self.partial)
    }

    /// IN: whether a row is in the set. Unknown if only NULLs, on either side, prevent a match.
    fn contains(&self, row: &[Value], env: Env<'_>) -> Result<Option<bool>, Failure> {
        let columns: Vec<usize> = (0..row.len()).collect();
        let key = Key { values: row, columns: &columns };
        // Whether any row matches if each NULL is taken to be equal.
        let perhaps = |rows: &KeyTable| -> Result<bool, Failure> {
            env.ctx.step(rows.len())?;
            let differs = |(a, b): (&Value, &Value)| comparison(Binary::Equal, a, b) == Some(false);
            Ok((0..rows.len()).any(|number| !row.iter().zip(rows.key(number)).any(differs)))
        };
        if key.is_comparable() && self.rows.find(key.image(), key).is_some() {
            return Ok(Some(true));
        }
        let unknown = perhaps(&self.partial)? || !key.is_comparable() && perhaps(&self.rows)?;
        Ok(if unknown { None } else { Some(false) })
    }

    /// ANY or ALL: compares a value with those of the only column.
    fn compare(
        &self,
        value: &Value,
        op: Binary,
        quantifier: Quantifier,
        env: Env<'_>,
    ) -> Result<Option<bool>, Failure> {
        let any = quantifier == Quantifier::Any;
        let (values, has_null) = (&self.rows, self.partial.len() > 0);
        // ANY of no rows is false and ALL of them true, even for a NULL on the left.
        if values.len() == 0 && !has_null {
            return Ok(Some(!any));
        }
        // What NULLs contribute: an unknown comparison, which is neutral without them.
        let null = if has_null || matches!(value, Value::Null) { None } else { Some(!any) };
        let combine = |so_far, truth| if any { or(so_far, truth) } else { and(so_far, truth) };
        if matches!(value, Value::Null) && !matches!(op, Binary::Same | Binary::NotSame) {
            return Ok(None);
        }
        // `= ANY` and `<> ALL` need only a lookup.
        if matches!((op, any), (Binary::Equal, true) | (Binary::NotEqual, false)) {
            let key = Key { values: std::slice::from_ref(value), columns: &[0] };
            let found = key.is_comparable() && values.find(key.image(), key).is_some();
            return Ok(combine(null, Some(found == any)));
        }
        env.ctx.step(values.len())?;
        let mut truth = Some(!any);
        if has_null {
            truth = combine(truth, comparison(op, value, &Value::Null));
        }
        for number in 0..values.len() {
            truth = combine(truth, comparison(op, value, &values.key(number)[0]));
            if truth == Some(any) {
                break;
            }
        }
        Ok(truth)
    }
}
