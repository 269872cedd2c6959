//! The execution context of a statement: its transaction, parameters and limits, and its use of them.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use super::batch::Batch;
use super::budget::Budget;
use super::hash::AddressMap;
use super::lists::ListState;
use super::plain::Choices;
use super::probe::Repeated;
use super::store::Store;
use super::subquery::Memos;
use super::{Boxed, Clock, Operator, Outer, Spill};
use crate::algebra::Node;
use crate::cache::usage::Ledger;
use crate::catalog::Caller;
use crate::error::{Error, Failure, SqlState};
use crate::functions::Registry;
use crate::functions::environment::Environment;
use crate::functions::routine::Called;
use crate::memory::{MemoryBudget, Reservation};
use crate::settings::allowance::Deadline;
use crate::settings::inputs::Inputs;
use crate::settings::learned::Signature;
use crate::settings::{Options, Settings, Variables};
use crate::types::Value;
use engine_mvcc::{Parallel, Read, Transaction};

knob! {
    /// Operators that can use temporary files do so beyond this many bytes, even if `work_mem` allows more. Unlike a
    /// tiny `work_mem`, a tiny value fails no statement. It can change the order of rows that no ORDER BY fixes.
    SPILL_AFTER = "spill.memory", 1 << 40, at least 0
}

/// What a statement runs with. A context serves one execution, because it accumulates usage and cached answers.
pub struct Context<'a> {
    pub(super) txn: Option<&'a dyn Transaction>,
    read: Read,
    params: &'a [Value],
    pub(super) settings: Settings,
    spill: Option<&'a dyn Spill>,
    profile: Option<&'a Profile>,
    pub(super) budget: Budget<'a>,
    memory: Cell<usize>,
    /// The part of `memory` that cannot spill.
    pinned_memory: Cell<usize>,
    pub(super) host_memory: MemoryBudget,
    /// See [`Context::take_shared`].
    shared: RefCell<Option<Reservation>>,
    /// Bytes of temporary files. Shared with the files, which subtract their length when they are dropped.
    temporary: OnceCell<Rc<Cell<u64>>>,
    /// The rows of common table expressions by id, each with the value of `made` when they were computed.
    ctes: RefCell<BTreeMap<usize, (Rc<Store>, u64)>>,
    /// How many times any common table expression was computed.
    made: Cell<u64>,
    pub(super) memos: RefCell<Memos>,
    /// Whether a copy of an expression is being evaluated [ahead](super::evaluate::Env::ahead) of its place.
    pub(super) is_ahead: Cell<bool>,
    /// The variables of the innermost [special form](super::forms).
    pub(super) bindings: RefCell<Vec<Value>>,
    pub(super) variables: Option<&'a Variables>,
    pub(super) ledger: Option<&'a Ledger>,
    /// For the statements of routines.
    pub(super) functions: Option<&'a Registry>,
    trigger_depth: u16,
    /// Whether it runs a part of a parallel query.
    is_worker: bool,
    /// The results of casts of constants and parameters, by the address of the operand.
    pub(super) casts: RefCell<AddressMap<Value>>,
    /// The inputs of correlated subqueries, by the address of their plan.
    pub(super) repeated: RefCell<AddressMap<Repeated>>,
    /// The lists of IN and ANY, by their address.
    pub(super) lists: RefCell<AddressMap<ListState>>,
    /// The operators whose rows are to be [counted](super::watch), by the address of their node.
    pub(super) watched: RefCell<AddressMap<Arc<Signature>>>,
    /// `Some` if a step check runs the plan in the [plain way](super::plain).
    pub(super) plain: Option<&'a Choices>,
}

impl<'a> Context<'a> {
    pub fn new(txn: &'a dyn Transaction, params: &'a [Value]) -> Self {
        let mut context = Self { txn: Some(txn), ..Self::without_data(params) };
        context.budget.cancelled = txn.cancelled();
        context
    }

