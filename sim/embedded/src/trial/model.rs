//! The model of a versioned store: the values of ten keys at each position.

use std::fmt::Debug;
use std::ops::{Bound, ControlFlow, Range};

use anyhow::{Result, ensure};
use engine::mvcc::{Error, Lent, ROWS, Read, Time, Transaction, Version, space};
use engine::storage::{KeyRange, Packed, Pair};

use super::Store;
use sim_hardware::draw::{Dice, below};

/// Keys are known by their rank.
pub const KEYS: usize = 10;
pub const SCHEMA: usize = 0;
pub const TABLES: [Range<usize>; 2] = [1..5, 5..9];
/// The removal of this key retires the second table.
pub const RETIREMENT: usize = 9;

pub type State = [Option<u32>; KEYS];

pub fn prefix(table: usize) -> Vec<u8> {
    vec![ROWS, 0x19, 1 + table as u8]
}

pub fn key(rank: usize) -> Vec<u8> {
    // A key that continues another one, or has a zero, tests how the store escapes keys.
    const ENDINGS: [&[u8]; 4] = [&[0x18], &[0x18, 0], &[0x18, 0, 0xff], &[0x18, 7]];
    match rank {
        SCHEMA => vec![space::OBJECT, b't'],
        RETIREMENT => space::retired(&prefix(1)),
        _ => [&prefix((rank - 1) / 4), ENDINGS[(rank - 1) % 4]].concat(),
    }
}

/// Some values are empty, like those of tombstones.
pub fn value(number: u32) -> Vec<u8> {
    if number.is_multiple_of(8) { Vec::new() } else { number.to_be_bytes().to_vec() }
}

/// Draws some ranks in a row. Half of the time it is a single one.
pub fn draw_ranks(dice: &mut Dice) -> Range<usize> {
    let first = below(dice, RETIREMENT as u64) as usize;
    first..first + 1 + (below(dice, 2) * below(dice, (RETIREMENT - first) as u64)) as usize
}

pub fn range(dice: &mut Dice, ranks: &Range<usize>) -> KeyRange {
    let start = match ranks.start.checked_sub(1) {
        Some(before) if below(dice, 2) == 0 => Bound::Excluded(key(before)),
        _ => Bound::Included(key(ranks.start)),
    };
    (start, if below(dice, 2) == 0 { Bound::Excluded(key(ranks.end)) } else { Bound::Included(key(ranks.end - 1)) })
}

pub fn compare<T: PartialEq + Debug>(what: &str, found: &T, expected: &T) -> Result<()> {
    ensure!(found == expected, "{what}: {found:?}, where the model has {expected:?}");
    Ok(())
}

/// Reads keys by single lookups, all at once, by a cursor, as bare values, or by a scan from both ends.
pub fn check_read(
    dice: &mut Dice,
    view: &dyn Transaction,
    ranks: Range<usize>,
    read: Read,
    state: &State,
) -> Result<()> {
    let mut ends: [Vec<Pair>; 2] = Default::default();
    let mut end = below(dice, 2) as usize;
    match below(dice, 6) {
        0 => {
            for key in ranks.clone().map(key) {
                ends[0].extend(view.get(&key, read)?.map(|value| (key, value)));
            }
        }
        1 => {
            let mut keys = Packed::with_capacity(ranks.len());
            for rank in ranks.clone() {
                keys.push_with(|bytes| bytes.extend(key(rank)));
            }
            view.read_all(&keys, read, &mut |index, (_, value)| {
                ends[0].push((key(ranks.start + index), value.to_vec()));
            })?;
        }
        2 => {
            let mut cursor = view.cursor(range(dice, &ranks), end == 1, read)?;
            let mut found = Vec::new();
            let mut take = |(_, value): Lent<'_>| {
                found.push(value.to_vec());
                if below(dice, 3) == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            };
            while cursor.each(false, &mut take)?.is_break() {}
            if end == 1 {
                found.reverse();
            }
            return compare("a read of values", &found, &state[ranks].iter().flatten().copied().map(value).collect());
        }
        3 => {
            let mut cursor = view.cursor(range(dice, &ranks), end == 1, read)?;
            while let Some((key, value)) = cursor.next(true)? {
                ends[end].push((key.to_vec(), value.to_vec()));
            }
        }
        _ => {
            let mut scan = view.scan(range(dice, &ranks), read)?;
            while let Some(pair) = if end == 0 { scan.next() } else { scan.next_back() } {
                ends[end].push(pair?);
                end ^= usize::from(below(dice, 4) == 0);
            }
        }
    }
    let [mut found, back] = ends;
    found.extend(back.into_iter().rev());
    compare("a read", &found, &ranks.filter_map(|rank| Some((key(rank), value(state[rank]?)))).collect())
}

