//! Collects the candidates that a system proposes for a scenario, and plays none of them.

use super::{Mode, Shrinker};
use crate::System;

/// Into how many parts a list is divided, and how many candidates of one set are kept.
pub(super) const PARTS: usize = 12;

/// The valid candidates that have the seed of the scenario, each once.
pub(crate) fn proposals<S: System>(scenario: &S::Scenario) -> Vec<S::Scenario> {
    let mut proposed = Vec::new();
    S::shrink(&mut Shrinker::new(Mode::Collecting(&mut proposed), scenario));
    let mut distinct = Vec::new();
    for candidate in proposed {
        let is_new =
            S::seed(&candidate) == S::seed(scenario) && candidate != *scenario && !distinct.contains(&candidate);
        if is_new && S::validate(&candidate).is_ok() {
            distinct.push(candidate);
        }
    }
    distinct
}

/// For each part of a list: the list without that part, and without only its first item.
pub(super) fn without_parts<T: Clone>(items: &[T]) -> impl Iterator<Item = Vec<T>> {
    let size = items.len().div_ceil(PARTS).max(1);
    let parts = (0..items.len()).step_by(size).flat_map(move |start| [(start, size), (start, 1)]);
    parts.map(|(start, size)| [&items[..start], &items[items.len().min(start + size)..]].concat())
}
