//! Tests of the server, through its socket.

mod clients;
mod commands;
mod copying;
mod isolation;
mod memory;
mod monitoring;
mod notify;
mod protocol;
mod security;
mod support;
mod tools;
