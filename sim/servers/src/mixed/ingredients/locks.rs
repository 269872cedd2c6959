//! Explicit locks on rows, tables and numbers, and clients that cancel or end each other.
//!
//! What a transaction has read under a lock must be unchanged when it commits. After the faults, no lock may be left.

use std::cell::Cell;

use engine::sql::SqlState;
use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::lists::{Read, Rows, Table};
use crate::mixed::session::Session;
use crate::mixed::versions::Subject;
use crate::mixed::work::{Choices, Level};
use crate::mixed::{Cause, Failure, Mix};

const ROW_LOCKS: [&str; 4] = [" FOR UPDATE", " FOR SHARE", " FOR NO KEY UPDATE", " FOR UPDATE NOWAIT"];

/// Each keeps writers out.
const TABLE_LOCKS: [&str; 4] = ["SHARE", "SHARE ROW EXCLUSIVE", "EXCLUSIVE", "ACCESS EXCLUSIVE"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    /// `mode` counts through [`ROW_LOCKS`].
    Rows {
        rows: Rows,
        mode: u8,
    },
    SkipLocked(Table),
    /// `mode` counts through [`TABLE_LOCKS`].
    Table {
        rows: Rows,
        mode: u8,
    },
    /// Reads a list that is only written under an exclusive advisory lock.
    Advisory {
        is_shared: bool,
    },
    /// Takes an advisory lock for the rest of the session.
    Keep,
    /// Takes an exclusive advisory lock beyond the transaction if it is free. A session that has it checks it, and may release it.
    Own {
        releases: bool,
    },
    /// Cancels the statements of the other clients of the node.
    Cancel,
    Terminate {
        client: u8,
    },
    TakeAll,
}

/// A session has got the lock of [`Action::Own`] at this time, in nanoseconds.
#[derive(Clone, Copy)]
pub struct Ownership(u64);

/// When the latest session that has got that lock began to ask for it.
pub type LastOwnership = Cell<u64>;

impl Ingredient for Action {
    type Generator = ();

    fn setup(_: &Mix<'_>) -> Vec<String> {
        vec![Subject::AdvisoryLock.setup()]
    }

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        match choices.below(25) {
            0..8 => Self::Rows { rows: Rows::draw(choices), mode: choices.below(4) },
            8 => Self::SkipLocked(choices.choose(&Table::ALL)),
            9..11 => Self::Table { rows: Rows::draw(choices), mode: choices.below(4) },
            11..16 => Self::Advisory { is_shared: choices.percent(30) },
            16 => Self::Keep,
            17..19 => Self::Cancel,
            19..24 => Self::Own { releases: choices.percent(20) },
            _ => Self::Terminate { client: choices.below(60) },
        }
    }

    fn audit() -> Vec<Self> {
        vec![Self::TakeAll]
    }

    fn place(&self) -> Place {
        match self {
            Self::Own { .. } => Place::Outside,
            Self::Keep | Self::Cancel | Self::Terminate { .. } => Place::Anywhere,
            _ => Place::Inside,
        }
    }

    fn errors(&self) -> &'static [SqlState] {
        if matches!(self, Self::Rows { .. } | Self::SkipLocked(_)) { &[SqlState::LOCK_NOT_AVAILABLE] } else { &[] }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        // A writer without locks waits for nobody.
        let is_respected = !session.mix.work.has_lockless_clients;
        // At the other levels, the snapshot can be older than a lock on a table or a number.
        let is_fresh = session.level() == Some(Level::ReadCommitted);
        match *self {
            Self::Rows { rows, mode } => {
                let view = session.view();
                let lists = Read::by_key(rows).fetch(session, ROW_LOCKS[usize::from(mode) % ROW_LOCKS.len()]).await?;
                session.saw(&view, &lists, is_respected)?;
            }
            Self::SkipLocked(table) => {
                let view = session.view();
                let result = Read::by_key(table.whole()).send(session, " LIMIT 2 FOR UPDATE SKIP LOCKED").await?;
                let lists = table.parse(session, &result)?;
                let is_limited = lists.len() <= 2 && lists.is_sorted_by(|one, next| one.0 < next.0);
                session.require(is_limited, "wrong-rows", || format!("SKIP LOCKED with LIMIT 2 returns {lists:?}"))?;
                session.saw(&view, &lists, is_respected)?;
            }
            Self::Table { rows, mode } => {
                let mode = TABLE_LOCKS[usize::from(mode) % TABLE_LOCKS.len()];
                session.query(&format!("LOCK TABLE {} IN {mode} MODE", rows.table.name())).await?;
                let view = session.view();
                let lists = Read::by_key(rows).fetch(session, "").await?;
                session.saw(&view, &lists, is_respected && is_fresh)?;
            }
            Self::Advisory { is_shared } => {
                let suffix = if is_shared { "_shared" } else { "" };
                session.query(&format!("SELECT pg_advisory_xact_lock{suffix}(1)")).await?;
                Subject::AdvisoryLock.read_as(session, is_fresh).await?;
                if !is_shared {
                    Subject::AdvisoryLock.renew(session).await?;
                }
            }
            Self::Keep => _ = session.query("SELECT pg_advisory_lock_shared(2)").await?,
            // After a failure, nobody knows whether the session has the lock.
            Self::Own { releases } => own(session, releases).await.inspect_err(|_| session.disconnect())?,
            Self::Cancel => {
                let sql = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid()";
                session.act_as(&[Cause::Cancellation], async |session| session.query(sql).await).await?;
            }
            Self::Terminate { client } => {
                let victim = 1 + client % session.mix.shape.clients;
                session.expect_end_of(victim);
                let sql = format!(
                    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'c{victim}'"
                );
                session.act_as(&[Cause::Termination], async |session| session.query(&sql).await).await?;
            }
            Self::TakeAll => {
                session.query("LOCK TABLE lists, moving, versions").await?;
                session.query("SELECT pg_advisory_xact_lock(n) FROM generate_series(1, 4) n").await?;
            }
        }
        Ok(())
    }
}

/// A session that loses its lock must be closed, at the latest when it next talks to the leader's table of locks.
async fn own(session: &mut Session<'_, '_>, releases: bool) -> Result<(), Failure> {
    let last = &session.mix.ingredients.last_ownership;
    let Some(Ownership(since_ns)) = session.ingredients.ownership else {
        let begun_ns = session.mix.database.now_ns();
        // A deposed leader can grant a lock, but cannot read.
        Subject::AdvisoryLock.read(session).await?;
        if session.query("SELECT pg_try_advisory_lock(3)").await? == ["t"] {
            session.ingredients.ownership = Some(Ownership(session.mix.database.now_ns()));
            last.update(|last_ns| last_ns.max(begun_ns));
        }
        return Ok(());
    };
    let is_alone = last.get() <= since_ns;
    Subject::AdvisoryLock.read(session).await?;
    session.query("SELECT pg_advisory_xact_lock_shared(4)").await?;
    session
        .require(is_alone, "two-owners", || "it goes on, though another session has got its advisory lock".into())?;
    if releases {
        session.ingredients.ownership = None;
        let had_it = session.query("SELECT pg_advisory_unlock(3)").await? == ["t"];
        session.require(had_it, "lost-lock", || "it goes on, though it has lost its advisory lock".into())?;
    }
    Ok(())
}
