//! TCP, with the tracer in the middle. Within a host it takes no time, and no fault reaches it.
//!
//! ```text
//! client's socket <--> end 0 --outbox of end 0--> end 1 <--> server's socket
//!                            <--outbox of end 1--
//! ```
//!
//! Each *end* of a connection is a Unix socket of the tracer, and plays the kernel of one host. What a program writes waits in
//! the outbox of its end until it is due. Segments never overtake each other, and none is lost: one that meets a partition or a
//! host without power is sent again later. An end with a full outbox stops reading, so that the writer has to wait.
//!
//! While the outbox has room, the bytes of a write go there directly. Taking them out of the program's socket would give an
//! edge-triggered `epoll` an event that Linux does not give.
//!
//! A Unix socket connects at once. So that `connect` can take time, the tracer fills the client's socket until it is no longer
//! writable, and takes the filler out when the server's answer arrives.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddrV4;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::net::UnixListener;
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::PollFlags;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::socket::{self, AddressFamily, Backlog, MsgFlags, Shutdown, SockFlag, SockType, UnixAddr, sockopt};
use sim_hardware::draw::{Dice, Draw as _, below, chance};

use super::calls::Datagrams;
use super::host::{HostId, up_to};
use super::{Result, Topic, Tracer, unsupported};
use crate::error::{Context, Error};
use crate::kernel::files::is_ready;

/// The send buffer of each socket. Linux doubles it, and calls a socket writable while at most a quarter is used.
pub const BUFFER: usize = 64 << 10;
static FILLER: [u8; BUFFER / 2 + 1] = [0; _];

/// The bytes that an outbox holds.
const WINDOW: usize = 1 << 20;

/// The first timeout is that of Linux. It doubles, but only twice, so that a short run sees the end of a partition.
const RETRANSMISSION: Duration = Duration::from_millis(200);
const MAX_DOUBLINGS: u32 = 2;

/// For so long, the side that has closed first keeps its port.
const TIME_WAIT: Duration = Duration::from_mins(1);

const AT_ONCE: MsgFlags = MsgFlags::MSG_DONTWAIT.union(MsgFlags::MSG_NOSIGNAL);

/// The client's end has an even number, and the server's the next one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndId(usize);

impl EndId {
    pub fn peer(self) -> Self {
        Self(self.0 ^ 1)
    }
}

/// The states that a program can see, with the numbers of `TCP_INFO`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TcpState {
    Established = 1,
    SynSent = 2,
    FinWait2 = 5,
    Close = 7,
    CloseWait = 8,
    Listen = 10,
}

pub struct Network {
    pub datagrams: Datagrams,
    latency: Duration,
    /// All clients really connect to this.
    hub: UnixListener,
    epoll: Epoll,
    ends: Vec<End>,
    /// When the first segment of an outbox is due.
    agenda: BTreeSet<(Duration, EndId)>,
    /// How many connections one host has opened to another.
    opened: BTreeMap<(HostId, HostId), u64>,
    scratch: Vec<u8>,
}

struct End {
    host: HostId,
    address: SocketAddrV4,
    state: State,
    /// What the program has yet to learn, as `SO_ERROR`.
    error: Option<Errno>,
    outbox: VecDeque<(Duration, Segment)>,
    /// The bytes in the outbox.
    queued: usize,
    is_on_agenda: bool,
    retransmissions: u32,
    has_sent_fin: bool,
    has_got_fin: bool,
    resets_on_close: bool,
    /// `None` unless it has sent the first FIN, and no reset has followed.
    time_wait_until: Option<Duration>,
    /// These two name its random choices.
    key: u64,
    choices: u64,
}

enum State {
    /// The server's end before the SYN.
    Unborn,
    Connecting(OwnedFd),
    Open(OwnedFd),
    Closed,
}

enum Segment {
    Syn,
    SynAck,
    Bytes(Vec<u8>),
    /// The last byte of a write with `MSG_OOB`.
    Urgent(u8),
    Fin,
    Reset,
}

pub fn abstract_name(text: &str) -> UnixAddr {
    UnixAddr::new_abstract(text.as_bytes()).expect("the name is short")
}

pub fn bound_socket(name: &UnixAddr) -> nix::Result<OwnedFd> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let socket = socket::socket(AddressFamily::Unix, SockType::Stream, flags, None)?;
    socket::bind(socket.as_raw_fd(), name).map(|()| socket)
}

