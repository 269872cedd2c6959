//! Draws what the threads do, in phases. Each has its own mix of actions, of isolation levels and of locking.

use sim_core::machine::scaled;
use sim_harness::knobs::Knobs;

use super::operation::{Action, Change, Operation};
use super::schedule::AimedFault;
use sim_hardware::draw::{Draw, MILLION, below, chance};
use sim_harness::swarm::{Swarm, choose};

#[derive(Clone, Copy)]
enum Kind {
    Plain(Action),
    Transfer,
    Raise,
    RaiseAroundError,
    Load,
    Unload,
    Edit,
    Alter,
    Touch,
    Build,
    Trial,
    Aim(AimedFault),
}

/// What stays the same in all phases.
pub(super) struct Workload {
    pub threads: u64,
    pub accounts: u64,
    pub changes_schema: bool,
    pub faults: Vec<AimedFault>,
}

/// Items are unloaded in each phase, because the time of an audit grows with their number.
const FIXED: [(Kind, usize); 4] =
    [(Kind::Trial, 16), (Kind::Transfer, 3), (Kind::Unload, 2), (Kind::Plain(Action::Audit), 3)];

const VARIED: [(Kind, usize); 13] = [
    (Kind::Transfer, 6),
    (Kind::Raise, 4),
    (Kind::RaiseAroundError, 2),
    (Kind::Load, 4),
    (Kind::Plain(Action::Mark), 5),
    (Kind::Plain(Action::Number), 4),
    (Kind::Plain(Action::Count), 4),
    (Kind::Plain(Action::HoldSnapshot), 2),
    (Kind::Plain(Action::AuditPast), 1),
    (Kind::Plain(Action::Vacuum), 1),
    (Kind::Plain(Action::Collect), 2),
    (Kind::Plain(Action::Checkpoint), 1),
    (Kind::Plain(Action::Upkeep), 1),
];

const FIXED_WITH_SCHEMA: [(Kind, usize); 3] = [(Kind::Edit, 28), (Kind::Build, 8), (Kind::Trial, 6)];

const VARIED_WITH_SCHEMA: [(Kind, usize); 8] = [
    (Kind::Edit, 8),
    (Kind::Alter, 3),
    (Kind::Touch, 8),
    (Kind::Plain(Action::Audit), 1),
    (Kind::Plain(Action::HoldSnapshot), 1),
    (Kind::Plain(Action::AuditPast), 1),
    (Kind::Plain(Action::Vacuum), 1),
    (Kind::Plain(Action::Collect), 1),
];

/// The knobs that make a few rows large, each with the chance of that in percent, and with the bytes of those rows.
const THRESHOLDS: [(&str, u64, u64); 5] = [
    ("mvcc.write_buffer", 40, 1_500),
    ("mvcc.spill_chunk", 50, 400),
    ("ddl.index_step", 60, 100),
    ("ddl.small_table", 50, 80),
    ("ddl.memory", 50, 200),
];

pub(super) fn draw_thresholds(random: &mut impl Draw) -> Knobs {
    let draw = |(name, percent, bytes): (&str, u64, u64)| {
        (below(random, 100) < percent).then(|| (name.to_owned(), 1 + below(random, bytes) as usize))
    };
    THRESHOLDS.into_iter().filter_map(draw).collect()
}

struct Phase {
    kinds: Swarm<Kind>,
    focus: u8,
    locks_ppm: u32,
    serializable_ppm: u32,
    rollbacks_ppm: u32,
}

/// Draws operations. The first one is a mark, so that every run writes.
pub(super) fn draw(random: &mut impl Draw, count: usize, workload: &Workload) -> Vec<Operation> {
    let mut phase = Phase::draw(random, workload);
    let operation = |index| {
        if chance(random, MILLION / 40) {
            phase = Phase::draw(random, workload);
        }
        let action = if index == 0 { Action::Mark } else { phase.action(random, workload.accounts) };
        // Builds mostly have the first thread to themselves. Otherwise all threads would soon queue behind one of them.
        let thread = match action {
            _ if !workload.changes_schema || chance(random, 100_000) => below(random, workload.threads),
            Action::Build { .. } => 0,
            _ => 1 + below(random, workload.threads - 1),
        };
        Operation { thread: 1 + thread as u8, action }
    };
    (0..count).map(operation).collect()
}

impl Phase {
    fn draw(random: &mut impl Draw, workload: &Workload) -> Self {
        let (fixed, mut varied) = if workload.changes_schema {
            (&FIXED_WITH_SCHEMA[..], VARIED_WITH_SCHEMA.to_vec())
        } else {
            (&FIXED[..], VARIED.to_vec())
        };
        varied.extend(
            workload.faults.iter().map(|&fault| (Kind::Aim(fault), if fault == AimedFault::Kill { 1 } else { 4 })),
        );
        Self {
            kinds: Swarm::draw(random, fixed, &varied),
            focus: random.draw() as u8,
            locks_ppm: choose(random, &[0, 500_000, MILLION, MILLION]),
            serializable_ppm: choose(random, &[0, 300_000, 800_000]),
            rollbacks_ppm: choose(random, &[100_000, 300_000, 500_000]),
        }
    }

    fn action(&self, random: &mut impl Draw, accounts: u64) -> Action {
        let from = below(random, accounts) as u16;
        let to = below(random, accounts) as u16;
        let amount = 1 + below(random, 99) as u8;
        let focus = self.focus;
        let seed = random.draw() as u32;
        let rolls_back = chance(random, self.rollbacks_ppm);
        let locks = chance(random, self.locks_ppm);
        let change = match self.kinds.choose(random) {
            Kind::Plain(action) => return action,
            Kind::Edit => return Action::Edit { seed, focus, alters: false, rolls_back, locks },
            Kind::Alter => return Action::Edit { seed, focus, alters: true, rolls_back, locks },
            Kind::Touch => return Action::Touch { seed, locks },
            Kind::Build => return Action::Build { seed, focus, locks },
            Kind::Trial => return Action::Trial { seed },
            Kind::Aim(fault) => {
                return Action::Aim {
                    fault,
                    latches: 4 + scaled(random, 255) as u16,
                    at_commit: chance(random, 700_000),
                };
            }
            Kind::Transfer => Change::Transfer { from, to, amount },
            Kind::Raise => Change::Raise { first: from.min(to), amount },
            Kind::RaiseAroundError => Change::RaiseAroundError { first: from, amount },
            Kind::Load => Change::Load { rows: 1 + scaled(random, 40) as u8 },
            Kind::Unload => Change::Unload,
        };
        Action::Change { change, serializable: chance(random, self.serializable_ppm), rolls_back, locks }
    }
}
