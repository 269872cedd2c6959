//! Serves a copy of a node's store to PostgreSQL's clients, on the loopback address.
//!
//! Each connection has a copy of its own, and begins read-only. So nothing that a client does reaches the run or another client.

use std::cell::Cell;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::thread::{Builder, JoinHandle};

use engine::database::DatabaseOptions;
use engine::storage::{AnyStorage, Memory};
use engine_postgres::{Admission, Connection, Effect, Embedded};
use scenarios::file::START_MS;

use sim_core::host::stacks;

thread_local! {
    /// What `now()` says on this connection, in milliseconds since 1970.
    static TIME: Cell<u64> = const { Cell::new(0) };
}

/// Listens on a port, or on any free one for 0. Returns the port, and the thread that accepts connections.
pub(super) fn start(port: u16, store: Memory, at_ns: u64) -> io::Result<(u16, JoinHandle<()>)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    let port = listener.local_addr()?.port();
    let accept = move || {
        for stream in listener.incoming() {
            let store = store.clone();
            let talk = move |stream| {
                TIME.set(START_MS + at_ns / 1_000_000);
                talk(stream, store).unwrap_or_else(|error| commands::note!("a connection has ended: {error:#}"));
            };
            let thread = Builder::new().stack_size(stacks::ANY_STATEMENT);
            if let Err(error) = stream.and_then(|stream| thread.spawn(move || talk(stream))) {
                commands::note!("cannot take a connection: {error}");
            }
        }
    };
    Ok((port, Builder::new().spawn(accept)?))
}

fn talk(mut stream: TcpStream, store: Memory) -> anyhow::Result<()> {
    let options = DatabaseOptions { time: Some(|| TIME.get()), history: u64::MAX / 2, ..DatabaseOptions::default() };
    let mut session = <engine::Database>::on(AnyStorage::Memory(store), options)?.session();
    session.execute("SET default_transaction_read_only = on")?;
    let (mut database, mut connection, mut buffer) = (Embedded::new(session)?, Connection::remote(), [0; 8_192]);
    loop {
        match connection.next_effect() {
            Effect::Read => match stream.read(&mut buffer)? {
                0 => return Ok(()),
                count => connection.receive(&buffer[..count]),
            },
            Effect::Write(bytes) => stream.write_all(&bytes)?,
            Effect::Admit => {
                _ = connection.admit(Admission { client: 1, numbers: Arc::new(AtomicU64::new(1)), secret: 0 });
            }
            Effect::Call(call) => connection.receive_response(database.answer(call)?),
            Effect::End(_) => return Ok(()),
            // Each call has its answer at once, so there is nothing to wait for or to cancel.
            Effect::Encrypt => unreachable!("no guard offers encryption"),
            Effect::Await | Effect::RefuseParts | Effect::Cancel | Effect::CancelOther(_) | Effect::Leave(_) => {}
        }
    }
}
