//! The state that all handles of a disk share: whether a process runs, which faults are set, and how each operation
//! begins.

use super::aimed::{AimedFault, Effect};
use super::contents::{Account, Contents};
use super::counters::Counters;
use super::decisions::{Decision, Decisions, Draws, KINDS, Kind, Topic};
use super::directory::{Directory, FileRef};
use super::images::SavedImage;
use super::journal::Survival;
use super::old_blocks::OldBlocks;
use super::options::{DeviceOptions, DiskOptions};
use super::tripwire::Tripwire;
use engine_base::disk::{ErrorKind, FileQuota};
use std::collections::BTreeMap;

pub(super) struct State {
    pub(super) options: DiskOptions,
    pub(super) device: DeviceOptions,
    /// What [`super::SimDisk::set_more_errors`] adds to the rates at which reads, writes and syncs fail.
    pub(super) more_errors: [u32; 3],
    pub(super) draws: Draws,
    pub(super) decisions: Decisions,
    /// By kind: how many operations have begun. This numbers their random choices.
    begun: [u64; KINDS],
    /// How many operations have begun while writes were unsynced.
    begun_in_flight: u64,
    /// Whether errors, stalls, wrong reads and random power losses can happen.
    pub(super) faults: bool,
    /// Whether a process runs.
    pub(super) running: bool,
    /// Whether the machine has power. Without it, nothing is unsynced.
    pub(super) powered: bool,
    /// The number of the process that runs, or ran last.
    pub(super) epoch: u64,
    /// How many more operations succeed before the power goes. `None` if no crash is set.
    pub(super) crash_after: Option<u32>,
    pub(super) tripwires: Vec<Tripwire>,
    pub(super) aimed: Option<AimedFault>,
    /// What an aimed fault does to the present operation.
    pub(super) effect: Option<Effect>,
    pub(super) stall_us: u64,
    /// The time that operations have taken and that the host has not asked for yet.
    pub(super) busy_us: u64,
    /// The time at which `busy_us` began.
    pub(super) since_us: u64,
    pub(super) names: Directory,
    /// The sum over all files that have a name.
    pub(super) account: Account,
    /// In sectors. `None` if there is no limit.
    pub(super) capacity: Option<u64>,
    /// Whether files remember their last writes, so that one can be misdirected.
    pub(super) remember_writes: bool,
    pub(super) old_blocks: OldBlocks,
    /// See [`super::SimDisk::set_evictions`].
    pub(super) evict_ppm: u32,
    pub(super) saved_image: Option<SavedImage>,
    /// By path: the id of the lock.
    pub(super) locks: BTreeMap<String, u64>,
    next_lock: u64,
    /// See [`super::SimDisk::limit_open_files`].
    pub(super) open_files: Option<(usize, FileQuota)>,
    pub(super) counters: Counters,
}

/// What operations change besides the data on the disk.
pub(super) struct SideEffects {
    begun: [u64; KINDS],
    begun_in_flight: u64,
    faults: bool,
    crash_after: Option<u32>,
    aimed: Option<AimedFault>,
    busy_us: u64,
    counters: Counters,
}

impl State {
    /// Turns off all faults until [`State::go_on`]. Returns the state that it restores.
    pub(super) fn set_apart(&mut self) -> SideEffects {
        let &mut Self { begun, begun_in_flight, faults, crash_after, busy_us, counters, .. } = self;
        (self.faults, self.crash_after) = (false, None);
        SideEffects { begun, begun_in_flight, faults, crash_after, aimed: self.aimed.take(), busy_us, counters }
    }

    /// Continues as if no operation had happened since [`State::set_apart`].
    pub(super) fn go_on(&mut self, before: &SideEffects) {
        let &SideEffects { begun, begun_in_flight, faults, crash_after, aimed, busy_us, counters } = before;
        self.aimed = aimed;
        (self.begun, self.begun_in_flight, self.faults) = (begun, begun_in_flight, faults);
        (self.crash_after, self.busy_us, self.counters) = (crash_after, busy_us, counters);
    }