    /// For expressions that read no tables. A scan fails.
    pub fn without_data(params: &'a [Value]) -> Self {
        Self {
            txn: None,
            read: Read::Data,
            params,
            settings: Settings::default(),
            spill: None,
            profile: None,
            budget: Budget::new(),
            memory: Cell::new(0),
            pinned_memory: Cell::new(0),
            host_memory: MemoryBudget::default(),
            shared: RefCell::default(),
            temporary: OnceCell::new(),
            ctes: RefCell::default(),
            made: Cell::new(0),
            memos: RefCell::default(),
            is_ahead: Cell::new(false),
            bindings: RefCell::default(),
            variables: None,
            ledger: None,
            functions: None,
            trigger_depth: 0,
            is_worker: false,
            casts: RefCell::default(),
            repeated: RefCell::default(),
            lists: RefCell::default(),
            watched: RefCell::default(),
            plain: None,
        }
    }

    #[must_use]
    pub fn with_settings(mut self, settings: Settings) -> Self {
        self.settings = settings;
        self.budget.limit(&settings);
        self
    }

    /// The session, for its time zone, its clock and its sequences.
    #[must_use]
    pub(crate) fn with_variables(mut self, variables: Option<&'a Variables>) -> Self {
        self.variables = variables;
        self.ledger = variables.and_then(Variables::inputs).map(Inputs::ledger);
        self
    }

    /// Counts the scans of a context that has no session.
    #[must_use]
    pub(crate) fn with_ledger(mut self, ledger: Option<&'a Ledger>) -> Self {
        self.ledger = ledger;
        self
    }

    /// Lets expressions call routines. It must follow [`Context::with_settings`].
    #[must_use]
    pub(crate) fn with_functions(mut self, functions: &'a Registry) -> Self {
        self.functions = Some(functions);
        if let Some(run) = &functions.run {
            self.budget.unchecked_steps.set(0);
            self.trigger_depth = run.trigger_depth();
        }
        self
    }

    /// Adds to `pg_trigger_depth()`. It must follow [`Context::with_functions`].
    #[must_use]
    pub(crate) fn within_triggers(mut self, depth: u16) -> Self {
        self.trigger_depth += depth;
        self
    }

