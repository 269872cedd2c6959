//! Finds a VOLATILE function that would miss the writes of its statement, because a STABLE one has called it.
//!
//! ```sql
//! INSERT INTO t SELECT stable_count_of_t() FROM generate_series(1, 3);   -- which calls a VOLATILE function
//! ```
//!
//! PostgreSQL inserts 0, 1 and 2. Here a statement is planned before the bodies of its functions are bound. It finds no volatile
//! call, and computes all rows before it writes one. So the query of such a function is refused if it reads a table that the
//! statement writes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::error::Error;
use crate::schema::Table;
use engine_base::latch::Latch;

/// Its times count the beginnings of writes, from 1.
#[derive(Default)]
pub(crate) struct UnseenWrites {
    now: AtomicU64,
    /// By the number of a table, when a statement has last begun to write it.
    written: Latch<BTreeMap<u32, u64>>,
    /// When the innermost statement with routines has begun.
    statement: AtomicU64,
    /// The first time whose writes the running functions do not see. 0 outside of STABLE functions.
    hidden_from: AtomicU64,
}

impl UnseenWrites {
    pub fn begin_write(&self, table: &Table) {
        self.written.write().insert(table.id, self.now.fetch_add(1, Relaxed) + 1);
    }

    pub fn in_statement<T>(&self, work: impl FnOnce() -> T) -> T {
        let outer = self.statement.swap(self.now.load(Relaxed), Relaxed);
        let result = work();
        self.statement.store(outer, Relaxed);
        result
    }

    /// For a STABLE or IMMUTABLE function in an expression.
    pub fn in_stable<T>(&self, work: impl FnOnce() -> T) -> T {
        let outer = self.hidden_from.load(Relaxed);
        if outer == 0 {
            self.hidden_from.store(self.statement.load(Relaxed) + 1, Relaxed);
        }
        let result = work();
        self.hidden_from.store(outer, Relaxed);
        result
    }

    pub fn exist(&self) -> bool {
        (1..=self.now.load(Relaxed)).contains(&self.hidden_from.load(Relaxed))
    }

    /// For a table that a VOLATILE function reads while unseen writes [exist](Self::exist).
    pub fn check(&self, table: &Table) -> Result<(), Error> {
        if self.written.read().get(&table.id).is_none_or(|time| *time < self.hidden_from.load(Relaxed)) {
            return Ok(());
        }
        let name = table.qualified_name();
        let what = format!(
            "a VOLATILE function that reads {name:?} below a STABLE one, while the statement writes that table,"
        );
        Err(Error::unsupported(what).with_hint("declare both functions VOLATILE, or both STABLE"))
    }
}