    pub(super) fn new(options: DiskOptions, device: DeviceOptions, seed: u64) -> Self {
        assert!(matches!(device.sector, 512 | 4096), "a sector has 512 or 4096 bytes, not {}", device.sector);
        Self {
            options,
            device,
            more_errors: [0; 3],
            draws: Draws::new(seed),
            decisions: Decisions::default(),
            begun: [0; KINDS],
            begun_in_flight: 0,
            faults: true,
            running: true,
            powered: true,
            epoch: 0,
            crash_after: None,
            tripwires: Vec::new(),
            aimed: None,
            effect: None,
            stall_us: 0,
            busy_us: 0,
            since_us: 0,
            names: Directory::new(device.sector as usize),
            account: Account::default(),
            capacity: None,
            remember_writes: false,
            old_blocks: OldBlocks::default(),
            evict_ppm: 0,
            saved_image: None,
            locks: BTreeMap::new(),
            next_lock: 0,
            open_files: None,
            counters: Counters::default(),
        }
    }

    pub(super) fn now_us(&self) -> u64 {
        self.since_us.saturating_add(self.busy_us)
    }

    /// Lets the process wait until a time.
    pub(super) fn wait_until(&mut self, time_us: u64) {
        self.busy_us = self.busy_us.max(time_us.saturating_sub(self.since_us));
    }

    /// The size of a sector in bytes.
    pub(super) fn sector(&self) -> usize {
        self.device.sector as usize
    }

    /// Begins an operation, unless the process is dead or dies now. Returns the sequence number of the operation among
    /// those of its kind.
    pub(super) fn begin(&mut self, epoch: u64, kind: Kind) -> Result<u64, ErrorKind> {
        if !self.running || epoch != self.epoch {
            return Err(ErrorKind::PowerLoss);
        }
        match &mut self.crash_after {
            Some(0) => return self.crash_mid_step(),
            Some(left) => *left -= 1,
            None => {}
        }
        // Only unsynced changes can be lost with the power, so these operations have a rate of their own.
        if self.account.unsynced > 0 {
            self.begun_in_flight += 1;
            if self.decide(Decision::CrashedInFlight(self.begun_in_flight), self.device.crash_in_flight_ppm) {
                self.counters.crashes_in_flight += 1;
                return self.crash_mid_step();
            }
        }
        self.counters.operations += 1;
        let begun = &mut self.begun[kind as usize];
        *begun += 1;
        let ordinal = *begun;
        let base = match kind {
            Kind::Look => 0,
            Kind::Read => self.options.read_us,
            Kind::Write | Kind::Name => self.options.write_us,
            Kind::Sync => self.options.sync_us,
        };
        let more = self.draws.below(Topic::Time(kind), ordinal, base / 4 + 1);
        // The options come from outside, so absurd values must not overflow.
        let mut taken = base.saturating_add(more).saturating_add(self.stall_us);
        if self.decide(Decision::Stalled(kind, ordinal), self.options.stall_ppm) {
            self.counters.stalls += 1;
            taken = taken.saturating_add(self.options.stall_us);
        }
        self.busy_us = self.busy_us.saturating_add(taken);
        Ok(ordinal)
    }

    /// Decides whether a fault happens: because it is forced, or by chance.
    pub(super) fn decide(&mut self, decision: Decision, ppm: u32) -> bool {
        self.effect.is_some_and(|effect| effect.forces(decision))
            || (self.faults && self.decisions.decide(self.draws, decision, ppm))
    }

    pub(super) fn fail_read(&mut self, ordinal: u64) -> bool {
        self.decide(Decision::ReadFailed(ordinal), self.options.eio_read_ppm.saturating_add(self.more_errors[0]))
    }

    pub(super) fn fail_write(&mut self, ordinal: u64) -> bool {
        self.decide(Decision::WriteFailed(ordinal), self.options.eio_write_ppm.saturating_add(self.more_errors[1]))
    }

    pub(super) fn fail_sync(&mut self, ordinal: u64) -> bool {
        let ppm = self.options.eio_sync_ppm.saturating_add(self.more_errors[2]);
        let fails = self.decide(Decision::SyncFailed(ordinal), ppm);
        self.counters.eio_syncs += u64::from(fails);
        fails
    }

