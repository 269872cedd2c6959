//! The system under test: what a universe must know about a database.
//!
//! A node is a state machine. It recovers from a disk, takes inputs, and returns what it sends once its disk is done.
//! It has no threads, clocks or randomness of its own, so equal inputs lead to equal outputs. To simulate another
//! database, implement these traits; [`crate::orrery`] does it for Orrery.

use std::fmt;
use std::rc::Rc;

use checkers::Violation;
use checkers::raft::{self, HardState, Monitor, Voters};
use engine::raft::{Entry, Plan};
use scenarios::{Activity, Client, MessageKind, Scenario, Target};

use super::{Death, Slot, Universe};
use crate::hardware::disk::{Kind, SimDisk};
use crate::hardware::network::Address;
use crate::run::film::What;

/// One instance exists for each universe. All nodes and clients share it.
pub trait System: Sized + 'static {
    type Packet: Packet;
    /// A running process of a node. Its state ends with the process; the disk stays.
    type Node: Node<Packet = Self::Packet>;
    /// A connection of a client in the workload. It speaks the protocol of the database, and chooses another node if
    /// one does not answer.
    type Client: Client;
    /// Explains filmed runs.
    type Witness: Witness<Self>;

    /// Called before any node starts.
    fn new(scenario: Rc<Scenario>) -> Self;

    /// Prepares a new disk. This takes no virtual time and meets no faults.
    fn format(&self, disk: &SimDisk);

    /// Prepares the disk of a node with which the cluster begins, if the disks of the nodes differ.
    fn format_founder(&self, _id: u8, disk: &SimDisk) {
        self.format(disk);
    }

    /// Prepares the disk of a node that joins the running cluster. By default it stays empty, like one that was wiped.
    fn format_joining(&self, _id: u8, _disk: &SimDisk) {}

    /// The main file of a target of faults.
    fn path(target: Target) -> &'static str;

    /// Whether faults of this target can damage a file.
    fn belongs_to(target: Target, path: &str) -> bool {
        path == Self::path(target)
    }

    /// The disk operation with which a node begins an activity, as its kind and its path. `None` if it never does that.
    fn beginning_of(&self, _node: u8, _activity: Activity) -> Option<(Kind, &'static str)> {
        None
    }

    /// Recovers a node from its disk. Each process of the node gets another `seed`.
    fn open(&self, id: u8, seed: u64, disk: &SimDisk) -> Result<Self::Node, Death>;

    /// Connects a client. `id` is that of the scenario's client; 0 fills the tables, and 9999 reads them at the end.
    fn connect(universe: Rc<Universe<Self>>, id: u32) -> Self::Client;

    /// Clients that were stopped in the middle of a statement repeat it, until each has a definite answer. Without one,
    /// this never ends.
    fn finish(universe: Rc<Universe<Self>>) -> impl Future<Output = ()>;

    /// The statements that [`System::finish`] has to repeat, each in words.
    fn unfinished(&self) -> Vec<String>;

    /// The requests that running nodes have not answered, each in words with what it waits for. The oldest comes first.
    fn waits(&self) -> Vec<String> {
        Vec::new()
    }

    /// All clients end their connections to all nodes, including those that they have lost.
    fn disconnect(universe: Rc<Universe<Self>>) -> impl Future<Output = ()>;
}

/// A message between nodes, or between a client and a node. The network clones it to deliver it twice.
pub trait Packet: Clone + fmt::Debug + 'static {
    /// Faults and fates select packets by their kind.
    fn kind(&self) -> MessageKind;

    /// The sender's term. `None` if the packet has none.
    fn term(&self) -> Option<u64>;

    /// A hash for the digest of the run. It must cover all that a client asks and is answered. Between nodes, it need
    /// only tell most packets of a kind apart.
    fn fingerprint(&self) -> u64;

    /// Tells the monitor what the packet says, before it is sent. `has_written` says whether the sender has changed its
    /// log in the same turn. `quorum` is the number of nodes that can elect a leader.
    fn report(&self, monitor: &mut Monitor, has_written: bool, quorum: usize) -> Result<(), Violation>;

    /// The bytes of a packet between two nodes.
    fn encode(&self) -> Vec<u8>;

    /// `None` if the receiver drops these bytes.
    fn decode(bytes: &[u8]) -> Option<Self>;

    /// The request for a vote that the packet is, if it is one.
    fn request(&self) -> Option<raft::VoteRequest>;
}

