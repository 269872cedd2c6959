//! What Orrery does in another way than PostgreSQL, so that a scenario file can pass here and fail there.

use engine::sql::client::begins_with;

use super::rules;
use crate::recorder::Recorder;

const LOCK_WAIT: &str = "caveat: a statement waited for a lock and then ran again as a whole, which PostgreSQL does not do. \
    It could break a rule that held here: add --on postgres";
const CONCURRENT_INDEX: &str = "caveat: CREATE INDEX CONCURRENTLY ran without waiting for older snapshots, as PostgreSQL \
    would. It could deadlock there: add --on postgres";

/// The [caveats](sim_core::caveats) of a run on Orrery, each with the number of its statements.
pub fn caveats(recorder: &Recorder) -> Vec<(&'static str, u64)> {
    let attempts = rules::attempts(recorder);
    let statements = attempts.iter().flat_map(|attempt| &attempt.transcript.statements);
    let builds_index = |sql: &str| {
        ["CREATE INDEX CONCURRENTLY", "CREATE UNIQUE INDEX CONCURRENTLY"].iter().any(|words| begins_with(sql, words))
    };
    let counts = [
        (LOCK_WAIT, statements.clone().filter(|sent| !sent.waited_for.is_empty()).count() as u64),
        (CONCURRENT_INDEX, statements.filter(|sent| builds_index(&sent.sql)).count() as u64),
    ];
    counts.into_iter().filter(|(_, count)| *count > 0).collect()
}
