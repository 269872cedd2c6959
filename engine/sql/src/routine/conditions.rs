//! The names of errors in RAISE and EXCEPTION, and which errors a handler catches.

use crate::error::{Error, SqlState};

/// The session handles these states itself, and runs the statement again.
const OF_SESSION: [SqlState; 2] = [SqlState::LOCKS_FIRST, SqlState::SEQUENCE_FIRST];
/// A statement cannot go on after these.
const FINAL: [SqlState; 3] = [SqlState::QUERY_CANCELED, SqlState::SNAPSHOT_TOO_OLD, SqlState::DISK_FULL];

/// The state for a name or a code.
pub(super) fn state(name: &str) -> Result<SqlState, Error> {
    let state = SqlState::from_condition(name).or_else(|| SqlState::from_code(name));
    state.filter(|state| !OF_SESSION.contains(state)).ok_or_else(|| {
        Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no condition {name:?}"))
            .with_hint("write its code, as in SQLSTATE '22012'")
    })
}

/// Whether a handler for `condition` catches a state. `None` is OTHERS, and a code that ends in 000 is a class.
pub(super) fn catches(condition: Option<SqlState>, state: SqlState) -> bool {
    match condition.as_ref().map(SqlState::code) {
        _ if OF_SESSION.contains(&state) || FINAL.contains(&state) => false,
        None => state != SqlState::ASSERT_FAILURE,
        Some(code) => state.code().starts_with(code.strip_suffix("000").unwrap_or(code)),
    }
}
