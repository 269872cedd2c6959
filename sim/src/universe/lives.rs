//! The processes of nodes: how they start, stop, pause and fail.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt;

use rand_core::Rng as _;
use scenarios::streams::stream;

use super::excuse::Excuse;
use super::record::Occurrence;
use super::signal::Signal;
use super::turn::{Gauge, Input, Status};
use super::{Universe, tasks};
use crate::hardware::clock::NodeClock;
use crate::hardware::disk::SimDisk;

/// Why a process ended by itself, and not by a fault that killed it.
#[derive(Debug)]
pub enum Death {
    /// The machine lost power between two disk operations of a step.
    PowerLoss,
    /// A disk operation failed. The engine must stop then.
    DiskError(String),
    /// The engine found durable data damaged.
    Corruption(String),
    /// The engine found that it had lost something that it had promised.
    Forgot(String),
    /// The cluster has a later version than the program.
    TooOld,
    /// The operator has asked for it.
    ShutDown,
}

impl fmt::Display for Death {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PowerLoss => f.write_str("the machine lost power in the middle of a step"),
            Self::ShutDown => f.write_str("it has shut down cleanly"),
            Self::TooOld => f.write_str("its program is too old for the cluster"),
            Self::DiskError(error) => write!(f, "the disk failed: {error}"),
            Self::Corruption(error) => write!(f, "durable data are damaged: {error}"),
            Self::Forgot(error) => write!(f, "it lost what it had promised to keep: {error}"),
        }
    }
}

/// What outlives the processes of a node: its disk, its clock, its inbox, and what the universe knows about it.
pub struct Slot {
    /// Each process gets a clone. A restart makes this handle valid again, but not the old clones.
    pub disk: SimDisk,
    pub(super) clock: Cell<NodeClock>,
    /// Wakes the task that sends ticks when the clock has jumped.
    pub(super) clock_signal: Signal,
    /// What has arrived and the process has not taken yet.
    pub inbox: RefCell<VecDeque<Input>>,
    /// Wakes the process when `inbox` has something.
    pub signal: Signal,
    /// How many processes the node has had so far.
    pub(super) lives: Cell<u32>,
    /// How many terms it has led.
    pub(super) reigns: Cell<u64>,
    /// How many votes it has given to other nodes.
    pub(super) votes: Cell<u64>,
    /// Whether its process runs. A paused process counts.
    pub(super) up: Cell<bool>,
    pub(super) paused: Cell<bool>,
    /// Whether its process was asked to shut down.
    pub(super) stopping: Cell<bool>,
    /// Whether its log was damaged after the node last recovered.
    pub(super) rotten: Cell<bool>,
    /// With compaction: whether its store has damage that the node has not found yet.
    pub(super) rotten_store: Cell<bool>,
    /// Whether it has given up its store, and waits for a snapshot.
    pub(super) stateless: Cell<bool>,
    /// Whether the node may fail to notice that damage.
    pub(super) silent: Cell<bool>,
    /// Whether it has lost its log, and must not vote until it is reinstated.
    pub(super) recovering: Cell<bool>,
    /// Whether it is a joiner that has not caught up yet. It recovers too, but has promised nothing.
    pub(super) new: Cell<bool>,
    /// Whether an older image of its disk has made it recover. What ended that recovery before can end it again.
    pub(super) repeats: Cell<bool>,
    /// 0, unless the node may have lost the end of its log without noticing. Then this is the last index that it had
    /// persisted before.
    pub(super) forgotten: Cell<u64>,
    /// Whether a fault has ever damaged or replaced data on its disk.
    pub(super) hurt: Cell<bool>,
    /// The faults that can still explain a loss of its data.
    pub(super) excuse: RefCell<Excuse>,
    /// Whether the saved image of its disk may be restored. It must not if the node has lost its log since: the image
    /// does not know of that loss.
    pub(super) image: Cell<bool>,
    /// Whether it has synced the results of a turn, and not sent its messages yet.
    pub(super) sending: Cell<bool>,
    /// Whether its process runs, and believes that it is the leader.
    pub(super) leads: Cell<bool>,
    /// Its state after its last turn. `None` before the first one of a process.
    pub(super) status: Cell<Option<Status>>,
    /// How many commits the monitor had heard of when it last compared the log of this leader with them.
    pub(super) commit_reports: Cell<u64>,
    /// Whether it stays down for the rest of the run.
    pub(super) gone: Cell<bool>,
    /// Until this time, in nanoseconds, no disk operation completes.
    pub stalled_until: Cell<u64>,
    /// Asks the process to set `state` at the end of its next turn.
    pub wanted: Cell<bool>,
    /// The last applied log index, and the digest of the applied state there.
    pub state: Cell<Option<(u64, u64)>>,
    /// Asks the process to set `gauges` at the end of its next turn, and says how many clients may be connected.
    pub(super) measured: Cell<Option<u64>>,
    /// The answer to `measured`.
    pub(super) gauges: RefCell<Option<Vec<Gauge>>>,
    /// Asks the process for what it holds at a log index.
    pub(super) asked: Cell<Option<u64>>,
    /// The answer to `asked`.
    pub(super) contents: RefCell<Vec<String>>,
    /// The last applied log index, as last observed.
    pub applied: Cell<u64>,
}

