//! The engine's nodes and their clients within a universe, and the checkers that look inside them.

mod any_client;
mod audit;
pub(crate) mod caption;
mod causes;
mod client;
mod decisions;
mod earlier;
pub(crate) mod gauges;
mod ledger;
pub(crate) mod node;
mod packet;
pub(crate) mod postgres;
mod rescue;
pub(crate) mod running;
mod stages;
pub(crate) mod still;
mod temporary;
mod witness;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use engine::disk::AnyDisk;
use engine::sql::ParsedStatements;
use rand_core::Rng as _;
use scenarios::file::Application;
use scenarios::streams::stream;
use scenarios::{Activity, Scenario, StorageOptions, Target};
use sim_harness::checks::locks;
use sim_harness::{LOG, encryption};

use crate::hardware::disk::{Kind, SimDisk};
use crate::universe::Universe;
pub(crate) use any_client::AnyClient;
pub(crate) use audit::places;
use causes::Causes;
use client::{SimClient, Sort, State};
pub(crate) use node::OrreryNode;
pub use packet::Packet;
use postgres::Dialer;
pub(crate) use witness::OrreryWitness;

/// The gauge of the table in the files of an earlier version.
pub(super) const EARLIER_ROWS: &str = "changed-earlier-rows";

const SNAPSHOT: &str = "raft/snapshot";

pub struct Orrery {
    scenario: Rc<Scenario>,
    /// By text: all statements that clients have sent. Clients share the texts, and each text is classified once.
    statements: RefCell<BTreeMap<String, (Arc<str>, Sort)>>,
    /// All nodes and clients share these, because parsing would take a fifth of a run's time.
    parsed: Arc<ParsedStatements>,
    /// What the clients knew that are gone.
    former: RefCell<Vec<State>>,
    /// The same for clients of PostgreSQL's protocol.
    dialers: RefCell<Vec<Dialer>>,
    causes: Rc<RefCell<Causes>>,
    lock_waits: Rc<locks::Waits>,
}

impl Orrery {
    fn unlock_new(&self, id: u8, disk: &SimDisk) -> AnyDisk {
        let seed = stream(self.scenario.seed, "first key", id.into()).next_u64();
        encryption::unlock(disk, self.scenario.engine.encrypted.contains(&id), seed).expect("a new disk takes a key")
    }

    /// A shared copy of a statement's text, and the kind of the statement.
    fn intern(&self, sql: &str) -> (Arc<str>, Sort) {
        let mut statements = self.statements.borrow_mut();
        if let Some(statement) = statements.get(sql) {
            return statement.clone();
        }
        let text: Arc<str> = sql.into();
        let sort = Sort::of(&self.parsed, &text);
        statements.insert(sql.to_string(), (Arc::clone(&text), sort));
        (text, sort)
    }

    /// Called before any node starts.
    pub fn new(scenario: Rc<Scenario>) -> Self {
        // The thread plays this universe only.
        scenarios::knobs::apply(&scenario.knobs);
        let parsed = Arc::default();
        let causes = Rc::new(RefCell::new(Causes::new(Rc::clone(&scenario), Arc::clone(&parsed))));
        Self {
            scenario,
            statements: RefCell::default(),
            parsed,
            former: RefCell::default(),
            dialers: RefCell::default(),
            causes,
            lock_waits: Rc::default(),
        }
    }

    /// Prepares the disk of a node with which the cluster begins. This takes no virtual time and meets no faults.
    pub fn format_founder(&self, id: u8, disk: &SimDisk) {
        let disk = &self.unlock_new(id, disk);
        if let Some(application) = self.scenario.application() {
            // Any other store is filled from the log.
            let has_store =
                matches!(self.scenario.engine.storage, StorageOptions::BTree { page_size: Application::PAGE_SIZE, .. });
            let files = application.files().filter(|(path, _)| has_store || *path == LOG);
            return earlier::write(files, disk).expect("a new disk takes files");
        }
        if self.scenario.engine.earlier_files {
            return earlier::copy(&self.scenario.engine.storage, disk).expect("a new disk takes files");
        }
        engine::node::format(disk).expect("a new disk can be formatted");
    }

    /// Prepares the disk of a node that joins the running cluster.
    pub fn format_joining(&self, id: u8, disk: &SimDisk) {
        let seed = stream(self.scenario.seed, "joining", id.into()).next_u64();
        engine::node::format_joining(&self.unlock_new(id, disk), seed).expect("a new disk can be formatted");
    }

    /// The main file of a target of faults.
    pub fn path(target: Target) -> &'static str {
        match target {
            Target::Log => LOG,
            Target::Store => "store/data",
        }
    }

    /// Whether faults of this target can damage a file.
    pub fn belongs_to(target: Target, path: &str) -> bool {
        path == Self::path(target) || target == Target::Store && (sim_harness::is_of_store(path) || path == SNAPSHOT)
    }

    /// The disk operation with which a node begins an activity, as its kind and its path. `None` if it never does that.
    pub fn beginning_of(&self, node: u8, activity: Activity) -> Option<(Kind, &'static str)> {
        match (activity, self.scenario.engine.storage_of(node)) {
            (Activity::Recovery, _) => Some((Kind::Name, LOG)),
            (Activity::Checkpoint, StorageOptions::BTree { .. }) => Some((Kind::Write, Self::path(Target::Store))),
            (Activity::Checkpoint, StorageOptions::BitCask { .. }) => Some((Kind::Write, "store/data.next")),
            (Activity::Checkpoint, StorageOptions::Lsm { .. }) => Some((Kind::Write, "store/manifest.new")),
            (Activity::Compaction, _) => Some((Kind::Write, "raft/log.next")),
            (Activity::Download, _) => Some((Kind::Write, SNAPSHOT)),
            (Activity::Installation, _) => Some((Kind::Read, SNAPSHOT)),
            _ => None,
        }
    }

    /// Connects a client. `id` is that of the scenario's client; 0 fills the tables, and 9999 reads them at the end.
    pub fn connect(universe: Rc<Universe>, id: u32) -> AnyClient {
        AnyClient::new(universe, id)
    }

    /// Clients that were stopped in the middle of a statement repeat it, until each has a definite answer. Without one,
    /// this never ends.
    pub async fn finish(universe: Rc<Universe>) {
        for mut client in SimClient::all_again(&universe) {
            client.finish().await;
        }
    }

    /// The statements that [`Self::finish`] has to repeat, each in words.
    pub fn unfinished(&self) -> Vec<String> {
        self.former.borrow().iter().filter_map(State::unfinished).collect()
    }

    /// The requests that running nodes have not answered, each in words with what it waits for. The oldest comes first.
    pub fn waits(&self) -> Vec<String> {
        self.causes.borrow().waits()
    }

    /// From now on, nodes may refuse reads as of a time.
    pub fn note_clock_jump(&self) {
        self.causes.borrow_mut().note_clock_jump();
    }

    /// All clients end their connections to all nodes, including those that they have lost.
    pub async fn disconnect(universe: Rc<Universe>) {
        for mut client in SimClient::all_again(&universe) {
            client.leave().await;
        }
        for dialer in &*universe.system.dialers.borrow() {
            dialer.leave(&universe);
        }
    }
}
