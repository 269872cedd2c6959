//! `bad_link`: some nodes are far from the others. Large messages then delay heartbeats, and a learner may never catch up.

use super::{Class, Definition, FaultKind, Us, World, kinds};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// The links between some nodes and all other nodes are slow, and corrupt messages.
        BadLink = "bad link" {
            nodes: Vec<u8> = nodes,
            latency_us: u64 = within(0, 10_000_000),
            /// For each link and direction.
            bytes_per_second: u64 = within(1, u64::MAX),
            corrupt_ppm: u32 = rate,
            for_us: u64 = duration,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class {
    weight: 1,
    heavy: true,
    draw: |draft| {
        let (nodes, for_us, record) = (draft.some_nodes(), draft.for_us, &mut draft.record);
        let (latency_us, bytes_per_second) = (record.scale(1_000, 100_000), record.scale(2_000, 1_000_000));
        let corrupt_ppm = record.scale(1_000, 200_000) as u32;
        draft.push(FaultKind::BadLink { nodes, latency_us, bytes_per_second, corrupt_ppm, for_us });
    },
};

impl Definition for kinds::BadLink {
    fn text(&self) -> String {
        let (Self { nodes, bytes_per_second: bytes, .. }, latency, time) = (self, Us(self.latency_us), Us(self.for_us));
        format!("the nodes {nodes:?} are {latency} away for {time}, with {bytes} bytes a second and wrong bits")
    }

    fn for_us(&self) -> Option<u64> {
        Some(self.for_us)
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.degrade(&self.nodes, self.latency_us, self.bytes_per_second, self.corrupt_ppm, self.for_us);
        true
    }
}
