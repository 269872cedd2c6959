//! Orrery's database engine: storage, MVCC transactions, Raft and SQL as one deterministic state machine.
//!
//! The engine does no I/O of its own. Time, messages, a [`disk::Disk`] and a seed come in; messages and replies go out.
//! A host, such as the simulator or a server, moves bytes and time.
//!
//! Each layer is a crate, so the compiler ensures that a layer knows only those below it. This crate joins the layers to
//! a [`node`] of a cluster and to an embedded [`Database`], and re-exports them:
//!
//! | Crate | Modules | Depends on |
//! |---|---|---|
//! | `engine-base` | [`disk`], [`mod@probe`], [`mod@knob`], [`buggify`] | |
//! | `engine-storage` | [`storage`], [`encoding`] | base |
//! | `engine-raft` | [`raft`] | base, storage |
//! | `engine-mvcc` | [`mvcc`], [`locks`] | base, storage |
//! | `engine-sql` | [`sql`] | base, storage, mvcc |
//!
//! A program adds functions and storage engines to either with a [`plugin`].
//!
//! Log events have the module's path in this crate as their target, so that `RUST_LOG=engine::storage` selects a layer.
//!
//! Items that are hidden from the documentation are public only because another layer needs them. They can change at any
//! time.

#![warn(missing_docs)]

#[macro_use]
extern crate engine_base;
#[cfg(test)]
#[macro_use]
extern crate engine_testing;

pub mod database;
pub mod node;
pub mod plugin;
#[cfg(test)]
mod tests;

pub use database::Database;
#[doc(hidden)]
pub use engine_base::{check, should_check, workers};
#[doc(inline)]
pub use {
    engine_base::{buggify, disk, knob, probe},
    engine_mvcc::{self as mvcc, locks},
    engine_raft as raft, engine_sql as sql,
    engine_storage::{self as storage, encoding},
};
