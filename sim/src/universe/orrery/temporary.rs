//! The temporary files of a simulated node: the engine's own on the node's disk, with more faults, and with two checks.
//!
//! A job writes a file and reads it back within moments, so the faults of the disk seldom hit one, and scheduled damage never
//! does. So where a disk can return rotten bits, one job in [`VICTIMS`] also has one of its first blocks damaged for good.

use std::cell::Cell;
use std::rc::Rc;

use engine::disk::AnyDisk;
use engine::disk::{Disk, Error, ErrorKind};
use engine::node::TemporaryFiles;
use engine::sql::executor::{Spill, SpillFile};
use scenarios::Scenario;

use crate::hardware::disk::SimDisk;
use crate::hardware::draw::{Dice, below};

/// A node has temporary files if its scenario changes this knob. Otherwise no workload needs any.
const KNOB: &str = "spill.memory";
const DIR: &str = "tmp";

const VICTIMS: u64 = 4;
/// So many blocks of a job are candidates for damage.
const BLOCKS: u64 = 6;

pub(super) struct NodeFiles {
    pub files: TemporaryFiles,
    disk: SimDisk,
    /// Decides about damage; `None` if the disk has none.
    dice: Option<Dice>,
}

/// The files of one job.
pub(super) struct JobFiles {
    files: TemporaryFiles,
    watch: Rc<Watch>,
}

struct Watch {
    disk: SimDisk,
    /// After how many more writes of the job one is damaged, and how.
    damage: Cell<Option<(u64, Damage)>>,
}

#[derive(Clone, Copy)]
enum Damage {
    /// The bit with this number, modulo the number of bits.
    Flipped(u64),
    /// The device acknowledges the write, and keeps zeros.
    Lost,
    /// The device reports an error.
    Failed,
}

impl NodeFiles {
    pub fn open(scenario: &Scenario, seed: u64, disk: &SimDisk, files: &AnyDisk) -> Result<Option<Self>, Error> {
        if !scenario.knobs.contains_key(KNOB) {
            return Ok(None);
        }
        let open = || TemporaryFiles::open(files.clone());
        // Until a job spills, the node uses its disk exactly as without the knob. So the same faults hit it.
        let files = if disk.unseen(|| disk.exists(DIR))? { open()? } else { disk.unseen(open)? };
        let dice = (scenario.disk.rot_read_ppm > 0).then(|| Dice::of([seed, 1, 0, 0]));
        let opened = Self { files, disk: disk.clone(), dice };
        opened.assert_none_left();
        Ok(Some(opened))
    }

    pub fn for_job(&mut self) -> JobFiles {
        let damage = self.dice.as_mut().and_then(|dice| {
            let bit = below(dice, u64::from(u32::MAX));
            let kinds = [Damage::Flipped(bit), Damage::Flipped(bit), Damage::Lost, Damage::Failed];
            let damage = (below(dice, BLOCKS), kinds[below(dice, kinds.len() as u64) as usize]);
            (below(dice, VICTIMS) == 0).then_some(damage)
        });
        JobFiles { files: self.files.clone(), watch: Rc::new(Watch { disk: self.disk.clone(), damage: damage.into() }) }
    }

    /// Fails the run if there is a temporary file. Call it when no job runs.
    pub fn assert_none_left(&self) {
        // The directory is missing until the first job spills.
        let left = self.disk.unseen(|| self.disk.list(DIR)).unwrap_or_default();
        assert!(left.is_empty(), "no job runs, but there are the temporary files {left:?}");
    }
}

impl Spill for JobFiles {
    fn create(&self) -> Result<Box<dyn SpillFile>, Error> {
        Ok(Box::new(JobFile { file: self.files.create()?, watch: Rc::clone(&self.watch) }))
    }
}

struct JobFile {
    file: Box<dyn SpillFile>,
    watch: Rc<Watch>,
}

impl Watch {
    /// What happens to the next write.
    fn next_damage(&self) -> Option<Damage> {
        let (writes, damage) = self.damage.take()?;
        self.damage.set(writes.checked_sub(1).map(|writes| (writes, damage)));
        (writes == 0 && self.disk.has_faults()).then_some(damage)
    }
}

impl SpillFile for JobFile {
    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), Error> {
        let mut stored = data.to_vec();
        match self.watch.next_damage() {
            None => {}
            Some(Damage::Flipped(bit)) => stored[(bit / 8) as usize % data.len()] ^= 1 << (bit % 8),
            Some(Damage::Lost) => stored.fill(0),
            Some(Damage::Failed) => return Err(Error::new("write", DIR, ErrorKind::Io)),
        }
        let before = self.watch.disk.free_space()?;
        let result = self.file.write_at(&stored, offset);
        let after = self.watch.disk.free_space()?;
        assert!(after != Some(0) || before == after, "a temporary file has taken the last space of the log");
        result
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> Result<(), Error> {
        self.file.read_at(buffer, offset)
    }
}
