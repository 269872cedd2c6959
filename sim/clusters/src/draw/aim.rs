//! Draws the aims of faults, and the moments of maintenance.
//!
//! A server idles most of the time, so a fault at a random moment rarely meets a request, and hardly ever a rare step such as a
//! snapshot. Therefore half of the brief faults wait for a cue, or for the leader.

use std::time::Duration;

use sim_supervisor::cluster::{Aim, Cue, Fault, FaultKind, Maintenance, Target};

use super::{Draft, SPAN_US, Span};
use crate::cluster::shell;
use crate::faults::{self, Kind};

/// A node that has no traffic for so long is down or unused.
const TRAFFIC_TIMEOUT: Duration = Duration::from_millis(500);

/// Fewer nodes cannot elect another leader.
const FEWEST_FOR_ELECTION: usize = 3;

impl Draft<'_> {
    /// Leaves half of the episodes as they are.
    pub(super) fn perhaps_aim(&mut self, episode: Vec<Fault>) -> Vec<Fault> {
        if self.below(2) == 0 {
            return episode;
        }
        let cluster = self.cluster;
        let mut rare = vec![Cue::UnusualLine];
        if !cluster.cues.is_empty() {
            rare.push(Cue::Line(self.choose(&cluster.cues)));
        }
        if !cluster.reach.is_empty() {
            rare.push(Cue::Probe(self.choose(&cluster.reach)));
        }
        if cluster.has_maintenance() {
            rare.push(Cue::Maintenance);
        }
        let aim = if self.below(2) == 0 {
            let target = self.choose(&[Target::Named, Target::Leader]);
            self.at_traffic(if cluster.nodes.len() > 1 { target } else { Target::Named })
        } else {
            let cue = self.choose(&rare);
            self.at_rare_step(cue)
        };
        self.aim(episode, &aim)
    }

    /// The kind of fault with which this seed chases the leader, if it does. Mostly it is a pause, because only there the old
    /// leader comes back without having noticed anything.
    pub(super) fn chasing_kind(&mut self) -> Option<Kind> {
        let mut kinds = vec![Kind::Pause; 4];
        kinds.extend([Kind::Partition, Kind::Kill, Kind::PowerLoss]);
        kinds.retain(|kind| self.cluster.faults.contains(kind));
        let is_possible = self.cluster.nodes.len() >= FEWEST_FOR_ELECTION && !kinds.is_empty();
        (is_possible && self.below(3) == 0).then(|| self.choose(&kinds))
    }

    /// Hits one leader after the other, each for long enough that the rest can elect the next.
    pub(super) fn chase(&mut self, kind: Kind) -> Vec<Fault> {
        let whole_us = self.cluster.duration_us - self.calm_us();
        // Most elections take less than a second.
        let round_us = self.choose(&[2_000_000, 2_000_000, 2_000_000, 4_000_000]);
        let rounds = (whole_us / round_us).max(1);
        let round_us = whole_us / rounds;
        let mut faults = Vec::new();
        for round in 0..rounds {
            let at_us = self.calm_us() + round * round_us + self.below(round_us / 10);
            let span = Span { at_us, for_us: round_us * 3 / 4 + self.below(round_us / 8) };
            let episode = self.episode(kind, span);
            let aim = self.at_traffic(Target::Leader);
            faults.extend(self.aim(episode, &aim));
        }
        faults
    }

    /// Each command runs in about half of the seeds.
    pub(super) fn maintenance(&mut self) -> Vec<Maintenance> {
        let (cluster, mut all) = (self.cluster, Vec::new());
        for (node, own) in cluster.nodes.iter().enumerate() {
            for command in &own.maintenance {
                let count = self.below(2) * (1 + self.below(1 + cluster.duration_us / SPAN_US));
                for _ in 0..count {
                    let at = Duration::from_micros(self.below(cluster.duration_us));
                    all.push(Maintenance::new(at, node, shell(command)));
                }
            }
        }
        all.sort_by_key(|maintenance| maintenance.at);
        all
    }

    fn at_traffic(&mut self, target: Target) -> Aim {
        let mut cues = vec![Cue::Request, Cue::Reply];
        if self.cluster.nodes.len() > 1 {
            // Most messages are heartbeats. A forwarded request has work under way on several nodes.
            cues.extend([Cue::Message, Cue::ForwardedRequest, Cue::ForwardedRequest, Cue::ForwardedRequest]);
        }
        let mut aim = Aim::default();
        aim.target = target;
        aim.cue = Some(self.choose(&cues));
        aim.skip = self.below_one_of(&[1, 1, 8]) as u32;
        aim.timeout = TRAFFIC_TIMEOUT;
        // The work on a request is still ahead. The other cues mark a step that is soon over.
        let delays_us: &[u64] = if aim.cue == Some(Cue::Request) { &[1, 300, 3_000] } else { &[1, 1, 1, 1_000] };
        aim.delay = Duration::from_micros(self.below_one_of(delays_us));
        aim
    }

    fn at_rare_step(&mut self, cue: Cue) -> Aim {
        let mut aim = Aim::default();
        aim.target = Target::Any;
        // One event often brings many unusual lines.
        aim.skip = self.below_one_of(if cue == Cue::UnusualLine { &[4, 32] } else { &[1, 2] }) as u32;
        aim.timeout = Duration::MAX;
        // A command needs some time to reach its server.
        let delays_us: &[u64] = if cue == Cue::Maintenance { &[10_000, 50_000] } else { &[1, 1_000, 10_000] };
        aim.delay = Duration::from_micros(self.below_one_of(delays_us));
        aim.cue = Some(cue);
        aim
    }

    /// All faults of the episode wait for the same cue, and keep their distances.
    pub(super) fn aim(&self, episode: Vec<Fault>, common: &Aim) -> Vec<Fault> {
        let Some(first) = episode.first() else { return episode };
        let (at, node) = (first.at, self.most_affected(&first.kind));
        let left = Duration::from_micros(self.cluster.duration_us).saturating_sub(at);
        let aimed = |fault: Fault| {
            let mut aim = common.clone();
            aim.node = node;
            // Even without its cue, the fault should meet the clients.
            aim.timeout = aim.timeout.min(left * 3 / 4);
            aim.delay += fault.at.saturating_sub(at);
            Fault { at, duration: fault.duration, kind: FaultKind::Aimed { aim, kind: Box::new(fault.kind) } }
        };
        episode.into_iter().map(aimed).collect()
    }

    fn most_affected(&self, fault: &FaultKind) -> usize {
        let nodes = self.cluster.nodes.len();
        let node = match fault {
            FaultKind::Partition { cuts } => {
                (0..nodes).max_by_key(|node| cuts.iter().filter(|(from, to)| from == node || to == node).count())
            }
            _ => faults::about(fault, nodes).node,
        };
        node.expect("each fault affects a node")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use super::*;
    use crate::draw::draw;
    use crate::file::tests::changed;
    use crate::site::Hashes;

    #[test]
    fn seeds_draw_each_cue_with_each_of_its_targets() {
        let file = "cues = ['saved']\nduration = '100ms'\n[[node]]\nmaintenance = ['compact']";
        let (cluster, mut aims) = (Arc::new(changed("#top\n[[node]]", file).unwrap()), BTreeSet::new());
        for scenario in (0..100).map(|seed| draw(seed, &cluster, &Hashes::new())) {
            scenario.validate().unwrap();
            for fault in scenario.faults {
                if let FaultKind::Aimed { aim, .. } = fault.kind {
                    aims.insert(format!("{:?} {:?}", aim.target, aim.cue));
                }
            }
        }
        assert_eq!(aims.len(), 12, "{aims:?}");
    }
}
