//! Decides histories in which a value was written to a row more than once, by trying every choice of writers.
//!
//! The first judgement leaves such rows out, so what it finds wrong is wrong whoever wrote what. The levels that it
//! leaves open are judged again under every choice of the writers that were read. A level that holds under one choice
//! holds. A level that is violated under all of them is violated, though each choice may violate it in its own way.
//! Writers whose writes nobody may read under any level (they failed, overwrote the value themselves, or are the reader
//! itself) are chosen only if there are no others. Elements of lists are unique by definition, so lists need no choice.
//!
//! The choices share one search budget in equal parts. If it does not suffice to look at the whole history under each
//! choice, none is tried.

use std::collections::BTreeMap;

use super::anomaly::{Anomaly, Name};
use super::facts::{Chosen, Facts, Unseen};
use super::level::Level;
use super::levels::{COST, Watch, gravity, steps, told};
use super::{Finding, Judgement, Options};
use crate::budget::Stopped;
use crate::history::{History, Micro, Outcome};

/// The maximum number of combinations of choices.
const WAYS: u64 = 4096;

/// A read whose value several writes may have left. `at` is the transaction, the index of its operation and the row.
struct Read {
    at: (u32, u32, u32),
    writes: Vec<u32>,
}

/// Judges the undecided levels again under each choice of writers, until the time is up.
pub(super) fn decide(
    history: &History,
    options: &Options,
    watch: &mut Watch<'_>,
    judgement: &mut Judgement,
) -> Result<(), Stopped> {
    let is_open = |finding: &Finding| matches!(finding, Finding::Undecided { .. });
    let mut open: Vec<Level> =
        judgement.findings.iter().filter(|(_, finding)| is_open(finding)).map(|(level, _)| *level).collect();
    if open.is_empty() {
        return Ok(());
    }
    let Some((reads, ways)) = reads(history, options) else { return Ok(()) };
    let share = options.budget / ways;
    let mut places = vec![0; reads.len()];
    let mut reasons: BTreeMap<Level, String> = BTreeMap::new();
    let mut fallen = Fallen::new();
    loop {
        let chosen: Chosen = reads.iter().zip(&places).map(|(read, place)| (read.at, read.writes[*place])).collect();
        if (watch.clock.stop)() {
            return Ok(());
        }
        let options = Options { levels: open.clone(), budget: share, ..options.clone() };
        let one = told(history, &options, Some(&chosen), watch)?.judgement;
        judgement.comparisons += one.comparisons;
        // A level holds as soon as one choice explains the history.
        for (level, finding) in &one.findings {
            match finding {
                Finding::Holds => {
                    judgement.findings.insert(*level, Finding::Holds);
                    open.retain(|open| open != level);
                }
                Finding::Undecided { reason } => {
                    reasons.entry(*level).or_insert_with(|| reason.clone());
                }
                Finding::Violated { .. } => {}
            }
        }
        fallen.under(one.anomalies);
        if open.is_empty() || !advance(&mut places, &reads) {
            break;
        }
    }
    let repeated = reads.iter().any(|read| read.writes.len() > 1);
    for level in open {
        if fallen.levels.contains(&level) {
            // The anomaly that was added for an earlier level may violate this one too.
            if !judgement.anomalies.iter().any(|known| known.name.violates(level)) {
                judgement.anomalies.push(fallen.anomaly(level, repeated));
            }
        } else if let Some(reason) = reasons.remove(&level) {
            judgement.findings.insert(level, Finding::Undecided { reason });
        }
    }
    judgement.anomalies.sort_by_key(gravity);
    judgement.point();
    Ok(())
}

/// What is violated whichever writers are chosen.
struct Fallen {
    /// The levels that every choice so far violates.
    levels: Vec<Level>,
    /// By name: the first such anomaly under any choice.
    anomalies: BTreeMap<Name, Anomaly>,
}

