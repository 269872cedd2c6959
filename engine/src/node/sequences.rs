//! How a gateway reserves values of [sequences](crate::sql::sequence) for the statements that have stopped for them.
//!
//! It proposes one state at a time for each sequence, and watches its replica. If another gateway's state comes first, it
//! proposes the next one. A repeated proposal has an old revision, and so has no effect.
//!
//! A statement with a read index has applied each `setval` that returned before it began, and so has dropped the old block. Under
//! REPEATABLE READ only the first statement has one. A later one asks for it before it draws, unless the node has no peers.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::command::Command;
use super::gateway::Gateway;
use super::job::Done;
use super::machine::Machine;
use super::proposals::Proposals;
use super::reads::Waiter;
use super::session::Waiting;
use super::{Error, Ready};
use crate::raft::Index;
use crate::sql::locking::Next;
use crate::sql::sequence::{Block, Blocks, State, Wanted};
use crate::sql::{self, Failure, SqlState};
use crate::storage::{self};

pub(super) struct Sequences {
    pub blocks: Arc<Blocks>,
    /// A number that no other gateway has, not even this one after a restart.
    author: u64,
    /// By instance.
    proposed: BTreeMap<u64, Reservation>,
    /// The statements that have no proposal of their own.
    waiting: Vec<(Waiter, Wanted)>,
    /// The last entry that `blocks` has followed.
    followed: Index,
}

struct Reservation {
    statement: (Waiter, Wanted),
    block: Block,
    command: Arc<[u8]>,
    sent: u64,
}

impl Sequences {
    pub fn new(author: u64) -> Self {
        Self { blocks: Arc::default(), author, proposed: BTreeMap::new(), waiting: Vec::new(), followed: 0 }
    }

    /// Whether a reservation is under way whose end continues this statement.
    pub fn will_resume(&self, waiter: Waiter) -> bool {
        let proposers = self.proposed.values().map(|reservation| &reservation.statement);
        let own = proposers.chain(&self.waiting).find(|(other, _)| *other == waiter);
        own.is_some_and(|(_, wanted)| self.proposed.contains_key(&wanted.sequence.instance))
    }

    pub fn commands(&self) -> impl Iterator<Item = &Arc<[u8]>> {
        self.proposed.values().map(|reservation| &reservation.command)
    }

    pub fn under_way(&self) -> usize {
        self.proposed.len() + self.waiting.len()
    }

    pub fn send_again(&mut self, now: u64, is_late: impl Fn(u64) -> bool, proposals: &mut Proposals) {
        for reservation in self.proposed.values_mut().filter(|reservation| is_late(reservation.sent)) {
            reservation.sent = now;
            proposals.send(Arc::clone(&reservation.command));
        }
    }
}

fn encode(state: State) -> Result<Arc<[u8]>, Error> {
    Ok(Command::Sequence(state).encode().map_err(storage::Error::from)?)
}

impl Gateway {
    /// Takes a statement that has stopped for a sequence.
    pub(super) fn wait_for_sequence(&mut self, mut done: Done) {
        let inputs = done.variables.inputs().expect("only a session stops for a sequence");
        if inputs.may_be_behind() {
            inputs.set_may_be_behind(false);
            let client = done.client;
            done.place.begin_again();
            let execution = self.take_back(done);
            return self.wait_for_read(client, execution);
        }
        let wanted = inputs.wanted().expect("the statement has stopped for it");
        self.wait_for_reservation(done, wanted);
    }

    pub(super) fn wait_for_reservation(&mut self, done: Done, wanted: Wanted) {
        let client = done.client;
        self.sequences.waiting.push(((client, done.request), wanted));
        self.session(client).waiting = Waiting::Sequence(Box::new(done));
    }

    /// To be called before the node applies entries. A snapshot skips entries, and with them the calls of `setval`.
    pub(super) fn follow_snapshot(&mut self, machine: &Machine, out: &mut Ready) -> Result<(), Error> {
        if std::mem::replace(&mut self.sequences.followed, machine.applied()) == machine.applied() {
            return Ok(());
        }
        self.sequences.blocks.forget();
        self.settle_reservations(machine, out)
    }

    /// To be called right after the entry that has stored a state. After the next one, a `setval` could not tell that it has taken
    /// effect, and would do so again.
    pub(super) fn follow_sequence(&mut self, stored: &State, machine: &Machine, out: &mut Ready) -> Result<(), Error> {
        self.sequences.blocks.follow(stored);
        self.settle_reservations(machine, out)
    }

