//! Generated schemas and writes, judged by the model of [`checkers::relational`].
//!
//! The workload `generated` runs the same on a cluster, under faults. Here a statement takes a small part of the time.

use checkers::relational::{
    Answer, Database, Ending, Generator, Rows, SHARED_PRELUDE, Statement, Transaction, prelude, schema,
};
use engine_postgres::message::Status;
use sim_core::in_words;

use crate::client::{Client, batch};
use crate::said::{Said, Wrong};
use crate::scene::Scene;
use sim_hardware::draw::Draw as _;

/// The transactions of one step. A schema needs some tens of them to become rich.
const TRANSACTIONS: usize = 2;

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let id = u64::from(scene.id);
    // On such small tables, the planner would seldom read an index.
    let scans = scene.choose(&["on", "off", "off"]);
    let mut client =
        scene.connect(&[("enable_seqscan", scans), ("search_path", &format!("{}, public", schema(id)))])?;
    client.set_up(SHARED_PRELUDE)?;
    prelude(id).iter().try_for_each(|sql| client.set_up(sql))?;
    let (mut generator, mut committed) = (Generator::new(scene.id), Database::default());
    for _ in 0..usize::from(steps) * TRANSACTIONS {
        if scene.skips_turn() {
            continue;
        }
        let (statements, commits) = generator.transaction(scene.dice.draw());
        let level = scene.choose(&["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]);
        client.set_up(&format!("BEGIN ISOLATION LEVEL {level}"))?;
        let before = committed.contents();
        let mut transaction = committed.begin();
        for statement in &statements {
            transaction = run(scene, &mut client, transaction, statement)?;
        }
        let (end, ending) = if commits { ("COMMIT", transaction.commit()) } else { ("ROLLBACK", Ending::RollsBack) };
        let answer = client.ask(&batch(scene.style(), &[end]));
        let expected = match ending {
            Ending::Commits(database) => {
                committed = database;
                Said::tag("COMMIT")
            }
            Ending::RollsBack => Said::tag("ROLLBACK"),
            Ending::Fails(states) => {
                Said::error(states.iter().find(|state| answer.contains(&Said::error(state))).unwrap_or(&states[0]))
            }
        };
        client.compare(&answer, &[expected, Said::Ready(Status::Idle)])?;
        // A later write could hide a wrong row.
        for (table, rows) in committed.contents().iter().filter(|(table, rows)| before.get(*table) != Some(rows)) {
            audit(scene, &mut client, table, rows)?;
        }
    }
    for (table, rows) in committed.contents() {
        audit(scene, &mut client, &table, &rows)?;
    }
    // The time for a schema change grows with the number of all objects.
    client.set_up(&format!("DROP SCHEMA {} CASCADE", schema(id)))?;
    client.hang_up()
}

fn audit(scene: &mut Scene, client: &mut Client, table: &str, rows: &Rows) -> Result<(), Wrong> {
    let found = ask(scene, client, &format!("SELECT * FROM {table}"));
    client.check(found == Ok(Answer::new(0, rows.clone())), || in_words!("the rows {rows:?}"))
}

/// Sends a statement, unless the model leaves it undefined. Returns the transaction after it.
fn run(
    scene: &mut Scene,
    client: &mut Client,
    before: Transaction,
    statement: &Statement,
) -> Result<Transaction, Wrong> {
    let Some(expected) = before.expect(statement) else { return Ok(before) };
    let answer = statement.sql(scene.id.into()).iter().try_fold(Answer::default(), |_, sql| ask(scene, client, sql));
    let judged = expected.judge(answer.as_ref().map_err(String::as_str));
    client.check(judged.is_ok(), || judged.as_ref().err().map(ToString::to_string).unwrap_or_default())?;
    Ok(judged.expect("a mismatch has ended the dialogue"))
}

/// Returns the answer as the model has it, or the SQLSTATE.
fn ask(scene: &mut Scene, client: &mut Client, sql: &str) -> Result<Answer, String> {
    let (mut count, mut rows) = (0, Vec::new());
    for said in client.ask(&batch(scene.style(), &[sql])) {
        match said {
            Said::Error(state) => return Err(state),
            Said::Row(row) => {
                rows.push(
                    row.iter().map(|value| Some(String::from_utf8_lossy(value.as_ref()?).into_owned())).collect(),
                );
            }
            Said::Tag(tag) if ["INSERT", "UPDATE", "DELETE", "MERGE"].iter().any(|write| tag.starts_with(write)) => {
                count = tag.rsplit(' ').next().and_then(|count| count.parse().ok()).expect("a write has a count");
            }
            _ => {}
        }
    }
    Ok(Answer::new(count, rows))
}