impl End {
    fn new(host: HostId, address: SocketAddrV4, state: State, key: u64) -> Self {
        Self {
            host,
            address,
            state,
            error: None,
            outbox: VecDeque::new(),
            queued: 0,
            is_on_agenda: false,
            retransmissions: 0,
            has_sent_fin: false,
            has_got_fin: false,
            resets_on_close: false,
            time_wait_until: None,
            key,
            choices: 0,
        }
    }

    fn has_socket(&self) -> bool {
        matches!(self.state, State::Connecting(_) | State::Open(_))
    }

    /// For a program that reads no more. Its socket hangs up when it writes no more either.
    fn can_send(&self) -> bool {
        let State::Open(socket) = &self.state else { return false };
        is_ready(socket, PollFlags::empty()) == Ok(false)
    }

    fn discard(&mut self) {
        self.state = State::Closed;
        self.time_wait_until = None;
        self.outbox.clear();
        self.queued = 0;
    }

    fn receive_reset(&mut self) {
        match self.state {
            State::Connecting(_) => self.error = Some(Errno::ECONNREFUSED),
            State::Open(_) if !self.has_got_fin => self.error = Some(Errno::ECONNRESET),
            // After a FIN, reads keep finding the end of the stream.
            State::Open(_) if !self.has_sent_fin => self.error = Some(Errno::EPIPE),
            _ => {}
        }
        self.discard();
    }
}

impl Network {
    pub fn new(latency: Duration) -> std::result::Result<Self, Error> {
        let hub = bound_socket(&abstract_name("hub")).doing("create the network")?;
        socket::listen(&hub, Backlog::MAXCONN).doing("create the network")?;
        Ok(Self {
            datagrams: Datagrams::default(),
            latency,
            hub: hub.into(),
            epoll: Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC).doing("create the network")?,
            ends: Vec::new(),
            agenda: BTreeSet::new(),
            opened: BTreeMap::new(),
            scratch: vec![0; BUFFER],
        })
    }

    pub fn next(&self) -> Option<Duration> {
        self.agenda.first().map(|(due, _)| *due).into_iter().chain(self.datagrams.next()).min()
    }

    pub fn address(&self, id: EndId) -> SocketAddrV4 {
        self.ends[id.0].address
    }

    pub fn state(&self, id: EndId) -> TcpState {
        match self.ends[id.0] {
            End { state: State::Connecting(_), .. } => TcpState::SynSent,
            End { time_wait_until: Some(_), has_got_fin: false, .. } => TcpState::FinWait2,
            End { state: State::Open(_), has_got_fin: false, .. } => TcpState::Established,
            End { state: State::Open(_), has_sent_fin: false, .. } => TcpState::CloseWait,
            _ => TcpState::Close,
        }
    }

    pub fn holds_port(&self, id: EndId, time: Duration) -> bool {
        self.ends[id.0].has_socket() || self.ends[id.0].time_wait_until.is_some_and(|until| time < until)
    }

    pub fn set_resets_on_close(&mut self, id: EndId, resets: bool) {
        self.ends[id.0].resets_on_close = resets;
    }

    pub fn is_connecting(&self, id: EndId) -> bool {
        matches!(self.ends[id.0].state, State::Connecting(_))
    }

    pub fn is_open(&self, id: EndId) -> bool {
        matches!(self.ends[id.0].state, State::Open(_))
    }

    /// Whether its program may still write.
    pub fn can_send(&self, id: EndId) -> bool {
        self.is_open(id) && !self.ends[id.0].has_sent_fin
    }

    pub fn error(&self, id: EndId) -> Option<Errno> {
        self.ends[id.0].error
    }

    pub fn take_error(&mut self, id: EndId) -> Option<Errno> {
        self.ends[id.0].error.take()
    }

    fn watch(&self, id: EndId, socket: &OwnedFd) -> Result<()> {
        let event = EpollEvent::new(EpollFlags::EPOLLIN | EpollFlags::EPOLLOUT | EpollFlags::EPOLLET, id.0 as u64);
        socket::setsockopt(socket, sockopt::SndBuf, &BUFFER).doing("size a connection")?;
        Ok(self.epoll.add(socket, event).doing("watch a connection")?)
    }

    fn schedule(&mut self, id: EndId) {
        let end = &mut self.ends[id.0];
        if let (Some((due, _)), false) = (end.outbox.front(), end.is_on_agenda) {
            end.is_on_agenda = true;
            self.agenda.insert((*due, id));
        }
    }
}

impl Tracer {
    fn end(&mut self, id: EndId) -> &mut End {
        &mut self.network.ends[id.0]
    }

    /// The own host of an end, and that of its peer.
    fn route(&self, id: EndId) -> [HostId; 2] {
        [self.network.ends[id.0].host, self.network.ends[id.peer().0].host]
    }

