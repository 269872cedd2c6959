//! Open files: reads, writes and syncs, and the faults that can hit each of them.

use super::SimDisk;
use super::background::{Background, WriteBack};
use super::contents::Contents;
use super::decisions::{Decision, Kind, Topic};
use super::directory::FileRef;
use super::journal::sectors;
use super::options::MAX_FILE_LEN;
use super::state::State;
use engine_base::disk::{Error, ErrorKind, File, Permit};
use std::cell::RefCell;
use std::fmt;
use std::ops::Range;
use std::rc::Rc;

/// An open file of a [`SimDisk`]. It still works after the file was renamed or removed.
pub struct SimFile {
    disk: SimDisk,
    path: Rc<str>,
    contents: FileRef,
    background: RefCell<Background>,
    _descriptor: Option<Permit>,
}

impl fmt::Debug for SimFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimFile").field("path", &self.path).finish_non_exhaustive()
    }
}

impl SimFile {
    pub(super) fn new(disk: SimDisk, path: &str, contents: FileRef, descriptor: Option<Permit>) -> Self {
        Self { disk, path: path.into(), contents, background: RefCell::default(), _descriptor: descriptor }
    }

    fn operate<T>(
        &self,
        operation: &'static str,
        kind: Kind,
        act: impl FnOnce(&mut State, &mut Contents, u64) -> Result<T, ErrorKind>,
    ) -> Result<T, Error> {
        self.disk.operate(operation, &self.path, kind, |state, ordinal| {
            // Borrowed only now, because a power loss at the start of the operation needs the contents itself.
            let contents = &mut *self.contents.borrow_mut();
            let before = contents.account();
            let result = act(state, contents, ordinal);
            state.settle(before, contents.account());
            result
        })
    }
}

impl File for SimFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<(), Error> {
        let busy_us = self.disk.state.borrow().busy_us;
        self.operate("read", Kind::Read, |state, contents, ordinal| {
            if let Some(arrival_us) = self.background.borrow().arrival_us(offset, buf.len()) {
                state.busy_us = busy_us;
                state.wait_until(arrival_us);
            }
            let range = range(offset, buf.len())?.ok_or(ErrorKind::UnexpectedEof)?;
            if state.faults && state.draws.chance(Topic::Eviction, ordinal, state.evict_ppm) {
                state.counters.evicted_pages += contents.evict(range.clone());
            }
            // Checked before the faults, so a read past the end always fails in the same way.
            let bytes = contents.get(range.clone()).ok_or(ErrorKind::UnexpectedEof)?;
            state.counters.reads += 1;
            if !contents.is_readable(range.clone()) || state.fail_read(ordinal) {
                state.counters.eio_reads += 1;
                return Err(ErrorKind::Io);
            }
            buf.copy_from_slice(bytes);
            mislead(state, contents, ordinal, buf, range);
            state.counters.bytes_read += buf.len() as u64;
            Ok(())
        })
    }

    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), Error> {
        self.operate("write", Kind::Write, |state, contents, ordinal| {
            let range = range(offset, data.len())?.ok_or(ErrorKind::NoSpace)?;
            state.counters.writes += 1;
            // The device must read the rest of a sector before it can write a part of it.
            if !contents.is_writable(range.clone()) {
                state.counters.eio_writes += 1;
                return Err(ErrorKind::Io);
            }
            let room = usize::try_from(state.room(contents)).unwrap_or(usize::MAX);
            // A full disk and a failure can both cut the write short. What comes first counts.
            let mut until = range.end.min(room);
            let failed = state.fail_write(ordinal);
            if failed {
                // A failed write has written some of its sectors, and never a part of one.
                let touched = sectors(state.sector(), range.clone());
                let written = state.draws.below(Topic::WrittenPart, ordinal, touched.len() as u64) as usize;
                until = until.min((touched.start + written) * state.sector());
            }
            let written = &data[..until.saturating_sub(range.start)];
            contents.write(range.start, written, state.remember_writes);
            if failed {
                state.counters.eio_writes += 1;
                return Err(ErrorKind::Io);
            }
            if written.len() < data.len() {
                state.counters.no_space += 1;
                return Err(ErrorKind::NoSpace);
            }
            state.counters.bytes_written += data.len() as u64;
            Ok(())
        })
    }

    fn len(&self) -> Result<u64, Error> {
        self.operate("length of", Kind::Look, |_, contents, _| Ok(contents.len() as u64))
    }

    fn set_len(&self, len: u64) -> Result<(), Error> {
        self.operate("set length of", Kind::Write, |state, contents, ordinal| {
            check_offset(len)?;
            if len > MAX_FILE_LEN {
                return Err(ErrorKind::NoSpace);
            }
            state.counters.writes += 1;
            if state.fail_write(ordinal) {
                state.counters.eio_writes += 1;
                return Err(ErrorKind::Io);
            }
            // Like a write, an extension takes what fits.
            let fits = len.min(state.room(contents));
            contents.set_len(fits as usize);
            if fits < len {
                state.counters.no_space += 1;
                return Err(ErrorKind::NoSpace);
            }
            Ok(())
        })
    }

    fn sync(&self) -> Result<(), Error> {
        self.operate("sync", Kind::Sync, |state, contents, ordinal| {
            state.counters.syncs += 1;
            if let Some(WriteBack { end_us, has_failed }) = self.background.borrow_mut().write_back.take() {
                state.wait_until(end_us);
                if has_failed {
                    return Err(ErrorKind::Io);
                }
            }
            write_out(state, contents, ordinal)?;
            contents.sync();
            Ok(())
        })
    }

    fn is_synced(&self) -> Option<bool> {
        self.disk.is_alive().then(|| !self.contents.borrow().is_unsynced())
    }

    fn read_ahead(&self, offset: u64, len: u64) {
        let state = self.disk.state.borrow();
        let end_us = state.now_us().saturating_add(state.options.read_us).saturating_add(state.stall_us);
        self.background.borrow_mut().request(offset..offset.saturating_add(len), end_us);
    }

    fn write_back(&self) {
        self.background.borrow_mut().write_back.get_or_insert_with(|| {
            let busy_us = self.disk.state.borrow().busy_us;
            let has_failed = self.operate("write back", Kind::Sync, write_out).is_err();
            let mut state = self.disk.state.borrow_mut();
            let end_us = state.now_us();
            state.busy_us = busy_us;
            WriteBack { end_us, has_failed }
        });
    }

    fn is_writing_back(&self) -> bool {
        let mut state = self.disk.state.borrow_mut();
        // The question takes time, so a process that asks again and again comes to an end.
        state.busy_us = state.busy_us.saturating_add(1);
        self.background.borrow().write_back.is_some_and(|write_back| state.now_us() < write_back.end_us)
    }
}

