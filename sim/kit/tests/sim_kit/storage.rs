//! An engine that replaces one file at each durable commit.

use std::collections::BTreeMap;
use std::io::Read;

use sim_kit::storage::{Engine, Fault, Pair, Write, first_failure, test};
use sim_kit::{Disk, Result};

use crate::assert_found;

const RIGHT: u8 = 0;
const NO_DIRECTORY_SYNC: u8 = 1;
const RENAMES_BEFORE_SYNC: u8 = 2;
const NOT_ATOMIC: u8 = 3;
const SCANS_TOO_FAR: u8 = 4;
const IGNORES_ERRORS: u8 = 5;
const NO_DIRECTORY_SYNC_UNDER_KILLS: u8 = 6;
const UNWRAPS_UNDER_POWER_LOSS: u8 = 7;
const UNWRAPS: u8 = 8;
const UNDER_DAMAGE: u8 = 9;
const WRONG_IN_A_RARE_BRANCH: u8 = 10;

struct Snapshots<const KIND: u8> {
    disk: Disk,
    pairs: BTreeMap<String, String>,
}

impl<const KIND: u8> Snapshots<KIND> {
    fn save(&self) -> Result {
        let file = self.disk.create("new")?;
        file.write_all_at(&postcard::to_stdvec(&self.pairs)?, 0)?;
        if KIND != RENAMES_BEFORE_SYNC {
            file.sync()?;
        }
        self.disk.rename("new", "data")?;
        if ![NO_DIRECTORY_SYNC, NO_DIRECTORY_SYNC_UNDER_KILLS].contains(&KIND) {
            self.disk.sync_dir("")?;
        }
        Ok(file.sync()?)
    }
}

impl<const KIND: u8> Engine for Snapshots<KIND> {
    const MAX_VALUE_BYTES: u16 = 20;
    const FAULTS: &'static [Fault] = match KIND {
        RIGHT => &[Fault::Kill, Fault::PowerLoss, Fault::DiskErrors, Fault::FullDisk],
        IGNORES_ERRORS => &[Fault::FullDisk],
        UNWRAPS => &[Fault::DiskErrors],
        NO_DIRECTORY_SYNC_UNDER_KILLS => &[Fault::Kill],
        UNDER_DAMAGE => &[Fault::Damage],
        _ => &[Fault::PowerLoss],
    };

    fn open(disk: Disk) -> Result<Self> {
        if !disk.exists("data")? {
            return Ok(Self { disk, pairs: BTreeMap::new() });
        }
        let mut bytes = Vec::new();
        disk.open("data")?.read_to_end(&mut bytes)?;
        Ok(Self { disk, pairs: postcard::from_bytes(&bytes)? })
    }

    fn commit(&mut self, writes: &[Write], durable: bool) -> Result {
        for (key, value) in writes.iter().cloned() {
            let key = String::from_utf8(key)?;
            match value {
                Some(value) => self.pairs.insert(key, String::from_utf8(value)?),
                None => self.pairs.remove(&key),
            };
            if KIND == NOT_ATOMIC {
                self.save()?;
            }
        }
        match KIND {
            _ if !durable => {}
            WRONG_IN_A_RARE_BRANCH if sim_kit::buggify("save later") => sim_kit::probe!("a commit is not saved"),
            IGNORES_ERRORS => drop(self.save()),
            UNWRAPS | UNWRAPS_UNDER_POWER_LOSS => self.save().unwrap(),
            _ => self.save()?,
        }
        Ok(())
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.pairs.get(str::from_utf8(key)?).cloned().map(Vec::from))
    }

    fn scan(&mut self, from: &[u8], to: &[u8]) -> Result<Vec<Pair>> {
        let is_wanted = |(key, _): &Pair| (from..to).contains(&key.as_slice()) || (KIND == SCANS_TOO_FAR && key == to);
        Ok(self.pairs.clone().into_iter().map(|(key, value)| (key.into(), value.into())).filter(is_wanted).collect())
    }
}

#[test]
fn a_right_engine_passes() {
    test::<Snapshots<RIGHT>>(0..40);
}

#[test]
fn a_missing_sync_matters_only_if_the_power_fails() {
    assert_found(first_failure::<Snapshots<NO_DIRECTORY_SYNC>>(0..40), "safety/recovery/lost");
    test::<Snapshots<NO_DIRECTORY_SYNC_UNDER_KILLS>>(0..15);
}

#[test]
fn a_panic_counts_only_while_there_is_power() {
    assert_found(first_failure::<Snapshots<UNWRAPS>>(0..40), "panic/engine");
    test::<Snapshots<UNWRAPS_UNDER_POWER_LOSS>>(0..10);
}

#[test]
fn each_mistake_has_its_verdict() {
    assert_found(first_failure::<Snapshots<NOT_ATOMIC>>(0..40), "safety/recovery/corrupt");
    assert_found(first_failure::<Snapshots<SCANS_TOO_FAR>>(0..40), "safety/reads/wrong-data");
    assert_found(first_failure::<Snapshots<IGNORES_ERRORS>>(0..40), "safety/recovery/lost");
    assert_found(first_failure::<Snapshots<UNDER_DAMAGE>>(0..40), "safety/recovery/corrupt");
}

#[test]
fn only_some_seeds_take_a_buggified_branch() {
    let fails = |seed: &u64| first_failure::<Snapshots<WRONG_IN_A_RARE_BRANCH>>(*seed..seed + 1).is_some();
    assert!((1..20).contains(&(0..40).filter(fails).count()));
}

#[test]
fn a_file_that_is_renamed_before_its_sync_can_prevent_the_start() {
    let mut failures = (0..40).filter_map(|seed| first_failure::<Snapshots<RENAMES_BEFORE_SYNC>>(seed..seed + 1));
    assert!(failures.any(|failure| failure.signature == "safety/recovery/does-not-start"));
}

#[test]
#[should_panic(expected = "holds no seed")]
fn a_test_without_seeds_fails() {
    test::<Snapshots<RIGHT>>(0..0);
}
