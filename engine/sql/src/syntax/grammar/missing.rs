//! Refuses the commands that PostgreSQL 15 has and Orrery lacks, each by its name.
//!
//! The table is read only after a statement has failed to parse. So `CREATE USER mapping` still creates a role, and valid
//! statements pay nothing. `server/tests/commands.txt` has an example of each command.

use crate::error::Error;
use crate::syntax::Parser;

/// By their first words. The server runs COPY, cursors and PREPARE itself, so only the embedded database lacks them.
const COMMANDS: [&str; 23] = [
    "ALTER DEFAULT PRIVILEGES",
    "ALTER INDEX ALL IN TABLESPACE",
    "ALTER MATERIALIZED VIEW ALL IN TABLESPACE",
    "ALTER TABLE ALL IN TABLESPACE",
    "CLOSE",
    "DEALLOCATE",
    "DECLARE",
    "DISCARD ALL",
    "DISCARD PLANS",
    "DISCARD SEQUENCES",
    "DROP OWNED",
    "EXECUTE",
    "FETCH",
    "IMPORT FOREIGN SCHEMA",
    "LOAD",
    "MOVE",
    "PREPARE TRANSACTION",
    "PREPARE",
    "REASSIGN OWNED",
    "RESET TRANSACTION ISOLATION LEVEL",
    "SECURITY LABEL",
    "SET CATALOG",
    "SET XML OPTION",
];

/// Commands of `SQLite` and `MySQL`.
const OF_OTHERS: [&str; 6] = ["ATTACH", "DESC", "DESCRIBE", "KILL", "PRAGMA", "USE"];

/// The kinds of objects that can follow CREATE, ALTER or DROP. A longer name stands before its own beginning.
const OBJECTS: [&str; 27] = [
    "ACCESS METHOD",
    "AGGREGATE",
    "CAST",
    "COLLATION",
    "CONVERSION",
    "DATABASE",
    "EVENT TRIGGER",
    "FOREIGN DATA WRAPPER",
    "FOREIGN TABLE",
    "LANGUAGE",
    "LARGE OBJECT",
    "OPERATOR CLASS",
    "OPERATOR FAMILY",
    "OPERATOR",
    "PUBLICATION",
    "RECURSIVE VIEW",
    "RULE",
    "SERVER",
    "STATISTICS",
    "SUBSCRIPTION",
    "TABLESPACE",
    "TEXT SEARCH CONFIGURATION",
    "TEXT SEARCH DICTIONARY",
    "TEXT SEARCH PARSER",
    "TEXT SEARCH TEMPLATE",
    "TRANSFORM",
    "USER MAPPING",
];

/// Words that can stand before the kind of an object, as in `CREATE TRUSTED LANGUAGE`.
const ADJECTIVES: [&str; 6] = ["OR REPLACE", "DEFAULT", "TRUSTED", "PROCEDURAL", "TEMP", "TEMPORARY"];

/// The error for the statement that comes next, if it is a command that is missing.
#[cold]
pub(in crate::syntax) fn command(parser: &mut Parser<'_>) -> Option<Error> {
    let position = parser.peek().position();
    if let Some(command) = parser.eat_any(&COMMANDS).or_else(|| parser.eat_any(&OF_OTHERS)) {
        return Some(Error::unsupported(command).at(position));
    }
    let verb = parser.eat_any(&["CREATE", "ALTER", "DROP"])?;
    while parser.eat_any(&ADJECTIVES).is_some() {}
    Some(Error::unsupported(format!("{verb} {}", parser.eat_any(&OBJECTS)?)).at(position))
}

/// The kind of object that comes next, if it is missing.
pub(super) fn object(parser: &Parser<'_>) -> Option<&'static str> {
    OBJECTS.into_iter().find(|words| parser.at(words))
}
