//! Shared parts of the commands `sim`, `checkers` and `differential`: reading and writing [`files`], and reporting
//! [`Progress`].

pub mod files;
mod progress;

pub use progress::Progress;
