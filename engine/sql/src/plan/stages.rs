//! Runs a statement whose WITH writes. Its *parts* are the [stages](crate::binder::Binder::stages), and then the main statement.
//!
//! The order is that of PostgreSQL, where a part runs when another one asks for its rows. The main statement begins. A part fires its
//! BEFORE STATEMENT triggers, lets the stages that it reads run, and then runs itself. The writes that nothing has read come last, from
//! the last to the first. A query that nothing reads never runs.

use std::sync::Arc;

use super::Result;
use super::body::Body;
use crate::dml::{self, Writing};
use crate::executor::output::Output;
use crate::types::{Record, Value};

/// Each has the position of a part.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Begin(usize),
    Run(usize),
    /// Queues the AFTER STATEMENT triggers of the parts so far.
    End,
}

/// `reads` has for each part the stages that it reads.
pub(super) fn order(stages: &[Body], reads: &[Vec<usize>]) -> Vec<Step> {
    let writes = (0..stages.len()).filter(|&at| !matches!(stages[at], Body::Query { .. }));
    let mut pending: Vec<Step> = writes.chain([stages.len()]).flat_map(|at| [Step::End, Step::Begin(at)]).collect();
    let (mut steps, mut has_begun) = (Vec::new(), vec![false; reads.len()]);
    while let Some(step) = pending.pop() {
        if let Step::Begin(at) = step {
            if std::mem::replace(&mut has_begun[at], true) {
                continue;
            }
            pending.push(Step::Run(at));
            pending.extend(reads[at].iter().rev().copied().map(Step::Begin));
        }
        steps.push(step);
    }
    steps
}

/// The rows of the stages become the parameters from `first` on.
pub(super) fn run(
    stages: &[Body],
    main: &Body,
    steps: &[Step],
    first: usize,
    writing: &mut Writing<'_>,
) -> Result<Output> {
    writing.interleave();
    let params = writing.params.to_mut();
    params.resize(params.len().max(first), Value::Null);
    params.splice(first..first, Value::nulls(stages.len()));
    let mut output = None;
    for step in steps {
        match *step {
            Step::Begin(at) => begin(stages.get(at).unwrap_or(main), writing)?,
            Step::Run(at) if at == stages.len() => output = Some(main.run(writing)?),
            Step::Run(at) => {
                if let Output::Select { rows, .. } | Output::Returning { rows, .. } = stages[at].run(writing)? {
                    let rows = rows.into_iter().map(|values| Value::Record(Arc::new(Record { names: None, values })));
                    let rows = Value::Array(rows.collect());
                    writing.memory().add(rows.heap_size())?;
                    writing.params.to_mut()[first + at] = rows;
                }
            }
            Step::End => writing.end_part()?,
        }
    }
    Ok(output.expect("the main statement is among the steps"))
}

fn begin(part: &Body, writing: &mut Writing<'_>) -> Result<()> {
    match part {
        Body::Insert(insert) => dml::begin_insert(insert, writing),
        Body::Update(update) => dml::begin_update(update, writing),
        Body::Delete(delete) => dml::begin_delete(delete, writing),
        Body::Merge(merge) => dml::begin_merge(merge, writing),
        // Only writes have triggers.
        _ => Ok(()),
    }
}
