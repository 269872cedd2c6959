//! Tests of the checkers from outside: their command line, their formats, and their verdicts beside independent oracles.

mod browser;
mod command_line;
mod definitions;
mod formats;
mod generated;
mod html;
mod judgements;
mod linearizability;
mod positions;
mod streams;
mod versions;
mod workloads;
