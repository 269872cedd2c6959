//! Draws the scenario of a seed.
//!
//! Each seed turns about half of the kinds of faults off, because faults hide each other: a node that is down cannot be slow
//! (Groce et al., "Swarm Testing", 2012). Each kind has a random stream of its own, so `--faults` leaves the others as they are.
//! The first fifth of a run has no fault, so that there is something to lose.
//!
//! Under so many faults, a cluster rarely gets through a change of its leader. So some seeds *chase* the leader with one kind of
//! fault, and have no other brief ones. Likewise, some seeds only play the [`comeback`] of a node that has fallen far behind.

mod aim;
mod comeback;
mod partition;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use scenarios::file::{ClientFaults, IsolationLevel};
use sim_core::hardware::draw::{Dice, Draw as _, MILLION, below, chance};
use sim_core::hardware::streams::stream;
use sim_supervisor::cluster::{Action, DiskCall, DiskFailure, Fault, FaultKind};
use sim_supervisor::dependencies::Dependencies;

use crate::cluster::{Cluster, DURATIONS_US, Failover, shell};
use crate::faults::Kind;
use crate::scenario::{Scenario, fine_timer_slack_us};
use crate::site::Hashes;

/// Each kind that is on strikes once, and at most once more for each such span of the run.
const SPAN_US: u64 = 2_500_000;

pub(crate) fn draw(seed: u64, cluster: &Arc<Cluster>, hashes: &Hashes) -> Scenario {
    let draft = |name| Draft::new(seed, name, cluster);
    let is_on = |kind: &Kind| chance(&mut stream(seed, kind.name(), 1), MILLION / 2);
    let mut kinds: BTreeSet<Kind> = cluster.faults.iter().copied().filter(is_on).collect();
    if kinds.is_empty() {
        kinds.clone_from(&cluster.faults);
    }
    // A file with an upgrade is there to test it.
    kinds.extend(cluster.faults.get(&Kind::Upgrade));
    let mut chase = draft("chase");
    let theme = chase.chasing_kind().map(|kind| chase.chase(kind)).or_else(|| draft("comeback").perhaps_comeback());
    let has_theme = theme.is_some();
    let mut faults = theme.unwrap_or_default();
    for kind in kinds.iter().filter(|kind| !has_theme || kind.lasts()) {
        faults.extend(draft(kind.name()).faults(*kind));
    }
    faults.sort_by_key(|fault| fault.at);
    let mut hardware = draft("hardware");
    let scenario = Scenario {
        seed,
        cluster: with_choices(cluster, seed, draft("isolation").choose(IsolationLevel::ALL)),
        hashes: hashes.clone(),
        dependencies: Dependencies::default(),
        duration_us: cluster.duration_us,
        latency_us: hardware.choose(&[100, 500, 3_000]),
        sync_us: hardware.choose(&[200, 1_000, 5_000]),
        // The coarse timers are those of a kernel that ticks at 250 or 100 Hz.
        timer_slack_us: hardware.choose(&[fine_timer_slack_us(), 4_000, 10_000]),
        faults,
        maintenance: draft("maintenance").maintenance(),
        has_priorities: hardware.below(3) == 0,
    };
    match scenario.cluster.story().filter(|_| cluster.file_on_postgres().is_some()) {
        // The story has all the faults. Messages are so quick that its holds decide the order of the statements.
        Some(story) => Scenario {
            duration_us: story.end_us().clamp(*DURATIONS_US.start(), *DURATIONS_US.end()),
            latency_us: 50,
            // A commit keeps its locks and hides its writes for so long. Nothing else can hold back that of a single statement.
            sync_us: hardware.choose(&[2_000, 5_000, 20_000]),
            timer_slack_us: fine_timer_slack_us(),
            faults: Vec::new(),
            ..scenario
        },
        None => scenario,
    }
}

