//! Counters: Jepsen's `counter`, and Maelstrom's `g-counter` and `pn-counter`, whose reads may lag.
//!
//! A read includes the additions that were acknowledged before it began. It may include each other addition that began
//! before the read ended and did not fail. With +5 acknowledged, and +2 and -1 timed out, a read is between 4 and 7. A
//! read outside of these bounds is stale if leaving out acknowledged additions explains it, and else unexpected.
//!
//! An eventual counter may be stale until its final reads. These must be exact: 4, 5, 6 or 7 above, but only 5 or 7
//! without the -1.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde_json::Value;

use super::findings::{Findings, Stop};
use super::operation::whole_number;
use super::{Anomaly, Operation};
use crate::history::Outcome;

/// The most ranges of possible sums that are kept apart. Beyond that, all numbers between them count as possible.
const MAX_RANGES: usize = 1024;

/// An addition that has not failed, with its amount.
type Addition<'a> = (&'a Operation, i128);

pub(super) fn check(operations: &[Operation], initial: i64, findings: &mut Findings<'_>) -> Result<(), Stop> {
    let counter = Counter::of(operations, initial, findings)?;
    for read in reads(operations) {
        counter.check_bounds(read, Anomaly::StaleRead, findings)?;
        findings.compared += 1;
    }
    Ok(())
}

pub(super) fn check_eventual(operations: &[Operation], initial: i64, findings: &mut Findings<'_>) -> Result<(), Stop> {
    let counter = Counter::of(operations, initial, findings)?;
    let is_final = finality(operations, &counter, findings);
    let sums = counter.final_sums(findings)?;
    for read in reads(operations) {
        let is_final = is_final(read);
        let anomaly = if is_final { Anomaly::Diverged } else { Anomaly::StaleRead };
        let is_within_bounds = counter.check_bounds(read, anomaly, findings)?;
        let value = answer(read)?;
        let range = sums.get(sums.partition_point(|range| *range.end() < value));
        let is_possible = range.is_some_and(|range| range.contains(&value));
        if is_final && is_within_bounds && counter.is_settled_for(read) && !is_possible {
            findings.add(Anomaly::Diverged, || {
                let message = format!("no choice of the additions of unknown outcome gives the final value {value}");
                (message, [read].into_iter().chain(counter.unknown().map(|(addition, _)| addition)))
            });
        }
        findings.compared += usize::from(is_final);
    }
    findings.count("final_reads", reads(operations).filter(|read| is_final(read)).count());
    Ok(())
}

fn reads(operations: &[Operation]) -> impl Iterator<Item = &Operation> {
    operations.iter().filter(|operation| operation.name == "read" && operation.is_ok())
}

/// The number that a read returned. A counter that was not found has counted nothing.
fn answer(read: &Operation) -> Result<i128, Stop> {
    match &read.answered {
        Value::Null => Ok(0),
        value => whole_number(value).map(i128::from).ok_or_else(|| read.malformed("a whole number", value)),
    }
}

/// Returns the test of whether a read is final. Logs do not mark final reads: there, a read is final if it is the last
/// call of its process and began after all additions.
fn finality<'a>(
    operations: &'a [Operation],
    counter: &'a Counter<'a>,
    findings: &mut Findings<'_>,
) -> impl Fn(&Operation) -> bool + use<'a> {
    let has_marks = operations.iter().any(|operation| operation.marks.is_final);
    let mut last_invocations: BTreeMap<&str, u64> = BTreeMap::new();
    if !has_marks {
        findings
            .note("no read is marked :final?: the last call of each process counts, if it reads after all additions");
        last_invocations.extend(operations.iter().map(|operation| (operation.process.as_str(), operation.invoke)));
    }
    move |read| {
        let is_last = last_invocations.get(read.process.as_str()) == Some(&read.invoke);
        read.marks.is_final || is_last && counter.is_settled_for(read)
    }
}

struct Counter<'a> {
    initial: i128,
    begun: Timeline<'a>,
    acknowledged: Timeline<'a>,
}

/// Additions in the order of some time, with running sums.
struct Timeline<'a> {
    additions: Vec<Addition<'a>>,
    /// `sums[n]` has the sums of the first `n` additions.
    sums: Vec<Sums>,
}

#[derive(Clone, Copy, Default)]
struct Sums {
    negative: i128,
    positive: i128,
}

impl<'a> Timeline<'a> {
    fn new(additions: Vec<Addition<'a>>) -> Self {
        let mut sums = vec![Sums::default()];
        for (place, &(_, amount)) in additions.iter().enumerate() {
            let Sums { negative, positive } = sums[place];
            sums.push(Sums { negative: negative + amount.min(0), positive: positive + amount.max(0) });
        }
        Self { additions, sums }
    }

