//! The kinds of faults among which a file and a seed choose, and each fault in words.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use sim_core::hardware::faults::FaultName;
use sim_supervisor::cluster::{Aim, Cue, DiskCall, DiskFailure, FaultKind, Target};

use crate::cluster::name;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    Kill,
    PowerLoss,
    Pause,
    Partition,
    SlowNetwork,
    Reset,
    SlowDisk,
    DiskErrors,
    FullDisk,
    Clock,
    Starve,
    DroppedPages,
    Failover,
    Upgrade,
}

/// In the order of the declaration.
pub(crate) const NAMES: [(Kind, FaultName); 14] = [
    (Kind::Kill, FaultName::Kill),
    (Kind::PowerLoss, FaultName::PowerLoss),
    (Kind::Pause, FaultName::Pause),
    (Kind::Partition, FaultName::Partition),
    (Kind::SlowNetwork, FaultName::SlowNetwork),
    (Kind::Reset, FaultName::Reset),
    (Kind::SlowDisk, FaultName::SlowDisk),
    (Kind::DiskErrors, FaultName::DiskErrors),
    (Kind::FullDisk, FaultName::FullDisk),
    (Kind::Clock, FaultName::Clock),
    (Kind::Starve, FaultName::Starve),
    (Kind::DroppedPages, FaultName::DroppedPages),
    (Kind::Failover, FaultName::Failover),
    (Kind::Upgrade, FaultName::Upgrade),
];

impl Kind {
    pub fn all() -> impl Iterator<Item = Self> {
        NAMES.into_iter().map(|(kind, _)| kind)
    }

    pub fn name(self) -> &'static str {
        NAMES[self as usize].1.word()
    }

    /// Whether it can destroy data that a sync has saved, or seemed to save.
    pub fn is_destructive(self) -> bool {
        matches!(self, Self::DroppedPages | Self::Failover)
    }

    /// Whether a node loses its memory.
    pub fn is_crash(self) -> bool {
        matches!(self, Self::Kill | Self::PowerLoss | Self::Failover | Self::Upgrade)
    }

    /// Whether it is meant for the data on a disk.
    pub fn needs_disk(self) -> bool {
        matches!(self, Self::PowerLoss | Self::SlowDisk | Self::DiskErrors | Self::FullDisk | Self::DroppedPages)
    }

    /// Whether it strikes once, and lasts until the faults end.
    pub fn lasts(self) -> bool {
        matches!(
            self,
            Self::SlowDisk | Self::SlowNetwork | Self::Starve | Self::DroppedPages | Self::Failover | Self::Upgrade
        )
    }

    pub fn list(kinds: &BTreeSet<Self>) -> String {
        FaultName::list(kinds.iter().map(|kind| NAMES[*kind as usize].1))
    }
}

pub(crate) struct About {
    pub kind: Kind,
    /// `None` for a partition.
    pub node: Option<usize>,
    pub text: String,
}

