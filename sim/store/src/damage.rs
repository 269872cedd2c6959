//! Draws damage to durable data, in series.
//!
//! A start costs far less than the work that has written the files. So each image of the disk is damaged several times, and
//! restored in between. The kind of damage follows from how the life has ended: a closed store must notice each loss, and after
//! a crash, the hard part is to tell damage to the log from a torn write.

use sim_core::machine::{Damage, Fault, scaled};

use sim_hardware::draw::{Draw, below, chance};
use sim_harness::swarm::choose;

/// A restored disk has forgotten its writes, so these can only begin a series.
const OF_WRITES: [Damage; 3] = [Damage::LostWrite, Damage::LostWrite, Damage::MisdirectedWrite];
const AT_ANY_TIME: [Damage; 4] = [Damage::FlippedBit, Damage::RottenEdges, Damage::Rot, Damage::LostSector];
const AFTER_CLOSE: [Damage; 3] = [Damage::Truncation, Damage::Truncation, Damage::MissingFile];
/// The model excuses least after these.
const AFTER_CRASH: [Damage; 2] = [Damage::FlippedBit, Damage::RottenEdges];

const LONGEST_SERIES: u64 = 6;

pub(super) fn series(random: &mut impl Draw, is_closed: bool) -> Vec<Fault> {
    let count = 1 + below(random, LONGEST_SERIES);
    let damage = |index| {
        let (kinds, log_ppm): (&[Damage], u32) = if index == 0 && chance(random, 700_000) {
            (&OF_WRITES, 100_000)
        } else if chance(random, 450_000) {
            (&AT_ANY_TIME, 300_000)
        } else if is_closed {
            (&AFTER_CLOSE, 300_000)
        } else {
            (&AFTER_CRASH, 900_000)
        };
        let (file, permille) = place(random, log_ppm);
        Fault::Damage { how: choose(random, kinds), file, permille }
    };
    (0..count).map(damage).collect()
}

/// Draws a file and a place in it, often near one of its ends. The log is the last file of each engine.
pub(super) fn place(random: &mut impl Draw, log_ppm: u32) -> (u32, u32) {
    let file = if chance(random, log_ppm) { Fault::LAST_FILE } else { below(random, 60) as u32 };
    let permille = match below(random, 8) {
        0 => scaled(random, 1_000),
        1..4 => 1_000 - scaled(random, 1_000),
        _ => below(random, 1_001),
    };
    (file, permille as u32)
}
