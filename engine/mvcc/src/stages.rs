//! What a store knows about its *stages*: commits that arrive in parts, each part at a position of its own.
//!
//! A part is written like a commit, as versions at its position. But these versions count only from the position at which their
//! stage commits, and never if it aborts. So the last step is small however many parts there are, and nothing has to move
//! afterwards.
//!
//! ```text
//! position    7        8        9        10           11
//! entry       part 0   other    part 1   commit       other
//! versions    a@7 b@7  x@8      c@9                   a@11
//! reads see            x        x        a b c x      a b c x
//! ```
//!
//! A table in memory tells the [fate](Fate) of each part, much as PostgreSQL's commit log tells that of each transaction. Garbage
//! collection forgets a stage when the watermark has passed its end: the versions that are left then count like all others.
//! `store::staging` decides about stages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::layout::{self, invalid};
use super::{Error, Version};
use engine_storage::encoding::value::Format;
use engine_storage::{self as storage, Storage};

const FORMAT: Format = Format { what: "the record of a staged commit", number: 1 };

/// Names a stage. No two stages of a store may have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StageId(pub u64);

/// How far a stage has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Stage {
    Open(OpenStage),
    /// It has ended at this position.
    Ended(Version, Ending),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenStage {
    pub(super) snapshot: Version,
    /// How many parts it has.
    pub parts: u64,
    /// The stages that have written one of its keys too. The first one that commits aborts the others.
    pub(super) rivals: BTreeSet<StageId>,
    /// What the keys of its parts begin with, for [`recent`](super::recent).
    pub(super) tables: BTreeSet<Vec<u8>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Ending {
    Committed,
    /// Another transaction has committed one of its keys, at this position.
    Conflict(Version),
    /// Its commit was refused or never came.
    Abandoned,
}

/// Whether a version counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Open(StageId),
    /// It counts from this position on.
    Committed(Version),
    /// Its stage was aborted at this position.
    Aborted(Version),
}

/// The positions of all parts. A reader keeps a copy, which stays right for its snapshot: whatever happens later happens at later
/// positions.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Parts {
    /// In ascending order.
    fates: Vec<(Version, Fate)>,
    first_uncommitted: Option<Version>,
    last_commit: Version,
}

impl Parts {
    /// A version that is of no part counts from its own position on.
    pub fn fate(&self, version: Version) -> Fate {
        let found = self.fates.binary_search_by_key(&version, |(position, _)| *position);
        found.map_or(Fate::Committed(version), |index| self.fates[index].1)
    }

    /// The position from which a version counts, if it does.
    pub fn committed_at(&self, version: Version) -> Option<Version> {
        if let Fate::Committed(position) = self.fate(version) { Some(position) } else { None }
    }

    pub fn is_visible(&self, version: Version, at: Version) -> bool {
        self.committed_at(version).is_some_and(|position| position <= at)
    }

    /// A snapshot sees all versions below the result. `None` if it sees all up to its own position.
    #[inline]
    pub fn first_hidden(&self, at: Version) -> Option<Version> {
        let first = if at < self.last_commit { Some(self.fates[0].0) } else { self.first_uncommitted };
        first.filter(|first| *first <= at)
    }

    fn summarize(&mut self) {
        let committed_at = |fate: &Fate| if let Fate::Committed(position) = fate { Some(*position) } else { None };
        self.first_uncommitted = self.fates.iter().find(|(_, fate)| committed_at(fate).is_none()).map(|part| part.0);
        self.last_commit = self.fates.iter().filter_map(|(_, fate)| committed_at(fate)).max().unwrap_or(0);
    }
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Stages {
    open: BTreeMap<StageId, OpenStage>,
    ended: BTreeMap<StageId, (Version, Ending)>,
    pub parts: Arc<Parts>,
}

impl Stages {
    pub fn load(storage: &impl Storage) -> Result<Self, Error> {
        let (mut stages, mut parts) = (Self::default(), Parts::default());
        for pair in storage.scan(layout::stages()) {
            let (key, value) = pair?;
            match layout::parse_stage_key(&key).ok_or_else(|| invalid(format!("{key:02x?} is no key of a stage")))? {
                (id, None) => stages.insert(id, FORMAT.deserialize(&value).map_err(storage::Error::from)?),
                (id, Some(position)) => {
                    let fate =
                        stages.fate(id).ok_or_else(|| invalid(format!("the part at {position} has no stage")))?;
                    parts.fates.push((position, fate));
                }
            }
        }
        parts.fates.sort_unstable_by_key(|(position, _)| *position);
        parts.summarize();
        Ok(Self { parts: Arc::new(parts), ..stages })
    }

