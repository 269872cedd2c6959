//! The functions of PostgreSQL's common extensions. They exist with or without CREATE EXTENSION.

pub mod citext;
pub mod crypto;
pub mod ltree;
pub mod trigram;
pub mod unaccent;
pub mod uuid;
