//! Uses fewer different rows. Operations on a removed row move to one that is left.

use scenarios::Scenario;

use super::Shrinker;

pub(super) fn rows(shrinker: &mut Shrinker<'_>) {
    for kind in 0..shrinker.best().workload.numbers().len() {
        let (_, count) = shrinker.best().workload.numbers()[kind];
        let fewer = [1, 2, 3, count / 2].into_iter().filter(|fewer| (1..count).contains(fewer));
        let candidates = fewer.map(|fewer| keep(shrinker.best(), kind, fewer)).collect();
        shrinker.adopt(candidates);
    }
}

/// Returns the scenario with only `count` rows of this kind.
fn keep(scenario: &Scenario, kind: usize, count: u32) -> Scenario {
    let mut smaller = scenario.clone();
    *smaller.workload.numbers_mut()[kind].1 = count;
    for step in smaller.clients.iter_mut().flat_map(|client| &mut client.steps) {
        step.operation.for_each_number_mut(&mut |of, number| {
            if of == kind {
                *number %= count;
            }
        });
        step.operation.simplify();
    }
    smaller
}
