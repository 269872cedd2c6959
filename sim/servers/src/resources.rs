//! What the operating system grants a server's process: open files, memory and threads.
//!
//! Sockets take their descriptors from the same quota as the files of the disk. [`Resources`] wraps each listener for that, and
//! can also make its calls fail, or kill the task that waits in one.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use engine::disk::{FileQuota, Permit};
use engine_base::latch::Latch;
use server::hosting::{Listener, Origin, Socket, Task};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use sim_hardware::disk::SimDisk;

/// What a real process has open besides: its standard streams, executors, listeners and locks.
const FIXED_FILES: usize = 28;

/// Clones share the state.
#[derive(Clone, Default)]
pub(super) struct Resources(pub Arc<Latch<Grants>>);

#[derive(Default)]
pub(super) struct Grants {
    files: Option<(FileQuota, Vec<Permit>)>,
    pub memory: Option<usize>,
    pub lacks_threads: bool,
    /// So many of the next connections are lost with an error of `accept`.
    pub failing_accepts: u32,
    pub doom: Doom,
}

/// The death of a task, as by a panic. A true one would end the simulation.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Doom {
    #[default]
    None,
    /// The task that accepts the next connection dies.
    Armed,
    /// The task that runs now dies.
    Striking,
    Struck,
}

impl Resources {
    /// Those of a new process.
    pub fn reset(&self, disk: &SimDisk, open_files: Option<u32>) {
        let files = open_files.map(|limit| {
            let quota = disk.limit_open_files(limit as usize);
            let fixed = (0..FIXED_FILES).filter_map(|_| quota.take()).collect();
            (quota, fixed)
        });
        *self.0.write() = Grants { files, ..Grants::default() };
    }

    /// Gives a new socket its descriptor.
    pub fn open(&self, socket: Socket) -> io::Result<Socket> {
        let Some((quota, _)) = &self.0.read().files else { return Ok(socket) };
        let descriptor = quota.take().ok_or_else(|| io::Error::other("too many open files"))?;
        Ok(Box::new(CountedSocket { socket, _descriptor: descriptor }))
    }

    pub fn listener(&self, listener: Box<dyn Listener>) -> Box<dyn Listener> {
        Box::new(CountedListener { listener, resources: self.clone() })
    }

    /// Runs a task until its end, or its [`Doom`].
    pub async fn run(self, mut task: Task<'static>) {
        std::future::poll_fn(|context| {
            let poll = task.as_mut().poll(context);
            if self.advance_doom(Doom::Striking, Doom::Struck) { Poll::Ready(()) } else { poll }
        })
        .await;
    }

    fn advance_doom(&self, from: Doom, to: Doom) -> bool {
        let doom = &mut self.0.write().doom;
        let is_due = *doom == from;
        if is_due {
            *doom = to;
        }
        is_due
    }
}

struct CountedListener {
    listener: Box<dyn Listener>,
    resources: Resources,
}

impl Listener for CountedListener {
    fn accept(&mut self) -> Task<'_, io::Result<(Socket, Origin)>> {
        Box::pin(async {
            let (socket, origin) = self.listener.accept().await?;
            if self.resources.advance_doom(Doom::Armed, Doom::Striking) {
                std::future::pending::<()>().await;
            }
            if self.resources.0.read().failing_accepts > 0 {
                self.resources.0.write().failing_accepts -= 1;
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
            Ok((self.resources.open(socket)?, origin))
        })
    }
}

struct CountedSocket {
    socket: Socket,
    _descriptor: Permit,
}

impl AsyncRead for CountedSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl AsyncWrite for CountedSocket {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
