//! What the topics share that call a layer of the engine directly, without a connection.

use sim_core::in_words;
use std::fmt::Debug;

use engine::knob::Knob;

use crate::CHECKER;
use crate::said::Wrong;
use crate::scene::Scene;

/// Values of knobs that last until this is dropped. A topic of a few keys needs smaller ones than its universe draws.
pub struct Knobs(Vec<(&'static Knob, usize)>);

impl Knobs {
    /// Gives each knob one of its values.
    pub fn draw(scene: &mut Scene, choices: &[(&str, &[usize])]) -> Self {
        Self::set(choices.iter().map(|&(name, values)| (name, scene.choose(values))))
    }

    /// Changes nothing now, and takes all later changes back.
    pub fn all_as_they_are() -> Self {
        Self(engine::knob::KNOBS.iter().map(|knob| (knob, knob.value.get())).collect())
    }

    pub fn set<'n>(values: impl IntoIterator<Item = (&'n str, usize)>) -> Self {
        let mut earlier = Vec::new();
        for (name, value) in values {
            let knob = sim_harness::knobs::named(name).expect("the engine has the knob");
            earlier.push((knob, knob.value.get()));
            knob.set(value);
        }
        Self(earlier)
    }
}

impl Drop for Knobs {
    fn drop(&mut self) {
        for (knob, value) in &self.0 {
            knob.set(*value);
        }
    }
}

/// Counts a check of a rule. `evidence` shows how it is broken.
pub fn require(scene: &Scene, holds: bool, rule: &str, evidence: &dyn Debug) -> Result<(), Wrong> {
    scene.machine.compared(CHECKER, 1);
    if holds {
        return Ok(());
    }
    let evidence = vec![format!("expected: {rule}"), in_words!("found:    {evidence:?}")];
    Err(Wrong { message: format!("it does not hold that {rule}"), evidence })
}

pub fn compare<T: Debug + PartialEq>(scene: &Scene, what: &str, found: &T, expected: &T) -> Result<(), Wrong> {
    scene.machine.compared(CHECKER, 1);
    if found == expected {
        return Ok(());
    }
    let evidence = vec![in_words!("found:    {found:?}"), in_words!("expected: {expected:?}")];
    Err(Wrong { message: format!("the engine and the model differ in {what}"), evidence })
}
