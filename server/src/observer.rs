//! Lets the simulator look at a node in each turn, and give its disk time. A real server has the observer `()`, which does nothing.

use engine::node::Node;
use engine::node::Ready;

/// Is called on the node's thread, which does nothing else until the call returns.
pub trait Observer {
    /// The node has recovered from its disk, and has had no turn yet.
    fn opened(&mut self, _node: &Node) {}

    /// Whether the work on the store, such as a compaction, stands still in this turn.
    fn holds_chores(&mut self) -> bool {
        false
    }

    /// The node has taken the inputs of a turn, and is about to write.
    fn before_sync(&mut self, _node: &Node) {}

    /// The turn is durable. Nothing of it has left the node yet.
    fn after_sync(&mut self, _node: &Node, _ready: &Ready) {}

    /// The calls of a simulated disk return at once. Their time passes here, before the messages and replies leave.
    fn wait_for_disk(&mut self) -> impl Future<Output = ()>;
}

impl Observer for () {
    fn wait_for_disk(&mut self) -> impl Future<Output = ()> {
        std::future::ready(())
    }
}
