//! Tests of the core from outside, with a system that has nothing to do with Orrery.

mod counter;
mod dependencies;
mod nights;
mod searching;
mod verifying;
