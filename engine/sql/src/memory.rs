//! The memory that all sessions of a host share.
//!
//! `work_mem` bounds one statement, but not the sum of a thousand. So whatever holds memory for a client also has a
//! [`Reservation`] in the host's [`MemoryBudget`]. The less a use needs its memory, the earlier it is refused:
//!
//! | use | can fill | beyond that |
//! | --- | --- | --- |
//! | an operator that can spill | half of the budget | temporary files |
//! | a job, rows that cannot spill, a long message | seven eighths | 53200 |
//! | a small prepared statement or portal | all | 53200 |
//!
//! What a transaction and its session collect, such as notifications, validated reads and notices, grows in layers that know no
//! budget. They only keep a sum of its size. A long statement reports these sums to its [`Account`] at each checkpoint, and between
//! statements the connection holds a reservation for them.
//!
//! Reservations count in whole units of 64 KiB. So a short statement never touches the shared count, and still works when the
//! budget is used up.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use crate::error::{Error, SqlState};

const UNIT: usize = 64 << 10;

/// An operator gets so much however full the budget is, so that it makes progress.
const LEAST_FOR_OPERATOR: usize = 1 << 20;

/// A syntax tree takes about so many bytes for each byte of its text outside of strings.
pub const TREE_RATIO: usize = 64;

/// Estimates the memory for the largest syntax tree of the statements in a text.
pub fn size_of_tree(text: &str) -> usize {
    let (mut longest, mut length, mut is_quoted) = (0, 0, false);
    for byte in text.bytes() {
        match byte {
            b'\'' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b';' => longest = longest.max(std::mem::take(&mut length)),
            _ => length += 1,
        }
    }
    TREE_RATIO * longest.max(length)
}

/// Clones share the budget. The default one has no limit, and counts nothing.
#[derive(Clone, Debug, Default)]
pub struct MemoryBudget(Option<Arc<Counts>>);

#[derive(Debug)]
struct Counts {
    limit: AtomicUsize,
    used: AtomicUsize,
}

impl MemoryBudget {
    pub fn new(limit: usize) -> Self {
        Self(Some(Arc::new(Counts { limit: limit.into(), used: 0.into() })))
    }

    /// Reservations beyond a lower limit stay.
    pub fn set_limit(&self, limit: usize) {
        self.0.as_ref().expect("only a budget that counts has a limit").limit.store(limit, Relaxed);
    }

    pub fn limit(&self) -> usize {
        self.0.as_ref().map_or(usize::MAX, |counts| counts.limit.load(Relaxed))
    }

    pub fn used(&self) -> usize {
        self.0.as_ref().map_or(0, |counts| counts.used.load(Relaxed))
    }

    /// What is left for uses that can do without it.
    pub(crate) fn spare(&self) -> usize {
        (self.limit() / 2).saturating_sub(self.used())
    }

    /// An empty reservation.
    #[inline]
    pub fn reservation(&self) -> Reservation {
        Reservation { budget: self.clone(), bytes: 0, counted: 0 }
    }

    /// Reserves memory for something of which a session can have any number. So each byte counts.
    pub fn keep(&self, bytes: usize) -> Result<Reservation, Error> {
        let ceiling = if bytes < UNIT { self.limit() } else { self.ceiling() };
        let reservation = || Reservation { budget: self.clone(), bytes, counted: bytes };
        self.take(bytes, ceiling).then(reservation).ok_or_else(|| self.refusal())
    }

    /// Up to here, large uses can fill the budget.
    fn ceiling(&self) -> usize {
        self.limit() / 8 * 7
    }

    fn take(&self, bytes: usize, ceiling: usize) -> bool {
        let add = |used: usize| used.checked_add(bytes).filter(|sum| *sum <= ceiling);
        self.0.as_ref().is_none_or(|counts| counts.used.fetch_update(Relaxed, Relaxed, add).is_ok())
    }

    #[cold]
    fn refusal(&self) -> Error {
        let message = format!("out of memory: the sessions of this server need more than {} MiB", self.limit() >> 20);
        Error::new(SqlState::OUT_OF_MEMORY, message)
            .with_hint("try again later, end large transactions and cursors, or raise max_client_memory")
    }
}

/// A part of a [`MemoryBudget`]. Dropping it gives the memory back.
#[derive(Debug, Default)]
pub struct Reservation {
    budget: MemoryBudget,
    bytes: usize,
    /// Those of the bytes that the budget knows of. The rest is less than a unit.
    counted: usize,
}

