//! `ambush`: a node loses power in the middle of a long operation on its disk.
//!
//! A checkpoint or an installation takes a small part of a run, so a crash at a drawn time seldom hits one. An ambush
//! waits for the node to begin the operation, and only then counts disk operations.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Definition, World, kinds};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// A node loses power when it next does something. Several ambushes of one activity happen one after the other.
        Ambush = "ambush" {
            node: u8 = node,
            during: Activity,
            /// How many disk operations of the activity succeed first. The activity may end before.
            after_disk_ops: u32,
        }
    ; } };
}
pub(super) use declaration;

/// Something that a node does with many disk operations, and that a crash must not leave half done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Activity {
    /// It opens its log and its store, after a crash or with another program.
    Recovery,
    /// Its store writes pages back, or compacts its file.
    Checkpoint,
    /// It writes its log anew, without the entries that the store has.
    Compaction,
    /// It writes the snapshot of a peer to a file.
    Download,
    /// It fills its store from that file.
    Installation,
}

impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Recovery => "recovery",
            Self::Checkpoint => "checkpoint",
            Self::Compaction => "compaction of its log",
            Self::Download => "download of a snapshot",
            Self::Installation => "installation of a snapshot",
        })
    }
}

impl Definition for kinds::Ambush {
    fn text(&self) -> String {
        let Self { node, during, after_disk_ops } = self;
        format!("n{node} will lose power after {after_disk_ops} disk operations of its next {during}")
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.ambush(self.node, self.during, self.after_disk_ops);
        true
    }
}
