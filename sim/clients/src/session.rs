//! A session: one call at a time, on a connection to one of the nodes. After any trouble with a node, it tries the next one.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::history::Event;
use crate::phases::{Job, Phase, Stop};
use crate::protocols::{Failure, Target};

/// The phases without faults wait at least so long for an answer. Otherwise a short timeout would make a sound cluster look dead.
const PATIENT_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause between tries doubles, because a new connection costs a server hundreds of system calls.
const FIRST_PAUSE: Duration = Duration::from_millis(25);
const LONGEST_PAUSE: Duration = Duration::from_millis(800);

/// Connects to a node. Returns `None` if the target needs a primary, and the node is a replica.
pub(crate) type Open<C> = fn(&Target<'_>) -> Result<Option<C>, Failure>;

pub(crate) struct Session<'a, C> {
    job: &'a Job,
    pub id: u32,
    open: Open<C>,
    connection: Option<C>,
    /// An index into the nodes of the job.
    node: usize,
    /// The node of the last call.
    last_node: Option<usize>,
    has_met_replica: bool,
    /// The last failure at each node.
    troubles: Vec<Option<String>>,
}

impl<'a, C> Session<'a, C> {
    pub fn new(job: &'a Job, id: u32, open: Open<C>) -> Self {
        let nodes = job.nodes.len();
        // Readers and writers alternate, and each kind should begin at all nodes.
        let rank = if job.client.reads_replicas() { id.div_ceil(2) } else { id };
        let node = rank as usize % nodes;
        Self {
            job,
            id,
            open,
            connection: None,
            node,
            last_node: None,
            has_met_replica: false,
            troubles: vec![None; nodes],
        }
    }

    /// Whether it only reads, and accepts a replica.
    pub fn is_reader(&self) -> bool {
        self.job.phase == Phase::Work && self.job.client.reads_replicas() && self.id % 2 == 1
    }

    /// Whether its next call goes to another node than its last one.
    pub fn has_moved(&self) -> bool {
        self.last_node.is_some_and(|last| last != self.node)
    }

    /// Tries the nodes in turn, unless it has a connection. Returns whether it got one before the deadline.
    pub fn connect(&mut self, deadline: Instant) -> bool {
        let Job { client, nodes, phase, .. } = self.job;
        let timeout = if *phase == Phase::Work { client.timeout() } else { client.timeout().max(PATIENT_TIMEOUT) };
        let (mut tries, mut pause) = (0, FIRST_PAUSE);
        while self.connection.is_none() && Instant::now() < deadline {
            let address = SocketAddr::from((nodes[self.node], client.port()));
            match (self.open)(&Target { client, address, timeout, needs_primary: !self.is_reader() }) {
                Ok(None) => {
                    self.has_met_replica = true;
                    self.troubles[self.node] = Some("it takes no writes".to_owned());
                }
                Err(failure) => self.troubles[self.node] = Some(failure.to_string()),
                Ok(connection) => {
                    self.connection = connection;
                    break;
                }
            }
            self.leave();
            tries += 1;
            if tries % nodes.len() == 0 {
                back_off(&mut pause, deadline);
            }
        }
        self.connection.is_some()
    }

    pub fn connection(&self) -> Option<&C> {
        self.connection.as_ref()
    }

    /// Closes the connection. The next one goes to another node.
    pub fn leave(&mut self) {
        self.connection = None;
        self.node = (self.node + 1) % self.job.nodes.len();
    }

    /// Goes to the next node without need, if that may serve it. Otherwise no session would return to a node that has recovered.
    pub fn roam(&mut self) {
        if self.job.nodes.len() > 1 && !self.has_met_replica {
            self.leave();
        }
    }

    /// Uses the connection, and gives it up unless the node has answered properly.
    pub fn attempt<T>(&mut self, work: impl FnOnce(&mut C) -> Result<T, Failure>) -> Result<T, Failure> {
        let connection = self.connection.as_mut().ok_or_else(|| Failure::Unavailable("no connection".to_owned()))?;
        self.last_node = Some(self.node);
        work(connection).inspect_err(|failure| {
            self.troubles[self.node] = Some(failure.to_string());
            if !matches!(failure, Failure::Refused(_)) {
                self.leave();
            }
        })
    }

    /// Repeats some work until it succeeds, for at most [`Job::patience`].
    pub fn insist(&mut self, what: &str, mut work: impl FnMut(&mut Self) -> Result<(), Failure>) -> Result<(), Stop> {
        let (deadline, mut pause) = (Instant::now() + self.job.patience, FIRST_PAUSE);
        while Instant::now() < deadline && self.connect(deadline) {
            if work(self).is_ok() {
                return Ok(());
            }
            back_off(&mut pause, deadline);
        }
        Err(self.give_up(what))
    }

    pub fn give_up(&self, what: &str) -> Stop {
        let troubles = self.troubles.iter().zip(1..);
        let troubles: String =
            troubles.filter_map(|(why, node)| Some(format!("; node {node}: {}", why.as_ref()?))).collect();
        Stop::NoAnswer(format!("{what} has not succeeded within {:?}{troubles}", self.job.patience))
    }

    pub fn event(&self, function: &'static str, key: Option<u64>) -> Event<'static> {
        Event { process: self.id, node: self.node + 1, function, key, is_final: self.job.phase == Phase::Final }
    }
}

fn back_off(pause: &mut Duration, deadline: Instant) {
    std::thread::sleep(deadline.saturating_duration_since(Instant::now()).min(*pause));
    *pause = LONGEST_PAUSE.min(*pause * 2);
}
