//! Judges the committed entries: each needs a reason to be in the log, and a node must decide it as [`Decisions`] does.

use std::collections::{BTreeMap, BTreeSet};

use engine::mvcc::Version;
use engine::node::protocol::next_transaction;
use engine::node::{Abort, Command, Decided};
use engine::raft::{Index, NodeId, Payload, Raft};

use super::Breach;
use super::table::LockRecord;
use crate::universe::orrery::decisions::{Decision, Decisions, Transaction};

/// How an entry ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    Committed(Version),
    Conflict,
    TooOld,
    Resolved,
    Superseded,
    Expired,
}

impl Fate {
    fn of(fate: &Result<Version, Abort>) -> Self {
        match fate {
            Ok(version) => Self::Committed(*version),
            Err(Abort::Conflict { .. }) => Self::Conflict,
            Err(Abort::TooOld { .. }) => Self::TooOld,
            Err(Abort::Resolved) => Self::Resolved,
            Err(Abort::Superseded) => Self::Superseded,
            Err(Abort::Expired) => Self::Expired,
        }
    }

    fn words(self) -> String {
        match self {
            Self::Committed(version) => format!("committed at {version}"),
            Self::Conflict => "lost a conflict".to_owned(),
            Self::TooOld => "a snapshot below the watermark".to_owned(),
            Self::Resolved => "been aborted by a question about its outcome".to_owned(),
            Self::Superseded => "been followed by a later one of its client".to_owned(),
            Self::Expired => "expired".to_owned(),
        }
    }
}

#[derive(Default)]
pub struct History {
    retention: Option<u64>,
    outcome_retention: Option<u64>,
    /// The last entry of the files with which the cluster began. Another host wrote those, with other options.
    inherited: Option<Index>,
    /// The last entry that was decided.
    applied: Index,
    pub decisions: Decisions,
    /// Whether time or bytes can end the history before `retention` does.
    pub has_other_limits: bool,
    /// The members after the last entry.
    members: BTreeSet<NodeId>,
    /// The nodes that have ever run the next version.
    pub upgraded: BTreeSet<NodeId>,
    /// The aborts that a client may be told of.
    aborts: BTreeSet<(Transaction, Fate)>,
    /// The transactions whose outcome a gateway has a reason to ask the log for.
    doubts: BTreeSet<Transaction>,
    /// The decisions that were not yet compared with those of a node.
    uncompared: BTreeMap<Index, Fate>,
}

impl History {
    pub fn new(nodes: NodeId, retention: Option<u64>, outcome_retention: Option<u64>) -> Self {
        Self { members: (1..=nodes).collect(), retention, outcome_retention, ..Self::default() }
    }

    /// These nodes are no members until an entry names them.
    pub fn without(mut self, joiners: &BTreeSet<NodeId>) -> Self {
        self.members.retain(|id| !joiners.contains(id));
        self
    }

    /// A node opens with a log up to this index. Only the first call counts. `is_setup` says that these entries are the setup of
    /// a scenario file. They decide nothing about later ones, because no transaction has an older snapshot.
    pub fn begin_after(&mut self, index: Index, is_setup: bool) {
        if self.inherited.is_none() && is_setup {
            self.applied = index;
        }
        self.inherited.get_or_insert(index);
    }

    pub fn watermark(&self) -> Version {
        self.decisions.watermark
    }

    pub fn has_aborted(&self, transaction: Transaction, fate: Fate) -> bool {
        self.aborts.contains(&(transaction, fate))
    }

    pub fn has_forgotten(&self, transaction: Transaction) -> bool {
        matches!(self.decisions.outcome(transaction), Some((Err(Abort::Expired | Abort::Superseded), _)))
    }

    pub fn doubt(&mut self, transaction: Transaction) {
        self.doubts.insert(transaction);
    }

    /// Decides the entries that a node has applied, unless another node was faster.
    pub fn follow(&mut self, raft: &Raft, applied: Index, locks: &LockRecord) -> Result<(), Breach> {
        while self.applied < applied
            && let Some(entry) = raft.entry(self.applied + 1)
        {
            if let Payload::Members(members) = &entry.payload {
                self.members = (1..=NodeId::MAX).filter(|&id| members.contains(id)).collect();
            }
            if let Some(bytes) = entry.payload.command() {
                let command = Command::decode(bytes).expect("the node has applied the command");
                self.apply(entry.index, command)?;
                locks.check_commit(entry.index, bytes)?;
            }
            self.applied = entry.index;
        }
        Ok(())
    }

