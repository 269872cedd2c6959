//! Tests of SQL on the versioned store: golden scripts, random statements compared with a model, and invalid texts.

mod database;
mod generate;
mod golden;
mod layers;
mod model;
mod parsing;
mod queries;
mod random;
