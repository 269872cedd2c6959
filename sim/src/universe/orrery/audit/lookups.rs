//! Compares the keys that lookups search for with the keys of the index entries. Both encode the same values, so they
//! must give the same bytes.

use engine::sql::schema::{Row, Table, keys};
use engine::sql::types::Value;

/// Describes a row's value that a lookup encodes in another way than the index does.
pub fn misencoded(table: &Table, rows: &[Row]) -> Option<String> {
    table.indexes.iter().find_map(|index| {
        let columns = table.key_columns(Some(index));
        let (column, row) = columns.iter().find_map(|column| {
            let differs = |row: &&Row| {
                let (value, mut stored, mut sought) = (&row[column.column], Vec::new(), Vec::new());
                keys::encode_into(&mut stored, value, column.descending);
                // No lookup finds NULL.
                !matches!(value, Value::Null) && keys::equal_into(&mut sought, value, column) && sought != stored
            };
            Some((column, rows.iter().find(differs)?))
        })?;
        let order = if column.descending { "descending" } else { "ascending" };
        Some(format!(
            "for a value like {}, a lookup in the {order} column {} of the index {} searches for another key than the \
             index has",
            row[column.column], table.columns[column.column].name, index.name
        ))
    })
}

#[cfg(test)]
mod tests {
    use engine::mvcc::{Isolation, Store, Txn, View};
    use engine::sql::{self, stored_table};
    use engine::storage::AnyStorage;

    use super::*;

    #[test]
    fn a_lookup_searches_for_the_key_of_the_entry() {
        let store = Store::new(AnyStorage::in_memory()).unwrap();
        let mut txn = Txn::new(0, Isolation::Snapshot, false);
        for sql in ["CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER)", "CREATE INDEX by_v ON t (v DESC)"] {
            sql::execute(&sql::parse(sql).unwrap(), &[], &mut View::new(&store, &mut txn)).unwrap();
        }
        let writes = txn.into_commit().writes;
        let described = writes.iter().find_map(|(key, value)| stored_table(key, value.as_ref()?));
        let table = described.unwrap();
        let rows = [vec![Value::Integer(1), Value::Null], vec![Value::Integer(2), Value::Integer(70)]];
        assert_eq!(misencoded(&table, &rows), None);
        // A lookup converts numbers to the type of the column, so it never finds a value of another type.
        let text = misencoded(&table, &[vec![Value::Integer(3), Value::Float(1.0)]]).unwrap();
        assert!(text.contains("a value like 1, a lookup in the descending column v of the index by_v"), "{text}");
    }
}