    /// To be called after the node has applied entries, and before any statement that has seen them.
    pub(super) fn drop_overtaken_values(&mut self, machine: &Machine) -> Result<(), Error> {
        if std::mem::replace(&mut self.sequences.followed, machine.applied()) != machine.applied() {
            self.sequences.blocks.drop_overtaken(&machine.store())?;
        }
        Ok(())
    }

    /// Continues all reservations. Returns whether a statement has stopped waiting.
    pub(super) fn reserve_sequences(&mut self, machine: &Machine, out: &mut Ready) -> Result<bool, Error> {
        let before = self.sequences.under_way();
        if before == 0 {
            return Ok(false);
        }
        for (waiter, wanted) in std::mem::take(&mut self.sequences.waiting) {
            if self.sequences.proposed.contains_key(&wanted.sequence.instance) {
                self.sequences.waiting.push((waiter, wanted));
            } else if self.waits_for_sequence(waiter) {
                self.propose_reservation(waiter, wanted, machine, out)?;
            }
        }
        Ok(self.sequences.under_way() < before)
    }

    fn waits_for_sequence(&self, (client, request): Waiter) -> bool {
        let session = self.sessions.get(&client);
        session.is_some_and(|session| session.request == request && matches!(session.waiting, Waiting::Sequence(_)))
    }

    fn settle_reservations(&mut self, machine: &Machine, out: &mut Ready) -> Result<(), Error> {
        for (instance, reservation) in std::mem::take(&mut self.sequences.proposed) {
            match State::read(instance, &machine.store())? {
                Some(stored) if stored == reservation.block.state => {
                    probe!("values of a sequence were reserved");
                    self.sequences.blocks.insert(reservation.block);
                    self.resume(reservation.statement.0, Ok(&reservation.statement.1), out)?;
                }
                Some(stored) if stored.revision >= reservation.block.state.revision => {
                    probe!("another gateway has reserved values of a sequence first");
                    self.sequences.waiting.insert(0, reservation.statement);
                }
                _ => _ = self.sequences.proposed.insert(instance, reservation),
            }
        }
        Ok(())
    }

    fn propose_reservation(
        &mut self,
        waiter: Waiter,
        wanted: Wanted,
        machine: &Machine,
        out: &mut Ready,
    ) -> Result<(), Error> {
        let instance = wanted.sequence.instance;
        let stored = State::read(instance, &machine.store())?;
        match self
            .take_space(1, size_of::<State>())
            .and_then(|()| self.sequences.blocks.plan(&wanted, stored, self.sequences.author))
        {
            Ok(Some(block)) => {
                let command = encode(block.state)?;
                self.proposals.send(Arc::clone(&command));
                self.sequences
                    .proposed
                    .insert(instance, Reservation { statement: (waiter, wanted), block, command, sent: self.now });
                Ok(())
            }
            result => self.resume(waiter, result.map(|_| &wanted), out),
        }
    }

    /// Lets a statement go on or fail, if it still waits.
    fn resume(&mut self, waiter: Waiter, result: Result<&Wanted, sql::Error>, out: &mut Ready) -> Result<(), Error> {
        if !self.waits_for_sequence(waiter) {
            return Ok(());
        }
        let Waiting::Sequence(mut done) = std::mem::replace(&mut self.session(waiter.0).waiting, Waiting::Nothing)
        else {
            unreachable!("just checked")
        };
        if let (Ok(wanted), Some(inputs)) = (&result, done.variables.inputs()) {
            inputs.grant(wanted);
        }
        // A statement that has deferred its `setval` has its result. But it may have lost its locks meanwhile.
        if result.is_ok() && !done.result.as_ref().is_err_and(|failure| failure.is(SqlState::SEQUENCE_FIRST)) {
            return self.lock(*done, out);
        }
        done.place.begin_again();
        let inputs = done.variables.inputs().expect("only a session stops for a sequence");
        let next = result.map(drop).or_else(|error| inputs.refuse(error)).map(|()| Next::Again);
        self.go_on(*done, next.map_err(Failure::from), out)
    }

    pub(super) fn release_sequences(&mut self) -> Result<(), Error> {
        for state in self.sequences.blocks.release() {
            if self.take_space(1, size_of::<State>()).is_ok() {
                self.proposals.send(encode(state)?);
            }
        }
        Ok(())
    }
}
