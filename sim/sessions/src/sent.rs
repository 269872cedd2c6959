//! What a client has sent at once, and the words in which a story tells it.

use std::fmt;

use bytes::Bytes;
use engine_postgres::message::{Bind, Frontend, Greeting, Target};

pub enum Sent {
    Messages(Vec<Frontend>),
    Greeting(Greeting),
    /// They need not be messages.
    Bytes(Bytes),
    /// Anything else, like `nothing for too long`.
    Words(&'static str),
}

impl fmt::Display for Sent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Messages(messages) => f.write_str(&messages.iter().map(words).collect::<Vec<_>>().join(" | ")),
            Self::Greeting(Greeting::Startup { minor, settings }) => {
                write!(f, "a startup message of version 3.{minor}")?;
                settings.iter().try_for_each(|(name, value)| write!(f, ", {name}={value}"))
            }
            Self::Greeting(Greeting::Cancel(_)) => f.write_str("a request to cancel"),
            Self::Greeting(Greeting::Tls) => f.write_str("a request for TLS"),
            Self::Greeting(Greeting::Gssapi) => f.write_str("a request for GSSAPI"),
            Self::Greeting(other) => unreachable!("no dialogue sends {other:?}"),
            Self::Bytes(bytes) => write!(f, "the bytes \"{}\"", bytes.escape_ascii()),
            Self::Words(words) => f.write_str(words),
        }
    }
}

/// Text stays text, and other bytes are escaped.
pub fn text_of(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains(|c: char| c.is_control() && c != '\n') => text.to_owned(),
        _ => bytes.escape_ascii().to_string(),
    }
}

/// Like `(1, NULL)`.
pub fn values(values: &[Option<Bytes>]) -> String {
    let values: Vec<String> = values.iter().map(|value| value.as_deref().map_or("NULL".into(), text_of)).collect();
    format!("({})", values.join(", "))
}

/// A simple query is its SQL. All other messages have the names of PostgreSQL's manual.
fn words(message: &Frontend) -> String {
    let part = |label: &str, value: &str| if value.is_empty() { String::new() } else { format!(" {label}{value}") };
    let list = |numbers: Vec<String>| numbers.join(",");
    let target = |target: &Target| match target {
        Target::Statement(name) => format!("statement{}", part("", name)),
        Target::Portal(name) => format!("portal{}", part("", name)),
    };
    match message {
        Frontend::Query(sql) => text_of(sql),
        Frontend::Parse { name, sql, oids } => {
            let types = list(oids.iter().map(ToString::to_string).collect());
            format!("Parse{}{}: {}", part("", name), part("with the types ", &types), text_of(sql))
        }
        Frontend::Bind(Bind { portal, statement, param_formats, params, result_formats }) => {
            let [given, wanted] =
                [param_formats, result_formats].map(|it| list(it.iter().map(i16::to_string).collect()));
            let params = if params.is_empty() { String::new() } else { values(params) };
            let formats = part("in the formats ", &given) + &part("for results in the formats ", &wanted);
            format!("Bind{}{}{}{formats}", part("", statement), part("as ", portal), part("to ", &params))
        }
        Frontend::Describe(what) => format!("Describe {}", target(what)),
        Frontend::Execute { portal, max_rows: 0 } => format!("Execute{}", part("", portal)),
        Frontend::Execute { portal, max_rows } => format!("Execute{} for {max_rows} rows", part("", portal)),
        Frontend::Close(what) => format!("Close {}", target(what)),
        Frontend::Flush => "Flush".into(),
        Frontend::Sync => "Sync".into(),
        Frontend::CopyData(data) => format!("CopyData \"{}\"", data.escape_ascii()),
        Frontend::CopyDone => "CopyDone".into(),
        Frontend::CopyFail(why) => format!("CopyFail: {why}"),
        Frontend::Terminate => "Terminate".into(),
        other => unreachable!("no dialogue sends {other:?}"),
    }
}
