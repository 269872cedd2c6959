//! What a dialogue has at hand: the database, its dice, and new connections.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use engine::database::DatabaseOptions;
use engine::sql::ServerSettings;
use engine::storage::{AnyStorage, Engine};
use engine::workers::{Work, Workers};
use engine_postgres::Embedded;
use engine_postgres::message::{Greeting, Status};
use serde::{Deserialize, Serialize};
use sim_core::machine::Machine;
use sim_hardware::disk::{DiskOptions, SimDisk};
use sim_hardware::streams::stream;
use sim_harness::encryption;

use super::client::{Client, Host, Style};
use super::maintenance::Maintenance;
use super::node::SingleNode;
use super::said::{Said, Wrong};
use super::transcript::{self, Line};
use super::turns::Turns;
use sim_hardware::draw::{Dice, Draw as _, below};

pub type Store = AnyStorage;

/// An empty database, with so much memory for the results of queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Place {
    /// It is the fastest, but keeps no history and has no temporary files.
    Memory { cache_bytes: usize },
    /// On a disk of its own, with the default sizes and without maintenance.
    Disk { cache_bytes: usize },
    /// See [`SingleNode::start`].
    Node { steps_at_once: u64, part_rows: usize, cache_bytes: usize },
}

/// Runs all parts of a parallel query, one after the other. Only on a node can workers pause and take turns.
pub struct OneWorker;

impl<T> Workers<T> for OneWorker {
    fn run(&self, shared: &T, _: usize, work: Work<'_, T>) {
        work(shared, &|| {});
    }
}

pub struct Scene {
    pub machine: Rc<Machine>,
    pub database: engine::Database<Store>,
    /// The number of the dialogue. The names of its tables and roles end with it.
    pub id: u32,
    /// Decide what the clients say.
    pub dice: Dice,
    /// Decide where their bytes are cut, and when maintenance runs. So the seed of the run changes only that.
    pub cuts: Dice,
    pub split_ppm: u32,
    pub maintenance_ppm: u32,
    pub turns: Turns,
    /// How many connections the dialogue has opened.
    pub clients: u64,
    /// With a node, new connections go there, and not to `database`.
    pub node: Option<Rc<RefCell<SingleNode>>>,
}

impl Scene {
    /// On the node of a dialogue, each statement with more steps is a job.
    pub const MOST_STEPS_AT_ONCE: u64 = 60;

    /// Moves the dialogue to an empty node of its own.
    pub fn start_node(&mut self) -> Rc<RefCell<SingleNode>> {
        self.start_node_with(None)
    }

    pub fn start_node_with(&mut self, settings: Option<Arc<dyn ServerSettings>>) -> Rc<RefCell<SingleNode>> {
        let steps_at_once = self.choose(&[0, 3, Self::MOST_STEPS_AT_ONCE]);
        let (part_rows, cache_bytes) = (1 + self.below(4), self.choose(&[0, 1 << 20]));
        transcript::note(|| Line::Move(Place::Node { steps_at_once, part_rows, cache_bytes }));
        let node = SingleNode::start(steps_at_once, part_rows, cache_bytes, settings);
        Rc::clone(self.node.insert(Rc::new(RefCell::new(node))))
    }

    /// The later connections go to an empty database.
    pub fn move_to(&mut self, place: Place) {
        transcript::note(|| Line::Move(place));
        self.node = None;
        let (store, history, cache_bytes) = match place {
            Place::Node { steps_at_once, part_rows, cache_bytes } => {
                self.node = Some(Rc::new(RefCell::new(SingleNode::start(steps_at_once, part_rows, cache_bytes, None))));
                return;
            }
            Place::Memory { cache_bytes } => (Store::in_memory(), 0, cache_bytes),
            Place::Disk { cache_bytes } => {
                let disk = SimDisk::new(DiskOptions::default(), stream(0, "disk", 0));
                let files = encryption::unlock(&disk, false, 0).expect("the disk has no faults");
                self.maintenance_ppm = 0;
                let store = Store::open(files, "data", Engine::BitCask).expect("so a store opens");
                (store, DatabaseOptions::default().history, cache_bytes)
            }
        };
        let options = DatabaseOptions { history, ..DatabaseOptions::default() };
        self.database = engine::Database::on_any(store, options).expect("a store without faults has a database");
        if cache_bytes > 0 {
            self.database.cache_results(cache_bytes);
        }
    }

    /// Lets the embedded database plan parallel queries.
    pub fn allow_worker(&self) {
        transcript::note(|| Line::Worker);
        self.database.allow_workers(Box::new(OneWorker));
    }

    pub fn below(&mut self, bound: usize) -> usize {
        self.machine.renew_after_branch(&mut self.dice);
        below(&mut self.dice, bound as u64) as usize
    }

    /// To be asked at the beginning of each [turn](super::turns). Returns whether shrinking has removed it.
    pub fn skips_turn(&mut self) -> bool {
        self.turns.skips_next(&mut self.dice)
    }

    /// To be called before the draws for a group of turns, such as the tables of a round. They then stay the same while earlier turns go.
    pub fn begin_group(&mut self) {
        self.skips_turn();
    }

    pub fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub fn choose<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    pub fn style(&mut self) -> Style {
        self.choose(&[Style::Simple, Style::Extended])
    }

    /// A connection on which nothing was said yet.
    pub fn dial(&mut self) -> Client {
        self.clients += 1;
        self.dial_as(self.clients)
    }

    /// Like [`Scene::dial`], with the id that its session will have.
    pub fn dial_as(&mut self, id: u64) -> Client {
        let cuts = Dice::of([self.cuts.draw(), 0, 0, 0]);
        let host = if let Some(node) = &self.node {
            Host::Node(Rc::clone(node))
        } else {
            let session = Embedded::new(self.database.session()).expect("a new session takes the dialect");
            Host::Embedded(
                Box::new(session),
                Maintenance { database: self.database.clone(), ppm: self.maintenance_ppm },
            )
        };
        Client::new(Rc::clone(&self.machine), host, id, cuts, self.split_ppm)
    }

    /// A session with these settings. Unless they name a user, it is that of the superuser.
    pub fn connect(&mut self, settings: &[(&str, &str)]) -> Result<Client, Wrong> {
        let mut client = self.dial();
        client.greet(&startup(0, settings), &[Said::Ready(Status::Idle)])?;
        Ok(client)
    }
}

pub fn startup(minor: u16, settings: &[(&str, &str)]) -> Greeting {
    let all = [("user", "orrery")].iter().chain(settings);
    Greeting::Startup { minor, settings: all.map(|&(name, value)| (name.into(), value.into())).collect() }
}
