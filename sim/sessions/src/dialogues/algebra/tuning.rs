//! The settings and knobs that change how a query runs, and never its result.

use crate::scene::Scene;

/// Each is off once in so many draws.
const SETTINGS: [(&str, usize); 10] = [
    ("bytecode", 8),
    ("enable_hashagg", 3),
    ("enable_hashjoin", 4),
    ("enable_indexonlyscan", 4),
    ("enable_indexscan", 4),
    ("enable_mergejoin", 3),
    ("enable_nestloop", 2),
    ("enable_seqscan", 2),
    ("enable_sort", 3),
    ("optimizer", 12),
];

const UNLIMITED: usize = 1 << 30;

/// The values suit inputs of tens of rows.
const KNOBS: [(&str, &[usize]); 24] = [
    ("bytecode.min_rows", &[1, 1, 2, 3, 8, 32]),
    ("executor.batch", &[1, 2, 3, 4, 7, 16, 24, 512]),
    ("executor.batch_texts", &[100, UNLIMITED, UNLIMITED]),
    ("hash_join.partitions", &[2, 2, 3, 5]),
    ("join.kept", &[0, 300, UNLIMITED]),
    ("list.hashed_from", &[1, 1, 3, 12]),
    ("optimizer.cached_rows", &[1, 2000]),
    ("optimizer.exhaustive_joins", &[1, 8, 8]),
    ("optimizer.gated_from", &[0, 0, 16]),
    ("optimizer.ranges", &[1, 3, 4096, 4096]),
    ("parallel.first_part", &[60, 150, 400, UNLIMITED, UNLIMITED, UNLIMITED]),
    ("parallel.left_rows", &[2, 2, 5, UNLIMITED]),
    ("parallel.part_memory", &[300, 1000, UNLIMITED, UNLIMITED]),
    ("scan.buffer", &[0, 100, 4000]),
    ("scan.first_batch", &[1, 3, 16]),
    ("sieve.trial", &[1, 8, 256]),
    ("sort.fan_in", &[2, 3, 8]),
    ("sort.piece", &[2, 7, UNLIMITED]),
    ("spill.block", &[50, 400, 4000, 4000]),
    ("spill.memory", &[0, 150, 300, 450, 700, 1000, 1500, 3000, UNLIMITED, UNLIMITED, UNLIMITED, UNLIMITED]),
    ("spool.memory", &[0, 500, 3000]),
    ("subquery.cache_trial", &[0, 4, 1024, 1024]),
    ("subquery.steps_before_hashing", &[1, 1, 50, 1024]),
    ("window.cached_pages", &[1, 2, 6]),
];

/// Statements that change a few settings.
pub fn settings(scene: &mut Scene) -> String {
    let statements: [String; 3] = std::array::from_fn(|_| {
        // An operator whose rows are counted gets no workers and no join filters, so that is mostly off.
        if scene.one_in(SETTINGS.len()) {
            return format!("SET learned_estimates = {}", scene.one_in(6));
        }
        let (name, odds) = scene.choose(&SETTINGS);
        format!("SET {name} = {}", !scene.one_in(odds))
    });
    statements.join("; ")
}

pub fn knobs(scene: &mut Scene) -> [(&'static str, usize); KNOBS.len()] {
    KNOBS.map(|(name, values)| (name, scene.choose(values)))
}

/// Like [`knobs`], without temporary files and workers, which cost more than a small query.
pub fn cheap_knobs(scene: &mut Scene) -> [(&'static str, usize); KNOBS.len()] {
    let is_limit =
        |name| matches!(name, "spill.memory" | "spool.memory" | "parallel.first_part" | "parallel.left_rows");
    knobs(scene).map(|(name, value)| (name, if is_limit(name) { UNLIMITED } else { value }))
}