/// What a transaction sees, and which of that it has written itself.
#[derive(Clone, Copy, Default)]
pub struct Writes {
    pub state: State,
    pub is_own: [bool; KEYS],
}

impl Writes {
    /// The time of their commit. Some commits have none, and the clock can stand still or go back.
    pub fn time(&self, position: Version) -> Option<Time> {
        self.state.iter().flatten().next().map(|number| position / 2 + Time::from(number % 5))
    }

    pub fn over(&self, committed: &State) -> State {
        std::array::from_fn(|rank| if self.is_own[rank] { self.state[rank] } else { committed[rank] })
    }
}

/// What the commit of a transaction depends on.
#[derive(Clone, Copy, Default)]
pub struct Footprint {
    pub snapshot: Version,
    pub writes: Writes,
    /// The keys that were read under validation.
    pub was_read: [bool; KEYS],
    /// Those among them whose value came from the snapshot.
    pub was_seen: [bool; KEYS],
}

impl Footprint {
    pub fn note_read(&mut self, rank: usize, is_own: bool) {
        self.was_read[rank] = true;
        self.was_seen[rank] |= !is_own;
    }
}

pub struct History {
    states: Vec<State>,
    times: Vec<Time>,
    pub last_writes: [Version; KEYS],
}

impl History {
    pub fn new() -> Self {
        Self { states: vec![State::default()], times: vec![0], last_writes: [0; KEYS] }
    }

    pub fn next_position(&self) -> Version {
        self.states.len() as Version
    }

    pub fn has_retired(&self) -> bool {
        self.last_writes[RETIREMENT] > 0
    }

    /// The keys that are not retired at a position.
    pub fn readable(&self, position: Version) -> Range<usize> {
        if (1..=position).contains(&self.last_writes[RETIREMENT]) { 0..TABLES[1].start } else { 0..RETIREMENT }
    }

    /// Compares the present time, and the position of an earlier one.
    pub fn check_times(&self, dice: &mut Dice, store: &Store) -> Result<()> {
        let watermark = store.watermark();
        let [oldest, now] = [watermark, store.applied()].map(|position| self.times[position as usize]);
        compare("the time", &store.time(), &now)?;
        let Some(time) = (oldest + below(dice, now - oldest + 1)).checked_sub(1) else { return Ok(()) };
        let position = self.times.partition_point(|&other| other <= time) as Version - 1;
        let expected = if position < watermark { Err(Error::TimeTooOld { watermark }) } else { Ok(position) };
        compare("the position of a time", &store.position_at(time), &expected)
    }

    pub fn at(&self, position: Version) -> &State {
        &self.states[position as usize]
    }

    pub fn commit(&mut self, writes: &Writes) {
        let position = self.next_position();
        self.times.push(self.times[position as usize - 1].max(writes.time(position).unwrap_or(0)));
        self.states.push(writes.over(self.at(position - 1)));
        for rank in (0..KEYS).filter(|&rank| writes.is_own[rank]) {
            self.last_writes[rank] = position;
        }
    }

    /// The first committer wins, and nothing else is a conflict.
    pub fn check_verdict(&self, footprint: &Footprint, watermark: Version, is_valid: bool) -> Result<()> {
        let Footprint { snapshot, writes, was_read, was_seen } = footprint;
        let reads = if is_valid { was_seen } else { was_read };
        let conflicts = |rank: usize| (writes.is_own[rank] || reads[rank]) && self.last_writes[rank] > *snapshot;
        compare("a transaction is valid", &is_valid, &(*snapshot >= watermark && !(0..KEYS).any(conflicts)))
    }
}
