//! The model behind `learned_estimates`: it remembers how many rows scans and joins have returned, and predicts that
//! for similar ones.
//!
//! Suppose `city = 'Bern' AND country = 'CH'` has returned 20 times as many rows as two independent conditions would.
//! Then `city = 'Graz' AND country = 'AT'` probably does too. So the model keeps such *corrections*, and predicts the
//! weighted mean of the nearest ones (after Ivanov and Bartunov, "Adaptive Cardinality Estimation", 2017). Conditions are
//! near if they differ only in constants, and these are about equally frequent and equally large.
//!
//! Counting slows a query down. So once the predictions for a kind of operator have held a few times in a row, only a sample of
//! its runs is counted, until a count contradicts them.
//!
//! A database or a node has one model, in memory. It learns from rows and never from time, so a replay learns the same.

use std::collections::{BTreeMap, BTreeSet};

use engine_base::latch::Latch;

knob! {
    /// The most subjects. The one that was observed longest ago makes room.
    SUBJECTS = "learned.subjects", 256, at least 1
}
knob! {
    /// The most observations of one subject.
    OBSERVATIONS = "learned.observations", 256, at least 1
}
/// How many observations make a prediction.
const NEIGHBORS: usize = 3;

/// A prediction holds if the count differs from it by at most this factor.
const TOLERANCE: f64 = 1.25;
/// After so many predictions in a row have held, one of `SAMPLE` runs is counted.
const CONFIRMATIONS: u32 = 3;
const SAMPLE: u32 = 16;

/// What a scan or a join returns, whatever its methods and its order are.
#[derive(Clone, Debug, Default)]
pub(crate) struct Signature {
    pub subject: Subject,
    pub filters: Vec<Filter>,
    /// The logarithm of the product of the tables' rows.
    pub log_size: f64,
}

/// Only observations with the same subject are compared.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Subject {
    /// The sorted ids, each with the binary logarithm of its rows. So a table that has doubled starts afresh.
    pub tables: Vec<(u32, u32)>,
    /// The tables and columns in the equalities of the joins.
    pub joined: BTreeSet<(u32, usize)>,
}

/// All conditions on one column, or on one set of columns.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Filter {
    /// A hash of the columns and operators.
    pub shape: u64,
    /// A hash of the constants.
    pub constants: u64,
    /// The logarithm of the selectivity according to the statistics.
    pub log_share: f64,
    /// The fraction of the column's values that lie below the constants.
    pub position: f64,
}

impl Signature {
    /// Adds the other side of a join.
    pub fn merge(&mut self, other: &Self) {
        self.subject.tables.extend(&other.subject.tables);
        self.subject.tables.sort_unstable();
        self.subject.joined.extend(&other.subject.joined);
        self.log_size += other.log_size;
        for filter in &other.filters {
            self.add(*filter);
        }
    }

    pub fn add(&mut self, filter: Filter) {
        let place = self.filters.partition_point(|own| (own.shape, own.constants) < (filter.shape, filter.constants));
        self.filters.insert(place, filter);
    }

    /// The logarithm of the rows if the filters were independent, and the joins were products.
    fn log_base(&self) -> f64 {
        self.log_size + self.filters.iter().map(|filter| filter.log_share).sum::<f64>()
    }
}

/// What a database has learned about the rows of its queries.
#[derive(Debug, Default)]
pub struct Learned(Latch<Model>);

#[derive(Debug, Default)]
struct Model {
    subjects: BTreeMap<Subject, History>,
    /// Counts the observations.
    clock: u64,
}

#[derive(Debug, Default)]
struct History {
    /// The oldest first.
    observations: Vec<Observation>,
    last_observed: u64,
}

#[derive(Debug)]
struct Observation {
    filters: Vec<Filter>,
    /// The logarithm of the real rows, less [`Signature::log_base`].
    correction: f64,
    /// How many predictions in a row have held for filters of this shape, up to this observation.
    confirmations: u32,
    /// The runs with filters of this shape since then.
    later_runs: u32,
}

impl Observation {
    fn has_shape_of(&self, filters: &[Filter]) -> bool {
        self.filters.iter().map(|own| own.shape).eq(filters.iter().map(|other| other.shape))
    }

    /// `None` if the observation has a filter that `filters` lack, because that filter may be the cause of its correction.
    fn distance(&self, filters: &[Filter]) -> Option<f64> {
        // The unit is a factor of e in a selectivity. A further filter counts as 8, and a column's whole range as 4.
        let mut distance = 8.0 * filters.len().checked_sub(self.filters.len())? as f64;
        let mut others = filters.iter();
        for own in &self.filters {
            let other = others.find(|other| other.shape == own.shape)?;
            distance += (own.log_share - other.log_share).abs() + 4.0 * (own.position - other.position).abs();
            distance += if own.constants == other.constants { 0.0 } else { 0.1 };
        }
        Some(distance)
    }
}

