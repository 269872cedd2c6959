//! The judges of bytecode and of threads. All runs have the same plan, so even the order of the rows must agree.

use engine::knob;

use super::answer::{Answer, Rows};
use super::engine::Parsed;
use super::{Judged, Session};

/// With their least values, the smallest table is worth bytecode and several parts.
const KNOBS: [&str; 4] = ["bytecode.min_rows", "parallel.first_part", "parallel.left_rows", "sort.piece"];

impl Session<'_> {
    pub(super) fn executions(&mut self, sql: &str, statement: &Parsed, answer: &Answer) -> Judged {
        let knobs = || knob::all().into_iter().filter(|knob| KNOBS.contains(&knob.name));
        knobs().for_each(|knob| knob.set(knob.least));
        let ways = [("interpreter", false, 0), ("bytecode", true, 0), ("threads", true, 1 + sql.len() % 4)];
        let answers =
            ways.map(|(judge, bytecode, workers)| (judge, self.engine.ask_executed(statement, bytecode, workers)));
        knobs().for_each(|knob| knob.set(knob.default));
        answers.iter().try_for_each(|(judge, other)| {
            // Batches of other sizes can meet another error first, but never one more or less.
            let both_fail = answer.state().is_some() && other.state().is_some();
            self.agree(judge, sql, answer, judge, other, Rows::InOrder, both_fail)
        })
    }
}
