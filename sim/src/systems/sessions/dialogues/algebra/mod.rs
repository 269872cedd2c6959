//! Random trees of relational operators, each run with several plans, batch sizes and memory limits.
//!
//! Every relation has the columns `a`, `b` and `c`, so any operator fits on any other. Any expression can read the rows of
//! the queries around it, so any operator may have to run again for each outer row. Unlike those of `queries`, the tables
//! are large enough for several batches, and for a spill that begins midway.

mod expressions;
mod groups;
mod joins;
mod order;
mod relations;
mod tables;
mod tree;
mod tuning;
mod windows;

use engine_postgres::message::{Bind, Frontend};

use self::order::Order;
use self::tables::Table;
use self::tree::{Bindings, Generator, PARAMETERS, Relation};
use super::rows::{Row, outcome, sorted};
use crate::systems::sessions::client::{Client, bind, execute, parse};
use crate::systems::sessions::said::Wrong;
use crate::systems::sessions::scene::Scene;

const QUERIES_PER_STEP: usize = 5;
const RUNS_PER_QUERY: usize = 3;
const INT4_OID: u32 = 23;

/// What a statement does with the rows of its tree.
enum Destination {
    Client,
    ClientInOrder(Order),
    /// A table that the tree may read itself. The insert is rolled back.
    Table,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let mut client = scene.connect(&[])?;
    let mut tables = Vec::new();
    for number in 0..4 {
        tables.push(Table::create(scene, &mut client, number)?);
    }
    let is_in_transaction = scene.one_in(2);
    if is_in_transaction {
        client.set_up("BEGIN")?;
        for table in &mut tables {
            table.change(scene, &mut client)?;
        }
        client.set_up("SAVEPOINT changed")?;
    }
    for _ in 0..usize::from(steps) * QUERIES_PER_STEP {
        let scope = if scene.one_in(3) { vec![PARAMETERS] } else { Vec::new() };
        let tree = Generator::new(scene, &tables).relation(&scope);
        let destination = match scene.below(8) {
            0 if is_in_transaction => Destination::Table,
            1 | 2 => Destination::ClientInOrder(Order::total(scene)),
            _ => Destination::Client,
        };
        let sql = match &destination {
            Destination::Client => tree.sql.clone(),
            Destination::ClientInOrder(order) => {
                format!("SELECT * FROM ({}) s1 (a, b, c) ORDER BY {}", tree.sql, order.sql(1))
            }
            Destination::Table => {
                format!("INSERT INTO {} SELECT * FROM ({}) s (a, b, c) RETURNING *", tables[0].name, tree.sql)
            }
        };
        run(scene, &mut client, &sql, &tree, &destination)?;
    }
    client.hang_up()
}

/// Prepares a statement once, and runs it with several parameters, settings and knobs.
fn run(
    scene: &mut Scene,
    client: &mut Client,
    sql: &str,
    tree: &Relation,
    destination: &Destination,
) -> Result<(), Wrong> {
    for attempt in 0..RUNS_PER_QUERY {
        let parameters: Row = std::array::from_fn(|_| tables::value(scene, 6));
        let Some(mut expected) = Bindings::evaluate(tree, parameters) else { break };
        // An empty result hides most mistakes of the operators below.
        if expected.is_empty() && !scene.one_in(3) {
            break;
        }
        let mut messages = Vec::new();
        if attempt == 0 {
            client.set_up("DEALLOCATE ALL")?;
            messages.push(parse("tree", sql, &[INT4_OID; 3]));
        } else if !scene.one_in(3) {
            client.set_up(&tuning::settings(scene))?;
        }
        let params = parameters.iter().map(|value| value.map(|number| number.to_string().into())).collect();
        messages.extend([Frontend::Bind(Bind { params, ..bind("", "tree") }), execute("", 0), Frontend::Sync]);
        let knobs = tuning::knobs(scene);
        let mut answer = outcome(&tuning::with_knobs(&knobs, || client.ask(&messages)));
        if let Destination::ClientInOrder(order) = destination {
            order.sort(&mut expected);
        } else {
            expected.sort_unstable();
            answer = answer.map(sorted);
        }
        client
            .check(answer.as_ref() == Ok(&expected), || format!("{expected:?} from {sql} with the knobs {knobs:?}"))?;
        if matches!(destination, Destination::Table) {
            client.set_up("ROLLBACK TO changed")?;
        }
    }
    Ok(())
}
