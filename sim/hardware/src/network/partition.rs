//! Partitions: which links are blocked.
//!
//! A [`Partition`] is plain data, which scenarios contain. When it begins, it is compiled into a [`Matrix`] with one
//! bit for each directed link between the 64 classes of endpoints (32 for nodes, 32 for clients). So the check of a
//! link is a single lookup. The matrix also has bits for nodes and clients that do not exist, which does no harm.

use super::{Address, MAX_NODES};
use serde::{Deserialize, Serialize};

/// The classes of nodes, as bits.
const NODES: u64 = (1 << MAX_NODES) - 1;

/// A set of nodes and clients, as one bit for each class.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Endpoints(u64);

impl Endpoints {
    /// All nodes, whether they exist or not.
    pub const ALL_NODES: Self = Self(NODES);
    pub const ALL_CLIENTS: Self = Self(!NODES);

    pub fn nodes(ids: impl IntoIterator<Item = u8>) -> Self {
        ids.into_iter().map(Address::Node).collect()
    }

    /// This includes all clients of the same classes.
    pub fn clients(numbers: impl IntoIterator<Item = u32>) -> Self {
        numbers.into_iter().map(Address::Client).collect()
    }

    #[must_use]
    pub fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub fn contains(self, address: Address) -> bool {
        self.0 & (1 << address.class()) != 0
    }
}

impl FromIterator<Address> for Endpoints {
    fn from_iter<I: IntoIterator<Item = Address>>(addresses: I) -> Self {
        Self(addresses.into_iter().fold(0, |set, address| set | 1 << address.class()))
    }
}

/// The shape of a partition. Endpoints that it does not name keep all their links.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Partition {
    /// Endpoints of different groups cannot reach each other.
    Groups(Vec<Endpoints>),
    /// One node and the other nodes cannot reach each other. If `clients` is false, its clients still reach it, so that
    /// a deposed leader could answer stale reads.
    Isolate {
        node: u8,
        /// Whether clients cannot reach the node either.
        clients: bool,
    },
    /// Two sides cannot reach each other, but one node reaches both.
    Bridge {
        /// This node is in neither side, even if a side names it.
        bridge: u8,
        left: Endpoints,
        right: Endpoints,
    },
    /// Each node reaches only its two neighbours in this order. So each node sees another majority.
    Ring(Vec<u8>),
    /// Messages in one direction are blocked. The other direction works.
    OneWay {
        /// What these endpoints send does not reach `to`.
        from: Endpoints,
        to: Endpoints,
    },
    /// Clients and nodes that cannot reach each other.
    ClientSide {
        /// Nodes in this set are ignored, and so are clients in `nodes`.
        clients: Endpoints,
        nodes: Endpoints,
    },
    /// Another partition that begins and ends periodically. It begins with a cut.
    Flapping {
        partition: Box<Partition>,
        /// How long each cut lasts, in microseconds.
        cut_us: u64,
        /// The time between two cuts, in microseconds.
        open_us: u64,
    },
}

/// The kind of a partition, for counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    Groups,
    Isolate,
    Bridge,
    Ring,
    OneWay,
    ClientSide,
    Flapping,
}

impl Shape {
    pub const ALL: [Self; 7] =
        [Self::Groups, Self::Isolate, Self::Bridge, Self::Ring, Self::OneWay, Self::ClientSide, Self::Flapping];

    pub fn name(self) -> &'static str {
        match self {
            Self::Groups => "groups",
            Self::Isolate => "isolate",
            Self::Bridge => "bridge",
            Self::Ring => "ring",
            Self::OneWay => "one-way",
            Self::ClientSide => "client-side",
            Self::Flapping => "flapping",
        }
    }
}

impl Partition {
    pub fn shape(&self) -> Shape {
        match self {
            Self::Groups(_) => Shape::Groups,
            Self::Isolate { .. } => Shape::Isolate,
            Self::Bridge { .. } => Shape::Bridge,
            Self::Ring(_) => Shape::Ring,
            Self::OneWay { .. } => Shape::OneWay,
            Self::ClientSide { .. } => Shape::ClientSide,
            Self::Flapping { .. } => Shape::Flapping,
        }
    }

