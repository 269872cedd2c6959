//! `partition` and `heal`: links between nodes and clients are cut in many shapes, and work again.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Class, Definition, Draft, FaultKind, Visitor, World, kinds};

/// One side of a partition. Nodes and clients that are on neither side keep all their links.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Side {
    pub nodes: BTreeSet<u8>,
    #[serde(default)]
    pub clients: BTreeSet<u32>,
}

/// Which links a partition cuts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Partition {
    /// Two sides cannot reach each other.
    Halves { left: Side, right: Side },
    /// One node is cut off from all other nodes.
    Isolate {
        node: u8,
        /// Whether the node is also cut off from all clients.
        clients: bool,
    },
    /// Two sides cannot reach each other, but one node reaches both.
    Bridge {
        /// The node that reaches both sides.
        node: u8,
        left: Side,
        right: Side,
    },
    /// Each node reaches only its two neighbours, so every node sees a different majority.
    Ring {
        /// The nodes in the order of the ring. The last and the first are neighbours.
        nodes: Vec<u8>,
    },
    /// Messages from one side to the other are lost, but not those in the opposite direction.
    OneWay {
        /// The senders of the lost messages.
        from: Side,
        /// The receivers of the lost messages.
        to: Side,
    },
    /// Clients cannot reach some nodes, but nodes reach each other.
    ClientSide { clients: BTreeSet<u32>, nodes: BTreeSet<u8> },
    /// A partition that starts and ends again and again. The inner shape must be another one.
    Flapping {
        shape: Box<Partition>,
        /// How long the links are cut each time.
        cut_us: u64,
        /// How long the links work in between.
        open_us: u64,
    },
}

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// Links are cut. Partitions may overlap, and a link works only if none of them cuts it.
        Partition = "partition halves" "partition isolate" "partition bridge" "partition ring" "partition one-way"
            "partition client-side" "partition flapping"
        {
            shape: Shape = links,
            for_us: u64 = duration,
        }
        /// All partitions end.
        Heal = "heal"
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class {
    weight: 2,
    heavy: false,
    draw: |draft| {
        let (shape, for_us) = (shape(draft), draft.for_us);
        draft.push(FaultKind::Partition { shape, for_us });
        if draft.record.percent(15) {
            draft.push_after(for_us / 2, FaultKind::Heal);
        }
    },
};

/// Draws a partition of any shape that the number of nodes allows, around the drawn node.
fn shape(draft: &mut Draft<'_>) -> Partition {
    let Draft { ref mut record, size, node, .. } = *draft;
    // Each shape reads the same bytes, whether or not it needs them, so that it does not shift later draws.
    let mask = u16::from_le_bytes([record.byte(), record.byte()]);
    let client_mask = u16::from_le_bytes([record.byte(), record.byte()]);
    let shape = record.below(7);
    let flapping_us = record.scale(10_000, 500_000);
    let clients_too = record.percent(50);
    let drawn = |bits: u16, id: u32| bits & (1 << (id % 16)) != 0;

    let nodes: BTreeSet<u8> = (1..=size.nodes).collect();
    let marked: BTreeSet<u8> = nodes.iter().copied().filter(|&id| drawn(mask, u32::from(id))).collect();
    let (left, right) = sides(&nodes, &marked, node);
    let clients: BTreeSet<u32> = (1..=size.clients).filter(|&id| drawn(client_mask, id)).collect();
    let other_clients: BTreeSet<u32> = (1..=size.clients).filter(|id| !clients.contains(id)).collect();
    let with_clients = |nodes: BTreeSet<u8>, clients: &BTreeSet<u32>| Side {
        nodes,
        clients: if clients_too { clients.clone() } else { BTreeSet::new() },
    };
    let client_side = || {
        let clients = if clients.is_empty() { (1..=size.clients).collect() } else { clients.clone() };
        Partition::ClientSide { clients, nodes: left.clone() }
    };
    let halves = || Partition::Halves {
        left: with_clients(left.clone(), &clients),
        right: with_clients(right.clone(), &other_clients),
    };
    match (shape, size.nodes) {
        (_, 1) | (5, _) => client_side(),
        (0, _) => halves(),
        (1, _) => Partition::Isolate { node, clients: clients_too },
        (2, 3..) => {
            let others: BTreeSet<u8> = nodes.into_iter().filter(|&other| other != node).collect();
            let (left, right) = sides(&others, &marked, 1 + node % size.nodes);
            let side = |nodes| Side { nodes, clients: BTreeSet::new() };
            Partition::Bridge { node, left: side(left), right: side(right) }
        }
        (3, 4..) => {
            // Both orders make the same ring, because neighbours stay neighbours.
            let nodes: Vec<u8> =
                if mask & 1 == 0 { nodes.into_iter().collect() } else { nodes.into_iter().rev().collect() };
            Partition::Ring { nodes }
        }
        (4, _) => Partition::OneWay { from: with_clients(left, &clients), to: with_clients(right, &other_clients) },
        (6, _) => {
            let shape = if clients_too { halves() } else { Partition::Isolate { node, clients: true } };
            let open_us = flapping_us / 2 + 5_000;
            Partition::Flapping { shape: Box::new(shape), cut_us: flapping_us, open_us }
        }
        _ => halves(),
    }
}

/// Divides nodes into those that are marked and the others. If one side would be empty, `node` is alone on the left
/// one.
fn sides(nodes: &BTreeSet<u8>, marked: &BTreeSet<u8>, node: u8) -> (BTreeSet<u8>, BTreeSet<u8>) {
    let mut left: BTreeSet<u8> = nodes & marked;
    if left.is_empty() || left.len() == nodes.len() {
        left = BTreeSet::from([node]);
    }
    let right = nodes - &left;
    (left, right)
}

