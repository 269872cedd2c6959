//! Bad links between nodes: latency, limited bandwidth and wrong bits. Only on these links are messages encoded.

use std::collections::BTreeMap;

use engine::node::protocol::Message;

use super::orrery::Packet;
use super::{Universe, tasks};
use crate::hardware::draw::{Dice, below, chance};
use crate::hardware::network::Address;

/// A link drops a message that would wait for longer.
const LONGEST_QUEUE_NS: u64 = 500_000_000;

/// The links between some nodes and the others.
pub(super) struct BadLinks {
    pub nodes: Vec<u8>,
    pub latency_us: u64,
    pub bytes_per_second: u64,
    pub corrupt_ppm: u32,
    pub until_ns: u64,
    /// By sender and receiver: when the last byte so far has left.
    pub busy_ns: BTreeMap<(u8, u8), u64>,
}

impl Universe {
    /// When a packet enters the ordinary network. `None` if it is dropped.
    pub(super) fn departure_ns(&self, from: Address, to: Address, packet: &mut Packet) -> Option<u64> {
        let (now, mut all) = (tasks::now_ns(), self.bad_links.borrow_mut());
        all.retain(|links| links.until_ns > now);
        let (Address::Node(from), Address::Node(to)) = (from, to) else { return Some(now) };
        let Some(links) = all.iter_mut().find(|links| links.nodes.contains(&from) != links.nodes.contains(&to)) else {
            return Some(now);
        };
        let busy = links.busy_ns.entry((from, to)).or_default();
        // A signal has a few bytes, and the server never drops one for a full queue.
        let Packet::Peer(message) = packet else { return Some(now.max(*busy) + links.latency_us * 1_000) };
        let mut bytes = message.encode().expect("a message encodes");
        let end = now.max(*busy) + bytes.len() as u64 * 1_000_000_000 / links.bytes_per_second;
        if end > now + LONGEST_QUEUE_NS {
            self.count("message dropped by a full link");
            return None;
        }
        *busy = end;
        let mut dice = Dice::of([self.scenario.seed, from.into(), to.into(), end]);
        if chance(&mut dice, links.corrupt_ppm) {
            self.count("message corrupted");
            let bit = below(&mut dice, bytes.len() as u64 * 8) as usize;
            bytes[bit / 8] ^= 1 << (bit % 8);
            *message = Message::decode(&bytes).ok()?;
        } else {
            *message = Message::decode(&bytes).expect("an intact message decodes");
        }
        Some(end + links.latency_us * 1_000)
    }
}