impl Learned {
    /// Whether the run that begins now should be counted.
    pub(crate) fn wants(&self, signature: &Signature) -> bool {
        let mut model = self.0.write();
        let observations =
            model.subjects.get_mut(&signature.subject).into_iter().flat_map(|history| &mut history.observations);
        observations.rev().find(|known| known.has_shape_of(&signature.filters)).is_none_or(|newest| {
            newest.later_runs = newest.later_runs.wrapping_add(1);
            newest.confirmations < CONFIRMATIONS || newest.later_runs % SAMPLE == 0
        })
    }

    pub(crate) fn observe(&self, signature: &Signature, rows: u64) {
        let error = |predicted: f64| predicted.max(1.0) / (rows as f64).max(1.0);
        let has_held = self
            .0
            .read()
            .predict(signature)
            .is_some_and(|predicted| (1.0 / TOLERANCE..=TOLERANCE).contains(&error(predicted)));
        let Model { subjects, clock } = &mut *self.0.write();
        *clock += 1;
        let History { observations, last_observed } = subjects.entry(signature.subject.clone()).or_default();
        *last_observed = *clock;
        let newest = observations.iter().rfind(|known| known.has_shape_of(&signature.filters));
        let confirmations = newest.filter(|_| has_held).map_or(0, |newest| newest.confirmations.saturating_add(1));
        let base = signature.log_base();
        // No rows at all confirm any estimate below one.
        let mut correction = if rows == 0 { base.min(0.0) } else { libm::log(rows as f64) } - base;
        if let Some(same) = observations.iter().position(|known| known.filters == signature.filters) {
            // The rows vary with the parameters. A moving average keeps the plan from changing at each execution.
            correction = 0.75 * observations.remove(same).correction + 0.25 * correction;
        }
        observations.push(Observation { filters: signature.filters.clone(), correction, confirmations, later_runs: 0 });
        if observations.len() > OBSERVATIONS.get() {
            observations.remove(0);
        }
        if subjects.len() > SUBJECTS.get() {
            let oldest = subjects.values().map(|history| history.last_observed).min();
            subjects.retain(|_, history| Some(history.last_observed) != oldest);
        }
    }

    /// The number of rows; `None` if nothing similar has been observed.
    pub(crate) fn predict(&self, signature: &Signature) -> Option<f64> {
        self.0.read().predict(signature).inspect(|_| probe!("the optimizer has used a learned estimate"))
    }
}

impl Model {
    fn predict(&self, signature: &Signature) -> Option<f64> {
        let newest_first = self.subjects.get(&signature.subject)?.observations.iter().rev();
        let mut near: Vec<(f64, f64)> =
            newest_first.filter_map(|known| Some((known.distance(&signature.filters)?, known.correction))).collect();
        near.sort_by(|a, b| a.0.total_cmp(&b.0));
        if near.is_empty() {
            return None;
        }
        let (mut sum, mut weights) = (0.0, 0.0);
        for (distance, correction) in near.iter().take(NEIGHBORS) {
            let weight = 1.0 / (distance * distance + 1e-9);
            sum += weight * correction;
            weights += weight;
        }
        Some(libm::exp(signature.log_base() + sum / weights))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signature(table: u32, shapes: &[u64]) -> Signature {
        let filters =
            shapes.iter().map(|&shape| Filter { shape, constants: 0, log_share: 0.0, position: 0.0 }).collect();
        Signature { subject: Subject { tables: vec![(table, 0)], ..Subject::default() }, filters, log_size: 0.0 }
    }

    #[test]
    fn a_correction_holds_with_more_filters_but_not_with_fewer() {
        let model = Learned::default();
        model.observe(&signature(1, &[1, 3]), 50);
        let predicted = |shapes| model.predict(&signature(1, shapes)).map(f64::round);
        assert_eq!([predicted(&[1, 2, 3]), predicted(&[1]), predicted(&[1, 2])], [Some(50.0), None, None]);
    }

    #[test]
    fn predictions_that_hold_are_only_sampled_until_one_fails() {
        let (model, signature) = (Learned::default(), signature(1, &[1]));
        let counted = |runs, rows| {
            (0..runs).filter(|_| model.wants(&signature).then(|| model.observe(&signature, rows)).is_some()).count()
        };
        assert_eq!([counted(4, 50), counted(32, 50), counted(16, 5_000), counted(3, 5_000)], [4, 2, 1, 3]);
    }

    #[test]
    fn the_oldest_observations_and_subjects_make_room() {
        SUBJECTS.set(2);
        OBSERVATIONS.set(2);
        let model = Learned::default();
        let signatures = [(1, 1), (2, 1), (1, 2), (1, 3), (3, 1)].map(|(table, shape)| signature(table, &[shape]));
        for signature in &signatures {
            model.observe(signature, 5);
        }
        assert_eq!(signatures.map(|signature| model.predict(&signature).is_some()), [false, false, true, true, true]);
    }
}
