//! Reads the statements of an application from the JSON log of `orrery serve`.
//!
//! It keeps the definitions of tables and indexes, and one query of each *shape*: `… WHERE id = 1` and `… WHERE id = 2` have the same.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use serde_json::Value;

#[derive(Debug, PartialEq)]
pub enum Logged {
    Definition(String),
    /// A SELECT, UPDATE or DELETE.
    Query(String),
}

pub fn statements(log: &str) -> Result<Vec<Logged>> {
    let (mut statements, mut shapes) = (Vec::new(), BTreeSet::new());
    for (number, line) in (1..).zip(log.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let entry: Value = serde_json::from_str(line)
            .with_context(|| format!("line {number} is not JSON; start the server with --log-format json"))?;
        let Some(sql) = entry["statement"].as_str().filter(|_| entry["message"] == "slow statement") else { continue };
        let start: Vec<String> = words(sql).take(2).collect();
        let [verb, object] = &start[..] else { continue };
        match (verb.as_str(), object.as_str()) {
            ("create" | "alter" | "drop", "table" | "index" | "unique" | "type" | "sequence") => {
                statements.push(Logged::Definition(replacing(sql)));
            }
            ("select" | "with" | "update" | "delete", _) if shapes.insert(shape(sql)) => {
                statements.push(Logged::Query(sql.to_owned()));
            }
            _ => {}
        }
    }
    Ok(statements)
}

/// Lets CREATE TABLE replace a table with its name, whose own creation the application must have rolled back.
fn replacing(definition: &str) -> String {
    let head = definition.split('(').next().unwrap_or_default();
    match head.split_whitespace().collect::<Vec<_>>()[..] {
        [_, _, name] if words(head).take(2).eq(["create", "table"]) => {
            format!("DROP TABLE IF EXISTS {name} CASCADE; {definition}")
        }
        _ => definition.to_owned(),
    }
}

/// The keywords and names outside of texts, in lower case.
pub fn words(sql: &str) -> impl Iterator<Item = String> {
    let words = outside_of_texts(sql).flat_map(|piece| piece.split(|c: char| !c.is_alphanumeric() && c != '_'));
    words.filter(|word| !word.is_empty()).map(str::to_lowercase)
}

fn outside_of_texts(sql: &str) -> impl Iterator<Item = &str> {
    sql.split('\'').step_by(2)
}

/// A statement without its texts and numbers, and without the commas between them.
fn shape(sql: &str) -> String {
    let tokens = outside_of_texts(sql).flat_map(|piece| piece.split([' ', '\n', ',', '(', ')']));
    tokens.filter(|token| token.parse::<f64>().is_err()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn definitions_and_one_query_of_each_shape_are_kept() {
        let texts = [
            "CREATE TABLE t (a int)",
            "select a FROM t WHERE a IN (1, 2) OR b = 'it''s'",
            "select a FROM t2 WHERE a IN (1, 2) OR b = 'x'",
            "select a FROM t WHERE a IN (37) OR b = 'x'",
            "INSERT INTO t VALUES (1)",
            "DROP SCHEMA public",
        ];
        let log = texts.map(|sql| json!({ "message": "slow statement", "statement": sql }).to_string()).join("\r\n");
        let kept = [
            Logged::Definition(format!("DROP TABLE IF EXISTS t CASCADE; {}", texts[0])),
            Logged::Query(texts[1].into()),
            Logged::Query(texts[2].into()),
        ];
        assert_eq!(statements(&log).unwrap(), kept);
        assert!(statements("{}\nWARN slow").unwrap_err().to_string().starts_with("line 2 is not JSON"));
    }
}
