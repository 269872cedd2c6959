//! Makes the calls on a data directory slow, or lets them fail.

use std::time::Duration;

use nix::errno::Errno;
use sim_hardware::draw::{Dice, chance};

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
        let dice = &mut self.dice(Topic::SlowDisk, call.tracee);
        let delay = if call.has_waited { Duration::ZERO } else { self.slowness(kinds, dice) };
        if delay.is_zero() && !self.hits_breakpoint(call, kinds) {
            return Ok(());
        }
        call.detail.clear();
        Err(Halt::Park(Wait { until: Until::Stalled, deadline: Some(self.now() + delay) }))
    }

    /// How long a healthy device takes for a sync, or for an asynchronous request.
    pub(super) fn device_time(&self, dice: &mut Dice) -> Duration {
        up_to(self.sync_time, dice)
    }

    /// The time that faults add to a call of these kinds.
    pub(super) fn slowness(&mut self, kinds: &[DiskCall], dice: &mut Dice) -> Duration {
        let slow = self.hosts[self.host].conditions.slow_calls.iter().filter(|(kind, _)| kinds.contains(kind));
        let delay: Duration = slow.map(|(_, delay)| delay.draw(dice)).sum();
        self.counts.slow_disk_calls += u64::from(!delay.is_zero());
        delay
    }

    /// Gives notice if the owner waits for such a call, which must then be parked.
    pub(super) fn hits_breakpoint(&mut self, call: &mut Call, kinds: &[DiskCall]) -> bool {
        let breakpoint = self.hosts[self.host].conditions.breakpoints.iter().find(|kind| kinds.contains(kind));
        let Some(&kind) = breakpoint.filter(|_| !call.has_hit_breakpoint) else { return false };
        call.has_hit_breakpoint = true;
        self.notices.push_back(Notice::Breakpoint { host: self.host, kind });
        true
    }

    /// Fails if one of these faults hits a file. Without an inode, the call concerns all files.
    pub(super) fn inject(
        &mut self,
        device: u64,
        inode: Option<Inode>,
        faults: &[Fault],
        dice: &mut Dice,
    ) -> Result<()> {
        match self.draw_fault(device, faults, dice) {
            Some(fault) => Err(self.fail(fault, inode, 0)?.into()),
            None => Ok(()),
        }
    }

    /// Faults hit only the data directory.
    pub(super) fn draw_fault(&mut self, device: u64, faults: &[Fault], dice: &mut Dice) -> Option<Fault> {
        self.mirror_of(device)?.take_injection(faults).or_else(|| {
            let mut failing = self.hosts[self.host].conditions.failing_calls.iter();
            failing.find(|(fault, ppm)| faults.contains(fault) && chance(dice, *ppm)).map(|(fault, _)| *fault)
        })
    }

    /// Records a drawn fault, and returns its error.
    pub(super) fn fail(&mut self, fault: Fault, inode: Option<Inode>, moved: u64) -> Result<Errno> {
        let call = self.mirror().expect("only a data directory has faults").fail(fault, inode, moved)?;
        self.notices.push_back(Notice::DiskFailed { host: self.host, call });
        self.counts.failed_disk_calls += 1;
        Ok(if fault == Fault::Full { Errno::ENOSPC } else { Errno::EIO })
    }
}
