//! Commits that are too large for one entry of the log.
//!
//! While a transaction runs, its writes spill into the store of its gateway. At COMMIT the gateway sends them through the log in
//! parts, and each replica stores these as a *stage* that nobody sees. One more entry then commits the stage. So a node
//! holds and applies only one part at a time, and others commit between two parts.
//!
//! | the gateway finds its stage | and |
//! | --- | --- |
//! | without the part that it has sent last | waits, and sends that part again after a while |
//! | with all parts that it has sent | sends the next part, or after the last one the commit |
//! | aborted | sends the commit at once, which fails like any other and so decides the transaction |
//!
//! Until the gateway has sent the commit, the transaction can have no effect. A stage that is left open takes space and holds
//! the watermark back. So a gateway that gives up abandons its stage, and the leader abandons any stage that gets no more parts.
//!
//! A node sends nothing while it applies a part, and on a slow disk that can outlast an election timeout. So each node begins a
//! [grace period](crate::raft::Raft::expect_silence) when it logs a part, and again when it applies it. If the leader changes all
//! the same, the stage stays in the log, and its commit reclaims its locks (`locks/reclaim.rs`).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::command::Command;
use super::commits::{Request, unencodable};
use super::gateway::Gateway;
use super::interruptions::cancelled;
use super::machine::Machine;
use super::protocol::ClientId;
use super::room::Demand;
use super::session::Waiting;
use super::{Error, Node, Ready};
use crate::disk::Disk;
use crate::mvcc::{Effect, Outgoing, StageId, Txn, Version};
use crate::raft::{self, Entry, Role};
use crate::sql::Failure;
use crate::storage::{self};
use engine_base::mix::splitmix64;

/// A stage is abandoned when its gateway could have sent the next part so many times.
const ATTEMPTS: u64 = 30;

/// A part gets an election timeout of grace for so many bytes, which are about one row. With a small cache, each row costs syncs.
const BYTES_PER_TIMEOUT: usize = 128;
/// The longest grace period, in election timeouts. A leader that fails during a large commit is replaced so much later.
const MAX_GRACE: usize = 8;

/// For how many ticks a node may be silent because it applies the parts among these entries.
pub(super) fn grace_ticks(entries: &[Entry], options: &raft::Options) -> u32 {
    let parts = entries.iter().filter_map(|entry| entry.payload.command()).filter(|command| Command::is_part(command));
    let bytes: usize = parts.map(|part| part.len()).sum();
    options.election_ticks.saturating_mul((bytes / BYTES_PER_TIMEOUT).min(MAX_GRACE) as u32)
}

/// The stages of a gateway.
pub(super) struct Stages {
    /// Counts them, from a start that no other gateway has.
    count: u64,
    /// The stages whose commit is not sent yet, and their clients.
    clients: BTreeMap<StageId, ClientId>,
}

impl Stages {
    pub fn new(start: u64) -> Self {
        Self { count: start, clients: BTreeMap::new() }
    }

    pub fn has(&self, staging: &Staging) -> bool {
        self.clients.get(&staging.outgoing.stage()) == Some(&staging.request.client)
    }
}

/// A commit whose parts are on their way.
pub(super) struct Staging {
    pub request: Request,
    outgoing: Outgoing,
}

impl Staging {
    pub fn snapshot(&self) -> Version {
        self.outgoing.snapshot()
    }
}

/// For each open stage: how many parts it has, and the tick at which the leader first saw that number.
#[derive(Default)]
pub(super) struct Progress(BTreeMap<StageId, (u64, u64)>);

impl Gateway {
    pub(super) fn needs_stage(&self, txn: &Txn, effect: Effect) -> bool {
        txn.spill_id().is_some() || self.options.stages_commits() && txn.is_larger_than(self.part_bytes(0, effect))
    }

    /// The size of a part. On a full disk, removals go in parts that fit, because a B+ tree can free its log between them.
    fn part_bytes(&self, number: u64, effect: Effect) -> usize {
        let most = self.options.part_bytes(number);
        if effect == Effect::Adds {
            return most;
        }
        // No key of a row has less than four bytes.
        let fits = |&bytes: &usize| self.check_room(Demand { effect, keys: bytes / 4 + 1, bytes: 2 * bytes }).is_ok();
        std::iter::successors(Some(most), |bytes| (*bytes > 1).then_some(bytes / 2)).find(fits).unwrap_or(most)
    }

    /// The first part leaves with [`Gateway::continue_stages`].
    pub(super) fn begin_stage(&mut self, request: Request, txn: Txn) {
        let client = request.client;
        self.stages.count = self.stages.count.wrapping_add(1);
        let outgoing = Outgoing::new(StageId(splitmix64(self.stages.count)), txn);
        self.stages.clients.insert(outgoing.stage(), client);
        self.session(client).waiting = Waiting::Stage(Box::new(Staging { request, outgoing }));
    }

