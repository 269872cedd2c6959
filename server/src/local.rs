//! Runs statements on the files of a database, in this process and without a port.
//!
//! [`Local`] is the client of a connection in memory, so statements behave as they do on a server. The connection makes
//! progress only while a method here runs. Input has the session's `client_encoding`, and output is UTF-8.

use std::io;
use std::path::Path;

use bytes::{Bytes, BytesMut};
use engine::plugin::Plugins;
use engine::sql;
use engine::sql::types::{Column, DataType};
use engine_postgres::Connection;
use engine_postgres::message::{Backend, ColumnDescription, Fields, Frontend, Malformed, Row, Status};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

use crate::directory::{self, Content};
use crate::failure::Error;
use crate::link::Link;
use crate::orphans;
use crate::runtime::Origin;
use crate::settings::Settings;
use crate::worker::{self, Stopped};

/// The most bytes that are under way in each direction.
const BUFFER: usize = 64 << 10;

/// A database with one client. Dropping it ends the session and closes the files.
pub struct Local {
    runtime: Runtime,
    /// The client's end, and the task at the other one. `None` once the connection has ended.
    link: Option<(DuplexStream, JoinHandle<Option<sql::Error>>)>,
    stopped: Stopped,
    input: BytesMut,
    in_transaction: bool,
}

/// A part of the answer to [`Local::query`].
#[derive(Debug)]
pub enum Event {
    Columns(Vec<Column>),
    /// `None` is NULL.
    Row(Vec<Option<String>>),
    /// The tag of a statement that has succeeded.
    Complete(String),
    Notice(Diagnostic),
    Error(Diagnostic),
    /// COPY FROM STDIN waits for [`Local::copy`] and [`Local::end_copy`].
    CopyIn {
        is_binary: bool,
    },
    /// COPY TO STDOUT begins.
    CopyOut,
    Data(Bytes),
}

impl Event {
    /// What a message of a server means for an answer, if anything.
    #[doc(hidden)]
    pub fn of(message: Backend) -> Result<Option<Self>, Error> {
        Ok(Some(match message {
            Backend::RowDescription(columns) => Self::Columns(columns.into_iter().map(column).collect()),
            Backend::DataRow(row) => Self::Row(values(row)?),
            Backend::CommandComplete(tag) => Self::Complete(tag),
            Backend::Notice(fields) => Self::Notice(diagnostic(&fields)),
            Backend::Notification { process, channel, payload } => Self::Notice(Diagnostic {
                severity: "NOTIFICATION".into(),
                message: format!("{payload:?} on the channel {channel:?}, from process {process}"),
                hint: None,
                detail: None,
                context: None,
                character: None,
            }),
            Backend::Error(fields) => Self::Error(diagnostic(&fields)),
            Backend::CopyIn { is_binary, .. } => Self::CopyIn { is_binary },
            Backend::CopyOut { .. } => Self::CopyOut,
            Backend::CopyData(data) => Self::Data(data),
            _ => return Ok(None),
        }))
    }
}

#[derive(Debug)]
pub struct Diagnostic {
    /// Such as ERROR or NOTICE.
    pub severity: String,
    pub message: String,
    pub hint: Option<String>,
    pub detail: Option<String>,
    /// Where the statement was, such as `COPY t, line 7`.
    pub context: Option<String>,
    /// The character of the query that has caused it, from 1.
    pub character: Option<usize>,
}

impl Local {
    /// Opens the directory of a node, or of a database that a program embeds. Creates that of a node if there is nothing
    /// yet, since a server can use it later.
    pub fn open(path: &Path) -> Result<Self, Error> {
        Self::open_with(path, Settings::default(), Plugins::default())
    }

    /// Like [`Local::open`], with plugins. A node runs with these settings, but for their directory. Only `key_file` applies to an embedded
    /// database.
    #[doc(hidden)]
    pub fn open_with(path: &Path, settings: Settings, plugins: Plugins) -> Result<Self, Error> {
        let runtime = Builder::new_current_thread().enable_time().build().map_err(Error::Thread)?;
        let (hub, stopped) = match directory::content(path)? {
            Content::Embedded => worker::start_embedded(path.into(), settings.key_file, plugins)?,
            Content::Nothing | Content::Node => {
                let (hub, stopped) = worker::start_node(Settings { data: path.into(), ..settings }, plugins)?;
                runtime.block_on(orphans::drop_all(&hub));
                (hub, stopped)
            }
        };
        let (near, far) = tokio::io::duplex(BUFFER);
        let mut link = Link::new(Connection::local(), Box::new(far), Origin::Process, hub);
        let task = runtime.spawn(async move { link.run().await });
        let mut local =
            Self { runtime, link: Some((near, task)), stopped, input: BytesMut::new(), in_transaction: false };
        while local.event()?.is_some() {}
        Ok(local)
    }