    fn is_within_host(&self, id: EndId) -> bool {
        let [from, to] = self.route(id);
        from == to
    }

    pub(super) fn reaches(&self, [from, to]: [HostId; 2]) -> bool {
        let (sender, receiver) = (&self.hosts[from].conditions, &self.hosts[to].conditions);
        from == to || !sender.is_off && !receiver.is_off && !sender.cut_from.contains(&to)
    }

    pub(super) fn latency(&self, route: [HostId; 2], dice: &mut Dice) -> Duration {
        let half = self.network.latency / 2;
        let [own, other] = route.map(|host| self.hosts[host].conditions.extra_latency);
        if route[0] == route[1] {
            return Duration::ZERO;
        }
        let queues = self.hosts[route[1]].conditions.congestions.iter();
        let arrival = queues.filter_map(|queue| queue.arrival(route[0], self.time)).max().unwrap_or_default();
        arrival.saturating_sub(self.time).max(half + up_to(half + own + other, dice))
    }

    pub(super) fn split_ppm(&self, route: [HostId; 2]) -> u32 {
        let [own, other] = route.map(|host| self.hosts[host].conditions.split_ppm);
        if route[0] == route[1] { 0 } else { own.max(other) }
    }

    fn dice_of_end(&mut self, id: EndId) -> Dice {
        let end = &mut self.network.ends[id.0];
        end.choices += 1;
        Dice::of([self.seed, Topic::Network as u64, end.key, end.choices])
    }

    /// Begins a connection from a socket of the running program.
    pub(super) fn open_connection(
        &mut self,
        client: &OwnedFd,
        local: SocketAddrV4,
        (host, peer): (HostId, SocketAddrV4),
    ) -> Result<EndId> {
        let network = &mut self.network;
        socket::connect(client.as_raw_fd(), &abstract_name("hub"))?;
        let (id, socket) = (EndId(network.ends.len()), network.hub.accept().doing("take a connection")?.0.into());
        socket::setsockopt(client, sockopt::SndBuf, &BUFFER).doing("size a connection")?;
        let filled = socket::send(client.as_raw_fd(), &FILLER, AT_ONCE).doing("hold a connection back")?;
        assert_eq!(filled, FILLER.len(), "an empty socket takes the filler");
        network.watch(id, &socket)?;
        let count = network.opened.entry((self.host, host)).or_default();
        *count += 1;
        let mut keys = Dice::of([self.host as u64, host as u64, *count, 0]);
        network.ends.push(End::new(self.host, local, State::Connecting(socket), keys.draw()));
        network.ends.push(End::new(host, peer, State::Unborn, keys.draw()));
        self.send(id, Segment::Syn);
        Ok(id)
    }

    fn send(&mut self, id: EndId, segment: Segment) {
        let mut dice = self.dice_of_end(id);
        let due = self.time + self.latency(self.route(id), &mut dice);
        self.end(id).outbox.push_back((due, segment));
        self.network.schedule(id);
    }

    fn send_bytes(&mut self, id: EndId, mut bytes: Vec<u8>) {
        self.end(id).queued += bytes.len();
        let split_ppm = self.split_ppm(self.route(id));
        let mut dice = self.dice_of_end(id);
        while bytes.len() > 1 && chance(&mut dice, split_ppm) {
            let rest = bytes.split_off(1 + below(&mut dice, bytes.len() as u64 - 1) as usize);
            self.send(id, Segment::Bytes(std::mem::replace(&mut bytes, rest)));
        }
        self.send(id, Segment::Bytes(bytes));
    }

    /// Whether so many bytes can go into the outbox now, without overtaking any.
    pub(super) fn has_room(&mut self, id: EndId, len: usize) -> Result<bool> {
        self.collect(id)?;
        Ok(self.network.can_send(id) && self.end(id).queued + len <= WINDOW)
    }

    pub(super) fn send_directly(&mut self, id: EndId, mut bytes: Vec<u8>, is_urgent: bool) {
        let urgent = bytes.pop_if(|_| is_urgent);
        if !bytes.is_empty() {
            self.send_bytes(id, bytes);
        }
        if let Some(byte) = urgent {
            self.end(id).queued += 1;
            self.send(id, Segment::Urgent(byte));
        }
    }

    fn abort(&mut self, id: EndId) {
        self.end(id).state = State::Closed;
        self.end(id).time_wait_until = None;
        self.send(id, Segment::Reset);
    }

