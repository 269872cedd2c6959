//! The smallest system: a number in a file. It is the example of the manual's recipe.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use engine_base::disk::{Disk as _, Error, File as _};
use serde::{Deserialize, Serialize};
use sim_core::hardware::disk::SimDisk;
use sim_core::host::stacks;
use sim_core::machine::{self, Class, Ending, Invalid, Life, Machine, Plan, Subject};
use sim_core::report::Report;
use sim_core::shrink::{Shrinker, Size};
use sim_core::verdict::Verdict;
use sim_core::{Description, Played, Purpose, System};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counter;

/// The mistake that the counter has. It is both the options of a scenario and the overrides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Bug {
    #[default]
    None,
    /// It acknowledges a write without a sync.
    NoSync,
    /// It depends on something outside of its scenario.
    Nondeterminism,
    Panic,
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " --bug {self:?}")
    }
}

/// Each operation adds its number.
type Scenario = Plan<Bug, u8>;

impl System for Counter {
    const NAME: &'static str = "counter";

    type Scenario = Scenario;
    type Overrides = Bug;
    type Invalid = Invalid;
    type Remarks = ();

    fn draw(seed: u64, bug: &Bug) -> Scenario {
        Plan::draw(seed, &[Class::Crashes], |_| *bug, &(1..=30).collect::<Vec<_>>())
    }

    fn validate(scenario: &Scenario) -> Result<(), Invalid> {
        scenario.validate()
    }

    fn seed(scenario: &Scenario) -> u64 {
        scenario.seed
    }

    fn with_seed(scenario: Scenario, seed: u64) -> Scenario {
        Plan { seed, ..scenario }
    }

    fn describe(scenario: &Scenario) -> Description {
        Description { name: Self::NAME, rows: scenario.rows() }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<()> {
        let subject = Subject { name: Self::NAME, checkers: &["durability"], stack_bytes: stacks::SHALLOW };
        machine::play(subject, scenario, purpose, async |machine, scenario| run(&machine, &scenario))
    }

    fn size(scenario: &Scenario, _: &Report) -> Size {
        scenario.size()
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        shrinker.try_other_seeds(4);
        shrinker.repeat(&[Plan::shrink]);
    }
}

/// Each start must find at least the number that was acknowledged last.
fn run(machine: &Machine, scenario: &Scenario) -> Result<(), Verdict> {
    let mut acknowledged = 0;
    for life in scenario.lives.iter().chain([&Life { faults: Vec::new(), operations: Vec::new() }]) {
        let disk = machine.begin_life(&life.faults);
        if let Ok(mut number) = read(&disk) {
            machine.compared("durability", 1);
            if number < acknowledged {
                let message = format!("the counter starts at {number}, after it has acknowledged {acknowledged}");
                return Err(Verdict::Safety(machine.finding("durability", "lost-write", message, Vec::new())));
            }
            for &amount in &life.operations {
                number += u64::from(amount);
                if write(&disk, number, scenario.options).is_err() {
                    machine.operation(Ending::Unknown, format!("add {amount}: fails"));
                    break;
                }
                acknowledged = number;
                machine.operation(Ending::Committed, format!("add {amount}: {number}"));
            }
        }
        machine.end_life(&life.faults, || drop(disk));
    }
    Ok(())
}

fn read(disk: &SimDisk) -> Result<u64, Error> {
    let (file, mut bytes) = (disk.open("number")?, [0; 8]);
    disk.sync_dir("")?;
    if file.len()? > 0 {
        file.read_at(&mut bytes, 0)?;
    }
    Ok(u64::from_le_bytes(bytes))
}

fn write(disk: &SimDisk, number: u64, bug: Bug) -> Result<(), Error> {
    static WRITES: AtomicU64 = AtomicU64::new(0);
    let file = disk.open("number")?;
    file.write_at(&number.to_le_bytes(), 0)?;
    match bug {
        Bug::NoSync => return Ok(()),
        Bug::Nondeterminism => file.write_at(&vec![0; WRITES.fetch_add(1, Ordering::Relaxed) as usize], 8)?,
        Bug::Panic => assert!(number < 3, "the counter overflows"),
        Bug::None => {}
    }
    file.sync()
}
