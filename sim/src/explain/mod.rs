//! Explains runs to people: as text ([`narrate`]), as an HTML page ([`html`]), and by comparisons with
//! similar runs that pass.

mod blame;
pub(crate) mod compare;
#[cfg(test)]
mod examples;
pub mod html;

mod last_steps;
pub(crate) mod names;
pub mod narrate;
mod near;
pub(crate) mod odds;
pub(crate) mod plain;
pub(crate) mod post_mortem;
pub(crate) mod race;
pub(crate) mod recording;
mod statements;
pub(crate) mod text;
