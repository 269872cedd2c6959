//! Takes the parts of [stages](crate::stages), and decides whether they commit.
//!
//! A stage ends as its transaction would if it came in one piece at the position of its last step. The first committer wins, so a
//! stage that is still open keeps nobody from committing:
//!
//! | what happens to a key of the stage | who notices | the stage |
//! | --- | --- | --- |
//! | a commit wrote it after the snapshot, and before the part | the part | is aborted |
//! | a commit writes it after the part | that commit | is aborted |
//! | another stage writes it too | the later of the two parts | is aborted if the other one commits first |
//!
//! So the last step has no written key to look at.

use std::collections::BTreeSet;
use std::iter::empty;

use super::Store;
use crate::layout::{VersionKey, VersionRef, invalid};
use crate::space::{group_of, is_data};
use crate::stages::{Changes, Ending, Fate, OpenStage, Stage, StageId};
use crate::{Change, Error, Time, Version};
use engine_storage::{Batch, Storage};
use serde::{Deserialize, Serialize};

/// Some of the writes of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    pub stage: StageId,
    /// Counts the parts of the stage from 0.
    pub number: u64,
    pub snapshot: Version,
    /// In ascending order of their keys. No other part of the stage has one of these keys.
    #[serde(with = "crate::writes")]
    pub writes: Vec<(Vec<u8>, Change)>,
}

/// What others have done to some keys.
#[derive(Default)]
struct Writers {
    /// The position of the latest commit.
    committed: Version,
    open: BTreeSet<StageId>,
}

impl<S: Storage> Store<S> {
    /// `None` if no part has come. A stage whose snapshot is below the watermark may also be forgotten, on some replicas earlier
    /// than on others.
    #[doc(hidden)]
    pub fn stage(&self, id: StageId) -> Option<Stage> {
        self.stages.get(id)
    }

    /// How many parts of a stage have come. `None` if it has ended.
    #[doc(hidden)]
    pub fn parts_of(&self, id: StageId) -> Option<u64> {
        self.stages.open().get(&id).map(|open| open.parts).or_else(|| self.stage(id).is_none().then_some(0))
    }

    #[doc(hidden)]
    pub fn open_stages(&self) -> impl Iterator<Item = (StageId, &OpenStage)> {
        self.stages.open().iter().map(|(id, stage)| (*id, stage))
    }

    /// The oldest snapshot of an open stage. A watermark beyond it aborts that stage.
    #[doc(hidden)]
    pub fn oldest_staged(&self) -> Option<Version> {
        self.stages.open().values().map(|stage| stage.snapshot).min()
    }

    /// Takes a part at a new position. It has no effect unless it is the next one of its stage, so parts may come twice.
    #[doc(hidden)]
    #[inline(never)]
    pub fn add_part(&mut self, position: Version, part: Part) -> Result<(), Error> {
        let Part { stage: id, number, snapshot, writes } = part;
        let first = Stage::Open(OpenStage { snapshot, parts: 0, rivals: BTreeSet::new(), tables: BTreeSet::new() });
        let mut stage = match self.stages.get(id).unwrap_or(first) {
            Stage::Open(stage) if stage.parts == number && snapshot >= self.watermark => stage,
            Stage::Open(_) | Stage::Ended(..) => return self.commit(position, [], []),
        };
        self.check_readable(snapshot)?;
        if !writes.is_sorted_by(|a, b| a.0 < b.0) {
            return Err(invalid(format!("the writes at position {position} are not in order")));
        }
        let Writers { committed, mut open } = self.writers(&writes)?;
        if committed > snapshot {
            probe!("a part of a commit lost against an earlier commit");
            return self.commit_batch(
                position,
                &mut empty(),
                &mut empty(),
                None,
                Changes::ending([id], position, Ending::Conflict(committed)),
            );
        }
        open.remove(&id);
        let mut changes = Changes { part: Some((id, position)), ..Changes::default() };
        for other in &open {
            let mut rival = self.stages.open()[other].clone();
            rival.rivals.insert(id);
            changes.stages.insert(*other, Stage::Open(rival));
        }
        stage.rivals.append(&mut open);
        let tables = writes.chunk_by(|a, b| group_of(&a.0) == group_of(&b.0));
        stage.tables.extend(tables.map(|writes| group_of(&writes[0].0).to_vec()));
        stage.parts += 1;
        changes.stages.insert(id, Stage::Open(stage));
        let written = writes.len();
        // With the applied position, and the records of the stage and the part.
        let mut batch = Batch { operations: Vec::with_capacity(written + 3) };
        for (key, value) in writes {
            if let Some(tally) = &mut self.tally {
                tally.note(Some(id), &key, value.as_deref());
            }
            batch.set(VersionKey::in_place(key, position, value.is_none()).into_bytes(), value.unwrap_or_default());
        }
        self.move_to(position, batch, changes)?;
        self.keep_sweeping(written)
    }

