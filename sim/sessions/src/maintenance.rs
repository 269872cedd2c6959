//! VACUUM and CHECKPOINT between the calls that connections make to the database. No answer may depend on them.
//!
//! They meet open transactions, savepoints, cursors, suspended portals and half-sent COPY data, whose rows must stay readable.

use engine::Database;
use sim_core::machine::Machine;

use super::scene::Store;
use sim_hardware::draw::{Draw, chance};
use sim_harness::swarm::choose;

pub struct Maintenance {
    pub database: Database<Store>,
    /// The chance of each call, in parts per million.
    pub ppm: u32,
}

impl Maintenance {
    pub fn run_by_chance(&self, machine: &Machine, random: &mut impl Draw) {
        // A run without maintenance makes no random choice for it.
        if self.ppm == 0 || !chance(random, self.ppm) {
            return;
        }
        let sql = choose(random, &["VACUUM", "VACUUM", "VACUUM FULL", "CHECKPOINT"]);
        machine.record(format!("another session runs {sql}"));
        // All clients share one thread, so none could release a lock that this session waits for.
        let result = self.database.session().execute(&format!("SET implicit_locks = off; {sql}"));
        result.expect("maintenance succeeds on a disk without faults");
    }
}
