//! Draws the schedule of faults.
//!
//! Faults that start at a fixed time are over by the horizon: crashed nodes run again, and partitions are healed. Full
//! faults may take down any number of nodes at the same time, because acknowledged writes must survive that.
//!
//! These faults are one *round*, which is all that a run of the usual length has. Nobody knows in advance how long a run with
//! more operations takes. So it gets round after round, for as long as its clients may run.

use super::{CLASSES, Fault, FaultKind, When};
use crate::FaultsMode;
use crate::draw::{Record, Region, Size, class};
use crate::validate::MAX_FAULTS;

/// No fault starts at a fixed time before this, so that the cluster can elect a first leader.
const QUIET_US: u64 = 300_000;

/// About the most draws of all rounds together. A run that would have more has calm times between its rounds, so that
/// the schedule stays within [`MAX_FAULTS`].
const MAX_DRAWS: u64 = 1_500;

/// So many faults are left to the draws that add theirs to the schedule.
const FOR_OTHER_DRAWS: usize = 64;

/// How many bytes the region of faults has before the first fault.
pub const FAULTS_HEADER: usize = 128;
/// How many bytes each fault takes.
pub const FAULT_RECORD: usize = 48;

/// How many classes have their choices in the header. Stored corpora fix its size.
const IN_HEADER: usize = 16;

/// How seeds draw the faults of a file.
pub(super) struct Class {
    /// How frequent these faults are, relative to the other classes.
    pub(super) weight: u64,
    /// Whether these faults are too severe for light scenarios.
    pub(super) heavy: bool,
    /// Adds faults to the schedule.
    pub(super) draw: fn(&mut Draft<'_>),
}

impl Class {
    /// Reads its choices even if the class is off, so that the others get the same bytes.
    fn draw_weight(&self, record: &mut Record<FAULTS_HEADER>, mode: FaultsMode) -> u64 {
        let on = class(record, mode) && (mode == FaultsMode::Full || !self.heavy);
        let drawn = record.range(1, 4) * self.weight;
        if on { drawn } else { 0 }
    }
}

/// The choices from which a fault is drawn, and the schedule to which it is added.
pub(super) struct Draft<'a> {
    pub(super) record: Record<FAULT_RECORD>,
    /// The node that the fault hits.
    pub(super) node: u8,
    /// When the fault happens, unless it waits for an event.
    pub(super) at_us: u64,
    /// How long the fault may last, so that it is over by the horizon.
    pub(super) for_us: u64,
    pub(super) size: &'a Size,
    pub(super) mode: FaultsMode,
    /// The periods in which a node is down because of a crash, as start and end.
    pub(super) down: &'a mut Vec<(u64, u64)>,
    faults: &'a mut Vec<Fault>,
}

/// Draws all faults of a run. The `lasting` ones begin before the others.
pub(crate) fn schedule(region: &mut Region<'_>, size: &Size, mode: FaultsMode, lasting: Vec<FaultKind>) -> Vec<Fault> {
    let mut faults: Vec<Fault> =
        lasting.into_iter().map(|kind| Fault { when: When::Time { us: QUIET_US }, kind }).collect();
    let mut all: Record<FAULTS_HEADER> = region.record();
    let (first, later) = CLASSES.split_at(IN_HEADER);
    let mut weights: Vec<u64> = first.iter().map(|of| of.draw_weight(&mut all, mode)).collect();
    let count = match mode {
        FaultsMode::None => 0,
        FaultsMode::Light => all.range(1, 5),
        FaultsMode::Full => all.scale(4, 40),
    };

    let longest_us = all.scale(500_000, 8_000_000);
    let messages = all.scale(4, 16) as u32;
    // Some runs have none of the later classes, so that crashes and partitions stay as frequent in them.
    let (has_later, mut more) = (all.percent(60), all.more::<FAULTS_HEADER>());
    weights.extend(later.iter().filter(|_| has_later).map(|of| of.draw_weight(&mut more, mode)));
    if weights.iter().all(|&weight| weight == 0) {
        return faults;
    }
    let round = Round { size, mode, weights, count, longest_us, messages };
    faults.extend(round.draw(region));
    for start_us in later_starts(size, count) {
        // Events are counted from the start of the run, so those of a later round would come in the first one.
        let delayed = |Fault { when, kind }| Some(Fault { when: When::Time { us: start_us + When::us(when)? }, kind });
        let later: Vec<Fault> = round.draw(region).into_iter().filter_map(delayed).collect();
        if faults.len() + later.len() + FOR_OTHER_DRAWS <= MAX_FAULTS {
            faults.extend(later);
        }
    }
    // The sort is stable, so faults of the same moment stay in the order in which they were drawn.
    faults.sort_by_key(|fault| fault.when);
    faults
}

