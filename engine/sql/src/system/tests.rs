use std::collections::BTreeSet;

use super::tables::TABLES;
use super::*;
use crate::functions::Registry;

#[test]
fn each_row_fits_its_table() {
    let listing = Listing::empty(Registry::default().natives(), None);
    let mut oids = BTreeSet::new();
    for table in TABLES.iter() {
        assert!(oids.insert(table.oid), "{} has the OID of another table", table.name);
        assert!(table.oid < FIRST, "{}", table.name);
        for row in table.complete(table.known(Reader { listing: &listing, caller: Caller::ANYBODY }).unwrap()) {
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
