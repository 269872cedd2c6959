//! The views of the server's [`Facts`]: `pg_stat_activity`, `pg_stat_statements`, `orrery_node` and `orrery_members`.
//!
//! As in PostgreSQL, a user sees what others do only with the privileges of their roles, or of `pg_monitor`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::access::role_oid;
use super::{DATABASE, Known, Reader, Result, globals};
use crate::catalog::{Catalog, MONITOR};
use crate::settings::monitor::{Activity, Facts, MemberFacts, NodeFacts, State, StatementTotals, WaitEvent, pid};
use crate::syntax::redact::redact_passwords;
use crate::types::special::Inet;
use crate::types::{TimestampTz, Value};

const HIDDEN: &str = "<insufficient privilege>";

/// So many bytes of a statement are shown.
const MAX_QUERY_BYTES: usize = 4_096;

/// The roles whose sessions the current user may watch and signal.
pub(crate) enum Reach {
    Superuser,
    Roles(BTreeSet<u32>),
}

impl Reach {
    pub fn of(catalog: &Catalog<'_>) -> Result<Self> {
        let user = catalog.user()?;
        Ok(if user.has("superuser") { Self::Superuser } else { Self::Roles(catalog.groups(&user, true)?) })
    }

    pub fn may_watch(&self, role: u32) -> bool {
        self.includes(role) || self.includes(MONITOR)
    }

    pub fn includes(&self, role: u32) -> bool {
        match self {
            Self::Superuser => true,
            Self::Roles(roles) => roles.contains(&role),
        }
    }
}

/// The rows of one of the views.
pub(super) fn rows(reader: Reader<'_>, view: &str) -> Result<Vec<Known>> {
    let Some(facts) = facts(reader)? else {
        return Ok(if view == "pg_stat_activity" { Vec::from_iter(globals::activity(reader)?) } else { Vec::new() });
    };
    let reach = Reach::of(&reader.caller.catalog()?)?;
    Ok(match view {
        "pg_stat_activity" => facts.sessions.iter().map(|session| activity(reader, session, &reach)).collect(),
        "pg_stat_statements" => facts.statements.iter().map(|totals| statement(totals, &reach)).collect(),
        "orrery_node" => facts.node.iter().map(node).collect(),
        "orrery_members" => facts.node.iter().flat_map(|node| &node.members).map(member).collect(),
        _ => unreachable!("{view} shows no facts"),
    })
}

/// `None` without a monitor, and for a listing that serves only to find the types of a stored text.
pub(super) fn facts(reader: Reader<'_>) -> Result<Option<Arc<Facts>>> {
    match reader.caller.inputs() {
        Ok(inputs) if !reader.roles.is_empty() => Ok(inputs.facts()?),
        _ => Ok(None),
    }
}

fn activity(reader: Reader<'_>, session: &Activity, reach: &Reach) -> Known {
    let role = role_oid(session.role);
    let public = row! {
        datid: 1, datname: DATABASE, pid: i64::from(pid(session.client)), usesysid: role,
        usename: reader.role_name(role), application_name: &*session.application,
    };
    if !reach.may_watch(session.role) {
        return row! { public; query: HIDDEN };
    }
    let state = match session.state {
        State::Active => "active",
        State::Idle => "idle",
        State::IdleInTransaction => "idle in transaction",
        State::IdleInFailedTransaction => "idle in transaction (aborted)",
    };
    let (wait_type, wait) = match session.wait {
        _ if session.state != State::Active => Some(("Client", "ClientRead")),
        Some(WaitEvent::Lock) => Some(("Lock", "lock")),
        Some(WaitEvent::Snapshot) => Some(("IPC", "RaftRead")),
        Some(WaitEvent::Sequence) => Some(("IPC", "RaftSequence")),
        Some(WaitEvent::Commit) => Some(("IPC", "RaftCommit")),
        None => None,
    }
    .unzip();
    let query = redact_passwords(session.query.as_deref().unwrap_or_default().trim());
    let address = session.address.map(|address| address.ip().to_canonical());
    row! {
        public;
        client_addr: address.and_then(|address| Inet::new(address, if address.is_ipv4() { 32 } else { 128 })),
        client_port: session.address.map_or(-1, |address| i64::from(address.port())),
        backend_start: time(session.session_start), xact_start: session.transaction_start.map(time),
        query_start: session.query_start.map(time), state_change: time(session.state_change),
        wait_event_type: wait_type, wait_event: wait, state: state, query_id: session.query_id,
        query: &query[..query.floor_char_boundary(MAX_QUERY_BYTES)], backend_type: "client backend",
    }
}

fn time(since_1970: Duration) -> TimestampTz {
    let whole = TimestampTz::from_unix_millis(since_1970.as_millis() as u64);
    TimestampTz { micros: whole.micros + i64::from(since_1970.subsec_micros() % 1_000), ..whole }
}

fn statement(totals: &StatementTotals, reach: &Reach) -> Known {
    let is_shown = reach.may_watch(totals.role);
    let (calls, milliseconds) = (totals.calls as f64, |time: Duration| time.as_nanos() as f64 / 1e6);
    let mean = milliseconds(totals.total) / calls;
    let variance = totals.squares * 1e6 / calls - mean * mean;
    row! {
        userid: role_oid(totals.role), dbid: 1, toplevel: true, queryid: is_shown.then_some(totals.id),
        query: if is_shown { &*totals.text } else { HIDDEN }, calls: number(totals.calls),
        total_exec_time: milliseconds(totals.total), min_exec_time: milliseconds(totals.min),
        max_exec_time: milliseconds(totals.max), mean_exec_time: mean,
        stddev_exec_time: if totals.calls > 1 { variance.max(0.0).sqrt() } else { 0.0 }, rows: number(totals.rows),
    }
}

fn node(node: &NodeFacts) -> Known {
    row! {
        cluster: node.cluster.as_deref(), id: number(node.id), role: &*node.role, leader: node.leader.map(number),
        term: number(node.term), last_index: number(node.last_index), commit_index: number(node.commit_index),
        applied_index: number(node.applied_index), watermark: number(node.watermark), sessions: number(node.sessions),
        is_ready: node.is_ready,
    }
}

fn member(member: &MemberFacts) -> Known {
    row! {
        id: number(member.id), state: &*member.state, peer_address: member.peer_address.as_deref(),
        sql_address: member.sql_address.as_deref(), is_connected: member.is_connected,
        matched_index: member.matched_index.map(number),
    }
}

pub(super) fn number(number: u64) -> Value {
    Value::Integer(number as i64)
}
