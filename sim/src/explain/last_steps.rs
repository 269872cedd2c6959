//! Tells what a node did before it panicked. A panic often names a function that only found inconsistent data. The
//! mistake is then in an earlier step of the same node, which has changed the data.

use crate::explain::narrate::moment;
use sim_core::event::{Event, What};

/// Describes the last steps of a node that have changed its data, the latest first: compactions, starts and commits.
/// Empty if there are none.
pub fn last_steps(film: &[Event], node: u8) -> String {
    let of_node = || film.iter().rev().filter(|event| event.node == Some(node));
    let step = |tell: fn(&What) -> Option<String>| of_node().find_map(|event| Some((event, tell(&event.what)?)));
    let mut steps: Vec<(&Event, String)> = [compacts, recovers, applies].into_iter().filter_map(step).collect();
    steps.sort_by_key(|(event, _)| std::cmp::Reverse((event.at_ns, event.n)));
    let told: Vec<String> = steps.iter().map(|(event, text)| format!("{text} at {}", moment(event.at_ns))).collect();
    if told.is_empty() { String::new() } else { format!("before that, n{node} {}", told.join(", ")) }
}

fn compacts(what: &What) -> Option<String> {
    let compacts = matches!(what, What::Probe { name, .. } if name == "a store was compacted");
    compacts.then(|| "compacted its store (`rewrite` in engine/storage/src/bitcask/compaction.rs)".to_string())
}

fn recovers(what: &What) -> Option<String> {
    matches!(what, What::Starts { life } if *life > 1).then(|| "recovered from its disk".to_string())
}

fn applies(what: &What) -> Option<String> {
    let What::Applies { index, entry, .. } = what else { return None };
    Some(format!("applied entry {index}, {entry}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::examples::event;

    #[test]
    fn the_last_steps_of_the_node_are_told() {
        let compacted = || What::Probe { name: "a store was compacted".into(), count: 1 };
        let film = [
            event(0, 1, What::Starts { life: 1 }),
            event(1_000, 1, compacted()),
            event(2_000, 1, What::Starts { life: 2 }),
            event(3_000, 2, compacted()),
        ];
        let text = last_steps(&film, 1);
        assert!(
            text.starts_with("before that, n1 recovered from its disk at 0.000002 s, compacted its store"),
            "{text}"
        );
        assert_eq!(last_steps(&film[..1], 1), "");
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "reads the engine's source")]
    fn the_probe_is_in_the_source() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../engine/storage/src/bitcask/compaction.rs");
        assert!(std::fs::read_to_string(path).unwrap().contains("probe!(\"a store was compacted\")"));
    }
}
