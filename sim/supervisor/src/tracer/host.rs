//! A simulated machine: its address, clock and disk, and what is wrong with it at the moment.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use sim_hardware::draw::{Dice, MILLION, below, chance};

use super::calls::BEGINNING;
use super::mirror::Mirror;
use super::storage::StorageWatch;
use super::{Congestion, Result, Tracer, unsupported};
use crate::recording::{Fault, Model};
use crate::run::DiskCall;
use crate::stack::ChangeId;

/// The position of a host among those of the run.
pub type HostId = usize;

pub struct Host {
    pub(super) address: Ipv4Addr,
    pub(super) clock: Clock,
    pub(super) mirror: Option<Mirror>,
    pub(super) conditions: Conditions,
    pub(super) storage: StorageWatch,
}

/// The sum of the faults that are under way. The default is a healthy host.
#[derive(Default)]
pub struct Conditions {
    pub is_off: bool,
    pub is_paused: bool,
    /// The hosts that nothing from this one reaches.
    pub cut_from: BTreeSet<HostId>,
    pub extra_latency: Duration,
    pub split_ppm: u32,
    pub congestions: Vec<Congestion>,
    pub slow_calls: Vec<(DiskCall, Delay)>,
    pub failing_calls: Vec<(Fault, u32)>,
    /// The tracer stops with a notice before such a call takes effect.
    pub breakpoints: Vec<DiskCall>,
    pub jump_millis: i64,
    pub drift_ppm: i32,
    /// The number decides which threads starve.
    pub starvation: Vec<(u64, Delay)>,
}

#[derive(Clone, Copy)]
pub struct Delay {
    pub ppm: u32,
    pub longest: Duration,
}

impl Delay {
    pub(super) fn draw(self, dice: &mut Dice) -> Duration {
        if chance(dice, self.ppm) { up_to(self.longest, dice) } else { Duration::ZERO }
    }
}

pub(super) fn up_to(longest: Duration, dice: &mut Dice) -> Duration {
    Duration::from_nanos(below(dice, longest.as_nanos() as u64))
}

/// A clock runs at least at half speed, on which the vDSO relies.
pub const MAX_DRIFT_PPM: i32 = 500_000;

/// Converts between the *true* time of the run and the *steady* time of a host, which drifts but never jumps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Clock {
    /// The true time of the last change of speed, and the steady time then.
    anchor: (Duration, Duration),
    drift_ppm: i32,
    /// The wall clock shows this plus the steady time, unless it has jumped.
    synced_epoch: Duration,
    /// The right date is this plus the true time.
    true_epoch: Duration,
    jump_millis: i64,
}

impl Clock {
    fn speed_ppm(&self) -> u128 {
        MILLION.saturating_add_signed(self.drift_ppm).into()
    }

    pub fn steady(&self, time: Duration) -> Duration {
        let passed = time.saturating_sub(self.anchor.0);
        if self.drift_ppm == 0 {
            return self.anchor.1 + passed;
        }
        self.anchor.1 + Duration::from_nanos_u128(passed.as_nanos() * self.speed_ppm() / u128::from(MILLION))
    }

    /// The first true time at which the clock shows `steady`.
    pub fn when(&self, steady: Duration) -> Duration {
        let left = steady.saturating_sub(self.anchor.1).as_nanos();
        self.anchor.0 + Duration::from_nanos_u128((left * u128::from(MILLION)).div_ceil(self.speed_ppm()))
    }

    /// The wall clock shows this plus the steady time.
    pub fn epoch(&self) -> Duration {
        let jump = Duration::from_millis(self.jump_millis.unsigned_abs());
        if self.jump_millis < 0 { self.synced_epoch.saturating_sub(jump) } else { self.synced_epoch + jump }
    }

    fn set_drift(&mut self, time: Duration, ppm: i32) {
        if ppm != self.drift_ppm {
            self.anchor = (time, self.steady(time));
            self.drift_ppm = ppm;
        }
        if ppm == 0 {
            self.synced_epoch = (self.true_epoch + time).saturating_sub(self.steady(time));
        }
    }
}

impl Host {
    /// Its date is `age` after the beginning of all runs.
    pub fn new(address: Ipv4Addr, age: Duration, mirror: Option<Mirror>) -> Self {
        let epoch = BEGINNING + age;
        let clock =
            Clock { anchor: Default::default(), drift_ppm: 0, synced_epoch: epoch, true_epoch: epoch, jump_millis: 0 };
        Self { address, clock, mirror, conditions: Conditions::default(), storage: StorageWatch::default() }
    }
}

impl Tracer {
    pub fn set_conditions(&mut self, id: HostId, conditions: Conditions) {
        let host = &mut self.hosts[id];
        if conditions.is_paused != host.conditions.is_paused {
            for thread in self.threads.values_mut().filter(|thread| thread.host == id) {
                thread.held_until = conditions.is_paused.then_some(Duration::MAX);
            }
        }
        let before = host.clock;
        host.clock.set_drift(self.time, conditions.drift_ppm.clamp(-MAX_DRIFT_PPM, MAX_DRIFT_PPM));
        host.clock.jump_millis = conditions.jump_millis;
        host.conditions = conditions;
        if host.clock != before {
            self.timers.follow_wall_clock(id, before.epoch(), host.clock.epoch());
            // Each parked thread then attempts its call again, and so computes its deadline anew.
            self.announce_signal(|thread| thread.host == id);
        }
    }

    /// Replaces the files of a host with what a power loss leaves of them. Returns what it has taken, in words.
    pub fn lose_unsynced(&mut self, id: HostId, model: Model, dice: &mut Dice) -> Result<Vec<(ChangeId, String)>> {
        assert!(self.threads.values().all(|thread| thread.host != id), "nothing runs on a host without power");
        self.hosts[id].storage.lose_power();
        self.check_mirror(id)?;
        let lost = self.hosts[id].mirror.as_mut().expect("a node has a disk").lose_power(model, dice)?;
        Ok(lost.into_iter().map(|(serial, text)| (ChangeId { host: id, serial }, text)).collect())
    }

    pub(super) fn check_mirror(&mut self, id: HostId) -> Result<()> {
        match self.hosts[id].mirror.as_mut().map(Mirror::first_unseen_change).transpose()?.flatten() {
            Some(path) => unsupported(format!("the way in which the program has changed {}", path.display())),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise a thread would wake before its deadline, and be parked again for ever.
    #[test]
    fn a_drifting_clock_has_reached_a_deadline_when_it_says() {
        for ppm in [-MAX_DRIFT_PPM, -333_333, 0, 7, MAX_DRIFT_PPM] {
            let mut clock = Host::new(Ipv4Addr::LOCALHOST, Duration::ZERO, None).clock;
            clock.set_drift(Duration::from_nanos(10), ppm);
            for deadline in (11..500).map(Duration::from_nanos) {
                let time = clock.when(deadline);
                assert!(clock.steady(time) >= deadline);
                assert!(clock.steady(time.saturating_sub(Duration::from_nanos(1))) < deadline);
            }
        }
    }
}
