//! Carries the bytes of a connection: over TCP, or in memory for a client in this process.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, Interest};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

/// How often a socket with unread input is checked for its end.
const CHECK: Duration = Duration::from_millis(100);

pub enum Socket {
    /// The second half is shared with [`Socket::closed`].
    Tcp(OwnedReadHalf, Arc<OwnedWriteHalf>),
    Memory(DuplexStream),
}

impl Socket {
    pub fn tcp(stream: TcpStream) -> Self {
        // Replies are sent whole, so waiting for more would only delay them.
        let _ = stream.set_nodelay(true);
        let (reader, writer) = stream.into_split();
        Self::Tcp(reader, Arc::new(writer))
    }

    /// Returns 0 at the end of the input.
    pub async fn read(&mut self, input: &mut BytesMut) -> io::Result<usize> {
        match self {
            Self::Tcp(reader, _) => reader.read_buf(input).await,
            Self::Memory(stream) => stream.read_buf(input).await,
        }
    }

    /// Sends all of `output`, and removes it there.
    pub async fn write(&mut self, output: &mut Bytes) -> io::Result<()> {
        let writer = match self {
            Self::Tcp(_, writer) => writer,
            Self::Memory(stream) => return stream.write_all_buf(output).await,
        };
        while !output.is_empty() {
            match writer.try_write(output) {
                Ok(length) => output.advance(length),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => writer.writable().await?,
                Err(error) => return Err(error),
            }
            // A long result must leave time for other connections.
            tokio::task::consume_budget().await;
        }
        Ok(())
    }

    /// Is done when a client over TCP has closed the connection, even if nobody reads.
    pub fn closed(&self) -> impl Future<Output = ()> + use<> {
        let socket = if let Self::Tcp(_, writer) = self { Some(Arc::clone(writer)) } else { None };
        async {
            let Some(socket) = socket else { return std::future::pending().await };
            while socket.ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
                tokio::time::sleep(CHECK).await;
            }
        }
    }
}
