//! What all layers of Orrery's engine share: the [`disk`] that a host provides, the hooks for a simulator ([`mod@probe`],
//! [`mod@knob`], [`buggify`]), and the [`latch`] behind which threads share data.
//!
//! This crate is a layer of the crate `engine`. Programs use it through that crate.

#[macro_use]
pub mod probe;
#[doc(hidden)]
pub mod background;
#[doc(hidden)]
pub mod workers;

#[macro_use]
pub mod knob;

#[doc(hidden)]
#[macro_use]
pub mod check;

pub mod buggify;
pub mod disk;
pub mod latch;
pub mod mix;
