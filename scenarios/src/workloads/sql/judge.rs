//! Compares the answers to scripts, and the final tables, with those of a database in a single process.
//!
//! If the outcome of a script is unknown, the judge follows both possibilities, each with its own database, until an
//! answer excludes one. That is sound because the client made sure that the script took effect before its next one or
//! never would.
//!
//! Scripts with `random()`, `now()` or sequences have many right answers. For them a world has several references, and the
//! cluster must have what these [agree on](super::compare).

use std::collections::{BTreeMap, BTreeSet};

use checkers::{OperationRef, Verdict, Violation};
use engine::sql::types::Value;

use super::compare::{Answer, fails_on_another_row, fits, heading, rows_fit};
use super::inputs::may_vary;
use super::reference::Reference;
use crate::judge::Run;
use crate::recorder::{Observation, Script};
use crate::shown::Shown as _;
use crate::workloads::FinalRead;

/// How many worlds the judge may follow for one client.
const MAX_WORLDS: usize = 64;

/// How many references a world has if answers may vary. A few can agree by chance, so more are asked before a run fails.
const REFERENCES: [u64; 3] = [4, 24, 192];

/// The scripts of one client, and how they are judged.
#[derive(Clone, Copy)]
struct Case<'a> {
    client: u64,
    scripts: &'a [&'a Script],
    references: u64,
    has_clocks: bool,
    spills: bool,
}

/// The databases in which some of the scripts of unknown outcome have taken effect.
struct World {
    references: Vec<Reference>,
    /// The indexes of all scripts that have taken effect.
    happened: Vec<usize>,
}

/// What a client that has passed adds to the verdict.
struct Passed {
    comparisons: u64,
    /// The tables that its scripts may have left.
    tables: BTreeSet<String>,
}

/// Checks the scripts of all clients.
pub(super) fn check(run: &Run<'_>) -> Verdict {
    let Run { recorder, final_read, has_clocks, spills, .. } = *run;
    let mut clients: BTreeMap<u64, Vec<&Script>> = BTreeMap::new();
    for script in &recorder.scripts {
        clients.entry(script.client).or_default().push(script);
    }
    let mut comparisons = 0;
    let mut known = BTreeSet::new();
    for (client, scripts) in clients {
        let judge = |references| Case { client, scripts: &scripts, references, has_clocks, spills }.judge(final_read);
        let mut result = judge(1);
        for references in REFERENCES {
            if matches!(result, Err(Verdict::Fail(_))) && scripts.iter().any(|script| may_vary(&script.statements)) {
                result = judge(references);
            }
        }
        match result {
            Ok(passed) => {
                comparisons += passed.comparisons;
                known.extend(passed.tables);
            }
            Err(verdict) => return verdict,
        }
    }
    // The tables of all clients are known now, so any other table is wrong.
    if let Some(table) = final_read.and_then(|read| read.tables.keys().find(|table| !known.contains(*table))) {
        let message = format!("the final tables include {table:?}, which no script created");
        return violation("unknown-table", message, Vec::new(), None);
    }
    Verdict::Pass { comparisons }
}

