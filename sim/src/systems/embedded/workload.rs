//! Draws what the threads do, in phases. Each has its own mix of actions, of isolation levels and of locking.

use super::operation::{Action, Change, Operation};
use crate::hardware::draw::{Draw, MILLION, below, chance};
use crate::systems::store::swarm::{Swarm, choose};

#[derive(Clone, Copy)]
enum Kind {
    Plain(Action),
    Transfer,
    Raise,
    RaiseAroundError,
    Load,
    Unload,
}

/// Items are unloaded in each phase, because the time of an audit grows with their number.
const FIXED: [(Kind, usize); 3] = [(Kind::Transfer, 3), (Kind::Unload, 2), (Kind::Plain(Action::Audit), 3)];

const VARIED: [(Kind, usize); 12] = [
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
];

struct Phase {
    kinds: Swarm<Kind>,
    locks_ppm: u32,
    serializable_ppm: u32,
    rollbacks_ppm: u32,
}

/// Draws operations. The first one is a mark, so that every run writes.
pub(super) fn draw(random: &mut impl Draw, count: usize, threads: u64, accounts: u64) -> Vec<Operation> {
    let mut phase = Phase::draw(random);
    let operation = |index| {
        if chance(random, MILLION / 40) {
            phase = Phase::draw(random);
        }
        let action = if index == 0 { Action::Mark } else { phase.action(random, accounts) };
        Operation { thread: 1 + below(random, threads) as u8, action }
    };
    (0..count).map(operation).collect()
}

impl Phase {
    fn draw(random: &mut impl Draw) -> Self {
        Self {
            kinds: Swarm::draw(random, &FIXED, &VARIED),
            locks_ppm: choose(random, &[0, 500_000, MILLION]),
            serializable_ppm: choose(random, &[0, 300_000, 800_000]),
            rollbacks_ppm: choose(random, &[0, 100_000, 300_000]),
        }
    }

    fn action(&self, random: &mut impl Draw, accounts: u64) -> Action {
        let from = below(random, accounts) as u16;
        let to = below(random, accounts) as u16;
        let amount = 1 + below(random, 99) as u8;
        let change = match self.kinds.choose(random) {
            Kind::Plain(action) => return action,
            Kind::Transfer => Change::Transfer { from, to, amount },
            Kind::Raise => Change::Raise { first: from.min(to), amount },
            Kind::RaiseAroundError => Change::RaiseAroundError { first: from, amount },
            Kind::Load => Change::Load { rows: 1 + below(random, 60) as u8 },
            Kind::Unload => Change::Unload,
        };
        Action::Change {
            change,
            serializable: chance(random, self.serializable_ppm),
            rolls_back: chance(random, self.rollbacks_ppm),
            locks: chance(random, self.locks_ppm),
        }
    }
}
