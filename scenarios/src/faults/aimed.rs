//! `aimed` and `delayed`: another fault, for a node that is chosen when it happens, or for a later time. Only users write them.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::fields::Nodes;
use super::{Definition, FaultKind, Us, World, kinds};

/// A node by its part in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Aim {
    /// The leader of the highest term.
    Leader,
    /// The first node that follows a leader.
    Follower,
    /// The node to which a client has last sent something.
    Gateway { client: u32 },
}

impl Aim {
    /// Stands for the chosen node in the inner fault.
    pub const STAND_IN: u8 = 1;
}

/// If no node has the part, the fault looks again after this long.
const PATIENCE_US: u64 = 5_000;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// A fault hits the node that has a part at that moment. If none has, it waits for one.
        Aimed = "aimed" {
            aim: crate::faults::Aim,
            /// Node 1 stands for the chosen node here.
            fault: Box<crate::faults::FaultKind> = template,
        }
        /// A fault happens after a while.
        Delayed = "delayed" {
            after_us: u64 = duration,
            fault: Box<crate::faults::FaultKind> = inner,
        }
    ; } };
}
pub(super) use declaration;

fn check_inner(fault: &FaultKind) -> Result<(), (String, String)> {
    // These change how the universe is built, which looks only at the list of faults.
    if fault.is_from_start() || matches!(fault, FaultKind::Misdirect { .. } | FaultKind::Statement { .. }) {
        return Err(("fault".to_owned(), format!("a {} cannot stand within another fault", fault.name())));
    }
    fault.check().map_err(|(field, reason)| (format!("fault.{field}"), reason))
}

impl Definition for kinds::Aimed {
    fn text(&self) -> String {
        self.fault.to_string().replacen(&format!("n{}", Aim::STAND_IN), &self.aim.to_string(), 1)
    }

    fn check(&self) -> Result<(), (String, String)> {
        if self.fault.nodes() != [Aim::STAND_IN] {
            return Err(("fault".to_owned(), format!("it must name node {}, and no other", Aim::STAND_IN)));
        }
        check_inner(&self.fault)
    }

    fn strike(&self, world: &dyn World) -> bool {
        let Some(node) = world.find(self.aim) else {
            let again = Self { aim: self.aim, fault: self.fault.clone() };
            world.later(PATIENCE_US, Box::new(move |world| _ = again.strike(world)));
            return false;
        };
        world.inject(&Nodes::renumbered(&self.fault, &|_| Some(node)).expect("each node has a new id"));
        false
    }
}

impl Definition for kinds::Delayed {
    fn text(&self) -> String {
        format!("{} later, {}", Us(self.after_us), self.fault)
    }

    fn check(&self) -> Result<(), (String, String)> {
        check_inner(&self.fault)
    }

    fn strike(&self, world: &dyn World) -> bool {
        let fault = self.fault.clone();
        world.later(self.after_us, Box::new(move |world| world.inject(&fault)));
        false
    }
}

impl fmt::Display for Aim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader => f.write_str("the leader"),
            Self::Follower => f.write_str("a follower"),
            Self::Gateway { client } => write!(f, "the gateway of c{client}"),
        }
    }
}
