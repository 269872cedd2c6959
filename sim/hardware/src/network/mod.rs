//! The simulated network: decides the fate of each message.
//!
//! [`Network::send`] decides at once whether a message is lost, when it arrives, and whether it arrives twice.
//! [`Network::pop_due`] returns the messages that have arrived. Partitions are checked when a message is sent and again
//! when it arrives, so a new partition also blocks messages that are on their way. [`Partition`] says which links are
//! blocked.
//!
//! Without faults, a link is like a TCP connection: messages between two endpoints arrive in the order in which they
//! were sent. Reordered messages and copies can leave that order. Nobody is told about lost messages.
//!
//! The network has no clock. Callers pass in the time, in nanoseconds of the universe. Each random choice is named by
//! its message, such as the 12th append from node 1 to node 3, so one message more or less does not change the fate of
//! the others. A [`Fate`] overrules the random choice for one message.

mod partition;

pub use partition::{Endpoints, Partition, Shape};

use crate::draw::{Dice, Draw, below, chance, exponential};
use partition::{Cut, Matrix};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::fmt;

/// Ids of nodes are below this.
pub const MAX_NODES: u8 = 32;

/// One end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Address {
    /// Below [`MAX_NODES`].
    Node(u8),
    /// Clients whose ids are equal modulo 32 share their partitions, and the order of their messages.
    Client(u32),
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(id) => write!(f, "n{id}"),
            Self::Client(id) => write!(f, "c{id}"),
        }
    }
}

impl Address {
    /// The index of this endpoint in a matrix of links. Nodes come first, then clients.
    fn class(self) -> usize {
        match self {
            Self::Node(id) => {
                assert!(id < MAX_NODES, "node {id} is beyond the {MAX_NODES} that a network holds");
                usize::from(id)
            }
            Self::Client(id) => usize::from(MAX_NODES) + (id % 32) as usize,
        }
    }
}

/// Rates are in parts per million of the messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkOptions {
    pub latency_min_us: u64,
    /// The mean latency without the tail. The part above the minimum is exponentially distributed.
    pub latency_mean_us: u64,
    /// The greatest additional latency of a message in the tail. The actual one is evenly distributed.
    pub latency_tail_us: u64,
    /// Messages in the tail of the latency distribution.
    pub tail_ppm: u32,
    pub loss_ppm: u32,
    /// Messages that arrive twice. The copy arrives up to `reorder_us` later.
    pub duplicate_ppm: u32,
    /// Messages that are delayed on their own, so that later ones can overtake them.
    pub reorder_ppm: u32,
    /// The greatest delay of a reordered message. The actual one is evenly distributed.
    pub reorder_us: u64,
    /// Messages of which a copy arrives much later, when it is out of date.
    pub replay_ppm: u32,
    /// The greatest delay of such a copy. The actual one is evenly distributed.
    pub replay_us: u64,
}

/// A healthy local network without faults.
impl Default for NetworkOptions {
    fn default() -> Self {
        Self {
            latency_min_us: 100,
            latency_mean_us: 300,
            latency_tail_us: 2_000,
            tail_ppm: 1_000,
            loss_ppm: 0,
            duplicate_ppm: 0,
            reorder_ppm: 0,
            reorder_us: 0,
            replay_ppm: 0,
            replay_us: 0,
        }
    }
}

/// What happened to messages. Each sent message and each copy is delivered, lost, blocked by a partition, or still on
/// its way.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// Calls of [`Network::send`].
    pub sent: u64,
    /// Messages and copies that [`Network::pop_due`] returned as delivered.
    pub delivered: u64,
    pub lost: u64,
    /// Messages and copies that a partition blocked, by its shape.
    pub partitioned: BTreeMap<Shape, u64>,
    /// Copies that arrive soon after their message.
    pub duplicated: u64,
    pub reordered: u64,
    /// Copies that arrive much later.
    pub replayed: u64,
    /// Messages in the tail of the latency distribution.
    pub tail: u64,
    /// Partitions that began.
    pub partitions: u64,
}

