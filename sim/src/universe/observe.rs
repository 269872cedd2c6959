//! Observes a node after each of its turns, for the monitor of Raft's safety, the story and the film.

use checkers::Violation;
use checkers::raft::{HardState, Voter};
use checkers::timestamps::Stamp;
use scenarios::file::Application;
use scenarios::streams::stream;
use scenarios::{MessageKind, Target, When};
use sim_core::in_words;
use sim_harness::checks::messages;

use super::orrery::{Orrery, OrreryNode};
use super::record::Occurrence;
use super::turn::{Input, Output, Repair, Role, Status};
use super::{Universe, tasks};
use crate::hardware::disk::{DiskOptions, SimDisk};

impl Universe {
    /// Tells the monitor that the log with which all nodes start is committed.
    pub(super) fn observe_earlier_files(&self) {
        if let Some((last, term)) =
            self.scenario.application().filter(|it| it.is_large()).map(Application::end_of_setup)
        {
            // These entries are compacted, so nobody ever compares their contents.
            return self.inherit(last, term, || (0..last).map(|_| (term, 0)));
        }
        let disk = SimDisk::new(DiskOptions::default(), stream(0, "disk", 0));
        self.system.format_founder(1, &disk);
        let node = match OrreryNode::open(&self.system, 1, 0, engine::node::VERSION, &disk) {
            Ok(node) if node.repair() == Repair::Nothing => node,
            other => {
                let why = other.map_or_else(|death| death.to_string(), |node| in_words!("{:?}", node.repair()));
                let message = format!("the files with which the nodes start do not open: {why}");
                return self.report("versions", "earlier-files", message, Vec::new(), None);
            }
        };
        let Status { last, last_term, .. } = node.status();
        self.inherit(last, last_term, || node.log(1, last));
    }

    fn inherit<L: Iterator<Item = (u64, u64)>>(&self, last: u64, last_term: u64, log: impl Fn() -> L) {
        let mut monitor = self.monitor.borrow_mut();
        for place in 1..=usize::from(self.scenario.nodes) {
            monitor
                .term(place, last_term)
                .and_then(|()| monitor.appended(place, 1, log()))
                .and_then(|()| monitor.persisted(place, last))
                .and_then(|()| monitor.committed(place, last))
                .expect("equal logs break no rule");
        }
    }

    /// A node is about to take an input.
    pub fn observe_input(&self, id: u8, node: &OrreryNode, input: &Input) {
        self.film_input(node, input);
        match input {
            Input::Tick => self.monitor.borrow_mut().ticked(usize::from(id)),
            // It drops all messages of its peers.
            Input::Packet(_) if node.node.is_mute() => {}
            Input::Packet(packet) => {
                if let Some(request) = packet.envelope().and_then(messages::request) {
                    let Status { role, term, vote, recovering, last, last_term, .. } = node.status();
                    let has_leader = matches!(role, Role::Follower { led: true } | Role::Leader);
                    let voter =
                        Voter { term, has_voted: vote.is_some(), last: (last_term, last), has_leader, recovering };
                    let patience = u64::from(self.scenario.engine.election_ticks);
                    self.monitor.borrow_mut().asked_for_vote(usize::from(id), voter, request, patience);
                }
            }
        }
    }

    /// A node has taken all inputs that had arrived, and has sent all its packets.
    pub fn observe_rest(&self, id: u8, node: &OrreryNode) {
        self.film_rest(id);
        let result = self.monitor.borrow_mut().ended_step(usize::from(id));
        // A node that waits for space cannot send the votes that it owes.
        if !node.node.is_mute() {
            self.judge(result, id);
        }
    }

