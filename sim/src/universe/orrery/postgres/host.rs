//! The part of a node's process that the server is outside of the simulator: it moves the bytes and calls of connections.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use engine::node::protocol::{ClientId, ReplyBody};
use engine::probe;
use engine::sql::Output;
use engine_postgres::{Admission, Call, Canceller, Connection, Effect, Response};
use scenarios::Scenario;

use super::super::Packet;
use super::tcp::{Content, Endpoint, Positions, Segment, SocketId};
use crate::hardware::draw::{Dice, Draw as _};
use crate::hardware::network::Address;

/// More than the ids of clients. The third connection of client 2 is the client 30002 of its node, and of no other one.
const CLIENTS: u64 = 10_000;

/// For so many ticks, the work of a client that has left goes on.
const GRACE_TICKS: u64 = 2;

/// What the host wants of its node.
pub enum Order {
    Call(Call),
    Cancel(ClientId),
}

pub struct Host {
    /// Differs for each process of a node.
    process: u64,
    secrets: Dice,
    ticks: u64,
    /// A client that keeps its session busy and is silent for so many ticks is gone.
    patience_ticks: u64,
    links: BTreeMap<SocketId, Link>,
    /// By client: the highest number of a connection so far. A late copy of a segment must not open one again.
    opened: BTreeMap<u32, u32>,
    /// What the node has yet to get.
    orders: Vec<Order>,
    segments: Vec<Segment>,
}

struct Link {
    connection: Connection,
    endpoint: Endpoint,
    /// The client takes the output before this offset.
    window: u64,
    /// How far the output was sent, and whether its end was.
    sent: (u64, bool),
    is_probed: bool,
    /// The tick of the client's last segment.
    heard_at: u64,
    /// The tick at which the client has left.
    left_at: Option<u64>,
    /// Whether the client reads no more.
    is_broken: bool,
    /// `None` unless the connection has a session.
    canceller: Option<Canceller>,
    /// The number of the request that has no response yet.
    asked: Option<u64>,
    /// The part of a result that its job has passed on. Dropping this ends the job.
    part: Option<Rc<RefCell<Option<Output>>>>,
    statement: u64,
    positions: Positions,
}

/// Where a job passes the first rows of its result on.
pub struct Parts(Weak<RefCell<Option<Output>>>);

impl Parts {
    /// Calls `wait` until the connection has taken the part before.
    pub fn pass(&self, part: Output, wait: impl Fn()) -> ControlFlow<()> {
        while self.0.upgrade().is_some_and(|place| place.borrow().is_some()) {
            wait();
        }
        let Some(place) = self.0.upgrade() else { return ControlFlow::Break(()) };
        place.replace(Some(part));
        ControlFlow::Continue(())
    }
}

/// The client that has a session. The session of a native client has that client's id.
pub fn client_of(session: ClientId) -> u32 {
    SocketId::of(session).client
}

impl SocketId {
    pub(super) fn session(self) -> ClientId {
        u64::from(self.number) * CLIENTS + u64::from(self.client)
    }

    fn of(session: ClientId) -> Self {
        Self { client: (session % CLIENTS) as u32, number: (session / CLIENTS) as u32 }
    }
}

impl Host {
    /// Each process of a node has another `seed`.
    pub fn new(scenario: &Scenario, seed: u64) -> Self {
        Self {
            process: seed,
            secrets: Dice::of([seed, 1, 0, 0]),
            ticks: 0,
            patience_ticks: 2 * u64::from(scenario.client_timeout_ms.div_ceil(scenario.engine.tick_ms)),
            links: BTreeMap::new(),
            opened: BTreeMap::new(),
            orders: Vec::new(),
            segments: Vec::new(),
        }
    }

