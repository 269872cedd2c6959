//! Syncs. Each has a beginning and an end, between which other threads run and the power can fail.
//!
//! At its end, a sync saves what was written within its range before its beginning. A write with `O_DSYNC` is a plain write and
//! then a sync of its own bytes, so it tears like any other.

use std::ops::Range;

use nix::libc;
use sim_hardware::draw::Dice;
use syscalls::Sysno;

use crate::contents::PAGE;
use crate::recording::{Fault, Inode, WHOLE_FILE};
use crate::run::DiskCall;
use crate::tracer::host::HostId;
use crate::tracer::maps::shared_parts;
use crate::tracer::schedule::{Until, Wait};
use crate::tracer::{Call, Result, Step, Topic, Tracer};

/// What a sync is asked to save.
pub struct Target {
    pub device: u64,
    /// `None` for all files of the device.
    pub inode: Option<Inode>,
    pub range: Range<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SyncKind {
    Plain,
    /// `sync` has no way to report an error.
    Silent,
    /// `sync_file_range` waits for the pages and reports their errors, but leaves them in the cache of the device.
    WriteBack,
    /// The second half of a write of so many bytes.
    OfWrite(i64),
}

/// A sync between its beginning and its end.
pub struct RunningSync {
    kind: SyncKind,
    /// Only those in a recorded data directory.
    targets: Vec<Target>,
    /// How many events the recording had.
    began: usize,
}

impl Tracer {
    pub(super) fn sync(&mut self, call: &mut Call) -> Result<Step> {
        let whole = |device, inode| Target { device, inode, range: WHOLE_FILE };
        let targets = match call.number {
            Sysno::sync => Vec::from_iter(self.mirror().map(|mirror| whole(mirror.device, None))),
            Sysno::msync => {
                let parts = shared_parts(call.tracee, call.args[0], call.args[1])?;
                for (place, _) in &parts {
                    self.inodes.note_synced_mapping((place.device, place.inode), self.date());
                }
                let targets = parts.into_iter().map(|(place, len)| Target {
                    device: place.device,
                    inode: Some(place.inode),
                    range: place.offset as usize..((place.offset + len) as usize).next_multiple_of(PAGE),
                });
                targets.collect()
            }
            _ => {
                let file = self.first_descriptor(call)?.status;
                vec![whole(file.st_dev, (call.number != Sysno::syncfs).then_some(file.st_ino))]
            }
        };
        let (kind, waits) = match call.number {
            Sysno::sync => (SyncKind::Silent, true),
            Sysno::msync => (SyncKind::Plain, call.int(2) & libc::MS_SYNC != 0),
            Sysno::sync_file_range => (SyncKind::WriteBack, call.int(3) as u32 & !libc::SYNC_FILE_RANGE_WRITE != 0),
            _ => (SyncKind::Plain, true),
        };
        // These two would write to the disks of the machine, so the kernel does not get them.
        let result = if matches!(call.number, Sysno::sync | Sysno::syncfs) { 0 } else { call.run()? };
        if result != 0 || !waits {
            return Ok(Step::Answer(result));
        }
        let sync = self.begin_sync(kind, targets)?;
        self.await_sync(call, sync)
    }

    pub(super) fn begin_sync(&mut self, kind: SyncKind, mut targets: Vec<Target>) -> Result<RunningSync> {
        targets.retain(|target| self.mirror_of(target.device).is_some());
        let began = match self.mirror() {
            Some(mirror) if !targets.is_empty() => mirror.begin_sync()?,
            _ => 0,
        };
        self.counts.syncs += u64::from(!targets.is_empty() && kind != SyncKind::WriteBack);
        Ok(RunningSync { kind, targets, began })
    }

    /// Parks a call until its sync ends. That takes time also where nothing is recorded, so that recording changes no run.
    pub(super) fn await_sync(&mut self, call: &mut Call, sync: RunningSync) -> Result<Step> {
        if self.hides_housekeeping(call.tracee) {
            return self.resume_sync(call, sync);
        }
        let mut dice = self.dice(Topic::SlowSync, call.tracee);
        let mut end = self.stall(call).and_then(|wait| wait.deadline).unwrap_or(self.now());
        end += self.device_time(&mut dice);
        if !sync.targets.is_empty() {
            end += self.slowness(&[DiskCall::Sync], &mut dice);
        }
        (call.sync, call.has_hit_breakpoint) = (Some(sync), false);
        Ok(Step::Park(Wait { until: Until::Stalled, deadline: Some(end) }))
    }

    /// The attempt after [`Tracer::await_sync`].
    pub(super) fn resume_sync(&mut self, call: &mut Call, sync: RunningSync) -> Result<Step> {
        if !sync.targets.is_empty() && self.hits_breakpoint(call, &[DiskCall::Sync]) {
            call.sync = Some(sync);
            return Ok(Step::Park(Wait { until: Until::Stalled, deadline: Some(self.now()) }));
        }
        self.end_sync(sync, &mut self.dice(Topic::FailingDisk, call.tracee)).map(Step::Answer)
    }

    /// Returns the result of its call.
    pub(super) fn end_sync(&mut self, sync: RunningSync, dice: &mut Dice) -> Result<i64> {
        let kind = sync.kind;
        if matches!(kind, SyncKind::Plain | SyncKind::WriteBack) {
            for target in &sync.targets {
                let faults: &[_] = if target.inode.is_some() { &[Fault::Sync, Fault::Drop] } else { &[Fault::Sync] };
                self.inject(target.device, target.inode, faults, dice)?;
            }
        }
        if kind != SyncKind::WriteBack {
            self.save(self.host, sync);
        }
        Ok(if let SyncKind::OfWrite(count) = kind { count } else { 0 })
    }

    /// For the sync of a thread that dies. No signal separates a write from its sync: only a power loss does.
    pub(in crate::tracer) fn abandon_sync(&mut self, host: HostId, sync: RunningSync) {
        if matches!(sync.kind, SyncKind::OfWrite(_)) && !self.hosts[host].conditions.is_off {
            self.save(host, sync);
        }
    }

    fn save(&mut self, host: HostId, RunningSync { targets, began, .. }: RunningSync) {
        if let Some(mirror) = &mut self.hosts[host].mirror {
            for Target { inode, range, .. } in targets {
                mirror.end_sync(inode, range, began);
            }
        }
    }
}
