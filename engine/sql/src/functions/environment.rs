//! What the host of a statement provides. A routine passes it on to the statements of its body.

use std::borrow::Cow;
use std::time::Duration;

use engine_base::disk;
use engine_mvcc::Transaction;

use super::Registry;
use crate::cache::usage::Ledger;
use crate::error::Error;
use crate::memory::{Account, MemoryBudget, Reservation};
use crate::settings::allowance::Deadline;
use crate::settings::inputs::Inputs;
use crate::settings::{Options, Settings, Variables};
use crate::types::Dialect;

/// What a statement needs besides its transaction.
#[derive(Clone, Copy)]
pub struct Environment<'a> {
    pub functions: &'a Registry,
    pub options: Options,
    /// The session's settings, for SHOW; `None` shows those of a new session.
    pub variables: Option<&'a Variables>,
    /// Where to put temporary files; `None` limits statements to memory.
    pub spill: Option<&'a dyn Spill>,
    /// The clock for `statement_timeout` and EXPLAIN ANALYZE. Without one, the first counts steps, and the second shows
    /// no times.
    pub clock: Option<Clock>,
}

impl<'a> Environment<'a> {
    pub(crate) fn variables(&self) -> Cow<'a, Variables> {
        let fresh = || Variables::new(self.options, Settings::UNLIMITED);
        self.variables.map_or_else(|| Cow::Owned(fresh()), Cow::Borrowed)
    }

    /// The session with another role as its user, as within a SECURITY DEFINER routine of that role.
    pub(crate) fn variables_of(&self, role: u32) -> Variables {
        let mut variables = self.variables().into_owned();
        variables.lookup_mut().definer = Some(role);
        variables
    }

    /// The same with other settings, if there are any.
    pub(crate) fn or_as(self, variables: Option<&'a Variables>) -> Self {
        Self { variables: variables.or(self.variables), ..self }
    }

    /// `None` unless the statement has both a timeout and a clock. The first call starts its time.
    #[inline]
    pub(crate) fn deadline(&self) -> Option<Deadline> {
        let timeout_ms = Some(self.options.settings.timeout).filter(|&ms| ms < u64::MAX)?;
        Some(Deadline::new(self.clock?, timeout_ms, self.variables?.meter()?))
    }

    /// An empty reservation in the memory of the host.
    pub(crate) fn reservation(&self) -> Reservation {
        self.spill.map(Spill::memory).unwrap_or_default().reservation()
    }

    /// See [`report_collected`].
    pub(crate) fn report_collected(&self, txn: &dyn Transaction) -> Result<(), Error> {
        report_collected(self.spill, txn, self.variables)
    }

    pub(crate) fn ledger(&self) -> Option<&'a Ledger> {
        Some(self.variables?.inputs()?.ledger())
    }

    pub(crate) fn dialect(&self) -> Dialect {
        self.variables.map_or(Dialect::Orrery, Variables::dialect)
    }
}

/// Fails if the host has no memory for what the transaction and the session have collected.
#[inline]
pub(crate) fn report_collected(
    spill: Option<&dyn Spill>,
    txn: &dyn Transaction,
    variables: Option<&Variables>,
) -> Result<(), Error> {
    let Some(account) = spill.and_then(Spill::account) else { return Ok(()) };
    account.report(txn.collected() + variables.and_then(Variables::inputs).map_or(0, Inputs::collected))
}

/// Creates temporary files for data that does not fit in memory.
pub trait Spill {
    /// Creates an empty file. Dropping it frees its space.
    fn create(&self) -> Result<Box<dyn SpillFile>, disk::Error>;

    /// The memory that the statement shares with all others of its host. Operators spill early when it runs low.
    #[doc(hidden)]
    fn memory(&self) -> MemoryBudget {
        MemoryBudget::default()
    }

    /// `None` if what the statement collects counts for no limit.
    #[doc(hidden)]
    fn account(&self) -> Option<&Account> {
        None
    }
}

/// A temporary file of one statement. Reads see all earlier writes, and nothing needs to survive the process. An error
/// fails only the statement.
pub trait SpillFile {
    /// Writes all of `data` at `offset`, and extends the file if needed.
    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), disk::Error>;
    /// Fills the buffer with the bytes at `offset`.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> Result<(), disk::Error>;
}

/// Returns the time since an arbitrary fixed moment.
pub type Clock = fn() -> Duration;
