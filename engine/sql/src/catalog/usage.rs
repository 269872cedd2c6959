//! Removes the [counts](crate::cache::usage) of dropped tables, which would otherwise take ever more memory.
//!
//! DROP TABLE cannot do that: it may be rolled back, and runs on only one node.

use std::collections::BTreeSet;

use super::{Catalog, NEXT_TABLE, Object, Result};
use crate::settings::Variables;
use engine_mvcc::Occupancy;
use engine_mvcc::space::OBJECT;
use engine_storage::encoding::keycode::prefix_range;
use engine_storage::encoding::value;

impl Catalog<'_> {
    /// Lets a new object begin without counts. A table that was rolled back may have had the same id.
    pub(crate) fn begin_usage(&self, id: u32) -> Result<()> {
        if let Some(inputs) = self.variables.and_then(Variables::inputs)
            && inputs.caches.usage.may_have(id)
            && let Some(store) = self.txn.occupancy()
            && id >= first_uncommitted(store)?
        {
            inputs.ledger().forget_rolled_back(id);
        }
        Ok(())
    }

    /// Does nothing unless many objects were created since the last time.
    pub(crate) fn prune_usage(&self) -> Result<()> {
        let Some(usage) = self.variables.and_then(Variables::inputs).map(|inputs| &inputs.caches.usage) else {
            return Ok(());
        };
        let Some(store) = self.txn.occupancy().filter(|_| usage.take_pruning()) else { return Ok(()) };
        let next = first_uncommitted(store)?;
        let mut dropped: BTreeSet<u32> = usage.totals().tables().filter(|&id| id < next).collect();
        for (_, bytes) in store.pairs(&prefix_range(&[OBJECT]))? {
            if let Object::Table(table) = Object::decode(&bytes)? {
                dropped.remove(&table.id);
            }
        }
        for table in dropped {
            usage.forget(table);
        }
        Ok(())
    }
}

/// The lowest id that no committed object has had.
fn first_uncommitted(store: &dyn Occupancy) -> Result<u32> {
    let stored = store.pairs(&prefix_range(NEXT_TABLE))?;
    Ok(stored.first().map_or(Ok(1), |(_, next)| value::deserialize(next))?)
}
