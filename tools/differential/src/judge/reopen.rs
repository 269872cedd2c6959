//! Runs a case in a database on disk, which is then closed and opened again.

use engine::Database;
use engine::database::DatabaseOptions;
use engine::knob::{self, Knob};
use engine::sql::Failure;
use engine::storage::Engine;

use super::answer::{Answer, Rows, same};
use super::engine::{MAX_STEPS, USUAL, answer, parsed};
use super::{Mismatch, Session};
use crate::ast::{Case, Control, Step};
use crate::render::{Dialect, script};

/// Runs all writes in a directory, up to the last statement that was judged. Compares the answers of queries in memory,
/// before the database is closed, and after it was opened again.
pub(super) fn judge(case: &Case, mut judged: Session<'_>) -> anyhow::Result<Option<Mismatch>> {
    // What was not committed is not there afterwards.
    let mut steps = case.steps[..=judged.step].to_vec();
    steps.push(Step::Control(Control::Rollback));
    let case = &Case { steps, ..*case };
    judged.engine.run(&parsed("ROLLBACK"), &[]);
    judged.follow(case, case.steps.len() - 1, false);
    if let Some(mismatch) = judge_on(Engine::BitCask, case, &mut judged)? {
        return Ok(Some(mismatch));
    }
    set_spill_knobs(|knob| knob.least);
    let found = judge_on(Engine::BTree, case, &mut judged);
    set_spill_knobs(|knob| knob.default);
    found
}

/// With their least values, each transaction is treated like one that is larger than memory.
fn set_spill_knobs(value: fn(&Knob) -> usize) {
    for name in ["mvcc.write_buffer", "mvcc.spill_chunk", "spool.memory", "ddl.memory"] {
        let knob = knob::all().into_iter().find(|knob| knob.name == name).expect("the engine has this knob");
        knob.set(value(knob));
    }
}

fn judge_on(engine: Engine, case: &Case, judged: &mut Session<'_>) -> anyhow::Result<Option<Mismatch>> {
    let directory = tempfile::tempdir()?;
    let options = DatabaseOptions { sync: false, ..DatabaseOptions::default() };
    let texts = script(case, Dialect::Engine);
    let run = |session: &mut engine::database::Session<_>, sql: &str| match session.execute(sql) {
        Ok(mut outputs) => outputs.pop().map_or(Answer::Done, answer),
        Err(Failure::Sql(error)) => Answer::Error { state: error.state.code().to_string(), message: error.to_string() },
        Err(Failure::Storage(error)) => Answer::Error { state: "storage".to_string(), message: error.to_string() },
    };
    let database = Database::open_any(directory.path(), engine, options)?;
    let mut session = database.session();
    for (position, (step, text)) in case.steps.iter().zip(&texts).enumerate() {
        if judged.imitated.contains(&position) {
            run(&mut session, "SELECT 1 / 0");
        } else if !matches!(step, Step::Query(_) | Step::Parts(_)) {
            // Errors are ignored, since the same statements failed in memory. The rows are compared below.
            run(&mut session, &text.sql);
        }
    }
    // Queries from before an ALTER TABLE may fail now, so the tables themselves are compared too.
    let mut queries: Vec<(usize, String)> =
        judged.schema.tables.iter().map(|table| (judged.step, format!("SELECT * FROM {}", table.name))).collect();
    for (position, (step, text)) in case.steps.iter().zip(&texts).enumerate() {
        if matches!(step, Step::Query(_) | Step::Parts(_)) {
            queries.push((position, text.sql.clone()));
        }
    }
    // A join can have billions of rows. The limit is so high that a query which ends in memory must end here too.
    let limit = format!("SET max_steps = {}", 100 * MAX_STEPS);
    session.execute(&limit)?;
    let before: Vec<Answer> = queries.iter().map(|(_, sql)| run(&mut session, sql)).collect();
    drop(session);
    drop(database);
    let database = Database::open_any(directory.path(), engine, options)?;
    let mut session = database.session();
    session.execute(&limit)?;
    for ((position, sql), before) in queries.iter().zip(before) {
        let after = run(&mut session, sql);
        let memory = judged.engine.ask(&parsed(sql), &[], USUAL);
        judged.tally.judged("reopen");
        let fine = |a: &Answer, b: &Answer| {
            same(a, b, Rows::Bag)
                || a.state().is_some() && a.state() == b.state()
                || memory.is_class("57") && (a.is_class("57") || b.is_class("57"))
        };
        if !fine(&memory, &before) || !fine(&before, &after) {
            let sides = vec![
                (sql.clone(), memory),
                (format!("in a directory, with {engine:?}"), before),
                ("after opening it again".to_string(), after),
            ];
            return Ok(Some(Mismatch { judge: "reopen", step: *position, sides }));
        }
    }
    Ok(None)
}
