//! Which queries use the [cache of results](crate::cache::results).
//!
//! A query has its snapshot and a valid plan before it looks there. So a hit has passed the same checks of privileges, and takes
//! the same locks on tables, as a run.
//!
//! | a result also depends on | so |
//! | --- | --- |
//! | parameters, the role, the search path, the time zone and styles | they are in the key |
//! | routines, volatile functions, system tables, locks on rows | a plan with one of them is not cached |
//! | the time, other settings, sequences | a run that has asked its session for anything is not kept |
//! | today's policies, in a query of the past | such a query is not cached |

use sha2::{Digest, Sha256};

use super::prepared::Prepared;
use crate::cache::results::{Key, Source};
use crate::executor::output::Output;
use crate::functions::environment::Environment;
use crate::plan::Plan;
use crate::settings::Variables;
use crate::settings::inputs::Inputs;
use crate::types::Value;
use engine_mvcc::Transaction;

/// The place of a query in the cache.
pub struct CacheSlot<'a> {
    inputs: &'a Inputs,
    key: Key,
    source: Source,
    /// The parameters and the settings, if step checks are on.
    for_check: Option<(Vec<Value>, &'a Variables)>,
}

impl Prepared {
    /// `None` if the cache is off, or is not for this statement in this transaction.
    #[inline]
    #[doc(hidden)]
    pub fn cache_slot<'a>(
        &self,
        plan: &Plan,
        params: &[Value],
        txn: &dyn Transaction,
        environment: Environment<'a>,
    ) -> Option<CacheSlot<'a>> {
        // A key has the values of the parameters, and so not the type of a NULL.
        if params.iter().zip(plan.param_types()).any(|(value, planned)| *value == Value::Null && planned.is_some()) {
            return None;
        }
        let variables = environment.variables?;
        let inputs = variables.inputs().filter(|inputs| inputs.caches.results.is_on())?;
        let source = Source { tables: plan.tables_of_pure_query()?, snapshot: txn.schema()? };
        if txn.present().is_some() || !source.is_seen_by(txn) {
            return None;
        }
        inputs.take_was_asked();
        let for_check = engine_base::check::is_on().then(|| (params.to_vec(), variables));
        Some(CacheSlot { inputs, key: self.key(plan, params, variables)?, source, for_check })
    }

    /// From the bytes of the parameters, because 1.0 equals 1.00, and is shown differently.
    fn key(&self, plan: &Plan, params: &[Value], variables: &Variables) -> Option<Key> {
        let bytes =
            postcard::to_allocvec(&(self.parsed_text()?, params, plan.param_types(), variables.of_results())).ok()?;
        Some(Sha256::digest(bytes).into())
    }
}

impl CacheSlot<'_> {
    pub fn get(&self, plan: &Plan, txn: &dyn Transaction) -> Option<Output> {
        let rows = self.inputs.caches.results.get(&self.key, txn)?;
        if let Some((params, variables)) = &self.for_check
            && should_check!("a cached result is that of a new run")
        {
            // If the store fails, this is a miss, and the query reads the store itself.
            plan.check_cached_rows(&rows, params, txn, variables).ok()?;
        }
        Some(Output::Select { columns: plan.columns()?.to_vec(), rows })
    }

    /// Takes the whole result of the query, which has run since the slot was found.
    pub fn fill(self, output: &Output) {
        let Output::Select { rows, .. } = output else { unreachable!("only queries have a slot") };
        if !self.inputs.take_was_asked() {
            self.inputs.caches.results.put(self.key, self.source, rows);
        }
    }
}
