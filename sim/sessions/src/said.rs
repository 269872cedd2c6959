//! What a server says, without the details that no model predicts, such as the text of an error.

use bytes::Bytes;
use engine_postgres::message::{Backend, Fields, Status};

use crate::sent::{text_of, values};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Said {
    /// The server offers version 3.0, without these extensions.
    Negotiates(Vec<String>),
    /// The three messages of SCRAM.
    Mechanisms(Vec<String>),
    Challenge(Bytes),
    Signature(Bytes),
    /// The types of the parameters.
    Parameters(Vec<u32>),
    Row(Vec<Option<Bytes>>),
    /// A statement is complete.
    Tag(String),
    /// The portal has more rows.
    Suspended,
    /// The query has no statement.
    Empty,
    /// With the SQLSTATE.
    Error(String),
    Warning(String),
    /// An error that ends the connection.
    Fatal(String),
    /// The channel and the payload of a notification.
    Notified(String, String),
    CopyIn,
    CopyOut,
    /// All data of a COPY TO.
    Data(Vec<u8>),
    Ready(Status),
    /// The server has closed the connection.
    End,
}

impl Said {
    pub fn tag(tag: impl Into<String>) -> Self {
        Self::Tag(tag.into())
    }

    pub fn error(state: &str) -> Self {
        Self::Error(state.into())
    }

    /// A row of values in the text format, without a NULL.
    pub fn row<T: ToString>(values: impl IntoIterator<Item = T>) -> Self {
        Self::Row(values.into_iter().map(|value| Some(value.to_string().into())).collect())
    }

    /// Adds a message to an answer, in a form that does not depend on how the server buffers.
    pub fn add(message: Backend, answer: &mut Vec<Self>) {
        match (Self::of(message), answer.last_mut()) {
            (Some(Self::Data(more)), Some(Self::Data(data))) => data.extend(more),
            // A warning comes before the rows of its statement, or behind them if they are streamed.
            (Some(warning @ Self::Warning(_)), _) => {
                let rows = answer.iter().rev().take_while(|said| matches!(said, Self::Row(_))).count();
                answer.insert(answer.len() - rows, warning);
            }
            (said, _) => answer.extend(said),
        }
    }

    /// `None` for a message that only confirms another one, or that the client keeps for later questions.
    pub fn of(message: Backend) -> Option<Self> {
        let state = |fields: &Fields| fields.get(b'C').unwrap_or_default().to_owned();
        Some(match message {
            Backend::NegotiateVersion(extensions) => Self::Negotiates(extensions),
            Backend::AuthenticationSasl(mechanisms) => Self::Mechanisms(mechanisms),
            Backend::AuthenticationContinue(data) => Self::Challenge(data),
            Backend::AuthenticationFinal(data) => Self::Signature(data),
            Backend::ParameterDescription(oids) => Self::Parameters(oids),
            Backend::DataRow(row) => Self::Row(row.into_values().expect("a row has as many values as it says")),
            Backend::CommandComplete(tag) => Self::Tag(tag),
            Backend::PortalSuspended => Self::Suspended,
            Backend::EmptyQuery => Self::Empty,
            Backend::Error(fields) if fields.get(b'S') == Some("FATAL") => Self::Fatal(state(&fields)),
            Backend::Error(fields) => Self::Error(state(&fields)),
            Backend::Notice(fields) if fields.get(b'S') == Some("WARNING") => Self::Warning(state(&fields)),
            Backend::Notification { channel, payload, .. } => Self::Notified(channel, payload),
            Backend::CopyIn { .. } => Self::CopyIn,
            Backend::CopyOut { .. } => Self::CopyOut,
            Backend::CopyData(data) => Self::Data(data.into()),
            Backend::ReadyForQuery(status) => Self::Ready(status),
            _ => return None,
        })
    }
}

/// An answer that no correct server gives.
pub struct Wrong {
    pub message: String,
    pub evidence: Vec<String>,
}

/// An answer on one line.
pub fn shown(answer: &[Said]) -> String {
    let one = |said: &Said| match said {
        Said::Negotiates(extensions) => format!("version 3.0 without [{}]", extensions.join(", ")),
        Said::Mechanisms(names) => format!("the mechanisms [{}]", names.join(", ")),
        Said::Challenge(data) => format!("the challenge {}", text_of(data)),
        Said::Signature(data) => format!("the signature {}", text_of(data)),
        Said::Parameters(oids) => format!("parameters of the types {oids:?}"),
        Said::Row(row) => values(row),
        Said::Tag(tag) => tag.clone(),
        Said::Suspended => "suspended".into(),
        Said::Empty => "an empty query".into(),
        Said::Error(state) => format!("error {state}"),
        Said::Warning(state) => format!("warning {state}"),
        Said::Fatal(state) => format!("fatal error {state}"),
        Said::Notified(channel, payload) => format!("a notification on {channel}: '{payload}'"),
        Said::CopyIn => "a request for data".into(),
        Said::CopyOut => "a start of data".into(),
        Said::Data(data) => format!("the data \"{}\"", data.escape_ascii()),
        Said::Ready(Status::Idle) => "ready".into(),
        Said::Ready(status) => format!("ready ({})", format!("{status:?}").to_lowercase()),
        Said::End => "the end of the connection".into(),
    };
    if answer.is_empty() {
        return "nothing".into();
    }
    answer.iter().map(one).collect::<Vec<_>>().join(", ")
}
