//! Finds mistakes in scripts before they run: variables that nothing sets, and SQL that does not parse.

use std::collections::BTreeSet;

use engine::sql::client::{begins_with, statements};
use engine::sql::{Category, SqlState, parse, parse_all};

use super::sql::{is_code, references, substitute};
use super::{Command, Script, Value, Variables, is_name};
use crate::file::places::flaw_of_sql;
use sim_core::file::Flaw;

/// Statements that a session handles before the parser of SQL sees them.
const OF_SESSIONS: [&str; 9] =
    ["COPY", "PREPARE", "EXECUTE", "DEALLOCATE", "DECLARE", "FETCH", "MOVE", "CLOSE", "DISCARD"];

/// Checks one of `all` scripts. A client keeps its variables, so any script may set those of another. `given` are there from
/// the start.
pub(crate) fn check_variables(script: &Script, all: &[Script], given: &Variables) -> Result<(), Flaw> {
    let (known, is_complete) = names(all, given);
    let check_name = |name: &str, at| {
        if known.contains(name) || !is_complete {
            return Ok(());
        }
        Err(Flaw::unknown(at, "variable", name, known.iter().map(String::as_str)))
    };
    for (command, bytes) in &script.commands {
        match command {
            Command::Sql(sql, _) => {
                // The colon of a slice like `a[1:n]` begins no variable.
                let is_slice =
                    |at: usize| sql[..at].ends_with(|c: char| is_name(c) || c == ')') && sql[..at].contains('[');
                for used in references(sql).filter(|it| is_code(sql, it.bytes.start) && !is_slice(it.bytes.start)) {
                    check_name(used.name, bytes.start + used.bytes.start)?;
                }
            }
            Command::Set(_, it) | Command::Sleep(it, _) | Command::Unless(it, _) | Command::Assert(it) => {
                let mut used = Vec::new();
                it.visit_variables(&mut |name, at| used.push((name, at)));
                used.into_iter().try_for_each(|(name, at)| check_name(name, at))?;
            }
            Command::Jump(_) | Command::Branch | Command::Rare => {}
        }
    }
    Ok(())
}

/// Checks that Orrery can parse the statements.
pub(crate) fn check_sql(script: &Script, given: &Variables) -> Result<(), Flaw> {
    script.commands.iter().try_for_each(|(command, bytes)| match command {
        Command::Sql(sql, _) => check_syntax(sql, bytes.start, given),
        _ => Ok(()),
    })
}

/// The names that can be variables, and whether these are all. Any word of a query with `\gset` may be one of its columns.
fn names(all: &[Script], given: &Variables) -> (BTreeSet<String>, bool) {
    let (mut known, mut is_complete): (BTreeSet<String>, _) = (given.keys().cloned().collect(), true);
    for (command, _) in all.iter().flat_map(|script| &script.commands) {
        match command {
            Command::Set(name, _) => _ = known.insert(name.clone()),
            Command::Sql(sql, Some(capture)) => {
                let words = sql.split(|c| !is_name(c) && c != ':').filter(|word| !word.starts_with(':'));
                let words = words.flat_map(|word| word.split(':')).filter(|word| !word.is_empty());
                let words = words.flat_map(|word| [word.to_owned(), word.to_lowercase()]);
                known.extend(words.map(|word| format!("{}{word}", capture.prefix)));
                let has_star =
                    |before: &str| ["select", "returning", ",", "."].iter().any(|word| before.ends_with(word));
                let lower = sql.to_lowercase();
                is_complete &= !lower.match_indices('*').any(|(at, _)| has_star(lower[..at].trim_end()))
                    && !["EXECUTE", "FETCH", "TABLE", "CALL", "VALUES"].iter().any(|word| begins_with(sql, word));
            }
            _ => {}
        }
    }
    (known, is_complete)
}

/// A variable usually stands for a value, but it can be a name too. The statement is wrong if it parses with neither.
fn check_syntax(sql: &str, at: usize, given: &Variables) -> Result<(), Flaw> {
    // A text can be any part of a statement, so only the run can tell.
    if references(sql).any(|used| matches!(given.get(used.name).map(Value::typed), Some(Value::Text(_)))) {
        return Ok(());
    }
    let parse_with = |letter: &str| {
        let sql = with_stand_ins(sql, letter);
        let mut end = 0;
        for statement in statements(&sql) {
            let start = end + sql[end..].find(statement).expect("a statement is a part of its text");
            end = start + statement.len();
            match parse(statement) {
                Err(error)
                    if error.state == SqlState::SYNTAX_ERROR
                        && !OF_SESSIONS.iter().any(|it| begins_with(statement, it)) =>
                {
                    return Err(flaw_of_sql(at + start, statement, &error));
                }
                // Other errors can be those of the stand-ins.
                _ => {}
            }
        }
        Ok(())
    };
    parse_with("1").or_else(|flaw| parse_with("x").map_err(|_| flaw))
}

/// The stand-ins are as long as the references, so that an error has the right column.
fn with_stand_ins(sql: &str, letter: &str) -> String {
    let stand_in = |name: &str| (name.to_owned(), Value::Text(letter.repeat(name.len() + 1)));
    substitute(sql, &references(sql).map(|used| stand_in(used.name)).collect())
}

/// The first words of the statements that change rows, and of their tags.
pub(crate) const WRITES: [&str; 4] = ["INSERT", "UPDATE", "DELETE", "MERGE"];

/// Whether a text is meant to change rows. A query can still write through a function.
pub fn is_write(sql: &str) -> bool {
    match ["1", "x"].into_iter().find_map(|letter| parse_all(&with_stand_ins(sql, letter)).ok()) {
        Some(parsed) => parsed.iter().any(|statement| statement.category() == Category::Write),
        // PostgreSQL knows more than this parser.
        None => statements(sql).into_iter().any(|statement| WRITES.iter().any(|verb| begins_with(statement, verb))),
    }
}
