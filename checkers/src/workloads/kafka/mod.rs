//! Kafka-style logs, as Jepsen and Maelstrom test them.
//!
//! Each key names a log. A producer sends a message to a log and learns its offset; a consumer polls messages with
//! their offsets. Offsets may have gaps, so only an offset at which a client has seen a message is known to exist.
//!
//! [`steps`] reads the operations. [`log`] puts together what all clients saw of each log, and finds the messages that
//! are lost, duplicated or made up. [`order`] follows each client, which must move forward without skipping a message.
//! [`commits`] checks the committed offsets, if the history has them.

mod commits;
mod log;
mod order;
mod steps;

use super::Operation;
use super::findings::{Findings, Stop};

pub(super) fn check(operations: &[Operation], findings: &mut Findings<'_>) -> Result<(), Stop> {
    let calls = steps::read(operations, findings)?;
    let logs = log::assemble(&calls, findings)?;
    let ends = order::check(&calls, &logs, findings)?;
    log::check(&logs, &ends, findings)?;
    commits::check(&calls, &logs, findings)
}
