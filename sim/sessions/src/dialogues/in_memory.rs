//! Makes most dialogues of a topic cheap. The scenario's store has tiny buffers and the tables of earlier dialogues, and the step
//! checks repeat much of the work. A topic whose model judges each answer finds more with further statements instead.

use super::direct::Knobs;
use crate::scene::{Place, Scene};
use sim_hardware::draw::chance;

/// Moves seven of eight dialogues to an empty database in memory. Most of these skip the step checks while the returned knobs live.
pub fn move_by_chance(scene: &mut Scene) -> Option<Knobs> {
    (move_keeping_checks(scene) && chance(&mut scene.cuts, 800_000)).then(|| Knobs::set([("check.skip", 1)]))
}

/// The same for the topics about conflicts and locks, where a wrong read set or claim seldom shows in an answer.
/// Returns whether the dialogue has moved. Its clients say the same in either case.
pub fn move_keeping_checks(scene: &mut Scene) -> bool {
    if chance(&mut scene.cuts, 125_000) {
        return false;
    }
    let cache_bytes = if chance(&mut scene.cuts, 400_000) { 1 << 16 } else { 0 };
    scene.move_to(Place::Memory { cache_bytes });
    true
}
