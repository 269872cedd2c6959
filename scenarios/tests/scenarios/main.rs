//! Tests of scenarios from outside: bad input is refused, and workloads find the bugs that are planted into a model.

mod bad_input;
mod files;
mod model;
mod workloads;
