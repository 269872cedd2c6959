//! Gives the story of a trace to an edited scenario file, and its transactions to a serial order.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Application, Call, IsolationLevel, ScenarioFile};
use crate::scenario::Scenario;
use crate::workloads::{Operation, Workload};
use sim_core::file::quoted;
use sim_hardware::spelling::suggest;

impl ScenarioFile {
    /// Fits a call of an earlier version of this file. The random functions keep their values in order, and further ones draw theirs.
    pub fn adopt(&self, call: &Call) -> Result<Call, String> {
        let (name, application) = (&call.name, &self.application);
        let missing = |what: &str, known: Vec<&str>| {
            format!("the trace runs the {what} {}, which {} lacks: {}", quoted(name), self.path, suggest(name, known))
        };
        if !self.workers.is_empty() {
            let known: Vec<&str> = self.workers.iter().map(|it| it.name.as_str()).collect();
            return if known.contains(&name.as_str()) { Ok(call.clone()) } else { Err(missing("worker", known)) };
        }
        let known = || application.transactions.iter().map(|it| it.name.as_str()).collect();
        let position = application.position_of(name).ok_or_else(|| missing("transaction", known()))?;
        // A number outside of a function's bounds is a seed for its value.
        let seeds = (0..).map(|number| i64::MIN + ((call.serial % (1 << 40)) << 16).cast_signed() + number);
        let values = call.values.iter().copied().chain(seeds).take(application.parsed().scripts[position].randoms);
        Ok(Call { values: values.collect(), ..call.clone() })
    }

    /// Sentences on what a story of an earlier version does with the edits in this file. `level` is that of the story.
    pub fn notes_on_edits(&self, earlier: &Application, level: Option<IsolationLevel>) -> Vec<String> {
        let new = self.application.transactions.iter().filter(|it| earlier.position_of(&it.name).is_none());
        let mut notes: Vec<String> = new
            .map(|it| format!("the trace never runs the new transaction {}: only a sweep does", quoted(&it.name)))
            .collect();
        if let Some((old, new)) = level.zip(self.isolation).filter(|(old, new)| old != new) {
            notes.push(format!("the trace ran under {old}, and now runs under {new}, as {} says", self.path));
        }
        notes
    }

    /// This file in the place of an earlier version. The faults of the story stay, and so do its excuses.
    #[must_use]
    pub fn in_story_of(&self, earlier: &Application) -> Self {
        let (faults, excused) = (earlier.faults.clone(), earlier.excused.clone());
        let application = Application { faults, excused, ..Application::clone(&self.application) };
        Self { application: Arc::new(application), ..self.clone() }
    }

    /// The same clients, transactions and faults, with the setup, the scripts, the rules and the client's options of this file.
    pub fn replace_in(&self, scenario: &Scenario) -> Result<Scenario, String> {
        let Workload::File { application: earlier, isolation } = &scenario.workload else {
            return Err("the trace has a built-in workload, and no scenario file".to_owned());
        };
        let mut edited = scenario.clone();
        let isolation = self.isolation.unwrap_or(*isolation);
        edited.workload = Workload::File { application: self.in_story_of(earlier).application, isolation };
        edited.client_timeout_ms = self.timeout_ms.unwrap_or(scenario.client_timeout_ms);
        for step in edited.clients.iter_mut().flat_map(|client| &mut client.steps) {
            if let Operation::Run { name, serial, values } = &mut step.operation {
                *values = self.adopt(&Call { name: name.clone(), serial: *serial, values: values.clone() })?.values;
            }
        }
        if self.application.is_large() {
            super::draw::spare_data(&mut edited, &crate::Overrides::default());
        }
        Ok(edited)
    }
}

/// A scenario of a file without its faults, in which the transactions with these serials begin in this order, `gap_us` apart.
pub fn in_order(scenario: &Scenario, serials: &[u64], gap_us: u64) -> Scenario {
    let mut serial = Scenario { faults: Vec::new(), fates: Vec::new(), ..scenario.clone() };
    serial.keep_faults(&BTreeSet::new());
    for client in &mut serial.clients {
        let place_of = |operation: &Operation| match operation {
            Operation::Run { serial, .. } => serials.iter().position(|it| it == serial),
            _ => None,
        };
        client.steps.retain(|step| place_of(&step.operation).is_some());
        client.steps.sort_by_key(|step| place_of(&step.operation));
        // A pause counts from the end of the client's last transaction. So each place needs room for all earlier ones.
        let mut last = 0;
        for step in &mut client.steps {
            let place = place_of(&step.operation).expect("the others are removed") as u64;
            step.think_us = (place - last) * gap_us * serials.len() as u64;
            last = place;
        }
    }
    serial.clients.retain(|client| !client.steps.is_empty());
    serial.safety_us = serial.safety_us.max(gap_us * (serials.len() as u64 + 1).pow(2));
    serial
}
