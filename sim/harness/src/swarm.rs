//! Swarm testing: each phase of a run leaves out some kinds of operations, and favours others (Groce et al., ISSTA 2012).
//!
//! In an even mix, operations undo each other. For example, frequent flushes never let a long unflushed log arise.

use sim_hardware::draw::Draw;
use sim_hardware::draw::below;

/// Kinds of operations, each as often as its weight says.
pub struct Swarm<Kind>(Vec<Kind>);

impl<Kind: Copy> Swarm<Kind> {
    /// The `fixed` kinds keep their weights. Each of the `varied` ones is left out, kept or tripled.
    pub fn draw(random: &mut impl Draw, fixed: &[(Kind, usize)], varied: &[(Kind, usize)]) -> Self {
        let varied = varied.iter().map(|&(kind, weight)| (kind, weight * choose(random, &[0_usize, 0, 1, 1, 3])));
        let all = fixed.iter().copied().chain(varied);
        Self(all.flat_map(|(kind, weight)| std::iter::repeat_n(kind, weight)).collect())
    }

    pub fn choose(&self, random: &mut impl Draw) -> Kind {
        choose(random, &self.0)
    }
}

pub fn choose<T: Copy>(random: &mut impl Draw, choices: &[T]) -> T {
    choices[below(random, choices.len() as u64) as usize]
}
