//! The messages that a client sends at once for one statement.
//!
//! Each style must have the effect and the result of the statement itself. A batch ends with the message that commits its
//! implicit transaction, so a batch that lacks its last byte must have no effect.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use bytes::{BufMut as _, Bytes, BytesMut};
use engine::sql::types::{DataType, Value};
use engine_postgres::driver::encode;
use engine_postgres::message::{Bind, Frontend, Target, encode_value};
use scenarios::Style;

use crate::hardware::draw::{Dice, below};

/// The name of the portal that is fetched in portions.
const PORTAL: &str = "p";

pub struct Statement<'s> {
    pub sql: &'s str,
    pub params: &'s [Value],
    pub writes: bool,
}

impl Statement<'_> {
    fn is_select(&self) -> bool {
        !self.writes && self.sql.starts_with("SELECT ")
    }

    /// The declared types of the parameters. A text takes on the type that the statement needs.
    fn oids(&self) -> Vec<u32> {
        let oid = |value: &Value| value.datatype().filter(|of| *of != DataType::Text).map_or(0, DataType::oid);
        self.params.iter().map(oid).collect()
    }

    /// The table with its columns, and their number, if the statement only inserts its parameters in their order.
    fn as_plain_insert(&self) -> Option<(&str, usize)> {
        let (table, rows) = self.sql.strip_prefix("INSERT INTO ")?.split_once(" VALUES ")?;
        let width = table.matches(',').count() + 1;
        let places: Vec<String> = (1..=self.params.len()).map(|number| format!("${number}")).collect();
        let plain: Vec<String> = places.chunks(width).map(|row| format!("({})", row.join(", "))).collect();
        (table.ends_with(')') && rows == plain.join(", ") && self.has_plain_params()).then_some((table, width))
    }

    fn has_plain_params(&self) -> bool {
        self.params.iter().all(|value| matches!(value, Value::Null | Value::Integer(_) | Value::Text(_)))
    }
}

/// The named statements of a connection, by their text and the types of their parameters.
#[derive(Default)]
pub struct Prepared {
    names: BTreeMap<(String, Vec<u32>), String>,
    /// How many names were used.
    count: u64,
}

impl Prepared {
    fn new_name(&mut self) -> String {
        self.count += 1;
        format!("s{}", self.count)
    }

    /// The server has skipped the rest of a batch, which may have had the last Parse.
    pub fn forget_last(&mut self) {
        let last = format!("s{}", self.count);
        self.names.retain(|_, name| *name != last);
    }
}

/// Where the server's answer to a batch ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum End {
    ReadyForQuery,
    /// After an error, or after so many statements are complete.
    Flushed(usize),
}

pub struct Batch<'b> {
    messages: Vec<Frontend>,
    /// How many statements the messages complete.
    completions: usize,
    dice: &'b mut Dice,
}

impl<'b> Batch<'b> {
    pub fn new(dice: &'b mut Dice) -> Self {
        Self { messages: Vec::new(), completions: 0, dice }
    }

    fn flip(&mut self) -> bool {
        below(self.dice, 2) == 0
    }

    /// Adds a statement in a style, or in the plain one if that does not fit. `is_in_block` says whether BEGIN has opened a
    /// transaction.
    pub fn add(&mut self, statement: &Statement<'_>, style: Option<Style>, is_in_block: bool, prepared: &mut Prepared) {
        match style {
            Some(Style::Simple) if statement.params.is_empty() => self.query(statement.sql),
            Some(Style::Simple) if statement.has_plain_params() && can_be_prepared(statement.sql) => {
                self.prepare_and_execute(statement, &prepared.new_name());
            }
            Some(Style::Named) => self.named(statement, prepared),
            Some(Style::Portal) if statement.is_select() => self.portions(statement),
            Some(Style::Cursor) if statement.is_select() && is_in_block => self.cursor(statement),
            Some(Style::Copy) if let Some((table, width)) = statement.as_plain_insert() => {
                self.copy(table, statement.params.chunks(width));
            }
            _ => self.unnamed(statement),
        }
    }

    /// Adds a statement without parameters and rows.
    pub fn command(&mut self, sql: &str) {
        self.unnamed(&Statement { sql, params: &[], writes: false });
    }

    /// Adds something that fails, in the same implicit transaction: in the node, or in the session without the node's knowledge.
    pub fn add_error(&mut self) {
        let sql = if self.flip() { "SELECT 1 / 0" } else { "CLOSE missing" };
        let is_in_data = self.flip();
        match self.messages.last_mut() {
            Some(Frontend::Query(text)) => *text = [&text[..], b"; ", sql.as_bytes()].concat().into(),
            Some(last @ Frontend::CopyDone) if is_in_data => {
                *last = Frontend::CopyData("\"an open quote".into());
                self.messages.push(Frontend::CopyDone);
            }
            Some(last @ Frontend::CopyDone) => *last = Frontend::CopyFail("on purpose".into()),
            _ => self.command(sql),
        }
    }

    /// Ends the batch so that its implicit transaction commits.
    pub fn sync(mut self) -> (Bytes, End) {
        if !matches!(self.messages.last(), Some(Frontend::Query(_) | Frontend::CopyDone | Frontend::CopyFail(_))) {
            self.messages.push(Frontend::Sync);
        }
        (encode(&self.messages).freeze(), End::ReadyForQuery)
    }

