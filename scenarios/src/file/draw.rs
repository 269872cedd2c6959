//! Draws what a scenario file leaves open: which transactions run when, with which values.
//!
//! A mistake of an application shows when two transactions meet on the same rows. So the clients of most seeds work in rounds
//! that begin together, and some seeds give many transactions the same random values.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sim_hardware::draw::{Dice, Draw as _, below};

use super::application::{Application, IsolationLevel};
use super::{ScenarioFile, script::Value};
use crate::FaultsMode;
use crate::draw::{Choices, Overrides};
use crate::faults::{Aim, FaultClass, FaultKind};
use crate::protocol::Protocol;
use crate::scenario::{Mode, Scenario};
use crate::workloads::{Operation, Workload};
use crate::{Replacement, StorageOptions};

/// Tells the dice of this module from others of the same seed.
const DICE: u64 = u64::from_be_bytes(*b"ownrules");

/// How many values of a random function the transactions of a hot spot share.
const SHARED_VALUES: u64 = 3;

/// A value from a wider range is never shared on purpose: a script may take it for a unique id.
const MAX_SHARED_RANGE: u64 = 10_000;

/// A client waits at least this long for an answer, because it may wait for locks.
const LEAST_TIMEOUT_MS: u32 = 1_000;

/// The clients go on for this long after the last fault of the file.
const AFTERMATH_US: u64 = 500_000;

/// A script with its random values, or a worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Call {
    pub name: String,
    /// Numbers the calls of all clients, from 1.
    pub serial: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<i64>,
}

/// The least size that the faults of a file need.
#[derive(Clone, Copy, Default)]
pub(crate) struct Needs {
    pub nodes: u8,
    pub clients: u32,
    pub duration_us: u64,
}

impl ScenarioFile {
    /// The overrides with the choices of the file, where they have none of their own.
    pub(crate) fn under(&self, flags: &Overrides) -> Overrides {
        let of_file = self.random_faults.as_ref().filter(|_| flags.faults.is_none() && flags.fault_classes.is_none());
        Overrides {
            nodes: flags.nodes.or(self.nodes),
            clients: flags.clients.or(self.clients),
            ops: flags.ops.or(self.ops),
            duration_us: flags.duration_us.or(self.duration_us),
            isolation: flags.isolation.or(self.isolation),
            faults: of_file.map_or(flags.faults, |choice| Some(choice.mode)),
            fault_classes: of_file.map_or(&flags.fault_classes, |choice| &choice.classes).clone(),
            // Invariants with `finally` need a cluster that comes to rest.
            mode: flags.mode.or(Some(Mode::Recoverable)),
            ..flags.clone()
        }
    }

    pub(crate) fn needs(&self) -> Needs {
        let mut needs = Needs::default();
        for fault in &self.faults {
            let (kind, after_us) = match &fault.kind {
                FaultKind::Delayed { after_us, fault } => (&**fault, *after_us),
                kind => (kind, 0),
            };
            let (nodes, clients) = match kind {
                FaultKind::Aimed { aim: Aim::Gateway { client }, .. } => (0, *client),
                FaultKind::Aimed { aim: Aim::Follower, .. } => (2, 0),
                _ => (0, 0),
            };
            needs.nodes = kind.nodes().into_iter().chain(fault.when.node()).fold(needs.nodes.max(nodes), u8::max);
            needs.clients = needs.clients.max(clients);
            needs.duration_us = needs.duration_us.max(fault.when.us().unwrap_or(0) + after_us + AFTERMATH_US);
        }
        needs
    }

    pub(crate) fn workload(&self, seed: u64, overrides: &Overrides) -> Workload {
        let drawn =
            IsolationLevel::ALL[below(&mut Dice::of([seed, DICE, 0, 0]), IsolationLevel::ALL.len() as u64) as usize];
        Workload::File { application: Arc::clone(&self.application), isolation: overrides.isolation.unwrap_or(drawn) }
    }

    /// Makes a drawn scenario one of this file. `horizon_us` is the time that its clients should fill.
    pub(crate) fn complete(&self, scenario: &mut Scenario, overrides: &Overrides, horizon_us: u64) {
        let dice = &mut Dice::of([scenario.seed, DICE, 1, 0]);
        pace(scenario, horizon_us, dice);
        let rest_us = scenario.clients[0].steps.iter().map(|step| step.think_us).sum::<u64>();
        if let Some(last) = scenario.clients[0].steps.last_mut() {
            // The faults end with the clients.
            last.think_us += self.needs().duration_us.min(horizon_us).saturating_sub(rest_us);
        }
        scenario.client_timeout_ms = self.timeout_ms.unwrap_or(scenario.client_timeout_ms.max(LEAST_TIMEOUT_MS));
        // Each request to a node that was down can take that long.
        scenario.liveness_us += 4_000 * u64::from(self.timeout_ms.unwrap_or(0));
        // The script repeats itself, as the file says. And PostgreSQL neither drops a snapshot nor forgets an outcome.
        (scenario.conflict_retries, scenario.engine.retention, scenario.engine.outcome_retention) = (0, None, None);
        // With small limits, a few row locks become one of the whole table. That brings deadlocks which no server has.
        scenario.knobs.retain(|name, _| !["locks.memory", "locks.large_statement"].contains(&name.as_str()));
        let disconnect_ppm = below(dice, 3) as u32 * below(dice, 25_000) as u32;
        if scenario.faults_mode != FaultsMode::None && disconnect_ppm > 0 {
            scenario.start_with(FaultKind::Protocol { habits: Protocol { disconnect_ppm, ..Protocol::default() } });
        }
        if self.application.is_large() {
            spare_data(scenario, overrides);
        }
    }

