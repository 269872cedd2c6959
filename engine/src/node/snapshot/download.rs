//! The receiver's side of snapshots: asks one peer after the other, and writes the chunks to a file.

use super::{Content, FILE, RATE, SnapshotMessage};
use crate::disk::{self, Disk, File as _};
use crate::disk::{AnyDisk, AnyFile};
use crate::raft::{Entry, Index, NodeId, Options, Raft, Term};
use engine_base::mix::splitmix64;

pub(in crate::node) struct Download {
    file: AnyFile,
    seed: u64,
    attempts: usize,
    /// How many sources were silent. Each one lengthens the wait for the next, which may only be slow.
    timeouts: u32,
    attempt: Option<Attempt>,
}

#[derive(Default)]
struct Attempt {
    source: NodeId,
    transfer: u64,
    /// How many chunks the file has, with their length and their digest.
    count: u64,
    length: u64,
    digest: u32,
    silent_ticks: u32,
    /// Whether the next chunk was asked for.
    has_asked: bool,
    /// The bytes of this tick.
    received: usize,
}

impl Download {
    /// `seed` must differ from that of all earlier downloads.
    pub fn new(disk: &AnyDisk, seed: u64) -> Result<Self, disk::Error> {
        Ok(Self { file: disk.open(FILE)?, seed, attempts: 0, timeouts: 0, attempt: None })
    }

    pub fn silent_ticks(&self) -> u32 {
        self.attempt.as_ref().map_or(0, |attempt| attempt.silent_ticks)
    }

    /// Waits `patience` ticks for a source that has answered before, because the next one would begin again.
    pub fn tick(&mut self, raft: &Raft, options: &Options, patience: u32) -> Result<(), disk::Error> {
        if let Some(attempt) = &mut self.attempt {
            (attempt.silent_ticks, attempt.received) = (attempt.silent_ticks + 1, 0);
            attempt.has_asked &= !attempt.silent_ticks.is_multiple_of(options.election_ticks.div_ceil(3));
            let for_first = options.election_ticks.saturating_mul(self.timeouts + 1).min(patience);
            if attempt.silent_ticks < if attempt.count == 0 { for_first } else { patience } {
                return Ok(());
            }
            probe!("the source of a snapshot is silent");
            self.timeouts += 1;
        }
        // The leader has the most work, so it comes last.
        let followers = raft.members().others(raft.id()).filter(|&id| Some(id) != raft.leader());
        let sources: Vec<NodeId> = followers.chain(raft.leader()).collect();
        let transfer = splitmix64(self.seed).wrapping_add(self.attempts as u64);
        let source = sources.get(self.attempts % sources.len().max(1));
        self.attempt = source.map(|&source| Attempt { source, transfer, ..Attempt::default() });
        self.attempts += 1;
        if self.file.is_empty()? { Ok(()) } else { self.file.set_len(0) }
    }

    /// The request for the next chunk, if it is due.
    pub fn request(&mut self, from: NodeId, least: Index) -> Option<SnapshotMessage> {
        let attempt = self.attempt.as_mut().filter(|attempt| !attempt.has_asked && attempt.received < RATE.get())?;
        attempt.has_asked = true;
        let Attempt { source: to, transfer, count: number, .. } = *attempt;
        Some(SnapshotMessage { from, to, transfer, number, content: Content::Fetch(least) })
    }

    /// Takes an answer. Once the file is whole and durable, returns the snapshot's base and the term of its sender.
    pub fn receive(&mut self, message: SnapshotMessage, disk: &AnyDisk) -> Result<Option<(Entry, Term)>, disk::Error> {
        let is_next = |attempt: &&mut Attempt| (attempt.transfer, attempt.count) == (message.transfer, message.number);
        let Some(attempt) = self.attempt.as_mut().filter(is_next) else {
            probe!("a chunk of a snapshot came late or twice");
            return Ok(None);
        };
        let chunk = match message.content {
            Content::Chunk(chunk) if chunk.follows(attempt.digest) => chunk,
            _ => {
                self.attempt = None;
                return Ok(None);
            }
        };
        let record =
            [&(chunk.bytes.len() as u32).to_be_bytes(), &chunk.digest.to_be_bytes(), &chunk.bytes[..]].concat();

        self.file.write_at(&record, attempt.length)?;
        attempt.count += 1;
        attempt.length += record.len() as u64;
        attempt.received += record.len();
        (attempt.digest, attempt.silent_ticks, attempt.has_asked) = (chunk.digest, 0, false);
        if !chunk.is_last {
            self.file.write_back();
            return Ok(None);
        }
        self.attempt = None;
        self.file.sync()?;
        disk.sync_dir(super::super::repair::DIR)?;
        if should_check!("a snapshot is on the disk before the log relies on it") {
            assert_ne!(self.file.is_synced(), Some(false), "{FILE} is not synced");
            assert_ne!(disk.is_name_synced(FILE), Some(false), "the name {FILE} is not synced");
        }
        Ok(Some((chunk.base, chunk.term)))
    }
}