    /// Ends the batch so that its implicit transaction stays open.
    pub fn flush(mut self) -> (Bytes, End) {
        self.messages.push(Frontend::Flush);
        (encode(&self.messages).freeze(), End::Flushed(self.completions))
    }

    fn query(&mut self, sql: &str) {
        self.messages.push(Frontend::Query(sql.to_owned().into()));
    }

    fn prepare_and_execute(&mut self, Statement { sql, params, .. }: &Statement<'_>, name: &str) {
        let datatype = |value: &Value| if matches!(value, Value::Integer(_)) { "bigint" } else { "unknown" };
        let types = params.iter().map(datatype).collect::<Vec<_>>().join(", ");
        let arguments = params.iter().map(|value| quoted(value, "'", "NULL")).collect::<Vec<_>>().join(", ");
        let mut text = format!("PREPARE {name} ({types}) AS {sql}; EXECUTE {name} ({arguments})");
        // With a statement behind it, EXECUTE runs in an implicit transaction.
        if self.flip() {
            write!(text, "; DEALLOCATE {name}").expect("the text grows");
        }
        self.query(&text);
    }

    fn parse(&mut self, name: &str, statement: &Statement<'_>) {
        let sql = statement.sql.to_owned().into();
        self.messages.push(Frontend::Parse { name: name.into(), sql, oids: statement.oids() });
    }

    fn bind(&mut self, portal: &str, name: &str, statement: &Statement<'_>) {
        let (sends_binary, takes_binary) = (self.flip(), self.flip());
        let is_binary: Vec<bool> = statement.oids().iter().map(|&oid| sends_binary && oid != 0).collect();
        let params = statement.params.iter().zip(&is_binary).map(|(value, &is_binary)| encode_value(value, is_binary));
        self.messages.push(Frontend::Bind(Bind {
            portal: portal.into(),
            statement: name.into(),
            params: params.collect(),
            param_formats: is_binary.iter().copied().map(i16::from).collect(),
            result_formats: vec![takes_binary.into()],
        }));
        self.messages.push(Frontend::Describe(Target::Portal(portal.into())));
    }

    fn execute(&mut self, portal: &str, max_rows: i32) {
        self.messages.push(Frontend::Execute { portal: portal.into(), max_rows });
    }

    /// Binds a prepared statement, and runs it to its end.
    fn run(&mut self, name: &str, statement: &Statement<'_>) {
        self.bind("", name, statement);
        self.execute("", 0);
        self.completions += 1;
    }

    fn unnamed(&mut self, statement: &Statement<'_>) {
        self.parse("", statement);
        self.run("", statement);
    }

    fn named(&mut self, statement: &Statement<'_>, prepared: &mut Prepared) {
        let key = (statement.sql.to_owned(), statement.oids());
        if !prepared.names.contains_key(&key) {
            let name = prepared.new_name();
            self.parse(&name, statement);
            if self.flip() {
                self.messages.push(Frontend::Describe(Target::Statement(name.clone())));
            }
            prepared.names.insert(key.clone(), name);
        }
        self.run(&prepared.names[&key], statement);
    }

    fn portions(&mut self, statement: &Statement<'_>) {
        self.parse("", statement);
        self.bind(PORTAL, "", statement);
        let first = 1 + below(self.dice, 3) as i32;
        self.execute(PORTAL, first);
        self.execute(PORTAL, 0);
        self.messages.push(Frontend::Close(Target::Portal(PORTAL.into())));
    }

    fn cursor(&mut self, statement: &Statement<'_>) {
        let (options, before): (_, &[&str]) = match below(self.dice, 4) {
            0 => ("SCROLL CURSOR", &["MOVE LAST p", "MOVE BACKWARD ALL p"]),
            1 => ("CURSOR WITH HOLD", &["FETCH 2 p"]),
            // Another statement while the query still runs.
            2 => ("CURSOR", &["FETCH 1 p", "SET LOCAL application_name = fetching"]),
            _ => ("CURSOR", &["FETCH 1 p"]),
        };
        let sql = format!("DECLARE p {options} FOR {}", statement.sql);
        self.unnamed(&Statement { sql: &sql, ..*statement });
        for sql in before.iter().chain(&["FETCH ALL p", "CLOSE p"]) {
            self.command(sql);
        }
    }

    fn copy<'v>(&mut self, table: &str, rows: impl Iterator<Item = &'v [Value]>) {
        self.query(&format!("COPY {table} FROM STDIN (FORMAT csv)"));
        let mut data = BytesMut::new();
        for row in rows {
            data.put_slice(row.iter().map(|value| quoted(value, "\"", "")).collect::<Vec<_>>().join(",").as_bytes());
            data.put_u8(b'\n');
        }
        let first = data.split_to(below(self.dice, data.len() as u64) as usize);
        self.messages.extend([
            Frontend::CopyData(first.freeze()),
            Frontend::CopyData(data.freeze()),
            Frontend::CopyDone,
        ]);
    }
}

fn can_be_prepared(sql: &str) -> bool {
    ["SELECT ", "INSERT ", "UPDATE ", "DELETE "].iter().any(|word| sql.starts_with(word))
}

/// Writes a value for SQL or for CSV.
fn quoted(value: &Value, quote: &str, null: &str) -> String {
    match value {
        Value::Null => null.to_owned(),
        Value::Text(text) => format!("{quote}{}{quote}", text.replace(quote, &quote.repeat(2))),
        other => other.to_string(),
    }
}