    /// The sums of the additions at the start that satisfy the condition, and the last of them.
    fn prefix(&self, condition: impl Fn(&Operation) -> bool) -> (Sums, Option<&'a Operation>) {
        let length = self.additions.partition_point(|(addition, _)| condition(addition));
        (self.sums[length], self.additions[..length].last().map(|(addition, _)| *addition))
    }
}

impl<'a> Counter<'a> {
    fn of(operations: &'a [Operation], initial: i64, findings: &mut Findings<'_>) -> Result<Self, Stop> {
        let mut begun = Vec::new();
        for addition in operations.iter().filter(|operation| operation.name != "read" && !operation.has_failed()) {
            findings.spend(1)?;
            let amount = match (addition.name, &addition.asked) {
                ("add", _) => whole_number(addition.argument()),
                (_, Value::Null) => Some(1),
                (_, amount) => whole_number(amount),
            };
            let amount = i128::from(amount.ok_or_else(|| addition.malformed("a whole number", addition.argument()))?);
            begun.push((addition, if addition.name == "decrement" { -amount } else { amount }));
        }
        let mut acknowledged: Vec<_> = begun.iter().copied().filter(|(addition, _)| addition.is_ok()).collect();
        acknowledged.sort_by_key(|(addition, _)| addition.complete);
        findings.count("reads", reads(operations).count());
        findings.count("acknowledged", acknowledged.len());
        Ok(Self { initial: initial.into(), begun: Timeline::new(begun), acknowledged: Timeline::new(acknowledged) })
    }

    fn unknown(&self) -> impl Iterator<Item = Addition<'a>> {
        self.begun.additions.iter().copied().filter(|(addition, _)| addition.outcome == Outcome::Unknown)
    }

    /// Whether all additions had begun, and all acknowledgements had arrived, when the read began.
    fn is_settled_for(&self, read: &Operation) -> bool {
        self.begun.additions.last().is_none_or(|(addition, _)| addition.invoke < read.invoke)
            && self.acknowledged.additions.last().is_none_or(|(addition, _)| addition.complete < read.invoke)
    }

    /// Returns whether the read is within its bounds. If it lags behind them, that is reported as `lagging`.
    fn check_bounds(&self, read: &'a Operation, lagging: Anomaly, findings: &mut Findings<'_>) -> Result<bool, Stop> {
        findings.spend(1)?;
        let value = answer(read)?;
        let (possible, last_begun) = self.begun.prefix(|addition| addition.invoke <= read.complete);
        let (certain, last_acknowledged) = self.acknowledged.prefix(|addition| addition.complete < read.invoke);
        let lowest = self.initial + certain.positive + possible.negative;
        let highest = self.initial + certain.negative + possible.positive;
        if (lowest..=highest).contains(&value) {
            return Ok(true);
        }
        let may_lag = (possible.negative..=possible.positive).contains(&(value - self.initial));
        let (anomaly, last) = if may_lag { (lagging, last_acknowledged) } else { (Anomaly::Unexpected, last_begun) };
        findings.add(anomaly, || {
            let right = if lowest == highest { lowest.to_string() } else { format!("{lowest} to {highest}") };
            (format!("a read returned {value}, but the additions so far give {right}"), last.into_iter().chain([read]))
        });
        Ok(false)
    }

    /// The values that the counter can have in the end, as ascending ranges.
    fn final_sums(&self, findings: &mut Findings<'_>) -> Result<Vec<RangeInclusive<i128>>, Stop> {
        let certain = self.initial + self.acknowledged.additions.iter().map(|(_, amount)| amount).sum::<i128>();
        let mut amounts: Vec<i128> = self.unknown().map(|(_, amount)| amount).collect();
        // Small amounts first: they make ranges that the larger ones extend without gaps.
        amounts.sort_unstable_by_key(|amount| amount.abs());
        let mut ranges = vec![certain..=certain];
        for amount in amounts {
            findings.spend(ranges.len())?;
            let moved: Vec<_> = ranges.iter().map(|range| range.start() + amount..=range.end() + amount).collect();
            ranges.extend(moved);
            ranges.sort_by_key(|range| *range.start());
            ranges.dedup_by(|next, range| {
                let touches = *next.start() <= range.end() + 1;
                if touches {
                    *range = *range.start()..=*range.end().max(next.end());
                }
                touches
            });
            if ranges.len() > MAX_RANGES {
                findings.note("the additions of unknown outcome have too many sums, so only their bounds are checked");
                ranges = vec![*ranges[0].start()..=*ranges[ranges.len() - 1].end()];
            }
        }
        Ok(ranges)
    }
}
