//! Checks that look inside a node, in each system that has nodes.

pub mod consistency;
pub mod contents;
pub mod divergence;
pub mod gauges;
pub mod locks;
pub mod messages;
pub mod monitor;
