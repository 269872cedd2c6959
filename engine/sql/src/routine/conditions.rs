//! Which errors a handler catches.

use crate::error::SqlState;

/// A statement cannot go on after these.
const FINAL: [SqlState; 4] =
    [SqlState::QUERY_CANCELED, SqlState::SNAPSHOT_TOO_OLD, SqlState::DISK_FULL, SqlState::IO_ERROR];

/// Whether a handler for `condition` catches a state. `None` is OTHERS, and a code that ends in 000 is a class.
pub(super) fn catches(condition: Option<SqlState>, state: SqlState) -> bool {
    match condition.as_ref().map(SqlState::code) {
        _ if state.is_of_session() || FINAL.contains(&state) => false,
        None => state != SqlState::ASSERT_FAILURE,
        Some(code) => state.code().starts_with(code.strip_suffix("000").unwrap_or(code)),
    }
}
