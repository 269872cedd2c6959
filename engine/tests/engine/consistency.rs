//! Stored rows and index entries are damaged without any check, and `inconsistencies` must name what they contradict.

use std::ops::Bound;

use engine::mvcc::{Isolation, Read, Store, Transaction, Txn, View};
use engine::sql::functions::Registry;
use engine::sql::schema::{Index, Row, RowKey, Table, row};
use engine::sql::types::{DataType, Value};
use engine::sql::{execute, inconsistencies, parse, stored_table};
use engine::storage::Memory;

/// Damages the table `t`, whose first row it gets, and returns the kinds and names of what the check finds.
fn found_after(damage: impl FnOnce(&Table, Row, &mut dyn Transaction)) -> String {
    let (store, mut txn) = (Store::new(Memory::new()).unwrap(), Txn::new(0, Isolation::Snapshot, false));
    let view = &mut View::new(&store, &mut txn);
    for sql in [
        "CREATE DOMAIN small AS int NOT NULL CHECK (VALUE < 10)",
        "CREATE TABLE parent (id int PRIMARY KEY)",
        "CREATE TABLE t (id int PRIMARY KEY, p int REFERENCES parent, n int NOT NULL CHECK (n > 0), d small, \
             g int GENERATED ALWAYS AS (id * 2) STORED, u numeric UNIQUE DEFERRABLE, s text)",
        "CREATE UNIQUE INDEX by_s ON t (lower(s)) WHERE id > 0",
        "INSERT INTO parent VALUES (1)",
        "INSERT INTO t (id, p, n, d, u, s) VALUES (1, 1, 1, 1, '1.0', 'A'), (2, NULL, 2, 2, '2.0', 'B')",
        "ALTER TABLE t ADD CHECK (id > 5) NOT VALID, ADD FOREIGN KEY (id) REFERENCES parent NOT VALID",
        "CREATE TABLE joined AS SELECT d FROM parent LEFT JOIN t ON false",
    ] {
        execute(&parse(sql).unwrap(), &[], view).unwrap();
    }
    let pairs = |range| view.scan(range, Read::Data).unwrap().map(Result::unwrap).collect::<Vec<_>>();
    let all = pairs((Bound::Unbounded, Bound::Unbounded));
    let table = all.iter().filter_map(|(key, value)| stored_table(key, value)).find(|table| table.name == "t").unwrap();
    let first = table.decode_row(&pairs(table.range(None))[0].1).unwrap();
    damage(&table, first, view);
    let found = inconsistencies(view, &Registry::default()).unwrap();
    found.iter().map(|one| format!("{} {}", one.kind, one.name)).collect::<Vec<_>>().join(", ")
}

/// The same after a value is replaced without any check. With `moves_entries`, the indexes follow.
fn found_with(column: usize, value: Value, moves_entries: bool) -> String {
    found_after(|table, old, txn| {
        let (key, mut new) = (RowKey::of(table, &old), old.clone());
        new[column] = value;
        txn.set(table.row_key(&key), row::encode(&new)).unwrap();
        for index in table.indexes.iter().filter(|_| moves_entries) {
            txn.delete(table.index_entry(index, &old, &key).0).unwrap();
            let (entry, value) = table.index_entry(index, &new, &key);
            txn.set(entry, value).unwrap();
        }
    })
}

#[test]
fn each_wrong_value_is_found() {
    let two = Value::from("2.00").cast(DataType::Numeric).unwrap();
    assert_eq!(found_after(|_, _, _| ()), "");
    assert_eq!(found_with(0, 3.into(), true), "primary key t_pkey, generated column g");
    assert_eq!(found_with(1, 9.into(), true), "foreign key t_p_fkey");
    assert_eq!(found_with(2, 0.into(), true), "check t_n_check");
    assert!(found_with(2, Value::Null, true).starts_with("column n"));
    assert_eq!(found_with(3, 10.into(), true), "column d");
    assert_eq!(found_with(3, Value::Null, true), "column d");
    assert_eq!(found_with(4, 3.into(), true), "generated column g");
    assert_eq!(found_with(5, two, true), "index t_u_key");
    assert_eq!(found_with(5, Value::Null, false), "index t_u_key");
    assert_eq!(found_with(6, "C".into(), true), "index by_s");
    // The hidden condition of the partial index.
    assert!(found_with(7, Value::Null, true).starts_with("index by_s"));
}

#[test]
fn missing_and_stray_entries_are_found() {
    let entry = |table: &Table, index: &Index, row: &Row| table.index_entry(index, row, &RowKey::of(table, row));
    let found = found_after(|table, row, txn| txn.delete(entry(table, &table.indexes[1], &row).0).unwrap());
    assert_eq!(found, "index by_s");
    let found = found_after(|table, row, txn| txn.delete(table.row_key(&RowKey::of(table, &row))).unwrap());
    assert_eq!(found, "index t_u_key, index by_s");
    let found = found_after(|table, row, txn| {
        let (key, value) = entry(table, &Index { id: 9, ..table.indexes[0].clone() }, &row);
        txn.set(key, value).unwrap();
    });
    assert_eq!(found, "table t");
}
