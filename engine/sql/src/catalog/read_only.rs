//! What a read-only transaction may change: as in PostgreSQL, the rows of its session's temporary tables, and its temporary sequences.

use super::Catalog;
use crate::settings::Variables;
use engine_mvcc::Transaction;

/// Whether the transaction is too read-only to change the content of an object in this schema.
#[inline]
pub(crate) fn is_read_only_in(schema: &str, txn: &dyn Transaction, variables: Option<&Variables>) -> bool {
    let is_own = || Catalog::of_session(txn, variables).temporary().is_some_and(|own| own == schema);
    txn.modes().1 && (txn.present().is_some() || !is_own())
}
