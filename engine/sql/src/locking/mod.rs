//! How statements get their locks.
//!
//! A statement runs first, without waiting, and [claims](engine_mvcc::Claims) locks. Its session then acquires all of them
//! with one request ([`Locker`]). If nothing has changed meanwhile, the result stands. Otherwise the statement runs again at a
//! new snapshot, or fails if its transaction has only one. So a statement stays a pure function that can run anywhere, and
//! a cluster needs one round trip for any number of rows.
//!
//! NOWAIT, SKIP LOCKED and `pg_try_advisory_lock` assume that their locks are free. If one is not, the statement runs again
//! and knows that. A lock on a range does not tell which of its rows the holder needs, so SKIP LOCKED fails at such a row.

pub(crate) mod describe;
mod locker;
pub(crate) mod observer;
mod writers;

pub use self::describe::targets;
pub use crate::error::locks_first;
use std::cell::RefMut;

pub use locker::{Locker, Next, lost};
pub(crate) use writers::{Writers, unclaimed};

use crate::catalog::{Caller, Catalog, object_key};
use crate::error::{Error, Failure, SqlState};
use crate::schema::keys::RowKey;
use crate::schema::{Privilege, Table};
use crate::settings::Variables;
use crate::syntax::ast::{LockTables, Wait};
use engine_mvcc::locks::{Lock, Mode};
use engine_mvcc::{Claims, Isolation, Obstacle, Read, Transaction, space};

/// The claims, for a statement that cannot do without them.
pub(crate) fn claims(txn: &dyn Transaction) -> Result<RefMut<'_, Claims>, Error> {
    let mut claims = txn.claims().ok_or_else(locks_first)?;
    claims.attempt.is_explicit = true;
    Ok(claims)
}

/// Stops the statement until the session has fetched the content of the lock table, for [`Catalog::locks`].
pub(super) fn need_listing(txn: &dyn Transaction) -> Result<(), Error> {
    let attempt = &mut claims(txn)?.attempt;
    attempt.wants_listing = attempt.known.listing.is_none();
    if attempt.wants_listing { Err(locks_first()) } else { Ok(()) }
}

/// Claims a table, if the transaction takes implicit locks.
pub(crate) fn claim_table(txn: &dyn Transaction, table: &Table, mode: Mode) {
    if let Some(mut claims) = txn.claims().filter(|claims| claims.implicit) {
        writers::claim(&mut claims, table, mode);
    }
}

/// Claims the parent table of a foreign key. Returns false if the transaction takes no implicit locks.
pub(crate) fn claim_referenced(txn: &dyn Transaction, table: &Table) -> bool {
    let claims = txn.claims().filter(|claims| claims.implicit);
    claims.map(|mut claims| claims.claim(&object_key(&table.name), Mode::RowShare)).is_some()
}

/// Claims a row that the statement may not write in the end, if the transaction takes implicit locks.
pub(crate) fn claim_row(txn: &dyn Transaction, row_key: &[u8], mode: Mode) {
    if let Some(mut claims) = txn.claims().filter(|claims| claims.implicit) {
        claims.claim(row_key, mode);
    }
}

/// Notes that a trigger has skipped a [claimed](claim_row) row. No write makes the commit validate it, so a read has to.
pub(crate) fn skip_row(txn: &dyn Transaction, row_key: &[u8]) -> Result<(), Failure> {
    txn.read(row_key, Read::Constraint)?;
    if let Some(mut claims) = txn.claims().filter(|claims| claims.implicit) {
        claims.attempt.skipped.push(row_key.into());
    }
    Ok(())
}

/// Claims what a change needs that only moves a table to another prefix, if the transaction takes implicit locks.
pub(crate) fn claim_placement(txn: &dyn Transaction, table: &Table) {
    if let Some(mut claims) = txn.claims().filter(|claims| claims.implicit) {
        claims.claim(&space::placed(&object_key(&table.name)), Mode::Exclusive);
    }
}

/// Claims what each other change of a definition has to, if the transaction takes implicit locks.
pub(crate) fn claim_schema(txn: &dyn Transaction) {
    if let Some(mut claims) = txn.claims().filter(|claims| claims.implicit) {
        claims.claim(&[space::SCHEMA], Mode::AccessExclusive);
    }
}

/// Lets a statement under READ COMMITTED wait for a transaction that removes a key, without keeping a lock. Returns false
/// if the key needs a validated read instead.
pub(crate) fn await_removal(txn: &dyn Transaction, key: &[u8]) -> bool {
    let claims = txn.claims().filter(|claims| claims.implicit && txn.modes().0 == Isolation::ReadCommitted);
    claims.map(|mut claims| claims.attempt.momentary.push(Lock::new(key, Mode::FOR_KEY_SHARE))).is_some()
}

