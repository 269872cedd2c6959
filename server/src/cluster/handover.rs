//! Moves the lead without failing the open transactions.
//!
//! Locks live in the memory of the leader, so a transaction that has some fails when the leader changes. Before a planned change,
//! all nodes therefore hold back new transactions. The leader hands over as soon as the last lock is released, and after half a
//! second in any case. The held transactions then begin under the new leader.

use engine::node::Node;
use engine::raft::{NodeId, Raft, Role, Term};

/// The leader waits at least and at most so many ticks for locks. Transactions that have just begun have none yet.
const MIN_DRAIN_TICKS: u32 = 2;
const MAX_DRAIN_TICKS: u32 = 20;

/// After so many ticks, a handover has failed, and transactions go on.
pub const HANDOVER_TICKS: u32 = 50;

#[derive(Default)]
pub struct Handover {
    /// Set while this node wants to give up its lead.
    drain: Option<Drain>,
    /// Set while this node holds back transactions.
    hold: Option<Hold>,
}

struct Drain {
    successor: Option<NodeId>,
    ticks: u32,
}

struct Hold {
    /// That of the old leader.
    term: Term,
    ticks: u32,
}

impl Handover {
    /// Returns whether a handover begins, of which the other nodes must be told.
    pub fn begin(&mut self, successor: Option<NodeId>, raft: &Raft) -> bool {
        let begins = raft.role() == Role::Leader && self.drain.is_none() && successor != Some(raft.id());
        if begins {
            self.drain = Some(Drain { successor, ticks: 0 });
            self.begin_to_hold(raft);
        }
        begins
    }

    pub fn begin_to_hold(&mut self, raft: &Raft) {
        engine::probe!("a server holds back transactions for a handover");
        self.hold = Some(Hold { term: raft.term(), ticks: 0 });
    }

    /// Whether the node has to [hold back transactions](engine::node::Node::hold_transactions).
    pub fn holds(&mut self, raft: &Raft) -> bool {
        self.hold.take_if(|hold| hold.ticks >= HANDOVER_TICKS || raft.term() > hold.term && raft.leader().is_some());
        self.hold.is_some()
    }

    pub fn tick(&mut self, node: &mut Node) {
        if let Some(hold) = &mut self.hold {
            hold.ticks += 1;
        }
        self.drain.take_if(|drain| drain.ticks >= HANDOVER_TICKS || node.raft().role() != Role::Leader);
        let Some(drain) = &mut self.drain else { return };
        drain.ticks += 1;
        let is_drained = drain.ticks >= MIN_DRAIN_TICKS && node.locks().is_empty();
        if (is_drained || drain.ticks >= MAX_DRAIN_TICKS)
            && let Err(refused) = node.transfer_leadership(drain.successor)
        {
            engine::probe!("a handover waits for a successor");
            tracing::debug!(%refused, "the handover waits for a successor");
        }
    }
}
