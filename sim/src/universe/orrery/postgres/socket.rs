//! A client's end of a connection.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use engine_postgres::message::{Backend, Malformed};

use super::super::Packet;
use super::tcp::{Content, Endpoint, Positions, Segment, SocketId};
use crate::hardware::network::Address;
use crate::universe::{Universe, now_ns};

/// How many bytes a client that reads at once lets the host send ahead.
const WINDOW: u64 = 1 << 20;

/// How often a client probes a silent connection before its timeout.
const PROBES: u64 = 4;

/// The connections that a client has opened. It outlives the client, so that they can be closed at the end of the run.
#[derive(Clone, Default)]
pub struct Dialer {
    client: u32,
    connections: u32,
    nodes: BTreeSet<u8>,
}

impl Dialer {
    pub(super) fn new(client: u32) -> Self {
        Self { client, ..Self::default() }
    }

    pub(super) fn dial(&mut self, universe: &Rc<Universe>, node: u8) -> Socket {
        self.connections += 1;
        self.nodes.insert(node);
        Socket {
            universe: Rc::clone(universe),
            id: SocketId { client: self.client, number: self.connections },
            node,
            endpoint: Endpoint::default(),
            process: None,
            window: 0,
            slowness: None,
            statement: 0,
            positions: Positions::default(),
        }
    }

    /// Ends the connections to all nodes that still run.
    pub fn leave(&self, universe: &Universe) {
        let socket = SocketId { client: self.client, number: self.connections };
        for &node in self.nodes.iter().filter(|&&node| universe.remains(node)) {
            send(universe, node, Segment { socket, content: Content::Leave });
        }
    }
}

fn send(universe: &Universe, node: u8, segment: Segment) {
    universe.send(Address::Client(segment.socket.client), Address::Node(node), Packet::Segment(segment));
}

/// How a client reads slowly.
#[derive(Clone, Copy)]
pub struct Slowness {
    /// The bytes of its next read. They double with each read.
    pub bytes: u64,
    pub pause_ns: u64,
}

/// Why no message has come.
pub enum Silence {
    /// The connection has ended, or the host has not answered in time.
    Lost,
    Malformed(Malformed),
}

pub struct Socket {
    universe: Rc<Universe>,
    id: SocketId,
    pub node: u8,
    endpoint: Endpoint,
    process: Option<u64>,
    window: u64,
    slowness: Option<Slowness>,
    statement: u64,
    /// Those of the present statement.
    pub(super) positions: Positions,
}

impl Socket {
    /// Says that the next bytes belong to another statement.
    pub fn begin_statement(&mut self, slowness: Option<Slowness>) {
        self.statement += 1;
        self.positions = Positions::default();
        self.slowness = slowness;
    }

    pub fn write(&mut self, bytes: &[u8]) {
        self.endpoint.write(bytes);
        self.send(false);
    }

    /// Sends the last bytes, once. The host takes them, unless they get lost.
    pub fn close(mut self, bytes: &[u8]) {
        self.endpoint.is_closed = true;
        self.slowness = None;
        self.write(bytes);
    }

    /// Gives the connection up, with all that the host has not got yet.
    pub fn abort(self) {
        send(&self.universe, self.node, Segment { socket: self.id, content: Content::Leave });
    }

    /// The id under which the nodes know the session of this connection.
    pub fn session(&self) -> u64 {
        self.id.session()
    }

    /// How many bytes have arrived so far.
    pub fn received(&self) -> u64 {
        self.endpoint.received
    }

    fn send(&mut self, is_probe: bool) {
        let ahead = self.slowness.map_or(WINDOW, |slowness| slowness.bytes);
        self.window = self.endpoint.received + ahead;
        let (data, window) = (self.endpoint.data(u64::MAX), self.window);
        let content = Content::ToHost { data, process: self.process, window, is_probe, statement: self.statement };
        send(&self.universe, self.node, Segment { socket: self.id, content });
    }

    /// Takes segments until one brings something new. Returns false if none has by `deadline`.
    pub async fn wait(&mut self, deadline: u64) -> bool {
        let (universe, client) = (Rc::clone(&self.universe), self.id.client);
        let socket = RefCell::new(self);
        universe.wait_for(client, deadline, |packet| socket.borrow_mut().take(packet).then_some(())).await.is_some()
    }

    pub async fn pause(&mut self, duration_ns: u64) {
        let end = now_ns() + duration_ns;
        while self.wait(end).await {}
    }

    fn take(&mut self, packet: Packet) -> bool {
        let Packet::Segment(Segment { socket, content }) = packet else { unreachable!("{packet:?} is no segment") };
        match content {
            _ if socket != self.id => false,
            Content::ToClient { data, process, positions } if *self.process.get_or_insert(process) == process => {
                let is_news = self.endpoint.take(&data);
                if is_news {
                    self.positions = positions;
                }
                is_news
            }
            // The node was restarted, or has given the connection up.
            _ => !std::mem::replace(&mut self.endpoint.has_input_ended, true),
        }
    }

    /// Whether the host has ended the connection, as far as the client can know by now.
    pub async fn has_ended(&mut self) -> bool {
        self.pause(0).await;
        self.endpoint.has_input_ended
    }

    /// The next message of the server.
    pub async fn read(&mut self) -> Result<Backend, Silence> {
        let usual_ms = u64::from(self.universe.scenario.client_timeout_ms);
        let interval_ns = usual_ms * 1_000_000 / PROBES;
        let is_statement = self.statement > 0;
        let timeout_ms = if is_statement { self.universe.answer_timeout_ms(self.id.client).into() } else { usual_ms };
        let mut silences = 0;
        loop {
            if let Some(message) = Backend::decode(&mut self.endpoint.input).map_err(Silence::Malformed)? {
                return Ok(message);
            }
            if self.endpoint.has_input_ended {
                return Err(Silence::Lost);
            }
            if self.endpoint.received >= self.window {
                if let Some(Slowness { bytes, pause_ns }) = self.slowness {
                    self.pause(pause_ns).await;
                    self.slowness = Some(Slowness { bytes: (2 * bytes).min(WINDOW), pause_ns });
                }
                self.send(false);
                continue;
            }
            if self.wait(now_ns() + interval_ns).await {
                silences = 0;
                continue;
            }
            silences += 1;
            if silences * usual_ms >= PROBES * timeout_ms {
                if is_statement {
                    self.universe.note_timeout(self.id.client);
                }
                return Err(Silence::Lost);
            }
            self.send(true);
        }
    }
}
