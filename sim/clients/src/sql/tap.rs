//! Reads the messages between a program and PostgreSQL, and makes statements of them. It does no I/O.
//!
//! A *request* is a simple query, or the messages of the extended protocol up to a Sync. Each gets one `ReadyForQuery`, in order. The
//! values of parameters are written into the text, so that a person can read it and psql can send it.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use engine::sql::Error;
use engine_postgres::message::{Backend, Bind, ColumnDescription, Frontend, Status, Target, decode_value};
use postgres_types::{Kind, Type};
use scenarios::Rows;

pub(super) struct Tap {
    /// By their names.
    prepared: BTreeMap<String, Prepared>,
    portals: BTreeMap<String, Portal>,
    /// The messages since the last Sync.
    batch: Request,
    /// Those that wait for their answers.
    requests: VecDeque<Request>,
    /// The server ignores the Sync that a client has sent before it knew of a COPY.
    has_spare_sync: bool,
    /// The number of the server's process.
    pub process: i32,
}

#[derive(Default)]
struct Prepared {
    sql: String,
    /// The types that the program has declared, with 0 for a parameter that it has left to the server.
    declared: Vec<u32>,
    /// The same, or those that the server has described.
    oids: Vec<u32>,
    /// A program may ask for them only once.
    columns: Vec<ColumnDescription>,
}

#[derive(Clone)]
struct Portal {
    statement: String,
    sql: String,
    result_formats: Vec<i16>,
}

#[derive(Default)]
struct Request {
    /// Empty if it executes nothing.
    texts: Vec<String>,
    /// The last one that it executes, if it is of the extended protocol.
    portal: Option<Portal>,
    /// The statements that it asks to describe.
    described: VecDeque<String>,
    columns: Option<Vec<ColumnDescription>>,
    rows: Vec<Vec<Option<Bytes>>>,
    results: Vec<Rows>,
    error: Option<Error>,
}

pub(super) struct Answered {
    pub result: Result<Vec<Rows>, Error>,
    pub status: Status,
}

impl Tap {
    /// The first request is the login.
    pub fn new() -> Self {
        Self {
            prepared: BTreeMap::new(),
            portals: BTreeMap::new(),
            batch: Request::default(),
            requests: [Request::default()].into(),
            has_spare_sync: false,
            process: 0,
        }
    }

    /// The text of the request that is answered next, unless it executes nothing.
    pub fn current(&self) -> Option<String> {
        self.requests.front().filter(|request| !request.texts.is_empty()).map(|request| request.texts.join("; "))
    }

    /// Takes a message of the program. Returns whether it completes a request for which the server is ready.
    pub fn send(&mut self, message: Frontend) -> bool {
        match message {
            Frontend::Query(sql) => {
                self.batch.texts.push(String::from_utf8_lossy(&sql).into_owned());
                return self.complete_request();
            }
            Frontend::Sync if std::mem::take(&mut self.has_spare_sync) => {}
            Frontend::Sync => return self.complete_request(),
            Frontend::Parse { name, sql, oids } => {
                let sql = String::from_utf8_lossy(&sql).into_owned();
                self.prepared.insert(name, Prepared { sql, declared: oids.clone(), oids, columns: Vec::new() });
            }
            Frontend::Bind(bind) => {
                let sql = self.prepared.get(&bind.statement).map(|prepared| with_values(prepared, &bind));
                let Bind { portal, statement, result_formats, .. } = bind;
                self.portals.insert(portal, Portal { statement, sql: sql.unwrap_or_default(), result_formats });
            }
            Frontend::Describe(Target::Statement(name)) => self.batch.described.push_back(name),
            Frontend::Execute { portal, .. } => {
                self.batch.portal = self.portals.get(&portal).cloned();
                self.batch.texts.extend(self.batch.portal.iter().map(|portal| portal.sql.clone()));
            }
            _ => {}
        }
        false
    }

    /// Also for a call of a function, which [`Frontend`] lacks.
    pub fn complete_request(&mut self) -> bool {
        self.requests.push_back(std::mem::take(&mut self.batch));
        self.requests.len() == 1
    }

