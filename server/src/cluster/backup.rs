//! Moves the bytes of a backup from a node to an operator.
//!
//! The task of the operator's connection owns the [`Backup`]. For each part it lends that to the node, like a request of a
//! client, and then writes the part to its socket. So one part is in memory, and a slow operator holds up nobody else.

use std::io::{self, Cursor, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use engine::disk::EncryptionKey;
use engine::node::Node;
use engine::node::{Backup, BackupError, BackupStep, Input, Ready};
use engine::plugin::Plugins;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::oneshot;

use super::frame;
use crate::directory;
use crate::failure::Error;
use crate::host::TICK;
use crate::hub::{Hub, Message};
use crate::runtime::{Runtime, Socket};

/// A node waits 5 s for a quorum.
const QUORUM_TICKS: u64 = 200;

/// For so long each end waits for the other. The node collects no garbage meanwhile.
const SILENCE: Duration = Duration::from_mins(1);

/// After working for so long, a backup rests as long as it has worked. A statement passes the node's thread several times, and
/// would otherwise wait for a part each time.
const BURST: Duration = Duration::from_millis(2);

/// A record from the node. The position of a variant is its code.
#[derive(Serialize, Deserialize)]
enum Piece {
    /// So many bytes follow the record. A part is as large as its largest row, which a record could not hold.
    Bytes(u64),
    End,
    Failed(String),
}

/// Asks the node for the next step of a backup.
pub struct BackupRequest {
    /// `None` begins one.
    backup: Option<Backup>,
    allows_stale: bool,
    reply: oneshot::Sender<(Backup, Result<BackupStep, BackupError>)>,
}

impl BackupRequest {
    pub fn answer(self, node: &mut Node) {
        let mut backup = self.backup.unwrap_or_else(|| node.begin_backup(QUORUM_TICKS, self.allows_stale));
        let step = node.continue_backup(&mut backup);
        // The task is gone if the server ends.
        let _ = self.reply.send((backup, step));
    }
}

/// Sends a backup to an operator who will not encrypt it, unless the node is encrypted.
pub async fn send_if_plain(socket: &mut Socket, hub: &Hub, allows_stale: bool) -> io::Result<()> {
    if hub.settings.get().key_file.is_none() {
        return send(socket, hub, allows_stale).await;
    }
    let refusal = Piece::Failed("the node is encrypted, so its backup must be too: use --key-file FILE".into());
    in_time(&hub.runtime, frame::write(socket, &refusal)).await
}

/// Sends a backup of the hub's node.
pub async fn send(socket: &mut Socket, hub: &Hub, allows_stale: bool) -> io::Result<()> {
    engine::probe!("an operator takes a backup");
    tracing::info!("an operator takes a backup");
    let last = send_parts(socket, hub, allows_stale).await;
    hub.observation.count_backup(matches!(last, Ok(Piece::End)));
    in_time(&hub.runtime, frame::write(socket, &last?)).await
}

/// Returns the record that ends the backup.
async fn send_parts(socket: &mut Socket, hub: &Hub, allows_stale: bool) -> io::Result<Piece> {
    let mut backup = None;
    let mut worked = Duration::ZERO;
    let last = loop {
        let start = hub.runtime.now();
        let (reply, answer) = oneshot::channel();
        hub.send(Message::Backup(Box::new(BackupRequest { backup, allows_stale, reply })));
        let Ok((returned, step)) = answer.await else { break Piece::Failed("the node has stopped".into()) };
        backup = Some(returned);
        worked += hub.runtime.now().saturating_sub(start);
        match step {
            Ok(BackupStep::Waiting) => hub.runtime.sleep(TICK).await,
            Ok(BackupStep::Part(part)) => {
                let write = async {
                    frame::write(socket, &Piece::Bytes(part.len() as u64)).await?;
                    socket.write_all(&part).await?;
                    socket.flush().await
                };
                in_time(&hub.runtime, write).await?;
                if worked >= BURST {
                    hub.runtime.sleep(std::mem::take(&mut worked)).await;
                }
            }
            Ok(BackupStep::Ended) => break Piece::End,
            Err(error) => break Piece::Failed(reason(&error)),
        }
    };
    Ok(last)
}

/// The next bytes of a backup; `None` at its end.
pub async fn receive(socket: &mut Socket, runtime: &Arc<dyn Runtime>) -> io::Result<Option<Vec<u8>>> {
    match in_time(runtime, frame::read(socket)).await? {
        Piece::Bytes(length) => {
            // If the bytes end early, the next record is missing.
            let mut part = Vec::new();
            in_time(runtime, socket.take(length).read_to_end(&mut part)).await?;
            Ok(Some(part))
        }
        Piece::End => Ok(None),
        Piece::Failed(reason) => Err(io::Error::other(reason)),
    }
}

async fn in_time<T>(runtime: &Arc<dyn Runtime>, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    runtime.timeout(SILENCE, work).await.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()))
}

fn reason(error: &BackupError) -> String {
    match error {
        BackupError::Unconfirmed => {
            format!("{error}; ask a node of a working cluster, or accept that with --allow-stale")
        }
        _ => error.to_string(),
    }
}

/// The bytes of a backup of a node that does not run. Its directory does not change, and is locked until this is dropped.
pub fn backup_of_stopped(
    path: &Path,
    key: Option<&EncryptionKey>,
    allows_stale: bool,
    plugins: &Plugins,
) -> Result<impl Read + use<>, Error> {
    let (mut node, lock) = directory::start_dry(path, key, plugins)?;
    let mut backup = node.begin_backup(QUORUM_TICKS, allows_stale);
    Ok(reader(move || {
        let _held = &lock;
        loop {
            match node.continue_backup(&mut backup).map_err(|error| io::Error::other(reason(&error)))? {
                // A single node is its own quorum. Any other waits in vain, but these ticks take no time.
                BackupStep::Waiting => {
                    let turn = node.step(Input::Tick).and_then(|()| node.ready(&mut Ready::default()));
                    turn.map_err(io::Error::other)?;
                }
                BackupStep::Part(part) => return Ok(Some(part)),
                BackupStep::Ended => return Ok(None),
            }
        }
    }))
}

/// Reads the parts that `next` returns, up to its first `None`.
pub fn reader(next: impl FnMut() -> io::Result<Option<Vec<u8>>>) -> impl Read {
    Parts { next: Some(next), part: Cursor::default() }
}

struct Parts<F> {
    next: Option<F>,
    part: Cursor<Vec<u8>>,
}

impl<F: FnMut() -> io::Result<Option<Vec<u8>>>> Read for Parts<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.part.position() == self.part.get_ref().len() as u64
            && let Some(next) = &mut self.next
        {
            match next()? {
                Some(part) => self.part = Cursor::new(part),
                None => self.next = None,
            }
        }
        Read::read(&mut self.part, buffer)
    }
}
