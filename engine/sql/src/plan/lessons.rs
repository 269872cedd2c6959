//! Connects a plan with the [model of learned estimates](crate::settings::learned).
//!
//! An execution tells the model the rows of the plan's scans and joins. A cached plan is made again once the model
//! contradicts what it was made for.

use std::sync::Arc;

use crate::algebra::Node;
use crate::executor::{self, Context};
use crate::optimizer::Facts;
use crate::settings::learned::{Learned, Signature};

/// By what factor an estimate may change before the plan is made again.
const TOLERANCE: f64 = 2.0;

/// One entry for each operator, in the order of [`Node::for_each_node`]. Empty if learning is off.
#[derive(Clone, Debug, Default)]
pub(super) struct Lessons(Vec<Option<Lesson>>);

#[derive(Clone, Debug)]
struct Lesson {
    signature: Arc<Signature>,
    /// The rows that the plan was made for.
    expected: f64,
}

impl Lessons {
    pub fn of(plan: &Node, facts: &Facts<'_>) -> Self {
        let mut lessons = Vec::new();
        if facts.learns_from(plan) {
            plan.for_each_node(&mut |node| {
                let signature = facts.signature(node).filter(|_| !executor::is_point(node)).map(Arc::new);
                lessons.push(signature.map(|signature| Lesson { signature, expected: facts.estimate(node).rows }));
            });
        }
        Self(lessons)
    }

    /// Lets the execution of the plan in this context teach the session's model.
    pub fn watch(&self, plan: &Node, context: &Context<'_>) {
        if self.0.is_empty() {
            return;
        }
        let mut lessons = self.0.iter();
        plan.for_each_node(&mut |node| {
            if let Some(lesson) = lessons.next().expect("they were made for this plan") {
                context.watch(node, Arc::clone(&lesson.signature));
            }
        });
    }

    pub fn agree_with(&self, model: &Learned) -> bool {
        self.0.iter().flatten().all(|Lesson { signature, expected }| {
            let ratio = model.predict(signature).map_or(1.0, |rows| rows.max(1.0) / expected.max(1.0));
            (1.0 / TOLERANCE..=TOLERANCE).contains(&ratio)
        })
    }
}
