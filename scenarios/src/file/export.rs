//! Writes shell commands for psql: those that set up a database, and a whole script that repeats a failing run on it.
//!
//! The script has a psql for each connection, and sends one statement at a time. `export.sh` has its functions. Two things of the run
//! need more than the order of the statements:
//!
//! - A statement outside of a transaction block holds its locks until its commit is on disk. If another one has met it, the script
//!   puts it between BEGIN and COMMIT.
//! - Statements that were under way together take effect in the order of their answers, unless they have waited.

use std::fmt::Write as _;

use engine::sql::client::{begins_with, statements};
use engine::sql::parse_all;

use super::application::{Application, Invariant, IsolationLevel};
use super::interleaving::{Ending, Interleaving, Statement, Transaction};
use super::rules::{CREATE_TOLD, FILL_TOLD};
use sim_core::file::Source;

/// A failure of a scenario file, and the run that has led to it.
#[non_exhaustive]
pub struct Failure<'a> {
    pub run: &'a Interleaving,
    /// `None` leaves it to the database.
    pub isolation: Option<IsolationLevel>,
    /// The rows of `sim.told`, as [`told`](super::real::told) returns them.
    pub told: &'a str,
    /// The [name](super::Objection::name) of the invariant. `None` for an assertion or a worker.
    pub invariant: Option<&'a str>,
    pub message: &'a str,
    /// Whether the run had [`row_holds`].
    pub holds_rows: bool,
}

impl<'a> Failure<'a> {
    pub fn new(
        run: &'a Interleaving,
        isolation: Option<IsolationLevel>,
        told: &'a str,
        invariant: Option<&'a str>,
        message: &'a str,
    ) -> Self {
        Self { run, isolation, told, invariant, message, holds_rows: false }
    }
}

/// SQL that lets each statement sleep after each row that it writes, until it is as old as the interval `age`.
///
/// Otherwise PostgreSQL makes no system call between two rows, so the supervisor would never let another statement come between. The
/// sleep is in the condition of an AFTER trigger, which is evaluated right after its row, takes no lock, and is never true.
pub fn row_holds(age: &str, sleep_seconds: f64) -> String {
    format!(
        "DO $holds$ DECLARE name regclass; BEGIN
  FOR name IN SELECT oid FROM pg_class WHERE relkind = 'r' AND oid >= 16384 LOOP
    EXECUTE format($$CREATE TRIGGER sim_row_hold AFTER INSERT OR UPDATE OR DELETE ON %s FOR EACH ROW
      WHEN (CASE WHEN clock_timestamp() < statement_timestamp() + {age} THEN pg_sleep({sleep_seconds}) IS NULL END)
      EXECUTE FUNCTION suppress_redundant_updates_trigger()$$, name);
  END LOOP;
END $holds$"
    )
}