    /// Takes a message of the server. Returns the answer that it completes.
    pub fn receive(&mut self, message: Backend) -> Option<Answered> {
        // After a Flush, answers come before the request is complete.
        let request = self.requests.front_mut().unwrap_or(&mut self.batch);
        match message {
            Backend::KeyData(key) => self.process = key.process,
            Backend::ParameterDescription(oids) => {
                let name = request.described.front()?;
                self.prepared.get_mut(name)?.oids = oids;
            }
            Backend::NoData => _ = request.described.pop_front(),
            Backend::RowDescription(columns) => {
                let name = request.described.pop_front().or_else(|| Some(request.portal.as_ref()?.statement.clone()));
                if let Some(prepared) = name.and_then(|name| self.prepared.get_mut(&name)) {
                    prepared.columns.clone_from(&columns);
                }
                request.columns = Some(columns);
            }
            Backend::DataRow(row) => request.rows.extend(row.into_values()),
            Backend::CommandComplete(tag) => request.complete(tag, &self.prepared),
            Backend::PortalSuspended => request.complete(String::new(), &self.prepared),
            Backend::CopyIn { .. } => self.has_spare_sync = request.portal.is_some(),
            Backend::Error(fields) => request.error = fields.to_error(),
            Backend::ReadyForQuery(status) => {
                let Request { results, error, .. } = self.requests.pop_front()?;
                return Some(Answered { result: error.map_or(Ok(results), Err), status });
            }
            _ => {}
        }
        None
    }
}

impl Request {
    fn complete(&mut self, tag: String, prepared: &BTreeMap<String, Prepared>) {
        let of_portal = || Some(prepared.get(&self.portal.as_ref()?.statement)?.columns.clone());
        let columns = self.columns.take().or_else(of_portal).unwrap_or_default();
        let formats = self.portal.as_ref().map_or(&[][..], |portal| &portal.result_formats);
        let row = |values: Vec<Option<Bytes>>| {
            let oid = |place: usize| columns.get(place).map_or(0, |column| column.oid);
            values
                .iter()
                .enumerate()
                .map(|(place, value)| Some(text(value.as_ref()?, oid(place), formats, place)))
                .collect()
        };
        let rows = std::mem::take(&mut self.rows).into_iter().map(row).collect();
        self.results.push(Rows::new(columns.iter().map(|column| column.name.clone()).collect(), rows, tag));
    }
}

/// The value at a place as a text. A binary one of an unknown type is shown like a `bytea`.
fn text(bytes: &Bytes, oid: u32, formats: &[i16], place: usize) -> String {
    let format = if let [of_all] = formats { Some(of_all) } else { formats.get(place) };
    if format != Some(&1) {
        return String::from_utf8_lossy(bytes).into_owned();
    }
    let hexadecimal = |_| bytes.iter().fold(r"\x".to_owned(), |text, byte| text + &format!("{byte:02x}"));
    decode_value(oid, true, bytes).map_or_else(hexadecimal, |value| value.to_string())
}

/// The name of a built-in type for a cast. Without quotes, SQL would read `bit` and `char` as types of length 1.
fn type_name(oid: u32) -> Option<String> {
    let of_element =
        |it: &Type| if [Type::BIT, Type::CHAR].contains(it) { format!("\"{it}\"") } else { it.to_string() };
    let known = Type::from_oid(oid)?;
    match known.kind() {
        Kind::Array(element) => Some(of_element(element) + "[]"),
        Kind::Pseudo => None,
        _ => Some(of_element(&known)).filter(|_| known != Type::UNKNOWN),
    }
}

/// Replaces `$1` and so on by literals, except within quotes and comments. A literal keeps the type that was declared for it.
fn with_values(Prepared { sql, declared, oids, .. }: &Prepared, bind: &Bind) -> String {
    let literal = |place: usize, rest: &str| {
        let value = bind.params.get(place)?.as_ref().map_or_else(
            || "NULL".to_owned(),
            |bytes| {
                let text = text(bytes, oids.get(place).copied().unwrap_or(0), &bind.param_formats, place);
                format!("'{}'", text.replace('\'', "''"))
            },
        );
        let Some(name) = declared.get(place).copied().and_then(type_name) else { return Some(value) };
        // A subscript or a field would become a part of the type, and `FETCH FIRST $1 ROWS` takes no cast.
        let rest = rest.trim_start();
        let needs_parentheses =
            rest.starts_with(['[', '.']) || rest.get(..3).is_some_and(|it| it.eq_ignore_ascii_case("row"));
        Some(if needs_parentheses { format!("({value}::{name})") } else { format!("{value}::{name}") })
    };
    let (mut result, mut rest) = (String::new(), sql.as_str());
    while let Some(first) = rest.chars().next() {
        let length = token_length(rest).unwrap_or(first.len_utf8());
        let number = rest[..length].strip_prefix('$').and_then(|digits| digits.parse::<usize>().ok());
        match number.and_then(|number| literal(number.checked_sub(1)?, &rest[length..])) {
            Some(literal) => result += &literal,
            None => result += &rest[..length],
        }
        rest = &rest[length..];
    }
    result
}