    pub fn in_transaction(&self) -> bool {
        self.in_transaction
    }

    /// Sends statements. [`Local::event`] returns their results.
    pub fn query(&mut self, sql: &[u8]) -> Result<(), Error> {
        if sql.contains(&0) {
            return Err(Error::Connection("a statement contains a zero byte".into()));
        }
        self.send(&Frontend::Query(Bytes::copy_from_slice(sql)))
    }

    pub fn copy(&mut self, data: &[u8]) -> Result<(), Error> {
        data.chunks(BUFFER).try_for_each(|piece| self.send(&Frontend::CopyData(Bytes::copy_from_slice(piece))))
    }

    pub fn end_copy(&mut self) -> Result<(), Error> {
        self.send(&Frontend::CopyDone)
    }

    /// The next part of the answer; `None` at its end.
    pub fn event(&mut self) -> Result<Option<Event>, Error> {
        loop {
            let event = match self.receive()? {
                // The connection ends, and says why.
                Backend::Error(fields) if fields.get(b'S') == Some("FATAL") => return Err(self.lost()),
                Backend::ReadyForQuery(status) => {
                    self.in_transaction = status != Status::Idle;
                    return Ok(None);
                }
                message => Event::of(message)?,
            };
            if event.is_some() {
                return Ok(event);
            }
        }
    }

    fn send(&mut self, message: &Frontend) -> Result<(), Error> {
        let mut bytes = BytesMut::new();
        message.encode(&mut bytes);
        let Some((stream, _)) = &mut self.link else { return Err(self.lost()) };
        let (mut reader, mut writer) = tokio::io::split(stream);
        // Without reading, both sides could wait for room.
        let read = async { while let Ok(1..) = reader.read_buf(&mut self.input).await {} };
        let sent = self.runtime.block_on(async {
            tokio::select! {
                sent = writer.write_all(&bytes) => sent,
                () = read => Err(io::ErrorKind::BrokenPipe.into()),
            }
        });
        sent.map_err(|_| self.lost())
    }

    fn receive(&mut self) -> Result<Backend, Error> {
        loop {
            if let Some(message) = Backend::decode(&mut self.input).map_err(|error| malformed(&error))? {
                return Ok(message);
            }
            self.input.reserve(BUFFER);
            let read = self.link.as_mut().map(|(stream, _)| self.runtime.block_on(stream.read_buf(&mut self.input)));
            if !matches!(read, Some(Ok(1..))) {
                return Err(self.lost());
            }
        }
    }

    /// Finds out why the connection has ended.
    fn lost(&mut self) -> Error {
        self.close().err().unwrap_or_else(|| Error::Connection("the database is closed".into()))
    }

    fn close(&mut self) -> Result<(), Error> {
        let Some((stream, task)) = self.link.take() else { return Ok(()) };
        drop(stream);
        let ended = self.runtime.block_on(task);
        self.runtime.block_on(&mut self.stopped).unwrap_or(Err(Error::Panicked))?;
        ended.map_err(|_| Error::Panicked)?.map_or(Ok(()), |error| Err(Error::Connection(error.message)))
    }
}

impl Drop for Local {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            tracing::warn!(%error, "the session has not ended cleanly");
        }
    }
}

fn malformed(error: &Malformed) -> Error {
    Error::Connection(error.to_string())
}

fn column(described: ColumnDescription) -> Column {
    Column { name: described.name, datatype: DataType::of_oid(described.oid) }
}

fn values(row: Row) -> Result<Vec<Option<String>>, Error> {
    let values = row.into_values().map_err(|error| malformed(&error))?;
    Ok(values.into_iter().map(|value| value.map(|bytes| String::from_utf8_lossy(&bytes).into_owned())).collect())
}

fn diagnostic(fields: &Fields) -> Diagnostic {
    let field = |letter| fields.get(letter).map(String::from);
    Diagnostic {
        severity: field(b'S').unwrap_or_default(),
        message: field(b'M').unwrap_or_default(),
        hint: field(b'H'),
        detail: field(b'D'),
        context: field(b'W'),
        character: field(b'P').and_then(|number| number.parse().ok()),
    }
}