/// Claims the intention to lock rows of a table.
pub(crate) fn intend_to_lock(txn: &dyn Transaction, table: &Table, caller: Caller<'_>) -> Result<(), Error> {
    let mut claims = claims(txn)?;
    if caller.is_read_only_in(table.schema_name())? {
        return Err(Error::new(SqlState::READ_ONLY_TRANSACTION, "cannot lock rows in a read-only transaction"));
    }
    claims.implicit = true;
    claims.claim(&object_key(&table.name), Mode::RowShare);
    Ok(())
}

/// Claims a row. Returns false if the statement skips it.
pub(crate) fn lock_row(
    txn: &dyn Transaction,
    table: &Table,
    key: &RowKey,
    mode: Mode,
    wait: Wait,
    caller: Caller<'_>,
) -> Result<bool, Failure> {
    let (row_key, key) = (key, table.row_key(key));
    // As in PostgreSQL: another part of the statement has replaced this version of the row, so it cannot be locked any more.
    if txn.first_hidden_write(&key)?.is_some() {
        return Ok(false);
    }
    let mut claims = claims(txn)?;
    let before = claims.mark().locks;
    match wait {
        Wait::Block => claims.claim(&key, mode),
        _ if claims.try_claim(&key, mode) => {}
        Wait::Skip if claims.obstacle(&key, mode) == Obstacle::Key => return Ok(false),
        Wait::Skip | Wait::Fail => {
            let obstacle = claims.obstacle(&key, mode);
            // Reads of the catalog make claims too.
            drop(claims);
            let row = describe::row(table, &key, &caller.catalog()?)?;
            return Err(match obstacle {
                Obstacle::Key => not_available(&row),
                Obstacle::Range => within_range(&row),
            }
            .into());
        }
    }
    if mode == Mode::FOR_KEY_SHARE && claims.mark().locks == before {
        claims.attempt.relocked.insert(Lock::new(&key[..], mode));
    }
    claims.validate(&key, mode);
    drop(claims);
    if mode == Mode::FOR_KEY_SHARE && txn.modes().0 != Isolation::ReadCommitted {
        protect_unique_keys(txn, table, row_key)?;
    }
    Ok(true)
}

/// FOR KEY SHARE tolerates a version of the row that is newer than the snapshot, but only with the same unique keys. A changed key has
/// another index entry, so a validated read of each entry notices it.
fn protect_unique_keys(txn: &dyn Transaction, table: &Table, key: &RowKey) -> Result<(), Failure> {
    let mut indexes = table.referable_indexes().peekable();
    if indexes.peek().is_none() {
        return Ok(());
    }
    let Some(bytes) = txn.read(&table.row_key(key), Read::Data)? else { return Ok(()) };
    let row = table.decode_row(&bytes)?;
    for index in indexes {
        txn.read(&table.index_entry(index, &row, key).0, Read::Constraint)?;
    }
    Ok(())
}

/// LOCK TABLE.
pub(crate) fn lock_tables(
    statement: &LockTables,
    txn: &dyn Transaction,
    variables: Option<&Variables>,
    is_in_routine: bool,
) -> Result<(), Failure> {
    if claims(txn)?.attempt.known.is_alone && !is_in_routine {
        let error = Error::new(SqlState::NO_ACTIVE_TRANSACTION, "LOCK TABLE needs a transaction");
        return Err(error.with_hint("write BEGIN first, because the lock ends with the transaction").into());
    }
    claims(txn)?.implicit = true;
    for name in &statement.tables {
        let catalog = Catalog::of_session(txn, variables);
        let table = catalog.must_table(name)?;
        catalog.require(
            if statement.mode == Mode::AccessShare { Privilege::Select } else { Privilege::Update },
            table.id,
            table.qualified_name(),
        )?;
        let key = object_key(&table.name);
        // The writers beside the build of an index have the table only in ROW SHARE mode.
        let misses_writers = matches!(statement.mode, Mode::Share | Mode::ShareRowExclusive);
        let group = misses_writers.then(|| Writers::BesideBuild.lock(&table));
        let mut keys = std::iter::once(&key).chain(&group);
        let mut claims = claims(txn)?;
        if statement.waits {
            keys.for_each(|key| claims.claim(key, statement.mode));
        } else if !(claims.try_claim(&key, Mode::AccessShare) && keys.all(|key| claims.try_claim(key, statement.mode)))
        {
            return Err(not_available(&format!("table {:?}", name.name)).into());
        }
    }
    Ok(())
}

fn within_range(row: &str) -> Error {
    let message =
        format!("cannot tell whether {row} is free: another transaction has locked a range of rows around it");
    Error::new(SqlState::LOCK_NOT_AVAILABLE, message).with_hint(
        "try again; ranges are locked by transactions with very many rows, and for foreign keys without an index",
    )
}

fn not_available(what: &str) -> Error {
    let message = format!("could not obtain a lock on {what}: another transaction has it");
    Error::new(SqlState::LOCK_NOT_AVAILABLE, message).with_hint("try again, or wait for it without NOWAIT")
}
