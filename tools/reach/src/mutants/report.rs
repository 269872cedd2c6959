//! The fates of all mutants of a sample, and the share that was noticed.

use std::fmt;
use std::path::PathBuf;

use serde::Serialize;

use super::hunt::Fate;
use super::sites::{Mistake, SWITCH};
use crate::percent;

#[derive(Serialize)]
pub struct Report {
    /// The simulator that has all mutants in it.
    pub sim: PathBuf,
    pub mutants: Vec<Mutant>,
}

#[derive(Serialize)]
pub struct Mutant {
    pub number: usize,
    pub file: PathBuf,
    pub line: usize,
    /// The original, on one line.
    pub code: String,
    pub mistake: Mistake,
    #[serde(flatten)]
    pub fate: Fate,
}

impl Mutant {
    /// The mutant and its fate.
    pub fn line(&self) -> String {
        let Self { number, file, line, code, mistake, fate } = self;
        let fate = match fate {
            Fate::Noticed { cpu_seconds, how } => format!("after {cpu_seconds:.1} s: {how}"),
            Fate::ChangesRuns => "changes runs".into(),
            Fate::ChangesNoRun => "changes no run".into(),
            Fate::NotReached => "not reached".into(),
        };
        format!("{number:>5}  {}:{line}  {}: {code:.100}  [{fate}]", file.display(), mistake.name())
    }
}

impl Report {
    /// Lists the mutants with such a fate, and returns how many there are.
    fn section(&self, f: &mut fmt::Formatter<'_>, title: &str, has: fn(&Fate) -> bool) -> Result<usize, fmt::Error> {
        let mutants: Vec<&Mutant> = self.mutants.iter().filter(|mutant| has(&mutant.fate)).collect();
        writeln!(f, "{title}: {}", mutants.len())?;
        mutants.iter().try_for_each(|mutant| writeln!(f, "{}", mutant.line()))?;
        writeln!(f)?;
        Ok(mutants.len())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noticed = self.section(f, "Noticed", |fate| matches!(fate, Fate::Noticed { .. }))?;
        self.section(f, "Not reached in the time", |fate| *fate == Fate::NotReached)?;
        self.section(f, "Survived, and changed no run", |fate| *fate == Fate::ChangesNoRun)?;
        let changing =
            noticed + self.section(f, "Survived, though they changed runs", |fate| *fate == Fate::ChangesRuns)?;
        let all = self.mutants.len();
        writeln!(f, "Noticed {noticed} of {all} mutants ({}).", percent(noticed, all))?;
        writeln!(f, "Of the {changing} that changed a run, that is {}.", percent(noticed, changing))?;
        writeln!(f, "To play with one of them: {SWITCH}=NUMBER {} --seed 1", self.sim.display())
    }
}