/// Decides whether the device fails to take the unsynced changes.
fn write_out(state: &mut State, contents: &mut Contents, ordinal: u64) -> Result<(), ErrorKind> {
    if !state.fail_sync(ordinal) {
        return Ok(());
    }
    // Linux can treat a failed writeback like this: the pages count as clean, and the next sync succeeds.
    if contents.is_unsynced() && state.decide(Decision::PagesDropped(ordinal), state.device.sync_failure_drops_ppm) {
        state.counters.dropped_pages += contents.drop_unsynced();
    }
    Err(ErrorKind::Io)
}

/// Replaces the bytes of a read by wrong ones, if such a fault happens.
fn mislead(state: &mut State, contents: &Contents, ordinal: u64, buf: &mut [u8], range: Range<usize>) {
    if buf.is_empty() {
        return;
    }
    let sector = state.sector();
    // A file of one sector has no other place.
    if contents.cached_sectors() > 1
        && state.decide(Decision::ReadMisdirected(ordinal), state.device.misdirect_read_ppm)
    {
        state.counters.misdirected_reads += 1;
        let (first, within) = (range.start / sector, range.start % sector);
        // Prefer places that have enough bytes. If there are none, the missing bytes read as zeros.
        let whole = (contents.len() - within - buf.len()) / sector;
        let others = if whole > 0 { whole } else { contents.cached_sectors() - 1 };
        let chosen = state.draws.below(Topic::ReadTarget, ordinal, others as u64) as usize;
        // Skip the right place.
        let start = (if chosen < first { chosen } else { chosen + 1 }) * sector + within;
        let there = contents.get(start..contents.len().min(start + buf.len())).unwrap_or_default();
        buf[..there.len()].copy_from_slice(there);
        buf[there.len()..].fill(0);
    }
    if state.decide(Decision::ReadRotted(ordinal), state.device.rot_read_ppm) {
        state.counters.rotten_reads += 1;
        let bit = state.draws.below(Topic::RottenBit, ordinal, buf.len() as u64 * 8) as usize;
        buf[bit / 8] ^= 1 << (bit % 8);
    }
}

/// The range of bytes of an operation. `None` if it exceeds the longest file. An empty range is valid at any offset.
fn range(offset: u64, len: usize) -> Result<Option<Range<usize>>, ErrorKind> {
    if len == 0 {
        return Ok(Some(0..0));
    }
    let end = offset.saturating_add(len as u64);
    check_offset(end)?;
    Ok((end <= MAX_FILE_LEN).then_some(offset as usize..end as usize))
}

/// Rejects offsets and lengths that do not fit into a signed number, as operating systems do.
fn check_offset(offset: u64) -> Result<(), ErrorKind> {
    if i64::try_from(offset).is_err() {
        return Err(ErrorKind::Other("invalid argument".to_owned()));
    }
    Ok(())
}