    /// Takes the commit of a client, if it is sending parts. The part under way is not sent again.
    pub(super) fn take_staging(&mut self, client: ClientId) -> Option<Box<Staging>> {
        let waiting = &mut self.sessions.get_mut(&client)?.waiting;
        match std::mem::replace(waiting, Waiting::Nothing) {
            Waiting::Stage(staging) => {
                self.proposals.remove((client, staging.request.transaction));
                Some(staging)
            }
            other => {
                *waiting = other;
                None
            }
        }
    }

    /// Sends what comes next for each stage whose last part is applied. Returns whether there was one.
    pub(super) fn continue_stages(&mut self, machine: &Machine, out: &mut Ready) -> Result<bool, Error> {
        if self.stages.clients.is_empty()
            || self.stages.clients.iter().all(|(&id, &client)| self.awaits_part(id, client, machine))
        {
            return Ok(false);
        }
        let mut has_moved = false;
        for (id, client) in std::mem::take(&mut self.stages.clients) {
            let Staging { outgoing, request } = match self.sessions.get(&client).map(|it| &it.waiting) {
                Some(Waiting::Stage(staging)) if staging.outgoing.stage() == id => &**staging,
                _ => {
                    self.proposals.send(abandon(id)?);
                    continue;
                }
            };
            self.stages.clients.insert(id, client);
            let is_cancelled = self.sessions[&client].is_cancelled();
            let is_aborted =
                outgoing.snapshot() < machine.store().watermark() || machine.store().parts_of(id).is_none();
            if self.awaits_part(id, client, machine) {
                continue;
            }
            let (transaction, retry) = (request.transaction, request.retry);
            let staging = self.take_staging(client).expect("just found");
            match if is_cancelled { Err(cancelled().into()) } else { self.send_next(staging, is_aborted, machine) } {
                Ok(()) => {}
                Err(Failure::Sql(error)) => self.fail_alone(client, transaction, retry, error, out)?,
                Err(Failure::Storage(error)) => return Err(error.into()),
            }
            has_moved = true;
        }
        Ok(has_moved)
    }

    /// Whether a stage can only wait, because its last part is not applied yet.
    fn awaits_part(&self, id: StageId, client: ClientId, machine: &Machine) -> bool {
        let Some(Waiting::Stage(staging)) = self.sessions.get(&client).map(|it| &it.waiting) else { return false };
        let (outgoing, store) = (&staging.outgoing, machine.store());
        outgoing.stage() == id
            && !self.sessions[&client].is_cancelled()
            && outgoing.snapshot() >= store.watermark()
            && store.parts_of(id).is_some_and(|applied| applied < outgoing.parts())
    }

    fn send_next(&mut self, mut staging: Box<Staging>, is_aborted: bool, machine: &Machine) -> Result<(), Failure> {
        let bytes = self.part_bytes(staging.outgoing.parts(), staging.request.effect);
        let part = if is_aborted { None } else { machine.store_to_spill().next_part(&mut staging.outgoing, bytes)? };
        let Some(part) = part else {
            let Staging { request, outgoing, .. } = *staging;
            let stage = outgoing.stage();
            self.propose(request, outgoing.into_rest(), Some(stage))?;
            self.stages.clients.remove(&stage);
            return Ok(());
        };
        probe!("a commit has sent a part");
        let (Request { client, transaction, .. }, keys) = (&staging.request, part.writes.len());
        let key @ (client, _) = (*client, *transaction);
        let command = Command::Stage(part).encode().map_err(|error| unencodable(&error))?;
        self.admit(staging.request.effect, keys, &command)?;
        self.proposals.add(key, command, self.now);
        self.session(client).waiting = Waiting::Stage(staging);
        Ok(())
    }
}

fn abandon(stage: StageId) -> Result<Arc<[u8]>, storage::Error> {
    Ok(Command::Abandon { stage }.encode()?)
}

impl Node {
    /// Removes some spilled writes of transactions that have ended. Returns whether there were any.
    pub(super) fn discard_spilled(&self) -> Result<bool, Error> {
        let mut store = self.machine.store_to_spill();
        store.end_dropped_spills();
        Ok(store.has_leftovers() && !self.disk.is_behind() && store.discard_step(None)?)
    }

    /// As the leader, proposes to abandon the stages that have got no part for too long.
    pub(super) fn abandon_stages(&mut self) -> Result<(), Error> {
        let before = std::mem::take(&mut self.stage_progress.0);
        if self.raft.role() != Role::Leader {
            return Ok(());
        }
        let (now, limit) = (self.gateway.now, ATTEMPTS.saturating_mul(self.config.gateway.resend_ticks));
        for (stage, open) in self.machine.store().open_stages() {
            let since = before.get(&stage).filter(|(parts, _)| *parts == open.parts).map_or(now, |(_, since)| *since);
            self.stage_progress.0.insert(stage, (open.parts, since));
            if now - since >= limit {
                probe!("a stage without a gateway was abandoned");
                self.leader.propose(abandon(stage)?, &mut self.raft);
            }
        }
        Ok(())
    }
}