/// Writes the story of a scenario file into the cluster, and the level if its files leave that open. So a trace names its level, and
/// an older trace that names none still runs as SERIALIZABLE.
fn with_choices(cluster: &Arc<Cluster>, seed: u64, level: IsolationLevel) -> Arc<Cluster> {
    let (duration, has) = (Duration::from_micros(cluster.duration_us), |kind| cluster.faults.contains(&kind));
    let faults = ClientFaults { reset: has(Kind::Reset), kill: has(Kind::Kill), pause: has(Kind::Pause) };
    let client = cluster.built_in_client().and_then(|client| client.with_drawn_story(seed, duration, faults));
    let with_level = |client: sim_clients::Client| client.with_drawn_isolation(level).unwrap_or(client);
    client.map_or_else(|| Arc::clone(cluster), |client| Arc::new(cluster.with_client(with_level(client))))
}

/// Makes a kill or a power loss from its node, the call for which it waits, and how many of those it lets pass.
type Crash = fn(usize, Option<DiskCall>, u32) -> FaultKind;

const KILL: Crash = |node, before, skip| FaultKind::Kill { node, before, skip };
const POWER_LOSS: Crash = |node, before, skip| FaultKind::PowerLoss { node, before, skip };

/// The random choices of one kind of fault.
struct Draft<'a> {
    dice: Dice,
    cluster: &'a Cluster,
}

/// When a fault begins, and how long it lasts.
#[derive(Clone, Copy)]
struct Span {
    at_us: u64,
    for_us: u64,
}

impl Span {
    fn of(self, kind: FaultKind) -> Fault {
        Fault { at: Duration::from_micros(self.at_us), duration: Duration::from_micros(self.for_us), kind }
    }
}

impl<'a> Draft<'a> {
    fn new(seed: u64, name: &str, cluster: &'a Cluster) -> Self {
        Self { dice: Dice::of([stream(seed, name, 0).draw(), 0, 0, 0]), cluster }
    }

    fn faults(mut self, kind: Kind) -> Vec<Fault> {
        let count = if kind.lasts() { 1 } else { 1 + self.below(1 + self.cluster.duration_us / SPAN_US) };
        let episode = |_| {
            let span = self.span();
            self.episode(kind, span)
        };
        let episodes: Vec<_> = (0..count).map(episode).collect();
        episodes
            .into_iter()
            .flat_map(|episode| if kind.lasts() { episode } else { self.perhaps_aim(episode) })
            .collect()
    }

    /// Draws what happens at one moment, to one node or to several.
    fn episode(&mut self, kind: Kind, brief: Span) -> Vec<Fault> {
        // Slowness alone breaks little. It widens the windows that other faults must hit, so it lasts.
        let lasting = Span { at_us: self.calm_us(), for_us: self.cluster.duration_us - self.calm_us() };
        let all: Vec<usize> = (0..self.cluster.nodes.len()).collect();
        let (one, some) = (vec![self.choose(&all)], self.subset(&all));
        let few = self.choose(&[&one, &one, &some, &all]);
        let on = |nodes: &[usize], span: Span, fault: &dyn Fn(usize) -> FaultKind| {
            nodes.iter().map(|&node| span.of(fault(node))).collect()
        };
        let before = self.choose(&[None, None, Some(DiskCall::Write), Some(DiskCall::Sync), Some(DiskCall::Name)]);
        let ppm = self.choose(&[50_000, 250_000, MILLION]);
        let longest = Duration::from_millis(self.choose(&[5, 20, 80]));
        let failing = |failure, ppm| on(&one, brief, &|node| FaultKind::FailingDisk { node, failure, ppm });
        match kind {
            Kind::Kill => self.crashes(few, brief, before, KILL),
            Kind::PowerLoss => self.crashes(few, brief, before, POWER_LOSS),
            Kind::Pause => self.pause(one[0], brief),
            Kind::Partition => self.partition(brief),
            Kind::SlowNetwork => {
                on(&some, lasting, &|node| FaultKind::SlowNetwork { node, longest, split_ppm: ppm / 4 })
            }
            Kind::Reset => {
                on(&one, Span { for_us: 0, ..brief }, &|node| FaultKind::Reset { node, ppm: ppm.max(MILLION / 2) })
            }
            Kind::SlowDisk => {
                let calls = self.subset(&[DiskCall::Read, DiskCall::Write, DiskCall::Sync, DiskCall::Name]);
                on(&some, lasting, &|node| FaultKind::SlowDisk { node, calls: calls.clone(), ppm, longest })
            }
            // Many servers read only while they recover, so this fault lasts.
            Kind::DiskErrors if self.below(4) == 0 => {
                on(&one, lasting, &|node| FaultKind::FailingReads { node, ppm: ppm / 4 })
            }
            Kind::DiskErrors => failing(self.choose(&[DiskFailure::Write, DiskFailure::Sync]), ppm),
            Kind::FullDisk => failing(DiskFailure::Full, MILLION),
            Kind::DroppedPages => self.dropped_pages(one[0], lasting, ppm / 4),
            Kind::Clock => {
                let (node, sign) = (one[0], self.choose(&[-1, 1]));
                let jump = FaultKind::ClockJump { node, millis: (sign * self.choose(&[100, 5_000, 3_600_000])).into() };
                let drift = FaultKind::ClockDrift { node, ppm: sign * self.choose(&[10_000, 100_000, 400_000]) };
                vec![brief.of(self.choose(&[jump, drift]))]
            }
            Kind::Starve => on(&some, lasting, &|node| FaultKind::Starve { node, ppm: ppm / 20, longest }),
            Kind::Upgrade => self.rolling_upgrade(all),
            Kind::Failover => {
                let Failover { lose, on, command } = self.cluster.failover.as_ref().expect("the file was checked");
                vec![
                    brief
                        .of(FaultKind::Loss { node: *lose, then: Some(Action { node: *on, command: shell(command) }) }),
                ]
            }
        }
    }

