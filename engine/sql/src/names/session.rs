//! The ids of sessions on a server.
//!
//! The outcomes of transactions are replicated by the id of their client. If two gateways used the same id, one client could get
//! the answer of the other. So an id names its node, and the *incarnation* of that node, which is new at each start:
//!
//! ```text
//! | incarnation: 32 bits | 0: 2 bits | node - 1: 8 bits | slot: 22 bits |
//! ```
//!
//! The low 32 bits are what SQL shows as a process id. Other hosts may number their clients as they like, below 2 to the power of 32.

use std::num::NonZero;

const SLOT_BITS: u32 = 22;

/// The id of a session, which is the id of its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionId(pub u64);

impl SessionId {
    /// The highest slot. Slots begin at 1, because no process has the id 0.
    pub const MAX_SLOT: u32 = (1 << SLOT_BITS) - 1;

    pub fn new(node: u8, incarnation: NonZero<u32>, slot: u32) -> Self {
        assert!(node > 0 && (1..=Self::MAX_SLOT).contains(&slot), "node {node} has no slot {slot}");
        Self(u64::from(incarnation.get()) << 32 | u64::from(node - 1) << SLOT_BITS | u64::from(slot))
    }

    /// The value of `pg_backend_pid()`. No two sessions of a cluster have the same one at the same time.
    pub fn process(self) -> u32 {
        self.0 as u32
    }

    /// It also works on a process id.
    pub fn node(self) -> u8 {
        ((self.0 >> SLOT_BITS) as u8).wrapping_add(1)
    }

    /// It also works on a process id.
    pub fn slot(self) -> u32 {
        self.process() & Self::MAX_SLOT
    }

    /// The id without its slot, which all sessions of one incarnation share. It is 0 if the id has no incarnation.
    pub(crate) fn gateway(self) -> u64 {
        if self.0 >> 32 == 0 { 0 } else { self.0 - u64::from(self.slot()) }
    }
}
