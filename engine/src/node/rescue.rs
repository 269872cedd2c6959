//! Makes a new single node from the store of one whose log is damaged or lost.
//!
//! The store has a prefix of the log's entries. The entries after it are applied as far as the old log still has them without
//! a gap. The new log then begins at that index, as if it had been compacted there.

use std::sync::Arc;

use super::repair::DIR;
use super::{Command, Error, Machine};
use crate::disk::AnyDisk;
use crate::mvcc::{Store, Time};
use crate::raft::{Base, Entry, HardState, Index, Log, Opened, Payload, Term};
use crate::sql::sequence::State;
use crate::storage::{self, AnyStorage, Storage};

/// What a [`rescue()`] has kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rescued {
    /// The last entry that the store had.
    pub stored: Index,
    /// The last entry that the new node has.
    pub applied: Index,
    /// The last entry of which the old log has a trace. If it is higher than `applied`, the entries between are lost.
    pub logged: Index,
    /// The time of the last commit that the new node has; 0 if none had a time.
    pub time: Time,
}

/// Continues `store`, a copy of the store of the node on `from`, with what is left of that node's log. Writes a new log to the
/// empty disk `to`. Only reads `from`. The new node is the only voter of a new cluster, and must never meet the old peers.
///
/// The new node's term is at least the one that `term_of` returns for each transaction number that the store remembers. A
/// host that derives these numbers from terms so never uses one again.
pub fn rescue(from: &AnyDisk, to: &AnyDisk, store: AnyStorage, term_of: fn(u64) -> Term) -> Result<Rescued, Error> {
    rescue_at(None, from, to, store, term_of)
}

/// Like [`rescue()`]. With the present time, the new node also skips the ids of transactions that the old one may have given out in
/// the entries that are lost.
pub fn rescue_at(
    now: Option<Time>,
    from: &AnyDisk,
    to: &AnyDisk,
    store: AnyStorage,
    term_of: fn(u64) -> Term,
) -> Result<Rescued, Error> {
    let salvaged = Log::salvage(from, DIR)?;
    let mut machine = Machine::new(Store::new(store)?, u64::MAX);
    machine.load()?;
    let stored = machine.applied();
    while let Some(entry) = salvaged.entries.get(&(machine.applied() + 1)) {
        machine.apply(entry)?;
    }
    let skipped = now.map(|now| State::after_lost_transaction_ids(&machine.store(), now)).transpose()?;
    machine.flush()?;
    machine.replace(|store| store.storage_mut().close())?;
    let terms = machine.records(0, usize::MAX)?.into_iter().map(|(_, transaction)| term_of(transaction));
    let term = terms.fold(salvaged.term.max(1), Term::max);
    let applied = machine.applied();
    let payload = Payload::Base(Arc::new(Base { members: None, reinstated: [].into() }));
    let base = (applied > 0).then_some(Entry { index: applied, term, payload });
    Log::format_from(to.clone(), DIR, HardState { term, ..HardState::default() }, base.as_ref())?;
    if let Some(state) = skipped {
        let payload = Payload::Command(Command::Sequence(state).encode().map_err(storage::Error::from)?);
        let mut log = match Log::open(to.clone(), DIR)? {
            Opened::Whole(log, _) => log,
            Opened::Lost(_, error) => return Err(error.into()),
        };
        log.append(None, &[Entry { index: applied + 1, term, payload }])?;
        log.sync()?;
    }
    let store = machine.store();
    let time = store.era().clock_time(store.time());
    Ok(Rescued { stored, applied, logged: salvaged.last_index, time })
}
