//! A backup that is taken slowly. It must restore to the data that its node had at its first part.

use engine::mvcc::{self, Store};
use engine::node::{Backup, BackupError, BackupReader, BackupStep, Freshness, RestoreError};
use sim_core::report::Counts;

use super::machine::{STORAGE, STORE, files, new_disk};
use super::model::Model;
use super::world::Phase;
use super::{Broken, count_outcome};
use engine::node::Node;

const PATIENCE_TICKS: u64 = 20;

pub struct RunningBackup {
    backup: Backup,
    pub first_round: u64,
    /// What was committed when it began.
    least_position: u64,
    digest: u64,
    file: Vec<u8>,
}

impl RunningBackup {
    pub fn begin(node: &Node, round: u64, model: &Model) -> Self {
        let backup = node.begin_backup(PATIENCE_TICKS, false);
        Self { backup, first_round: round, least_position: model.position(), digest: 0, file: Vec::new() }
    }

    /// Fetches a part. Returns whether more are to come.
    pub fn step(
        &mut self,
        node: &mut Node,
        phase: Phase,
        model: &mut Model,
        counts: &mut Counts,
    ) -> Result<bool, Broken> {
        let id = node.id();
        let unusable = |reason: String| Broken::safety("backups", "unusable", format!("a backup of n{id}: {reason}"));
        match node.continue_backup(&mut self.backup) {
            Ok(BackupStep::Waiting) => Ok(true),
            Ok(BackupStep::Part(part)) => {
                if self.file.is_empty() {
                    let is_current = node.machine().applied() >= self.least_position;
                    model
                        .require(is_current, "stale-backup", || format!("n{id} lacks entry {}", self.least_position))?;
                    self.digest = node.machine().store().digest()?;
                }
                self.file.extend(part);
                Ok(true)
            }
            Ok(BackupStep::Ended) => {
                let digest = self.restored_digest().map_err(|error| unusable(error.to_string()))?;
                model.require(digest == self.digest, "wrong-backup", || format!("a backup of n{id} has other data"))?;
                count_outcome(counts, true);
                Ok(false)
            }
            Err(BackupError::Unconfirmed | BackupError::NoData | BackupError::Interrupted)
                if !phase.is_calm_since(self.first_round) =>
            {
                count_outcome(counts, false);
                Ok(false)
            }
            Err(error) => Err(unusable(error.to_string())),
        }
    }

    fn restored_digest(&self) -> Result<u64, RestoreError> {
        let files = files(&new_disk(0, 0));
        let open = || STORAGE.open(files.clone(), STORE, Freshness::Kept).map_err(mvcc::Error::from);
        BackupReader::new(&self.file[..])?.load(open()?, |_| {})?;
        Ok(Store::new(open()?)?.digest()?)
    }
}
