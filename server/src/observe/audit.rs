//! The audit log: a file with one JSON object on each line.
//!
//! It belongs to the host, because a record in the database would be rolled back with its transaction. A login or a statement is
//! recorded *before* it takes effect, and is refused if that fails. The file is opened for each record, so it can be rotated by
//! renaming it.

use std::fs::{File, OpenOptions};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use engine::sql::{self, SqlState, redact_passwords};
use engine_postgres::monitor::{Asked, Attempt, Category, Event, Origin};
use rustix::fs::OFlags;
use serde::Serialize;

use super::queue::write_line;
use super::{redacted, safe_message};
use crate::failure::Error;
use crate::runtime::Runtime;
use crate::settings::{AuditStatements, SharedSettings};

pub(super) struct AuditLog {
    path: PathBuf,
    runtime: Arc<dyn Runtime>,
    health: Mutex<Health>,
}

#[derive(Default)]
struct Health {
    /// Whether the last record is missing.
    is_failing: bool,
    /// Whether the file may end in the middle of a line.
    is_torn: bool,
}

#[derive(Serialize)]
struct Record<'a> {
    time: String,
    event: &'static str,
    user: &'a str,
    pid: Option<i32>,
    address: Option<SocketAddr>,
    #[serde(flatten)]
    details: Details<'a>,
}

#[derive(Default, Serialize)]
struct Details<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    statement: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    prepared: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sqlstate: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
}

impl<'a> Details<'a> {
    fn of(asked: Option<&Asked>) -> Self {
        let prepared = asked.and_then(|asked| asked.prepared.as_deref());
        Self {
            statement: asked.map(|asked| redacted(asked).into()),
            prepared: prepared.map(|text| redact_passwords(text.trim()).into()),
            ..Self::default()
        }
    }

    fn of_error(state: SqlState, message: &'a str, asked: Option<&Asked>) -> Self {
        Self { sqlstate: Some(state.to_string()), error: Some(safe_message(message, asked)), ..Self::of(asked) }
    }
}

impl AuditLog {
    pub fn open(path: PathBuf, runtime: Arc<dyn Runtime>) -> Result<Self, Error> {
        let log = Self { path, runtime, health: Mutex::default() };
        match log.file() {
            Ok(_) => Ok(log),
            Err(reason) => Err(Error::AuditLog { path: log.path, reason }),
        }
    }

    fn file(&self) -> io::Result<File> {
        // A pipe that nobody reads must fail, and not stop the node's thread.
        let flags = OFlags::NONBLOCK.bits() as i32;
        OpenOptions::new().append(true).create(true).custom_flags(flags).mode(0o600).open(&self.path)
    }

    pub fn attempt(&self, origin: &Origin, attempt: Attempt<'_>, level: AuditStatements) -> Result<(), sql::Error> {
        let written = match attempt {
            Attempt::Login => self.write("login", origin, Details::default()),
            Attempt::Statement(asked) if is_audited(asked, level) => {
                self.write("statement", origin, Details::of(Some(asked)))
            }
            _ => Ok(()),
        };
        written.map_err(|error| {
            sql::Error::new(SqlState::IO_ERROR, format!("cannot write the audit log: {error}"))
                .with_hint("nothing was done; the log of the server names the file")
        })
    }

    pub fn password_reset(&self) -> io::Result<()> {
        self.write("password_reset", &Origin::default(), Details::default())
    }

    pub fn event(&self, origin: &Origin, event: Event<'_>, settings: &SharedSettings) {
        let (name, details) = match event {
            Event::Refused(state, message) => ("refused", Details::of_error(state, message, None)),
            Event::Failed(state @ SqlState::INSUFFICIENT_PRIVILEGE, message, asked) => {
                ("denied", Details::of_error(state, message, asked))
            }
            Event::Failed(state, message, Some(asked)) if is_audited(asked, settings.get().audit_statements) => {
                ("failed", Details::of_error(state, message, Some(asked)))
            }
            Event::Logout => ("logout", Details::default()),
            _ => return,
        };
        // It has happened, so there is nothing left to refuse. The log of the server tells of the failure.
        let _ = self.write(name, origin, details);
    }

    fn write(&self, event: &'static str, origin: &Origin, details: Details<'_>) -> io::Result<()> {
        let time = jiff::Timestamp::UNIX_EPOCH.checked_add(self.runtime.exact_time()).map_err(io::Error::other)?;
        let time = format!("{time:.6}");
        let record = Record { time, event, user: &origin.user, pid: origin.pid, address: origin.address, details };
        let mut health = self.health.lock().unwrap_or_else(PoisonError::into_inner);
        let line = format!("{}{}\n", if health.is_torn { "\n" } else { "" }, serde_json::to_string(&record)?);
        let written = self.file().and_then(|mut file| write_line(&mut file, line.as_bytes(), &mut health.is_torn));
        let path = self.path.display();
        match (&written, std::mem::replace(&mut health.is_failing, written.is_err())) {
            (Err(error), false) => {
                tracing::error!(%path, %error, "cannot write the audit log: logins and audited statements are refused");
            }
            (Ok(()), true) => tracing::warn!(%path, "the audit log can be written again"),
            _ => {}
        }
        written
    }
}

fn is_audited(asked: &Asked, level: AuditStatements) -> bool {
    level
        >= match asked.category {
            Some(Category::Definition) => AuditStatements::Ddl,
            Some(Category::Write) => AuditStatements::Mod,
            Some(Category::Read | Category::Control) | None => AuditStatements::All,
        }
}
