//! Finds the changes that matter for a failing image, by delta debugging from both sides.
//!
//! First as little as possible survives, which leaves the changes that the failure needs. Then as little as possible of the rest
//! is lost. A bug of ordering ends with one of each. Each side first leaves out whole files, and then single changes.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash as _, Hasher as _};

use sim_core::shrink::ddmin;
use xxhash_rust::xxh3::Xxh3;

use super::{Loss, Stop};
use crate::recording::{Disk, Pieces};
use crate::tree::Tree;

/// How many checks one pass may take.
const CHECKS: usize = 40;

/// How many images one pass may make. Many are equal, because later writes cover earlier ones, and need no second check.
const IMAGES: usize = 200;

/// Longer lists are shrunk in chunks.
const MOST_PARTS: usize = 256;

pub struct Shrunk {
    pub lost: Pieces,
    /// The unsynced pieces that have to survive. `None` if shrinking was cut short.
    pub needed: Option<Pieces>,
}

struct Shrinker<'a> {
    disk: &'a Disk<'a>,
    fails: &'a dyn Fn(&Tree) -> Result<bool, Stop>,
    /// By the hash of the image.
    verdicts: BTreeMap<u64, bool>,
    checks_left: usize,
    images_left: usize,
    is_cut_short: bool,
}

pub fn shrink(Loss { disk, lost }: Loss<'_>, fails: &dyn Fn(&Tree) -> Result<bool, Stop>) -> Result<Shrunk, Stop> {
    let all = disk.unsynced();
    let mut shrinker =
        Shrinker { disk, fails, verdicts: BTreeMap::new(), checks_left: 0, images_left: 0, is_cut_short: false };
    let needed = shrinker.pass(&(&all - lost), &|surviving| &all - &surviving)?;
    let lost = shrinker.pass(&(&all - &needed), &|lost| lost)?;
    Ok(Shrunk { lost, needed: (!shrinker.is_cut_short).then_some(needed) })
}

impl Shrinker<'_> {
    /// Removes whole changes. A change is not torn any further, because a whole one is easier to understand.
    fn pass(&mut self, pieces: &Pieces, lost_with: &dyn Fn(Pieces) -> Pieces) -> Result<Pieces, Stop> {
        (self.checks_left, self.images_left) = (CHECKS, IMAGES);
        let events = &self.disk.recording().events;
        let pieces = self.fewest(pieces, |event| &events[event].subject, lost_with)?;
        self.fewest(&pieces, |event| event, lost_with)
    }

    /// The pieces of the fewest groups of events with which the image fails.
    fn fewest<G: Ord>(
        &mut self,
        pieces: &Pieces,
        group_of: impl Fn(usize) -> G,
        lost_with: &dyn Fn(Pieces) -> Pieces,
    ) -> Result<Pieces, Stop> {
        let groups = Vec::from_iter(pieces.iter().map(|piece| group_of(piece.event)).collect::<BTreeSet<_>>());
        let join = |parts: &[&[G]]| -> Pieces {
            let kept: BTreeSet<&G> = parts.iter().copied().flatten().collect();
            pieces.iter().filter(|piece| kept.contains(&group_of(piece.event))).copied().collect()
        };
        let (chunk, mut stop) = (groups.len().div_ceil(MOST_PARTS).max(1), None);
        let left = ddmin(groups.chunks(chunk).collect(), |candidates| {
            candidates.iter().position(|candidate| {
                let is_spent = self.checks_left == 0 || self.images_left == 0;
                self.is_cut_short |= is_spent;
                !is_spent
                    && stop.is_none()
                    && self.fails_without(&lost_with(join(candidate))).map_err(|error| stop = Some(error)) == Ok(true)
            })
        });
        let left = stop.map_or_else(|| Ok(join(&left)), Err)?;
        if chunk > 1 && left.len() < pieces.len() { self.fewest(&left, group_of, lost_with) } else { Ok(left) }
    }

    fn fails_without(&mut self, lost: &Pieces) -> Result<bool, Stop> {
        let (image, mut hasher) = (self.disk.image(lost), Xxh3::new());
        image.hash(&mut hasher);
        self.images_left -= 1;
        if let Some(fails) = self.verdicts.get(&hasher.finish()) {
            return Ok(*fails);
        }
        self.checks_left -= 1;
        let fails = (self.fails)(&image)?;
        self.verdicts.insert(hasher.finish(), fails);
        Ok(fails)
    }
}
