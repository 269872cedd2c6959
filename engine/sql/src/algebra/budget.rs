//! Bounds the time and the memory of binding and optimizing.
//!
//! A short text can stand for a huge plan: sixteen views that each read the one before three times have 43 million scans.
//! So planning counts two things:
//!
//! - **Work** goes to the statement's [`Allowance`], like that of the execution. So a timeout or a cancellation ends planning,
//!   and a node moves it to a job.
//! - **Size** is counted in *parts*, each about as large as an [`Expr`](super::Expr). Beyond the limit the binder
//!   [fails](PlanBudget::grow), and the optimizer [leaves out](PlanBudget::reserve) the rewrites that make a plan larger.
//!
//! Most of the work is to walk and to copy trees, in hundreds of places. So the trees count that themselves, in counters of
//! the thread, and each call of a [`PlanBudget`] collects what has happened since the last one. A new rewrite is thus counted
//! without further code. It must call the budget only if it loops, and report only its searches in lists.

use std::cell::{Cell, OnceCell};

use crate::catalog::Catalog;
use crate::error::{Error, Failure, SqlState};
use crate::functions::environment::Environment;
use crate::settings::allowance::{Allowance, CHECKPOINT};
use crate::settings::{Settings, Variables};
use crate::syntax::Limits;

/// The parts that a plan may have for each byte of `max_statement_length`. Only a statement that multiplies gets there.
const PARTS_PER_BYTE: usize = 4;

/// So many bytes of a value or a text count as a part.
pub(crate) const BYTES_PER_PART: usize = 64;

/// An operator is as large as so many parts.
pub(crate) const PARTS_OF_OPERATOR: usize = 6;

/// The work of copying an expression, and of making a part. The unit is a visit, which counts like a byte of a value.
const COPY: u64 = 4;
const MAKE: u64 = 24;

thread_local! {
    static VISITS: Cell<u64> = const { Cell::new(0) };
    static COPIES: Cell<u64> = const { Cell::new(0) };
}

/// Counts expressions, operators or columns that were looked at.
#[inline]
pub(crate) fn count_visits(count: usize) {
    VISITS.set(VISITS.get().wrapping_add(count as u64));
}

#[inline]
pub(super) fn count_copies(count: usize) {
    COPIES.set(COPIES.get().wrapping_add(count as u64));
}

/// Drops what the thread has counted for others, so that the count of a statement depends on that statement alone.
fn reset_counts() {
    VISITS.set(0);
    COPIES.set(0);
}

/// What the binder or the optimizer has used for one statement.
pub(crate) struct PlanBudget<'a> {
    allowance: Allowance<'a>,
    /// The work since the last checkpoint.
    work: Cell<u64>,
    parts: Cell<usize>,
    copies: Cell<usize>,
    most_parts: usize,
    /// After a failure, all calls fail. So code that cannot return an error may just stop, and leave a wrong plan behind.
    failure: OnceCell<Failure>,
}

impl<'a> PlanBudget<'a> {
    /// A budget without a timeout.
    pub fn new(catalog: &Catalog<'a>) -> Self {
        reset_counts();
        let (txn, variables) = (catalog.txn(), catalog.variables());
        let allowance = Allowance {
            txn: Some(txn),
            cancelled: txn.cancelled(),
            meter: catalog.meter(),
            settings: Settings::UNLIMITED,
            deadline: None,
        };
        let length = variables.map_or(0, |variables| variables.limits().length).max(Limits::default().length);
        Self {
            allowance,
            work: Cell::new(0),
            parts: Cell::new(0),
            copies: Cell::new(0),
            most_parts: length.saturating_mul(PARTS_PER_BYTE),
            failure: OnceCell::new(),
        }
    }

    /// Takes the meter and the timeout of the statement that runs in an environment.
    pub fn follow(&mut self, environment: Environment<'a>) {
        self.allowance.meter = environment.variables.and_then(Variables::meter);
        self.allowance.settings = environment.options.settings;
        self.allowance.deadline = environment.deadline();
    }

    /// Counts visits besides those that the trees have counted. Returns whether planning may go on.
    #[inline]
    pub fn allows(&self, visits: usize) -> bool {
        let copies = COPIES.take();
        self.copies.update(|all| all + copies as usize);
        self.work.update(|work| work + visits as u64 + VISITS.take() + copies * COPY);
        if self.work.get() >= CHECKPOINT {
            self.checkpoint();
        }
        self.failure.get().is_none()
    }

    /// Like [`PlanBudget::allows`], with the reason as an error.
    #[inline]
    pub fn spend(&self, visits: usize) -> Result<(), Failure> {
        self.allows(visits);
        self.failure.get().map_or(Ok(()), |failure| Err(failure.clone()))
    }

    /// Counts parts that the plan needs. All copies so far count as parts too.
    #[inline]
    pub fn grow(&self, parts: usize) -> Result<(), Failure> {
        self.parts.update(|all| all + parts);
        self.spend(parts * MAKE as usize)?;
        if self.parts.get() + self.copies.get() > self.most_parts { Err(self.too_large()) } else { Ok(()) }
    }

    /// Counts the values in the rows of a system table. They count less than they weigh, so that a large catalog stays readable.
    pub fn grow_by_values(&self, values: usize) -> Result<(), Failure> {
        self.grow(values / 4)
    }

    /// Counts parts that the plan can do without, if there is room for them. They get half of the limit.
    pub fn reserve(&self, parts: usize) -> bool {
        let has_room = self.allows(0) && self.parts.get() + parts <= self.most_parts / 2;
        if has_room {
            self.parts.update(|all| all + parts);
        }
        has_room
    }

    /// Like [`PlanBudget::grow`], for the optimizer, which drops most of its copies and reports a failure at its end.
    pub fn require(&self, parts: usize) {
        self.parts.update(|all| all + parts);
        if self.parts.get() > self.most_parts {
            self.too_large();
        }
    }

    /// Why planning has stopped, if it has.
    pub fn into_failure(self) -> Option<Failure> {
        self.failure.into_inner()
    }

    #[cold]
    fn checkpoint(&self) {
        let work = self.work.take();
        if self.failure.get().is_none()
            && let Err(failure) = self.allowance.charge(work)
        {
            probe!("a statement was interrupted while it was planned");
            self.failure.get_or_init(|| failure);
        }
        // In a pause, a simulated node runs other statements on this thread.
        reset_counts();
    }

    #[cold]
    fn too_large(&self) -> Failure {
        let most = self.most_parts;
        let message = format!("the statement is too large, views included: its plan may have at most {most} parts");
        let error = Error::new(SqlState::STATEMENT_TOO_COMPLEX, message)
            .with_hint("move repeated parts to WITH, split the statement, or raise max_statement_length");
        self.failure.get_or_init(|| error.into()).clone()
    }
}