    /// Makes all parts of an open stage visible at a new position. Otherwise like [`Store::commit_at`].
    #[doc(hidden)]
    #[inline(never)]
    pub fn commit_stage(
        &mut self,
        id: StageId,
        time: Option<Time>,
        position: Version,
        meta: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>,
    ) -> Result<(), Error> {
        let open = self.stages.open();
        let OpenStage { rivals, tables, .. } = open.get(&id).expect("only an open stage commits").clone();
        let mut changes = Changes::ending(
            rivals.into_iter().filter(|id| open.contains_key(id)),
            position,
            Ending::Conflict(position),
        );
        if !changes.stages.is_empty() {
            probe!("a staged commit has aborted another one");
        }
        changes.stages.insert(id, Stage::Ended(position, Ending::Committed));
        self.commit_timed(time, position, &mut empty(), &mut meta.into_iter(), changes)?;
        if !tables.iter().all(|table| is_data(table)) {
            self.schema = position;
        }
        self.recent.commit_tables(position, tables);
        Ok(())
    }

    /// Aborts a stage at a new position, if it is open. Metadata changes in the same batch.
    #[doc(hidden)]
    pub fn abandon_stage(
        &mut self,
        id: StageId,
        position: Version,
        meta: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>,
    ) -> Result<(), Error> {
        let open = Some(id).filter(|id| self.stages.open().contains_key(id));
        self.commit_batch(
            position,
            &mut empty(),
            &mut meta.into_iter(),
            None,
            Changes::ending(open, position, Ending::Abandoned),
        )
    }

    /// The end of the stages that have written a key which is committed at `position`.
    pub(super) fn stages_losing_to(&self, position: Version, writes: &[(Vec<u8>, Change)]) -> Result<Changes, Error> {
        let losers = self.writers(writes)?.open;
        if !losers.is_empty() {
            probe!("a commit has aborted a staged one");
        }
        Ok(Changes::ending(losers, position, Ending::Conflict(position)))
    }

    /// The end of the stages that a watermark passes at `position`.
    pub(super) fn stages_below(&self, position: Version, watermark: Version) -> Changes {
        let too_old = self.open_stages().filter(|(_, stage)| stage.snapshot < watermark).map(|(id, _)| id);
        Changes::ending(too_old, position, Ending::Abandoned)
    }

    /// Goes from the last key to the first. A lookup that misses finds the stored key before, and so skips all new keys in between:
    /// a part that appends to a table needs one lookup.
    fn writers(&self, writes: &[(Vec<u8>, Change)]) -> Result<Writers, Error> {
        let (mut writers, mut before) = (Writers::default(), None::<Vec<u8>>);
        for (key, _) in writes.iter().rev() {
            let mut last = VersionKey::new(key, self.applied, false);
            while before.as_ref().is_none_or(|before| before.as_slice() >= last.stem()) {
                let Some(found) = self.storage.last_up_to(last.as_bytes())? else { return Ok(writers) };
                if !last.is_of_same_key(&found.key) {
                    before = Some(found.key.into_owned());
                    break;
                }
                let version = VersionRef::parse(&found.key)?.version();
                match self.stages.parts.fate(version) {
                    Fate::Committed(position) => {
                        writers.committed = writers.committed.max(position);
                        break;
                    }
                    Fate::Open(id) => drop(writers.open.insert(id)),
                    Fate::Aborted(_) => {}
                }
                last = VersionKey::new(key, version - 1, false);
            }
        }
        Ok(writers)
    }

    /// Where to look for the version of a key that a snapshot sees: at the snapshot, or below the parts that it does not see.
    #[inline]
    pub(crate) fn below_hidden(&self, key: &VersionKey, at: Version) -> Result<Option<VersionKey>, Error> {
        if self.stages.parts.first_hidden(at).is_none() { Ok(None) } else { self.skip_hidden(key, at) }
    }

    fn skip_hidden(&self, key: &VersionKey, at: Version) -> Result<Option<VersionKey>, Error> {
        let mut below = None;
        while let Some(found) = self.storage.last_up_to(below.as_ref().unwrap_or(key).as_bytes())?
            && key.is_of_same_key(&found.key)
            && let version = VersionRef::parse(&found.key)?.version()
            && !self.stages.parts.is_visible(version, at)
        {
            probe!("a read has passed over a part of a commit");
            below = Some(VersionKey::of_stem(key.stem().to_vec(), version - 1, false));
        }
        Ok(below)
    }
}