impl Slot {
    pub(super) fn new(disk: SimDisk, clock: NodeClock) -> Self {
        Self {
            disk,
            clock: Cell::new(clock),
            clock_signal: Signal::default(),
            inbox: RefCell::default(),
            signal: Signal::default(),
            lives: Cell::new(0),
            reigns: Cell::new(0),
            votes: Cell::new(0),
            up: Cell::new(false),
            paused: Cell::new(false),
            stopping: Cell::new(false),
            rotten: Cell::new(false),
            rotten_store: Cell::new(false),
            stateless: Cell::new(false),
            silent: Cell::new(false),
            new: Cell::new(false),
            repeats: Cell::new(false),
            recovering: Cell::new(false),
            forgotten: Cell::new(0),
            hurt: Cell::new(false),
            excuse: RefCell::default(),
            image: Cell::new(false),
            gone: Cell::new(false),
            sending: Cell::new(false),
            leads: Cell::new(false),
            status: Cell::new(None),
            commit_reports: Cell::new(0),
            stalled_until: Cell::new(0),
            wanted: Cell::new(false),
            state: Cell::new(None),
            measured: Cell::new(None),
            gauges: RefCell::default(),
            asked: Cell::new(None),
            contents: RefCell::default(),
            applied: Cell::new(0),
        }
    }

    /// Reads the node's disk for an observer: no time passes, no fault happens, and nothing is counted. Returns `None`
    /// if the disk was ever damaged, because an observer must not find damage before the node does.
    pub fn observe<T>(&self, look: impl FnOnce() -> Option<T>) -> Option<T> {
        if self.hurt.get() { None } else { self.disk.unseen(look) }
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused.get()
    }

    /// Whether its disk may lack something that it had: from the damage until the node has everything again.
    pub(super) fn is_damaged(&self) -> bool {
        self.rotten.get()
            || self.recovering.get()
            || self.forgotten.get() > 0
            || self.rotten_store.get()
            || self.stateless.get()
    }
}

impl Universe {
    /// Records that a process of a node starts. Returns its number, from 1.
    pub fn begin_life(&self, id: u8) -> u32 {
        let slot = self.node(id);
        slot.lives.set(slot.lives.get() + 1);
        slot.up.set(true);
        slot.stopping.set(false);
        slot.sending.set(false);
        slot.status.set(None);
        slot.state.set(None);
        slot.excuse.borrow_mut().begin_life(&slot.disk.counters());
        self.film_life(id);
        self.record(&Occurrence::Starts { node: id, life: slot.lives.get() });
        slot.lives.get()
    }

    /// The engine's seed, which is another one in each process of the node.
    pub fn life_seed(&self, id: u8, life: u32) -> u64 {
        stream(self.scenario.seed, "node", u64::from(id) << 32 | u64::from(life)).next_u64() ^ self.salt()
    }