    pub(crate) fn caller(&self) -> Caller<'a> {
        let mut caller = self.txn.map_or(Caller::PLANNER, |txn| Caller::new(txn, self.variables));
        caller.trigger_depth = self.trigger_depth;
        caller.is_worker = self.is_worker;
        caller
    }

    /// The results of a routine.
    pub(super) fn call(&self, called: &Called, args: Vec<Value>) -> Result<Vec<Value>, Failure> {
        let (txn, functions) = self.txn.zip(self.functions).ok_or_else(Called::outside_of_statement)?;
        let options = Options { settings: self.settings, ..self.variables.map(Variables::options).unwrap_or_default() };
        let clock = self.budget.deadline.map(|deadline| deadline.clock);
        called.evaluate(
            args,
            txn,
            Environment { functions, options, variables: self.variables, spill: self.spill, clock },
        )
    }

    /// Without a spill, operators that exceed the memory limit fail.
    #[must_use]
    pub fn with_spill(mut self, spill: &'a dyn Spill) -> Self {
        self.spill = Some(spill);
        self.host_memory = spill.memory();
        self
    }

    /// Setting the flag cancels the statement (57014) at its next step.
    #[must_use]
    pub fn with_cancellation(mut self, cancelled: &'a AtomicBool) -> Self {
        self.budget.cancelled = Some(cancelled);
        self
    }

    /// Counts the rows of each operator, for EXPLAIN ANALYZE.
    #[must_use]
    pub fn with_profile(mut self, profile: &'a Profile) -> Self {
        self.profile = Some(profile);
        self
    }

    /// How scans read. A constraint check reads for another purpose than returning rows, and the commit validates such
    /// reads.
    #[must_use]
    pub fn with_read(mut self, read: Read) -> Self {
        self.read = read;
        self
    }

    pub fn steps(&self) -> u64 {
        self.budget.steps.get()
    }

    pub(super) fn txn(&self) -> Result<&'a dyn Transaction, Failure> {
        let error = || Error::new(SqlState::FEATURE_NOT_SUPPORTED, "an expression here cannot read tables");
        Ok(self.txn.ok_or_else(error)?)
    }

    pub(super) fn read(&self) -> Read {
        self.read
    }

    #[inline]
    pub(super) fn param(&self, position: usize) -> Result<&'a Value, Error> {
        let error = || Error::new(SqlState::UNDEFINED_PARAMETER, format!("there is no value for ${}", position + 1));
        self.params.get(position).ok_or_else(error)
    }

    pub(super) fn all_params(&self) -> &'a [Value] {
        self.params
    }

    pub(super) fn profile(&self) -> Option<&'a Profile> {
        self.profile
    }

    pub(super) fn spill(&self) -> Option<&'a dyn Spill> {
        self.spill
    }

    /// Whether both rows and writes can leave the memory. A statement gains nothing from one without the other.
    pub(super) fn spills_writes(&self) -> bool {
        self.spill.is_some() && self.txn.is_some_and(Transaction::can_spill)
    }

    pub(super) fn out_of_memory(&self) -> Failure {
        let message = format!("the statement needs more than {} bytes of memory", self.settings.memory);
        Error::new(SqlState::OUT_OF_MEMORY, message).with_hint("raise work_mem, or ask for fewer rows").into()
    }

    /// Reserves memory until the end of the statement. Returns false, and reserves nothing, if that exceeds the limit.
    /// What the statement can do without gets no more room than an operator that can spill.
    pub(super) fn take_shared(&self, bytes: usize, is_needed: bool) -> bool {
        let total = self.memory.get() + bytes;
        let mut shared = self.shared.borrow_mut();
        let shared = shared.get_or_insert_with(|| self.host_memory.reservation());
        let within = total <= self.settings.memory
            && if is_needed { shared.add(bytes).is_ok() } else { total <= SPILL_AFTER.get() && shared.try_add(bytes) };
        if within {
            self.memory.set(total);
        }
        within
    }

    pub(super) fn memory_limit(&self) -> usize {
        self.settings.memory
    }

    /// Adds to the size of temporary files; fails beyond the limit.
    pub(super) fn grow_temporary(&self, bytes: u64) -> Result<(), Failure> {
        let temporary = self.temporary();
        temporary.set(temporary.get() + bytes);
        if temporary.get() > self.settings.temporary {
            return Err(super::spill::beyond_limit(self.settings.temporary));
        }
        Ok(())
    }

    /// The counter from which a temporary file subtracts its size when it is dropped.
    pub(super) fn temporary(&self) -> Rc<Cell<u64>> {
        Rc::clone(self.temporary.get_or_init(Rc::default))
    }

    /// A number that changes when any of these common table expressions is computed again. It invalidates cached
    /// answers.
    pub(super) fn generation(&self, ctes: &[usize]) -> u64 {
        let made = self.ctes.borrow();
        ctes.iter().filter_map(|id| made.get(id)).map(|(_, generation)| *generation).max().unwrap_or(0)
    }

    /// Stores the rows of a common table expression, replacing those of an earlier round or outer row.
    pub(super) fn set_cte(&self, id: usize, rows: Rc<Store>) {
        self.made.set(self.made.get() + 1);
        self.ctes.borrow_mut().insert(id, (rows, self.made.get()));
    }

    pub(super) fn has_cte(&self, id: usize) -> bool {
        self.ctes.borrow().contains_key(&id)
    }

    pub(super) fn cte(&self, id: usize) -> Result<Rc<Store>, Failure> {
        let error = || Error::new(SqlState::INTERNAL_ERROR, format!("there is no common table {id}"));
        Ok(self.ctes.borrow().get(&id).map(|(rows, _)| Rc::clone(rows)).ok_or_else(error)?)
    }
}

/// What the workers of a [parallel query](super::gather) get of the leader's context.
pub(super) struct Fork<'a> {
    params: &'a [Value],
    settings: Settings,
    variables: Option<&'a Variables>,
    cancelled: Option<&'a AtomicBool>,
    deadline: Option<Deadline>,
    host_memory: MemoryBudget,
    trigger_depth: u16,
}

impl Fork<'_> {
    pub fn context<'p>(&'p self, txn: &'p dyn Transaction) -> Context<'p> {
        let mut context = Context::new(txn, self.params).with_settings(self.settings).with_variables(self.variables);
        context.budget.cancelled = self.cancelled;
        context.budget.deadline = self.deadline;
        context.host_memory = self.host_memory.clone();
        Context { trigger_depth: self.trigger_depth, is_worker: true, ..context }
    }
}

