//! Compiles the Rust examples of the database's manual, which stand here letter by letter.

#![expect(dead_code, unused_variables, clippy::print_stdout, reason = "the examples are compiled, and not run")]

use engine::database::DatabaseOptions;
use engine::plugin::{Plugin, Registrar, StartError};
use engine::storage::Engine;
use sim::systems::{Overrides, Store};
use sim_core::{Purpose, System};

use crate::{LUHN, journal};

type Outcome = Result<(), Box<dyn std::error::Error>>;

#[rustfmt::skip]
fn embedding_and_storage() -> Outcome {
    use engine::Database;
    use engine::sql::Output;

    let database = Database::open("directory")?;               // or Database::in_memory()
    let mut session = database.session();                      // as many as you like, in any thread
    session.execute("CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, name TEXT)")?;

    let insert = session.prepare("INSERT INTO t VALUES ($1, $2) ON CONFLICT DO NOTHING")?;
    session.run(&insert, &[1.into(), "one".into()])?;          // parsed and planned once

    let select = session.prepare("SELECT name FROM t WHERE id = ?")?;
    let Output::Select { rows, .. } = session.run(&select, &[1.into()])? else { unreachable!() };

    session.query(&select, &[1.into()], |row| {                // row by row, and no more of them than are asked for
        println!("{}", row[0]);
        std::ops::ControlFlow::Continue(())
    })?;
    database.update(|keys| keys.set("user/1", "Ada"))?;        // runs again if another transaction interferes
    let users: Vec<_> = database.view(|keys| keys.prefix("user/")?.collect())?;
    let database = Database::open_any("directory", Engine::BTree, DatabaseOptions::default())?;
    Ok(())
}

#[rustfmt::skip]
fn plugins() {
    struct Ledger;
    impl Plugin for Ledger {
        fn name(&self) -> &'static str { "ledger" }
        fn version(&self) -> &'static str { "1.0.0" }

        fn start(&mut self, registrar: &mut Registrar) -> Result<(), StartError> {
            registrar.add_function(&LUHN);
            registrar.add_engine(journal::ENGINE);
            Ok(())
        }

        fn shutdown(&mut self) {}
    }
    let mut short = Overrides::default();
    short.ops = Some(90);
    for seed in 0..200 {
        let scenario = Store::draw(seed, &short);
        let report = Store::play_plugin(&scenario, Purpose::Verdict, journal::ENGINE).report;
        assert!(report.outcome.is_pass(), "{}", report.text());
    }
}

#[test]
fn each_example_of_the_manual_is_compiled() {
    let compiled = include_str!("manual.rs").replace("\n    ", "\n");
    let mut examples = 0;
    for page in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/database")).unwrap() {
        let page = page.unwrap().path();
        for example in
            std::fs::read_to_string(&page).unwrap().split("```").filter_map(|part| part.strip_prefix("rust\n"))
        {
            assert!(compiled.contains(example), "copy this example of {} here:\n{example}", page.display());
            examples += 1;
        }
    }
    assert!(examples > 0);
}
