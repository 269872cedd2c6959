//! Shows the check images that it has to reject, as an experiment has its controls. A check that passes them could pass anything.
//!
//! The search goes on even then, because a finding is worth more than this doubt.

use clap::ValueEnum as _;

use super::{Kind, Search, Stop};
use crate::contents::Contents;
use crate::recording::{Disk, Pieces, Recording};
use crate::tree::{Entry, Tree};

/// A workload may end as it began, as with a queue that is drained. So a control gets up to so many prefixes of the lines.
const PREFIXES: usize = 6;

const GARBAGE: &[u8] = b"not what was written\n";

impl Search<'_> {
    /// Why a search without findings would be vacuous. `whole` is the image in which nothing is lost.
    pub(super) fn run_controls(&mut self, recording: &Recording, whole: &Tree) -> Result<Option<&'static str>, Stop> {
        if Kind::value_variants().iter().all(|kind| self.plan.allowed.contains(kind)) {
            return Ok(Some("--allow lists every kind of failure, so no image can fail"));
        }
        let lines: Vec<_> = recording.acknowledged(recording.events.len()).collect();
        let promises_durability = !lines.is_empty() && !self.plan.allowed.contains(&Kind::Lost);
        if promises_durability && !self.rejects(recording, &Tree::default(), &lines)? {
            return Ok(Some(
                "the check passes an empty directory with all lines, so it notices no lost write. Let it compare the data \
                 with the lines on its standard input, or pass --allow lost",
            ));
        }
        let unchanged = Disk::at(recording, self.plan.model, self.earliest(recording)).image(&Pieces::new());
        if self.rejects(recording, &unchanged, &lines)? {
            return Ok(None);
        }
        if promises_durability {
            self.warn("the check passes the directory from before the writes with all lines: does it read them?");
        }
        for damaged in [filled(whole, GARBAGE), filled(whole, &[])] {
            if self.rejects(recording, &damaged, &lines)? {
                return Ok(None);
            }
        }
        Ok(Some("the check passes when all writes are lost, and when all files hold garbage. Let it read the data"))
    }

    fn rejects(&self, recording: &Recording, image: &Tree, lines: &[&[u8]]) -> Result<bool, Stop> {
        // An odd step also ends between two lines that undo each other.
        let step = lines.len().div_ceil(PREFIXES) | 1;
        for count in (self.plan.after_lines..=lines.len()).rev().step_by(step).take(PREFIXES) {
            match self.plan.check.judge(recording.next_boot, image, &lines[..count].concat()) {
                Ok(None) => {}
                // No power loss leaves such an image, so the check may do anything but pass.
                Ok(Some(_)) | Err(Stop::GaveUp(_)) => return Ok(true),
                Err(stop) => return Err(stop),
            }
        }
        Ok(false)
    }
}

/// The same names, with these bytes in each file.
fn filled(tree: &Tree, bytes: &[u8]) -> Tree {
    let mut tree = tree.clone();
    for entry in tree.0.values_mut() {
        if let Entry::File(contents) = entry {
            *contents = Contents::default();
            contents.write(0, bytes);
        }
    }
    tree
}