impl<'a> Context<'a> {
    /// How many threads the statement may use, with its own.
    pub(super) fn threads(&self) -> usize {
        1 + self.variables.map_or(0, Variables::parallel_workers)
    }

    /// `None` if the statement runs on one thread. A profile counts on one, and constraints need their reads recorded.
    pub(super) fn team(&self) -> Option<Box<dyn Parallel + 'a>> {
        let is_allowed = self.threads() > 1 && self.profile.is_none() && self.read == Read::Data;
        self.txn.filter(|_| is_allowed)?.parallel()
    }

    pub(super) fn free_memory(&self) -> usize {
        self.settings.memory.saturating_sub(self.memory.get()).min(self.host_memory.spare())
    }

    /// For parts with so much memory each.
    pub(super) fn fork(&self, memory: usize) -> Fork<'a> {
        let settings = Settings { memory, steps: self.settings.steps.saturating_sub(self.steps()), ..self.settings };
        let Self { params, variables, trigger_depth, budget: Budget { cancelled, deadline, .. }, .. } = *self;
        Fork { params, settings, variables, cancelled, deadline, host_memory: self.host_memory.clone(), trigger_depth }
    }
}

impl<'a> Environment<'a> {
    pub fn context(&self, txn: &'a dyn Transaction, params: &'a [Value]) -> Context<'a> {
        let mut context = Context::new(txn, params)
            .with_settings(self.options.settings)
            .with_variables(self.variables)
            .with_functions(self.functions);
        context.spill = self.spill;
        context.host_memory = self.spill.map(Spill::memory).unwrap_or_default();
        context.budget.deadline = self.deadline();
        context
    }
}

/// The memory of one operator. Dropping it returns the memory.
pub(super) struct Memory<'a> {
    ctx: &'a Context<'a>,
    taken: usize,
    /// The part of `taken` that cannot spill.
    pinned: usize,
    reservation: Reservation,
    /// Beyond this many bytes of the statement, an operator spills.
    spill_limit: usize,
}

impl<'a> Memory<'a> {
    pub fn new(ctx: &'a Context<'a>) -> Self {
        let most = if ctx.spill.is_some() { SPILL_AFTER.get() } else { usize::MAX };
        let spill_limit = ctx.settings.memory.min(most);
        Self { ctx, taken: 0, pinned: 0, reservation: ctx.host_memory.reservation(), spill_limit }
    }

    /// Reserves memory, always. Returns whether that is within the limit; if not, the caller must spill and `clear`, or
    /// fail. An operator below 1/16 of the limit always succeeds, so each one makes progress no matter how much the
    /// others hold.
    #[inline]
    pub fn take(&mut self, bytes: usize) -> bool {
        self.take_within(bytes, self.spill_limit) && self.reservation.try_add(bytes)
    }

    /// Like [`Memory::take`], for an operator that loses much by spilling: it always succeeds up to half of the limit.
    pub fn take_up_to_half(&mut self, bytes: usize) -> bool {
        let is_guaranteed = self.ctx.spill.is_some() && self.taken + bytes <= self.spill_limit / 2;
        (self.take_within(bytes, self.spill_limit) || is_guaranteed) && self.reservation.try_add(bytes)
    }

    #[inline]
    fn take_within(&mut self, bytes: usize, limit: usize) -> bool {
        let total = self.ctx.memory.get() + bytes;
        self.ctx.memory.set(total);
        self.taken += bytes;
        total <= limit || self.taken <= limit / 16
    }

    /// Reserves memory only if that is within the limit.
    pub fn try_take(&mut self, bytes: usize) -> bool {
        self.ctx.memory.get() + bytes <= self.spill_limit
            && self.reservation.try_add(bytes)
            && self.take_within(bytes, self.spill_limit)
    }

    /// Reserves memory, or fails: for rows that cannot spill.
    ///
    /// With temporary files, all such rows of a statement together can always use half of `work_mem`. Otherwise an ordered
    /// aggregate would fail if the sort of its input just fits into memory, and succeed with a larger input, whose sort spills.
    pub fn must_take(&mut self, bytes: usize) -> Result<(), Failure> {
        self.reservation.add(bytes)?;
        self.pinned += bytes;
        self.ctx.pinned_memory.update(|pinned| pinned + bytes);
        let limit = self.ctx.settings.memory;
        let is_guaranteed = self.ctx.spill.is_some() && self.ctx.pinned_memory.get() <= limit / 2;
        if self.take_within(bytes, limit) || is_guaranteed { Ok(()) } else { Err(self.ctx.out_of_memory()) }
    }

