//! Removes the operations and faults after the cause of a failure.
//!
//! That changes nothing before them, so it works even for a failure that needs exact timing. It matters most for what is checked
//! only at the end of a run, such as whether the replicas are equal.

use super::Shrinker;
use crate::play::watch;
use crate::universe::Watch;

/// How often the time of the run is halved.
const BISECTIONS: usize = 6;

pub(super) fn ending(shrinker: &mut Shrinker<'_>) {
    if shrinker.out_of_time() {
        return;
    }
    let whole = shrinker.best().clone();
    let (report, footage) = watch(&whole, Watch::default());
    let operations = footage.record.told();
    let until = |end_us: u64| {
        let mut shorter = whole.clone();
        shorter.faults.retain(|fault| fault.when.us().is_none_or(|us| us <= end_us));
        for client in &mut shorter.clients {
            let begun = if operations.is_empty() {
                // A panic leaves no record of the clients. But no step begins before the pauses up to it are over.
                let starts = client.steps.iter().scan(0, |start_us, step| {
                    *start_us = step.think_us.saturating_add(*start_us);
                    Some(*start_us)
                });
                starts.take_while(|start_us| *start_us <= end_us).count()
            } else {
                operations.iter().filter(|it| it.client == u64::from(client.id) && it.invoke <= end_us * 1_000).count()
            };
            // The faults end when all clients are done, so each one keeps a further step.
            client.steps.truncate(begun + 1);
        }
        shorter
    };
    let (mut too_early_us, mut enough_us) = (0_u64, report.outcome.finding().map_or(0, |finding| finding.time_us));
    shrinker.adopt(vec![until(enough_us)]);
    for _ in 0..BISECTIONS {
        let middle_us = too_early_us.midpoint(enough_us);
        let candidate = until(middle_us);
        if candidate == *shrinker.best() || shrinker.adopt(vec![candidate]) {
            enough_us = middle_us;
        } else {
            too_early_us = middle_us;
        }
    }
}
