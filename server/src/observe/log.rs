//! Turns the events of connections into those of `tracing`.
//!
//! Each event names its session, because the span of its statement exists only from the level `debug` on.

use engine::sql::SqlState;
use engine::sql::monitor::Outline;
use engine_postgres::monitor::{Event, Origin, Ran};

use super::{has_password, redacted, safe_message};
use crate::settings::SharedSettings;

pub(super) fn login(origin: &Origin) {
    tracing::debug!(
        pid = origin.pid,
        user = &*origin.user,
        address = origin.address.map(|address| address.to_string()),
        "logged in"
    );
}

pub(super) fn event(origin: &Origin, event: Event<'_>, settings: &SharedSettings) {
    let (pid, user) = (origin.pid, &*origin.user);
    match event {
        Event::Refused(state, error) => {
            tracing::info!(user, address = origin.address.map(|address| address.to_string()), %state, error, "refused a connection");
        }
        Event::Failed(state, message, asked) => {
            let error = || safe_message(message, asked);
            let statement = || asked.map(redacted);
            if is_of_server(state) {
                tracing::error!(pid, user, %state, error = error(), statement = statement().as_deref(), "statement failed");
            } else {
                tracing::info!(pid, user, %state, error = error(), statement = statement().as_deref(), "statement failed");
            }
        }
        Event::Ran(ran) => statement(origin, ran, settings),
        Event::Logout => tracing::debug!(pid, user, "logged out"),
        _ => {}
    }
}

/// Whether an error tells of trouble in the server, and not of a mistake of the client.
fn is_of_server(state: SqlState) -> bool {
    state == SqlState::INTERNAL_ERROR || state == SqlState::DISK_FULL
}

fn statement(origin: &Origin, ran: &Ran<'_>, settings: &SharedSettings) {
    let (pid, user, rows) = (origin.pid, &*origin.user, ran.rows);
    let duration_ms = || ran.time.as_micros() as f64 / 1e3;
    if settings.get().log_min_duration_statement.is_some_and(|least| ran.time >= least) {
        let plan = ran.plan.filter(|_| !has_password(ran.statement)).and_then(Outline::outline);
        let statement = &*redacted(ran.statement);
        tracing::warn!(pid, user, duration_ms = duration_ms(), rows, statement, plan, "slow statement");
    } else {
        tracing::debug!(
            pid,
            user,
            duration_ms = duration_ms(),
            rows,
            statement = &*redacted(ran.statement),
            "statement ended"
        );
    }
}