impl Case<'_> {
    fn judge(self, final_read: Option<&FinalRead>) -> Result<Passed, Verdict> {
        let mut passed = Passed { comparisons: 0, tables: BTreeSet::new() };
        let worlds = self.follow(&mut passed.comparisons)?;
        let Some(read) = final_read else { return Ok(passed) };
        // It may stay open which world is right. So the tables of each count as known, and it is enough that one agrees.
        let differences: Vec<Option<String>> = worlds.iter().map(|world| world.difference(read, &mut passed)).collect();
        match differences.into_iter().collect::<Option<Vec<String>>>() {
            Some(all) => Err(violation("other-table", format!("client {}: {}", self.client, all[0]), Vec::new(), None)),
            None => Ok(passed),
        }
    }

    /// Runs the scripts. Returns the worlds in which all answers are those that the client got.
    fn follow(self, comparisons: &mut u64) -> Result<Vec<World>, Verdict> {
        let client = self.client;
        let mut worlds = vec![self.world(Vec::new())];
        for (place, script) in self.scripts.iter().enumerate() {
            let Some(answers) = &script.answers else {
                merge(&mut worlds);
                if worlds.len() * 2 > MAX_WORLDS {
                    let reason = format!("client {client} has too many scripts with an unknown outcome");
                    return Err(Verdict::GaveUp { reason, comparisons: *comparisons });
                }
                // In the present worlds, the script has not taken effect. Add a world for each in which it has.
                let with =
                    worlds.iter().map(|world| self.world(world.happened.iter().copied().chain([place]).collect()));
                let with: Vec<World> = with.collect();
                worlds.extend(with);
                continue;
            };
            *comparisons += answers.len() as u64;
            // If no world is left, the evidence is that of the first one.
            let mut first = None;
            worlds.retain_mut(|world| {
                world.happened.push(place);
                let Some(evidence) = world.objection(script, answers, self.spills) else { return true };
                first.get_or_insert(evidence);
                false
            });
            if worlds.is_empty() {
                let at = script.at;
                let message = format!(
                    "{}: a script got other answers than from a database in a single process",
                    Observation { client, at_ns: at }
                );
                return Err(violation(
                    "other-answer",
                    message,
                    first.unwrap_or_default(),
                    Some(OperationRef::Call { client, at }),
                ));
            }
        }
        Ok(worlds)
    }

    /// Runs the scripts with these indexes in new databases.
    fn world(self, happened: Vec<usize>) -> World {
        let references = (0..self.references).map(|number| {
            let mut reference = Reference::new(number, self.has_clocks);
            for &place in &happened {
                reference.run(self.scripts[place]);
            }
            reference
        });
        World { references: references.collect(), happened }
    }
}

/// Removes worlds that equal another one, so that their number does not double with each unknown outcome.
fn merge(worlds: &mut Vec<World>) {
    if worlds.len() > 1 {
        let mut known = BTreeSet::new();
        worlds.retain(|world| known.insert(world.references.iter().map(Reference::contents).collect::<Vec<_>>()));
    }
}

impl World {
    /// Runs a script. If an answer of the cluster does not fit, returns the evidence.
    fn objection(&mut self, script: &Script, answers: &[Answer], spills: bool) -> Option<Vec<String>> {
        let all: Vec<Vec<Answer>> = self.references.iter_mut().map(|reference| reference.run(script)).collect();
        let expected = |place: usize| all.iter().map(|answers| &answers[place]).collect::<Vec<_>>();
        let wrong = (0..answers.len()).find(|&place| {
            let (sql, expected, found) = (&script.statements[place], expected(place), &answers[place]);
            !(fits(&expected, found) || spills && fails_on_another_row(sql, &expected, found))
        })?;
        let mut lines: Vec<String> = script.statements[..=wrong].iter().map(|sql| format!("{sql};")).collect();
        lines.push(format!("  in one process: {}", text(&all[0][wrong])));
        lines.push(format!("  here:           {}", text(&answers[wrong])));
        Some(lines)
    }

    /// Compares the final tables with those of this world, and describes the first difference.
    fn difference(&self, read: &FinalRead, passed: &mut Passed) -> Option<String> {
        let tables: Vec<Vec<String>> = self.references.iter().map(Reference::tables).collect();
        passed.tables.extend(tables.iter().flatten().cloned());
        passed.comparisons += tables[0].len() as u64;
        tables[0].iter().filter(|table| tables.iter().all(|of_one| of_one.contains(table))).find_map(|table| {
            let expected: Vec<Vec<Vec<Value>>> =
                self.references.iter().map(|reference| reference.rows(table)).collect();
            let holds = match read.tables.get(table) {
                Some(found) if rows_fit(&expected.iter().map(Vec::as_slice).collect::<Vec<_>>(), found) => return None,
                Some(found) => found.shown(),
                None => "nothing: it does not exist".to_owned(),
            };
            Some(format!("table {table:?} should hold {} and holds {holds}", expected[0].shown()))
        })
    }
}

fn text(answer: &Answer) -> String {
    match answer {
        Ok(output) if heading(output).is_empty() => output.shown(),
        Ok(output) => format!("{} as ({})", output.shown(), heading(output).join(", ")),
        Err(error) => format!("error {}: {error}", error.state.code()),
    }
}

fn violation(anomaly: &str, message: String, evidence: Vec<String>, script: Option<OperationRef>) -> Verdict {
    let operations = script.into_iter().collect();
    Verdict::Fail(Violation { checker: "sql", anomaly: anomaly.to_owned(), message, evidence, at: None, operations })
}
