//! A few statements run again and again, while rows, schemas, privileges, settings and parameters change.
//!
//! The subject caches results, and its two sessions share their plans, as those of a node do. The reference gets the same
//! statements, but parses, plans and runs each of them anew. Both must return the same rows, or the same error.
//!
//! Between two runs only one thing changes. A second change could renew a plan that has missed the first one.

use engine::Database;
use engine::database::Session;
use engine::sql::types::Value;
use engine::sql::{Failure, Output, Prepared, SqlState};

use super::PLAIN_KNOBS;
use super::databases::unexpected;
use super::grammar::Grammar;
use crate::dialogues::direct::{Knobs, compare};
use crate::said::Wrong;
use crate::scene::Scene;
use sim_core::{event::What, in_words};

const QUERIES_PER_STEP: usize = 4;
const CHANGES_PER_STEP: usize = 24;

/// Only one session writes, so no transactions conflict.
const WRITER: usize = 0;
const READER: usize = 1;

/// Rows are sorted, and compared as texts, which tell 0 from -0.
type Outcome = Result<Vec<String>, SqlState>;

/// A session in each database.
struct Twins {
    name: &'static str,
    subject: Session,
    reference: Session,
}

/// Each step has new databases.
pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let _knobs = Knobs::draw(scene, &PLAIN_KNOBS);
    (0..steps).try_for_each(|_| step(scene))
}

fn step(scene: &mut Scene) -> Result<(), Wrong> {
    let [subject, reference] = [(); 2].map(|()| Database::transient());
    subject.cache_results(scene.choose(&[0, 3000, 1 << 20, 1 << 20]));
    let mut sessions =
        ["writer", "reader"].map(|name| Twins { name, subject: subject.session(), reference: reference.session() });
    for twins in &mut sessions {
        // All share one thread, so none may wait for another.
        twins.set_up(scene, "SET implicit_locks = off")?;
    }
    let objects = draw(scene, "create_objects");
    sessions[WRITER].set_up(scene, &objects)?;
    let write = sessions[WRITER].prepare(scene, "kept_write")?;
    let queries: Vec<_> =
        (0..QUERIES_PER_STEP).map(|_| sessions[WRITER].prepare(scene, "kept_query")).collect::<Result<_, _>>()?;
    let mut asking = scene.choose(&[WRITER, READER]);
    let mut parameter = Value::Integer(1);
    for _ in 0..CHANGES_PER_STEP {
        match scene.below(12) {
            0 | 1 => asking = if asking == WRITER { READER } else { WRITER },
            2 => parameter = draw_parameter(scene),
            3 => sessions[WRITER].run(scene, &write, &parameter)?,
            4..7 if asking == READER => sessions[READER].change(scene, "change_of_reader")?,
            _ => sessions[WRITER].change(scene, "change_of_writer")?,
        }
        queries.iter().try_for_each(|query| sessions[asking].run(scene, query, &parameter))?;
    }
    Ok(())
}

fn draw(scene: &mut Scene, rule: &str) -> String {
    Grammar::default().draw(scene, rule).subject
}

/// Many are equal, but have different types or texts. There is no NULL, which rightly takes the type of the kept plan.
fn draw_parameter(scene: &mut Scene) -> Value {
    match scene.below(5) {
        0 => scene.choose(&["0", "1"]).into(),
        1 | 2 => Value::Float(scene.choose(&[0.0, -0.0, 1.0, 1.5])),
        _ => Value::Integer(scene.choose(&[0, 1, 2])),
    }
}

impl Twins {
    fn set_up(&mut self, scene: &Scene, sql: &str) -> Result<(), Wrong> {
        scene.machine.record(format!("{}: {sql}", self.name));
        let result = self.subject.execute(sql).and_then(|_| self.reference.execute(sql));
        result.map(drop).map_err(|failure| unexpected(sql, &failure))
    }

    fn prepare(&self, scene: &mut Scene, rule: &str) -> Result<(String, Prepared), Wrong> {
        let sql = draw(scene, rule);
        let prepared = self.subject.prepare(&sql).map_err(|failure| unexpected(&sql, &failure))?;
        Ok((sql, prepared))
    }

    fn change(&mut self, scene: &mut Scene, rule: &str) -> Result<(), Wrong> {
        let sql = draw(scene, rule);
        scene.machine.record(format!("{}: {sql}", self.name));
        let results = [&mut self.subject, &mut self.reference].map(|session| session.execute(&sql).map(|_| Vec::new()));
        self.judge(scene, &sql, results)
    }

    fn run(&mut self, scene: &Scene, (sql, kept): &(String, Prepared), parameter: &Value) -> Result<(), Wrong> {
        let parameters = sql.contains("$1").then(|| parameter.clone());
        let parameters = parameters.as_slice();
        let told = || What::note(format!("{}: {sql} with {}", self.name, in_words!("{parameters:?}")));
        scene.machine.record_as(&format!("{}: {sql} with {parameters:?}", self.name), told);
        let found = self.subject.run(kept, parameters);
        let expected = self.reference.prepare(sql).and_then(|new| self.reference.run(&new, parameters));
        self.judge(scene, sql, [found.map(sorted_rows), expected.map(sorted_rows)])
    }

    fn judge(&mut self, scene: &Scene, sql: &str, results: [Result<Vec<String>, Failure>; 2]) -> Result<(), Wrong> {
        let [found, expected] = results.map(|result| match result {
            Ok(rows) => Ok(Outcome::Ok(rows)),
            Err(Failure::Sql(error)) if error.state != SqlState::INTERNAL_ERROR => Ok(Err(error.state)),
            Err(failure) => Err(unexpected(sql, &failure)),
        });
        let expected = expected?;
        compare(scene, &format!("the answer to {sql}"), &found?, &expected)?;
        if expected.is_err() && self.reference.in_transaction() {
            self.set_up(scene, "ROLLBACK")?;
        }
        Ok(())
    }
}

fn sorted_rows(output: Output) -> Vec<String> {
    let (Output::Select { rows, .. } | Output::Returning { rows, .. }) = output else {
        unreachable!("each kept statement returns rows")
    };
    let mut texts: Vec<String> = rows.iter().map(|row| format!("{row:?}")).collect();
    texts.sort_unstable();
    texts
}
