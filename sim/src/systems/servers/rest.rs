//! The end of a run: without clients and faults, each node must free what it holds. Then its data are checked from within.

use std::collections::BTreeMap;
use std::rc::Rc;

use checkers::Violation;
use engine::mvcc;
use engine::storage::AnyStorage;

use super::machines::{Machine, World};
use super::observer::Node;
use crate::hardware::disk::SimDisk;
use crate::hardware::draw::MILLION;
use crate::orrery::{consistency, gauges};
use crate::run::verdict::Verdict;
use crate::universe::system::Gauge;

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
    Done {
        applied: u64,
        digest: u64,
    },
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
            Ok((digest, None)) => *self = Self::Done { applied: node.machine().applied(), digest },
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

/// Checks the structure of the store. Returns its digest, and what is wrong with its rows.
fn check_data(node: &Node) -> Result<(u64, Option<Violation>), mvcc::Error> {
    let store = node.machine().store();
    if let AnyStorage::BTree(tree) = store.storage() {
        tree.survey()?;
    }
    if let AnyStorage::Lsm(tree) = store.storage() {
        tree.check()?;
    }
    Ok((store.digest()?, consistency::check(&store)?))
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
            matches!(*machine.inspection.borrow(), Inspection::Done { .. } | Inspection::Unreadable(_))
        };
        self.within(REST_SECONDS, async || self.members().iter().all(is_over)).await;
        let mut digests = BTreeMap::new();
        for machine in self.members() {
            let (applied, digest) = self.result_of_inspection(&machine)?;
            let (other, expected) = *digests.entry(applied).or_insert((machine.number, digest));
            if digest != expected {
                let message = format!("m{other} and m{} have different data at entry {applied}", machine.number);
                return Err(self.violation(Verdict::Safety, "members", "differs", message));
            }
        }
        Ok(())
    }

    /// The applied index of a machine, and the digest of its data there.
    fn result_of_inspection(&self, machine: &Machine) -> Result<(u64, u64), Verdict> {
        let number = machine.number;
        self.record.compared("gauges", 1);
        match machine.inspection.take() {
            Inspection::Done { applied, digest } => Ok((applied, digest)),
            Inspection::Unreadable(error) => {
                let message = format!("the store of m{number} is damaged without a fault: {error}");
                Err(self.violation(Verdict::Safety, "durability", "corruption", message))
            }
            Inspection::Busy(Gauge { name, value, bound }) => {
                let message = format!("{name} of m{number} at rest: {value}, and at most {bound} in a healthy node");
                Err(self.violation(Verdict::Liveness, "gauges", name, message))
            }
            Inspection::NotWanted | Inspection::Wanted => {
                let message = format!("m{number} does not run or lacks its data, though nothing fails");
                Err(self.violation(Verdict::Liveness, "gauges", "no-turn", message))
            }
        }
    }
}
