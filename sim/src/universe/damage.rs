//! Faults that damage durable data, and the atlas, which blocks those that no database could survive.
//!
//! The *atlas* knows from Raft's monitor what each node has persisted. It has two rules:
//! - In the recoverable mode, a disk or a log is damaged only while a quorum of other nodes has undamaged ones. In the
//!   unrestricted mode, this holds only until the clients have written some entries.
//! - In both modes, damage that the node might not notice needs a *dispensable* node: a quorum of other undamaged nodes
//!   has all that it has persisted, and has moved beyond its last vote. Such damage is an older image of the disk, or
//!   damage to the end of the log, which looks like a torn write. It makes the node forget promises without knowing it.
//!   If these promises counted, no protocol could keep the data safe.
//!
//! With compaction, a store counts like a log. After membership changes, the rules hold for each set of voters so far.
//!
//! A blocked fault is counted and has no effect.

use engine::disk::READ_TRIES;
use scenarios::{Damage, Mode, Target};

use super::Universe;
use super::operator::is_majority;
use super::orrery::Orrery;
use super::record::Occurrence;
use super::turn::Repair;

/// In the unrestricted mode, how many log entries the clients can write before all disks may be damaged.
const WRITTEN: u64 = 25;

impl Universe {
    /// Damages a file of a node, unless the atlas blocks that.
    pub fn damage(&self, node: u8, file: Target, damage: Damage, permille: u32) {
        let slot = self.node(node);
        let mut files = slot.disk.files();
        files.retain(|(path, _)| Orrery::belongs_to(file, path));
        let path = files.get(permille as usize % files.len().max(1)).map_or(Orrery::path(file), |(path, _)| path);
        // Rot at the end of the log looks like a torn write. A sector that cannot be read is always noticed.
        let silent = match damage {
            Damage::Rot => !slot.disk.is_sealed_at(path, permille),
            Damage::LoseSector => false,
            Damage::Misdirect => true,
        };
        // Without compaction, a damaged store needs no permission, because the node can build it again from the log.
        let is_needed = file == Target::Log || self.scenario.engine.log_margin.is_some();
        if is_needed && !self.may_destroy(node) || file == Target::Log && silent && !self.may_forget(node) {
            return self.hold_back(node);
        }
        let done = match damage {
            Damage::Rot => slot.disk.rot_at(path, permille),
            Damage::LoseSector => slot.disk.lose_sector_at(path, permille),
            Damage::Misdirect => slot.disk.misdirect_last_write_at(path, permille),
        };
        let Some(done) = done else { return };
        if file == Target::Log {
            slot.rotten.set(true);
            slot.silent.set(slot.silent.get() || silent);
            if !silent {
                engine::probe!("damage to a log that its node cannot miss");
            }
        }
        slot.rotten_store.set(slot.rotten_store.get() || is_needed && file == Target::Store);
        slot.hurt.set(true);
        slot.excuse.borrow_mut().strike(file);
        let name = match (damage, file) {
            (Damage::Rot, Target::Log) => "log rotten",
            (Damage::Rot, Target::Store) => "store rotten",
            (Damage::LoseSector, Target::Log) => "log sector lost",
            (Damage::LoseSector, Target::Store) => "store sector lost",
            (Damage::Misdirect, Target::Log) => "log write misdirected",
            (Damage::Misdirect, Target::Store) => "store write misdirected",
        };
        self.record(&Occurrence::Damage { node, name, text: done.text });
    }

    /// Stops a node and empties its disk. The node starts again at the time `until`.
    pub fn wipe(&self, node: u8, until: u64) {
        if !self.may_destroy(node) {
            return self.hold_back(node);
        }
        self.crash(node, true);
        let slot = self.node(node);
        slot.disk.wipe();
        slot.repeats.set(false);
        slot.rotten.set(true);
        slot.hurt.set(true);
        slot.excuse.borrow_mut().strike(Target::Log);
        self.record(&Occurrence::Damage { node, name: "disk wiped", text: "the disk was emptied".to_string() });
        self.plan(until, move |universe| universe.restart(node));
    }

    /// Stops a node and restores the saved image of its disk. The node starts again at the time `until`.
    pub fn restore_image(&self, node: u8, until: u64) {
        let slot = self.node(node);
        // An image from before the node lost its log would let it vote, although it has forgotten what it promised
        // since.
        let knows = slot.image.get() && !slot.is_damaged();
        if !(knows && self.may_destroy(node) && self.may_forget(node)) {
            return self.hold_back(node);
        }
        self.crash(node, true);
        if slot.disk.restore_image() {
            // The image may have a store that was damaged and repaired since.
            slot.rotten_store.set(slot.hurt.get() && self.scenario.engine.log_margin.is_some());
            slot.excuse.borrow_mut().strike(if slot.hurt.get() { Target::Store } else { Target::Log });
            slot.rotten.set(true);
            slot.silent.set(true);
            slot.hurt.set(true);
            engine::probe!("a disk came back as an older image");
            let text = "the disk was replaced by an older image".to_string();
            self.record(&Occurrence::Damage { node, name: "older image", text });
        }
        self.plan(until, move |universe| universe.restart(node));
    }