    pub fn get(&self, id: StageId) -> Option<Stage> {
        let ended = || self.ended.get(&id).map(|&(position, ending)| Stage::Ended(position, ending));
        self.open.get(&id).cloned().map(Stage::Open).or_else(ended)
    }

    pub fn open(&self) -> &BTreeMap<StageId, OpenStage> {
        &self.open
    }

    fn fate(&self, id: StageId) -> Option<Fate> {
        match self.ended.get(&id) {
            Some(&(position, Ending::Committed)) => Some(Fate::Committed(position)),
            Some(&(position, _)) => Some(Fate::Aborted(position)),
            None => self.open.contains_key(&id).then_some(Fate::Open(id)),
        }
    }

    fn insert(&mut self, id: StageId, stage: Stage) {
        match stage {
            Stage::Open(open) => drop(self.open.insert(id, open)),
            Stage::Ended(position, ending) => {
                self.open.remove(&id);
                self.ended.insert(id, (position, ending));
            }
        }
    }

    /// Follows changes that are stored now.
    pub fn apply(&mut self, Changes { stages, part }: Changes) {
        if stages.is_empty() {
            return;
        }
        let has_ended = stages.values().any(|stage| matches!(stage, Stage::Ended(..)));
        for (id, stage) in stages {
            self.insert(id, stage);
        }
        let mut parts = std::mem::take(&mut self.parts);
        let changed = Arc::make_mut(&mut parts);
        changed.fates.extend(part.map(|(id, position)| (position, Fate::Open(id))));
        if has_ended {
            for (_, fate) in &mut changed.fates {
                if let Fate::Open(id) = *fate {
                    *fate = self.fate(id).expect("each part has its stage");
                }
            }
            changed.summarize();
        } else {
            changed.first_uncommitted = changed.first_uncommitted.or(part.map(|(_, position)| position));
        }
        self.parts = parts;
    }

    /// Whether a storage key is of a stage that has ended at the watermark or before.
    pub fn is_over(&self, key: &[u8], watermark: Version) -> bool {
        let ended = layout::parse_stage_key(key).and_then(|(id, _)| self.ended.get(&id));
        ended.is_some_and(|(position, _)| *position <= watermark)
    }

    /// The storage keys of all stages that are over.
    pub fn keys_to_forget(&self, storage: &impl Storage, watermark: Version) -> Result<Vec<Vec<u8>>, Error> {
        if self.ended.is_empty() {
            return Ok(Vec::new());
        }
        let mut keys = storage.scan_keys(layout::stages()).collect::<Result<Vec<_>, _>>()?;
        keys.retain(|key| self.is_over(key, watermark));
        Ok(keys)
    }

    /// Follows the removal of [`Stages::keys_to_forget`].
    pub fn forget(&mut self, watermark: Version) {
        self.ended.retain(|_, (position, _)| *position > watermark);
        let parts = Arc::make_mut(&mut self.parts);
        parts.fates.retain(|(_, fate)| !matches!(*fate, Fate::Committed(end) | Fate::Aborted(end) if end <= watermark));
        parts.summarize();
    }
}

/// What one position changes about stages. It is stored in the batch of that position.
#[derive(Default)]
pub(super) struct Changes {
    pub stages: BTreeMap<StageId, Stage>,
    /// A new part, and its position.
    pub part: Option<(StageId, Version)>,
}

impl Changes {
    pub fn ending(ids: impl IntoIterator<Item = StageId>, position: Version, ending: Ending) -> Self {
        Self { stages: ids.into_iter().map(|id| (id, Stage::Ended(position, ending))).collect(), part: None }
    }

    #[inline]
    pub fn add_to(&self, batch: &mut storage::Batch) -> Result<(), storage::Error> {
        for (id, stage) in &self.stages {
            batch.set(layout::stage_key(*id, None), FORMAT.serialize(stage)?);
        }
        if let Some((id, position)) = self.part {
            batch.set(layout::stage_key(id, Some(position)), Vec::new());
        }
        Ok(())
    }
}
