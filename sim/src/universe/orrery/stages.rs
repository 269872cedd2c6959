//! Puts the parts of staged commits together again, for the model of the state machine.
//!
//! The engine validates each part as it comes, and each later commit against the parts. The model does neither: it judges the whole
//! transaction at its last entry. So the two agree only if staging has changed no outcome.

use std::collections::BTreeMap;

use engine::mvcc::{Commit, Part, StageId};

#[derive(Default)]
pub struct Stages(BTreeMap<StageId, Stage>);

struct Stage {
    parts: u64,
    /// Without reads.
    commit: Commit,
    is_abandoned: bool,
}

impl Stages {
    pub fn add(&mut self, Part { stage, number, snapshot, writes }: Part) {
        let commit = Commit { snapshot, writes: Vec::new(), read_keys: Vec::new(), read_ranges: Vec::new() };
        let stage = self.0.entry(stage).or_insert(Stage { parts: 0, commit, is_abandoned: false });
        if stage.parts == number {
            stage.parts += 1;
            stage.commit.writes.extend(writes);
        }
    }

    /// The writes that a stage has so far.
    pub fn commit(&self, stage: StageId) -> Option<&Commit> {
        self.0.get(&stage).map(|stage| &stage.commit)
    }

    /// For a stage that has no conflict. One that has keeps that as the reason of its end.
    pub fn abandon(&mut self, stage: StageId) {
        self.0.entry(stage).and_modify(|stage| stage.is_abandoned = true);
    }

    /// Adds the writes of a stage to its last entry. Returns false, and adds none, if the stage cannot commit any more.
    pub fn complete(&self, stage: Option<StageId>, commit: &mut Commit) -> bool {
        let Some(stage) = stage else { return true };
        let Some(stage) = self.0.get(&stage).filter(|stage| !stage.is_abandoned) else { return false };
        commit.writes.clone_from(&stage.commit.writes);
        commit.writes.sort();
        true
    }
}
