//! The schedule of a run: the faults, and what ends them, each at its time.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use scenarios::{Fault, FaultKind, When};

use super::record::Occurrence;
use super::signal::Signal;
use super::{Universe, tasks, translate};
use crate::run::film::What;

type Action = Box<dyn FnOnce(&Universe)>;

pub struct Timeline {
    /// By time in nanoseconds. The second part of the key keeps the order of planning for equal times.
    actions: RefCell<BTreeMap<(u64, u64), Action>>,
    /// How many actions were ever planned.
    planned: Cell<u64>,
    /// Wakes the task that runs the actions, because the next one may have changed.
    signal: Signal,
    /// The times and events at which scheduled faults have happened.
    fired: RefCell<BTreeSet<When>>,
}

impl Default for Timeline {
    fn default() -> Self {
        Self {
            actions: RefCell::default(),
            planned: Cell::new(0),
            signal: Signal::default(),
            fired: RefCell::default(),
        }
    }
}

impl Universe {
    /// Plans an action for a time in nanoseconds.
    pub fn plan(&self, at: u64, action: impl FnOnce(&Self) + 'static) {
        let timeline = &self.timeline;
        timeline.planned.set(timeline.planned.get() + 1);
        timeline.actions.borrow_mut().insert((at, timeline.planned.get()), Box::new(action));
        timeline.signal.notify();
    }

    /// Plans the restart of a node whose process ended by itself.
    pub fn plan_restart(&self, node: u8) {
        self.plan(tasks::now_ns() + self.scenario.restart_us * 1_000, move |universe| universe.restart(node));
    }

    pub fn plan_faults(&self) {
        for fault in &self.scenario.faults {
            match fault.when {
                When::Time { us } => {
                    let kind = fault.kind.clone();
                    self.plan(us * 1_000, move |universe| universe.fire(When::Time { us }, &kind));
                }
                when => self.arm(when, fault.kind.clone()),
            }
        }
    }

    /// Runs the planned actions, for as long as the universe lasts.
    pub async fn follow_timeline(self: Rc<Self>) {
        let timeline = &self.timeline;
        loop {
            timeline.signal.wait_until(|| timeline.actions.borrow().keys().next().map(|(at, _)| *at)).await;
            loop {
                // Taken out of the map before it runs, because an action can plan others.
                let next = timeline.actions.borrow_mut().pop_first();
                let Some(((at, order), action)) = next else { break };
                if at > tasks::now_ns() {
                    timeline.actions.borrow_mut().insert((at, order), action);
                    break;
                }
                action(&self);
            }
        }
    }

    /// Ends all faults and cancels those to come. The nodes of `core` are started if they are down; the others stop for
    /// good.
    pub fn heal_everything(&self, core: &BTreeSet<u8>) {
        // This also drops planned restarts, so each node of the core is started below.
        self.timeline.actions.borrow_mut().clear();
        self.disarm();
        self.film_peace(false);
        self.end_losing();
        self.bad_links.take();
        self.end_short_reigns();
        self.network.borrow_mut().set_faults_enabled(false);
        for id in 1..=self.scenario.nodes {
            self.node(id).disk.set_faults_enabled(false);
            self.node(id).disk.set_capacity(None);
            self.node(id).stalled_until.set(0);
            self.resume(id);
            if core.contains(&id) {
                self.restart(id);
            } else if !self.node(id).gone.replace(true) {
                self.count("node gone for good");
                self.crash(id, false);
            }
        }
    }

    /// The time or the event of a scheduled fault has come.
    pub(super) fn fire(&self, when: When, kind: &FaultKind) {
        self.timeline.fired.borrow_mut().insert(when);
        self.inject_scheduled(kind);
    }

    /// The scheduled faults that have not happened. A restart is none: it only ends a crash, as the end of the faults does.
    pub(super) fn faults_not_fired(&self) -> Vec<Fault> {
        let fired = self.timeline.fired.borrow();
        let faults = self.scenario.faults.iter().filter(|fault| !matches!(fault.kind, FaultKind::Restart { .. }));
        faults.filter(|fault| !fired.contains(&fault.when)).cloned().collect()
    }

    /// Lets a fault happen now.
    pub fn inject(&self, kind: &FaultKind) {
        self.record(&Occurrence::Fault { kind });
        if let FaultKind::CrashLoop { node, down_us, times: 1, .. }
        | FaultKind::Wipe { node, down_us }
        | FaultKind::RestoreImage { node, down_us } = *kind
        {
            self.film_downtime(node, down_us);
        }
        kind.strike(self);
        // If the fault names one node, the probes that it passed belong to that node.
        self.film_probes(if let [node] = kind.nodes()[..] { Some(node) } else { None });
    }

    /// The fault as an event of the film, with the links that it cuts.
    pub fn describe_fault(&self, kind: &FaultKind) -> What {
        let until_ns = kind.for_us().map(|us| tasks::now_ns() + us * 1_000);
        let cut = match kind {
            FaultKind::Partition { shape, .. } => self.links_of(&translate::partition(shape)),
            _ => Vec::new(),
        };
        What::Fault { kind: kind.name().to_string(), text: kind.to_string(), nodes: kind.nodes(), until_ns, cut }
    }
}
