//! Pairs of concurrent statements that are right alone, and together violate a constraint. The later commit must fail.
//!
//! Random statements seldom form such a pair. The model is fast, so it searches hundreds of pairs for one.

use super::model::{K, Model, Violations};
use super::statements::Statement;
use super::{Dialogue, TRIES};
use crate::dialogues::rows::Row;
use crate::said::Wrong;

const SERIALIZATION_FAILURE: &str = "40001";

/// Lays the changes of rows in `second` over `first`. `None` if both change one row, which is a conflict anyway.
fn merged(before: &Model, first: &Model, second: &Model) -> Option<Model> {
    let mut both = first.clone();
    for (table, rows) in both.tables.iter_mut().enumerate() {
        for key in before.tables[table].iter().chain(&second.tables[table]).map(|row| row[K]) {
            let [old, one, other]: [Option<Row>; 3] =
                [before, first, second].map(|model| model.tables[table].iter().copied().find(|row| row[K] == key));
            if other == old {
                continue;
            }
            if one != old {
                return None;
            }
            rows.retain(|row| row[K] != key);
            rows.extend(other);
        }
    }
    Some(both)
}

impl Dialogue<'_> {
    /// Returns the model after the winner, if there is a pair.
    pub(super) fn race(&mut self, before: &Model) -> Result<Option<Model>, Wrong> {
        let is_valid = |one: &Statement| one.errors.is_empty() && one.after.pending() == 0;
        let writes = (0..TRIES).map(|_| self.generator.write(self.scene, before));
        let writes: Vec<_> = writes.filter(|one| one.after.tables != before.tables && is_valid(one)).collect();
        let (additions, refused): (Vec<_>, Vec<_>) = (0..self.scene.choose(&[0, 8, 16]))
            .map(|_| self.generator.addition(self.scene, before))
            .partition(is_valid);
        for Statement { sql, errors, .. } in refused.iter().filter(|one| one.after.pending() == 1).take(1) {
            self.attempt(sql, errors, &Violations::new())?;
        }
        let mut pairs =
            additions.iter().chain(&writes).flat_map(|first| writes.iter().map(move |second| [first, second]));
        let violates = |[first, second]: &[&Statement; 2]| {
            merged(before, &first.after, &second.after).is_some_and(|both| both.pending() > 0)
        };
        let Some(mut pair) = pairs.find(violates) else { return Ok(None) };
        pair.rotate_left(self.scene.below(2));
        let [loser, winner] = pair;
        self.begin()?;
        self.expect_rows(&loser.sql, Vec::new())?;
        self.rival.set_up(&self.named(&winner.sql))?;
        // Under READ COMMITTED, a further statement moves the snapshot past the winner.
        let end = self.scene.choose(&["COMMIT", "SELECT * FROM @0; COMMIT"]);
        self.attempt(end, &[SERIALIZATION_FAILURE].into(), &Violations::new())?;
        self.expect_rows("ROLLBACK", Vec::new())?;
        Ok(Some(winner.after.clone()))
    }
}
