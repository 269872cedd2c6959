//! Draws the scenario of a seed.

use sim_core::hardware::clock::NodeClock;
use sim_core::hardware::draw::{Draw, below, chance};
use sim_core::hardware::streams::stream;

use super::scenario::{Episode, MAX_NODES, Planned, Scenario, Trouble};
use super::{Fault, Node, NodeId, Request};
use crate::overrides::Overrides;
use crate::workloads::Workload;

pub(super) fn draw<N: Node>(seed: u64, overrides: &Overrides<Fault>) -> Scenario<Request<N>> {
    const { assert!(are_valid(N::SIZES), "`Node::SIZES` must list numbers from 1 to 9") };
    let random = &mut stream(seed, "scenario", 0);
    let nodes = choose(random, N::SIZES);
    let count = overrides.ops.unwrap_or(60 + below(random, 90) as u16);
    let mut at_us = 0;
    let request = |number: u16| {
        // Bursts make requests meet, and the gaps between them let timeouts pass.
        let longest_gap_us = if chance(random, 200_000) { 200_000 } else { 1_500 };
        at_us += 1 + below(random, longest_gap_us);
        let request = N::WORKLOAD.draw(number.into(), &mut |bound| below(random, bound));
        Planned { at_us, node: any_node(random, nodes), request }
    };
    let requests = (1..=count).map(request).collect();
    let mut scenario =
        Scenario { seed, nodes, message_faults_ppm: 0, clocks: Vec::new(), faults: Vec::new(), requests, fork: None };
    for fault in overrides.draw_faults(seed, N::FAULTS) {
        add_faults(&mut scenario, fault, &mut stream(seed, "faults", fault as u64));
    }
    scenario.faults.sort_by_key(|episode| episode.at_us);
    scenario
}

const fn are_valid(sizes: &[u8]) -> bool {
    match sizes {
        [1..=MAX_NODES] => true,
        [1..=MAX_NODES, rest @ ..] => are_valid(rest),
        _ => false,
    }
}

fn add_faults<R>(scenario: &mut Scenario<R>, fault: Fault, random: &mut impl Draw) {
    let all = 1..=scenario.nodes;
    let troubles: &[Trouble] = match fault {
        Fault::Messages => {
            scenario.message_faults_ppm = choose(random, &[5_000, 30_000, 100_000]);
            return;
        }
        Fault::Clocks => {
            let clock = |id| (id, NodeClock::new(signed(random, 500_000).into(), signed(random, 100_000)));
            scenario.clocks = all.clone().map(clock).collect();
            &[Trouble::ClockJump { by_us: signed(random, 5_000_000) }]
        }
        Fault::Kill => &[Trouble::Kill],
        Fault::PowerLoss => &[Trouble::PowerLoss, Trouble::PowerLossAtSync],
        Fault::DiskErrors => &[Trouble::DiskErrors],
        Fault::Pauses => &[Trouble::Pause],
        Fault::Partitions => &[Trouble::Partition, Trouble::Partition, Trouble::OneWayPartition],
    };
    // A fault comes just after a request, while work is under way. The first requests are spared, so that some succeed.
    let later = &scenario.requests[scenario.requests.len() / 5..];
    for _ in 0..=below(random, 1 + later.len() as u64 / 40) {
        let at_us = later[below(random, later.len() as u64) as usize].at_us + below(random, 2_000);
        let one = any_node(random, scenario.nodes);
        let nodes = match (fault, below(random, 3)) {
            (Fault::Kill | Fault::PowerLoss, 0) => all.clone().collect(),
            (Fault::Partitions, 0) => {
                let other = any_node(random, scenario.nodes);
                all.clone().filter(|id| [one, other].contains(id)).collect()
            }
            _ => vec![one],
        };
        let longest_us = choose(random, &[20_000, 300_000, 1_000_000]);
        scenario.faults.push(Episode {
            at_us,
            for_us: below(random, longest_us),
            nodes,
            trouble: choose(random, troubles),
        });
    }
}

fn choose<T: Copy>(random: &mut impl Draw, items: &[T]) -> T {
    items[below(random, items.len() as u64) as usize]
}

fn any_node(random: &mut impl Draw, nodes: u8) -> NodeId {
    1 + below(random, nodes.into()) as NodeId
}

/// Draws a number from `-most` to `most`.
fn signed(random: &mut impl Draw, most: i32) -> i32 {
    below(random, 2 * most as u64 + 1) as i32 - most
}
