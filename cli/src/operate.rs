//! `orrery status`, `orrery remove` and `orrery transfer`

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use engine::raft::NodeId;
use server::{Checks, Member, Operator, ReplicaState, Status};

/// The node that takes an order.
#[derive(Args)]
pub struct Target {
    /// The directory of a node on this machine, or the peer address of any node
    #[arg(value_name = "DIRECTORY|HOST:PORT")]
    target: String,
    /// For a peer address with TLS: a directory with ca.crt, node.crt and node.key
    #[arg(long, value_name = "DIR")]
    certificates: Option<PathBuf>,
}

impl Target {
    pub fn connect(&self) -> anyhow::Result<Operator> {
        Ok(Operator::connect(&self.target, self.certificates.as_deref())?)
    }

    /// `None` for an address.
    pub fn directory(&self) -> Option<&Path> {
        Some(Path::new(&self.target)).filter(|path| path.is_dir())
    }
}

#[derive(Args)]
#[command(after_help = "This is the view of one node. It needs no quorum, and so can be out of date.")]
pub struct StatusArguments {
    #[command(flatten)]
    target: Target,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Args)]
#[command(after_help = "The node need not run. If it does, its process ends. Its id is never used again.")]
pub struct RemoveArguments {
    #[command(flatten)]
    target: Target,
    /// The node to remove, as `orrery status` shows it
    id: NodeId,
}

#[derive(Args)]
pub struct TransferArguments {
    #[command(flatten)]
    target: Target,
    /// The next leader. Without it, any other node
    id: Option<NodeId>,
}

pub fn status(StatusArguments { target, json }: &StatusArguments) -> anyhow::Result<ExitCode> {
    let status = target.connect()?.status()?;
    let text = if *json { serde_json::to_string_pretty(&status)? } else { describe(&status) };
    writeln!(io::stdout(), "{text}")?;
    Ok(ExitCode::SUCCESS)
}

pub fn remove(RemoveArguments { target, id }: &RemoveArguments) -> anyhow::Result<ExitCode> {
    target.connect()?.remove(*id)?;
    writeln!(io::stdout(), "node {id} has left the cluster")?;
    Ok(ExitCode::SUCCESS)
}

pub fn transfer(TransferArguments { target, id }: &TransferArguments) -> anyhow::Result<ExitCode> {
    let operator = target.connect()?;
    operator.transfer(*id)?;
    match operator.status()?.leader {
        Some(leader) => writeln!(io::stdout(), "node {leader} leads")?,
        None => writeln!(io::stdout(), "the lead has moved, but the cluster holds another election now")?,
    }
    Ok(ExitCode::SUCCESS)
}

fn describe(status: &Status) -> String {
    let Status { id, term, last_index, commit_index, applied_index, watermark, sessions, .. } = status;
    let readiness = if status.is_ready { "ready" } else { "not ready" };
    let leader = status.leader.map_or("none".into(), |leader| format!("node {leader}"));
    let facts = [
        ("cluster", status.cluster.clone().unwrap_or_else(|| "none: the node does not listen for peers".into())),
        ("node", format!("{id}, {}, {readiness}", status.role.name())),
        ("leader", format!("{leader}, in term {term}")),
        ("log", format!("last {last_index}, committed {commit_index}, applied {applied_index}")),
        ("watermark", watermark.to_string()),
        ("sessions", sessions.to_string()),
    ];
    let unknown = || "-".to_owned();
    let row = |member: &Member| {
        [
            member.id.to_string(),
            if status.leader == Some(member.id) { "leader" } else { member.state.name() }.into(),
            if member.is_connected { "yes" } else { "no" }.into(),
            member.matched_index.map_or_else(unknown, |index| index.to_string()),
            member.peer_address.clone().unwrap_or_else(unknown),
            member.sql_address.clone().unwrap_or_else(unknown),
        ]
    };
    let heading = ["id", "state", "connected", "log", "peers", "clients"].map(String::from);
    let members: Vec<_> = [heading].into_iter().chain(status.members.iter().map(row)).collect();
    let mut tables = vec![aligned(&facts.map(|(name, value)| [name.into(), value])), aligned(&members)];
    tables.extend(status.checks.as_ref().filter(|_| status.members.len() > 1 || status.differs()).map(describe_checks));
    tables.join("\n\n")
}

fn describe_checks(checks: &Checks) -> String {
    let data = match (checks.replica, checks.compared_index) {
        (ReplicaState::Sound, Some(index)) => format!("compared at {index}"),
        (ReplicaState::Sound, None) => "not compared yet".into(),
        (ReplicaState::Outvoted, _) => "differ from a majority's: restart this node to replace them".into(),
        _ => "differ from the leader's: start the missing nodes, or remove the wrong one".into(),
    };
    let mut facts = vec![("data", data)];
    facts.extend(checks.differing_peers.iter().map(|id| ("warning", format!("the data of node {id} differ"))));
    if checks.clock_error_ms != 0 {
        facts.push(("warning", format!("the clock differs from the others by {:+} ms", checks.clock_error_ms)));
    }
    aligned(&facts.into_iter().map(|(name, value)| [name.into(), value]).collect::<Vec<_>>())
}

fn aligned<const N: usize>(rows: &[[String; N]]) -> String {
    let widths: [usize; N] = std::array::from_fn(|column| rows.iter().map(|row| row[column].len()).max().unwrap_or(0));
    let line = |row: &[String; N]| {
        let cells: Vec<_> = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        cells.join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}