/// What a node takes as input.
#[derive(Clone, Debug)]
pub enum Input<P> {
    /// A fixed time has passed by the node's own clock.
    Tick,
    Packet(P),
}

/// What leaves a node after a turn, and what the universe observes of the turn.
#[derive(Debug)]
pub struct Output<P> {
    /// Sent in this order, after the time that the node's disk operations take.
    pub packets: Vec<(Address, P)>,
    /// The first and last log entry that became durable.
    pub persisted: Option<(u64, u64)>,
    /// The log entries that were applied: the index, and a hash of the decision that it led to. Replicas must agree on
    /// the hash.
    pub applied: Vec<(u64, u64)>,
    /// What the node has written about its term and vote, if that has changed.
    pub hard_state: Option<HardState>,
    /// The question for a read index that the node has asked, by a number of the node's choice.
    pub asked: Option<u64>,
    /// The questions that were answered, and the read indexes.
    pub answered: Vec<(u64, u64)>,
}

impl<P> Default for Output<P> {
    fn default() -> Self {
        let (packets, persisted, applied, hard_state, asked, answered) = Default::default();
        Self { packets, persisted, applied, hard_state, asked, answered }
    }
}

/// A running process of a node.
///
/// In each turn, the universe calls [`Node::step`] for each input that has arrived, and then [`Node::ready`] until that
/// returns false. Some turns begin with [`Node::work`]. Most methods that take `&self` only serve observers, such as the
/// [`Monitor`] of Raft's safety.
pub trait Node {
    type Packet: Packet;

    /// Checks what must hold within the node after each turn.
    fn check(&self) -> Result<(), Violation> {
        Ok(())
    }

    /// Reads all data at the end of a run, and checks what must hold among them. An error says why they cannot be read.
    fn check_data(&self) -> Result<Option<Violation>, String> {
        Ok(None)
    }

    /// Checks that an operator could make a new node of the files of this one, which must be whole.
    fn check_rescue(&self) -> Option<Violation> {
        None
    }

    /// What recovery found on the disk.
    fn repair(&self) -> Repair;

    /// Whether recovery has set the store aside, and begun an empty one. Damage to the old one then explains nothing any more.
    fn has_new_store(&self) -> bool {
        false
    }

    /// Sets the time of the host's clock, in milliseconds since 1970. Called only if the workload needs times.
    fn tell_time(&mut self, time: u64);

    /// Takes an input. Nothing leaves the node before [`Node::ready`].
    fn step(&mut self, input: Input<Self::Packet>) -> Result<(), Death>;

    /// Persists what must be durable before the node may send, and fills `output`. Returns whether there is more, so
    /// that it must be called again.
    fn ready(&mut self, output: &mut Output<Self::Packet>) -> Result<bool, Death>;

    /// Goes on with the statements that run apart from the node, up to this virtual time, and gives the node the results
    /// of those that are over.
    fn work(&mut self, now_ns: u64) -> Result<(), Death>;

    /// Begins a change of the members, if the node leads, can begin one, and has another plan.
    fn change_members(&mut self, plan: &Plan);

    /// Begins a leadership transfer, if that is possible.
    fn hand_over(&mut self, to: Option<u8>);

    /// Goes on with a clean shutdown. Returns whether the process can end.
    fn shut_down(&mut self) -> Result<bool, Death>;

    /// Stops the faults that the node injects by itself. It is called in each turn after the end of the faults.
    fn end_faults(&mut self) {}

    /// Makes this process one of the next version.
    fn support_next_version(&mut self);

    /// Whether the cluster has the next version.
    fn is_upgraded(&self) -> bool;

    fn status(&self) -> Status;

    /// The index and the term of the entry before the first one of the log.
    fn base(&self) -> (u64, u64);

    /// Whether the applied state is behind the base, so that the node needs or installs a snapshot.
    fn lacks_state(&self) -> bool;

    /// Whether the log has got the base of a snapshot in this turn, and a power loss could destroy that snapshot.
    fn has_undurable_snapshot(&self) -> bool;

    fn voters(&self) -> Voters;

    /// The configurations among the log entries from `first` to `last`, each with its index and its term.
    fn configurations(&self, first: u64, last: u64) -> impl Iterator<Item = (u64, u64, Voters)>;

    /// The time of the last commit that was applied, in milliseconds since 1970. Called only if the workload needs
    /// times.
    fn time(&self) -> u64;

