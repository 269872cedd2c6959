//! When a node compacts its log, and when it replaces its store by a [snapshot].

use super::protocol::Message;
use super::snapshot::{self, Download, Install, SnapshotMessage, Uploads};
use super::{Error, Node, Repair};
use crate::disk::Disk;
use crate::raft::{Entry, Index};
use crate::storage::{self, Storage};

/// A leader keeps up to this many margins of entries for a follower that it hears, or as much as its store has. Beyond that,
/// a snapshot is cheaper.
const MARGINS_FOR_FOLLOWERS: u64 = 8;
/// For how many election timeouts both ends of a snapshot wait for each other.
const PATIENCE: u32 = 8;
/// The bytes that a compaction leaves for the flush of the store.
const FLUSH_SPACE: u64 = 256 << 10;

pub(super) struct Compaction {
    /// What was committed and applied when the last turn ended. Observers may still ask for later entries.
    reported: Index,
    is_due: bool,
    /// The plain size of the log after the last attempt. A host without ticks gets the next one by growth.
    checked: u64,
    seed: u64,
    uploads: Uploads,
    download: Option<Download>,
    install: Option<Install>,
}

impl Compaction {
    pub fn new(seed: u64) -> Self {
        Self {
            reported: 0,
            is_due: false,
            checked: 0,
            seed,
            uploads: Uploads::default(),
            download: None,
            install: None,
        }
    }

    /// A step check: an installation has the file and the store to itself.
    pub fn check(&self, lacks_state: bool) {
        if self.install.is_some() {
            assert!(lacks_state, "a node uses its store while it installs a snapshot");
            assert!(self.download.is_none(), "a download overwrites the snapshot that is being installed");
            assert_eq!(self.uploads.len(), 0, "a store is uploaded while it is replaced");
        }
    }

    pub fn under_way(&self) -> usize {
        self.uploads.len() + usize::from(self.download.is_some()) + usize::from(self.install.is_some())
    }
}

impl Node {
    /// A step check, for the end of a tick.
    pub(super) fn check_snapshot_timers(&self) {
        let Compaction { uploads, download, install, .. } = &self.compaction;
        let patience = self.config.raft.election_ticks.saturating_mul(PATIENCE);
        assert!(uploads.longest_silence() <= patience, "an upload keeps its silent receiver");
        assert!(download.as_ref().map_or(0, Download::silent_ticks) <= patience, "a download keeps its silent source");
        let is_under_way = download.is_some() || install.is_some();
        assert!(is_under_way || self.raft.wanted_snapshot().is_none(), "a snapshot is needed, and not fetched");
    }

    /// Continues with the snapshot of an earlier process, or removes it.
    pub(super) fn resume_install(&mut self) -> Result<(), Error> {
        self.raft.set_lacks_state(self.machine.applied() < self.raft.base_index());
        if !self.disk.exists(snapshot::FILE)? {
            return Ok(());
        }
        if !self.raft.lacks_state() {
            return self.remove_snapshot();
        }
        probe!("the installation of a snapshot begins again");
        self.compaction.install = Some(Install::new(&self.disk, self.raft.base_index())?);
        Ok(())
    }

    pub(super) fn tick_compaction(&mut self) -> Result<(), Error> {
        let (state, options) = (&mut self.compaction, &self.config.raft);
        let patience = options.election_ticks.saturating_mul(PATIENCE);
        state.is_due |= self.gateway.now.is_multiple_of(u64::from(options.heartbeat_ticks));
        state.uploads.tick(patience);
        if state.install.is_some() || self.raft.wanted_snapshot().is_none() {
            return state.download.take().map_or(Ok(()), |_| self.remove_snapshot());
        }
        let download = match &mut state.download {
            Some(download) => download,
            none => none.insert(Download::new(&self.disk, state.seed ^ self.gateway.now << 32)?),
        };
        Ok(download.tick(&self.raft, options, patience)?)
    }

    pub(super) fn step_snapshot(&mut self, message: SnapshotMessage) -> Result<(), Error> {
        let state = &mut self.compaction;
        if message.is_request() {
            state.uploads.note(message);
        } else if let Some(download) = &mut state.download
            && let Some((base, term)) = download.receive(message, &self.disk)?
            && base.index > self.machine.applied()
            && self.raft.restore(base, term)
        {
            tracing::info!(index = self.raft.base_index(), "a snapshot replaces the store");
            (state.download, state.uploads) = (None, Uploads::default());
            self.backups.interrupt();
            state.install = Some(Install::new(&self.disk, self.raft.base_index())?);
        }
        Ok(())
    }

