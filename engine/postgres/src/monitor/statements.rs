//! The totals of `pg_stat_statements`: one entry for each role and normal form of a statement.

use std::collections::BTreeMap;
use std::time::Duration;

use engine::sql::monitor::StatementTotals;
use engine::sql::normalized;

use super::Ran;

/// As PostgreSQL's `pg_stat_statements.max`.
const MAX_ENTRIES: usize = 5_000;

/// So many entries go at once, so that few statements pay for the search.
const EVICTED: usize = MAX_ENTRIES / 20;

const MAX_TEXT_BYTES: usize = 4_096;

/// By the number of the role and the id of the statement.
#[derive(Default)]
pub(super) struct Statements(BTreeMap<(u32, i64), StatementTotals>);

impl Statements {
    pub fn add(&mut self, role: u32, id: i64, ran: &Ran<'_>) {
        match self.0.get_mut(&(role, id)) {
            Some(totals) => add(totals, ran),
            // The entry has gone since the statement began.
            None if ran.is_continued => {}
            None => {
                self.make_room();
                let text = normalized(&ran.statement.text);
                let text = text[..text.floor_char_boundary(MAX_TEXT_BYTES)].into();
                let totals = StatementTotals { role, id, text, min: Duration::MAX, ..StatementTotals::default() };
                add(self.0.entry((role, id)).or_insert(totals), ran);
            }
        }
    }

    /// Removes the entries with the fewest calls, if there is no room for another one.
    fn make_room(&mut self) {
        if self.0.len() < MAX_ENTRIES {
            return;
        }
        let mut by_calls: Vec<_> = self.0.iter().map(|(&key, totals)| (totals.calls, key)).collect();
        for (_, key) in by_calls.select_nth_unstable(EVICTED).0 {
            self.0.remove(key);
        }
    }

    pub fn forget(&mut self, is_meant: &dyn Fn(u32, i64) -> bool) {
        self.0.retain(|&(role, id), _| !is_meant(role, id));
    }

    pub fn all(&self) -> Vec<StatementTotals> {
        self.0.values().cloned().collect()
    }
}

fn add(totals: &mut StatementTotals, ran: &Ran<'_>) {
    totals.rows += ran.rows;
    totals.total += ran.time;
    if !ran.is_continued {
        totals.calls += 1;
        totals.min = totals.min.min(ran.time);
        totals.max = totals.max.max(ran.time);
    }
    totals.squares += ran.time.as_secs_f64() * ran.time.as_secs_f64();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitor::Asked;

    #[test]
    fn rare_statements_make_room_for_new_ones() {
        let statement = Asked { text: "SELECT 1".into(), category: None, prepared: None };
        let ran = Ran { statement: &statement, time: Duration::ZERO, rows: 1, plan: None, is_continued: false };
        let mut statements = Statements::default();
        for id in [0].into_iter().chain(0..3 * MAX_ENTRIES as i64) {
            statements.add(0, id, &ran);
            assert!(statements.0.len() <= MAX_ENTRIES);
        }
        assert_eq!(statements.0[&(0, 0)].calls, 2);
        assert!(statements.0.len() > MAX_ENTRIES - EVICTED);
    }
}
