//! The operator of the cluster. It repeats its last plan to each leader, asks for leadership transfers, and installs programs.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use engine::raft::Plan;
use scenarios::Scenario;

use super::orrery::OrreryNode;
use super::turn::Gauge;
use super::{Slot, Universe};

pub(super) struct Operator {
    plan: RefCell<Option<Plan>>,
    /// The first voters, and those of each plan. A node that is behind may still count any of them.
    pub voters: RefCell<BTreeSet<BTreeSet<u8>>>,
    pub hands_over: Cell<Option<u8>>,
    /// The indexes of the joint configurations.
    pub joint: RefCell<BTreeSet<u64>>,
    /// For each node that has ever had the next version: whether it has it now.
    pub programs: RefCell<BTreeMap<u8, bool>>,
}

impl Operator {
    pub fn new(scenario: &Scenario) -> Self {
        let founders: BTreeSet<u8> = scenario.founders().collect();
        // With a plan, the joiners become observers in the end even if no fault names them.
        let plan = Plan { voters: founders.clone(), observers: BTreeSet::new(), priorities: BTreeMap::new() };
        let plan = RefCell::new((!scenario.joiners().is_empty()).then_some(plan));
        let (hands_over, joint, programs) = Default::default();
        Self { plan, voters: RefCell::new([founders].into()), hands_over, joint, programs }
    }

    pub fn has_upgraded(&self, id: u8) -> bool {
        self.programs.borrow().get(&id) == Some(&true)
    }

    pub fn has_plan(&self) -> bool {
        self.plan.borrow().is_some()
    }
}

pub(super) fn is_majority(voters: &BTreeSet<u8>, counts: impl Fn(u8) -> bool) -> bool {
    voters.iter().filter(|&&id| counts(id)).count() > voters.len() / 2
}

impl Universe {
    /// Adopts a plan, unless most of its voters have damage that they may not know of.
    pub(super) fn plan_members(&self, voters: &[u8], observers: &[u8], preferred: &[u8]) {
        let plan = Plan {
            voters: voters.iter().copied().collect(),
            observers: observers.iter().copied().filter(|id| !voters.contains(id)).collect(),
            priorities: preferred.iter().map(|&id| (id, 1)).collect(),
        };
        // A joiner counts though it still recovers, unless a fault has damaged the disk with which it will join.
        let is_good =
            |slot: &Slot| !slot.is_damaged() || slot.new.get() && !slot.rotten.get() && !slot.rotten_store.get();
        if !is_majority(&plan.voters, |id| is_good(self.node(id))) {
            return self.hold_back(voters[0]);
        }
        self.operator.voters.borrow_mut().insert(plan.voters.clone());
        self.operator.plan.replace(Some(plan));
    }

    /// Lets the removed nodes return as observers, so that all replicas can be compared in the end.
    pub(super) fn recall_members(&self) {
        self.operator.hands_over.set(None);
        if let Some(plan) = &mut *self.operator.plan.borrow_mut() {
            plan.observers = (1..=self.scenario.nodes).filter(|id| !plan.voters.contains(id)).collect();
        }
    }

    /// What a node must have reached at rest: the plan if all its voters run, and the next version if all nodes have it.
    pub(super) fn operator_gauges(&self, node: &OrreryNode) -> impl Iterator<Item = Gauge> {
        let gauge = |name, is_done: bool| Gauge { name, value: u64::from(!is_done), bound: 0 };
        let plan = self.operator.plan.borrow();
        let possible = plan.as_ref().filter(|plan| plan.voters.iter().all(|&id| self.remains(id)));
        let change = possible.map(|plan| {
            gauge("unfinished-changes", node.voters() == [plan.voters.iter().map(|&id| usize::from(id)).collect()])
        });
        let may_rise = (1..=self.scenario.nodes).all(|id| self.remains(id) && self.operator.has_upgraded(id));
        change.into_iter().chain(may_rise.then(|| gauge("unfinished-upgrades", node.is_upgraded())))
    }

    /// Gives the new program to a node that is too old. That is legal after a downgrade, or if the node was no member.
    pub(super) fn replace_program(&self, id: u8) {
        self.operator.programs.borrow_mut().insert(id, true);
    }

    pub(super) fn operate(&self, id: u8, node: &mut OrreryNode) {
        if !self.node(id).leads.get() {
            return;
        }
        if let Some(plan) = &*self.operator.plan.borrow() {
            node.change_members(plan);
        }
        if let Some(to) = self.operator.hands_over.take() {
            node.hand_over((to != id).then_some(to));
        }
    }
}
