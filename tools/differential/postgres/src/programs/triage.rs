//! Chooses the mismatches that are worth shrinking.
//!
//! One frequent fault can cause thousands of mismatches, and a rare one can have the same symptom, such as "other results". So the next
//! *example* is always the mismatch that least resembles all earlier examples. Chen and others call that "furthest point first", in
//! *Taming Compiler Fuzzers* (2013). A shrunk example has little more than the words that its fault needs, so a mismatch resembles it by
//! the share of these words that it also has.

use std::collections::BTreeSet;

use super::pair::Mismatch;
use sql_programs::Program;

/// The resemblance of a mismatch that has all words of an example, in percent.
const SAME: usize = 100;

/// A program up to its mismatch.
#[derive(Clone)]
pub struct Finding {
    pub number: u64,
    pub program: Program,
    pub mismatch: Mismatch,
}

/// The keywords and the names of functions. Shorter words are mostly the names of tables and columns.
fn words(sql: &str) -> impl Iterator<Item = &str> {
    sql.split(|c: char| !c.is_alphabetic() && c != '_').filter(|word| word.len() > 2)
}

impl Finding {
    /// The words of the statement that got different answers, and those of the whole program.
    fn words(&self) -> [BTreeSet<&str>; 2] {
        let steps = self.program.0.iter();
        let statement = steps.clone().rfind(|step| step.session == self.mismatch.session);
        [
            statement.iter().flat_map(|step| words(&step.text)).collect(),
            steps.flat_map(|step| words(&step.text)).collect(),
        ]
    }

    /// From 0, for another symptom, to [`SAME`].
    fn resemblance(&self, example: &Self) -> usize {
        if self.mismatch.symptom() != example.mismatch.symptom() {
            return 0;
        }
        let shares = example.words().into_iter().zip(self.words()).map(|(needed, present)| {
            (SAME * needed.intersection(&present).count()).checked_div(needed.len()).unwrap_or(SAME)
        });
        (shares.sum::<usize>() / 2).max(1)
    }
}

#[derive(Default)]
pub struct Triage {
    /// The other mismatches, each with its greatest resemblance to an example.
    waiting: Vec<(usize, Finding)>,
    pub examples: Vec<Finding>,
}

impl Triage {
    pub fn add(&mut self, finding: Finding) {
        let resemblance = self.examples.iter().map(|example| finding.resemblance(example)).max();
        self.waiting.push((resemblance.unwrap_or(0), finding));
    }

    /// Takes the next example. Beyond `most` examples, only a new symptom gets one.
    pub fn take_next(&mut self, most: usize) -> Option<Finding> {
        let limit = if self.examples.len() < most { SAME } else { 1 };
        let candidates = self.waiting.iter().enumerate().filter(|(_, (resemblance, _))| *resemblance < limit);
        let (at, _) = candidates.min_by_key(|(_, (resemblance, _))| *resemblance)?;
        Some(self.waiting.remove(at).1)
    }

    pub fn keep(&mut self, example: Finding) {
        for (resemblance, finding) in &mut self.waiting {
            *resemblance = finding.resemblance(&example).max(*resemblance);
        }
        self.examples.push(example);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sql_programs::{Answer, Kind};

    #[test]
    fn a_frequent_fault_hides_no_rare_one() {
        let order = |most| {
            let mut triage = Triage::default();
            for (number, (kind, script)) in (0..).zip([
                (Kind::Results, "SELECT sqrt(v) FROM a;"),
                (Kind::Results, "DELETE FROM b;\nSELECT id, sqrt(u) FROM b;"),
                (Kind::Results, "SELECT abs(v) FROM a;"),
                (Kind::Results, "SELECT sqrt(1) FROM a;\nUPDATE a SET v = nextval('s');"),
                (Kind::MissingWait, "SELECT sqrt(v) FROM a;"),
            ]) {
                let mismatch =
                    Mismatch { kind, session: 0, answers: [Answer::Idle, Answer::Idle], lock: String::new() };
                triage.add(Finding { number, program: Program::parse(script).unwrap(), mismatch });
                // The others come when there is an example already.
                if number == 0 {
                    let first = triage.take_next(most).unwrap();
                    triage.keep(first);
                }
            }
            while let Some(finding) = triage.take_next(most) {
                triage.keep(finding);
            }
            triage.examples.iter().map(|example| example.number).collect::<Vec<_>>()
        };
        assert_eq!(order(9), [0, 4, 3, 2]);
        assert_eq!(order(1), [0, 4]);
    }
}
