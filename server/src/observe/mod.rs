//! What operators see of a server: its log, its audit log and its metrics.
//!
//! Connections tell their events to a [`Monitor`], which passes them on to the `Recorder` here. The state of the node is in no
//! event: the [`Endpoint`] asks for it when somebody fetches the metrics.

mod audit;
mod backups;
mod endpoint;
mod facts;
mod log;
mod metrics;
mod queue;
mod signals;
mod turns;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use engine::sql::memory::MemoryBudget;
use engine::sql::{self, redact_passwords};
use engine_postgres::monitor::{Asked, Attempt, Event, Monitor, Observer, Origin};

use self::audit::AuditLog;
pub(crate) use self::endpoint::Endpoint;
pub use self::endpoint::MetricsPort;
pub(crate) use self::facts::{Figures, node_facts};
use self::metrics::Counters;
pub use self::queue::{LOG, LogQueue};
pub(crate) use self::signals::monitored;
pub(crate) use self::turns::Turns;
use crate::expiry::Validity;
use crate::failure::Error;
use crate::runtime::Runtime;
use crate::settings::SharedSettings;

/// The observation of one node. Clones share it.
#[derive(Clone)]
pub(crate) struct Observation {
    pub monitor: Monitor,
    recorder: Arc<Recorder>,
}

impl Observation {
    /// Fails if the audit log cannot be opened.
    pub fn new(settings: SharedSettings, runtime: Arc<dyn Runtime>, memory: MemoryBudget) -> Result<Self, Error> {
        let audit =
            settings.get().audit_log.clone().map(|path| AuditLog::open(path, Arc::clone(&runtime))).transpose()?;
        let recorder = Arc::new(Recorder { settings, runtime, audit, counters: Counters::new(memory) });
        Ok(Self { monitor: Monitor::new(Arc::clone(&recorder) as _), recorder })
    }

    pub fn note_expiry(&self, Validity { file, until, .. }: &Validity) {
        self.recorder.counters.expiries.get_or_create(&[("file", (*file).into())]).set(until.as_second());
    }

    /// Records a reset before it happens. It must not happen if this fails.
    pub fn allow_password_reset(&self) -> std::io::Result<()> {
        tracing::warn!("an operator resets the password of the superuser");
        self.recorder.audit.as_ref().map_or(Ok(()), AuditLog::password_reset)
    }

    /// A connection has found no room on its port.
    pub fn count_refusal(&self) {
        self.recorder.counters.surplus.inc();
    }
}

struct Recorder {
    settings: SharedSettings,
    audit: Option<AuditLog>,
    runtime: Arc<dyn Runtime>,
    counters: Counters,
}

impl Observer for Recorder {
    fn now(&self) -> Duration {
        self.runtime.exact_time()
    }

    fn stopwatch(&self) -> Option<fn() -> Duration> {
        self.runtime.stopwatch()
    }

    fn allow(&self, origin: &Origin, attempt: Attempt<'_>) -> Result<(), sql::Error> {
        if let Some(audit) = &self.audit {
            audit.attempt(origin, attempt, self.settings.get().audit_statements)?;
        }
        if let Attempt::Login = attempt {
            self.counters.logins.inc();
            log::login(origin);
        }
        Ok(())
    }

    fn note(&self, origin: &Origin, event: Event<'_>) {
        self.counters.count(event);
        log::event(origin, event, &self.settings);
        if let Some(audit) = &self.audit {
            audit.event(origin, event, &self.settings);
        }
    }
}

/// The text of a statement without its passwords.
fn redacted(statement: &Asked) -> Cow<'_, str> {
    redact_passwords(statement.text.trim())
}

/// Then its error and its plan may quote the password.
fn has_password(statement: &Asked) -> bool {
    [&statement.text].into_iter().chain(&statement.prepared).any(|text| matches!(redact_passwords(text), Cow::Owned(_)))
}

/// The message of an error, unless that may quote a password.
fn safe_message<'m>(message: &'m str, statement: Option<&Asked>) -> &'m str {
    if statement.is_some_and(has_password) { "(hidden, because the statement has a password)" } else { message }
}