impl Counters {
    /// Adds the counts of another run.
    pub fn merge(&mut self, other: &Self) {
        self.sent += other.sent;
        self.delivered += other.delivered;
        self.lost += other.lost;
        for (&shape, count) in &other.partitioned {
            *self.partitioned.entry(shape).or_default() += count;
        }
        self.duplicated += other.duplicated;
        self.reordered += other.reordered;
        self.replayed += other.replayed;
        self.tail += other.tail;
        self.partitions += other.partitions;
    }
}

/// A message that is on its way or has arrived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery<M> {
    pub from: Address,
    pub to: Address,
    pub message: M,
    /// In nanoseconds.
    pub sent_at: u64,
    /// A unique number among all messages and copies.
    pub number: u64,
}

/// Numbers of message kinds are below this.
pub const MAX_KINDS: usize = 32;

/// Names a message: its sender, its receiver, its kind, and its sequence number among the messages of this kind on this
/// link, from 1.
pub type Name = (Address, Address, u8, u32);

/// A fault that hits one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Lost,
    /// The message is delayed by this many microseconds, so that later messages can overtake it.
    Late(u64),
    /// A copy arrives this many microseconds after the message would arrive without faults.
    Again(u64),
}

/// What [`Network::send`] has decided about a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    /// The message is on its way.
    Due {
        /// When it arrives, in nanoseconds, unless a partition blocks it then.
        at: u64,
        /// The [`Delivery::number`] of the message.
        number: u64,
    },
    Lost,
    /// A partition has blocked the message.
    Cut(Shape),
}

/// Identifies a partition until it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PartitionId(u64);

/// The network between nodes and clients, for messages of type `M`.
#[derive(Clone, Debug)]
pub struct Network<M> {
    options: NetworkOptions,
    seed: u64,
    /// How many messages of each kind were sent over each link.
    counts: Vec<u32>,
    /// Faults that happen whatever the rates say.
    fates: BTreeMap<Name, Vec<Fate>>,
    /// The faults that random choices led to. `None` if they are not kept.
    decisions: Option<Vec<(Name, Fate)>>,
    faults: bool,
    latency_factor: u32,
    /// Future arrivals, ordered by time and then by the message's number. The last field is an index in `flights`.
    arrivals: BinaryHeap<Reverse<(u64, u64, u32)>>,
    /// The messages on their way. They are not in the heap, so that the heap only moves small values.
    flights: Vec<Option<Delivery<M>>>,
    /// The unused indexes of `flights`.
    vacant: Vec<u32>,
    /// The number of the next message or copy.
    sequence: u64,
    /// By the classes of sender and receiver: when the last message of the link arrives that keeps the order.
    last_arrival: Box<[[u64; 64]]>,
    cuts: BTreeMap<PartitionId, Cut>,
    /// All links that any partition may block. Most links are free, and one lookup here shows that.
    cut_links: Matrix,
    next_partition: u64,
    counters: Counters,
}

impl<M: Clone> Network<M> {
    /// Creates a network without partitions. Faults are on.
    pub fn new(options: NetworkOptions, seed: u64) -> Self {
        Self {
            options,
            seed,
            counts: vec![0; 64 * 64 * MAX_KINDS],
            fates: BTreeMap::new(),
            decisions: None,
            faults: true,
            latency_factor: 1,
            arrivals: BinaryHeap::new(),
            flights: Vec::new(),
            vacant: Vec::new(),
            sequence: 0,
            last_arrival: vec![[0; 64]; 64].into_boxed_slice(),
            cuts: BTreeMap::new(),
            cut_links: Matrix::default(),
            next_partition: 0,
            counters: Counters::default(),
        }
    }

    /// Lets another seed decide the fates and the latencies of all further messages.
    pub fn reseed(&mut self, seed: u64) {
        self.seed = seed;
    }

    /// Lets a fault hit a message, whatever the rates say. It does nothing while faults are off.
    pub fn set_fate(&mut self, name: Name, fate: Fate) {
        self.fates.entry(name).or_default().push(fate);
    }

    /// From now on, keeps the faults that random choices lead to, for [`Network::decisions`].
    pub fn keep_decisions(&mut self) {
        self.decisions.get_or_insert_default();
    }

