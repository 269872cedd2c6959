//! `disk errors`: operations of a disk fail at higher rates for a while.

use super::{Class, Definition, Draft, FaultKind, World, kinds};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// Operations of a node's disk fail at higher rates for a while. These rates add to those of the scenario's
        /// `disk`.
        DiskErrors = "disk errors" {
            node: u8 = node,
            for_us: u64 = duration,
            read_ppm: u32 = rate,
            write_ppm: u32 = rate,
            sync_ppm: u32 = rate,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class { weight: 1, heavy: false, draw };

fn draw(draft: &mut Draft<'_>) {
    let Draft { node, for_us, .. } = *draft;
    let mut rate = |most| if draft.record.percent(60) { draft.record.scale(most / 64, most) as u32 } else { 0 };
    let (read_ppm, write_ppm, sync_ppm) = (rate(50_000), rate(50_000), rate(200_000));
    draft.push(FaultKind::DiskErrors { node, for_us, read_ppm, write_ppm, sync_ppm });
}

impl Definition for kinds::DiskErrors {
    fn text(&self) -> String {
        let Self { node, for_us, read_ppm, write_ppm, sync_ppm } = self;
        let [reads, writes, syncs] = [read_ppm, write_ppm, sync_ppm].map(|ppm| super::percent(*ppm));
        format!(
            "n{node}'s disk fails {reads} of its reads, {writes} of its writes and {syncs} of its syncs {}",
            super::lasting(*for_us)
        )
    }

    fn for_us(&self) -> Option<u64> {
        Some(self.for_us)
    }

    fn strike(&self, world: &dyn World) -> bool {
        let node = self.node;
        world.fail_disk(node, self.read_ppm, self.write_ppm, self.sync_ppm);
        world.later(self.for_us, Box::new(move |world| world.fail_disk(node, 0, 0, 0)));
        true
    }
}