    /// Moves what a program has written into the outbox of its end.
    pub(super) fn collect(&mut self, id: EndId) -> Result<()> {
        while let End { state: State::Open(socket), has_sent_fin: false, queued: ..WINDOW, .. } =
            &self.network.ends[id.0]
        {
            match socket::recv(socket.as_raw_fd(), &mut self.network.scratch, MsgFlags::MSG_DONTWAIT) {
                Err(Errno::EAGAIN) => break,
                // The program has closed its socket with unread bytes.
                Err(Errno::ECONNRESET) => self.abort(id),
                Ok(0) if self.end(id).resets_on_close => self.abort(id),
                Ok(0) => {
                    self.end(id).time_wait_until = (!self.end(id).has_got_fin).then_some(self.time + TIME_WAIT);
                    self.end(id).has_sent_fin = true;
                    self.send(id, Segment::Fin);
                }
                count => self.send_bytes(id, self.network.scratch[..count.doing("read from a connection")?].to_vec()),
            }
        }
        Ok(())
    }

    /// Notices what the programs have done with their sockets.
    pub(super) fn poll_network(&mut self) -> Result<()> {
        let (mut events, mut batch) = (Vec::new(), [EpollEvent::empty(); 16]);
        while !self.network.ends.is_empty() {
            let count = self.network.epoll.wait(&mut batch, EpollTimeout::ZERO).doing("poll the connections")?;
            events.extend_from_slice(&batch[..count]);
            if count < batch.len() {
                break;
            }
        }
        events.sort_by_key(EpollEvent::data);
        for event in events {
            let id = EndId(event.data() as usize);
            if event.events().contains(EpollFlags::EPOLLIN) {
                self.collect(id)?;
            }
            if event.events().contains(EpollFlags::EPOLLHUP) {
                if self.network.is_connecting(id) {
                    self.forget_connection(id);
                } else if self.network.is_open(id)
                    && event.events().contains(EpollFlags::EPOLLERR)
                    && self.end(id).has_sent_fin
                {
                    // After its `shutdown`, the program has closed its socket with unread bytes.
                    self.abort(id);
                } else if self.end(id).has_sent_fin {
                    self.end(id).state = State::Closed;
                }
            }
            // The program may have made room.
            self.network.schedule(id.peer());
        }
        Ok(())
    }

    /// Within a host, nothing is under way: this delivers all that a connection has room for.
    pub(super) fn deliver_within_host(&mut self, id: EndId) -> Result<()> {
        if self.is_within_host(id) {
            self.network.schedule(id.peer());
            self.deliver_due()?;
        }
        Ok(())
    }

    /// Returns whether anything was due.
    pub(super) fn deliver_due(&mut self) -> Result<bool> {
        let mut was_due = self.deliver_datagrams()?;
        while self.network.agenda.first().is_some_and(|(due, _)| *due <= self.time) {
            let (_, id) = self.network.agenda.pop_first().expect("something is due");
            self.end(id).is_on_agenda = false;
            self.deliver(id)?;
            was_due = true;
        }
        Ok(was_due)
    }

    /// Attempts to bring the first segment of an outbox to the peer.
    fn deliver(&mut self, id: EndId) -> Result<()> {
        let (time, peer) = (self.time, id.peer());
        let Some((_, segment)) = self.end(id).outbox.pop_front_if(|(due, _)| *due <= time) else {
            self.network.schedule(id);
            return Ok(());
        };
        let arrives = match segment {
            _ if !self.reaches(self.route(id)) => false,
            Segment::Syn if !self.reaches(self.route(peer)) => false,
            Segment::Syn => self.receive_syn(peer)?,
            _ => true,
        };
        let end = self.end(id);
        if !arrives {
            end.outbox.push_front((time + RETRANSMISSION * (1 << end.retransmissions), segment));
            end.retransmissions = MAX_DOUBLINGS.min(end.retransmissions + 1);
            self.network.schedule(id);
            return Ok(());
        }
        end.retransmissions = 0;
        match segment {
            Segment::Syn => {}
            Segment::SynAck => self.receive_syn_ack(peer)?,
            Segment::Bytes(bytes) => return self.deliver_bytes(id, bytes, false),
            Segment::Urgent(byte) => return self.deliver_bytes(id, vec![byte], true),
            Segment::Fin => {
                self.end(peer).has_got_fin = true;
                if let State::Open(socket) = &self.end(peer).state {
                    socket::shutdown(socket.as_raw_fd(), Shutdown::Write).doing("end a stream")?;
                }
            }
            Segment::Reset => self.end(peer).receive_reset(),
        }
        self.network.schedule(id);
        Ok(())
    }

