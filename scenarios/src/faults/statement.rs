//! `statement`: somebody outside of the workload sends SQL to a node. The live view records what its visitor types in this way.

use super::{Definition, World, kinds};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// A new client connects to a node, and sends SQL.
        Statement = "statement" {
            node: u8 = node,
            sql: String,
        }
    ; } };
}
pub(super) use declaration;

impl Definition for kinds::Statement {
    fn text(&self) -> String {
        format!("a visitor asks n{}: {}", self.node, self.sql)
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.ask(self.node, &self.sql);
        false
    }
}
