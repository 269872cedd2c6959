//! Explains runs of the cluster to people: as text ([`narrate`]), as a [page](sim_core::page), and by comparisons with
//! similar runs that pass.

mod blame;
pub(crate) mod compare;
#[cfg(test)]
mod examples;
pub(crate) mod inside;
mod last_steps;
pub(crate) mod names;
pub mod narrate;
mod near;
pub(crate) mod odds;
pub(crate) mod post_mortem;
pub(crate) mod race;
pub(crate) mod recording;
mod statements;
pub(crate) mod text;
pub(crate) mod whatif;
