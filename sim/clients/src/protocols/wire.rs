//! A blocking TCP connection with a time limit for each answer.
//!
//! System calls are expensive under the supervisor. A request takes one `write`, and an answer that comes in one piece one `read`.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use bytes::BytesMut;

pub(super) struct Wire {
    stream: TcpStream,
    pub received: BytesMut,
    /// How long an answer may take.
    pub timeout: Duration,
    /// The timeout that the socket has.
    armed: Duration,
    /// Since when it waits for the present answer.
    waiting: Option<Instant>,
}

impl Wire {
    pub fn open(address: impl ToSocketAddrs, timeout: Duration) -> io::Result<Self> {
        let mut stream = Err(io::Error::other("the host has no address"));
        for resolved in address.to_socket_addrs()? {
            stream = stream.or_else(|_| TcpStream::connect_timeout(&resolved, timeout));
        }
        let stream = stream?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(timeout))?;
        Ok(Self { stream, received: BytesMut::new(), timeout, armed: Duration::ZERO, waiting: None })
    }

    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.waiting = None;
        self.stream.write_all(bytes)
    }

    /// Waits for more bytes.
    pub fn receive(&mut self) -> io::Result<()> {
        let mut buffer = [0; 16 << 10];
        loop {
            let now = Instant::now();
            let left = self.timeout.saturating_sub(now - *self.waiting.get_or_insert(now));
            if left.is_zero() {
                return Err(io::Error::new(ErrorKind::TimedOut, format!("no answer within {:?}", self.timeout)));
            }
            if left != self.armed {
                self.stream.set_read_timeout(Some(left))?;
                self.armed = left;
            }
            match self.stream.read(&mut buffer) {
                Ok(0) => return Err(io::Error::new(ErrorKind::UnexpectedEof, "the server has closed the connection")),
                Ok(length) => {
                    self.received.extend_from_slice(&buffer[..length]);
                    return Ok(());
                }
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                Err(error) => return Err(error),
            }
        }
    }

    pub fn read_exactly(&mut self, length: usize) -> io::Result<BytesMut> {
        while self.received.len() < length {
            self.receive()?;
        }
        Ok(self.received.split_to(length))
    }

    /// Returns the next line without its end.
    pub fn read_line(&mut self) -> io::Result<String> {
        loop {
            if let Some(end) = self.received.iter().position(|byte| *byte == b'\n') {
                return Ok(String::from_utf8_lossy(self.received.split_to(end + 1).trim_ascii_end()).into_owned());
            }
            self.receive()?;
        }
    }

    /// Whether an idle connection has ended, or is about to: a server that stops says so first.
    pub fn has_ended(&self) -> bool {
        let peeked = self.stream.set_nonblocking(true).and_then(|()| self.stream.peek(&mut [0]));
        let is_silent = peeked.is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
        !is_silent || self.stream.set_nonblocking(false).is_err()
    }
}

/// The error for an answer that the protocol does not allow.
pub(super) fn unexpected(answer: &dyn std::fmt::Debug) -> io::Error {
    let answer = format!("{answer:?}");
    io::Error::new(ErrorKind::InvalidData, format!("the server breaks the protocol with {answer:.200}"))
}
