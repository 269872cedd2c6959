//! The SQL of a script: where a statement ends, and where its variables are.

use std::ops::Range;

use engine::sql::client::Scanner;

use super::expression::is_name;
use super::value::{Value, Variables};

/// A variable in SQL: `:name`, or `:'name'` for its value as a string.
pub(super) struct Reference<'a> {
    pub name: &'a str,
    pub bytes: Range<usize>,
    pub is_quoted: bool,
}

pub(super) fn references(sql: &str) -> impl Iterator<Item = Reference<'_>> {
    sql.match_indices(':').filter(|(at, _)| !sql[..*at].ends_with(':')).filter_map(|(at, _)| {
        let is_quoted = sql[at + 1..].starts_with('\'');
        let rest = &sql[at + 1 + usize::from(is_quoted)..];
        let (name, after) = rest.split_at(rest.find(|c| !is_name(c)).unwrap_or(rest.len()));
        let is_whole = name.starts_with(|c: char| !c.is_ascii_digit()) && (!is_quoted || after.starts_with('\''));
        is_whole.then(|| Reference { name, bytes: at..at + 1 + name.len() + 2 * usize::from(is_quoted), is_quoted })
    })
}

/// Puts the values of variables in. As in pgbench, that happens within strings too, and other names stay as they are.
pub(crate) fn substitute(sql: &str, variables: &Variables) -> String {
    let (mut text, mut from) = (String::new(), 0);
    for Reference { name, bytes, is_quoted } in references(sql) {
        let Some(value) = variables.get(name) else { continue };
        let mut value = match value {
            value if is_quoted && *value != Value::Null => format!("'{}'", value.to_string().replace('\'', "''")),
            value => value.to_string(),
        };
        // Two minus signs would begin a comment.
        if value.starts_with('-') && sql[..bytes.start].ends_with('-') && is_code(sql, bytes.start) {
            value.insert(0, ' ');
        }
        text.extend([&sql[from..bytes.start], &value]);
        from = bytes.end;
    }
    text + &sql[from..]
}

/// Whether a byte is outside of strings, quoted names and comments.
pub(super) fn is_code(sql: &str, at: usize) -> bool {
    // A semicolon at this place would end a statement, once all parentheses are closed.
    let before = sql[..at].replace([';', '('], " ");
    Scanner::default().end((before + ";").as_bytes()).is_some()
}

/// Finds the end of the statement at the beginning of `text`: a semicolon, a command, or the end of the script. Returns the
/// statement, which has the same offsets as in the text. `\;` joins statements, and becomes a plain semicolon.
pub(super) fn take_statement(text: &str) -> String {
    let mut sql = String::new();
    loop {
        let rest = &text[sql.len()..];
        let end = Scanner::default().end(rest.as_bytes()).unwrap_or(rest.len());
        let command = rest[..end].match_indices('\\').map(|(at, _)| at).find(|&at| is_code(rest, at));
        sql.push_str(&rest[..command.unwrap_or(end)]);
        if !command.is_some_and(|at| rest[at..].starts_with("\\;")) {
            return sql;
        }
        sql.push_str(" ;");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_put_in_as_pgbench_does() {
        let variables = [("a".to_owned(), Value::Int(-1)), ("t".to_owned(), Value::Text("it's".into()))].into();
        assert_eq!(
            substitute(":a::a, ':a:', :ab, :'t', 2-:a, '-:a'", &variables),
            "-1::a, '-1:', :ab, 'it''s', 2- -1, '--1'"
        );
    }

    #[test]
    fn a_statement_ends_at_a_semicolon_or_a_command() {
        for (text, wanted) in [
            ("a; b", "a;"),
            ("a '\\;' (1) \\gset\n b;", "a '\\;' (1) "),
            ("a \\; b; c", "a  ; b;"),
            ("a -- \\no\n$$\\;$$", "a -- \\no\n$$\\;$$"),
        ] {
            assert_eq!(take_statement(text), wanted);
        }
    }
}
