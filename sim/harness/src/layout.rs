//! How a node lays out new data on its disk. Whatever it wrote before stays readable, so the layout can change with each start.

use engine::storage::Compression;
use rand_core::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_hardware::streams::stream;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Layout {
    /// Whether the Raft log and snapshots are compressed, and the log and the large values of a B+ tree.
    pub compressed: bool,
    /// Whether a B+ tree keeps wide values in a table heap.
    pub heap: bool,
}

impl Layout {
    /// Draws a layout with compression, a heap, or both.
    pub fn draw(seed: u64, node: u8) -> Self {
        Self::draw_from(&mut stream(seed, "layout", node.into()))
    }

    /// Like [`Layout::draw`], from the caller's stream.
    pub fn draw_from(random: &mut impl Rng) -> Self {
        let bits = 1 + random.next_u32() % 3;
        Self { compressed: bits & 1 != 0, heap: bits & 2 != 0 }
    }

    /// The layout of the process with this seed. A quarter of the processes write plain data, so that files mix both forms.
    #[must_use]
    pub fn of_process(self, seed: u64) -> Self {
        if self.is_plain() || stream(seed, "plain process", 0).next_u32().is_multiple_of(4) {
            Self::default()
        } else {
            self
        }
    }

    pub fn is_plain(&self) -> bool {
        *self == Self::default()
    }

    pub fn compression(self) -> Compression {
        if self.compressed { Compression::Lz4 } else { Compression::None }
    }
}

impl std::fmt::Display for Layout {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match (self.compressed, self.heap) {
            (false, false) => "plain",
            (true, false) => "with compression",
            (false, true) => "with a heap",
            (true, true) => "with compression and a heap",
        })
    }
}