impl Partition {
    const SHAPES: [&'static str; 7] = ["halves", "isolate", "bridge", "ring", "one-way", "client-side", "flapping"];

    /// The name of the shape, for counting.
    pub fn shape(&self) -> &'static str {
        Self::SHAPES[self.place()]
    }

    /// The index of the shape in `SHAPES` and in the names of the fault.
    fn place(&self) -> usize {
        match self {
            Self::Halves { .. } => 0,
            Self::Isolate { .. } => 1,
            Self::Bridge { .. } => 2,
            Self::Ring { .. } => 3,
            Self::OneWay { .. } => 4,
            Self::ClientSide { .. } => 5,
            Self::Flapping { .. } => 6,
        }
    }

    /// Passes the nodes, clients and durations to a visitor.
    pub(super) fn visit<V: Visitor>(&mut self, field: &str, visitor: &mut V) -> Result<(), V::Stop> {
        let name = |part: &str| format!("{field}.{part}");
        match self {
            Self::Halves { left, right } => {
                visitor.side(&name("halves.left"), left)?;
                visitor.side(&name("halves.right"), right)
            }
            Self::Isolate { node, clients: _ } => visitor.node(&name("isolate.node"), node),
            Self::Bridge { node, left, right } => {
                visitor.node(&name("bridge.node"), node)?;
                visitor.side(&name("bridge.left"), left)?;
                visitor.side(&name("bridge.right"), right)
            }
            Self::Ring { nodes } => visitor.nodes(&name("ring.nodes"), nodes),
            Self::OneWay { from, to } => {
                visitor.side(&name("one_way.from"), from)?;
                visitor.side(&name("one_way.to"), to)
            }
            Self::ClientSide { clients, nodes } => {
                // Visitors take nodes and clients only together, as a side.
                let mut side = Side { nodes: std::mem::take(nodes), clients: std::mem::take(clients) };
                let result = visitor.side(&name("client_side"), &mut side);
                Side { nodes: *nodes, clients: *clients } = side;
                result
            }
            Self::Flapping { shape, cut_us, open_us } => {
                visitor.duration(&name("flapping.cut_us"), cut_us)?;
                visitor.duration(&name("flapping.open_us"), open_us)?;
                shape.visit(&name("flapping.shape"), visitor)
            }
        }
    }

    /// Checks that no node or client is in two places, and that a flapping partition has no other inside.
    fn check(&self, field: &str) -> Result<(), (String, String)> {
        let wrong = |part: &str, reason: &str| Err((format!("{field}.{part}"), reason.to_owned()));
        let apart = |a: &Side, b: &Side| a.nodes.is_disjoint(&b.nodes) && a.clients.is_disjoint(&b.clients);
        match self {
            Self::Halves { left, right } if !apart(left, right) => wrong("halves", "the sides have a member in common"),
            Self::Bridge { left, right, .. } if !apart(left, right) => {
                wrong("bridge", "the sides have a member in common")
            }
            Self::Bridge { node, left, right } if left.nodes.contains(node) || right.nodes.contains(node) => {
                wrong("bridge.node", &format!("node {node} is on a side too"))
            }
            Self::Ring { nodes } if nodes.iter().collect::<BTreeSet<_>>().len() < nodes.len() => {
                wrong("ring.nodes", "a node is named twice")
            }
            Self::Flapping { shape, .. } if matches!(**shape, Self::Flapping { .. }) => {
                wrong("flapping.shape", "flapping within flapping")
            }
            Self::Flapping { shape, .. } => shape.check(&format!("{field}.flapping.shape")),
            _ => Ok(()),
        }
    }
}

impl Definition for kinds::Partition {
    fn variant(&self) -> usize {
        self.shape.place()
    }

    fn text(&self) -> String {
        format!("the network is cut {}: {}", super::lasting(self.for_us), self.shape)
    }

    fn for_us(&self) -> Option<u64> {
        Some(self.for_us)
    }

    fn check(&self) -> Result<(), (String, String)> {
        self.shape.check("shape")
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.cut(&self.shape, self.for_us);
        true
    }
}

impl Definition for kinds::Heal {
    fn text(&self) -> String {
        "all partitions end".to_owned()
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.heal()
    }
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = self.nodes.iter().map(|node| format!("n{node}"));
        let members: Vec<String> = nodes.chain(self.clients.iter().map(|client| format!("c{client}"))).collect();
        write!(f, "{}", members.join(" "))
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Halves { left, right } => write!(f, "{left} | {right}"),
            Self::Isolate { node, clients: false } => write!(f, "n{node} alone, but for its clients"),
            Self::Isolate { node, clients: true } => write!(f, "n{node} alone"),
            Self::Bridge { node, left, right } => write!(f, "{left} | {right} with n{node} between"),
            Self::Ring { nodes } => {
                let nodes: Vec<String> = nodes.iter().map(|node| format!("n{node}")).collect();
                write!(f, "ring {}", nodes.join(" "))
            }
            Self::OneWay { from, to } => write!(f, "{from} not heard by {to}"),
            Self::ClientSide { clients, nodes } => {
                let (clients, nodes) = (clients.clone(), nodes.clone());
                let (left, right) = (Side { nodes, ..Side::default() }, Side { clients, ..Side::default() });
                write!(f, "{right} | {left}, client side")
            }
            Self::Flapping { shape, cut_us, open_us } => {
                write!(f, "{shape}, {} ms cut and {} ms open by turns", cut_us / 1_000, open_us / 1_000)
            }
        }
    }
}
