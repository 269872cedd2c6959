//! Faults that wait for an event instead of a time: for a probe of the engine, or for the end of the fault before them.
//!
//! A fault names no probe, because a run passes few of them. Any probe can trigger it, and the n-th pass of a probe has a
//! chance of 1 in 2n. So a probe that is passed once triggers about as many faults as one that is passed all the time.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use engine::probe::{self, Probe};
use serde::{Deserialize, Serialize};
use sim_core::branch::PLANTED;
use tokio::sync::oneshot::{self, Receiver, Sender};

use super::machines::Machine;
use sim_hardware::draw::{Dice, below};

/// What a fault waits for, once its time has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Trigger {
    #[default]
    Time,
    /// It hits the machine that passes a probe, before the messages of that turn leave.
    Probe,
    /// It hits the machine of the fault before, while that machine recovers.
    Chain,
    /// A directed test has placed it. It does exactly what its name says, at once.
    #[serde(skip)]
    Placed,
}

/// A machine, and the name of the probe that it has passed.
type Passed = (Rc<Machine>, &'static str);

pub(super) struct Triggers {
    dice: RefCell<Dice>,
    /// The engine's probes, each with its count at the last check.
    probes: RefCell<Vec<(&'static Probe, u64)>>,
    waiting: RefCell<VecDeque<Sender<Passed>>>,
    /// Gets the machine of the latest fault when that has ended.
    latest: RefCell<Option<Receiver<Rc<Machine>>>>,
}

impl Triggers {
    pub fn new(seed: u64) -> Self {
        Self {
            dice: Dice::of([seed, 3, 0, 0]).into(),
            probes: RefCell::default(),
            waiting: RefCell::default(),
            latest: RefCell::default(),
        }
    }

    /// Notes the end that the next fault can wait for, and returns that of the fault before.
    pub fn link(&self, end: Receiver<Rc<Machine>>) -> Option<Receiver<Rc<Machine>>> {
        self.latest.replace(Some(end))
    }

    pub fn next_probe(&self) -> Receiver<Passed> {
        let probes =
            probe::all().into_iter().filter(|probe| probe.name != PLANTED && !sim_harness::is_only_for_tests(probe));
        self.probes.replace(probes.map(|probe| (probe, probe.hits.get())).collect());
        let (sender, receiver) = oneshot::channel();
        self.waiting.borrow_mut().push_back(sender);
        receiver
    }

    /// To be called after a machine has worked, because probes are counted for all machines together. Returns whether a
    /// fault was triggered.
    pub fn check_probes(&self, machine: &Rc<Machine>) -> bool {
        let mut waiting = self.waiting.borrow_mut();
        waiting.retain(|fault| !fault.is_closed());
        if waiting.is_empty() {
            return false;
        }
        let mut chosen = None;
        for (probe, known) in &mut *self.probes.borrow_mut() {
            let hits = probe.hits.get();
            if hits > *known && below(&mut *self.dice.borrow_mut(), 2 * hits) < hits - *known {
                chosen = Some(probe.name);
            }
            *known = hits;
        }
        let Some(name) = chosen.filter(|_| !machine.is_guest) else { return false };
        waiting.pop_front().is_some_and(|fault| fault.send((Rc::clone(machine), name)).is_ok())
    }
}