    /// Compares the decisions of a node with those of the model. The monitor of Raft compares the nodes with each other.
    pub fn compare(&mut self, applied: &[(Index, Option<Decided>)]) -> Result<(), Breach> {
        for (index, decided) in applied {
            let (Some(right), Some(Decided { client, transaction, fate })) = (self.uncompared.remove(index), decided)
            else {
                continue;
            };
            let given = Fate::of(fate);
            let anomaly = match (given, right) {
                _ if given == right => continue,
                (Fate::Conflict, Fate::Committed(_)) => "false-conflict",
                (Fate::Committed(_), Fate::Conflict) => "missed-conflict",
                _ => "wrong-outcome",
            };
            let message = format!(
                "at entry {index}, the node decides that transaction {transaction} of client {client} has {}, but by the log it \
                 has {}",
                given.words(),
                right.words()
            );
            return Err(Breach::new(anomaly, *client, message));
        }
        Ok(())
    }

    pub(super) fn apply(&mut self, index: Index, command: Command) -> Result<(), Breach> {
        match &command {
            Command::Resolve { client, transaction } => self.check_resolve(index, (*client, *transaction))?,
            Command::Vacuum { watermark, vacuum } if vacuum.is_full && *watermark <= vacuum.position => {}
            Command::Collect { watermark } | Command::Vacuum { watermark, .. } => {
                self.check_collection(index, *watermark)?;
            }
            Command::Expire { horizon, .. } => self.check_expiry(index, *horizon)?,
            Command::Upgrade { .. } => self.check_upgrade(index)?,
            _ => {}
        }
        let Some(Decision { decided, settled, terms, .. }) = self.decisions.apply(index, command) else {
            return Ok(());
        };
        let transaction = (decided.client, decided.transaction);
        let fate = Fate::of(&decided.fate);
        let is_new_abort = settled.is_none() && decided.fate.is_err();
        // The gateway repeats an attempt, so the client must not hear of a conflict. It may give up on old snapshots.
        if is_new_abort && (!terms.is_attempt || fate == Fate::TooOld) {
            self.aborts.insert((transaction, fate));
        }
        // The transaction goes on. If it fails later, its gateway asks for the outcome.
        if terms.is_step || (is_new_abort && terms.is_attempt) {
            self.doubt(transaction);
        }
        self.uncompared.insert(index, fate);
        Ok(())
    }

    fn is_inherited(&self, index: Index) -> bool {
        self.inherited.is_some_and(|last| index <= last)
    }

    fn check_resolve(&self, index: Index, transaction @ (client, number): Transaction) -> Result<(), Breach> {
        if !self.doubts.contains(&transaction) && !self.is_inherited(index) {
            let message = format!(
                "entry {index} aborts transaction {number} of client {client}, which has lost neither its session, nor its \
                 locks, nor an answer"
            );
            return Err(Breach::new("abort-without-doubt", client, message));
        }
        Ok(())
    }

    /// A member that the upgrade leaves behind stops with an error. Only a node that was no member then may be too old.
    fn check_upgrade(&self, index: Index) -> Result<(), Breach> {
        let Some(id) = self.members.difference(&self.upgraded).next() else { return Ok(()) };
        let message = format!("entry {index} raises the cluster version, though node {id} has never supported it");
        Err(Breach { anomaly: "premature-upgrade", client: None, message })
    }

    fn check_collection(&self, index: Index, watermark: Version) -> Result<(), Breach> {
        let is_due = self.retention.is_some_and(|retention| watermark.saturating_add(retention) < index);
        if !is_due && watermark > self.decisions.watermark && !self.has_other_limits && !self.is_inherited(index) {
            let message = format!("entry {index} moves the watermark to {watermark}, which the retention still covers");
            return Err(Breach { anomaly: "early-collection", client: None, message });
        }
        Ok(())
    }

    fn check_expiry(&self, index: Index, horizon: u64) -> Result<(), Breach> {
        let oldest_kept = self.outcome_retention.map(|retention| next_transaction(0, index.saturating_sub(retention)));
        if oldest_kept.is_none_or(|oldest| horizon > oldest) && !self.is_inherited(index) {
            let message = format!("entry {index} lets the transactions below {horizon} expire, which are still recent");
            return Err(Breach { anomaly: "early-expiry", client: None, message });
        }
        Ok(())
    }
}
