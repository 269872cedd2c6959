//! The syntax of statements: what a text says, before any name in it is resolved.

pub(crate) mod as_of;
pub(crate) mod ast;
pub(crate) mod parsed;
