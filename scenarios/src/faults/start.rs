//! `joiner`, `ballast` and `protocol`: hardships that a run starts with, and that last to its end.
//!
//! They are among the faults, so that they are counted, shown and shrunk like any other. The simulator asks the
//! [`Scenario`] for them while it builds the cluster. So their time must be 0, and they have nothing left to do when it comes.

use std::collections::BTreeSet;

use super::{Definition, Fault, FaultKind, When, World, kinds};
use crate::ballast::Ballast;
use crate::protocol::Protocol;
use crate::scenario::Scenario;
use crate::validate::{Error, error};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// The node starts with an empty disk, outside of the cluster. It waits until a `change_members` names it.
        Joiner = "joiner" {
            node: u8 = node,
        }
        /// Rows beside those of the workload make the stores large.
        Ballast = "ballast" {
            size: crate::ballast::Ballast,
        }
        /// All clients speak PostgreSQL's protocol to sessions on the nodes, as the clients of the server do.
        Protocol = "protocol" {
            habits: crate::protocol::Protocol,
        }
    ; } };
}
pub(super) use declaration;

impl Definition for kinds::Joiner {
    fn text(&self) -> String {
        format!("n{} starts with an empty disk, outside of the cluster", self.node)
    }

    fn strike(&self, _world: &dyn World) -> bool {
        true
    }
}

impl Definition for kinds::Ballast {
    fn text(&self) -> String {
        format!("the stores get a {}", self.size)
    }

    fn strike(&self, _world: &dyn World) -> bool {
        true
    }
}

impl Definition for kinds::Protocol {
    fn text(&self) -> String {
        format!("the protocol of the clients is {}", self.habits.describe())
    }

    fn strike(&self, _world: &dyn World) -> bool {
        true
    }
}

impl FaultKind {
    pub(super) fn is_from_start(&self) -> bool {
        matches!(self, Self::Joiner { .. } | Self::Ballast { .. } | Self::Protocol { .. })
    }
}

/// The habits of the clients of a scenario file that has no such fault.
static OF_DRIVERS: Protocol = Protocol::PLAIN;

impl Scenario {
    /// The nodes that start with empty disks, outside of the cluster.
    pub fn joiners(&self) -> BTreeSet<u8> {
        let joiner = |fault: &Fault| if let FaultKind::Joiner { node } = fault.kind { Some(node) } else { None };
        self.faults.iter().filter_map(joiner).collect()
    }

    /// The first voters of the cluster: all nodes but the joiners.
    pub fn founders(&self) -> impl Iterator<Item = u8> {
        let joiners = self.joiners();
        (1..=self.nodes).filter(move |id| !joiners.contains(id))
    }

    pub fn ballast(&self) -> Option<Ballast> {
        self.faults
            .iter()
            .find_map(|fault| if let FaultKind::Ballast { size } = fault.kind { Some(size) } else { None })
    }

    /// How the clients use PostgreSQL's protocol. `None` if they send the requests of the node.
    pub fn protocol(&self) -> Option<&Protocol> {
        self.faults
            .iter()
            .find_map(|fault| if let FaultKind::Protocol { habits } = &fault.kind { Some(habits) } else { None })
            .or(self.application().map(|_| &OF_DRIVERS))
    }

    /// Whether sessions start with `dialect = postgresql`, as those of the server do.
    pub fn has_postgres_dialect(&self) -> bool {
        self.workload.needs_postgres_dialect() || self.protocol().is_some()
    }

    /// Puts one of these faults before all others.
    pub(crate) fn start_with(&mut self, kind: FaultKind) {
        self.faults.insert(0, Fault { when: When::Time { us: 0 }, kind });
    }

    /// Refuses what would be ignored: a later time, or the same fault again.
    pub(crate) fn validate_start(&self) -> Result<(), Error> {
        let mut seen = BTreeSet::new();
        for (i, Fault { when, kind }) in self.faults.iter().enumerate() {
            if !kind.is_from_start() {
                continue;
            }
            let name = kind.name();
            if *when != (When::Time { us: 0 }) {
                return Err(error(
                    &format!("faults[{i}].when"),
                    format!("a run starts with its {name}: set the time to 0"),
                ));
            }
            if !seen.insert((name, kind.nodes())) {
                return Err(error(
                    &format!("faults[{i}]"),
                    format!("an earlier fault is this {name} already: remove one"),
                ));
            }
        }
        Ok(())
    }
}