    fn deliver_bytes(&mut self, id: EndId, mut bytes: Vec<u8>, is_urgent: bool) -> Result<()> {
        let flags = if is_urgent { AT_ONCE | MsgFlags::MSG_OOB } else { AT_ONCE };
        let sent = match &self.end(id.peer()).state {
            State::Open(socket) => socket::send(socket.as_raw_fd(), &bytes, flags),
            _ => Err(Errno::EPIPE),
        };
        let count = match sent {
            // A reset does not wait for a reader.
            Err(Errno::EAGAIN) if matches!(self.end(id).outbox.back(), Some((_, Segment::Reset))) => {
                self.end(id.peer()).receive_reset();
                bytes.len()
            }
            Err(Errno::EAGAIN) => 0,
            Err(Errno::EOPNOTSUPP) => return unsupported("urgent data of TCP on a kernel without CONFIG_AF_UNIX_OOB"),
            // The program has shut down only its reading, and may still answer.
            Err(Errno::EPIPE) if self.end(id.peer()).can_send() => bytes.len(),
            Err(Errno::EPIPE | Errno::ECONNRESET) => {
                self.abort(id.peer());
                bytes.len()
            }
            count => count.doing("write to a connection")?,
        };
        if !self.is_within_host(id) {
            self.counts.bytes += count as u64;
            self.report_delivery(self.route(id), sent.unwrap_or(0));
        }
        let end = &mut self.network.ends[id.0];
        let was_full = end.queued >= WINDOW;
        end.queued -= count;
        if count < bytes.len() {
            let rest = if is_urgent { Segment::Urgent(bytes[0]) } else { Segment::Bytes(bytes.split_off(count)) };
            end.outbox.push_front((self.time, rest));
        }
        // Otherwise the outbox waits until `epoll` reports room.
        if count > 0 {
            self.network.schedule(id);
        }
        if was_full { self.collect(id) } else { Ok(()) }
    }

    /// Returns false if the queue of the listener is full, so that the SYN is dropped.
    fn receive_syn(&mut self, id: EndId) -> Result<bool> {
        let (host, addresses) = (self.end(id).host, [id.peer(), id].map(|end| self.network.address(end)));
        let name = abstract_name(&format!("end {}", id.0));
        let socket = bound_socket(&name).doing("create a connection")?;
        match self.dial(&socket, host, addresses)? {
            Err(Errno::EAGAIN) => return Ok(false),
            Err(Errno::ECONNREFUSED) => self.abort(id),
            result => {
                result.doing("reach a listener")?;
                self.sockets.expect(&name, id);
                self.network.watch(id, &socket)?;
                self.end(id).state = State::Open(socket);
                self.counts.connections += u64::from(!self.is_within_host(id));
                self.send(id, Segment::SynAck);
            }
        }
        Ok(true)
    }

    fn receive_syn_ack(&mut self, id: EndId) -> Result<()> {
        if let State::Connecting(socket) = std::mem::replace(&mut self.end(id).state, State::Closed) {
            let filler = &mut self.network.scratch[..FILLER.len()];
            let count = socket::recv(socket.as_raw_fd(), filler, MsgFlags::MSG_DONTWAIT).doing("open a connection")?;
            assert_eq!(count, FILLER.len(), "the filler comes out whole");
            self.end(id).state = State::Open(socket);
        }
        self.collect(id)
    }

    fn forget_connection(&mut self, id: EndId) {
        self.end(id).discard();
        if self.end(id.peer()).has_socket() {
            self.send(id, Segment::Reset);
        }
    }

    fn ends_of(&self, host: HostId) -> Vec<EndId> {
        let is_meant = |end: &End| end.host == host && !matches!(end.state, State::Unborn);
        (0..self.network.ends.len()).filter(|id| is_meant(&self.network.ends[*id])).map(EndId).collect()
    }

    /// For a host that has lost its power. Its peers get a reset once it is on again, as the answer to a keepalive would be.
    pub fn forget_connections(&mut self, host: HostId) {
        for id in self.ends_of(host) {
            self.forget_connection(id);
        }
    }

    /// As a firewall does that sends a reset to both sides.
    pub fn reset_connections(&mut self, host: HostId, ppm: u32, salt: u64) {
        for id in self.ends_of(host) {
            let is_open = self.network.is_open(id) && self.network.is_open(id.peer());
            if is_open && !self.is_within_host(id) && chance(&mut Dice::of([salt, self.end(id).key, 0, 0]), ppm) {
                self.end(id).receive_reset();
                self.end(id.peer()).receive_reset();
                self.counts.resets += 1;
            }
        }
    }
}
