//! Step checks of a node and its gateway.
//!
//! A request that waits is noted twice: in its session, and in the queue that will wake it. If the two differ, a client waits
//! for ever, or a command is sent again after its client was told that it had failed.
//!
//! A timer that does not fire hurts only if nothing else ends the wait, which is rare. So each tick checks that none is overdue.

use super::gateway::Gateway;
use super::job::{Done, Place};
use super::locks::LockManager;
use super::protocol::ClientId;
use super::readers::{Needs, ReadersReport};
use super::session::{Session, Waiting};
use super::{Command, Error, Node, Retention, Wait};
use crate::mvcc::Version;
use crate::raft::{Index, Role};
use crate::sql::{self, Limits, Statement};

/// Follows a request apart from the groups of `reads`. Only a question that was asked after its arrival can confirm its snapshot.
pub(super) struct Confirmation {
    request: u64,
    first_token: u64,
    /// The lowest answer to these questions.
    index: Option<Index>,
}

impl Session {
    /// To be called before the newest request runs at this snapshot.
    pub(super) fn check_confirmed(&self, snapshot: Version) {
        if let Some(Confirmation { request, index, .. }) = self.confirmation
            && request == self.request
            && should_check!("a snapshot is confirmed by a question that was asked after its request")
        {
            assert!(
                index.is_some_and(|index| index <= snapshot),
                "a request runs at {snapshot}, with the read index {index:?}"
            );
        }
    }
}

impl Node {
    /// To be called when all timers have had their tick.
    pub(super) fn check_timers(&self) {
        let Gateway { now, options, sessions, reads, .. } = &self.gateway;
        if !should_check!("no timer of a node is overdue", 8 * sessions.len()) {
            return;
        }
        for (client, session) in sessions {
            assert!(now - session.active <= options.idle_ticks, "the idle session of client {client} stays");
            if let Waiting::Locks(wait) = &session.waiting {
                assert!(!wait.is_overdue(*now), "client {client} waits for a lock beyond its deadline");
            }
        }
        assert!(reads.longest_wait(*now) <= options.resend_ticks, "a read index is not asked for again");
        let silence = self.lock_manager.as_ref().map_or(0, LockManager::longest_silence);
        assert!(silence <= options.resend_ticks.saturating_mul(3), "a silent gateway keeps its link");
        self.check_snapshot_timers();
    }

    /// To be called when the sessions have gone on as far as they can, and the messages of the turn are queued.
    pub(super) fn check_turn(&self) -> Result<(), Error> {
        let applied = self.machine.applied();
        let sessions = self.gateway.sessions.len();
        if should_check!("each request has its answer, or something that will wake it", 32 * sessions) {
            assert!(sessions == 0 || self.serves_clients(), "a node that serves nobody has {sessions} sessions");
            self.gateway.check_sessions(applied);
            self.gateway.check_resends();
        }
        if should_check!("the link and the lock table are those of the present leader", 128) {
            self.gateway.check_link(&self.raft, applied);
            match &self.lock_manager {
                Some(manager) => manager.check(&self.raft, self.gateway.blocks_queries),
                None => assert!(!self.gateway.blocks_queries, "queries wait for a lock table that is gone"),
            }
        }
        if self.raft.role() == Role::Leader {
            let unapplied = self.raft.entries(applied + 1, self.raft.last_index());
            if should_check!("the proposals that a leader remembers wait in its log", unapplied.len().pow(2)) {
                self.leader.check_waiting(&self.raft, unapplied);
            }
        }
        if should_check!("a store continues its log, unless it waits for a snapshot", 256) {
            let base = self.raft.base_index();
            assert_eq!(self.machine.store().applied(), applied, "the applied index is not that of the store");
            assert!(applied >= base || self.raft.lacks_state(), "the store is at {applied}, and the base at {base}");
            self.compaction.check(self.raft.lacks_state());
        }
        if self.out.applied.is_empty() || self.raft.lacks_state() {
            return Ok(());
        }
        if should_check!("the cluster version and the horizon are those of the store", 1024) {
            self.machine.check_copies()?;
        }
        if let Some(collector) = &self.collector {
            collector.census.check();
        }
        Ok(())
    }

    /// To be called before the leader proposes a watermark.
    pub(super) fn check_watermark(&self, watermark: Version, reports: &[ReadersReport], limits: &Retention) {
        if !should_check!("a new watermark passes no reader and no stage") {
            return;
        }
        for report in reports {
            assert!(watermark <= report.oldest, "the watermark {watermark} passes {report:?}");
        }
        if let Some(staged) = self.machine.store().oldest_staged() {
            assert!(watermark <= staged, "the watermark {watermark} passes a stage at {staged}");
        }
        // Later on, a reader may have used up its time.
        if self.gateway.now < limits.reader_ticks {
            for Needs { snapshot, .. } in self.gateway.needs() {
                assert!(watermark <= snapshot, "the watermark {watermark} passes a session at {snapshot}");
            }
        }
    }
}

impl Gateway {
    /// To be called when the newest request of a client needs a read index.
    pub(super) fn expect_confirmation(&mut self, client: ClientId) {
        let (first_token, session) = (self.reads.next_token(), self.session(client));
        session.confirmation =
            crate::check::is_on().then_some(Confirmation { request: session.request, first_token, index: None });
    }