    pub fn receive(&mut self, Segment { socket, content }: Segment) {
        let opened = self.opened.entry(socket.client).or_default();
        let is_new = socket.number > *opened;
        *opened = socket.number.max(*opened);
        let Content::ToHost { data, process, window, is_probe, statement } = content else {
            return self.hang_up(socket.client, socket.number);
        };
        if is_new && process.is_none() {
            self.links.insert(socket, Link::new());
        }
        let is_meant = process.is_none_or(|process| process == self.process);
        let Some(link) = self.links.get_mut(&socket).filter(|link| is_meant && !link.is_broken) else {
            return self.segments.push(Segment { socket, content: Content::Reset });
        };
        link.endpoint.take(&data);
        link.is_probed |= is_probe;
        link.heard_at = self.ticks;
        if link.endpoint.has_input_ended {
            link.left_at.get_or_insert(self.ticks);
        }
        if statement > link.statement {
            (link.statement, link.window, link.positions) = (statement, window, Positions::default());
        } else if statement == link.statement {
            link.window = link.window.max(window);
        }
        self.serve(socket);
    }

    /// Breaks the connections of a client up to this number.
    fn hang_up(&mut self, client: u32, number: u32) {
        let range = SocketId { client, number: 0 }..=SocketId { client, number };
        let sockets: Vec<SocketId> = self.links.range(range).map(|(&socket, _)| socket).collect();
        for socket in sockets {
            self.links.entry(socket).and_modify(|link| link.hang_up(self.ticks));
            self.serve(socket);
        }
    }

    /// Stops the work of clients that are gone.
    pub fn tick(&mut self) {
        self.ticks += 1;
        let (now, patience) = (self.ticks, self.patience_ticks);
        // After a stall, many ticks come in one turn. A Connect that waits for its end would open a session that nobody ends.
        let has_orders = self.has_orders();
        self.links.retain(|socket, link| {
            let is_busy = link.asked.is_some() || link.is_blocked();
            if is_busy && now - link.heard_at > patience {
                link.hang_up(now);
            }
            let Some(gone_for) = link.left_at.map(|left_at| now - left_at) else { return true };
            if gone_for > patience && !has_orders {
                // A node that has ended the session, or that has no quorum, may never respond.
                self.orders.extend(link.connection.abort().map(|request| Order::Call(request.into())));
                return false;
            }
            if let Some(canceller) = link.canceller.as_ref().filter(|_| gone_for >= GRACE_TICKS) {
                canceller.abandon();
                self.orders.push(Order::Cancel(socket.session()));
            }
            true
        });
        self.serve_where(|link| link.is_broken);
    }

    /// Where a job of this client passes its rows on, if its session takes them.
    pub fn parts(&self, client: ClientId) -> Option<Parts> {
        self.links.get(&SocketId::of(client))?.part.as_ref().map(|place| Parts(Rc::downgrade(place)))
    }

    /// Goes on with the connections whose jobs have passed rows on. Returns whether any has taken them.
    pub fn take_parts(&mut self) -> bool {
        let has_part = |link: &Link| link.part.as_ref().is_some_and(|place| place.borrow().is_some());
        let waiting = |host: &Self| host.links.values().filter(|link| has_part(link)).count();
        let before = waiting(self);
        self.serve_where(has_part);
        waiting(self) < before
    }

    pub fn respond(&mut self, response: Response) {
        let socket = SocketId::of(response.reply.client);
        let link = self.links.get_mut(&socket);
        let Some(link) = link.filter(|link| link.asked == Some(response.reply.request)) else { return };
        if let ReplyBody::Executed { snapshot, committed, .. } = response.reply.body {
            let before = link.positions;
            link.positions =
                Positions { snapshot: snapshot.or(before.snapshot), committed: committed.or(before.committed) };
        }
        if let Some(part) = link.part.take().and_then(|place| place.take()) {
            link.connection.receive_part(part);
        }
        link.asked = None;
        link.connection.receive_response(response);
        self.serve(socket);
    }

    pub fn has_orders(&self) -> bool {
        !self.orders.is_empty()
    }

    pub fn take_orders(&mut self) -> Vec<Order> {
        std::mem::take(&mut self.orders)
    }

    /// The packets that the host sends.
    pub fn drain(&mut self) -> impl Iterator<Item = (Address, Packet)> {
        self.segments.drain(..).map(|segment| (Address::Client(segment.socket.client), Packet::Segment(segment)))
    }