    /// The faults that random choices have led to, in the order of sending.
    pub fn decisions(&self) -> &[(Name, Fate)] {
        self.decisions.as_deref().unwrap_or_default()
    }

    /// Sends a message and decides its fate. `kind` is below [`MAX_KINDS`].
    pub fn send(&mut self, now_ns: u64, from: Address, to: Address, kind: u8, message: M) -> Sent {
        self.counters.sent += 1;
        let (row, column) = (from.class(), to.class());
        assert!(usize::from(kind) < MAX_KINDS, "there is no kind {kind} of messages");
        let count = &mut self.counts[(row * 64 + column) * MAX_KINDS + usize::from(kind)];
        *count += 1;
        // Blocked messages count too. So a partition does not rename the later messages, which keep their fates.
        let name = (from, to, kind, *count);
        if let Some(shape) = self.blocked(now_ns, from, to) {
            self.count_partitioned(shape);
            return Sent::Cut(shape);
        }
        // Addresses of one class share their random choices, but their messages have different sequence numbers.
        let link = (row as u64) << 16 | (column as u64) << 8 | u64::from(kind);
        let mut dice = Dice::of([self.seed, link, u64::from(name.3), 0]);
        // The latency is drawn first. So it stays the same when a shrinker replaces the rates below by fates.
        let latency = self.latency_ns(&mut dice);
        let (mut late, mut again) = (None, [None; 2]);
        if self.faults {
            let options = &self.options;
            if chance(&mut dice, options.loss_ppm) {
                self.counters.lost += 1;
                self.note(name, Fate::Lost);
                return Sent::Lost;
            }
            // Traces depend on the order of these choices, because they draw from the same source.
            let mut drawn = |ppm, most: u64| chance(&mut dice, ppm).then(|| below(&mut dice, most.saturating_add(1)));
            again[0] = drawn(options.duplicate_ppm, options.reorder_us);
            late = drawn(options.reorder_ppm, options.reorder_us);
            again[1] = drawn(options.replay_ppm, options.replay_us);
            self.counters.duplicated += u64::from(again[0].is_some());
            self.counters.replayed += u64::from(again[1].is_some());
            if let Some(us) = late {
                self.note(name, Fate::Late(us));
            }
            for us in again.into_iter().flatten() {
                self.note(name, Fate::Again(us));
            }
            if !self.fates.is_empty() {
                // A message can have several fates, such as a delay and a copy.
                for fate in self.fates.get(&name).into_iter().flatten() {
                    match *fate {
                        Fate::Lost => {
                            self.counters.lost += 1;
                            return Sent::Lost;
                        }
                        Fate::Late(us) => late = Some(us),
                        Fate::Again(us) => {
                            let place = usize::from(again[0].is_some());
                            self.counters.duplicated += 1;
                            again[place] = Some(us);
                        }
                    }
                }
            }
        }
        let plain = now_ns.saturating_add(latency);
        for us in again.into_iter().flatten() {
            let copy = Delivery { from, to, message: message.clone(), sent_at: now_ns, number: 0 };
            self.depart(plain.saturating_add(nanoseconds(us)), copy);
        }
        let due = if let Some(us) = late {
            self.counters.reordered += 1;
            plain.saturating_add(nanoseconds(us))
        } else {
            // A message never arrives before the last one in order, even if its own latency is shorter.
            let last = &mut self.last_arrival[row][column];
            *last = plain.max(*last);
            *last
        };
        let number = self.depart(due, Delivery { from, to, message, sent_at: now_ns, number: 0 });
        Sent::Due { at: due, number }
    }

    fn note(&mut self, name: Name, fate: Fate) {
        if let Some(decisions) = &mut self.decisions {
            decisions.push((name, fate));
        }
    }

    /// The earliest time at which [`Network::pop_due`] returns something. `None` if no message is on its way.
    pub fn next_due(&self) -> Option<u64> {
        self.arrivals.peek().map(|Reverse((due, _, _))| *due)
    }

