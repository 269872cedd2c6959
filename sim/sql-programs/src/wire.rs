//! One connection, at the level of the protocol's messages.
//!
//! A driver hides much of what programs are compared by: command tags, the order of messages, and the state of the transaction. So
//! a [host](crate::Host) only logs in, and then hands its socket over.

use std::{fmt, io};

use bytes::{BufMut, BytesMut};
use fallible_iterator::FallibleIterator;
use postgres_protocol::IsNull;
use postgres_protocol::message::backend::{self, ErrorFields};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::Error;
use crate::script::Message;

/// All that a server has sent up to `ReadyForQuery`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reply {
    /// A line for each message that is not named below. The rows of one result are sorted.
    pub results: Vec<String>,
    pub error: Option<Report>,
    pub notices: Vec<Report>,
    pub notifications: Vec<String>,
    /// `I` outside of a transaction, `T` within one, and `E` within a failed one.
    pub status: char,
}

/// An error or a notice.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    pub severity: String,
    pub code: String,
    pub message: String,
    /// The detail, the hint and the context.
    pub more: Vec<String>,
}

impl Reply {
    pub fn code(&self) -> Option<&str> {
        self.error.as_ref().map(|error| error.code.as_str())
    }

    /// The values of the first row, as text.
    pub fn row(&self) -> Option<&str> {
        self.results.iter().find_map(|line| line.strip_prefix('(')?.strip_suffix(')'))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {}", self.severity, self.code, self.message)?;
        self.more
            .iter()
            .filter(|_| self.severity == "ERROR")
            .try_for_each(|text| write!(f, " ({})", text.replace('\n', "; ")))
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (notices, error) = (self.notices.iter().map(Report::to_string), self.error.iter().map(Report::to_string));
        let notifications = self.notifications.iter().map(|payload| format!("notification {payload}"));
        let parts: Vec<_> = notices.chain(self.results.iter().cloned()).chain(error).chain(notifications).collect();
        write!(f, "{} [{}]", parts.join(" | "), self.status)
    }
}

pub struct Wire<S> {
    socket: S,
    received: BytesMut,
    /// The reply and the result that have begun to arrive.
    reply: Reply,
    rows: Vec<String>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Wire<S> {
    pub fn new(socket: S) -> Self {
        Self { socket, received: BytesMut::new(), reply: Reply::default(), rows: Vec::new() }
    }

    pub async fn send(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.socket.write_all(bytes).await?;
        Ok(self.socket.flush().await?)
    }

    pub async fn send_query(&mut self, sql: &str) -> Result<(), Error> {
        let mut bytes = BytesMut::new();
        frontend::query(sql, &mut bytes)?;
        self.send(&bytes).await
    }

    pub(crate) async fn send_messages(&mut self, messages: &[Message<'_>]) -> Result<(), Error> {
        let mut bytes = BytesMut::new();
        for message in messages {
            match *message {
                Message::Parse { statement, sql } => frontend::parse(statement, sql, [], &mut bytes)?,
                Message::Bind { portal, statement, ref values } => {
                    let as_text = |value: &&str, bytes: &mut BytesMut| {
                        bytes.put_slice(value.as_bytes());
                        Ok(IsNull::No)
                    };
                    frontend::bind(portal, statement, [], values, as_text, [], &mut bytes)
                        .map_err(|_| io::Error::other(format!("cannot encode {message:?}")))?;
                }
                Message::Describe(target, name) => frontend::describe(target as u8, name, &mut bytes)?,
                Message::Close(target, name) => frontend::close(target as u8, name, &mut bytes)?,
                Message::Execute { portal, rows } => frontend::execute(portal, rows, &mut bytes)?,
            }
        }
        frontend::sync(&mut bytes);
        self.send(&bytes).await
    }

    /// Reads up to `ReadyForQuery`. A call that is dropped loses nothing: the next one goes on.
    pub async fn receive(&mut self) -> Result<Reply, Error> {
        loop {
            while let Some(message) = backend::Message::parse(&mut self.received)? {
                if let backend::Message::ReadyForQuery(ready) = message {
                    return Ok(Reply { status: ready.status().into(), ..std::mem::take(&mut self.reply) });
                }
                self.note(message)?;
            }
            self.received.reserve(4_096);
            if self.socket.read_buf(&mut self.received).await? == 0 {
                return Err(Error::Closed(Box::new(self.reply.clone())));
            }
        }
    }

    fn note(&mut self, message: backend::Message) -> Result<(), Error> {
        use backend::Message as Sent;
        let line = match message {
            Sent::DataRow(row) => {
                let text = |range| String::from_utf8_lossy(&row.buffer()[range]);
                let values: Vec<_> = row.ranges().map(|range| Ok(range.map_or("NULL".into(), text))).collect()?;
                self.rows.push(format!("({})", values.join(", ")));
                return Ok(());
            }
            Sent::ErrorResponse(error) => {
                // How much of a failed result has left the server depends on its buffers.
                self.rows.clear();
                self.reply.results.pop_if(|line| line.starts_with("columns"));
                self.reply.error = Some(report(error.fields())?);
                return Ok(());
            }
            Sent::NoticeResponse(notice) => {
                self.reply.notices.push(report(notice.fields())?);
                return Ok(());
            }
            Sent::NotificationResponse(sent) => {
                self.reply.notifications.push(format!("{} {}", sent.channel()?, sent.message()?));
                return Ok(());
            }
            Sent::ParameterStatus(_) => return Ok(()),
            Sent::RowDescription(columns) => {
                let column = |field: backend::Field<'_>| Ok(format!("{}:{}", field.name(), field.type_oid()));
                format!("columns {}", columns.fields().map(column).collect::<Vec<_>>()?.join(" "))
            }
            Sent::ParameterDescription(types) => format!("parameters {:?}", types.parameters().collect::<Vec<_>>()?),
            Sent::CommandComplete(complete) => complete.tag()?.to_owned(),
            Sent::PortalSuspended => "suspended".to_owned(),
            Sent::ParseComplete => "parsed".to_owned(),
            Sent::BindComplete => "bound".to_owned(),
            Sent::CloseComplete => "closed".to_owned(),
            Sent::NoData => "no data".to_owned(),
            Sent::EmptyQueryResponse => "empty".to_owned(),
            _ => return Err(Error::UnexpectedMessage),
        };
        self.rows.sort_unstable();
        self.reply.results.extend(self.rows.drain(..).chain([line]));
        Ok(())
    }
}

fn report(mut fields: ErrorFields<'_>) -> io::Result<Report> {
    let mut report = Report::default();
    while let Some(field) = fields.next()? {
        let text = String::from_utf8_lossy(field.value_bytes()).into_owned();
        match field.type_() {
            b'S' => report.severity = text,
            b'C' => report.code = text,
            b'M' => report.message = text,
            b'D' | b'H' | b'W' => report.more.push(text),
            _ => {}
        }
    }
    Ok(report)
}
