//! Races of two clients without locks. Each change would succeed alone. If no order of the two is legal, one must conflict.

use engine::sql::SqlState;

use super::change::Change;
use super::generator::Action;
use super::model::{Model, Row};
use super::new_objects::Feature;
use super::object::{ForeignKey, Id, Kind, Object};
use super::{CHECKING, Dialogue, TRIES};
use crate::said::Wrong;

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

    /// Sends a change if it must succeed, and returns whether it did.
    fn apply_if_legal(&mut self, change: &Change) -> Result<bool, Wrong> {
        let Some(Ok(after)) = change.outcome(&self.model) else { return Ok(false) };
        self.run(&change.template(&self.model))?;
        self.model = after;
        Ok(true)
    }

    /// Gives the orphans of a table parents, or else deletes them, as far as the other constraints allow.
    fn repair_orphans(&mut self, table: Id, key: &ForeignKey) -> Result<(), Wrong> {
        let orphans: Vec<Row> =
            self.model.rows_of(table).filter(|row| self.model.is_orphan(key, row)).cloned().collect();
        for mut row in orphans {
            let delete = Change::Delete(row.number);
            self.generator(None).give_parent(&mut row, key);
            if self.model.is_orphan(key, &row) || !self.apply_if_legal(&Change::Update(row))? {
                self.apply_if_legal(&delete)?;
            }
        }
        Ok(())
    }

    /// Adds or validates a foreign key between two tables. Random rows seldom satisfy one, so they are repaired first.
    fn foreign_key_check(&mut self) -> Result<Option<Contender>, Wrong> {
        for _ in 0..TRIES {
            if let Some((change, _)) = self.draw_once(Action::Create(Feature::ForeignKey))
                && let Change::Create(id, Object { parent, kind: Kind::ForeignKey(key), .. }) = &change
                && key.table != *parent
                && self.model.rows_of(key.table).next().is_some()
                && key.columns.iter().all(|column| !self.model[*column].kind.is_generated())
            {
                self.repair_orphans(*parent, key)?;
                let check = if !key.is_valid && self.apply_if_legal(&change)? { Change::Validate(*id) } else { change };
                return Ok(check.outcome(&self.model).and_then(Result::ok).map(|after| (check, after)));
            }
        }
        Ok(None)
    }

    fn any_check(&mut self) -> Option<Contender> {
        let action = self.scene.choose(&CHECKING);
        self.success(action)
    }

    /// Pairs a change that checks the rows with a write after which it would fail.
    fn with_spoiling_write(&mut self, check: Contender) -> Option<[Contender; 2]> {
        let action = self.scene.choose(&[Action::Insert, Action::Update, Action::Delete]);
        let write = [action, Action::Update].repeat(TRIES).into_iter().find_map(|action| {
            let write = self.success(action)?;
            self.serial([&check, &write]).is_none().then_some(write)
        })?;
        Some(if self.scene.one_in(4) { [write, check] } else { [check, write] })
    }

    /// Pairs a new column of an empty table with a first row that it would refuse. The change then has no row to check.
    fn with_first_row(&mut self) -> Result<Option<[Contender; 2]>, Wrong> {
        self.apply_if_legal(&Change::Truncate { tables: self.model.tables(), cascades: false, restarts: false })?;
        Ok((0..3 * TRIES).find_map(|_| {
            let pair = [self.success(Action::Create(Feature::Column))?, self.success(Action::Insert)?];
            self.serial(pair.each_ref()).is_none().then_some(pair)
        }))
    }

    /// The rival commits between the client's change and its commit.
    pub(super) fn race(&mut self) -> Result<(), Wrong> {
        let pair = if self.scene.one_in(10) && !self.model.tables().is_empty() {
            self.with_first_row()?
        } else {
            let mut prepared = if self.scene.one_in(2) { self.foreign_key_check()? } else { None };
            (0..2).find_map(|_| {
                let check = prepared.take().or_else(|| self.any_check())?;
                self.with_spoiling_write(check)
            })
        };
        let pair = pair.unwrap_or_else(|| self.any_pair());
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
