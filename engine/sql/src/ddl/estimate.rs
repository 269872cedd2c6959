//! The statement with which a node collects [estimates].

use std::collections::{BTreeMap, BTreeSet};

use super::{Change, Result};
use crate::catalog::{Catalog, Object, estimates};
use crate::executor::output::Output;
use crate::names::TEMPORARY;
use crate::syntax::ast::{Managed, Management, Node, Statement};
use crate::types::Value;
use engine_mvcc::{Read, Transaction};

/// How a node asks for estimates.
pub struct Estimates;

impl Estimates {
    /// A statement without a text. It only reads, and examines the tables whose keys begin with one of these prefixes.
    pub fn statement(prefixes: &[Vec<u8>]) -> Statement {
        let what = Managed::Estimate(prefixes.to_vec());
        let node = Node::Manage(Box::new(Management { tag: "ANALYZE".into(), is_optional: false, what }));
        Statement { node, as_of: None, locks_rows: false, calls: Vec::new() }
    }

    /// The rows that the newest statistics give each table, or 0, by its prefix. Temporary tables are left out.
    #[doc(hidden)]
    pub fn known_rows(txn: &dyn Transaction) -> Result<BTreeMap<Vec<u8>, u64>> {
        let mut known = BTreeMap::new();
        for (name, object) in Catalog::new(txn).objects(Read::Data)? {
            if let Object::Table(table) = object
                && !name.schema.starts_with(TEMPORARY)
            {
                let statistics = estimates::newest(&table, |key| Ok(txn.get(&key, Read::Data)?))?;
                known.insert(table.whole_prefix(), statistics.map_or(0, |known| known.rows));
            }
        }
        Ok(known)
    }

    /// The keys that the result of that statement sets or removes.
    pub fn writes(output: &Output) -> impl Iterator<Item = (Vec<u8>, Option<Vec<u8>>)> {
        let Output::Select { rows, .. } = output else { unreachable!("the statement returns rows") };
        let bytes = |value: &Value| if let Value::Bytes(bytes) = value { Some(bytes.to_vec()) } else { None };
        rows.iter().map(move |row| (bytes(&row[0]).expect("each row has a key"), bytes(&row[1])))
    }
}

impl Change<'_> {
    /// As in PostgreSQL, temporary tables are left to their sessions.
    pub(super) fn estimate(&mut self, prefixes: &[Vec<u8>]) -> Result<Output> {
        let (mut rows, mut ids) = (Vec::new(), BTreeSet::new());
        for (name, object) in self.catalog().objects(Read::Data)? {
            let Object::Table(table) = object else { continue };
            ids.insert(table.id);
            let start = table.prefix(None);
            if prefixes.iter().any(|prefix| start.starts_with(prefix)) && !name.schema.starts_with(TEMPORARY) {
                let statistics = self.statistics(&table)?;
                rows.push(estimates::storing(&*self.txn, &table, statistics)?);
            }
        }
        rows.extend(estimates::removing(&*self.txn, |id| ids.contains(&id))?);
        Ok(Output::Select { columns: Vec::new(), rows })
    }
}
