//! The fault `short reigns`: each new leader is soon cut off from the cluster.
//!
//! A new leader reaches only some of the other nodes. After a few messages from them it reaches none, until its
//! successor is cut off too. So log entries reach only minorities, and leaders are replaced, return, and vanish between
//! two acknowledgements. This leads to figure 8 of the Raft paper (Ongaro and Ousterhout, 2014) and similar cases.
//!
//! Half of the leaders also have their clock stopped when they are cut off. Such a leader does not notice that it has
//! lost its quorum. It remains a leader beside its successor for as long as clients contact it.

use std::cell::Cell;

use super::{Universe, tasks};
use crate::hardware::draw::{Dice, Draw, below};
use crate::hardware::network::{Endpoints, Partition, PartitionId};

/// One leader in four gets this many times as many messages before it is cut off.
const LONGER: u32 = 20;

pub struct Reigns {
    pub seed: Cell<u64>,
    /// After at most how many messages most leaders are cut off. `None` while the fault is not active.
    pub longest: Cell<Option<u32>>,
    /// The present leader, until it is cut off.
    leader: Cell<Option<Leader>>,
    /// The partition between the present leader and some of the other nodes.
    reach: Cell<Option<PartitionId>>,
    /// The partition between the last leader that was cut off and all other nodes.
    exile: Cell<Option<PartitionId>>,
    /// The node whose clock is stopped.
    stopped: Cell<Option<u8>>,
}

/// A leader that will be cut off.
#[derive(Clone, Copy)]
struct Leader {
    node: u8,
    /// How many more messages from other nodes it gets.
    messages: u32,
    /// Whether its clock stops then.
    stops: bool,
}

impl Reigns {
    pub fn new(seed: u64) -> Self {
        Self {
            seed: Cell::new(seed),
            longest: Cell::new(None),
            leader: Cell::new(None),
            reach: Cell::new(None),
            exile: Cell::new(None),
            stopped: Cell::new(None),
        }
    }
}

impl Universe {
    /// A node has become the leader of a term.
    pub fn note_leader(&self, node: u8, term: u64) {
        let Some(longest) = self.reigns.longest.get() else { return };
        self.count("short reigns");
        // The choices depend only on the node and the term, so they stay the same if a shrinker removes other faults.
        let mut dice = Dice::of([self.reigns.seed.get(), u64::from(node), term, 0]);
        let (bits, messages) = (dice.draw(), below(&mut dice, u64::from(longest) + 1) as u32);
        // Some leaders last long enough for clients to work with two at a time.
        let messages = if (bits >> 32).is_multiple_of(4) { messages * LONGER } else { messages };
        // Of the random bits, bit 0 stops the clock, and bit n cuts the leader off from node n.
        let leader = Leader { node, messages, stops: bits & 1 == 1 };
        if messages == 0 {
            self.depose(leader);
        } else {
            self.reigns.leader.set(Some(leader));
            self.separate(&self.reigns.reach, node, |other| bits & 1 << other != 0);
        }
    }

    /// A node has received a message from another node.
    pub fn note_message(&self, node: u8) {
        let Some(leader) = self.reigns.leader.get().filter(|leader| leader.node == node) else { return };
        let messages = leader.messages - 1;
        if messages == 0 {
            self.depose(leader);
        } else {
            self.reigns.leader.set(Some(Leader { messages, ..leader }));
        }
    }

    /// Whether a node gets no ticks now.
    pub fn clock_stands_still(&self, node: u8) -> bool {
        self.reigns.stopped.get() == Some(node)
    }

    pub fn end_short_reigns(&self) {
        self.reigns.longest.set(None);
        self.reigns.leader.set(None);
        self.reigns.stopped.set(None);
        self.reunite(&self.reigns.reach);
        self.reunite(&self.reigns.exile);
    }

    /// Cuts a leader off from all other nodes, and reconnects the one before it.
    fn depose(&self, Leader { node, stops, .. }: Leader) {
        self.reigns.leader.set(None);
        self.reunite(&self.reigns.reach);
        self.separate(&self.reigns.exile, node, |_| true);
        self.reigns.stopped.set(stops.then_some(node));
    }

    /// Cuts a node off from the nodes that `from` accepts. The new partition replaces the one in `place`.
    fn separate(&self, place: &Cell<Option<PartitionId>>, node: u8, from: impl Fn(u8) -> bool) {
        self.reunite(place);
        let others = (1..=self.scenario.nodes).filter(|&other| other != node && from(other));
        let shape = Partition::Groups(vec![Endpoints::nodes([node]), Endpoints::nodes(others)]);
        place.set(Some(self.network.borrow_mut().partition(tasks::now_ns(), &shape)));
    }

    fn reunite(&self, place: &Cell<Option<PartitionId>>) {
        if let Some(id) = place.take() {
            self.network.borrow_mut().heal(id);
        }
    }
}
