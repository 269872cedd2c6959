//! The client's side of the protocol, without I/O. The shell and the simulator's clients add their transports.

mod login;
mod reply;
pub mod url;

use bytes::BytesMut;
pub use login::{Login, LoginError, LoginStep};
pub use reply::{Reply, TextResult};

use crate::message::{Frontend, Greeting};

/// The bytes that ask for a session.
pub fn startup(settings: &[(&str, &str)]) -> BytesMut {
    let settings = settings.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    let mut bytes = BytesMut::new();
    Greeting::Startup { minor: 0, settings }.encode(&mut bytes);
    bytes
}

pub fn encode(messages: &[Frontend]) -> BytesMut {
    let mut bytes = BytesMut::new();
    for message in messages {
        message.encode(&mut bytes);
    }
    bytes
}
