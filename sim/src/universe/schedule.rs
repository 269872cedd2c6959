//! The schedule of a run: the faults, and what ends them, each at its time.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use scenarios::file::Application;
use scenarios::{Fault, FaultKind, When};
use sim_core::account::{Account, Expectation};

use super::record::Occurrence;
use super::signal::Signal;
use super::{Universe, tasks, translate};
use crate::run::remarks::HELD_BACK;
use sim_core::event::What;

type Action = Box<dyn FnOnce(&Universe)>;

/// The position of the written fault that has led to an action. Such a fault can wait for some time or for a leader before it strikes.
type Cause = Option<usize>;

#[derive(Default)]
pub struct Timeline {
    /// By time in nanoseconds. The second part of the key keeps the order of planning for equal times.
    actions: RefCell<BTreeMap<(u64, u64), (Action, Cause)>>,
    /// How many actions were ever planned.
    planned: Cell<u64>,
    /// Wakes the task that runs the actions, because the next one may have changed.
    signal: Signal,
    /// The times and events at which scheduled faults have happened.
    fired: RefCell<BTreeSet<When>>,
    /// Of the present action.
    cause: Cell<Cause>,
    /// For each written fault whose turn has come: whether it has struck, or was held back.
    struck: RefCell<BTreeMap<usize, bool>>,
}

impl Universe {
    /// Plans an action for a time in nanoseconds.
    pub fn plan(&self, at: u64, action: impl FnOnce(&Self) + 'static) {
        let timeline = &self.timeline;
        timeline.planned.set(timeline.planned.get() + 1);
        timeline.actions.borrow_mut().insert((at, timeline.planned.get()), (Box::new(action), timeline.cause.get()));
        timeline.signal.notify();
    }

    /// Plans the restart of a node whose process ended by itself.
    pub fn plan_restart(&self, node: u8) {
        self.plan(tasks::now_ns() + self.scenario.restart_us * 1_000, move |universe| universe.restart(node));
    }

    pub fn plan_faults(&self) {
        self.director.begin(0);
        self.direct(None);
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
                let Some(((at, order), (action, cause))) = next else { break };
                if at > tasks::now_ns() {
                    timeline.actions.borrow_mut().insert((at, order), (action, cause));
                    break;
                }
                timeline.cause.set(cause);
                action(&self);
                timeline.cause.set(None);
            }
        }
    }

    /// Ends all faults and cancels those to come. The nodes of `core` are started if they are down; the others stop for
    /// good.
    pub fn heal_everything(&self, core: &BTreeSet<u8>) {
        // This also drops planned restarts, so each node of the core is started below.
        self.timeline.actions.borrow_mut().clear();
        self.disarm();
        self.director.pause();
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
        let written = self.scenario.application().map(Application::written_faults).unwrap_or_default();
        self.timeline.cause.set(written.iter().position(|it| it.fault.when == when && it.fault.kind == *kind));
        self.inject_scheduled(kind);
    }

    /// Adds the written faults that the scenario still has.
    pub(super) fn count_written_faults(&self, account: &mut Account) {
        let written = self.scenario.application().map(Application::written_faults).unwrap_or_default();
        for it in written.iter().filter(|it| self.scenario.faults.contains(&it.fault)) {
            let first = written.iter().position(|other| other.fault == it.fault).expect("it is in the list");
            let count = account.count(it.item());
            if it.is_rare {
                count.expected = Expectation::Rare;
            }
            match self.timeline.struck.borrow().get(&first) {
                Some(true) => count.succeed(1),
                Some(false) => count.stop("the atlas has held it back; --mode unrestricted allows it"),
                None if self.timeline.fired.borrow().contains(&it.fault.when) => {
                    count.stop("the faults ended while it waited for its delay or its node");
                }
                None => count.explain("the faults ended before its time or its event"),
            }
        }
    }

    /// The scheduled faults that have not happened. A restart is none: it only ends a crash, as the end of the faults does.
    pub(super) fn faults_not_fired(&self) -> Vec<Fault> {
        let fired = self.timeline.fired.borrow();
        let faults = self.scenario.faults.iter().filter(|fault| !matches!(fault.kind, FaultKind::Restart { .. }));
        faults.filter(|fault| !fired.contains(&fault.when)).cloned().collect()
    }

    /// Lets a fault happen now. Returns false if the atlas holds it back.
    pub fn inject(&self, kind: &FaultKind) -> bool {
        let place = self.filmed();
        self.record(&Occurrence::Fault { kind });
        if let FaultKind::CrashLoop { node, down_us, times: 1, .. }
        | FaultKind::Wipe { node, down_us }
        | FaultKind::RestoreImage { node, down_us } = *kind
        {
            self.film_downtime(node, down_us);
        }
        let held_back = || self.faults.borrow().get(HELD_BACK).copied();
        let before = held_back();
        kind.strike(self);
        let has_struck = held_back() == before;
        if !has_struck {
            self.film_held_back(place);
        }
        if let Some(position) = self.timeline.cause.get()
            && !matches!(kind, FaultKind::Aimed { .. } | FaultKind::Delayed { .. })
        {
            self.timeline.struck.borrow_mut().entry(position).or_insert(has_struck);
        }
        // If the fault names one node, the probes that it passed belong to that node.
        self.film_probes(if let [node] = kind.nodes()[..] { Some(node) } else { None });
        has_struck
    }

    /// The fault as an event of the film, with the links that it cuts.
    pub fn describe_fault(&self, kind: &FaultKind) -> What {
        let until_ns = kind.for_us().map(|us| tasks::now_ns() + us * 1_000);
        let cut = match kind {
            FaultKind::Partition { shape, .. } => self.links_of(&translate::partition(shape)),
            _ => Vec::new(),
        };
        let name = if matches!(kind, FaultKind::CrashLoop { times: 1, .. }) { "crash" } else { kind.name() };
        What::Fault { kind: name.to_string(), text: kind.to_string(), nodes: kind.nodes(), until_ns, cut }
    }
}
