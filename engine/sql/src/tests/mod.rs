//! Tests of SQL on the versioned store: golden scripts, random statements compared with a model, and invalid texts.

mod as_of;
mod database;
mod generate;
mod golden;
mod many_joins;
mod model;
mod panics;
mod parsing;
mod prepared;
mod queries;
mod random;
mod settings;
