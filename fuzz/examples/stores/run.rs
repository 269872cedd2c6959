//! One store through several lives of its process, under one kind of fault, beside a map.

use std::collections::BTreeMap;
use std::ops::Bound;

use clap::ValueEnum;
use engine::storage::{Batch, Error, Storage};
use rand_core::Rng;
use scenarios::streams::stream;
use sim::hardware::disk::{DeviceOptions, DiskOptions, SimDisk};

const LIVES: u64 = 5;
const BATCHES: usize = 12;
const KEYS: u64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Fault {
    /// Power losses with torn and lost writes, also during recovery. All other kinds come on top of these
    PowerLoss,
    /// Reads, writes and syncs fail
    Errors,
    /// A failed sync drops pages
    DroppedPages,
    FullDisk,
    /// Single reads return a flipped bit or another place
    WrongReads,
    Rot,
    LostSector,
    MisdirectedWrite,
}

impl Fault {
    /// Whether durable data is destroyed, so that a store without a replica can only report it.
    pub fn destroys(self) -> bool {
        matches!(self, Self::Rot | Self::LostSector | Self::MisdirectedWrite)
    }

    fn disk(self, seed: u64) -> SimDisk {
        let mut options = DiskOptions::default();
        let mut device = DeviceOptions { crash_in_flight_ppm: 1_000, ..DeviceOptions::default() };
        match self {
            Self::Errors => {
                (options.eio_read_ppm, options.eio_write_ppm, options.eio_sync_ppm) = (2_000, 2_000, 20_000);
            }
            Self::DroppedPages => (options.eio_sync_ppm, device.sync_failure_drops_ppm) = (50_000, 1_000_000),
            Self::WrongReads => (device.rot_read_ppm, device.misdirect_read_ppm) = (500, 500),
            _ => {}
        }
        let disk = SimDisk::on_device(options, device, stream(seed, "disk", 0));
        disk.remember_writes(self == Self::MisdirectedWrite);
        disk
    }

    /// Damages one of the files, if this kind of fault does that.
    fn damage(self, disk: &SimDisk, random: &mut impl Rng) {
        let files = disk.files();
        let (path, _) = &files[random.next_u32() as usize % files.len()];
        match self {
            Self::Rot => disk.rot(path),
            Self::LostSector => disk.lose_sector(path),
            Self::MisdirectedWrite => disk.misdirect_last_write(path),
            _ => None,
        };
    }
}

/// How a run has ended, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    Survived,
    /// The store reports an error even after the faults have ended.
    Refused,
    /// The store has lost batches of the last flush, and says nothing.
    LostLastFlush,
    /// The store has lost more than that, and says nothing.
    RolledBack,
    /// The store returns a state that never existed.
    WrongData,
    Panicked,
}

/// Why a life ends early.
enum Stop {
    Failed(Error),
    Judged(Outcome),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// Each value repeats one byte: this one, so many times.
type State = BTreeMap<u16, (u8, usize)>;

struct Model {
    /// The state after each batch.
    states: Vec<State>,
    /// The last one that is certainly durable, and the one of the flush before.
    flushed: usize,
    flushed_before: usize,
}

impl Model {
    /// Compares all pairs with the states from `first` on, and goes on from the one that matches.
    fn compare(&mut self, store: &impl Storage, first: usize) -> Result<(), Stop> {
        let pairs = store.scan((Bound::Unbounded, Bound::Unbounded)).collect::<Result<Vec<_>, _>>()?;
        let matches = |state: &State| {
            state.len() == pairs.len()
                && state
                    .iter()
                    .zip(&pairs)
                    .all(|((key, &(byte, len)), pair)| pair.0 == key.to_be_bytes() && pair.1 == vec![byte; len])
        };
        let found = self.states.iter().rposition(matches).ok_or(Stop::Judged(Outcome::WrongData))?;
        self.states.truncate(found + 1);
        let loss = if found < self.flushed_before { Outcome::RolledBack } else { Outcome::LostLastFlush };
        if found < first { Err(Stop::Judged(loss)) } else { Ok(()) }
    }

    fn note_flush(&mut self) {
        let last = self.states.len() - 1;
        // A store need not write anything for batches that change nothing.
        if self.states[last] != self.states[self.flushed] {
            (self.flushed_before, self.flushed) = (self.flushed, last);
        }
    }

    fn batch(&mut self, random: &mut impl Rng) -> Batch {
        let (mut batch, mut state) = (Batch::default(), self.states[self.states.len() - 1].clone());
        for _ in 0..1 << (random.next_u32() % 7) {
            let (key, kind) = ((random.next_u64() % KEYS) as u16, random.next_u32() % 40);
            let (byte, len) =
                (random.next_u32() as u8, random.next_u32() as usize % if kind == 0 { 9_000 } else { 400 });
            if kind < 30 {
                state.insert(key, (byte, len));
                batch.set(key.to_be_bytes().to_vec(), vec![byte; len]);
            } else {
                state.remove(&key);
                batch.delete(key.to_be_bytes().to_vec());
            }
        }
        self.states.push(state);
        batch
    }

    fn live(&mut self, store: &mut impl Storage, random: &mut impl Rng) -> Result<(), Stop> {
        self.compare(store, self.flushed)?;
        self.note_flush();
        for _ in 0..BATCHES {
            store.apply(self.batch(random))?;
            if random.next_u32().is_multiple_of(3) {
                store.flush()?;
                self.note_flush();
            }
        }
        self.compare(store, self.states.len() - 1)
    }
}

/// Returns the outcome with a description. The first life and the last one have no faults.
pub fn run<S: Storage>(seed: u64, fault: Fault, open: impl Fn(&SimDisk) -> Result<S, Error>) -> (Outcome, String) {
    let (disk, mut faults) = (fault.disk(seed), stream(seed, "faults", 0));
    let mut model = Model { states: vec![State::new()], flushed: 0, flushed_before: 0 };
    for life in 0..=LIVES {
        let has_faults = (1..LIVES).contains(&life);
        disk.set_faults_enabled(has_faults);
        let free = faults.next_u64() % (1 << 19);
        disk.set_capacity((has_faults && fault == Fault::FullDisk).then(|| disk.used() + free));
        let result = open(&disk).map_err(Stop::from).and_then(|mut store| {
            let result = model.live(&mut store, &mut stream(seed, "batches", life));
            // Before the store is dropped, so that it cannot shut down.
            disk.process_crash();
            result
        });
        match result {
            Err(Stop::Judged(outcome)) => return (outcome, format!("in life {life}")),
            Err(Stop::Failed(error)) if !has_faults => return (Outcome::Refused, error.to_string()),
            Ok(()) | Err(Stop::Failed(_)) => {}
        }
        if life == LIVES / 2 {
            fault.damage(&disk, &mut faults);
        }
        if !faults.next_u32().is_multiple_of(3) {
            disk.power_loss();
        }
        disk.restart();
    }
    (Outcome::Survived, String::new())
}
