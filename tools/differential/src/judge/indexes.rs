//! Compares the entries of indexes with the rows of their tables.

use super::answer::Rows;
use super::engine::{How, USUAL, parsed};
use super::{Judged, Session};

impl Session<'_> {
    /// Reads the columns of each index of the tables in its order, and sorts them without it. The index alone can
    /// answer the first query, unless a column is a float. `sql` is the statement that has changed the tables.
    pub(super) fn indexes(&mut self, tables: &[String], sql: &str) -> Judged {
        for query in self.covered(tables) {
            let statement = parsed(&query);
            let rows = self.engine.ask(&statement, &[], USUAL);
            let sorted = self.engine.ask(&statement, &[], How { optimize: false, ..USUAL });
            let asked = format!("{query} after {sql}");
            self.agree("indexes", &asked, &rows, "without optimizer", &sorted, Rows::InOrder, false)?;
        }
        Ok(())
    }

    fn covered(&self, tables: &[String]) -> Vec<String> {
        let query = |table: &str, columns: &[(&str, bool)]| {
            let names: Vec<&str> = columns.iter().map(|(name, _)| *name).collect();
            let order =
                columns.iter().map(|(name, descending)| format!("{name}{}", if *descending { " DESC" } else { "" }));
            format!("SELECT {} FROM {table} ORDER BY {}", names.join(", "), order.collect::<Vec<_>>().join(", "))
        };
        let mut queries = Vec::new();
        for table in self.schema.tables.iter().filter(|table| tables.contains(&table.name)) {
            for unique in &table.uniques {
                let columns: Vec<_> = unique.iter().map(|name| (name.as_str(), false)).collect();
                queries.push(query(&table.name, &columns));
            }
            for index in self.schema.indexes.iter().filter(|index| index.table == table.name) {
                let columns: Vec<_> =
                    index.columns.iter().map(|(name, descending)| (name.as_str(), *descending)).collect();
                queries.push(query(&table.name, &columns));
            }
        }
        queries
    }
}
