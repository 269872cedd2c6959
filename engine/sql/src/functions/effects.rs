//! What functions declare about themselves, and what follows from that for a statement.
//!
//! A function has its flags on its line, as in `"nextval"[caller](name: Text) -> Integer, volatile, changes_sequence = …`.
//! A session must know whether a statement may write before it binds the statement, so it looks the calls up by name.

use std::sync::LazyLock;

use super::registry::is_built_in;
use super::{Registry, Scalar};
use crate::names::is_system;
use crate::syntax::ast::{Name, Node, Statement};

/// For which arguments a function has a result. The planner evaluates a call early, or for more rows, only if it cannot fail.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Totality {
    /// Some arguments are an error. That is assumed of each function that declares nothing else.
    Partial,
    Total,
    /// Only an invalid regular expression is an error, so a call with a valid constant one cannot fail.
    WithValidPattern,
    /// Only a negative length, the third argument, is an error.
    WithValidLength,
}

/// What a session must know of a function before a statement calls it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    ChangesSequence,
    ChangesSetting,
    /// May wait for a reservation as `nextval` does, but is no write.
    TakesTransactionId,
    /// Adds a notification, for which the transaction must commit through the log.
    Notifies,
    /// Takes an advisory lock that ends with the transaction.
    LocksForTransaction,
    /// Reads the lock table of the cluster.
    ShowsLocks,
}

/// The flags on the line of a function.
impl Scalar {
    pub(crate) const fn total(self) -> Self {
        Self { totality: Totality::Total, ..self }
    }

    pub(crate) const fn total_with_valid_pattern(self) -> Self {
        Self { totality: Totality::WithValidPattern, ..self }
    }

    pub(crate) const fn total_with_valid_length(self) -> Self {
        Self { totality: Totality::WithValidLength, ..self }
    }

    pub(crate) const fn changes_sequence(self) -> Self {
        Self { effect: Some(Effect::ChangesSequence), ..self }
    }

    pub(crate) const fn changes_setting(self) -> Self {
        Self { effect: Some(Effect::ChangesSetting), ..self }
    }

    pub(crate) const fn takes_transaction_id(self) -> Self {
        Self { effect: Some(Effect::TakesTransactionId), ..self }
    }

    pub(crate) const fn notifies(self) -> Self {
        Self { effect: Some(Effect::Notifies), ..self }
    }

    pub(crate) const fn locks_for_transaction(self) -> Self {
        Self { effect: Some(Effect::LocksForTransaction), ..self }
    }

    pub(crate) const fn shows_locks(self) -> Self {
        Self { effect: Some(Effect::ShowsLocks), ..self }
    }
}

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
            Node::Manage(statement) => statement.what.is_read_only(),
            // EXPLAIN ANALYZE executes its statement.
            Node::Explain { analyze, statement, .. } => !analyze || matches!(**statement, Node::Query(_)),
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

/// Whether a built-in function with this name changes a sequence, notifies, or takes a lock that ends with the transaction.
fn counts_as_write(name: &str) -> bool {
    static NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let writes = |function: &&Scalar| {
            matches!(function.effect, Some(Effect::ChangesSequence | Effect::Notifies | Effect::LocksForTransaction))
        };
        Registry::default().all().filter(writes).map(Scalar::name).collect()
    });
    NAMES.contains(&name)
}
