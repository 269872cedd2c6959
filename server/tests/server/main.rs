//! Tests of the server, through its socket.

mod clients;
mod commands;
mod copying;
mod isolation;
mod protocol;
mod support;
mod tools;
