//! Finds the place of a mistake within a user's SQL.

use engine::sql;
use sim_core::file::Flaw;

/// An error of the statement `sql`, which begins at the byte `at`.
pub(crate) fn flaw_of_sql(at: usize, sql: &str, error: &sql::Error) -> Flaw {
    let within = error.position.map_or_else(|| first_word(sql), |position| offset_of(sql, position));
    let detail = error.field(sql::Field::Context).or(error.field(sql::Field::Detail));
    let detail = detail.map_or(String::new(), |detail| format!(" ({detail})"));
    let otherwise = || {
        "correct the statement, or add --on postgres if it is SQL that Orrery lacks (docs/database/limits.md)"
            .to_owned()
    };
    let message = format!("error {}: {}{detail}", error.state.code(), error.message);
    Flaw::new(at + within, message, error.hint.clone().unwrap_or_else(otherwise))
}

/// The offset of the first line that is neither empty nor a comment.
pub(crate) fn first_word(sql: &str) -> usize {
    let mut rest = sql.trim_start();
    while rest.starts_with("--") {
        rest = rest.split_once('\n').map_or("", |(_, rest)| rest).trim_start();
    }
    sql.len() - rest.len()
}

/// The offset of a line and a column, which both count from 1.
fn offset_of(text: &str, (line, column): (u64, u64)) -> usize {
    let start: usize = text.split_inclusive('\n').take(line.saturating_sub(1) as usize).map(str::len).sum();
    start + text[start..].chars().take(column.saturating_sub(1) as usize).map(char::len_utf8).sum::<usize>()
}
