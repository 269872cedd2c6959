//! The settings and knobs that change how a query runs, and never its result.

use crate::systems::sessions::scene::Scene;

/// Each is off once in so many draws.
const SETTINGS: [(&str, usize); 11] = [
    ("bytecode", 4),
    ("enable_hashagg", 3),
    ("enable_hashjoin", 3),
    ("enable_indexonlyscan", 4),
    ("enable_indexscan", 4),
    ("enable_mergejoin", 3),
    ("enable_nestloop", 2),
    ("enable_seqscan", 2),
    ("enable_sort", 3),
    ("learned_estimates", 2),
    ("optimizer", 12),
];

/// The values suit inputs of tens of rows.
const KNOBS: [(&str, &[usize]); 15] = [
    ("bytecode.min_rows", &[1, 2, 8]),
    ("executor.batch", &[1, 2, 3, 7, 16, 64]),
    ("hash_join.partitions", &[2, 3, 5]),
    ("join.kept", &[0, 300, 3000]),
    ("optimizer.cached_rows", &[1, 2000]),
    ("optimizer.exhaustive_joins", &[1, 8]),
    ("optimizer.ranges", &[1, 3, 4096]),
    ("scan.buffer", &[0, 200, 4000]),
    ("scan.first_batch", &[1, 3, 16]),
    ("sieve.trial", &[1, 8, 256]),
    ("sort.fan_in", &[2, 3, 8]),
    ("spill.block", &[50, 400, 4000]),
    ("spill.memory", &[0, 300, 700, 1500, 3000, 6000, 15_000]),
    ("spool.memory", &[0, 500, 3000]),
    ("subquery.cache_trial", &[0, 4, 1024]),
];

/// Statements that change a few settings.
pub fn settings(scene: &mut Scene) -> String {
    let statements: [String; 3] = std::array::from_fn(|_| {
        let (name, odds) = scene.choose(&SETTINGS);
        format!("SET {name} = {}", if scene.one_in(odds) { "off" } else { "on" })
    });
    statements.join("; ")
}

/// Values for most knobs. The others keep those of the scenario.
pub fn knobs(scene: &mut Scene) -> Vec<(&'static str, usize)> {
    let mut drawn = Vec::new();
    for (name, values) in KNOBS {
        if !scene.one_in(3) {
            drawn.push((name, scene.choose(values)));
        }
    }
    drawn
}

pub fn with_knobs<T>(knobs: &[(&str, usize)], work: impl FnOnce() -> T) -> T {
    let all = engine::knob::all();
    let mut before = Vec::new();
    for &(name, value) in knobs {
        let knob = all.iter().find(|knob| knob.name == name).expect("the engine has the knob");
        before.push((knob, knob.value.get()));
        knob.set(value);
    }
    let result = work();
    for (knob, value) in before {
        knob.set(value);
    }
    result
}
