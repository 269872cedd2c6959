//! Generates ALTER TABLE, within the limits of both databases:
//!
//! - A view stores its query as text. So tables and columns that a view reads are neither renamed nor dropped, and such
//!   a table gets only columns with new names, which cannot make a name in the view ambiguous.
//! - SQLite cannot drop a column that a key, an index or a CHECK uses.
//! - SQLite reads all views again when a column is dropped or renamed, and fails if one has a join in parentheses.

use engine::sql::types::Value;

use super::Generator;
use crate::ast::{Alter, Alteration, Expr, ForeignKey, Part, Table, Walk};

/// The maximum number of columns in a table.
const MOST: usize = 7;

impl Generator<'_, '_> {
    pub(super) fn alter(&mut self) -> Option<Alter> {
        let position = self.draw.below(self.tables.len());
        let table = self.tables[position].clone();
        let choice = match self.draw.below(5) {
            0 | 1 if table.columns.len() < MOST => 0,
            0..=2 => 2,
            choice => choice,
        };
        // See the module's description for these limits.
        if matches!(choice, 2 | 3) && self.nested_join || choice > 0 && self.viewed.contains(&table.name) {
            return None;
        }
        let change = match choice {
            // In SQLite, the NATURAL JOIN of the view would also join by the new column.
            0 if self.natural_view && self.viewed.contains(&table.name) => return None,
            0 => {
                let name = self.free_name(&table);
                let mut column = self.column(&name);
                if column.default.is_none() {
                    // The existing rows need a value for the new column.
                    if self.draw.chance(1, 2) {
                        column.default = Some(Expr::Literal(self.value(column.shape)));
                    } else {
                        column.nullable = true;
                    }
                }
                // SQLite accepts only literals here, and reads only such ones exactly.
                if let Some(Expr::Literal(Value::Float(x))) = &mut column.default
                    && (*x * 4.0).fract() != 0.0
                {
                    *x = x.trunc() + 0.0;
                }
                Alteration::Add(column)
            }
            2 => {
                let free = |column: &&crate::ast::Column| self.can_go(&table, &column.name);
                let free: Vec<_> = table.columns.iter().filter(free).collect();
                if free.is_empty() || table.columns.len() == 1 {
                    return None;
                }
                let name = free[self.draw.below(free.len())].name.clone();
                // The remembered rows no longer fit the columns.
                self.rows.remove(&table.name);
                Alteration::Drop(name)
            }
            3 => {
                let from = table.columns[self.draw.below(table.columns.len())].name.clone();
                let to = self.free_name(&table);
                Alteration::Rename(from, to)
            }
            _ => {
                self.renamed += 1;
                Alteration::RenameTable(format!("s{}", self.renamed))
            }
        };
        Some(Alter { table: table.name, change })
    }

    /// A name for a new column. It is a name that other tables also use, or an entirely new one.
    fn free_name(&mut self, table: &Table) -> String {
        let free = |name: &&str| table.columns.iter().all(|column| column.name != **name);
        if let Some(name) = ["a", "b", "c", "d", "e"].iter().find(|name| free(name))
            && !self.viewed.contains(&table.name)
            && self.draw.chance(1, 2)
        {
            return (*name).to_string();
        }
        self.renamed += 1;
        format!("n{}", self.renamed)
    }

    /// Whether the column can be dropped in all databases. If the table's key has one column, its twin may have a
    /// further NOT NULL column in the key.
    fn can_go(&self, table: &Table, name: &str) -> bool {
        let key = table.primary_key.iter().any(|&column| table.columns[column].name == name);
        let mut checked = false;
        table.checks.clone().walk(&mut |part| {
            if let Part::Expr(Expr::Column { name: other, .. }) = part {
                checked |= other == name;
            }
        });
        let indexed = self
            .indexes
            .iter()
            .any(|index| index.table == table.name && index.columns.iter().any(|(column, _)| column == name));
        let unique = table.uniques.iter().any(|columns| columns.iter().any(|column| column == name));
        let refers = |key: &ForeignKey| key.columns.iter().any(|column| column == name);
        let referenced = |other: &Table| {
            let here = other.foreign_keys.iter().filter(|key| key.parent == table.name);
            here.flat_map(|key| &key.referenced).any(|column| column == name)
        };
        let foreign = table.foreign_keys.iter().any(refers) || self.tables.iter().any(referenced);
        let nullable = table.columns.iter().any(|column| column.name == name && column.nullable);
        !key && !checked && !indexed && !unique && !foreign && (nullable || table.primary_key.len() != 1)
    }
}