    fn serve_where(&mut self, is_due: impl Fn(&Link) -> bool) {
        let due: Vec<SocketId> = self.links.iter().filter(|(_, link)| is_due(link)).map(|(&id, _)| id).collect();
        for socket in due {
            self.serve(socket);
        }
    }

    /// Does what a connection asks for, until it has to wait. Then sends what is new.
    fn serve(&mut self, socket: SocketId) {
        let Some(mut link) = self.links.remove(&socket) else { return };
        while !link.endpoint.is_closed && !link.is_blocked() && self.step(socket, &mut link).is_continue() {}
        let end = link.window.min(link.endpoint.written());
        let sent = (end, link.endpoint.is_closed && end == link.endpoint.written());
        if !link.is_broken && (std::mem::take(&mut link.is_probed) || sent != link.sent) {
            link.sent = sent;
            let (data, positions) = (link.endpoint.data(end), link.positions);
            self.segments
                .push(Segment { socket, content: Content::ToClient { data, process: self.process, positions } });
        }
        if !link.endpoint.is_closed || link.left_at.is_none() {
            self.links.insert(socket, link);
        }
    }

    fn step(&mut self, socket: SocketId, link: &mut Link) -> ControlFlow<()> {
        let client = socket.session();
        match link.connection.next_effect() {
            Effect::Read if !link.endpoint.input.is_empty() => link.connection.receive(&link.endpoint.input.split()),
            Effect::Read if link.left_at.is_some() => link.connection.close(),
            Effect::Read => return ControlFlow::Break(()),
            Effect::Write(_) if link.is_broken => link.connection.close(),
            Effect::Write(bytes) => link.endpoint.write(&bytes),
            Effect::Admit => {
                // A client has one session at a time, and the news that it has left the last one can get lost.
                self.hang_up(socket.client, socket.number - 1);
                let admission =
                    Admission { client, numbers: Arc::new(AtomicU64::new(1)), secret: self.secrets.draw() as i32 };
                link.canceller = Some(link.connection.admit(admission));
            }
            Effect::Call(call) => {
                link.asked = Some(call.request.request);
                link.part = call.takes_parts.then(Rc::default);
                self.orders.push(Order::Call(call));
            }
            Effect::Await => {
                let Some(part) = link.part.as_ref().and_then(|place| place.take()) else {
                    return ControlFlow::Break(());
                };
                probe!("a session took rows while their job ran");
                link.connection.receive_part(part);
            }
            Effect::Encrypt => unreachable!("no guard offers encryption"),
            Effect::RefuseParts => link.part = None,
            Effect::Cancel => self.orders.push(Order::Cancel(client)),
            Effect::CancelOther(key) => {
                let other = key.process as ClientId;
                let canceller = self.links.get(&SocketId::of(other)).and_then(|link| link.canceller.as_ref());
                if canceller.is_some_and(|canceller| canceller.cancel(key.secret)) {
                    probe!("a client cancelled a session that was busy");
                    self.orders.push(Order::Cancel(other));
                }
            }
            Effect::Leave(request) => {
                link.canceller = None;
                self.orders.push(Order::Call(request.into()));
            }
            Effect::End(_) => link.endpoint.is_closed = true,
        }
        ControlFlow::Continue(())
    }
}

impl Link {
    fn new() -> Self {
        Self {
            connection: Connection::remote(),
            endpoint: Endpoint::default(),
            window: 0,
            sent: (0, false),
            is_probed: false,
            heard_at: 0,
            left_at: None,
            is_broken: false,
            canceller: None,
            asked: None,
            part: None,
            statement: 0,
            positions: Positions::default(),
        }
    }

    /// Whether the connection waits for the client to read.
    fn is_blocked(&self) -> bool {
        !self.is_broken && self.endpoint.written() > self.window
    }

    fn hang_up(&mut self, now: u64) {
        self.is_broken = true;
        self.left_at.get_or_insert(now);
    }
}