    pub(super) fn note_confirmation(&mut self, token: u64, index: Index) {
        // Other tokens are those of backups, or of an earlier process.
        if !crate::check::is_on() || token >= self.reads.next_token() {
            return;
        }
        let expected = self.sessions.values_mut().filter_map(|session| session.confirmation.as_mut());
        for confirmation in expected.filter(|confirmation| confirmation.first_token <= token) {
            confirmation.index = Some(confirmation.index.map_or(index, |earlier| earlier.min(index)));
        }
    }

    fn check_sessions(&self, applied: Index) {
        for (&client, session) in &self.sessions {
            self.check_wait(client, session, applied);
            self.check_needs(client, session);
        }
        for ((client, transaction), is_repeated) in self.proposals.list() {
            let session = self.sessions.get(&client);
            let awaited = session.and_then(|session| session.waiting.committing());
            assert_eq!(awaited, Some(transaction), "a command of client {client} outlives its request");
            let has_locks = session.is_some_and(|session| session.locker.is_involved());
            assert!(is_repeated || has_locks, "neither a tick nor a link repeats the command of client {client}");
        }
    }

    /// Any message may have got lost. So each command must leave again and again, whatever else the node does.
    fn check_resends(&self) {
        let since = self.now.saturating_sub(self.options.resend_ticks);
        for command in self.proposals.commands().chain(self.sequences.commands()).chain(self.times.commands()) {
            assert!(self.proposals.was_sent_since(command, since), "{:?} is not sent again", Command::decode(command));
        }
    }

    fn check_wait(&self, client: ClientId, session: &Session, applied: Index) {
        let waiter = (client, session.request);
        let answered = session.answer.as_ref().map(|reply| (reply.client, reply.request));
        let expected = matches!(session.waiting, Waiting::Nothing).then_some(waiter);
        assert_eq!(answered, expected, "the request {waiter:?} must either wait or have its answer");
        let is_proposed = |transaction: u64| self.proposals.list().any(|(key, _)| key == (client, transaction));
        let (is_sound, flaw) = match &session.waiting {
            Waiting::Nothing => (!session.locker.is_needed(), "has ended without releasing its locks"),
            Waiting::Read(_) => match self.reads.wait_of(waiter) {
                Some(Wait::Entry(index)) => (index > applied, "waits for an entry that is applied"),
                wait => (wait.is_some() || self.times.has(waiter), "waits for a snapshot that nobody has asked for"),
            },
            Waiting::Job(_) => return,
            Waiting::Locks(_) => (session.locker.is_involved(), "waits for locks that it has not asked for"),
            Waiting::Sequence(_) => (self.sequences.will_resume(waiter), "waits for a sequence without a reservation"),
            Waiting::Facts(_) => (self.wanting_facts.contains(&client), "waits for facts that nobody has asked for"),
            Waiting::Vacuum(_) => (self.vacuums.has(client), "waits for a VACUUM that nobody continues"),
            Waiting::Stage(staging) => {
                let is_under_way = self.stages.has(staging) && is_proposed(staging.request.transaction);
                (is_under_way, "waits for a part that is not under way")
            }
            Waiting::Commit { transaction, .. } => {
                (is_proposed(*transaction), "waits for a commit that is not under way")
            }
        };
        assert!(is_sound, "the request {waiter:?} {flaw}");
    }

    /// Wherever a transaction is at the moment, the reports to the leader must cover it.
    fn check_needs(&self, client: ClientId, session: &Session) {
        let of_statement = |done: &Done| match &done.place {
            Place::Open(block) => (session.transaction, block.txn.snapshot()),
            Place::Alone { txn, transaction, .. } => (*transaction, txn.snapshot()),
        };
        let (transaction, snapshot) = match (&session.waiting, session.state.txn()) {
            (_, Some(txn)) => (session.transaction, txn.snapshot()),
            (Waiting::Locks(wait), None) => of_statement(wait.statement()),
            (Waiting::Sequence(done) | Waiting::Facts(done), None) => of_statement(done),
            (Waiting::Vacuum(wait), None) if wait.is_checkpoint() => of_statement(wait.statement()),
            (Waiting::Stage(staging), None) => (staging.request.transaction, staging.snapshot()),
            (Waiting::Job(_) | Waiting::Commit { .. }, None) => {
                (session.last_needs.transaction, session.last_needs.snapshot)
            }
            (Waiting::Nothing | Waiting::Read(_) | Waiting::Vacuum(_), None) => return,
        };
        let is_covered = self.needs().any(|needs| needs.transaction == transaction && needs.snapshot <= snapshot);
        assert!(is_covered, "no report covers transaction {transaction} of client {client} at position {snapshot}");
    }
}

/// A tree may come from a cache, from another node or from the client, and these may have had other limits.
pub(super) fn check_parsed(text: &str, limits: Limits, statement: &Statement) {
    match sql::parse_within(text, limits) {
        Ok(fresh) => assert_eq!(statement.kind(), fresh.kind(), "a statement has the tree of another text"),
        Err(error) => panic!("a statement has a tree, although its text does not parse: {error}"),
    }
}