    /// A node has recovered from its disk. `silent` says that the disk may be an older image.
    pub fn observe_restart(&self, id: u8, node: &OrreryNode, silent: bool) {
        self.film_opened(id, node);
        let status = node.status();
        let mut monitor = self.monitor.borrow_mut();
        let mut result = monitor.restarted_from(usize::from(id), node.base(), node.log(node.base().0 + 1, status.last));
        for (index, term, voters) in node.configurations(node.base().0 + 1, status.last) {
            monitor.configuration(index, term, voters);
        }
        if status.last > monitor.persisted_index(usize::from(id)) {
            // A crash can come after the node has written entries, and before it was observed. Recovery has made them durable,
            // so the node acknowledges them without writing them again.
            result = result.and_then(|()| monitor.persisted(usize::from(id), status.last));
        }
        if !silent && self.scenario.engine.log_margin.is_some() && status.applied > monitor.highest_committed() {
            // A leader has crashed in the turn of this commit. Its snapshot can pass the commit on.
            result = result.and_then(|()| monitor.committed(usize::from(id), status.applied));
        }
        if silent {
            // An image can be from the middle of an earlier recovery. The entry that ended that recovery makes the node a
            // voter again, although it lacks later entries. Such a node is dispensable, see `damage`.
        } else if node.repair() == Repair::LogLost {
            result = result.and_then(|()| monitor.lost_log(usize::from(id), !status.recovering));
        } else if !status.recovering {
            // A crash can come after the node has written that it is a voter again, and before it was observed.
            result = result.and_then(|()| monitor.reinstated(usize::from(id)));
        }
        let Status { term, vote, recovering, .. } = status;
        monitor.wrote(usize::from(id), HardState { term, vote: vote.map(usize::from), recovering });
        drop(monitor);
        self.judge(result, id);
        self.check_durable(id, term);
        self.follow_commits(node, status.commit);
        self.observe_status(id, &status);
    }

    /// A node is about to write log entries. It can lose power on the way, and then may have the old entries or the new
    /// ones.
    pub fn observe_write(&self, id: u8, node: &OrreryNode) {
        self.film_write(id, node);
        if let Some(first) = node.unpersisted() {
            self.monitor.borrow_mut().overwriting(usize::from(id), first);
        }
        if node.lacks_state() {
            let result = self.monitor.borrow_mut().restores(usize::from(id), node.base(), node.status().last);
            self.judge(result, id);
        }
        if self.node(id).recovering.get() && !node.status().recovering {
            self.node(id).repeats.set(false);
            let result = self.monitor.borrow_mut().reinstated(usize::from(id));
            self.judge(result, id);
        }
    }