    /// Replaces a value that cannot spill by one of another size. While there is room, that leaves less for further such values.
    #[inline]
    pub fn exchange(&mut self, old: usize, new: usize) -> Result<(), Failure> {
        if new >= old {
            return if new == old || self.try_take(new - old) { Ok(()) } else { self.must_take(new - old) };
        }
        let freed = (old - new).min(self.taken);
        let unpinned = freed.min(self.pinned);
        self.ctx.memory.update(|memory| memory - freed);
        self.ctx.pinned_memory.update(|pinned| pinned - unpinned);
        (self.taken, self.pinned) = (self.taken - freed, self.pinned - unpinned);
        Ok(self.reservation.resize(self.reservation.bytes().saturating_sub(freed))?)
    }

    /// Reserves a little bookkeeping per spilled row. Fails only if the bookkeeping alone exceeds the limit, because
    /// spilling would not reduce it.
    pub fn count(&mut self, bytes: usize) -> Result<(), Failure> {
        self.take(bytes);
        if bytes > self.ctx.settings.memory { Err(self.ctx.out_of_memory()) } else { Ok(()) }
    }

    pub fn clear(&mut self) {
        self.ctx.memory.set(self.ctx.memory.get() - self.taken);
        self.ctx.pinned_memory.update(|pinned| pinned - self.pinned);
        (self.taken, self.pinned) = (0, 0);
        self.reservation.clear();
    }
}

impl Drop for Memory<'_> {
    fn drop(&mut self) {
        self.clear();
    }
}

/// Counts per operator, for EXPLAIN ANALYZE.
#[derive(Debug, Default)]
pub struct Profile {
    /// Keyed by the address of the operator's plan node. Addresses only identify nodes; nothing depends on their order.
    tallies: RefCell<BTreeMap<usize, Tally>>,
    clock: Option<Clock>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// How many times the operator was built: once, or once per outer row it ran for.
    pub starts: u64,
    /// How many rows it returned, over all starts.
    pub rows: u64,
    /// Time spent in it and its inputs; zero without a clock.
    pub time: Duration,
}

impl Profile {
    pub fn new(clock: Option<Clock>) -> Self {
        Self { tallies: RefCell::default(), clock }
    }

    pub fn has_clock(&self) -> bool {
        self.clock.is_some()
    }

    /// Zero if the operator never ran.
    pub fn tally(&self, node: &Node) -> Tally {
        self.tallies.borrow().get(&address(node)).copied().unwrap_or_default()
    }

    fn add(&self, node: usize, starts: u64, rows: u64, time: Duration) {
        let mut tallies = self.tallies.borrow_mut();
        let tally = tallies.entry(node).or_default();
        tally.starts += starts;
        tally.rows += rows;
        tally.time += time;
    }
}

fn address(node: &Node) -> usize {
    std::ptr::from_ref(node).addr()
}

/// Counts the rows and the time of the operator it wraps.
pub(super) struct Counted<'a> {
    profile: &'a Profile,
    node: usize,
    operator: Boxed<'a>,
}

impl<'a> Counted<'a> {
    pub fn new(profile: &'a Profile, node: &Node, operator: Boxed<'a>) -> Self {
        profile.add(address(node), 1, 0, Duration::ZERO);
        Self { profile, node: address(node), operator }
    }
}

impl Operator for Counted<'_> {
    fn narrow(&mut self, column: usize, range: RangeInclusive<i64>) {
        self.operator.narrow(column, range);
    }

    fn restart(&mut self) -> bool {
        let restarts = self.operator.restart();
        self.profile.add(self.node, restarts.into(), 0, Duration::ZERO);
        restarts
    }

    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let now = || self.profile.clock.map_or(Duration::ZERO, |clock| clock());
        let start = now();
        let batch = self.operator.next(outer, want)?;
        let time = now().saturating_sub(start);
        self.profile.add(self.node, 0, batch.as_ref().map_or(0, |batch| batch.len() as u64), time);
        Ok(batch)
    }
}
