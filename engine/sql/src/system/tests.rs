use std::collections::BTreeSet;

use super::tables::TABLES;
use super::*;
use crate::functions::Registry;
use engine_mvcc::{Isolation, Store, Txn, View};
use engine_storage::Memory;

#[test]
fn each_row_fits_its_table() {
    let listing = Listing::empty(Registry::default().natives(), None);
    let (store, mut txn) = (Store::new(Memory::new()).unwrap(), Txn::new(0, Isolation::Snapshot, false));
    let view = View::new(&store, &mut txn);
    let mut oids = BTreeSet::new();
    for table in TABLES.iter() {
        assert!(oids.insert(table.oid), "{} has the OID of another table", table.name);
        assert!(table.oid < FIRST, "{}", table.name);
        // These tables ask the catalog for the privileges of the user.
        let caller = if table.schema == "information_schema" { Caller::new(&view, None) } else { Caller::ANYBODY };
        for row in table.complete(table.known(Reader { listing: &listing, caller }).unwrap()) {
            assert_eq!(row.len(), table.columns.len() + 1, "{}", table.name);
            for (value, column) in row.iter().zip(&table.columns) {
                let fits = match (value.datatype(), column.of.datatype) {
                    (None, _) => column.nullable,
                    (Some(DataType::Text), DataType::Array(_)) => true,
                    (Some(given), wanted) => given == wanted.widest(),
                };
                assert!(fits, "{}.{} is {value:?}", table.name, column.name);
            }
        }
    }
}
