//! `file`: the transactions of a [scenario file](crate::file). No seed draws this workload by itself.
//!
//! The tables of the application are in the files with which the nodes start. The one table that this workload creates is for the
//! simulator's own clients.

use std::sync::Arc;

use checkers::transactions::Level;

use super::session::{Ended, Session};
use super::{Definition, File, Operation, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::file::{self, IsolationLevel, ScenarioFile};
use crate::judge::{CheckResult, Run};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// The tables, transactions and invariants of a scenario file.
        File = "file" {
            application: std::sync::Arc<crate::file::Application>,
            /// What the sessions of the clients start with.
            isolation: crate::file::IsolationLevel,
        }

        /// One of the scripts, with its retries.
        Run {
            name: String,
            /// Numbers the transactions of all clients, from 1.
            serial: u64,
            /// For each random function of the script: its value. One outside of the function's bounds is a seed for the value.
            values: Vec<i64>,
        }
    } } };
}
pub(super) use declaration;

impl Definition for File {
    fn weight() -> u64 {
        0
    }

    /// Without a file, it is the example.
    fn draw(_: &DrawnData) -> Self {
        Self { application: Arc::clone(ScenarioFile::example().application()), isolation: IsolationLevel::Serializable }
    }

    fn describe(&self) -> String {
        self.application.describe(self.isolation)
    }

    fn list_tables(&self) -> &'static str {
        "SELECT 'none' WHERE false"
    }

    fn rows(&self) -> u32 {
        1
    }

    fn validate(&self) -> Result<(), (&'static str, String)> {
        self.application.validate().map_err(|reason| ("application", reason))
    }

    fn accepts(&self, operation: &Operation) -> Result<(), String> {
        let Operation::Run { name, values, .. } = operation else { undeclared(operation) };
        self.application.accepts(name, values)
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        file::draw::operation(&self.application, choices)
    }

    fn name(_: &Operation) -> &'static str {
        "transaction"
    }

    fn text(operation: &Operation) -> String {
        let Operation::Run { name, values, .. } = operation else { undeclared(operation) };
        let values: Vec<String> = values.iter().map(ToString::to_string).collect();
        format!("run {name}({})", values.join(", "))
    }

    fn for_each_number_mut(_: &mut Operation, _: &mut dyn FnMut(usize, &mut u32)) {}

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, _: u64) -> Ended {
        let Operation::Run { name, serial, values } = operation else { undeclared(operation) };
        // Its future is large, and would be a part of each workload's.
        Box::pin(file::run::perform(&self.application, session, (name, *serial, values))).await;
        // The script has made its own retries.
        Ended::Ok
    }

    fn needs_time(&self) -> bool {
        true
    }

    fn locks(&self) -> Option<bool> {
        Some(true)
    }

    fn level(&self) -> Option<Level> {
        None
    }

    /// The rules of the application need the committed log, so the simulator calls [`file::judge`] for them.
    fn judge(&self, _: &Run<'_>) -> Vec<CheckResult> {
        Vec::new()
    }
}
