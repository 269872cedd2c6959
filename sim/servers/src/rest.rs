//! The end of a run: without clients and faults, each node must free what it holds. Then its data are checked from within.

use std::collections::BTreeMap;
use std::rc::Rc;

use checkers::Violation;
use engine::mvcc;
use engine::storage::AnyStorage;

use super::machines::{Machine, World};
use super::observer::Node;
use super::sealed;
use sim_core::verdict::Verdict;
use sim_hardware::disk::SimDisk;
use sim_hardware::draw::MILLION;
use sim_harness::checks::divergence::Listing;
use sim_harness::checks::gauges::Gauge;
use sim_harness::checks::{consistency, gauges};

/// The time for a node to come to rest, in seconds.
const REST_SECONDS: u64 = 60;

/// How far the inspection of a node has come. It goes on in the node's turns.
#[derive(Clone, Default)]
pub(super) enum Inspection {
    #[default]
    NotWanted,
    Wanted,
    /// This gauge was above its bound in the last turn.
    Busy(Gauge),
    Unreadable(String),
    Done(Listing),
}

impl Inspection {
    pub fn continue_on(&mut self, node: &Node, disk: &SimDisk) -> Result<(), Violation> {
        if !matches!(self, Self::Wanted | Self::Busy(_)) || node.raft().lacks_state() {
            return Ok(());
        }
        if let Some(gauge) = excess(node, disk) {
            *self = Self::Busy(gauge);
            return Ok(());
        }
        match disk.unseen(|| check_data(node)) {
            Ok((_, Some(violation))) => return Err(violation),
            Ok((data, None)) => *self = Self::Done(data),
            Err(error) => *self = Self::Unreadable(error.to_string()),
        }
        Ok(())
    }
}

fn excess(node: &Node, disk: &SimDisk) -> Option<Gauge> {
    let files = disk.files().iter().filter(|(path, _)| path.starts_with("tmp/")).count();
    let mut gauges = gauges::of_requests(node, 0);
    gauges.push(Gauge { name: "temporary-files", value: files as u64, bound: 0 });
    gauges.into_iter().find(|gauge| gauge.value > gauge.bound)
}

/// Checks the structure of the store. Returns its data, and what is wrong with its rows.
fn check_data(node: &Node) -> Result<(Listing, Option<Violation>), mvcc::Error> {
    let store = node.machine().store();
    if let AnyStorage::BTree(tree) = store.storage() {
        tree.survey()?;
    }
    if let AnyStorage::Lsm(tree) = store.storage() {
        tree.check()?;
    }
    Ok((Listing::of(&store)?, consistency::check(&store)?))
}

impl World {
    /// Ends all connections, and inspects all members. The cluster must have settled.
    pub(super) async fn judge_at_rest(self: &Rc<Self>) -> Result<(), Verdict> {
        // Connections that a power loss has silenced would keep their sessions.
        self.network.reset(MILLION);
        for machine in self.members() {
            machine.inspection.replace(Inspection::Wanted);
        }
        let is_over = |machine: &Rc<Machine>| {
            matches!(*machine.inspection.borrow(), Inspection::Done(_) | Inspection::Unreadable(_))
        };
        self.within(REST_SECONDS, async || self.members().iter().all(is_over)).await;
        let mut by_position: BTreeMap<u64, (String, Listing)> = BTreeMap::new();
        for machine in self.members() {
            let (name, data) = (format!("n{}", machine.number), self.result_of_inspection(&machine)?);
            if machine.store.get().encrypted {
                let fail =
                    |found| self.violation(Verdict::Safety, "encryption", "exposed", format!("on {name}, {found}"));
                self.record.compared("encryption", sealed::check(&machine.disk).map_err(fail)?);
            }
            let Some((other, expected)) = by_position.get(&data.applied) else {
                by_position.insert(data.applied, (name, data));
                continue;
            };
            if let Some(place) = expected.first_difference(&data, [other, &name]) {
                let message = format!("{other} and {name} have different data at entry {}; {place}", data.applied);
                return Err(self.violation(Verdict::Safety, "members", "differs", message));
            }
        }
        Ok(())
    }

    fn result_of_inspection(&self, machine: &Machine) -> Result<Listing, Verdict> {
        let number = machine.number;
        self.record.compared("gauges", 1);
        match machine.inspection.take() {
            Inspection::Done(data) => Ok(data),
            Inspection::Unreadable(error) => {
                let message = format!("the store of n{number} is damaged without a fault: {error}");
                Err(self.violation(Verdict::Safety, "durability", "corruption", message))
            }
            Inspection::Busy(Gauge { name, value, bound }) => {
                let message = format!("{name} of n{number} at rest: {value}, and at most {bound} in a healthy node");
                Err(self.violation(Verdict::Liveness, "gauges", name, message))
            }
            Inspection::NotWanted | Inspection::Wanted => {
                let message = format!("n{number} does not run or lacks its data, though nothing fails");
                Err(self.violation(Verdict::Liveness, "gauges", "no-turn", message))
            }
        }
    }
}
