//! Counts the rows of an operator for the [model of learned estimates](crate::settings::learned).
//!
//! Only a whole count may teach the model. So an operator that a LIMIT or an error stops teaches nothing. And no hint from
//! above passes through here, because the operator would then leave rows out, or leave them to other threads.

use std::sync::Arc;

use super::batch::Batch;
use super::{Boxed, Context, Operator, Outer};
use crate::algebra::Node;
use crate::error::Failure;
use crate::settings::Variables;
use crate::settings::learned::{Learned, Signature};

struct Watched<'a> {
    operator: Boxed<'a>,
    model: &'a Learned,
    /// `None` once the model has the count.
    signature: Option<Arc<Signature>>,
    rows: u64,
}

impl<'a> Context<'a> {
    /// Counts the rows of the first run of an operator, if the model wants them.
    pub(crate) fn watch(&self, node: &Node, signature: Arc<Signature>) {
        if self.variables.and_then(Variables::learned).is_some_and(|model| model.wants(&signature)) {
            self.watched.borrow_mut().insert(std::ptr::from_ref(node).addr(), signature);
        }
    }

    pub(super) fn is_watched(&self, node: &Node) -> bool {
        self.watched.borrow().contains_key(&std::ptr::from_ref(node).addr())
    }

    /// The operator of a node, with a counter if the node is watched.
    pub(super) fn with_counter(&self, node: &Node, operator: Boxed<'a>) -> Boxed<'a> {
        let Some(model) = self.variables.and_then(Variables::learned) else { return operator };
        match self.watched.borrow_mut().remove(&std::ptr::from_ref(node).addr()) {
            None => operator,
            signature => Box::new(Watched { operator, model, signature, rows: 0 }),
        }
    }
}

impl Operator for Watched<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let batch = self.operator.next(outer, want)?;
        if let Some(batch) = &batch {
            self.rows += batch.len() as u64;
        } else if let Some(signature) = self.signature.take() {
            self.model.observe(&signature, self.rows);
        }
        Ok(batch)
    }
}
