//! VACUUM and CHECKPOINT on a node, and the other work on the store that no client waits for.
//!
//! 1. The statement stops with `VACUUM_FIRST`, and its gateway asks for a [`Vacuum`] with each [report](super::readers).
//! 2. The leader chooses the watermark, and proposes [`Command::Vacuum`](super::Command::Vacuum).
//! 3. Each replica collects the garbage, a step in each turn. After VACUUM FULL it then shrinks its files.
//! 4. When the gateway's own replica is done, the statement runs again, and succeeds.
//!
//! A command that comes twice gives up no more than the first one, because it names the position of the statement.
//!
//! CHECKPOINT stops and waits in the same way. It concerns only the gateway's own store, so it needs no command.

use serde::{Deserialize, Serialize};

use super::commits::SPARE_SPACE;
use super::gateway::Gateway;
use super::job::Done;
use super::protocol::ClientId;
use super::session::Waiting;
use super::{Error, Node, Ready};
use crate::disk::Disk;
use crate::mvcc::{self, Store, Version};
use crate::sql::locking::Next;
use crate::sql::{self, SqlState};
use crate::storage::{Checkpoint, Progress, Storage};

/// What a VACUUM asks for. A greater one goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Vacuum {
    /// Whether it gives up the history before `position`, and shrinks the files.
    pub is_full: bool,
    /// The snapshot of the statement.
    pub position: Version,
}

/// A statement that waits for its [`Vacuum`], or for a checkpoint.
pub(super) struct VacuumWait {
    done: Done,
    vacuum: Vacuum,
    stage: Stage,
    /// With this, it fails in the next turn.
    error: Option<sql::Error>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Asking,
    /// Up to this watermark.
    Collecting(Version),
    Shrinking,
    Checkpointing(Checkpoint),
    Checkpointed,
}

impl VacuumWait {
    pub fn statement(&self) -> &Done {
        &self.done
    }

    /// Unlike a VACUUM, it can belong to a transaction that still needs its snapshot.
    pub fn is_checkpoint(&self) -> bool {
        matches!(self.stage, Stage::Checkpointing(_) | Stage::Checkpointed)
    }

    pub fn into_statement(self) -> Done {
        self.done
    }

    /// Lets the statement fail in the next turn. What it has begun goes on.
    pub fn end_with(&mut self, error: sql::Error) {
        self.error = Some(error);
    }
}

#[derive(Default)]
pub(super) struct Vacuums {
    /// See [`Config::history`](super::Config::history).
    pub are_served: bool,
    /// The clients that wait for one, or did.
    clients: Vec<ClientId>,
    /// The store shrinks when it is collected up to this watermark.
    shrink_after: Option<Version>,
    is_shrinking: bool,
}

impl Vacuums {
    /// Lets the store shrink, as after VACUUM FULL, when it is collected up to this watermark.
    pub fn shrink_after(&mut self, watermark: Version) {
        self.shrink_after = Some(watermark);
    }

    pub fn has(&self, client: ClientId) -> bool {
        self.clients.contains(&client)
    }
}

impl Gateway {
    pub(super) fn wait_for_vacuum(&mut self, mut done: Done) {
        let (client, variables) = (done.client, &done.variables);
        let inputs = variables.inputs().expect("only a session stops for a VACUUM");
        let is_full = inputs.wants_full_vacuum();
        let stage = if inputs.wants_checkpoint() { Stage::Checkpointing(Checkpoint::default()) } else { Stage::Asking };
        let vacuum = Vacuum { is_full, position: done.place.txn().snapshot() };
        let wait = VacuumWait { done, vacuum, stage, error: None };
        self.session(client).waiting = Waiting::Vacuum(Box::new(wait));
        self.vacuums.clients.push(client);
    }

    pub(super) fn wanted_vacuum(&self) -> Option<Vacuum> {
        let wanted = |client| match &self.sessions.get(client)?.waiting {
            Waiting::Vacuum(wait) if wait.stage == Stage::Asking => Some(wait.vacuum),
            _ => None,
        };
        self.vacuums.clients.iter().filter_map(wanted).max()
    }