    /// A node has ended a turn. It will send `output` when its disk is done.
    pub fn observe(&self, id: u8, node: &OrreryNode, output: &Output) {
        self.film_turn(id, node, output);
        self.observe_promises(id, output);
        let (slot, status) = (self.node(id), node.status());
        let syncs = slot.disk.counters().syncs;
        // One turn can make several syncs, so the count may be higher than the one that a fault waits for.
        self.happened(|when| matches!(when, When::Synced { node, count } if node == id && count <= syncs));
        if let Some((first, last)) = output.persisted {
            self.happened(|when| matches!(when, When::Appended { node, index } if node == id && index <= last));
            let mut monitor = self.monitor.borrow_mut();
            // The monitor needs the log before the role: it checks that a leader has all committed entries.
            let result = monitor
                .replicated(usize::from(id), first, node.log(first, last))
                .and_then(|()| monitor.persisted(usize::from(id), last));
            drop(monitor);
            self.judge(result, id);
            if self.operator.has_plan() {
                self.observe_members(id, node, &status, (first, last));
            }
            // The log is as long as before the possible loss, so nothing is missing any more.
            if last >= slot.forgotten.get() {
                slot.forgotten.set(0);
            }
        }
        if !node.withholds_hard_state() {
            self.observe_status(id, &status);
        }
        self.follow_commits(node, status.commit);
        self.observe_packets(id, &status, output, output.persisted.is_some() || node.lacks_state());
        if let Some(&(last, _)) = output.applied.last() {
            let mut monitor = self.monitor.borrow_mut();
            let mut result = monitor.committed(usize::from(id), status.commit);
            let mut together = 0;
            for &(index, decided) in &output.applied {
                result = result.and_then(|()| monitor.applied(usize::from(id), index, decided));
                // One event stands for all entries of the turn.
                together ^= decided;
            }
            drop(monitor);
            if let Err(violation) = &mut result {
                let mut others = (1..=self.scenario.nodes).filter(|other| *other != id);
                violation.evidence.extend(others.find_map(|other| self.first_difference(id, node, other)));
            }
            self.judge(result, id);
            self.record(&Occurrence::Applies { node: id, last, decided: together });
            slot.applied.set(last);
            if self.timed && !node.lacks_state() {
                self.stamps.borrow_mut().push(Stamp { position: last, time: node.time() });
            }
            self.film_applied(id, node, output);
            self.happened(|when| matches!(when, When::Applied { node, index } if node == id && index <= last));
        }
        // After the monitor, because a mistake of Raft explains those that follow from it.
        self.judge(node.check(), id);
        if node.lacks_state() {
            slot.excuse.borrow_mut().turned(None);
            if node.has_undurable_snapshot() && !slot.excuse.borrow().is_hurt() {
                let message = format!("node {id} begins its log after a snapshot that is not durable");
                self.film_breach(id, "undurable-snapshot", &message);
                self.report("raft", "undurable-snapshot", message, Vec::new(), Some(id));
            }
            if let Repair::StoreRebuilt(damage) = node.repair() {
                slot.stateless.set(true);
                self.check_loss(id, &damage);
            }
            if node.node.is_mute() {
                return;
            }
            let result = self.monitor.borrow_mut().restored(usize::from(id), node.base().0, status.last);
            return self.judge(result, id);
        }
        slot.stateless.set(false);
        slot.excuse.borrow_mut().turned((!slot.is_damaged()).then_some(status.applied));
        if let Some(index) = slot.asked.take() {
            slot.contents.replace(node.contents(index).unwrap_or_else(|error| vec![error]));
        }
        // These checks read the whole store. If that took virtual time, it could keep the nodes too busy to elect a leader.
        if slot.wanted.replace(false) {
            match if self.scenario.checks_all_data() { slot.disk.unseen(|| node.state()) } else { Ok(0) } {
                Ok(digest) => slot.state.set(Some((status.applied, digest))),
                Err(error) => self.stop_unreadable(id, &error),
            }
        }
        // The replicas were found equal, so one of them is enough. The last measurement is that without clients.
        if slot.measured.get() == Some(0) && self.remaining().first() == Some(&id) && self.scenario.checks_all_data() {
            match slot.disk.unseen(|| node.check_data()) {
                Ok(violation) => {
                    // A rescue can apply the whole log again, so only every fourth seed tries it.
                    let is_rescued = self.scenario.seed % 4 == 2 && !slot.is_damaged();
                    let violation = violation.or_else(|| is_rescued.then(|| node.check_rescue())?);
                    self.judge(violation.map_or(Ok(()), Err), id);
                }
                Err(error) => self.stop_unreadable(id, &error),
            }
        }
        if let Some(clients) = slot.measured.take() {
            match slot.disk.unseen(|| node.gauges(clients)) {
                Ok(mut gauges) => {
                    gauges.extend(self.operator_gauges(node));
                    slot.gauges.replace(Some(gauges));
                }
                Err(error) => self.stop_unreadable(id, &error),
            }
        }
    }