/// When the rounds after the first one begin, if each has `count` draws.
fn later_starts(size: &Size, count: u64) -> impl Iterator<Item = u64> {
    let end_us = if size.is_long() { size.safety_us() } else { 0 };
    let period_us = size.horizon_us.max(end_us * count / MAX_DRAWS);
    (1..).map(move |round| round * period_us).take_while(move |&start_us| start_us < end_us)
}

/// What all rounds of a schedule have in common.
struct Round<'a> {
    size: &'a Size,
    mode: FaultsMode,
    /// By class.
    weights: Vec<u64>,
    /// How many times a class is drawn, which then adds its faults.
    count: u64,
    longest_us: u64,
    /// After how many messages leaders are cut off, if the run is unsettled.
    messages: u32,
}

impl Round<'_> {
    /// Draws the faults of one round. Their times count from its start.
    fn draw(&self, region: &mut Region<'_>) -> Vec<Fault> {
        let Self { size, mode, ref weights, count, longest_us, messages } = *self;
        let (mut faults, mut down) = (Vec::new(), Vec::new());
        if size.unsettled && mode == FaultsMode::Full {
            let kind = FaultKind::ShortReigns { for_us: size.horizon_us * 3 / 4, messages };
            faults.push(Fault { when: When::Time { us: QUIET_US }, kind });
        }
        for _ in 0..count {
            let mut record: Record<FAULT_RECORD> = region.record();
            let class = CLASSES[record.weighted(weights)];
            let at_us = record.range(QUIET_US, size.horizon_us * 9 / 10);
            let for_us = record.scale(30_000, longest_us).min(size.horizon_us - at_us);
            let node = 1 + record.below(u64::from(size.nodes)) as u8;
            (class.draw)(&mut Draft { record, node, at_us, for_us, size, mode, down: &mut down, faults: &mut faults });
        }
        faults
    }
}

impl Draft<'_> {
    /// Adds a fault at the drawn time.
    pub(super) fn push(&mut self, kind: FaultKind) {
        self.push_after(0, kind);
    }

    /// Adds a fault at some time after the drawn one.
    pub(super) fn push_after(&mut self, later_us: u64, kind: FaultKind) {
        self.push_when(When::Time { us: self.at_us + later_us }, kind);
    }

    pub(super) fn push_when(&mut self, when: When, kind: FaultKind) {
        self.faults.push(Fault { when, kind });
    }

    /// Returns the drawn time, or an event of the drawn node.
    pub(super) fn moment(&mut self) -> When {
        let Self { ref mut record, node, at_us, .. } = *self;
        match record.weighted(&[60, 15, 15, 5, 5]) {
            0 => When::Time { us: at_us },
            1 => When::Synced { node, count: record.scale(2, 400) },
            2 => When::Appended { node, index: record.scale(2, 200) },
            3 => When::Applied { node, index: record.scale(2, 200) },
            _ => When::Leads { node, count: record.range(1, 3) },
        }
    }

    /// Draws at least one node, in some order.
    pub(super) fn some_nodes(&mut self) -> Vec<u8> {
        let (mask, turn) = (self.record.byte(), self.record.byte());
        let mut nodes: Vec<u8> = (1..=self.size.nodes).filter(|&id| mask & (1 << (id % 8)) != 0).collect();
        if nodes.is_empty() {
            nodes = (1..=self.size.nodes).collect();
        }
        let turn = usize::from(turn) % nodes.len();
        nodes.rotate_left(turn);
        nodes
    }
}