    /// Whether a disk may be damaged in a way that its node notices.
    fn may_destroy(&self, node: u8) -> bool {
        let is_good = |other| other != node && !self.node(other).is_damaged();
        // A run in which hardly anything was written would test nothing.
        let written = self.monitor.borrow().highest_committed();
        let worth_it =
            self.filled.get().is_some_and(|filled| written >= filled + WRITTEN) && self.clients.has_commit.get();
        // One of two nodes that has lost its log refuses to start, even a joiner: it cannot know that it has never voted.
        self.scenario.mode == Mode::Unrestricted && worth_it
            || self.scenario.nodes > 2
                && self.operator.voters.borrow().iter().all(|voters| is_majority(voters, is_good))
    }

    /// Whether a node may lose persisted data without noticing, because it is dispensable.
    fn may_forget(&self, node: u8) -> bool {
        self.operator.voters.borrow().iter().all(|voters| {
            let others = voters.iter().copied().filter(|&other| other != node && !self.node(other).is_damaged());
            let others: Vec<usize> = others.map(usize::from).collect();
            self.monitor.borrow().is_dispensable(usize::from(node), &others, voters.len() / 2 + 1)
        })
    }

    /// A node has recovered from its disk, so it has now lost what the damage took from it. Returns whether it may have
    /// lost something without noticing.
    pub fn note_opened(&self, node: u8, repair: &Repair, recovering: bool) -> bool {
        let slot = self.node(node);
        slot.rotten.set(false);
        // If the damage was not silent, the node has either noticed it or lost nothing. The monitor checks that.
        // A node that starts once more during the same recovery has lost nothing else.
        let again = slot.repeats.get() && recovering && *repair == Repair::LogLost;
        let silent = slot.silent.replace(false) || again;
        slot.repeats.set(silent && recovering);
        slot.recovering.set(recovering);
        if *repair != Repair::Nothing && self.scenario.engine.log_margin.is_some() {
            slot.rotten_store.set(false);
            slot.stateless.set(true);
        }
        match repair {
            // It has had no log.
            Repair::LogLost if slot.new.get() => slot.image.set(false),
            Repair::LogLost => {
                // The saved image does not know of this loss.
                slot.image.set(false);
                self.count("log given up");
                // The peers repair the log, so no other check would notice that the node took old blocks for damage.
                if slot.disk.counters().old_blocks > 0 {
                    self.check_loss(node, "a node gave up an undamaged log after its disk had shown old blocks");
                }
            }
            Repair::StoreRebuilt(damage) => {
                self.count("store rebuilt");
                self.check_loss(node, damage);
            }
            Repair::Nothing => {}
        }
        if silent || *repair == Repair::LogLost {
            // The monitor must not expect what the node may have lost. Until its log is as long as before, the node
            // does not count as undamaged.
            let mut monitor = self.monitor.borrow_mut();
            slot.forgotten.set(if recovering { 0 } else { monitor.persisted_index(usize::from(node)) });
            monitor.forgot(usize::from(node));
        }
        silent
    }

    /// Tells the excuse of a node what it has opened. To be called before [`Universe::note_opened`].
    pub(super) fn note_store(&self, node: u8, is_new: bool) {
        let had_index = self.monitor.borrow().persisted_index(usize::from(node));
        self.node(node).excuse.borrow_mut().opened(had_index, is_new);
    }

    /// A store or a log must recover from crashes by itself. An embedded database or a single node has no other copy.
    pub(super) fn check_loss(&self, node: u8, damage: &str) {
        let slot = self.node(node);
        // A process keeps telling of its last loss, also when the excuse for it has ended.
        let is_new = slot.excuse.borrow_mut().last_loss.replace(damage.to_owned()).is_none_or(|last| last != damage);
        let was_unreadable = slot.excuse.borrow().failed_reads(&slot.disk.counters()) >= u64::from(READ_TRIES);
        if is_new && !self.explains_damage(node) && !was_unreadable {
            self.report("durability", "corruption", damage.to_owned(), Vec::new(), Some(node));
        }
    }

    /// Whether a fault explains that a node finds durable data damaged. If not, the engine has damaged them.
    pub fn explains_damage(&self, node: u8) -> bool {
        let slot = self.node(node);
        let excuse = slot.excuse.borrow();
        excuse.is_hurt() || excuse.wrong_reads(&slot.disk.counters()) > 0
    }

    /// The quorum until the members change.
    pub fn quorum(&self) -> usize {
        self.quorum
    }

    pub(super) fn hold_back(&self, node: u8) {
        engine::probe!("the atlas held a fault back");
        self.record(&Occurrence::HeldBack { node });
    }
}
