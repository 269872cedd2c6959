//! Step checks of the state machine: its copies against the store, and the records of clients before and after an entry.

use super::{Applied, Decided, EXPIRY, EXPIRY_KEY, Machine, VERSION_KEY};
use crate::mvcc::{self, Stage, Version};
use crate::node::VERSION;
use crate::node::command::Command;
use crate::node::expiry::Expiry;
use crate::node::protocol::ClientId;
use crate::raft::Entry;
use crate::storage::{self};

/// The state that a command has met.
pub(in crate::node) struct Before {
    command: Command,
    horizon: u64,
    watermark: Version,
    /// Clients whose records the command may change, each with the number of its last transaction.
    records: Vec<(ClientId, u64)>,
}

impl Machine {
    pub(in crate::node) fn check_copies(&self) -> Result<(), mvcc::Error> {
        let version = self.store().get_meta(VERSION_KEY)?.map_or(VERSION, |bytes| bytes[0]);
        assert_eq!(self.version, version, "the cluster version is not that of the store");
        let stored = self.store().get_meta(EXPIRY_KEY)?;
        let expiry = match stored {
            Some(bytes) => EXPIRY.deserialize(&bytes).map_err(storage::Error::from)?,
            None => Expiry::default(),
        };
        assert_eq!(self.expiry, expiry, "the horizon is not that of the store");
        Ok(())
    }

    /// `None` unless [`Machine::check_applied`] is to follow this entry.
    pub(in crate::node) fn note_before(&self, entry: &Entry) -> Result<Option<Before>, mvcc::Error> {
        let Some(bytes) = entry.payload.command() else { return Ok(None) };
        if !should_check!("a transaction is decided once, and its record tells how", 128 + bytes.len() / 16) {
            return Ok(None);
        }
        let command = Command::decode(bytes).map_err(storage::Error::from)?;
        let records = match command {
            Command::Commit { client, .. }
            | Command::CommitAt { client, .. }
            | Command::CommitLocked { client, .. }
            | Command::CommitExtended { client, .. }
            | Command::CommitStep { client, .. }
            | Command::Resolve { client, .. } => {
                self.record(client)?.map(|record| (client, record.transaction)).into_iter().collect()
            }
            Command::Expire { .. } => self.records(self.expiry.next.unwrap_or(0), 16)?,
            _ => Vec::new(),
        };
        let watermark = self.store().watermark();
        Ok(Some(Before { command, horizon: self.expiry.horizon, watermark, records }))
    }

    pub(in crate::node) fn check_applied(&self, before: &Before, applied: Option<&Applied>) -> Result<(), mvcc::Error> {
        let index = self.applied;
        assert!(self.expiry.horizon >= before.horizon, "entry {index} moves the horizon back");
        assert!(self.store().watermark() >= before.watermark, "entry {index} moves the watermark back");
        for &(client, earlier) in before.records.iter().filter(|(_, number)| *number >= self.expiry.horizon) {
            let later = self.record(client)?.map(|record| record.transaction);
            assert!(later >= Some(earlier), "the record of client {client} goes from {earlier} to {later:?}");
        }
        if let Command::CommitExtended { stage: Some(stage), .. }
        | Command::CommitStep { stage: Some(stage), .. }
        | Command::Abandon { stage } = before.command
        {
            let state = self.store().stage(stage);
            assert!(!matches!(state, Some(Stage::Open(_))), "entry {index} leaves {stage:?} open");
        }
        applied.map_or(Ok(()), |applied| self.check_decision(before, &Decided::from(applied)))
    }

    fn check_decision(&self, before: &Before, decided: &Decided) -> Result<(), mvcc::Error> {
        let Decided { client, transaction, .. } = *decided;
        let was_decided = transaction < before.horizon || before.records.iter().any(|&(_, last)| transaction <= last);
        let commits = decided.fate == Ok(self.applied);
        assert!(!(was_decided && commits), "{decided:?} was decided before");

        let notifications = match &before.command {
            Command::CommitExtended { notifications, .. } if commits => notifications.len(),
            _ => 0,
        };
        assert_eq!(self.deliveries.len(), notifications, "{decided:?} delivers other notifications than it commits");

        let goes_on = match before.command {
            _ if was_decided => false,
            Command::CommitStep { .. } => true,
            Command::CommitLocked { is_attempt, .. } | Command::CommitExtended { is_attempt, .. } => {
                is_attempt && !commits
            }
            _ => false,
        };
        assert_eq!(self.was_attempt(), goes_on, "the gateway is wrong about whether {decided:?} is final");
        let outcome = self.outcome(client, transaction)?;
        let recorded = outcome.map(|outcome| Decided::from(&Applied { client, transaction, outcome }));
        assert_eq!(recorded.as_ref(), (!goes_on).then_some(decided), "a retry would get another answer");
        Ok(())
    }
}
