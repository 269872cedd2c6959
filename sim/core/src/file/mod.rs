//! Reads the files that users write in TOML. Each [`Mistake`] has its line, its column and a remedy.

mod source;
pub mod table;
mod time;

pub use source::{Flaw, Mistake, Source, quoted};
pub use time::{Us, parse_duration};
