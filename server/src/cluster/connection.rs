//! One connection to a peer, after its greetings.
//!
//! The node never waits for a peer. What a turn has to send is queued in one piece, and a task writes it. If the peer does not
//! read, further messages are dropped, as a network might drop them: the node repeats what matters.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use engine::node::protocol::Message;
use engine::raft::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::sync::oneshot;

use super::Event;
use super::frame::{self, Signal};
use super::membership::Start;
use crate::hub::{self, Hub};
use crate::runtime::Socket;

/// The most bytes that are read at once.
const READ: usize = 64 << 10;

/// The time for the last frames of a connection that was dropped.
const LINGER: Duration = Duration::from_secs(1);

/// Names a connection in its events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionId {
    pub peer: NodeId,
    pub number: u64,
}

/// Dropping it closes the socket, after what was flushed.
pub struct Connection {
    pub id: ConnectionId,
    /// The process at the other end.
    pub start: Start,
    pub dialled_by: NodeId,
    /// Whether the peer has accepted this node.
    pub is_accepted: bool,
    /// What this turn has to send.
    output: BytesMut,
    queue: UnboundedSender<Bytes>,
    traffic: Arc<Traffic>,
    /// Messages are dropped while so many bytes wait.
    max_queued: usize,
    silent_ticks: u32,
    _is_wanted: oneshot::Sender<()>,
}

/// What a connection's task tells the node without a message.
#[derive(Default)]
struct Traffic {
    queued: AtomicUsize,
    /// Set when bytes arrive. A large frame on a slow link is no silence.
    has_heard: AtomicBool,
}

impl Connection {
    pub fn open(id: ConnectionId, start: Start, dialled_by: NodeId, socket: Socket, hub: Hub) -> Self {
        let (queue, queued) = mpsc::unbounded_channel();
        let (is_wanted, unwanted) = oneshot::channel();
        let (traffic, max_queued) = (Arc::<Traffic>::default(), hub.settings.get().peer_queue_size);
        let (runtime, shared) = (Arc::clone(&hub.runtime), Arc::clone(&traffic));
        runtime.spawn(Box::pin(async move {
            let (reader, writer) = tokio::io::split(socket);
            let linger = async {
                // It can only fail.
                let _ = unwanted.await;
                hub.runtime.sleep(LINGER).await;
            };
            tokio::select! {
                biased;
                never = write(writer, queued, &shared) => match never {},
                result = read(reader, id, &shared, &hub) => tracing::debug!(id.peer, ?result, "a connection has ended"),
                () = linger => {}
            }
            hub.send(hub::Message::Peer(Event::Closed(id)));
        }));
        Self {
            id,
            start,
            dialled_by,
            is_accepted: false,
            output: BytesMut::new(),
            queue,
            traffic,
            max_queued,
            silent_ticks: 0,
            _is_wanted: is_wanted,
        }
    }

    pub fn send(&mut self, message: &Message) {
        if self.traffic.queued.load(Relaxed) < self.max_queued {
            frame::put_message(message, &mut self.output);
        }
    }

    /// Signals are few and small, so they are never dropped.
    pub fn signal(&mut self, signal: &Signal) {
        frame::put_signal(signal, &mut self.output);
    }

    /// Hands what was sent to the task.
    pub fn flush(&mut self) {
        if !self.output.is_empty() {
            self.traffic.queued.fetch_add(self.output.len(), Relaxed);
            // A task that has ended says so by an event.
            let _ = self.queue.send(std::mem::take(&mut self.output).freeze());
        }
    }

    /// Lets a tick pass. Returns for how many ticks the peer has sent nothing.
    pub fn tick(&mut self) -> u32 {
        self.silent_ticks = if self.traffic.has_heard.swap(false, Relaxed) { 0 } else { self.silent_ticks + 1 };
        self.silent_ticks
    }
}

/// Never ends the connection: after a failed write, the peer's last frame can still be read.
async fn write(mut writer: WriteHalf<Socket>, mut queue: UnboundedReceiver<Bytes>, traffic: &Traffic) -> Infallible {
    let write_all = async {
        while let Some(bytes) = queue.recv().await {
            writer.write_all(&bytes).await?;
            writer.flush().await?;
            traffic.queued.fetch_sub(bytes.len(), Relaxed);
        }
        writer.shutdown().await
    };
    if let Err(error) = write_all.await {
        engine::probe!("a write to a peer has failed");
        tracing::debug!(%error, "cannot write to a peer");
    }
    std::future::pending().await
}

async fn read(mut reader: ReadHalf<Socket>, id: ConnectionId, traffic: &Traffic, hub: &Hub) -> std::io::Result<()> {
    let mut input = BytesMut::new();
    loop {
        input.reserve(READ);
        if reader.read_buf(&mut input).await? == 0 {
            return Ok(());
        }
        traffic.has_heard.store(true, Relaxed);
        while let Some(frame) = frame::take_frame(&mut input)? {
            hub.send(hub::Message::Peer(Event::Frame(id, frame)));
        }
    }
}