/// Describes a fault in a cluster of so many nodes.
pub(crate) fn about(fault: &FaultKind, nodes: usize) -> About {
    let percent = |ppm: &u32| format!("{} %", f64::from(*ppm) / 1e4);
    let when = |before: &Option<DiskCall>, skip: &u32| match (before.map(call), skip) {
        (None, _) => String::new(),
        (Some(call), 0) => format!(" before its next {call}"),
        (Some(call), _) => format!(" before a {call}, when {skip} more have passed"),
    };
    let (kind, node, text) = match fault {
        FaultKind::Aimed { aim, kind } => {
            let plain = about(kind, nodes);
            return About { text: plain.text + &aim_clauses(aim), ..plain };
        }
        FaultKind::Congestion { node } => (Kind::SlowNetwork, node, "has the other nodes' traffic queued".into()),
        FaultKind::Partition { cuts } => return About { kind: Kind::Partition, node: None, text: links(cuts, nodes) },
        FaultKind::Kill { node, before, skip } => (Kind::Kill, node, format!("is killed{}", when(before, skip))),
        FaultKind::PowerLoss { node, before, skip } => {
            (Kind::PowerLoss, node, format!("loses power{}", when(before, skip)))
        }
        FaultKind::Loss { node, then } => {
            let then =
                then.as_ref().map_or(String::new(), |it| format!(", and then {} {}", name(it.node), runs(&it.command)));
            (Kind::Failover, node, format!("is lost for good{then}"))
        }
        FaultKind::Action(action) => (Kind::Failover, &action.node, runs(&action.command)),
        FaultKind::Upgrade { node, is_graceful } => (
            Kind::Upgrade,
            node,
            format!("{}, to start with the new program", if *is_graceful { "gets SIGTERM" } else { "is killed" }),
        ),
        FaultKind::Pause { node } => (Kind::Pause, node, "is paused".into()),
        FaultKind::SlowNetwork { node, longest, split_ppm } => (
            Kind::SlowNetwork,
            node,
            format!(
                "has its traffic delayed by up to {longest:?}, and {} of it split (UDP: lost or doubled)",
                percent(split_ppm)
            ),
        ),
        FaultKind::Reset { node, ppm } => (Kind::Reset, node, format!("has {} of its connections reset", percent(ppm))),
        FaultKind::SlowDisk { node, calls, ppm, longest } => {
            let calls = calls.iter().map(|it| format!("{}s", call(*it))).collect::<Vec<_>>().join(", ");
            (Kind::SlowDisk, node, format!("waits up to {longest:?} for {} of its {calls}", percent(ppm)))
        }
        FaultKind::FailingDisk { node, failure, ppm } => {
            let (kind, error, calls) = match failure {
                DiskFailure::Write => (Kind::DiskErrors, "EIO", "writes"),
                DiskFailure::Sync => (Kind::DiskErrors, "EIO", "syncs"),
                DiskFailure::Drop => (Kind::DroppedPages, "EIO", "syncs, which drop their pages"),
                DiskFailure::Full => (Kind::FullDisk, "ENOSPC", "writes that need space"),
            };
            (kind, node, format!("gets {error} for {} of its {calls}", percent(ppm)))
        }
        FaultKind::FailingReads { node, ppm } => {
            (Kind::DiskErrors, node, format!("gets EIO for {} of its reads", percent(ppm)))
        }
        FaultKind::ClockJump { node, millis } => (Kind::Clock, node, format!("has its clock moved by {millis:+}ms")),
        FaultKind::ClockDrift { node, ppm } => (Kind::Clock, node, format!("has clocks that drift by {ppm:+} ppm")),
        FaultKind::Starve { node, ppm, longest } => {
            (Kind::Starve, node, format!("has threads that wait up to {longest:?} at {} of their calls", percent(ppm)))
        }
        other => unreachable!("each fault of the supervisor needs a kind: {other:?}"),
    };
    About { kind, node: Some(*node), text: format!("{} {text}", name(*node)) }
}

pub(crate) fn runs(command: &[String]) -> String {
    format!("runs `{}`", command.last().map_or("", String::as_str))
}

/// What a node does when it gives this cue.
pub(crate) fn gives(cue: &Cue) -> String {
    match cue {
        Cue::Request => "gets a request".into(),
        Cue::Reply => "answers a client".into(),
        Cue::Message => "hears from another node".into(),
        Cue::ForwardedRequest => "hears from a node that has a request".into(),
        Cue::Line(text) => format!("prints `{text}`"),
        Cue::Probe(message) => format!("passes the probe `{message}`"),
        Cue::UnusualLine => "prints an unusual line".into(),
        Cue::Maintenance => "begins maintenance".into(),
        Cue::Start => "starts".into(),
        other => unreachable!("each cue of the supervisor needs words: {other:?}"),
    }
}

fn aim_clauses(aim: &Aim) -> String {
    let node = name(aim.node);
    let delay = (!aim.delay.is_zero()).then(|| format!(", {:?} later", aim.delay));
    let cue = aim.cue.as_ref().map(|cue| format!(", when {node} {}", gives(cue)));
    let count = (aim.skip > 0).then(|| format!(" {} times", u64::from(aim.skip) + 1));
    let target = match aim.target {
        Target::Leader => Some(format!(" ({node} stands for the leader)")),
        Target::Any => Some(format!(" ({node} stands for any node)")),
        _ => None,
    };
    [cue, count, delay, target].into_iter().flatten().collect()
}

fn call(call: DiskCall) -> String {
    if call == DiskCall::Name { "directory change".into() } else { format!("{call:?}").to_lowercase() }
}

fn links(cuts: &[(usize, usize)], nodes: usize) -> String {
    let host = |host| if host == nodes { "clients".into() } else { name(host) };
    let link = |&(from, to): &(usize, usize)| {
        if cuts.contains(&(to, from)) {
            (from < to).then(|| format!("{}↔{}", host(from), host(to)))
        } else {
            Some(format!("{}→{}", host(from), host(to)))
        }
    };
    format!("a partition cuts {}", cuts.iter().filter_map(link).collect::<Vec<_>>().join(", "))
}