    /// Tells the monitor about the configurations among the entries that a node has stored.
    fn observe_members(&self, id: u8, node: &OrreryNode, status: &Status, (first, last): (u64, u64)) {
        let (mut monitor, mut result) = (self.monitor.borrow_mut(), Ok(()));
        for (index, term, voters) in node.configurations(first, last) {
            let mut joint = self.operator.joint.borrow_mut();
            if voters.len() > 1 && joint.insert(index) && joint.len() == 2 {
                engine::probe!("the voters have changed more than once");
            }
            monitor.configuration(index, term, voters);
            if status.role == Role::Leader && status.term == term {
                result = result.and_then(|()| monitor.reconfigured(usize::from(id), index, status.commit));
            }
        }
        result = result.and_then(|()| monitor.counts_voters(usize::from(id), &node.voters()));
        drop(monitor);
        self.judge(result, id);
    }

    /// The store has found damage and refuses all further work, so the process must start again.
    fn stop_unreadable(&self, id: u8, error: &str) {
        let text = format!("the state cannot be read: {error}");
        self.record(&Occurrence::Damage { node: id, name: "stop on damage", text });
        // Planned, because this code runs in the process that is to be killed.
        self.plan(tasks::now_ns(), move |universe| universe.crash(id, false));
        self.plan_restart(id);
    }

    /// Tells the monitor what a node is about to send.
    fn observe_packets(&self, id: u8, status: &Status, output: &Output, has_written: bool) {
        // An answer to a heartbeat promises nothing new.
        let promises = |kind| match kind {
            MessageKind::Vote | MessageKind::VoteGranted => true,
            MessageKind::Accepted => has_written,
            _ => false,
        };
        if output.packets.iter().any(|(_, packet)| promises(packet.kind())) {
            self.check_durable(id, status.term);
        }
        let mut monitor = self.monitor.borrow_mut();
        let (mut result, quorum) = (Ok(()), self.quorum());
        for (_, packet) in &output.packets {
            if let Some(envelope) = packet.envelope() {
                result = result.and_then(|()| messages::report(envelope, &mut monitor, has_written, quorum));
            }
        }
        for &(token, index) in &output.answered {
            result = result.and_then(|()| monitor.reads_at(usize::from(id), token, index, quorum));
        }
        drop(monitor);
        self.judge(result, id);
    }

    /// Tells the monitor what the messages of this turn may rely on. A commit of this turn came too late for the
    /// question that the node asks.
    fn observe_promises(&self, id: u8, output: &Output) {
        let mut monitor = self.monitor.borrow_mut();
        if let Some(state) = output.hard_state {
            monitor.wrote(usize::from(id), state);
        }
        if let Some(token) = output.asked {
            monitor.asked_to_read(usize::from(id), token);
        }
    }

    /// Checks that the device has the log of a node as the node sees it. On a damaged disk, it need not.
    fn check_durable(&self, id: u8, term: u64) {
        let slot = self.node(id);
        if !slot.excuse.borrow().is_hurt() && !slot.disk.is_durable(Orrery::path(Target::Log)) {
            let result = self.monitor.borrow_mut().undurable_log(usize::from(id), term);
            self.judge(result, id);
        }
    }