    /// Opens a file. Creates it if it does not exist and there is space.
    pub(super) fn open(&mut self, path: &str) -> Result<FileRef, ErrorKind> {
        let has_room = self.capacity.is_none_or(|capacity| self.account.sectors < capacity);
        let opened = self.names.open(path, has_room);
        match opened {
            // A new file takes one sector for itself. It is empty, so it has nothing unsynced.
            Ok((file, created)) => {
                self.account.sectors += u64::from(created);
                Ok(file)
            }
            Err(kind) => {
                self.counters.no_space += u64::from(kind == ErrorKind::NoSpace);
                Err(kind)
            }
        }
    }

    /// A file has lost its name. Its space is free at once, and it has nothing left that a power loss could destroy.
    pub(super) fn unname(&mut self, path: &str, file: &FileRef) {
        self.old_blocks.free(path, file);
        let contents = &mut *file.borrow_mut();
        let before = contents.account();
        contents.named = false;
        self.settle(before, contents.account());
    }

    /// Updates the sum after a file has changed.
    pub(super) fn settle(&mut self, before: Account, after: Account) {
        self.account.sectors = self.account.sectors - before.sectors + after.sectors;
        self.account.unsynced = self.account.unsynced - before.unsynced + after.unsynced;
    }

    /// The length in bytes to which a file can grow.
    pub(super) fn room(&self, contents: &Contents) -> u64 {
        match self.capacity {
            // The last sector of the file may have room left, which costs nothing.
            Some(capacity) if contents.named => {
                let free = capacity.saturating_sub(self.account.sectors);
                (contents.cached_sectors() as u64).saturating_add(free).saturating_mul(self.sector() as u64)
            }
            _ => u64::MAX,
        }
    }

    pub(super) fn lock(&mut self, path: &str) -> Result<u64, ErrorKind> {
        if self.locks.contains_key(path) {
            return Err(ErrorKind::Locked);
        }
        let id = self.next_lock;
        self.next_lock += 1;
        self.locks.insert(path.to_owned(), id);
        Ok(id)
    }

    /// Ends the process. Its locks end with it.
    pub(super) fn stop(&mut self) {
        self.running = false;
        self.locks.clear();
        self.aimed = None;
        self.crash_after = None;
    }

    pub(super) fn power_loss(&mut self) {
        if !self.powered {
            return;
        }
        self.stop();
        self.powered = false;
        self.counters.power_losses += 1;
        let ordinal = self.counters.power_losses;
        let DiskOptions { keep_unsynced_ppm, tear, keep_directory_ppm, .. } = self.options;
        // Names first: they decide which files are left.
        self.counters.lost_entries += self.names.power_loss(self.draws, ordinal, keep_directory_ppm);
        self.old_blocks.forget_restored(&self.names);
        for (path, file) in self.names.files() {
            // Each file has its own choices, so changes to other files leave them unchanged.
            let draws = self.draws.of(Topic::FileLoss, ordinal, path);
            let contents = &mut *file.borrow_mut();
            let growth = self.old_blocks.choose(draws, path).map(|old| (contents.growth(), old));
            let loss = contents.power_loss(Survival { draws, keep_ppm: keep_unsynced_ppm, tear });
            if let Some((growth, old)) = growth {
                self.counters.old_blocks += contents.show_old_blocks(&growth, &old);
            }
            self.counters.lost_pieces += loss.pieces;
            self.counters.torn_writes += loss.torn;
        }
        self.recount();
    }

    /// Computes the sum anew, after all names have changed at once.
    pub(super) fn recount(&mut self) {
        self.account = Account::default();
        for (_, file) in self.names.files() {
            let mut contents = file.borrow_mut();
            contents.named = true;
            let Account { sectors, unsynced } = contents.account();
            self.account.sectors += sectors;
            self.account.unsynced += unsynced;
        }
    }

    /// The power goes before the operation that is about to begin.
    pub(super) fn crash_mid_step(&mut self) -> Result<u64, ErrorKind> {
        self.counters.crashes_mid_step += 1;
        self.power_loss();
        Err(ErrorKind::PowerLoss)
    }
}
