//! `generated`: each client creates, changes and fills tables of its own with generated SQL in PostgreSQL's dialect.
//!
//! A model that knows nothing of the engine ([`checkers::relational`]) says which answers each statement may have. The client
//! asks it before it sends a statement, and skips one that the model leaves undefined. So a shrinker can remove any statement,
//! and the rest is still judged correctly. In the end, the tables must be those of the model.

mod run;

use checkers::relational::{Database, Rows, SHARED_PRELUDE, schema};
use checkers::tables::Isolation;
use checkers::transactions::Level;
use checkers::{Verdict, Violation};

use super::session::{Ended, Session};
use super::{Definition, FinalRead, Generated, Operation, Tables, several, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Generated schemas and statements in PostgreSQL's dialect. Each client has its own schema, and a model judges its answers.
        Generated = "generated" {}

        /// A transaction in the client's schema. The client repeats one that a fault has undone.
        InSchema {
            isolation: checkers::tables::Isolation,
            statements: Vec<checkers::relational::Statement>,
            /// Whether it ends with ROLLBACK.
            roll_back: bool,
        }
    } } };
}
pub(super) use declaration;

/// What a client knows of its schema.
#[derive(Clone, Debug, Default)]
pub(crate) struct Belief {
    /// `None` until the schema is created.
    committed: Option<Database>,
    /// The state after a commit whose outcome the client does not know yet.
    in_doubt: Option<Database>,
    /// After a wrong answer, the model no longer describes the database.
    is_refuted: bool,
}

impl Definition for Generated {
    /// A stream of its own decides which seeds draw it, see [`crate::Scenario::draw`].
    fn weight() -> u64 {
        0
    }

    fn draw(_drawn: &DrawnData) -> Self {
        Self {}
    }

    fn describe(&self) -> String {
        "generated SQL in each client's own schema, judged by a model".to_owned()
    }

    fn tables(&self) -> Tables {
        // Clients share no rows, so this query returns none. It only gives the log index of the final read.
        let select_all = "SELECT client, mark FROM marks WHERE client < 0".to_owned();
        let create = [run::CREATE_MARKS, run::SHARE_MARKS, SHARED_PRELUDE].map(str::to_owned).into();
        Tables { create, insert: "", rows: Vec::new(), select_all }
    }

    fn list_tables(&self) -> &'static str {
        "SELECT table_schema, table_name FROM information_schema.tables \
         WHERE table_type = 'BASE TABLE' AND table_schema NOT IN ('public', 'pg_catalog', 'information_schema')"
    }

    fn rows(&self) -> u32 {
        0
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        let isolation = choices.choose(&[Isolation::ReadCommitted, Isolation::Snapshot, Isolation::Serializable]);
        let seed = choices.range(0, u64::from(u32::MAX));
        let (statements, commits) = choices.generator.transaction(seed);
        Operation::InSchema { isolation, statements, roll_back: !commits }
    }

    fn name(_operation: &Operation) -> &'static str {
        "transaction in a schema"
    }

    fn text(operation: &Operation) -> String {
        let Operation::InSchema { isolation, statements, roll_back } = operation else { undeclared(operation) };
        let statements: Vec<String> = statements.iter().map(ToString::to_string).collect();
        let end = if *roll_back { ", and roll back" } else { "" };
        format!("run a transaction ({isolation:?}): {}{end}", statements.join("; "))
    }

    fn for_each_number_mut(_operation: &mut Operation, _f: &mut dyn FnMut(usize, &mut u32)) {}

    fn parts(operation: &Operation) -> usize {
        let Operation::InSchema { statements, .. } = operation else { undeclared(operation) };
        statements.len()
    }

    fn keep(operation: &mut Operation, places: &[usize]) {
        let Operation::InSchema { statements, .. } = operation else { undeclared(operation) };
        super::keep(statements, places);
    }

    fn simplify(operation: &mut Operation) {
        let Operation::InSchema { isolation, .. } = operation else { undeclared(operation) };
        *isolation = Isolation::default();
    }

    fn check(operation: &Operation) -> Result<(), String> {
        let Operation::InSchema { statements, .. } = operation else { undeclared(operation) };
        several(statements.len(), "statements")
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, _oldest: u64) -> Ended {
        run::perform(session, operation).await
    }

    fn level(&self) -> Option<Level> {
        None
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        let mut results = vec![run.rules()];
        results.extend(run.final_read.map(|read| CheckResult::new("schemas", final_tables(run, read))));
        results
    }
}

/// Compares the tables of each client with its model. A commit in doubt may have taken effect or not.
fn final_tables(run: &Run<'_>, read: &FinalRead) -> Verdict {
    let mut comparisons = 0;
    for (&client, belief) in run.recorder.beliefs.iter().filter(|(_, belief)| !belief.is_refuted) {
        let prefix = format!("{}.", schema(client));
        let own = read.tables.iter().filter_map(|(name, rows)| Some((name.strip_prefix(&prefix)?, rows)));
        let found: Vec<(String, Rows)> = own.map(|(name, rows)| (name.to_owned(), run::texts(rows))).collect();
        let contents =
            |database: Option<&Database>| Vec::from_iter(database.map(Database::contents).unwrap_or_default());
        let expected = contents(belief.committed.as_ref());
        comparisons += found.len() as u64;
        if found != expected && (belief.in_doubt.is_none() || found != contents(belief.in_doubt.as_ref())) {
            let only = |place: &str, these: &[(String, Rows)], others: &[(String, Rows)]| -> Vec<String> {
                let tables = these.iter().filter(|table| !others.contains(table));
                tables.map(|(name, rows)| format!("{name} in the {place}: {}", run::shown(rows))).collect()
            };
            return Verdict::Fail(Violation {
                checker: "schemas",
                anomaly: "other-table".to_owned(),
                message: format!("the final tables of client {client} are not those of its model"),
                evidence: [only("model", &expected, &found), only("database", &found, &expected)].concat(),
                at: None,
                operations: Vec::new(),
            });
        }
    }
    Verdict::Pass { comparisons }
}
