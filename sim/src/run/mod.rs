//! The results of a run: its digest, its verdict and counts, its story and film, and the trace that replays it.

pub mod digest;
pub mod film;
mod migrate;
pub mod pace;
pub mod remarks;
pub mod report;
pub mod story;
pub mod trace;
pub mod verdict;
