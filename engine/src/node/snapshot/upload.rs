//! The sender's side of snapshots. It only answers: the receiver sets the pace, and asks again for what got lost.

use std::collections::BTreeMap;

use super::super::{Error, Machine};
use super::{Chunk, Content, FORMAT, SnapshotMessage, digest, packing};
use crate::mvcc::Export;
use crate::raft::{NodeId, Raft, Role};
use crate::storage::{self, Compression};

knob! {
    /// How many bytes of the store are read for a chunk.
    CHUNK = "snapshot.chunk", 64 << 10, at least 1024
}

#[derive(Default)]
pub(in crate::node) struct Uploads {
    by_receiver: BTreeMap<NodeId, Upload>,
    /// The latest transfer that each receiver wants compressed. The wish ends with the transfer, because the receiver's next
    /// process may be an older program.
    compressed: BTreeMap<NodeId, u64>,
    /// The latest request of each receiver in this turn. On a slow disk, answers to all requests would make each turn longer
    /// than the one before.
    requests: BTreeMap<NodeId, SnapshotMessage>,
}

struct Upload {
    transfer: u64,
    /// `None` after the last chunk.
    export: Option<Export>,
    /// How many chunks were read, and the last of them.
    count: u64,
    chunk: Chunk,
    silent_ticks: u32,
}

impl Uploads {
    pub fn len(&self) -> usize {
        self.by_receiver.len()
    }

    /// In ticks.
    pub fn longest_silence(&self) -> u32 {
        self.by_receiver.values().map(|upload| upload.silent_ticks).max().unwrap_or(0)
    }

    /// Gives up the transfers of silent receivers, because garbage collection waits for them.
    pub fn tick(&mut self, patience: u32) {
        self.by_receiver.retain(|_, upload| {
            upload.silent_ticks += 1;
            upload.silent_ticks < patience
        });
    }

    pub fn note(&mut self, request: SnapshotMessage) {
        if request.content == Content::WantsLz4 {
            self.compressed.insert(request.from, request.transfer);
            return;
        }
        let is_later = |other: &SnapshotMessage| other.transfer == request.transfer && other.number > request.number;
        if !self.requests.get(&request.from).is_some_and(is_later) {
            self.requests.insert(request.from, request);
        }
    }

    pub fn next_request(&mut self) -> Option<SnapshotMessage> {
        self.requests.pop_first().map(|(_, request)| request)
    }

    pub fn refusal(&SnapshotMessage { from, to, transfer, number, .. }: &SnapshotMessage) -> SnapshotMessage {
        SnapshotMessage { from: to, to: from, transfer, number, content: Content::Refused }
    }

    pub fn answer(
        &mut self,
        request: &SnapshotMessage,
        raft: &Raft,
        machine: &Machine,
    ) -> Result<Option<SnapshotMessage>, Error> {
        let &SnapshotMessage { from, to, transfer, number, content: Content::Fetch(least) } = request else {
            return Ok(None);
        };
        let answer = |content| Some(SnapshotMessage { from: to, to: from, transfer, number, content });
        if self.by_receiver.get(&from).is_none_or(|upload| upload.transfer != transfer) {
            // After a restart, the store can be ahead of what the node knows to be committed. A leader holds these entries in any
            // case, and it may need the receiver for its first commit.
            let known = if raft.role() == Role::Leader { raft.last_index() } else { raft.commit_index() };
            let is_fit = !raft.lacks_state() && (least.max(1)..=known).contains(&machine.applied());
            if number > 0 || !is_fit {
                probe!("a peer has no snapshot to give");
                return Ok(Some(Self::refusal(request)));
            }
            let base = raft.base_at(machine.applied());
            let chunk = Chunk { base, term: raft.term(), bytes: Vec::new(), digest: 0, is_last: false };
            let export = Some(machine.store().export()?);
            self.by_receiver.insert(from, Upload { transfer, export, count: 0, chunk, silent_ticks: 0 });
        }
        let upload = self.by_receiver.get_mut(&from).expect("just found or inserted");
        upload.silent_ticks = 0;
        if number == upload.count {
            let is_compressed = self.compressed.get(&from) == Some(&transfer);
            upload.read_next(machine, if is_compressed { Compression::Lz4 } else { Compression::None })?;
        }
        Ok(if number == upload.count - 1 { answer(Content::Chunk(upload.chunk.clone())) } else { None })
    }
}

impl Upload {
    fn read_next(&mut self, machine: &Machine, compression: Compression) -> Result<(), Error> {
        let Self { export: Some(export), chunk, .. } = self else { return Ok(()) };
        if machine.applied() > chunk.base.index {
            probe!("a store took commits while it sent a snapshot");
        }
        let (pairs, is_last) = machine.store().export_part(export, CHUNK.get())?;
        chunk.bytes = packing::pack(FORMAT.serialize(&pairs).map_err(storage::Error::from)?, compression);
        (chunk.digest, chunk.is_last) = (digest(chunk.digest, chunk.base.index, &chunk.bytes), is_last);
        self.export.take_if(|_| is_last);
        self.count += 1;
        Ok(())
    }
}
