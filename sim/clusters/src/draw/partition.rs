//! Draws partitions in the shapes of the simulated network, and lists the links that they cut.

use sim_core::hardware::network::{Address, Endpoints, Partition, Shape};
use sim_supervisor::cluster::{Fault, FaultKind};

use super::{Draft, Span};

/// How often a flapping partition cuts its links. Each time is a fault, so shrinking can remove it.
const FLAPS: u64 = 4;

impl Draft<'_> {
    pub(super) fn partition(&mut self, span: Span) -> Vec<Fault> {
        let possible = Shape::ALL.into_iter().filter(|shape| fewest_nodes(*shape) <= self.cluster.nodes.len());
        let shape = self.choose(&possible.collect::<Vec<_>>());
        let fault = FaultKind::Partition { cuts: self.cuts(shape) };
        if shape != Shape::Flapping {
            return vec![span.of(fault)];
        }
        let period_us = span.for_us / FLAPS;
        let flap = |flap| Span { at_us: span.at_us + flap * period_us, for_us: period_us * 2 / 3 }.of(fault.clone());
        (0..FLAPS).map(flap).collect()
    }

    /// The host after the last node stands for all clients.
    fn cuts(&mut self, shape: Shape) -> Vec<(usize, usize)> {
        let (partition, nodes) = (self.of_shape(shape), self.cluster.nodes.len());
        let address = |host| if host == nodes { Address::Client(0) } else { Address::Node(host as u8) };
        let links = (0..=nodes).flat_map(|from| (0..=nodes).map(move |to| (from, to)));
        links.filter(|&(from, to)| partition.blocks(address(from), address(to))).collect()
    }

    fn of_shape(&mut self, shape: Shape) -> Partition {
        let mut nodes: Vec<u8> = (0..self.cluster.nodes.len() as u8).collect();
        nodes.sort_by_cached_key(|_| self.below(u64::MAX));
        let sides = &nodes[usize::from(shape == Shape::Bridge)..];
        let (left, right) = sides.split_at(1 + self.below(sides.len() as u64 - 1) as usize);
        let [left, right] = [left, right].map(|side| Endpoints::nodes(side.iter().copied()));
        match shape {
            Shape::Groups | Shape::Flapping => Partition::Groups(vec![left, right]),
            Shape::Isolate => Partition::Isolate { node: nodes[0], clients: self.choose(&[false, true]) },
            Shape::Bridge => Partition::Bridge { bridge: nodes[0], left, right },
            Shape::Ring => Partition::Ring(nodes),
            Shape::OneWay => Partition::OneWay { from: left, to: right },
            Shape::ClientSide => Partition::ClientSide { clients: Endpoints::ALL_CLIENTS, nodes: left },
        }
    }
}

fn fewest_nodes(shape: Shape) -> usize {
    match shape {
        Shape::ClientSide => 1,
        Shape::Groups | Shape::Isolate | Shape::OneWay | Shape::Flapping => 2,
        Shape::Bridge => 3,
        Shape::Ring => 4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::tests::changed;

    #[test]
    fn each_shape_cuts_its_links_in_its_smallest_cluster() {
        for shape in Shape::ALL {
            let cluster = changed("5", &fewest_nodes(shape).to_string()).unwrap();
            let counts: std::collections::BTreeSet<usize> =
                (0..20).map(|seed| Draft::new(seed, "test", &cluster).cuts(shape).len()).collect();
            let expected: &[usize] = match shape {
                Shape::OneWay => &[1],
                Shape::Isolate => &[2, 4],
                Shape::Ring => &[4],
                _ => &[2],
            };
            assert!(counts.iter().eq(expected), "{shape:?}: {counts:?}");
        }
    }
}
