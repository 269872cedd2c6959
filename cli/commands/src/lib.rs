//! Shared parts of the commands `sim`, `checkers` and `differential`: reading and writing [`files`], decoding
//! [`text`], printing [`output`], and reporting [`Progress`].

pub mod files;
pub mod output;
mod progress;
pub mod text;

pub use progress::Progress;