    /// Upgrades one node after the other, in any order. A quarter of the seeds stops early, so that the last reads meet both programs.
    fn rolling_upgrade(&mut self, mut nodes: Vec<usize>) -> Vec<Fault> {
        let count = if self.below(4) == 0 { 1 + self.below(nodes.len() as u64) } else { nodes.len() as u64 };
        let turn_us = (self.cluster.duration_us - self.calm_us()) / (count + 1);
        let upgrade = |turn| {
            let node = nodes.swap_remove(self.below(nodes.len() as u64) as usize);
            let at_us = self.calm_us() + turn * turn_us + self.below(turn_us / 2);
            Span { at_us, for_us: 1 + self.below(turn_us / 2) }
                .of(FaultKind::Upgrade { node, is_graceful: self.below(3) > 0 })
        };
        (0..count).map(upgrade).collect()
    }

    /// Nodes may crash again while they recover. That takes only milliseconds, so a random time would miss it. The time of the
    /// restart is known only if the first crash waits for no call.
    fn crashes(&mut self, nodes: &[usize], span: Span, before: Option<DiskCall>, crash: Crash) -> Vec<Fault> {
        let mut faults: Vec<Fault> = nodes.iter().map(|&node| span.of(crash(node, before, 0))).collect();
        let restart = Span { at_us: span.at_us + span.for_us, for_us: 1_000 };
        for &node in nodes {
            if before.is_none() && restart.at_us + restart.for_us < self.cluster.duration_us && self.below(3) > 0 {
                let call = self.choose(&[DiskCall::Write, DiskCall::Sync, DiskCall::Name]);
                faults.push(restart.of(crash(node, Some(call), self.below_one_of(&[8, 16, 64]) as u32)));
            }
        }
        faults
    }

    /// After a plain pause, a node reads all news of its peers at once. If these are late, it acts on what it knew before.
    fn pause(&mut self, node: usize, span: Span) -> Vec<Fault> {
        let can_congest = self.cluster.nodes.len() > 1 && self.cluster.faults.contains(&Kind::SlowNetwork);
        if !can_congest || self.below(8) == 0 {
            return vec![span.of(FaultKind::Pause { node })];
        }
        let later_us = self.below(span.for_us / 8);
        // The queue drains in the last eighth.
        let paused = Span { at_us: span.at_us + later_us, for_us: span.for_us * 7 / 8 - later_us };
        vec![span.of(FaultKind::Congestion { node }), paused.of(FaultKind::Pause { node })]
    }