    /// Whether messages from one endpoint to another are blocked. A flapping partition counts as if it were always cut.
    pub fn blocks(&self, from: Address, to: Address) -> bool {
        self.links().has(from.class(), to.class())
    }

    /// All links that the partition blocks at any time.
    fn links(&self) -> Matrix {
        let mut links = Matrix::default();
        match self {
            Self::Groups(groups) => {
                for (i, &left) in groups.iter().enumerate() {
                    for &right in &groups[i + 1..] {
                        // An endpoint that is in both groups reaches both.
                        let shared = left.0 & right.0;
                        links.block_both(left.0 & !shared, right.0 & !shared);
                    }
                }
            }
            &Self::Isolate { node, clients } => {
                let node = 1 << Address::Node(node).class();
                let others = if clients { u64::MAX } else { NODES };
                links.block_both(node, others & !node);
            }
            Self::Bridge { bridge, left, right } => {
                let shared = left.0 & right.0 | 1 << Address::Node(*bridge).class();
                links.block_both(left.0 & !shared, right.0 & !shared);
            }
            Self::Ring(nodes) => {
                for (i, &left) in nodes.iter().enumerate() {
                    for (j, &right) in nodes.iter().enumerate().skip(i + 2) {
                        // The last node and the first one are neighbours.
                        if j - i != nodes.len() - 1 {
                            links.block_both(1 << Address::Node(left).class(), 1 << Address::Node(right).class());
                        }
                    }
                }
            }
            Self::OneWay { from, to } => links.block(from.0, to.0),
            Self::ClientSide { clients, nodes } => links.block_both(clients.0 & !NODES, nodes.0 & NODES),
            Self::Flapping { partition, .. } => links = partition.links(),
        }
        links
    }
}

/// A set of directed links. It has one row for each class of senders, with one bit for each class of receivers. No
/// endpoint is ever cut off from itself.
#[derive(Clone, Debug)]
pub(super) struct Matrix([u64; 64]);

impl Default for Matrix {
    fn default() -> Self {
        Self([0; 64])
    }
}

impl Matrix {
    #[inline]
    pub(super) fn has(&self, from: usize, to: usize) -> bool {
        self.0[from] >> to & 1 != 0
    }

    pub(super) fn add(&mut self, other: &Self) {
        for (row, added) in self.0.iter_mut().zip(&other.0) {
            *row |= added;
        }
    }

    fn block(&mut self, from: u64, to: u64) {
        for (class, row) in self.0.iter_mut().enumerate() {
            if from >> class & 1 != 0 {
                *row |= to & !(1 << class);
            }
        }
    }

    fn block_both(&mut self, left: u64, right: u64) {
        self.block(left, right);
        self.block(right, left);
    }
}

/// A partition that has begun.
#[derive(Clone, Debug)]
pub(super) struct Cut {
    shape: Shape,
    links: Matrix,
    /// When it began, in nanoseconds.
    since: u64,
    /// The length of the cut and of the whole period in nanoseconds, for each level of nested flapping. Empty if the
    /// partition does not flap.
    periods: Vec<(u64, u64)>,
}

impl Cut {
    pub(super) fn new(since: u64, partition: &Partition) -> Self {
        let mut periods = Vec::new();
        let mut inner = partition;
        while let Partition::Flapping { partition, cut_us, open_us } = inner {
            let cut_ns = cut_us.saturating_mul(1_000);
            // At least 1, because the length of the period is a divisor. If both lengths are 0, the partition never
            // blocks.
            periods.push((cut_ns, cut_ns.saturating_add(open_us.saturating_mul(1_000)).max(1)));
            inner = partition;
        }
        Self { shape: partition.shape(), links: partition.links(), since, periods }
    }

    pub(super) fn links(&self) -> &Matrix {
        &self.links
    }

    pub(super) fn shape(&self) -> Shape {
        self.shape
    }

    pub(super) fn blocks(&self, now_ns: u64, from: usize, to: usize) -> bool {
        // A message can be checked for a time before the partition began, if the caller is late.
        let Some(elapsed) = now_ns.checked_sub(self.since) else { return false };
        self.links.has(from, to) && self.periods.iter().all(|(cut, period)| elapsed % period < *cut)
    }
}
