//! Faults that destroy durable data, and the rule that blocks those which no cluster could survive.
//!
//! Only one node is damaged at a time. All members must have stored the same three or more voters then, and none may be
//! about to leave. Damage to the log must be such that the node notices it: no protocol survives promises that are forgotten silently.

use sim_core::event::What;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use engine::disk::{self, Disk};
use engine::raft::{NodeId, Raft};
use server::directory::STORE;

use super::machines::{Machine, World};
use super::network::elapsed;
use sim_hardware::disk::SimDisk;
use sim_harness::LOG;

/// A server stores new voters with its next tick, so a turn that begins this much later has stored them.
/// If its disk has no space for them, it tries again in each turn.
const STORING_VOTERS: Duration = Duration::from_millis(100);

/// What is known about the data of a machine.
#[derive(Default)]
pub(super) struct Health {
    integrity: Cell<Integrity>,
    /// `None` while the node recovers, or the members change.
    view: RefCell<Option<View>>,
    /// Set once an operator has asked for the node's removal. Even an order that has failed can still take effect.
    pub may_leave: Cell<bool>,
    /// Set while the log has a loss that the next start must notice.
    pub has_cut_log: Cell<bool>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Integrity {
    #[default]
    Intact,
    /// The node finds the loss when it opens, and is intact again when it has caught up.
    Recovering,
    /// A damaged page can stay unread for any time.
    DamagedStore,
}

/// The voters that a node has known for some turns.
struct View {
    voters: BTreeSet<NodeId>,
    since: Duration,
    /// The turns after [`STORING_VOTERS`]. The first of them has ended when the second is seen.
    later_turns: u64,
    /// How many calls the disk had refused for lack of space when the last turn was seen.
    refused_calls: u64,
}

impl View {
    fn is_stored(&self) -> bool {
        self.later_turns > 1
    }

    fn note_turn(&mut self, refused_calls: u64) {
        // The call that the full disk has refused may have been the write of `node.json`, which holds the voters.
        if !self.is_stored() && refused_calls != self.refused_calls {
            self.later_turns = 0;
        }
        self.refused_calls = refused_calls;
        self.later_turns += u64::from(elapsed() > self.since + STORING_VOTERS);
    }
}

impl Health {
    pub fn is_intact(&self) -> bool {
        self.integrity.get() == Integrity::Intact
    }

    pub fn expect_lost_log(&self) {
        self.worsen(Integrity::Recovering);
        self.has_cut_log.set(true);
    }

    /// Begins the wait again after a restart: voters that are not in `node.json` yet get there only with the next tick.
    pub fn note_start(&self) {
        self.view.borrow_mut().take_if(|view| !view.is_stored());
    }

    pub fn note_turn(&self, raft: &Raft, disk: &SimDisk) {
        let is_current = raft.term_at(raft.commit_index()) == Some(raft.term());
        if raft.is_recovering() || raft.lacks_state() || !is_current || !raft.are_members_final() {
            self.view.take();
            return;
        }
        if self.integrity.get() == Integrity::Recovering {
            self.integrity.set(Integrity::Intact);
        }
        let (voters, refused_calls) = (&raft.members().voters, disk.counters().no_space);
        match &mut *self.view.borrow_mut() {
            Some(view) if view.voters == *voters => view.note_turn(refused_calls),
            other => *other = Some(View { voters: voters.clone(), since: elapsed(), later_turns: 0, refused_calls }),
        }
    }

    fn has_stored(&self, voters: &BTreeSet<NodeId>) -> bool {
        self.view.borrow().as_ref().is_some_and(|view| view.voters == *voters && view.is_stored())
    }

    fn worsen(&self, integrity: Integrity) {
        self.integrity.update(|before| before.max(integrity));
        self.view.take();
    }
}

pub(super) fn is_survivable(world: &World, target: &Machine) -> bool {
    let members = world.members();
    let voters: BTreeSet<NodeId> = members.iter().filter_map(|member| member.id.get()).collect();
    let is_target = |member: &Machine| member.number == target.number;
    voters.len() >= 3
        && members.iter().any(|member| is_target(member))
        && members.iter().all(|member| member.health.has_stored(&voters) && !member.health.may_leave.get())
        && members.iter().all(|member| member.health.is_intact() || is_target(member))
}

/// Flips bits in a sector of a machine without power, or makes the sector unreadable.
pub(super) fn damage_sector(world: &World, machine: &Machine) {
    let disk = &machine.disk;
    let mut files = disk.files();
    files.retain(|(path, _)| sim_harness::is_of_store(path));
    let hits_log = files.is_empty() || world.below(2) == 0;
    let path = if hits_log { LOG } else { &files[world.below(files.len())].0 };
    let permille = world.below(1_000) as u32;
    // Rot at the end of the log looks like a torn write.
    let rots = world.below(2) == 0 && (!hits_log || disk.is_sealed_at(path, permille));
    let done = if rots { disk.rot_at(path, permille) } else { disk.lose_sector_at(path, permille) };
    if let Some(done) = done {
        world.record.event(Some(machine.number), What::Disk { text: done.text });
        machine.health.worsen(if hits_log { Integrity::Recovering } else { Integrity::DamagedStore });
    }
}

/// Removes the log of a machine that is down, its store, or both. `node.json` stays, or the machine would join as a new node.
pub(super) fn wipe(world: &World, machine: &Machine) {
    let log = disk::parent(LOG);
    let choices: [&[&str]; 3] = [&[log], &[STORE], &[log, STORE]];
    for directory in choices[world.below(choices.len())] {
        empty_directory(world, machine, directory);
    }
    machine.health.worsen(Integrity::Recovering);
}

/// Removes a store that may still have damage, which would stop its node after the faults have ended.
pub(super) fn replace_damaged_store(world: &World, machine: &Machine) {
    if machine.health.integrity.get() == Integrity::DamagedStore {
        machine.kill();
        empty_directory(world, machine, STORE);
        machine.health.view.take();
        machine.health.integrity.set(Integrity::Recovering);
    }
}

fn empty_directory(world: &World, machine: &Machine, directory: &str) {
    world.record.event(Some(machine.number), What::Disk { text: format!("the files in {directory} are lost") });
    let disk = &machine.disk;
    disk.restart();
    for (path, _) in disk.files().iter().filter(|(path, _)| path.starts_with(directory)) {
        let remove = || disk.remove(path).and_then(|()| disk.sync_dir(disk::parent(path)));
        disk.unseen(remove).expect("unseen operations have no faults");
    }
    disk.process_crash();
}