    /// The fault lasts, because most files are rarely synced. The page cache hides its damage, so it ends with a power loss.
    fn dropped_pages(&self, node: usize, span: Span, ppm: u32) -> Vec<Fault> {
        let failing = span.of(FaultKind::FailingDisk { node, failure: DiskFailure::Drop, ppm });
        let end = Span { at_us: self.cluster.duration_us - 1, for_us: 1 }.of(FaultKind::PowerLoss {
            node,
            before: None,
            skip: 0,
        });
        if self.cluster.faults.contains(&Kind::PowerLoss) { vec![failing, end] } else { vec![failing] }
    }

    fn calm_us(&self) -> u64 {
        self.cluster.duration_us / 5
    }

    /// From far less than an election timeout to several of them.
    fn span(&mut self) -> Span {
        let whole_us = self.cluster.duration_us;
        let at_us = self.calm_us() + self.below(whole_us * 3 / 4);
        let longest_us = self.choose(&[100_000, 1_000_000, 4_000_000]);
        Span { at_us, for_us: (1_000 + self.below(longest_us)).min(whole_us - at_us) }
    }

    fn below(&mut self, bound: u64) -> u64 {
        below(&mut self.dice, bound)
    }

    fn below_one_of(&mut self, bounds: &[u64]) -> u64 {
        let bound = self.choose(bounds);
        self.below(bound)
    }

    fn choose<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.below(items.len() as u64) as usize].clone()
    }

    /// At least one of the items.
    fn subset<T: Copy>(&mut self, items: &[T]) -> Vec<T> {
        let mask = 1 + self.below((1 << items.len()) - 1);
        (0..items.len()).filter(|place| mask >> place & 1 == 1).map(|place| items[place]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::tests::changed;

    /// How many of 100 seeds have each kind of fault.
    fn seeds_by_kind(old: &str, new: &str) -> Vec<(Kind, usize)> {
        let cluster = Arc::new(changed(old, new).unwrap());
        let kinds = |seed| {
            let scenario = draw(seed, &cluster, &Hashes::new());
            scenario.validate().unwrap();
            scenario.faults.iter().map(|fault| scenario.about(fault).kind).collect()
        };
        let seeds: Vec<BTreeSet<Kind>> = (0..100).map(kinds).collect();
        Kind::all().map(|kind| (kind, seeds.iter().filter(|kinds| kinds.contains(&kind)).count())).collect()
    }

    /// Up to half of the seeds chase the leader or play a comeback, and have no other brief faults.
    #[test]
    fn each_harmless_kind_is_on_in_at_least_about_a_quarter_of_the_seeds() {
        for nodes in ["count = 1", "count = 2", "count = 9"] {
            for (kind, seeds) in seeds_by_kind("count = 5", nodes) {
                assert!(
                    if kind.is_destructive() || kind == Kind::Upgrade { seeds == 0 } else { (15..85).contains(&seeds) },
                    "{kind:?}: {seeds}"
                );
            }
        }
    }

    #[test]
    fn a_power_loss_follows_dropped_pages() {
        let seeds = seeds_by_kind("#top", "faults = ['power-loss', 'dropped-pages']");
        assert!(seeds.contains(&(Kind::PowerLoss, 100)), "{seeds:?}");
    }

    #[test]
    fn some_crashes_wait_for_a_recovery() {
        let cluster = Arc::new(changed("#top", "faults = ['kill']").unwrap());
        let mut seconds = 0;
        for faults in (0..80).map(|seed| draw(seed, &cluster, &Hashes::new()).faults) {
            for second in &faults {
                let FaultKind::Kill { node, skip: 1.., .. } = second.kind else { continue };
                let kind = FaultKind::Kill { node, before: None, skip: 0 };
                assert!(faults.iter().any(|first| first.kind == kind && first.at + first.duration == second.at));
                seconds += 1;
            }
        }
        assert!(seconds >= 5, "{seconds}");
    }

    #[test]
    fn a_file_can_allow_only_the_destructive_kinds() {
        let allowed = "faults = ['failover', 'dropped-pages']\nfailover = { lose = 1, on = 2, command = 'promote' }";
        for (kind, seeds) in seeds_by_kind("#top", allowed) {
            assert_eq!(seeds > 0, kind.is_destructive(), "{kind:?}");
        }
    }
}
