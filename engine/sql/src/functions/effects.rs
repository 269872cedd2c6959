//! Tells from the functions that a statement names whether it may write. A session must know that before it binds the statement.

use super::registry::is_built_in;
use crate::names::is_system;
use crate::syntax::ast::{Managed, Name, Node, Statement};

impl Statement {
    /// Whether the statement certainly writes nothing. A query that takes locks for its transaction counts as a write.
    /// So does one that calls a function that is not built in.
    pub fn is_read_only(&self) -> bool {
        self.is_read_only_with(|_| false)
    }

    /// Like [`Statement::is_read_only`], where `is_known` names further functions that do not write.
    #[doc(hidden)]
    pub fn is_read_only_with(&self, is_known: impl Fn(&str) -> bool) -> bool {
        if self.calls.iter().any(|call| may_be_routine(call) && !is_known(&call.name)) {
            return false;
        }
        match &self.node {
            Node::Query(_) => !self.locks_rows && !self.calls.iter().any(|call| counts_as_write(&call.name)),
            Node::Transaction(_) | Node::Show(_) | Node::Types(_) => true,
            Node::Manage(statement) => matches!(statement.what, Managed::SetConstraints { .. } | Managed::SetUser(_)),
            // EXPLAIN ANALYZE executes its statement.
            Node::Explain { analyze, statement } => !analyze || matches!(**statement, Node::Query(_)),
            _ => false,
        }
    }
}

fn may_be_routine(call: &Name) -> bool {
    match &call.schema {
        Some(schema) => !is_system(schema),
        None => !is_built_in(&call.name) && !matches!(&*call.name, "iif" | "isnan"),
    }
}

/// Whether the built-in function with this name changes a sequence, or takes a lock that ends with the transaction.
fn counts_as_write(name: &str) -> bool {
    matches!(name, "nextval" | "setval") || name.contains("advisory_xact")
}
