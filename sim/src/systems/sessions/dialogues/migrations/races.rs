//! Two clients without locks, whose changes succeed alone. Validation must keep them from leaving what no order of them would.

use engine::sql::SqlState;

use super::change::Change;
use super::generator::Action;
use super::model::Model;
use super::object::Id;
use super::{CHECKING, Dialogue, TRIES};
use crate::systems::sessions::said::Wrong;

/// A change, and the model after it alone.
type Contender = (Change, Model);

impl Dialogue<'_> {
    /// A change that succeeds and writes, so that its commit is validated.
    fn contender(&mut self) -> Contender {
        loop {
            if let (change, Ok(after)) = self.draw()
                && !matches!(change, Change::Maintain(_) | Change::Set(..) | Change::Replace { .. })
            {
                return (change, after);
            }
        }
    }

    /// What a change that was drawn for the present model makes of a later one, if it still succeeds.
    fn replay(&self, change: &Change, later: &Model) -> Option<Model> {
        let finds_all = Id::all_in(&change.template(&self.model)).all(|id| later.objects.contains_key(&id));
        if finds_all { change.outcome(later)?.ok() } else { None }
    }

    /// The model after both, in the order of their commits if that is possible.
    fn serial(&self, [(own, after_own), (other, after_other)]: [&Contender; 2]) -> Option<Model> {
        self.replay(own, after_other).or_else(|| self.replay(other, after_own))
    }

    /// Prefers two changes that must not both commit.
    fn any_pair(&mut self) -> [Contender; 2] {
        let own = self.contender();
        loop {
            let other = self.contender();
            if self.serial([&own, &other]).is_none() || self.scene.one_in(TRIES) {
                return [own, other];
            }
        }
    }

    fn success(&mut self, action: Action) -> Option<Contender> {
        (0..TRIES).find_map(|_| {
            let (change, outcome) = self.draw_once(action)?;
            Some((change, outcome.ok().filter(|after| *after != self.model)?))
        })
    }

    /// A change that checks the rows, and a write after which it would fail.
    fn check_and_write(&mut self) -> Option<[Contender; 2]> {
        let check = self.scene.choose(&CHECKING);
        let check = self.success(check)?;
        let action = self.scene.choose(&[Action::Insert, Action::Update, Action::Delete]);
        let write = [action, Action::Update].repeat(TRIES).into_iter().find_map(|action| {
            let write = self.success(action)?;
            self.serial([&check, &write]).is_none().then_some(write)
        })?;
        Some(if self.scene.one_in(4) { [write, check] } else { [check, write] })
    }

    /// The rival commits between the client's change and its commit.
    pub(super) fn race(&mut self) -> Result<(), Wrong> {
        let pair = (0..2).find_map(|_| self.check_and_write()).unwrap_or_else(|| self.any_pair());
        let after_both = self.serial(pair.each_ref());
        let [(own, _), (other, after_other)] = pair;
        self.begin()?;
        self.run(&own.template(&self.model))?;
        self.rival.set_up(&self.model.render(&other.template(&self.model)))?;
        match (self.ask("COMMIT"), after_both) {
            (Ok(_), Some(after_both)) => self.advance(after_both),
            (answer, _) => {
                let conflicts = answer.is_err_and(|state| state == SqlState::SERIALIZATION_FAILURE.code());
                self.client.check(conflicts, || "a conflict with the change of the other client".into())?;
                self.advance(after_other)
            }
        }
    }
}
