//! The statement with which a node collects [estimates].

use std::collections::BTreeSet;

use super::{Change, Result};
use crate::catalog::{Object, estimates};
use crate::executor::output::Output;
use crate::names::TEMPORARY;
use crate::syntax::ast::{Managed, Management, Node, Statement};
use crate::types::Value;
use engine_mvcc::Read;

/// How a node asks for estimates.
pub struct Estimates;

impl Estimates {
    /// A statement without a text. It only reads, and examines the tables whose keys begin with one of these prefixes.
    pub fn statement(prefixes: &[Vec<u8>]) -> Statement {
        let what = Managed::Estimate(prefixes.to_vec());
        let node = Node::Manage(Box::new(Management { tag: "ANALYZE".into(), is_optional: false, what }));
        Statement { node, as_of: None, locks_rows: false, calls: Vec::new() }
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
    pub(super) fn estimate(&self, prefixes: &[Vec<u8>]) -> Result<Output> {
        let (mut rows, mut ids) = (Vec::new(), BTreeSet::new());
        for (name, object) in self.catalog().objects(Read::Data)? {
            let Object::Table(table) = object else { continue };
            ids.insert(table.id);
            let start = table.prefix(None);
            if prefixes.iter().any(|prefix| start.starts_with(prefix)) && !name.schema.starts_with(TEMPORARY) {
                rows.push(estimates::storing(&*self.txn, &table, self.statistics(&table)?)?);
            }
        }
        rows.extend(estimates::removing(&*self.txn, |id| ids.contains(&id))?);
        Ok(Output::Select { columns: Vec::new(), rows })
    }
}