    /// Draws a call for each of these clients, for a real server. With workers, client `n` gets the `n`-th of all their copies.
    pub fn draw_calls(&self, seed: u64, clients: impl Iterator<Item = u32>) -> Vec<Call> {
        let dice = &mut Dice::of([seed, DICE, 2, 0]);
        let (hot_percent, hot_spot) = ([0, 50, 90, 90][below(dice, 4) as usize], dice.draw());
        let copies: Vec<_> =
            self.workers.iter().flat_map(|it| std::iter::repeat_n(&it.name, it.count as usize)).collect();
        let call = |(serial, client): (u64, u32)| {
            if let Some(name) = copies.get(client as usize - 1) {
                return Call { name: (*name).clone(), serial, values: Vec::new() };
            }
            let hot_spot = (below(dice, 100) < hot_percent).then_some(hot_spot);
            Call { serial, ..call(&self.application, client, hot_spot, dice) }
        };
        (1..).zip(clients).map(call).collect()
    }

    pub(crate) fn add_faults(&self, scenario: &mut Scenario) {
        scenario.faults.extend(self.faults.iter().cloned());
        // The sort is stable, so faults of the same moment stay in their order.
        scenario.faults.sort_by_key(|fault| fault.when);
    }
}

/// Keeps a universe from copying the data of a large setup, which would take most of its time.
pub(super) fn spare_data(scenario: &mut Scenario, overrides: &Overrides) {
    let (page_size, replacement) = (Application::PAGE_SIZE, Replacement::Clock);
    scenario.engine.storage = StorageOptions::BTree { page_size, pages: 4_096, replacement, log_bytes: 1 << 20 };
    // A node that is behind gets entries, and no snapshot.
    scenario.engine.log_margin = Some(1 << 30);
    scenario.knobs.clear();
    // A node with a damaged disk needs a snapshot all the same. So that happens only in the seeds that are slow anyway.
    if !scenario.checks_all_data() && overrides.fault_classes.is_none() {
        let others = FaultClass::ALL.iter().map(|(class, ..)| *class).filter(|class| *class != FaultClass::Damage);
        scenario.keep_faults(&others.collect());
    }
}

/// Sets the pauses of the clients, and numbers their transactions in about the order of time.
fn pace(scenario: &mut Scenario, horizon_us: u64, dice: &mut Dice) {
    let steps = scenario.clients.iter().map(|client| client.steps.len()).max().unwrap_or(0);
    let per_round = [1, 2, 4, 8][below(dice, 4) as usize];
    let (pause_us, is_together) = (horizon_us / steps.div_ceil(per_round).max(1) as u64, below(dice, 4) > 0);
    let mut serials = 1..;
    for number in 0..steps {
        for step in scenario.clients.iter_mut().filter_map(|client| client.steps.get_mut(number)) {
            step.think_us = below(dice, 3_000);
            if number > 0 && number % per_round == 0 {
                step.think_us += if is_together { pause_us } else { below(dice, 2 * pause_us) };
            }
            if let (Operation::Run { serial, .. }, Some(next)) = (&mut step.operation, serials.next()) {
                *serial = next;
            }
        }
    }
}

/// Draws a transaction by its weight, and its random values. Its serial is set later.
pub(crate) fn operation(application: &Application, choices: &mut Choices<'_>) -> Operation {
    let dice = &mut Dice::of([choices.below(1 << 32), choices.client.into(), choices.step as u64, 0]);
    let Call { name, serial, values } = call(application, choices.client, choices.hot_spot(), dice);
    Operation::Run { name, serial, values }
}

/// Calls with the same `hot_spot` share a few values.
fn call(application: &Application, client: u32, hot_spot: Option<u64>, dice: &mut Dice) -> Call {
    let mut left = below(dice, application.transactions.iter().map(|it| u64::from(it.weight)).sum());
    let mut weights = application.transactions.iter().map(|it| u64::from(it.weight));
    let position = weights.position(|weight| left.checked_sub(weight).inspect(|rest| left = *rest).is_none());
    let position = position.expect("a transaction has a weight");
    let script = &application.parsed().scripts[position];
    let mut variables = application.first_variables();
    variables.insert("client_id".to_owned(), Value::Int(client.into()));
    let own: Vec<i64> = (0..script.randoms).map(|_| dice.draw().cast_signed()).collect();
    let mut values = own.clone();
    let ranges = script.settle(variables.clone(), &mut values);
    if let Some(hot) = hot_spot.filter(|_| application.hot_spots) {
        // Few seeds give few values. Each call takes the next one, or a transfer would always be from an account to itself.
        let count = SHARED_VALUES.max(script.randoms as u64);
        let first = below(dice, count);
        let seed = |call: usize| match ranges[call] {
            Some(..=MAX_SHARED_RANGE) => Dice::of([hot, (first + call as u64) % count, 0, 0]).draw().cast_signed(),
            _ => own[call],
        };
        values = (0..script.randoms).map(seed).collect();
        script.settle(variables, &mut values);
    }
    Call { name: application.transactions[position].name.clone(), serial: 0, values }
}
