//! SQL scripts in the format of sqllogictest (`tests/sql/*.slt`), each on an embedded database. The comment at the head
//! of each script says what it covers.

use engine::Database;
use engine::database::DatabaseOptions;
use engine::disk::{Disk, File, MemDisk};
use engine::sql::functions::{Argument, Scalar};
use engine::sql::types::{DataType, Value};
use engine::storage::Storage;

use crate::slt;

/// Runs a script. All its records must pass.
fn run<S: Storage>(script: &str, database: &Database<S>) {
    // Some scripts show the plans of tables without statistics.
    database.renew_statistics(None);
    let report = slt::run(script, database);
    let failures: Vec<String> = report
        .failures
        .iter()
        .map(|failure| format!("line {}: {}: {}\n{}", failure.line, failure.cause, failure.detail, failure.sql))
        .collect();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    assert!(report.passed > 0 && report.skipped == 0, "a script runs whole");
}

macro_rules! scripts {
    ($($name:ident),* $(,)?) => {
        $(#[test]
        fn $name() {
            run(include_str!(concat!("../sql/", stringify!($name), ".slt")), &Database::in_memory());
        })*
    };
}

scripts! {
    additions, aggregates, alter, arrays, conflicts, ctes, dialect, drivers, errors, everyday, executor, expressions, foreign_keys,
    functions, index_conditions, indexes, insert, joins, many_joins, nan, objects, nested_queries, optimizer, pg_catalog, psql,
    hidden_rows, owners_rights, row_functions, row_security, rows, schema, select, sets, settings, spelling, subqueries, time_travel, transactions, types,
    expression_indexes, passwords, sequence_reruns, session_defaults, streaming, transaction_ids, unique, usage, views,
    rights_in_the_past, volatile_below_stable,
}

/// A database with temporary files and an added function: `collatz(n)` is the number after n in its Collatz sequence.
#[test]
fn embedded() {
    static COLLATZ: Scalar = Scalar::new("collatz", &[Argument::INTEGER], DataType::Integer, |args| match args {
        [Value::Integer(n)] if n % 2 == 0 => Ok(Value::Integer(n / 2)),
        [Value::Integer(n)] => Ok(n.checked_mul(3).and_then(|n| n.checked_add(1)).map_or(Value::Null, Value::Integer)),
        _ => Ok(Value::Null),
    });
    let database = Database::on_disk(MemDisk::new(), DatabaseOptions::default()).expect("the disk is empty");
    database.add_function(&COLLATZ).expect("there is no other of this name");
    run(include_str!("../sql/embedded.slt"), &database);
}

/// A database that was stored in format 1 opens with all its data, and can be changed.
#[test]
fn stored_in_format_1() {
    run_on_stored(include_bytes!("../stored/format-1/data"), include_str!("../stored/format-1.slt"));
}

#[test]
fn stored_with_catalog_3() {
    run_on_stored(include_bytes!("../stored/catalog-3/data"), include_str!("../stored/catalog-3.slt"));
}

#[test]
fn stored_with_policies() {
    run_on_stored(include_bytes!("../stored/catalog-4/data"), include_str!("../stored/catalog-4.slt"));
}

#[test]
fn stored_with_retired_prefixes() {
    run_on_stored(include_bytes!("../stored/catalog-5/data"), include_str!("../stored/catalog-5.slt"));
}

#[test]
fn stored_with_partial_and_invalid_indexes() {
    run_on_stored(include_bytes!("../stored/catalog-6/data"), include_str!("../stored/catalog-6.slt"));
}

#[test]
fn stored_with_a_hash_index() {
    run_on_stored(include_bytes!("../stored/catalog-7/data"), include_str!("../stored/catalog-7.slt"));
}

#[test]
fn stored_with_a_domain_of_format_2() {
    run_on_stored(include_bytes!("../stored/domain-2/data"), include_str!("../stored/domain-2.slt"));
}

#[test]
fn stored_texts_keep_their_meaning() {
    run_on_stored(include_bytes!("../stored/texts/data"), include_str!("../stored/texts.slt"));
}

#[test]
fn stored_calls_and_bodies_keep_their_objects() {
    run_on_stored(include_bytes!("../stored/bodies/data"), include_str!("../stored/bodies.slt"));
}

#[test]
fn stored_texts_keep_their_edition() {
    run_on_stored(include_bytes!("../stored/edition-1/data"), include_str!("../stored/edition-1.slt"));
    run_on_stored(include_bytes!("../stored/edition-2/data"), include_str!("../stored/edition-2.slt"));
}

fn run_on_stored(data: &[u8], script: &str) {
    let disk = MemDisk::new();
    disk.create_dir("data").unwrap();
    let file = disk.open("data/data").unwrap();
    file.write_at(data, 0).unwrap();
    file.sync().unwrap();
    disk.sync_dir("data").unwrap();
    let database = Database::on_disk(disk, DatabaseOptions::default()).expect("an older format opens");
    run(script, &database);
}
