//! What a dialogue has at hand: the database, its dice, and new connections.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use engine::sql::ServerSettings;
use engine::storage::AnyStorage;
use engine_postgres::Embedded;
use engine_postgres::message::{Greeting, Status};
use sim_core::machine::Machine;

use super::client::{Client, Host, Style};
use super::maintenance::Maintenance;
use super::node::SingleNode;
use super::said::{Said, Wrong};
use super::turns::Turns;
use sim_hardware::draw::{Dice, Draw as _, below};

pub type Store = AnyStorage;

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
        let node = SingleNode::start(steps_at_once, 1 + self.below(4), self.choose(&[0, 1 << 20]), settings);
        Rc::clone(self.node.insert(Rc::new(RefCell::new(node))))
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
