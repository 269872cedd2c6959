//! What a run has covered of the scripts of a scenario file.
//!
//! One run cannot tell a wrong condition from a rare branch. So it passes, names the lines that it has not reached, and counts
//! the user's writes and rules among its checks. A sweep is vacuous if one of these counts is 0 in all its runs.

use std::collections::BTreeSet;

use engine::sql::client::begins_with;

use super::application::Application;
use super::rules;
use super::script::Command;
use crate::recorder::Recorder;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Coverage {
    /// The statements and assertions that no client has reached, like `shop.toml:12`.
    pub lines_not_run: Vec<String>,
    /// How many transactions have certainly committed a change. `None` if no script plainly writes.
    pub writes: Option<u64>,
    /// Whether all rules are assertions, and no client has reached one.
    pub misses_all_rules: bool,
    /// How many statements have waited for a lock. Orrery runs these again as a whole, and PostgreSQL goes on where they stood.
    pub lock_waits: u64,
    /// How many statements have built an index concurrently. Only in PostgreSQL do they wait for all older snapshots.
    pub concurrent_indexes: u64,
}

impl Coverage {
    /// The name of the check that counts committed writes.
    pub const WRITES: &str = "your writes";
    /// The name of the check that counts evaluated invariants and assertions.
    pub const RULES: &str = "your rules";

    pub fn of(application: &Application, recorder: &Recorder) -> Self {
        let loaded = application.parsed();
        let attempts = rules::attempts(recorder);
        let mut lines_not_run = Vec::new();
        for (transaction, script) in application.transactions.iter().zip(&loaded.scripts) {
            let own = attempts.iter().filter(|attempt| attempt.name == transaction.name);
            let reached: BTreeSet<&usize> = own.flat_map(|attempt| &attempt.transcript.commands).collect();
            for (index, (command, bytes)) in script.commands.iter().enumerate() {
                if matches!(command, Command::Sql(..) | Command::Assert(_)) && !reached.contains(&index) {
                    lines_not_run.push(transaction.script.name_line(bytes.start));
                }
            }
        }
        lines_not_run.dedup();
        let statements = attempts.iter().flat_map(|attempt| &attempt.transcript.statements);
        let commits = statements.clone().filter(|sent| sent.committed.is_some()).count();
        let builds_index = |sql: &str| {
            ["CREATE INDEX CONCURRENTLY", "CREATE UNIQUE INDEX CONCURRENTLY"]
                .iter()
                .any(|words| begins_with(sql, words))
        };
        Self {
            lines_not_run,
            lock_waits: statements.clone().filter(|sent| !sent.waited_for.is_empty()).count() as u64,
            concurrent_indexes: statements.filter(|sent| builds_index(&sent.sql)).count() as u64,
            writes: (!loaded.writes.is_empty()).then_some(commits as u64),
            misses_all_rules: application.has_rules() && application.invariants.is_empty() && recorder.compared == 0,
        }
    }
}