impl Reservation {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds memory that is needed.
    #[inline]
    pub fn add(&mut self, bytes: usize) -> Result<(), Error> {
        if self.grow(bytes, MemoryBudget::ceiling) { Ok(()) } else { Err(self.budget.refusal()) }
    }

    /// Adds memory that the caller can do without. Returns whether there was room.
    #[inline]
    pub(crate) fn try_add(&mut self, bytes: usize) -> bool {
        let total = self.bytes + bytes;
        self.grow(bytes, |budget| {
            if total <= LEAST_FOR_OPERATOR.min(budget.limit() / 32) { usize::MAX } else { budget.limit() / 2 }
        })
    }

    /// Like [`Reservation::add`], to a new total, which can also be less.
    #[inline]
    pub(crate) fn resize(&mut self, bytes: usize) -> Result<(), Error> {
        if bytes >= self.counted {
            self.bytes = self.counted;
            return self.add(bytes - self.counted);
        }
        let counted = bytes / UNIT * UNIT;
        if let Some(counts) = &self.budget.0 {
            counts.used.fetch_sub(self.counted - counted, Relaxed);
        }
        (self.bytes, self.counted) = (bytes, counted);
        Ok(())
    }

    /// Adds memory that is in use already, even beyond the limit.
    pub fn force(&mut self, bytes: usize) {
        self.grow(bytes, |_| usize::MAX);
    }

    /// Fails if this reservation is large, and could not grow.
    pub fn require_room(&self) -> Result<(), Error> {
        let has_room = self.counted == 0 || self.budget.used() < self.budget.ceiling();
        if has_room { Ok(()) } else { Err(self.budget.refusal()) }
    }

    #[inline]
    pub fn clear(&mut self) {
        if self.counted > 0
            && let Some(counts) = &self.budget.0
        {
            counts.used.fetch_sub(self.counted, Relaxed);
        }
        self.bytes = 0;
        self.counted = 0;
    }

    #[inline]
    fn grow(&mut self, bytes: usize, ceiling: impl FnOnce(&MemoryBudget) -> usize) -> bool {
        let more = (self.bytes + bytes - self.counted) / UNIT * UNIT;
        let has_room = more == 0 || self.budget.take(more, ceiling(&self.budget));
        if has_room {
            self.bytes += bytes;
            self.counted += more;
        }
        has_room
    }
}

impl Drop for Reservation {
    #[inline]
    fn drop(&mut self) {
        self.clear();
    }
}

/// Reserves what a transaction and its session collect during one statement.
#[derive(Debug)]
pub struct Account {
    /// What the transaction had before the statement. Its connection has reserved that.
    before: usize,
    reservation: RefCell<Reservation>,
}

impl Account {
    pub fn new(budget: &MemoryBudget, before: usize) -> Self {
        Self { before, reservation: budget.reservation().into() }
    }

    /// Takes the present sum, and fails if the budget has no room for its growth.
    pub(crate) fn report(&self, bytes: usize) -> Result<(), Error> {
        self.reservation.borrow_mut().resize(bytes.saturating_sub(self.before))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_needed_memory_is_refused_first() {
        let budget = MemoryBudget::new(8 << 20);
        let mut large = budget.reservation();
        assert!(large.try_add(4 << 20) && !large.try_add(UNIT));
        large.add(3 << 20).unwrap();
        assert_eq!(large.add(UNIT).unwrap_err().state, SqlState::OUT_OF_MEMORY);
        assert!(large.require_room().is_err());
        let kept: Vec<_> = std::iter::from_fn(|| budget.keep(1 << 10).ok()).collect();
        assert_eq!(kept.len(), 1 << 10);
        assert!(budget.reservation().add(UNIT - 1).is_ok() && budget.reservation().try_add(UNIT));
        drop((large, kept));
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn an_account_follows_its_sum_up_and_down() {
        let budget = MemoryBudget::new(8 << 20);
        let account = Account::new(&budget, 1 << 20);
        for (sum, fits, used) in
            [(3 << 20, true, 2 << 20), (9 << 20, false, 2 << 20), (2 << 20, true, 1 << 20), (0, true, 0)]
        {
            assert_eq!((account.report(sum).is_ok(), budget.used()), (fits, used));
        }
    }
}
