//! The ids of transactions and snapshots.
//!
//! A transaction keeps its id, and no other one gets it, whatever becomes of its node. A snapshot includes each position that any
//! client has seen before, and stays unless the level is READ COMMITTED.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::Failure;
use crate::mixed::session::Session;
use crate::mixed::work::{Choices, Level};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    Transaction { calls: u8 },
    Snapshot,
}

/// What all clients were told.
#[derive(Default)]
pub struct Seen {
    ids: RefCell<BTreeSet<u64>>,
    latest_snapshot: Cell<u64>,
}

/// What one transaction was told. ROLLBACK TO does not undo it.
#[derive(Default)]
pub struct Ids {
    transaction: Option<u64>,
    snapshot: Option<u64>,
}

impl Ingredient for Action {
    type Generator = ();

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        if choices.percent(35) { Self::Snapshot } else { Self::Transaction { calls: choices.choose(&[0, 0, 1, 40]) } }
    }

    fn audit() -> Vec<Self> {
        vec![Self::Transaction { calls: 0 }, Self::Snapshot]
    }

    fn place(&self) -> Place {
        Place::Anywhere
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        let Self::Transaction { calls } = *self else { return check_snapshot(session).await };
        let id = match calls {
            0 => number(session, "SELECT txid_current()").await?,
            _ => number(session, &format!("SELECT pg_current_xact_id() FROM generate_series(1, {calls})")).await?,
        };
        if let Some(earlier) = session.ids().and_then(|ids| ids.transaction.replace(id)) {
            return session.require(id == earlier, "changed", || format!("transaction {earlier} now has the id {id}"));
        }
        let is_new = session.mix.ingredients.ids.ids.borrow_mut().insert(id);
        session.require(is_new, "duplicate", || format!("a second transaction has the id {id}"))
    }
}

async fn check_snapshot(session: &mut Session<'_, '_>) -> Result<(), Failure> {
    let latest = &session.mix.ingredients.ids.latest_snapshot;
    let least = latest.get();
    let found = number(session, "SELECT orrery_snapshot()").await?;
    latest.set(latest.get().max(found));
    if matches!(session.level(), Some(Level::RepeatableRead | Level::Serializable)) {
        let Some(earlier) = session.ids().and_then(|ids| ids.snapshot.replace(found)) else { return Ok(()) };
        return session.require(found == earlier, "moved", || format!("the snapshot {earlier} has become {found}"));
    }
    session.require(found >= least, "stale", || format!("the snapshot is {found}, after {least} was seen"))
}

/// The number that all rows of a query must have.
async fn number(session: &mut Session<'_, '_>, sql: &str) -> Result<u64, Failure> {
    let mut values = session.query(sql).await?;
    values.dedup();
    values.join(" ").parse().map_err(|_| session.violation("changed", &format!("{sql} returns {values:?}")))
}
