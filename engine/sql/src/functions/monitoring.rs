//! Functions that act on the server: signals to other sessions, and the reset of statistics.
//!
//! They take effect at once, also if the statement then fails. So a routine can end a session and then take its locks.

use super::{Caller, Scalar, functions};
use crate::error::notice::Severity;
use crate::error::{Error, Failure, SqlState};
use crate::names::SessionId;
use crate::settings::monitor::{self, Facts, Signal};
use crate::system::access::role_oid;
use crate::system::activity::Reach;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "pg_cancel_backend"[caller](pid: Integer) -> Boolean, volatile = signal(caller, pid, Signal::Cancel)?;
    "pg_terminate_backend"[caller](pid: Integer) -> Boolean, volatile = signal(caller, pid, Signal::Terminate)?;
    "pg_stat_statements_reset"[caller]() -> Text, volatile = reset(caller, 0, 0, 0)?;
    "pg_stat_statements_reset"[caller](user: Integer, database: Integer, query: Integer) -> Text, volatile =
        reset(caller, user, database, query)?;
    "orrery_last_commit"[caller]() -> Integer, volatile = caller.inputs()?.last_commit().map(|position| position as i64);
};

fn signal(caller: Caller<'_>, pid: i64, signal: Signal) -> Result<bool, Failure> {
    let inputs = caller.inputs()?;
    let (Some(facts), Some(monitored)) = (inputs.facts()?, inputs.monitored()) else {
        return Err(Error::unsupported("a signal to a session without a server").into());
    };
    let Some(target) = facts.sessions.iter().find(|session| i64::from(monitor::pid(session.client)) == pid) else {
        caller.variables()?.tell(Severity::Warning, missing(&facts, pid));
        return Ok(false);
    };
    let catalog = caller.catalog()?;
    let reach = Reach::of(&catalog)?;
    let verb = if signal == Signal::Cancel { "cancel the statement of" } else { "end" };
    if catalog.role_numbered(target.role, &target.user)?.has("superuser") && !matches!(reach, Reach::Superuser) {
        return Err(denied(&format!("only a superuser can {verb} a superuser's session")));
    }
    if !reach.includes(target.role) {
        return Err(denied(&format!("only a superuser or a member of {:?} can {verb} its session", target.user)));
    }
    if signal == Signal::Cancel && pid == i64::from(monitored.monitor.pid()) {
        return Err(Error::new(SqlState::QUERY_CANCELED, "the statement was cancelled").into());
    }
    monitored.signal(target.serial, signal);
    Ok(true)
}

/// Says why no session of this node has a pid.
fn missing(facts: &Facts, pid: i64) -> String {
    // No pid has the two highest bits.
    let owner = (1..1 << 30).contains(&pid).then(|| u64::from(SessionId(pid as u64).node()));
    let mut others = facts.node.iter().flat_map(|node| node.members.iter().filter(|member| member.id != node.id));
    match others.find(|member| Some(member.id) == owner) {
        Some(member) => {
            let address = member.sql_address.as_ref().map(|address| format!(" at {address}")).unwrap_or_default();
            format!("PID {pid} belongs to node {}: connect to that node{address}, and signal it there", member.id)
        }
        None => format!("no session has the PID {pid}"),
    }
}

fn denied(reason: &str) -> Failure {
    Error::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("permission denied: {reason}")).into()
}

/// An argument of 0 means all. The result stands for `void`.
fn reset(caller: Caller<'_>, user: i64, database: i64, query: i64) -> Result<&'static str, Failure> {
    caller.catalog()?.require_superuser("pg_stat_statements_reset")?;
    let matches = |wanted: i64, found: i64| wanted == 0 || wanted == found;
    if let Some(monitored) = caller.inputs()?.monitored() {
        let is_meant = |role, id| matches(user, role_oid(role)) && matches(database, 1) && matches(query, id);
        monitored.monitor.forget_statements(&is_meant);
    }
    Ok("")
}