    /// Returns the next message that has arrived by `now_ns`. If a partition has blocked it, its shape is returned too,
    /// and the message must not be delivered.
    pub fn pop_due(&mut self, now_ns: u64) -> Option<(Delivery<M>, Option<Shape>)> {
        let &Reverse((due, _, place)) = self.arrivals.peek()?;
        if due > now_ns {
            return None;
        }
        self.arrivals.pop();
        self.vacant.push(place);
        let delivery = self.flights[place as usize].take().expect("an arrival has its message");
        // Checked for the time of the arrival, because the caller may be late.
        let blocked = self.blocked(due, delivery.from, delivery.to);
        match blocked {
            None => self.counters.delivered += 1,
            Some(shape) => self.count_partitioned(shape),
        }
        Some((delivery, blocked))
    }

    /// The number of messages and copies on their way.
    pub fn in_flight(&self) -> usize {
        self.arrivals.len()
    }

    /// Begins a partition. Several can exist at the same time. A link works if none of them blocks it.
    pub fn partition(&mut self, now_ns: u64, partition: &Partition) -> PartitionId {
        let id = PartitionId(self.next_partition);
        self.next_partition += 1;
        self.counters.partitions += 1;
        let cut = Cut::new(now_ns, partition);
        self.cut_links.add(cut.links());
        self.cuts.insert(id, cut);
        id
    }

    /// Ends a partition. Returns false if it has ended before.
    pub fn heal(&mut self, id: PartitionId) -> bool {
        let healed = self.cuts.remove(&id).is_some();
        self.cut_links = Matrix::default();
        for cut in self.cuts.values() {
            self.cut_links.add(cut.links());
        }
        healed
    }

    /// Ends all partitions and returns their number.
    pub fn heal_all(&mut self) -> usize {
        let count = self.cuts.len();
        self.cuts.clear();
        self.cut_links = Matrix::default();
        count
    }

    /// The shape of a partition that blocks messages from one endpoint to another at `now_ns`.
    pub fn blocked(&self, now_ns: u64, from: Address, to: Address) -> Option<Shape> {
        let (from, to) = (from.class(), to.class());
        if !self.cut_links.has(from, to) {
            return None;
        }
        self.cuts.values().find(|cut| cut.blocks(now_ns, from, to)).map(Cut::shape)
    }

    /// Multiplies the latency of all messages that are sent from now on. 1 is normal, and 0 counts as 1.
    pub fn set_latency_factor(&mut self, factor: u32) {
        self.latency_factor = factor.max(1);
    }

    /// Turns loss, duplication, reordering and replays on or off. Turning them off also ends all partitions and resets
    /// the latency factor. Later partitions still work.
    pub fn set_faults_enabled(&mut self, enabled: bool) {
        self.faults = enabled;
        if !enabled {
            self.heal_all();
            self.latency_factor = 1;
        }
    }

    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    // The options come from outside, so absurd values must not overflow.
    fn latency_ns(&mut self, dice: &mut impl Draw) -> u64 {
        let NetworkOptions { latency_min_us, latency_mean_us, latency_tail_us, tail_ppm, .. } = self.options;
        let spread = exponential(dice, nanoseconds(latency_mean_us.saturating_sub(latency_min_us)));
        let mut latency = nanoseconds(latency_min_us).saturating_add(spread);
        if chance(dice, tail_ppm) {
            self.counters.tail += 1;
            latency = latency.saturating_add(below(dice, nanoseconds(latency_tail_us).saturating_add(1)));
        }
        latency.saturating_mul(u64::from(self.latency_factor))
    }

    /// Sends a message or a copy on its way. Returns its number.
    fn depart(&mut self, due: u64, delivery: Delivery<M>) -> u64 {
        let number = self.sequence;
        let delivery = Delivery { number, ..delivery };
        let place = if let Some(place) = self.vacant.pop() {
            self.flights[place as usize] = Some(delivery);
            place
        } else {
            self.flights.push(Some(delivery));
            (self.flights.len() - 1) as u32
        };
        self.arrivals.push(Reverse((due, number, place)));
        self.sequence += 1;
        number
    }

    fn count_partitioned(&mut self, shape: Shape) {
        *self.counters.partitioned.entry(shape).or_default() += 1;
    }
}

fn nanoseconds(us: u64) -> u64 {
    us.saturating_mul(1_000)
}

#[cfg(test)]
mod tests;