    /// Whether the disk can take a new watermark. That makes room, so it may use most of what commits must leave.
    pub(super) fn has_space_to_collect(&self) -> bool {
        self.space.free.is_none_or(|free| free > SPARE_SPACE.get() as u64 / 4)
    }

    /// The log has served a VACUUM, and the watermark is this one now.
    pub(super) fn vacuum_decided(&mut self, served: Vacuum, watermark: Version) {
        if served.is_full {
            self.vacuums.shrink_after = Some(watermark);
        }
        self.for_vacuums(|wait| {
            let is_served = wait.vacuum.position <= served.position && (served.is_full || !wait.vacuum.is_full);
            if wait.stage == Stage::Asking && is_served {
                wait.stage = Stage::Collecting(watermark);
            }
        });
    }

    fn vacuum_wait(&mut self, client: ClientId) -> Option<&mut VacuumWait> {
        match &mut self.sessions.get_mut(&client)?.waiting {
            Waiting::Vacuum(wait) => Some(wait),
            _ => None,
        }
    }

    fn for_vacuums(&mut self, mut change: impl FnMut(&mut VacuumWait)) {
        for client in &self.vacuums.clients {
            if let Some(Waiting::Vacuum(wait)) = self.sessions.get_mut(client).map(|session| &mut session.waiting) {
                change(wait);
            }
        }
    }

    /// Continues the statements that have an error or of which `outcome` tells the end. Returns whether there were any.
    fn end_vacuums(
        &mut self,
        outcome: impl Fn(&VacuumWait) -> Option<Result<(), sql::Error>>,
        out: &mut Ready,
    ) -> Result<bool, Error> {
        let mut has_ended = false;
        for client in std::mem::take(&mut self.vacuums.clients) {
            let Some(session) = self.sessions.get_mut(&client) else { continue };
            let Waiting::Vacuum(wait) = &session.waiting else { continue };
            let Some(result) = wait.error.clone().map(Err).or_else(|| outcome(wait)) else {
                self.vacuums.clients.push(client);
                continue;
            };
            let Waiting::Vacuum(wait) = std::mem::replace(&mut session.waiting, Waiting::Nothing) else {
                unreachable!("just matched")
            };
            let mut done = wait.done;
            done.variables.inputs().inspect(|inputs| inputs.grant_vacuum());
            done.place.begin_again();
            self.go_on(done, result.map(|()| Next::Again).map_err(Into::into), out)?;
            has_ended = true;
        }
        Ok(has_ended)
    }
}

impl Node {
    /// Does a step of the work on the store. Returns whether the next turn should follow at once.
    pub(super) fn maintain(&mut self) -> Result<bool, Error> {
        Ok(self.continue_checkpoints()? | self.continue_collection()? | self.continue_timed_checkpoint()?)
    }

    /// Whether a VACUUM, a CHECKPOINT or the count of a table is under way.
    pub(super) fn has_upkeep(&self) -> bool {
        let Vacuums { clients, shrink_after, is_shrinking, .. } = &self.gateway.vacuums;
        let counts = self.collector.as_ref().is_some_and(|it| it.census.finished() < it.census.begun());
        !clients.is_empty() || shrink_after.is_some() || *is_shrinking || counts || self.checkpoints.is_running()
    }

