//! Functions that identify the transaction and its snapshot.
//!
//! The engine itself needs no transaction ids, because versions carry the position of their commit. So a transaction gets an id only
//! when it asks for one. A snapshot is a position, and no list of running transactions as in PostgreSQL.

use super::{Scalar, functions};
use crate::error::Error;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "txid_current"[caller]() -> Integer, volatile, takes_transaction_id = caller.inputs()?.transaction_id()?;
    "pg_current_xact_id"[caller]() -> Integer, volatile, takes_transaction_id = caller.inputs()?.transaction_id()?;
    "orrery_snapshot"[caller]() -> Integer, volatile = caller.txn()?.snapshot_position().map(|position| position as i64);
};

/// The error for a function of PostgreSQL that needs its kind of ids or snapshots.
pub(super) fn refusal(name: &str) -> Option<Error> {
    let hint = match name.strip_prefix("txid_").or_else(|| name.strip_prefix("pg_"))? {
        "current_snapshot"
        | "export_snapshot"
        | "snapshot_xip"
        | "snapshot_xmax"
        | "snapshot_xmin"
        | "visible_in_snapshot" => "orrery_snapshot() returns a position, which AS OF SYSTEM TIME takes",
        "current_if_assigned" | "current_xact_id_if_assigned" => "a write assigns no id; call pg_current_xact_id()",
        "status" | "xact_status" | "xact_commit_timestamp" | "xact_commit_timestamp_origin" | "last_committed_xact" => {
            "outcomes are not kept by id; orrery_last_commit() returns the position of the session's last commit"
        }
        _ => return None,
    };
    Some(Error::unsupported(format!("the function {name}")).with_hint(hint))
}
