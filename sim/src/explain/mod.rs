//! Explains runs to people: as text ([`narrate`], [`inspect`]), as an HTML page ([`html`]), and by comparisons with
//! similar runs that pass.

mod blame;
mod compare;
#[cfg(test)]
mod examples;
pub mod html;
pub mod inspect;
mod last_steps;
mod names;
pub mod narrate;
mod near;
pub(crate) mod plain;
pub(crate) mod post_mortem;
mod statements;
mod suspects;
