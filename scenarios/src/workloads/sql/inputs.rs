//! Tells which scripts take inputs from outside the tables: the time, random numbers, or values of sequences.
//!
//! A call can hide in a default, a view or the body of a function, so this looks at the words of all statements. A word too
//! many, such as a column `age`, does little harm: the nodes get a clock, and the judge tries more databases.

/// Functions and literals that read the clock.
const OF_TIME: &str = "now today tomorrow yesterday age current_date current_time current_timestamp localtime \
    localtimestamp clock_timestamp statement_timestamp transaction_timestamp timetz uuid_generate_v1 uuid_generate_v1mc";

/// Functions and types whose values differ between two correct databases for other reasons.
const OF_CHANCE: &str = "random gen_random_uuid gen_random_bytes uuid_generate_v4 pg_backend_pid \
    nextval identity serial smallserial bigserial serial2 serial4 serial8";

pub(crate) fn reads_clock(statements: &[String]) -> bool {
    mention(statements, OF_TIME)
}

/// Whether two correct databases may answer these statements, or later ones, differently.
pub(super) fn may_vary(statements: &[String]) -> bool {
    reads_clock(statements) || mention(statements, OF_CHANCE)
}

/// Whether a statement has one of these words, which are separated by spaces.
pub(super) fn mention(statements: &[impl AsRef<str>], names: &str) -> bool {
    let names: Vec<&str> = names.split(' ').collect();
    let mut words = statements.iter().flat_map(|sql| sql.as_ref().split(|c: char| !c.is_alphanumeric() && c != '_'));
    // No name is shorter, and most words are.
    words.any(|word| word.len() >= 3 && names.iter().any(|name| name.eq_ignore_ascii_case(word)))
}
