//! Advisory locks. Those of a session are counted, and outlive rollbacks. Those of a transaction end with it or its savepoint.

use super::model::{Model, Outcome, assume};
use super::transactions::Access;
use crate::scene::Scene;

/// How often each key is held: exclusively, and shared.
pub type Counts = [[u16; 2]; 2];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Lock,
    LockForTransaction,
    Unlock,
    UnlockAll,
}

#[derive(Clone, Copy)]
pub struct Advisory {
    action: Action,
    key: usize,
    is_shared: bool,
}

impl Advisory {
    pub fn draw(scene: &mut Scene) -> Self {
        let action = if scene.one_in(8) {
            Action::UnlockAll
        } else {
            scene.choose(&[Action::Lock, Action::LockForTransaction, Action::Unlock])
        };
        Self { action, key: scene.below(2), is_shared: scene.one_in(3) }
    }

    pub fn sql(self) -> String {
        let function = match self.action {
            Action::Lock => "pg_try_advisory_lock",
            Action::LockForTransaction => "pg_try_advisory_xact_lock",
            Action::Unlock => "pg_advisory_unlock",
            Action::UnlockAll => return "SELECT pg_advisory_unlock_all()".into(),
        };
        format!("SELECT {function}{}({})", if self.is_shared { "_shared" } else { "" }, self.key)
    }

    pub fn access(self) -> Access {
        if self.action == Action::LockForTransaction { Access::Writes } else { Access::Reads }
    }
}

impl Model {
    pub fn advisory(&mut self, Advisory { action, key, is_shared }: Advisory) -> Outcome<&'static str> {
        assume(!self.session.transaction.is_in_past)?;
        let mut held = self.others.iter().flat_map(|other| [other.locks[key], other.state.locks[key]]);
        let is_free = held.all(|[exclusive, shared]| exclusive == 0 && (is_shared || shared == 0));
        let counts =
            if action == Action::LockForTransaction { &mut self.session.state.locks } else { &mut self.session.locks };
        let count = &mut counts[key][usize::from(is_shared)];
        let result = match action {
            Action::Lock | Action::LockForTransaction if is_free => {
                *count += 1;
                "t"
            }
            Action::Unlock if *count > 0 => {
                *count -= 1;
                "t"
            }
            Action::UnlockAll => {
                *counts = Counts::default();
                ""
            }
            _ => "f",
        };
        Ok(self.select([result]))
    }
}