    /// Tells the monitor about term, vote and role, in this order.
    fn observe_status(&self, id: u8, status: &Status) {
        let (slot, place) = (self.node(id), usize::from(id));
        let mut monitor = self.monitor.borrow_mut();
        // Most turns change nothing of it. What a leader must have also depends on the commits that others report.
        let has_same_duties = status.role != Role::Leader
            || slot.commit_reports.replace(monitor.commit_reports()) == monitor.commit_reports();
        if has_same_duties && slot.status.get() == Some(*status) && !self.is_filmed() {
            return;
        }
        let mut result = monitor.term(place, status.term);
        if let Some(candidate) = status.vote.map(u64::from) {
            result = result.and_then(|()| {
                // A node that has lost its log must not vote at all, because it may have voted in this term before.
                if status.recovering {
                    monitor.forgotten_vote(place, status.term, candidate)
                } else {
                    monitor.vote(place, status.term, candidate)
                }
            });
        }
        let leads = status.role == Role::Leader;
        slot.leads.set(leads);
        slot.status.set(Some(*status));
        // That is legal: the earlier leader has not noticed yet that it was replaced.
        if leads && (1..=self.scenario.nodes).any(|other| other != id && self.node(other).leads.get()) {
            engine::probe!("two nodes believe that they lead");
        }
        if leads {
            // A node is observed after every turn, but each term counts once.
            if self.leaders.borrow_mut().insert(status.term) {
                self.record(&Occurrence::Leads { node: id });
                self.note_leader(id, status.term);
                slot.reigns.set(slot.reigns.get() + 1);
                let reigns = slot.reigns.get();
                self.happened(|when| matches!(when, When::Leads { node, count } if node == id && count <= reigns));
                let elections = self.leaders.borrow().len() as u64;
                self.happened(|when| matches!(when, When::Elected { count } if count <= elections));
            }
            result = result.and_then(|()| monitor.leader(place, status.term));
        }
        result = result.and_then(|()| monitor.observed(place, status.term, leads, status.commit, self.quorum()));
        drop(monitor);
        self.judge(result, id);
        if slot.recovering.replace(status.recovering) && !status.recovering {
            self.record(&Occurrence::Reinstated { node: id });
            if slot.new.take() {
                engine::probe!("a new node has joined from an empty disk");
            }
        }
        if self.states.borrow().is_some() {
            let role = match status.role {
                Role::Follower { led: false } => 1,
                Role::Follower { led: true } => 2,
                Role::PreCandidate => 3,
                Role::Candidate => 4,
                Role::Leader => 5,
            };
            self.note_nature(id, [role, status.term, status.last, status.commit]);
        }
        if self.is_filmed() {
            self.film_status(id, status);
            self.film_probes(Some(id));
        }
    }

    /// Adds the abstract state of the cluster to `states`. It says, roughly, how many nodes lead, are candidates or are
    /// down, and how far the last node is behind the first in term, log and commit index. Guided sweeps look for new
    /// states.
    fn note_nature(&self, id: u8, nature: [u64; 4]) {
        let mut natures = self.nature.borrow_mut();
        let place = usize::from(id) - 1;
        if natures[place] == nature {
            return;
        }
        natures[place] = nature;
        let first = |part: usize| natures.iter().map(|nature| nature[part]).max().unwrap_or(0);
        let (term, last, commit) = (first(1), first(2), first(3));
        let gap = |ahead: u64, of: u64| match ahead - of {
            0 => 0,
            1 => 1,
            2..5 => 2,
            _ => 3,
        };
        let roles = |role: u64| natures.iter().filter(|nature| nature[0] == role).count().min(2) as u64;
        let down = (1..=self.scenario.nodes).filter(|&id| !self.node(id).up.get()).count().min(2) as u64;
        let widest = |part: usize, ahead: u64| natures.iter().map(|n| gap(ahead, n[part])).max().unwrap_or(0);
        let gaps = [widest(1, term), widest(2, last), widest(3, commit)];
        // Each of the six parts is at most 3, so it takes two bits.
        let state = [roles(5), roles(4), down].into_iter().chain(gaps).fold(0_u64, |state, part| state << 2 | part);
        if let Some(states) = &mut *self.states.borrow_mut() {
            states.insert(state);
        }
    }

    fn judge(&self, result: Result<(), Violation>, node: u8) {
        let Err(Violation { checker, anomaly, message, evidence, .. }) = result else { return };
        self.film_breach(node, &anomaly, &message);
        self.report(checker, &anomaly, message, evidence, Some(node));
    }

    /// Compares the data of a node with those of another one, unless that is down or has none.
    pub(super) fn first_difference(&self, id: u8, node: &OrreryNode, other_id: u8) -> Option<String> {
        let process = self.process(other_id)?;
        let other = process.try_borrow().ok().filter(|other| !other.lacks_state() && !node.lacks_state())?;
        self.node(id).disk.unseen(|| self.node(other_id).disk.unseen(|| node.first_difference(&other)))
    }
}