impl Fallen {
    fn new() -> Self {
        Self { levels: Level::every().collect(), anomalies: BTreeMap::new() }
    }

    /// Takes in the anomalies under one more choice.
    fn under(&mut self, anomalies: Vec<Anomaly>) {
        self.levels.retain(|level| anomalies.iter().any(|anomaly| anomaly.name.violates(*level)));
        for anomaly in anomalies {
            self.anomalies.entry(anomaly.name).or_insert(anomaly);
        }
    }

    /// The anomaly that shows that a level is violated. Another choice may lead to another anomaly, so the name is kept
    /// only if every choice violates all levels that the name violates.
    fn anomaly(&self, level: Level, repeated: bool) -> Anomaly {
        let all = || self.anomalies.values().filter(|anomaly| anomaly.name.violates(level));
        let is_sure = |anomaly: &&Anomaly| {
            let mut violated = Level::every().filter(|other| anomaly.name.violates(*other));
            violated.all(|other| self.levels.contains(&other))
        };
        let sure = all().filter(is_sure).min_by_key(|anomaly| gravity(anomaly));
        let mut anomaly = sure.or_else(|| all().next()).expect("every choice violates the level").clone();
        if sure.is_none() {
            anomaly.name = Name::of_level(level);
            anomaly.message = format!("no choice of writers satisfies {level}");
        }
        if repeated {
            anomaly
                .evidence
                .push("one value was written more than once; no choice of its writer explains the reads".to_owned());
        }
        anomaly
    }
}

/// Moves on to the next combination; false if there is none.
fn advance(places: &mut [usize], reads: &[Read]) -> bool {
    for (place, read) in places.iter_mut().zip(reads) {
        *place += 1;
        if *place < read.writes.len() {
            return true;
        }
        *place = 0;
    }
    false
}

/// The reads with a choice of writers, and the number of combinations; `None` if there are too many.
fn reads(history: &History, options: &Options) -> Option<(Vec<Read>, u64)> {
    let facts = Facts::new(history, 1, Unseen::Absent, None);
    let mut writers: BTreeMap<(u32, i64), Vec<u32>> = BTreeMap::new();
    for (at, write) in (0_u32..).zip(&facts.writes) {
        let may_be_read = write.last && facts.transaction(write.writer).outcome != Outcome::Failed;
        if let Some(value) = write.value.filter(|_| may_be_read) {
            writers.entry((write.object, value)).or_default().push(at);
        }
    }
    let most = WAYS.min(options.budget / COST / steps(history));
    let (mut ways, mut reads) = (1_u64, Vec::new());
    for (reader, transaction) in (0_u32..).zip(&history.transactions) {
        if transaction.outcome == Outcome::Failed {
            continue;
        }
        let mut own: Vec<u64> = Vec::new();
        for (place, micro) in (0_u32..).zip(&transaction.operations) {
            let one;
            let seen: &[(u64, i64)] = match micro {
                Micro::Write { key, .. } => {
                    own.push(*key);
                    continue;
                }
                Micro::Read { key, value: Some(value) } => {
                    one = [(*key, *value)];
                    &one
                }
                Micro::ReadRows { rows, .. } => rows,
                _ => continue,
            };
            for (key, value) in seen.iter().filter(|(key, _)| !own.contains(key)) {
                let Some(object) = facts.row(*key) else { continue };
                let writes = writers.get(&(object, *value)).into_iter().flatten().copied();
                let writes: Vec<u32> = writes.filter(|write| facts.writes[*write as usize].writer != reader).collect();
                // Without a possible writer there is nothing to choose.
                if !writes.is_empty() {
                    ways = ways.saturating_mul(writes.len() as u64);
                    // Each combination costs one judgement of the whole history.
                    if ways > most {
                        return None;
                    }
                    reads.push(Read { at: (reader, place, object), writes });
                }
            }
        }
    }
    Some((reads, ways))
}
