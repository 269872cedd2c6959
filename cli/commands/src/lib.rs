//! Shared parts of the commands `sim`, `checkers` and `differential`: reading and writing [`files`], decoding
//! [`text`], and reporting [`Progress`].

pub mod files;
mod progress;
pub mod text;

pub use progress::Progress;
