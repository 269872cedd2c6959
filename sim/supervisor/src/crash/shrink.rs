//! Finds the changes that matter for a failing image, by delta debugging from both sides.
//!
//! First as little as possible survives, which leaves the changes that the failure needs. Then as little as possible of the rest
//! is lost. A bug of ordering ends with one of each.

use sim_core::shrink::ddmin;

use super::{Loss, Stop};
use crate::recording::{Piece, Pieces};
use crate::tree::Tree;

/// How many checks one pass may take.
const CHECKS: u32 = 25;

/// Longer lists are shrunk in chunks.
const MOST_PARTS: usize = 256;

pub struct Shrunk {
    pub lost: Pieces,
    /// The unsynced pieces that have to survive.
    pub needed: Pieces,
}

pub fn shrink(Loss { disk, lost }: Loss<'_>, fails: &dyn Fn(&Tree) -> Result<bool, Stop>) -> Result<Shrunk, Stop> {
    let all = disk.unsynced();
    let needed = fewest(&(&all - lost), &|surviving| fails(&disk.image(&(&all - surviving))))?;
    let lost = fewest(&(&all - &needed), &|lost| fails(&disk.image(lost)))?;
    Ok(Shrunk { lost, needed })
}

/// Removes whole changes. A change is not torn any further, because a whole one is easier to understand.
fn fewest(pieces: &Pieces, works: &dyn Fn(&Pieces) -> Result<bool, Stop>) -> Result<Pieces, Stop> {
    let pieces: Vec<Piece> = pieces.iter().copied().collect();
    let changes: Vec<&[Piece]> = pieces.chunk_by(|a, b| a.event == b.event).collect();
    let parts: Vec<&[&[Piece]]> = changes.chunks(changes.len().div_ceil(MOST_PARTS).max(1)).collect();
    let join = |parts: &[&[&[Piece]]]| parts.concat().concat().into_iter().collect::<Pieces>();
    let (mut checks, mut stop) = (0, None);
    let left = ddmin(parts, |candidates| {
        candidates.iter().position(|candidate| {
            checks += 1;
            checks <= CHECKS
                && stop.is_none()
                && works(&join(candidate)).map_err(|error| stop = Some(error)) == Ok(true)
        })
    });
    stop.map_or_else(|| Ok(join(&left)), Err)
}
