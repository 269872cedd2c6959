//! The plugin in a program that embeds the database.

use std::path::Path;

use engine::Database;
use engine::database::{DatabaseOptions, Session};
use engine::disk::{Disk, OsDisk};
use engine::plugin::Plugins;
use engine::sql::{Failure, Output};
use engine::storage::{AnyStorage, Engine};

use super::{CARDS, LACKS_ENGINE, LACKS_FUNCTION, journal, ledger, ledger_and_witness};

type Open = Session<AnyStorage<OsDisk>>;

fn open(path: &Path, new: Engine, plugins: Plugins) -> Result<Open, Failure> {
    Ok(Database::open_with_plugins(path, new, DatabaseOptions::default(), plugins)?.session())
}

/// All values of a result, with spaces between them.
fn query(session: &mut Open, sql: &str) -> String {
    let Some(Output::Select { rows, .. }) = session.execute(sql).unwrap().pop() else { panic!("{sql} is no query") };
    rows.iter().flatten().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_database_keeps_its_engine_and_ends_before_its_plugins() {
    let place = tempfile::tempdir().unwrap();
    let (plugins, shutdowns) = ledger_and_witness(&place.path().join("data"));
    let mut session = open(place.path(), journal(), plugins).unwrap();
    session.execute(CARDS).unwrap();
    assert!(shutdowns.try_recv().is_err());
    drop(session);
    assert_eq!(Vec::from_iter(shutdowns), [true]);

    let mut session = open(place.path(), Engine::BTree, ledger()).unwrap();
    let lookup = "SELECT id FROM cards WHERE number = '79927398713' AND luhn(number)";
    assert_eq!(query(&mut session, lookup), "1");
    let plan = session.execute(&format!("EXPLAIN {lookup}")).unwrap();
    assert!(matches!(&plan[..], [Output::Explain { text }] if text.contains("by valid")), "{plan:?}");
    assert!(query(&mut session, "SHOW STORAGE").contains("journal"));
}

#[test]
fn a_program_without_the_engine_refuses_the_directory() {
    let place = tempfile::tempdir().unwrap();
    open(place.path(), journal(), ledger()).unwrap().execute(CARDS).unwrap();
    for error in [open(place.path(), Engine::Lsm, Plugins::default()).err(), Database::open(place.path()).err()] {
        assert!(error.unwrap().to_string().contains(LACKS_ENGINE));
    }
    assert_eq!(OsDisk::new(place.path().into()).list("data").unwrap(), ["data", "lock", "plugin1.journal"]);
}

#[test]
fn a_program_without_the_function_writes_no_index_entry() {
    let place = tempfile::tempdir().unwrap();
    open(place.path(), Engine::BTree, ledger()).unwrap().execute(CARDS).unwrap();

    let mut session = open(place.path(), Engine::BTree, Plugins::default()).unwrap();
    assert_eq!(query(&mut session, "SELECT id FROM cards ORDER BY id"), "1 2");
    // A routine of the same name must not stand in for the function.
    session.execute("CREATE FUNCTION luhn(text) RETURNS boolean IMMUTABLE LANGUAGE sql AS 'SELECT false'").unwrap();
    for write in [
        "INSERT INTO cards VALUES (3, '18')",
        "UPDATE cards SET number = '18'",
        "ALTER TABLE cards RENAME number TO digits",
        "ALTER TABLE cards ALTER number TYPE text USING '18'",
    ] {
        let error = session.execute(write).unwrap_err().to_string();
        assert!(error.contains(LACKS_FUNCTION), "{write}: {error}");
    }
    session.execute("CREATE TABLE own (number text, valid boolean GENERATED ALWAYS AS (luhn(number)) STORED)").unwrap();
    drop(session);

    // Nor the function for the routine.
    let mut session = open(place.path(), Engine::BTree, ledger()).unwrap();
    session.execute("INSERT INTO cards VALUES (3, '18'); INSERT INTO own VALUES ('18')").unwrap();
    assert_eq!(query(&mut session, "SELECT id FROM cards WHERE number = '18' AND pg_catalog.luhn(number)"), "3");
    assert_eq!(query(&mut session, "SELECT count(*) FROM own WHERE NOT valid"), "1");
}
