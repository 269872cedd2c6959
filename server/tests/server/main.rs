//! Tests of the server, through its socket.

mod clients;
mod copying;
mod isolation;
mod protocol;
mod support;
mod tools;