    /// Handles the end of a process that ended by itself.
    pub fn die(&self, id: u8, death: Death) {
        let slot = self.node(id);
        self.acting.set(None);
        self.film_probes(Some(id));
        let cause = match death {
            Death::PowerLoss => "crash mid-step",
            Death::DiskError(_) => "stop on disk error",
            Death::ShutDown => "clean stop",
            Death::TooOld => "stop on old version",
            Death::Corruption(_) | Death::Forgot(_) => "stop on damage",
        };
        self.record(&Occurrence::Stops { node: id, cause, why: death.to_string() });
        slot.up.set(false);
        self.forget_role(id);
        slot.inbox.borrow_mut().clear();
        match death {
            Death::PowerLoss => {
                engine::probe!("the power went between two disk operations of a step");
                // The disk already knows of the power loss, because that is what ended the process. The power comes
                // back after a while, unless a fault of the scenario restarts the node earlier.
                self.plan_restart(id);
            }
            Death::TooOld => {
                slot.disk.process_crash();
                self.replace_program(id);
                self.plan_restart(id);
            }
            Death::DiskError(_) | Death::ShutDown => {
                slot.disk.process_crash();
                self.plan_restart(id);
            }
            Death::Corruption(message) | Death::Forgot(message) => {
                slot.disk.process_crash();
                // The log counts as damaged until the next process has recovered.
                slot.rotten.set(true);
                slot.excuse.borrow_mut().found_damage();
                if self.explains_damage(id) {
                    self.plan_restart(id);
                } else {
                    // No fault of the disk explains this, so it is a bug of the engine.
                    self.report("durability", "corruption", message, Vec::new(), Some(id));
                }
            }
        }
        self.film_probes(Some(id));
    }

    /// Stops a node from outside: kills its process, and can take the machine's power away.
    pub fn crash(&self, id: u8, power_loss: bool) {
        let slot = self.node(id);
        if slot.up.replace(false) {
            if slot.sending.get() {
                engine::probe!("a node crashed between its sync and its messages");
                if slot.leads.get() {
                    engine::probe!("a leader crashed between its sync and its messages");
                }
            }
            if slot.recovering.get() {
                engine::probe!("a recovering node crashed");
            }
            let (cause, why) = if power_loss {
                ("power loss", "the machine lost power")
            } else {
                ("process crash", "the process was killed")
            };
            self.record(&Occurrence::Stops { node: id, cause, why: why.to_string() });
            self.forget_role(id);
            self.resume(id);
            tasks::kill_all(id);
            self.film_probes(Some(id));
        }
        slot.inbox.borrow_mut().clear();
        // This also matters for a node that is down: its page cache survives a dead process, but not a power loss.
        if power_loss {
            slot.disk.power_loss();
        } else {
            slot.disk.process_crash();
        }
    }

    /// The role of a node ends with its process: a dead node neither leads nor campaigns.
    fn forget_role(&self, id: u8) {
        self.node(id).leads.set(false);
        let [role, ..] = &mut self.nature.borrow_mut()[usize::from(id) - 1];
        *role = 0;
    }

    /// Starts a node that is down, unless it is gone for good. If it is up, this only cancels a crash that waits for
    /// disk operations.
    pub fn restart(&self, id: u8) {
        let slot = self.node(id);
        if slot.up.get() {
            slot.disk.call_off_crash();
            return;
        }
        if slot.gone.get() {
            return;
        }
        self.count("restart");
        slot.disk.restart();
        // A process that died in the middle of a step has left disk time that nobody waits for.
        slot.disk.take_busy_us();
        Self::current().start(id);
    }

    /// Freezes a node that is up. Messages to it wait in its inbox.
    pub fn pause(&self, id: u8) {
        let slot = self.node(id);
        if slot.up.get() && !slot.paused.replace(true) {
            self.record(&Occurrence::Pauses { node: id });
            tasks::freeze(id);
        }
    }

    pub fn resume(&self, id: u8) {
        let slot = self.node(id);
        if slot.paused.replace(false) {
            self.record(&Occurrence::Resumes { node: id });
            tasks::thaw(id);
        }
    }
}