    /// The term and a hash of the content of each log entry from `first` to `last`.
    fn log(&self, first: u64, last: u64) -> impl Iterator<Item = (u64, u64)>;

    /// An entry of the log, unless it is compacted. The rules of scenario files and the debugger need the entries.
    fn entry(&self, _index: u64) -> Option<Entry> {
        None
    }

    /// The transactions that the last turn has applied as committed: the log index and the client of each.
    fn committers(&self) -> Vec<(u64, u32)> {
        Vec::new()
    }

    /// The first log entry that the next [`Node::ready`] will write, if it writes any.
    fn unpersisted(&self) -> Option<u64>;

    /// A hash of the applied state. Replicas that have applied the same log must have the same hash.
    fn state(&self) -> Result<u64, String>;

    /// What grows while the node works, and must shrink when it has nothing to do. `clients` may be connected.
    fn gauges(&self, clients: u64) -> Result<Vec<Gauge>, String>;

    /// What the node holds at a log index, as sorted lines of text. Called when replicas differ, to show where.
    fn contents(&self, index: u64) -> Result<Vec<String>, String>;

    /// Describes the oldest data in which two replicas differ, if there are any and both can be read.
    fn first_difference(&self, _other: &Self) -> Option<String>
    where
        Self: Sized,
    {
        None
    }
}

/// Something that a node holds, with a bound. A correct node may exceed the bound while it works, but not for long when
/// it has nothing to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gauge {
    /// A stable name, because verdicts contain it.
    pub name: &'static str,
    pub value: u64,
    /// The highest value at rest.
    pub bound: u64,
}

/// What a node found when it recovered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repair {
    /// All data were intact.
    Nothing,
    /// The applied state was damaged in this way. The node builds it again from the log.
    StoreRebuilt(String),
    /// The log was lost, so the node does not know what it has promised.
    LogLost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Follower {
        /// Whether it knows a leader.
        led: bool,
    },
    /// It asks whether others would vote for it, before it starts an election.
    PreCandidate,
    Candidate,
    Leader,
}

/// A node's state in its consensus protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    pub role: Role,
    pub term: u64,
    /// The node that it voted for in this term.
    pub vote: Option<u8>,
    /// Whether it has lost its log. Such a node must not vote until a committed entry reinstates it.
    pub recovering: bool,
    /// The last index of its log.
    pub last: u64,
    /// The term of the last entry in its log.
    pub last_term: u64,
    /// The last index that it knows to be committed.
    pub commit: u64,
    /// The last index that it has applied.
    pub applied: u64,
}

/// Explains a filmed run: puts packets and log entries into words, and finds the steps that break a rule of the
/// database.
///
/// A witness only gets what the universe observes anyway, so filming does not change a run. Each method returns events
/// for the film, in order.
pub trait Witness<S: System> {
    fn new(nodes: u8) -> Self;

    /// A process of a node starts. The one before may have been killed in the middle of a turn.
    fn begins(&mut self, node: u8);

    /// A node has recovered from its disk.
    fn opened(&mut self, node: &S::Node, slot: &Slot<S::Packet>) -> Vec<What>;

    /// A node is about to take an input.
    fn takes(&mut self, node: &S::Node, input: &Input<S::Packet>);

    /// A node has taken its inputs, and is about to write what must be durable.
    fn writes(&mut self, node: &S::Node) -> Vec<What>;

    /// A node has ended a turn. `output` has not been sent yet.
    fn turns(&mut self, node: &S::Node, output: &Output<S::Packet>, slot: &Slot<S::Packet>) -> Vec<What>;

    /// A node has applied the log entries of `output`.
    fn applies(&mut self, node: &S::Node, output: &Output<S::Packet>, slot: &Slot<S::Packet>) -> Vec<What>;

    /// A node has taken all inputs that had arrived, and has sent all its packets.
    fn rests(&mut self, node: u8);

    /// A packet is sent. Returns its content in words, and the mistakes in it. `slot` is the sender's, or `None` if a
    /// client sends it.
    fn sends(&mut self, from: Address, packet: &S::Packet, slot: Option<&Slot<S::Packet>>) -> (String, Vec<What>);

    /// A packet has arrived. `up` is false if the receiver is down, so that the packet is lost.
    fn arrives(&mut self, to: Address, packet: &S::Packet, up: bool);

    /// The [`Monitor`] has found that a node breaks a rule.
    fn accuses(&mut self, node: u8, anomaly: &str, message: &str) -> Vec<What>;
}
