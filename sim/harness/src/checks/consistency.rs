//! Checks a node's rows against their indexes and constraints, with the code of `orrery inspect --check`.

use checkers::Violation;
use engine::mvcc::{self, Isolation, Store, Txn, View};
use engine::sql::functions::Registry;
use engine::sql::{Failure, Inconsistency, inconsistencies};

pub fn check(store: &Store) -> Result<Option<Violation>, mvcc::Error> {
    let mut txn = Txn::new(store.applied(), Isolation::default(), true);
    let describe = |Inconsistency { kind, name, table, reason, .. }: &Inconsistency| {
        format!("{kind} {name:?} of table {table:?}: {reason}")
    };
    let mut lines = match inconsistencies(&View::new(store, &mut txn), &Registry::default()) {
        Ok(found) => found.iter().map(describe).collect(),
        Err(Failure::Sql(error)) => vec![format!("the tables cannot be checked: {error}")],
        Err(Failure::Storage(error)) => return Err(error.into()),
    }
    .into_iter();
    Ok(lines.next().map(|message| Violation {
        checker: "consistency",
        anomaly: "inconsistent-rows".into(),
        message,
        evidence: lines.collect(),
        at: None,
        operations: Vec::new(),
    }))
}