    /// Does a step for each CHECKPOINT that waits.
    fn continue_checkpoints(&mut self) -> Result<bool, Error> {
        if self.gateway.vacuums.clients.is_empty() {
            return Ok(false);
        }
        let mut has_written = false;
        for client in self.gateway.vacuums.clients.clone() {
            let stage = self.gateway.vacuum_wait(client).map(|wait| wait.stage);
            let Some(Stage::Checkpointing(mut checkpoint)) = stage else { continue };
            let progress = self.try_step(|store| Ok(store.storage_mut().checkpoint_step(&mut checkpoint)?))?;
            has_written |= progress == Some(Progress::More);
            let wait = self.gateway.vacuum_wait(client).expect("it was found just now");
            match progress {
                Some(Progress::Done) => wait.stage = Stage::Checkpointed,
                Some(_) => wait.stage = Stage::Checkpointing(checkpoint),
                None => wait.end_with(no_space()),
            }
        }
        self.gateway.space.is_current &= !has_written;
        self.draw_on_reserve()?;
        // A disk that is behind has not made the last step durable yet.
        let is_durable = !self.disk.is_behind();
        let outcome = |wait: &VacuumWait| {
            (wait.stage == Stage::Checkpointed).then(|| is_durable.then_some(()).ok_or_else(no_space))
        };
        let has_answered = self.gateway.end_vacuums(outcome, &mut self.out)?;
        if has_answered {
            self.advance()?;
        }
        Ok(has_answered || has_written)
    }

    /// Does a step of collecting garbage, and of shrinking the files.
    fn continue_collection(&mut self) -> Result<bool, Error> {
        if self.collector.is_none() || self.raft.lacks_state() {
            if !self.disk.is_behind() {
                self.machine.maintain()?;
            }
            return Ok(false);
        }
        // A turn without an input has not measured it yet.
        if self.is_new_turn {
            self.measure_space()?;
        }
        let collected = self.try_step(Store::maintain_step)?;
        let swept = self.machine.store().swept();
        let vacuums = &mut self.gateway.vacuums;
        if !vacuums.is_shrinking && vacuums.shrink_after.take_if(|watermark| *watermark <= swept).is_some() {
            vacuums.is_shrinking = true;
            self.gateway.for_vacuums(|wait| {
                if wait.vacuum.is_full && wait.stage != Stage::Asking {
                    wait.stage = Stage::Shrinking;
                }
            });
        }
        let shrunk = if self.gateway.vacuums.is_shrinking {
            self.try_step(|store| Ok(store.storage_mut().shrink_step()?))?
        } else {
            Some(Progress::Done)
        };
        self.gateway.vacuums.is_shrinking = shrunk.is_some_and(|progress| progress != Progress::Done);
        let has_space = self.gateway.has_space_to_collect();
        let outcome = |wait: &VacuumWait| match wait.stage {
            Stage::Asking => (!has_space).then(|| Err(no_space())),
            Stage::Collecting(watermark) if watermark <= swept => (!wait.vacuum.is_full).then_some(Ok(())),
            Stage::Collecting(_) => collected.is_none().then(|| Err(no_space())),
            Stage::Checkpointing(_) | Stage::Checkpointed => None,
            Stage::Shrinking => shrunk.map_or(Some(Err(no_space())), |it| (it == Progress::Done).then_some(Ok(()))),
        };
        let has_answered = self.gateway.end_vacuums(outcome, &mut self.out)?;
        if has_answered {
            self.advance()?;
        }
        let counts = match &mut self.collector {
            Some(collector) => collector.continue_count(&self.machine.store())?,
            None => false,
        };
        let has_written = [collected, shrunk].contains(&Some(Progress::More));
        self.gateway.space.is_current &= !has_written && !has_answered;
        Ok(has_answered || counts || has_written)
    }

    /// `None` if the disk has no space for the step.
    pub(super) fn try_step(
        &mut self,
        step: impl FnOnce(&mut Store) -> Result<Progress, mvcc::Error>,
    ) -> Result<Option<Progress>, Error> {
        self.draw_on_reserve()?;
        if self.disk.is_behind() {
            return Ok(None);
        }
        match self.machine.replace(step) {
            Err(mvcc::Error::Storage(error)) if error.is_full() => Ok(None),
            result => Ok(Some(result?)),
        }
    }
}

pub(crate) fn no_space() -> sql::Error {
    sql::Error::new(SqlState::DISK_FULL, "the disk is too full for VACUUM or CHECKPOINT").with_hint(
        "no data is lost; free a few megabytes, or with bitcask or lsm as much as the live data takes, and try again",
    )
}
