//! Binds FOR UPDATE and the like. Each locked table gets its row's key as a column without a name, and an operator above the
//! sort locks these keys. A clause also applies within the views and subqueries of its FROM.

use super::scope::Scope;
use super::{Binder, Result, Typed};
use crate::algebra::{Expr, Wait};
use crate::error::{Error, SqlState};
use crate::syntax::ast::LockRows;
use crate::types::DataType;
use engine_mvcc::locks::Mode;

/// The clauses of a query, and what an enclosing query asks of it.
#[derive(Clone, Copy, Default)]
pub(super) struct Locks<'c> {
    pub own: &'c [LockRows],
    pub inherited: Option<(Mode, Wait)>,
}

impl Locks<'_> {
    /// How the item of FROM with this name is locked.
    pub fn of(self, name: &str) -> Option<(Mode, Wait)> {
        let own = self.own.iter().filter(|lock| lock.of.is_empty() || lock.of.iter().any(|of| of == name));
        own.map(|lock| (lock.mode, lock.wait)).chain(self.inherited).reduce(|a, b| (a.0.max(b.0), a.1.max(b.1)))
    }

    /// The locks within the view or subquery with this name.
    pub fn within(self, name: &str) -> Result<Locks<'static>> {
        let inherited = self.of(name);
        // Only the tables of a cursor's own FROM get marks, so FETCH would return rows that its transaction has deleted.
        if inherited.is_some() && self.own.iter().any(|lock| lock.marks_rows) {
            let error = Error::unsupported(format!("a cursor that locks the view or subquery {name:?}"));
            return Err(error.with_hint("name its tables in FROM, or lock only tables with FOR UPDATE OF").into());
        }
        Ok(Locks { own: &[], inherited })
    }

    /// Fails if there is a clause, because the rows of this construct are no rows of tables.
    pub fn refuse(self, construct: &str) -> Result<()> {
        if self.own.is_empty() && self.inherited.is_none() {
            return Ok(());
        }
        let error = Error::unsupported(format!("FOR UPDATE or FOR SHARE with {construct}"));
        Err(error.with_hint("lock the rows in a subquery").into())
    }

    pub fn check_names(self, scope: &Scope) -> Result<()> {
        let Some(name) = self.own.iter().flat_map(|lock| &lock.of).find(|name| !scope.has_table(name)) else {
            return Ok(());
        };
        Err(Error::new(SqlState::UNDEFINED_TABLE, format!("the table {name:?} to lock is not in FROM")).into())
    }
}

impl Binder<'_> {
    /// The marks of the rows that a query locks, as one text. Their keys are the columns from `first_key` on.
    pub(super) fn row_marks(&self, scope: &Scope, first_key: usize) -> Result<Expr> {
        // FOR KEY SHARE lets other transactions change the row, and the cursor must not skip it for that.
        let locks = (first_key..).zip(&scope.locks).filter(|(_, (_, lock))| lock.mode != Mode::FOR_KEY_SHARE);
        let marks = locks.map(|(key, (_, lock))| {
            let table = Typed::constant(i64::from(lock.table.id).into());
            let name = Typed::constant(hex::encode(&lock.table.name).into());
            self.function("row mark", vec![table, name, Typed::new(Expr::Column(key), Some(DataType::Text))])
        });
        Ok(self.function("concat", marks.collect::<Result<_>>()?)?.expr)
    }
}