    /// Stores a new base of the log. To be called before the entries of the turn are stored.
    pub(super) fn store_base(&mut self) -> Result<(), Error> {
        let is_due = std::mem::take(&mut self.compaction.is_due);
        if is_due && let Some(index) = self.next_base() {
            probe!("the log was compacted");
            self.machine.flush()?;
            self.raft.compact(index);
        }
        let base = self.raft.base_index();
        if base != self.log.base_index() {
            // A node that lacks its state has the snapshot in a durable file instead.
            let is_replaced = self.raft.lacks_state() || self.machine.flushed() >= base;
            assert!(is_replaced, "the log drops the entries up to {base}, which the store has not flushed");
            self.appended = None;
            self.log.rewrite(self.raft.hard_state(), &self.raft.base_at(base), self.raft.persisted_entries())?;
        }
        if is_due {
            self.compaction.checked = self.log.plain_size();
        }
        Ok(())
    }

    /// The index up to which the log should be dropped now.
    fn next_base(&self) -> Option<Index> {
        let margin = self.log_margin().map(|margin| self.gateway.space.log_margin(margin));
        let margin = margin.filter(|margin| self.log.plain_size() / 2 > *margin)?;
        let applied = self.raft.entries(self.raft.base_index() + 1, self.compaction.reported);
        let most = margin.saturating_mul(MARGINS_FOR_FOLLOWERS).max(self.machine.store().storage().status().size);
        let most = self.gateway.space.limit_log(most, 4);
        // Without peers, nobody needs the margin.
        let margin = if self.raft.members().has_others(self.config.id) { margin } else { 0 };
        let (unneeded, mut kept) = (self.raft.unneeded_index(), 0);
        let last = applied.iter().rposition(|entry| {
            kept += entry.size() as u64;
            kept > if entry.index > unneeded { most } else { margin }
        })?;
        // The rest is written again, so that must be worth it.
        let size = |entries: &[Entry]| entries.iter().map(Entry::size).sum::<usize>();
        let rest = size(self.raft.entries(applied[last].index + 1, self.raft.last_index()));
        // This frees space, so it may use what commits must leave.
        let fits = self.gateway.space.free.is_none_or(|space| space >= 2 * rest as u64 + FLUSH_SPACE);
        (size(&applied[..=last]) >= rest && fits).then_some(applied[last].index)
    }

    /// Sends the chunks of snapshots, asks for the next one, or installs the next part. To be called when the log is durable.
    pub(super) fn continue_snapshot(&mut self) -> Result<(), Error> {
        let is_exceeded = |margin| self.log.plain_size().saturating_sub(self.compaction.checked) / 2 > margin;
        // The first test spares most turns the latch of the store.
        let is_due = self.config.tuning.log_margin.is_some_and(is_exceeded) && self.log_margin().is_some();
        let is_quarantined = self.is_quarantined();
        let state = &mut self.compaction;
        state.is_due |= is_due;
        state.reported = self.machine.applied().min(self.raft.commit_index());
        while let Some(request) = state.uploads.next_request() {
            let answer = if is_quarantined {
                Some(Uploads::refusal(&request))
            } else {
                state.uploads.answer(&request, &self.raft, &self.machine)?
            };
            self.out.messages.extend(answer.map(|answer| Message::Snapshot(Box::new(answer))));
        }
        if let Some(download) = &mut state.download
            && let Some(least) = self.raft.wanted_snapshot().filter(|_| self.gateway.space.allows_download())
            && let Some(request) = download.request(self.config.id, least)
        {
            let requests = request.wish_for(self.config.tuning.compression).into_iter().chain([request]);
            self.out.messages.extend(requests.map(|request| Message::Snapshot(Box::new(request))));
        }
        if let Some(install) = &mut state.install
            && !self.disk.is_behind()
            && !install.step(&mut self.machine, self.gateway.space.measured.filter(|room| room.reserve > 0))?
        {
            state.install = None;
            if self.machine.applied() == self.raft.base_index() {
                probe!("a snapshot was installed");
                self.machine.load()?;
                self.raft.set_lacks_state(false);
            } else {
                let reason = "the snapshot is incomplete or damaged".to_owned();
                let error = storage::Error::Corrupt { path: snapshot::FILE.to_owned(), offset: 0, reason };
                tracing::warn!(%error, "the node fetches another snapshot");
                self.repair = Repair::StoreRebuilt(error);
            }
            if !self.raft.lacks_state() && should_check!("a snapshot brings its cluster version and its horizon") {
                self.machine.check_copies()?;
            }
            self.remove_snapshot()?;
            if self.gateway.vacuums.are_served && self.is_disk_full() {
                // The snapshot may have skipped the VACUUM FULL that was meant to make room here.
                self.gateway.vacuums.shrink_after(self.machine.store().watermark());
            }
        }
        Ok(())
    }

    /// Removes the file once the store is durable without it. A store in memory needs it at each start.
    fn remove_snapshot(&mut self) -> Result<(), Error> {
        if !self.machine.store().storage().is_volatile() {
            self.machine.flush()?;
            self.disk.remove(snapshot::FILE)?;
        }
        Ok(())
    }
}
