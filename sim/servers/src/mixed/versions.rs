//! Ties what is no list, such as a view or a privilege, to a list in the table `versions`.
//!
//! A transaction that changes such a *subject* first appends a new version to its list, and then derives the change from that
//! number: version 12 of a view is `SELECT 12`. Both commit or fail together, so no commit stays in doubt. A reader looks at the
//! list before and after its query. If the list grows from `[7]` to `[7, 12]`, the view must return 7 or 12. Within one snapshot,
//! only one answer is right.

use super::history::List;
use super::lists::parse_row;
use super::session::Session;
use super::{Failure, Request};
use sim_core::in_words;

pub const SETUP: &str = "CREATE TABLE versions (k int PRIMARY KEY, items text NOT NULL)";

/// The numbers are keys of the history, beyond those of the tables of lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    Bulk = 20_000,
    Policy,
    Grant,
    Membership,
    View,
    Function,
    Table,
    MaterializedView,
    Notifications,
    AdvisoryLock,
    Generated,
    OtherGenerated,
}

impl Subject {
    /// Its first version is 0, which is not in the list.
    pub fn setup(self) -> String {
        format!("INSERT INTO versions VALUES ({}, '')", self as u64)
    }

    /// Appends a new version in the open transaction, and returns it.
    pub async fn renew(self, session: &mut Session<'_, '_>) -> Result<i64, Failure> {
        assert!(session.level().is_some(), "a version commits together with its change");
        let key = self as u64;
        let version = session.mix.fresh_number();
        let sql = format!("UPDATE versions SET items = items || ' {version}' WHERE k = {key} RETURNING k, items");
        let statement =
            async |session: &mut Session<'_, '_>| Ok(vec![self.fetch(session, Request::Query(&sql)).await?]);
        session.append([key].into_iter(), version, statement).await.map(|_| version)
    }

    /// All versions so far.
    pub async fn read(self, session: &mut Session<'_, '_>) -> Result<List, Failure> {
        self.read_as(session, false).await
    }

    /// For `is_protected`, see [`Session::saw`].
    pub async fn read_as(self, session: &mut Session<'_, '_>, is_protected: bool) -> Result<List, Failure> {
        let view = session.view();
        let parameters = [self as u64];
        let row =
            self.fetch(session, Request::Prepared("SELECT k, items FROM versions WHERE k = $1", &parameters)).await?;
        session.saw(&view, std::slice::from_ref(&row), is_protected)?;
        Ok(row.1)
    }

    /// The versions that a statement may have seen since the read that returned `before`.
    pub async fn since(self, session: &mut Session<'_, '_>, before: &[i64]) -> Result<List, Failure> {
        let newer = self.read(session).await?.into_iter().skip(before.len());
        Ok([before.last().copied().unwrap_or(0)].into_iter().chain(newer).collect())
    }

    async fn fetch(self, session: &mut Session<'_, '_>, request: Request<'_>) -> Result<(u64, List), Failure> {
        let rows = session.send(request).await?.rows;
        let row = rows.first().and_then(|row| parse_row(row)).filter(|(key, _)| rows.len() == 1 && *key == self as u64);
        row.ok_or_else(|| session.violation("wrong-rows", &in_words!("{request} returns {rows:?}")))
    }
}
