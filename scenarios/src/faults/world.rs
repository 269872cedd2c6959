//! What faults can do to a cluster.

use super::{Activity, Aim, Damage, FaultKind, Partition, Target};
use crate::fate::MessageKind;

/// An action for later.
pub type Later = Box<dyn FnOnce(&dyn World)>;

/// The machines and the network of a cluster, as faults see them. A world may ignore a fault that no database could
/// survive.
pub trait World {
    /// Counts a fault under this name.
    fn count(&self, what: &'static str);

    /// Runs an action after a delay, unless all faults are cancelled before.
    fn later(&self, after_us: u64, then: Later);

    /// The node that has this part now, if any.
    fn find(&self, _aim: Aim) -> Option<u8> {
        None
    }

    /// Lets a further fault happen now, and records it like a scheduled one.
    fn inject(&self, _fault: &FaultKind) {}

    /// Lets a new client send SQL to a node.
    fn ask(&self, _node: u8, _sql: &str) {}

    /// Stops a node that is up. A power loss can also destroy unsynced data.
    fn crash(&self, node: u8, power_loss: bool);

    /// Lets a node lose power after this many more disk operations, right before the next one.
    fn crash_after(&self, node: u8, disk_operations: u32);

    /// Lets a node lose power after this many disk operations of its next such activity, in this process or a later
    /// one.
    fn ambush(&self, _node: u8, _during: Activity, _disk_operations: u32) {}

    /// Starts a node that is down. If it is up, this only cancels a crash that waits for disk operations.
    fn restart(&self, node: u8);

    /// Freezes a node. Messages to it wait.
    fn pause(&self, node: u8);

    fn resume(&self, node: u8);

    fn cut(&self, shape: &Partition, for_us: u64);

    /// Ends all partitions. Returns whether there were any.
    fn heal(&self) -> bool;

    /// Multiplies the latency of all messages. 1 is normal.
    fn slow_network(&self, factor: u32);

    /// Loses messages of one kind, at a rate in parts per million.
    fn lose(&self, kind: MessageKind, ppm: u32, for_us: u64);

    /// From now on, cuts each new leader off after about this many messages from other nodes. `None` ends that.
    fn shorten_reigns(&self, messages: Option<u32>);

    /// Moves a node's clock. Negative is back.
    fn move_clock(&self, node: u8, by_us: i64);

    /// Lets all operations of a disk hang for a while.
    fn stall_disk(&self, node: u8, for_us: u64);

    /// Adds to the rates at which operations of a disk fail, in parts per million. Replaces what an earlier call has
    /// added.
    fn fail_disk(&self, node: u8, read_ppm: u32, write_ppm: u32, sync_ppm: u32);

    /// From now on, this many files of a million show old blocks where a power loss destroys sectors.
    fn show_old_blocks(&self, _ppm: u32) {}

    /// From now on, this many reads of a million find that pages which a failed sync has dropped are evicted.
    fn evict_dropped_pages(&self, _ppm: u32) {}

    /// Leaves a disk this many free bytes. `None` removes the limit.
    fn fill_disk(&self, node: u8, free: Option<u64>);

    /// Damages durable data of a file, at this many thousandths of its length.
    fn damage(&self, node: u8, file: Target, damage: Damage, permille: u32);

    /// Stops a node for a while, and empties its disk.
    fn wipe(&self, node: u8, down_us: u64);

    /// Saves an image of a node's disk, in place of an earlier one.
    fn save_image(&self, node: u8);

    /// Stops a node for a while, and restores the saved image of its disk. Without an image, nothing happens.
    fn restore_image(&self, node: u8, down_us: u64);

    /// Asks each leader for these members, until the next call. `preferred` have a higher priority.
    fn change_members(&self, voters: &[u8], observers: &[u8], preferred: &[u8]);

    /// Asks the leader to hand over to this node, or to any other if the node itself leads.
    fn hand_over(&self, node: u8);

    /// Asks a node to shut down cleanly.
    fn shut_down(&self, node: u8);

    /// Gives a node the program of the next version, or the present one, for its next start.
    fn install(&self, node: u8, next_version: bool);

    /// Makes the links between these nodes and all other nodes slow, and corrupts messages on them.
    fn degrade(&self, nodes: &[u8], latency_us: u64, bytes_per_second: u64, corrupt_ppm: u32, for_us: u64);
}
