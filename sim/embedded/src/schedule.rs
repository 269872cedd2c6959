//! What happens when a thread stops at a latch: how long it pauses, and whether an aimed fault strikes.
//!
//! The faults of a life come after some disk operations, so most of them hit a sync or a compaction. A fault that counts latches
//! also hits between two steps of a spill, a large commit or an index build.

use std::cell::{Cell, RefCell};

use engine::disk::{AnyDisk, LimitedDisk};
use serde::{Deserialize, Serialize};
use sim_core::machine::Machine;

use sim_hardware::disk::SimDisk;
use sim_hardware::draw::{Dice, below};

/// A thread stops for up to this long at a latch.
const SHORT_PAUSE_NS: u64 = 2_000;
/// Once in [`PAUSES`] times, it stops for up to this long, like a thread that loses its core.
const LONG_PAUSE_NS: u64 = 1_000_000;
const PAUSES: u64 = 32;
/// Other threads can run a transaction or two in this time.
const DELAY_NS: u64 = 30_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AimedFault {
    Kill,
    /// It lasts until an operation ends.
    FullDisk,
}

#[derive(Clone, Copy, Default)]
enum Aim {
    #[default]
    None,
    /// The count of latches begins with the next COMMIT.
    AtCommit(AimedFault, u16),
    After(AimedFault, u16),
    DiskIsFull,
}

#[derive(Default)]
pub(super) struct Schedule {
    disk: RefCell<Option<SimDisk>>,
    /// The files of this life, if they have a limit.
    pub limited: RefCell<Option<LimitedDisk<AnyDisk>>>,
    /// The limit that a fault has set.
    pub limit: Cell<Option<u64>>,
    aim: Cell<Aim>,
    is_delayed: Cell<bool>,
    /// How many threads are building an index or validating a constraint online.
    pub online_builds: Cell<u8>,
    /// Whether an aimed fault has filled the disk in this life.
    pub was_full: Cell<bool>,
}

impl Schedule {
    pub fn begin_life(&self, disk: &SimDisk) {
        self.disk.replace(Some(disk.clone()));
        self.limited.take();
        self.limit.take();
        self.aim.take();
        self.was_full.take();
    }

    pub fn disk(&self) -> SimDisk {
        self.disk.borrow().clone().expect("a life has begun")
    }

    pub fn aim(&self, fault: AimedFault, latches: u16, at_commit: bool) {
        if let Aim::None = self.aim.get() {
            self.aim.set(if at_commit { Aim::AtCommit(fault, latches) } else { Aim::After(fault, latches) });
        }
    }

    pub fn begin_commit(&self) {
        if let Aim::AtCommit(fault, latches) = self.aim.get() {
            self.aim.set(Aim::After(fault, latches));
        }
    }

    /// Holds the present thread at its next latch.
    pub fn delay(&self) {
        self.is_delayed.set(true);
    }

    pub fn end_operation(&self) {
        if let Aim::DiskIsFull = self.aim.get() {
            self.limit_space(false);
            self.aim.take();
        }
    }

    /// Leaves no space for the files to grow, or all that there is.
    fn limit_space(&self, is_full: bool) {
        if let Some(limited) = &*self.limited.borrow() {
            self.limit.set(is_full.then(|| limited.used()));
            limited.set_limit(self.limit.get().unwrap_or(u64::MAX));
        } else {
            self.disk().set_capacity(is_full.then(|| self.disk().used()));
        }
    }

    pub fn pause_ns(&self, machine: &Machine, dice: &mut Dice) -> u64 {
        match self.aim.get() {
            Aim::After(fault, 0) => self.aim.set(self.strike(machine, fault)),
            Aim::After(fault, latches) => self.aim.set(Aim::After(fault, latches - 1)),
            _ => {}
        }
        machine.renew_after_branch(dice);
        let longest = if below(dice, PAUSES) == 0 { LONG_PAUSE_NS } else { SHORT_PAUSE_NS };
        machine.take_busy_ns() + 1 + below(dice, if self.is_delayed.take() { DELAY_NS } else { longest })
    }

    fn strike(&self, machine: &Machine, fault: AimedFault) -> Aim {
        let disk = self.disk();
        match fault {
            AimedFault::Kill if disk.is_running() => {
                disk.process_crash();
                machine.count_fault("process crash");
                machine.record_fault("process crash", "the process is killed".into());
                Aim::None
            }
            AimedFault::FullDisk if !machine.is_short_of_space() => {
                self.limit_space(true);
                self.was_full.set(true);
                machine.count_fault("disk full");
                machine.record_fault("disk full", "the disk is full for a moment".into());
                Aim::DiskIsFull
            }
            _ => Aim::None,
        }
    }
}
