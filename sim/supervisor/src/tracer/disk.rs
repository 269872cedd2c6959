//! Makes the calls on a data directory slow, or lets them fail.

use std::time::Duration;

use nix::errno::Errno;
use nix::sys::stat::FileStat;
use sim_hardware::draw::chance;

use super::host::up_to;
use super::mirror::Mirror;
use super::schedule::{Until, Wait};
use super::{Call, Halt, Notice, Result, Topic, Tracer};
use crate::recording::{Fault, Inode};
use crate::run::DiskCall;

impl Tracer {
    pub(super) fn mirror(&mut self) -> Option<&mut Mirror> {
        self.hosts[self.host].mirror.as_mut()
    }

    pub(super) fn mirror_of(&mut self, device: u64) -> Option<&mut Mirror> {
        self.mirror().filter(|mirror| mirror.device == device)
    }

    /// Parks a call *before* it takes effect, so that other threads and faults can overtake it.
    pub(super) fn await_disk(&mut self, call: &mut Call, device: u64, kinds: &[DiskCall]) -> Result<()> {
        if self.mirror_of(device).is_none() {
            return Ok(());
        }
        let (conditions, mut delay) = (&self.hosts[self.host].conditions, Duration::ZERO);
        if !call.has_waited {
            let mut dice = self.dice(Topic::SlowDisk, call.tracee);
            let slow = conditions.slow_calls.iter().filter(|(kind, _)| kinds.contains(kind));
            delay = slow.map(|(_, delay)| delay.draw(&mut dice)).sum();
            self.counts.slow_disk_calls += u64::from(!delay.is_zero());
            if kinds.contains(&DiskCall::Sync) {
                self.counts.syncs += 1;
                delay += up_to(self.sync_time, &mut dice);
            }
        }
        if delay.is_zero() {
            let breakpoint = conditions.breakpoints.iter().find(|kind| kinds.contains(kind));
            let Some(&kind) = breakpoint.filter(|_| !call.has_hit_breakpoint) else { return Ok(()) };
            call.has_hit_breakpoint = true;
            self.notices.push_back(Notice::Breakpoint { host: self.host, kind });
        }
        call.detail.clear();
        Err(Halt::Park(Wait { until: Until::Stalled, deadline: Some(self.now() + delay) }))
    }

    pub(super) fn inject_write(&mut self, call: &Call, file: &FileStat, takes_space: bool) -> Result<()> {
        self.inject(call, if takes_space { &[Fault::Write, Fault::Full] } else { &[Fault::Write] }, file.st_ino)
    }

    /// Fails if one of these faults hits a file of the data directory.
    pub(super) fn inject(&mut self, call: &Call, faults: &[Fault], inode: Inode) -> Result<()> {
        let (mut dice, host) = (self.dice(Topic::FailingDisk, call.tracee), &mut self.hosts[self.host]);
        let mirror = host.mirror.as_mut().expect("the file is in the data directory");
        let mut possible = host.conditions.failing_calls.iter().filter(|(fault, _)| faults.contains(fault));
        let drawn = possible.find(|(_, ppm)| chance(&mut dice, *ppm)).map(|(fault, _)| *fault);
        let Some(fault) = drawn.or_else(|| mirror.take_injection(faults)) else { return Ok(()) };
        self.notices.push_back(Notice::DiskFailed { host: self.host, call: mirror.fail(fault, inode)? });
        self.counts.failed_disk_calls += 1;
        Err(if fault == Fault::Full { Errno::ENOSPC } else { Errno::EIO }.into())
    }
}