/// A text as one word of the shell.
fn word(text: &str) -> String {
    if text.contains('\'') && !text.contains(['"', '$', '`', '\\', '!']) {
        format!("\"{text}\"")
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

/// Commands that give a text to psql in a file of the source's name. It has the lines of the source, so errors have the right place.
fn run_source(source: &Source, sql: &str) -> String {
    let name = word(&format!("./{}", source.file.rsplit('/').next().unwrap_or_default()));
    let mut end = "END_OF_SQL".to_owned();
    while sql.contains(&end) {
        end.push('_');
    }
    let blank_lines = source.line.saturating_sub(1);
    format!("run_file {name} {blank_lines} <<'{end}'\n{}\n{end}\n", sql.trim_end_matches('\n'))
}

impl Application {
    /// Commands of the shell that run the migration and the setup in the database of `$DATABASE_URL`, and try each invariant.
    /// They need an empty directory in `$scratch`, and read nothing from standard input.
    pub(super) fn setup_commands(&self, migration: Option<&str>) -> String {
        let mut commands = String::from(
            "run_file() {\n  \
               (cd \"$scratch\" && { yes '' | head -n \"$2\" || true; cat; } >\"$1\" &&\n    \
                 psql -Xq -v ON_ERROR_STOP=1 -o /dev/null -d \"$DATABASE_URL\" -f \"$1\" </dev/null)\n\
             }\n",
        );
        if let Some(command) = migration {
            let failure = "{ echo \"the command of \\`migrate\\` has exited with code $?\" >&2; exit 2; }";
            let _ = writeln!(commands, "sh -euc {} </dev/null || {failure}", word(command));
        }
        commands.extend(self.setup.iter().map(|source| run_source(source, &source.text)));
        for Invariant { query, .. } in &self.invariants {
            let sql = format!(
                "BEGIN; CREATE SCHEMA sim; {CREATE_TOLD}; SET TRANSACTION READ ONLY; {}\n; ROLLBACK",
                query.text
            );
            commands += &run_source(query, &sql);
        }
        commands
    }

    /// A script for bash that repeats a failure on a plain PostgreSQL.
    pub fn script(&self, migration: Option<&str>, failure: &Failure<'_>) -> String {
        let Failure { run, isolation, told, invariant, message, holds_rows } = failure;
        let mut script = include_str!("export.sh").replace("{message}", &message.replace(char::is_control, " "));
        let _ = writeln!(script, "\nisolation={}", word(isolation.map_or("", IsolationLevel::in_sql)));
        if migration.is_some() {
            script += "# The migration runs in the current directory, so start this script in the folder of the scenario file.\n";
        }
        script += &self.setup_commands(migration);
        if *holds_rows {
            // That is long enough to send the next statement meanwhile.
            let _ = writeln!(script, "holds_rows=1\nquery {}", word(&row_holds("interval '2 s'", 0.5)));
        }
        let broken = self.rules().find(|it| Some(it.slug.as_str()) == *invariant).map(|it| it.invariant);
        if let Some(broken) = broken.filter(|it| !it.is_final && !it.asks_told()) {
            let _ = writeln!(script, "never={}", word(&rows_of(broken)));
        }
        script.push('\n');
        for transaction in &run.transactions {
            let _ = writeln!(script, "echo {}", word(&transaction.introduction()));
        }
        let mut calls: Vec<_> = run.transactions.iter().flat_map(|transaction| calls(run, transaction)).collect();
        calls.sort_by_key(|(at_ns, _)| *at_ns);
        script.extend(calls.into_iter().map(|(_, call)| call + "\n"));
        script += "finish\n\n";
        match broken {
            Some(broken) if broken.asks_told() => {
                let fill = FILL_TOLD.replace("$1", &format!("'{}'", told.replace('\'', "''")));
                let _ = writeln!(script, "fill_told {}", word(&format!("CREATE SCHEMA sim; {CREATE_TOLD}; {fill}")));
                let _ = writeln!(script, "check {}\npass", word(&rows_of(broken)));
            }
            Some(broken) => _ = writeln!(script, "check {}\npass", word(&rows_of(broken))),
            None => script += "compare_answers\n",
        }
        script
    }
}

/// The query of an invariant, with each row as one text that is never empty.
fn rows_of(invariant: &Invariant) -> String {
    let query = statements(&invariant.query.text).pop().unwrap_or_default();
    format!("SELECT row_to_json(offending) FROM (\n{}\n) AS offending", query.trim().trim_end_matches(';'))
}

/// The calls of the script's functions for a transaction, each with its moment.
fn calls(run: &Interleaving, transaction: &Transaction) -> Vec<(u64, String)> {
    let (mut calls, mut is_in_block) = (Vec::new(), false);
    for statement in &transaction.statements {
        let who = format!("{} T{}", statement.connection, transaction.id);
        let send = |sql: &str, ending: Option<&Ending>| match ending {
            Some(Ending::Error { sqlstate }) => format!("send {who} {} {sqlstate}", word(sql)),
            Some(Ending::Done { count, row }) => {
                let row = row.as_deref().map_or(String::new(), |row| format!(" {}", word(row)));
                format!("send {who} {} 00000 {count}{row}", word(sql))
            }
            _ => format!("send {who} {}", word(sql)),
        };
        let (at_ns, reply) = (moment(run, statement), statement.reply.as_ref());
        // psql would send each statement by itself.
        let sql: Vec<&str> = statements(&statement.sql).into_iter().map(|it| it.trim().trim_end_matches(';')).collect();
        let call = send(&sql.join("\n\\; "), reply.map(|reply| &reply.ending));
        if statement.is_lost() && statement.unseen_commit_ns.is_none() {
            // Whether or not the database has run it, it has left no trace.
        } else if !is_in_block && is_met_write(run, statement) {
            let at_ns = if statement.waited_for.is_empty() { statement.sent_ns } else { at_ns };
            calls.extend([(at_ns, send("BEGIN", None)), (at_ns, call), (end_of(statement), format!("commit {who}"))]);
        } else {
            calls.push((at_ns, call));
        }
        if statement.is_lost() {
            calls.push((statement.end_ns(), format!("disconnect {who}")));
        }
        is_in_block = reply.is_some_and(|reply| reply.is_in_transaction);
    }
    calls
}

/// When a statement has taken effect, as far as its client can tell.
fn end_of(statement: &Statement) -> u64 {
    statement.unseen_commit_ns.or(statement.reply.as_ref().map(|reply| reply.at_ns)).unwrap_or(statement.sent_ns)
}

/// When the script sends a statement.
fn moment(run: &Interleaving, statement: &Statement) -> u64 {
    let blockers = run.blockers(statement);
    if blockers.is_empty() {
        return end_of(statement);
    }
    // The statement that has taken the lock may have been under way at the same time. One that ends a block has freed it.
    let takes_locks =
        |it: &&Statement| it.waited_for.is_empty() && it.reply.as_ref().is_some_and(|reply| reply.is_in_transaction);
    let takers = blockers.iter().flat_map(|blocker| &blocker.statements).filter(takes_locks);
    let is_concurrent = |it: &&Statement| it.sent_ns < statement.sent_ns + CLOSE_NS;
    let first_of_blockers =
        blockers.iter().map(|blocker| blocker.begin_ns()).filter(|ns| *ns < statement.sent_ns + CLOSE_NS);
    takers.filter(is_concurrent).map(end_of).chain(first_of_blockers).fold(statement.sent_ns, u64::max) + 1
}

/// A statement that is sent so shortly after another one can overtake it.
const CLOSE_NS: u64 = 500_000;

/// Whether a statement may write or lock, and one of another connection was under way at the same time.
fn is_met_write(run: &Interleaving, statement: &Statement) -> bool {
    // Other statements may be unable to run in a block.
    let is_query =
        ["SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "WITH"].iter().any(|verb| begins_with(&statement.sql, verb));
    let only_reads = parse_all(&statement.sql).is_ok_and(|all| all.iter().all(engine::sql::Statement::is_read_only));
    let meets = |other: &Statement| {
        other.connection != statement.connection
            && other.sent_ns < end_of(statement)
            && statement.sent_ns < end_of(other)
    };
    is_query && !only_reads && run.statements().any(meets)
}

#[cfg(test)]
mod tests {
    use super::super::interleaving::tests::of;
    use super::*;

    #[test]
    fn a_single_write_that_another_has_met_commits_later() {
        let mut run = of(&[
            (1, "DELETE FROM t", 0, 2_000),
            (2, "DELETE FROM t", 1_000, 3_000),
            (1, "DELETE FROM u", 4_000, 5_000),
        ]);
        run.transactions[1].statements[0].waited_for = vec![1];
        let mut calls: Vec<_> = run.transactions.iter().flat_map(|transaction| calls(&run, transaction)).collect();
        calls.sort_by_key(|(at_ns, _)| *at_ns);
        let calls: Vec<String> =
            calls.into_iter().map(|(_, call)| call.replace('\'', "").replace(" 00000 0", "")).collect();
        let expected = "send 1 T1 BEGIN, send 1 T1 DELETE FROM t, send 2 T2 BEGIN, send 2 T2 DELETE FROM t, commit 1 T1, \
            commit 2 T2, send 1 T1 DELETE FROM u";
        assert_eq!(calls.join(", "), expected);
    }
}