/// Of the parameter, name, quoted text or comment with which some SQL begins.
fn token_length(sql: &str) -> Option<usize> {
    let word_end =
        |from: usize, is_part: fn(char) -> bool| sql[from..].find(|c| !is_part(c)).map_or(sql.len(), |end| from + end);
    let until = |from: usize, end: &str| Some(sql[from..].find(end).map_or(sql.len(), |at| from + at + end.len()));
    match sql.as_bytes() {
        [b'\'' | b'"', ..] => until(1, &sql[..1]),
        [b'-', b'-', ..] => until(2, "\n"),
        [b'/', b'*', ..] => until(2, "*/"),
        [b'$', b'0'..=b'9', ..] => Some(word_end(1, |c| c.is_ascii_digit())),
        [b'$', ..] => {
            let tag = sql.get(..=word_end(1, |c| c.is_alphanumeric() || c == '_')).filter(|tag| tag.ends_with('$'))?;
            until(tag.len(), tag)
        }
        _ => Some(word_end(0, |c| c.is_alphanumeric() || c == '_' || c == '$')).filter(|length| *length > 0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bind(statement: &str, params: &[Option<&'static [u8]>], param_formats: &[i16]) -> Frontend {
        Frontend::Bind(Bind {
            portal: String::new(),
            statement: statement.into(),
            param_formats: param_formats.into(),
            params: params.iter().map(|param| param.map(Bytes::from_static)).collect(),
            result_formats: Vec::new(),
        })
    }

    fn logged_in() -> Tap {
        let mut tap = Tap::new();
        assert!(tap.receive(Backend::ReadyForQuery(Status::Idle)).is_some());
        tap
    }

    fn execute() -> Frontend {
        Frontend::Execute { portal: String::new(), max_rows: 0 }
    }

    #[test]
    fn values_replace_only_real_parameters() {
        let mut tap = logged_in();
        let sql = "SELECT $1, $2, '$1', \"$1\", a$1, $q$ $1 $q$, $3[1] /* $1 */ -- $1";
        tap.send(Frontend::Parse { name: String::new(), sql: sql.into(), oids: vec![0, 23, 1561] });
        tap.send(bind("", &[Some("é's".as_bytes()), Some(&[0, 0, 1, 0]), None], &[0, 1, 0]));
        assert!(!tap.send(execute()) && tap.send(Frontend::Sync));
        let expected = "SELECT 'é''s', '256'::int4, '$1', \"$1\", a$1, $q$ $1 $q$, (NULL::\"bit\"[])[1] /* $1 */ -- $1";
        assert_eq!(tap.current().unwrap(), expected);
    }

    #[test]
    fn a_statement_keeps_its_description_and_requests_keep_their_order() {
        let mut tap = logged_in();
        tap.send(Frontend::Parse { name: "s".into(), sql: "DELETE FROM t WHERE id = $1".into(), oids: Vec::new() });
        tap.send(Frontend::Describe(Target::Statement("s".into())));
        assert!(tap.send(Frontend::Sync) && tap.current().is_none());
        for message in [Backend::ParameterDescription(vec![21]), Backend::NoData, Backend::ReadyForQuery(Status::Idle)]
        {
            tap.receive(message);
        }
        for message in [bind("s", &[Some(&[0, 7])], &[1]), execute(), Frontend::Sync] {
            tap.send(message);
        }
        assert!(!tap.send(Frontend::Query("COMMIT".into())), "the server is still busy");
        assert_eq!(tap.current().unwrap(), "DELETE FROM t WHERE id = '7'");
        tap.receive(Backend::CommandComplete("DELETE 1".into()));
        let answered = tap.receive(Backend::ReadyForQuery(Status::Idle)).unwrap();
        assert_eq!(answered.result.unwrap()[0].tag, "DELETE 1");
        assert_eq!(tap.current().unwrap(), "COMMIT");
    }
}
