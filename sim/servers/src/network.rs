//! The [`Runtime`] of a simulated machine, and the network between the machines.
//!
//! madsim's TCP delivers each write whole, and takes any number of bytes. A [`Wire`] wraps such a stream, and adds what a real one
//! does to a program:
//!
//! - Only a window of bytes can be under way. Then a write waits until the other end reads.
//! - A read or a write can move fewer bytes than it could. What is written may wait for a flush.
//! - A connection can stall, or be reset. A partition stalls all connections across it, and new ones get no answer.
//! - After a power loss the other end hears nothing, until the machine is back and resets the connection.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use engine_base::latch::Latch;
use madsim::net::{TcpListener, TcpStream};
use madsim::time::TimeHandle;
use server::hosting::{Listener, Origin, Runtime, Socket, Task};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::resources::Resources;
use sim_hardware::draw::{Dice, Draw as _, below, chance};

/// The clocks of all machines begin about here, in milliseconds since 1970.
const BEGINNING_MS: u64 = 1_800_000_000_000;

/// The virtual time since the run began.
pub fn elapsed() -> Duration {
    TimeHandle::current().elapsed()
}

/// What a perfect clock shows.
pub fn true_time() -> u64 {
    BEGINNING_MS + elapsed().as_millis() as u64
}

pub fn ip_of(machine: u8) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, machine).into()
}

fn number_of(ip: IpAddr) -> u8 {
    let IpAddr::V4(ip) = ip else { unreachable!("all addresses come from `ip_of`") };
    ip.octets()[3]
}

/// It is shared by tasks that must be `Send`, although they all run on one thread.
#[derive(Clone)]
pub struct Network(Arc<Latch<State>>);

struct State {
    dice: Dice,
    window: usize,
    split_ppm: u32,
    /// No bytes pass from the first address to the second.
    cuts: BTreeSet<(IpAddr, IpAddr)>,
    connections: BTreeMap<u64, Connection>,
    opened: u64,
    reads: u64,
    /// The machines whose time of day was set, and how far it is ahead of the true time.
    clocks: BTreeMap<IpAddr, i64>,
    /// How far a fault has moved the time of day of a machine, in milliseconds.
    jumps: BTreeMap<IpAddr, i64>,
    /// The connections that each listener has yet to accept, in the order of madsim's queue.
    backlogs: BTreeMap<SocketAddr, VecDeque<u64>>,
}

struct Connection {
    /// The end that has dialled comes first.
    ends: [End; 2],
    condition: Condition,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition {
    Open,
    Stalled,
    /// This machine has lost its power.
    Silenced(IpAddr),
    Reset,
}

struct End {
    ip: IpAddr,
    /// How many of the bytes that this end has written are not read yet.
    unread: usize,
    /// Whether it writes no more.
    is_shut: bool,
    is_dropped: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl End {
    fn at(ip: IpAddr) -> Self {
        Self { ip, unread: 0, is_shut: false, is_dropped: false, reader: None, writer: None }
    }

    fn wake(&mut self) {
        [self.reader.take(), self.writer.take()].into_iter().flatten().for_each(Waker::wake);
    }
}

impl Network {
    pub fn new(seed: u64, window: u32, split_ppm: u32) -> Self {
        Self(Arc::new(Latch::new(State {
            dice: Dice::of([seed, 1, 0, 0]),
            window: window as usize,
            split_ppm,
            cuts: BTreeSet::new(),
            connections: BTreeMap::new(),
            opened: 0,
            reads: 0,
            clocks: BTreeMap::new(),
            jumps: BTreeMap::new(),
            backlogs: BTreeMap::new(),
        })))
    }

    /// How many pieces of streams have arrived.
    pub fn reads(&self) -> u64 {
        self.0.read().reads
    }

    /// Changes the condition of all connections, and lets their ends notice.
    fn change(&self, mut next: impl FnMut(&Connection, &mut Dice) -> Condition) {
        let State { connections, dice, .. } = &mut *self.0.write();
        for connection in connections.values_mut() {
            connection.condition = next(connection, dice);
            connection.ends.iter_mut().for_each(End::wake);
        }
    }

    /// Replaces the partition.
    pub fn cut(&self, cuts: BTreeSet<(IpAddr, IpAddr)>) {
        self.0.write().cuts = cuts;
        self.change(|connection, _| connection.condition);
    }

    /// Each open connection stalls with this chance.
    pub fn stall(&self, ppm: u32) {
        self.change(|connection, dice| match connection.condition {
            Condition::Open if chance(dice, ppm) => Condition::Stalled,
            other => other,
        });
    }

    pub fn end_stalls(&self) {
        self.change(|connection, _| match connection.condition {
            Condition::Stalled => Condition::Open,
            other => other,
        });
    }

    /// Each connection is reset with this chance.
    pub fn reset(&self, ppm: u32) {
        self.change(|connection, dice| if chance(dice, ppm) { Condition::Reset } else { connection.condition });
    }

    pub fn power_off(&self, ip: IpAddr) {
        self.change(|connection, _| {
            let is_hit = connection.condition != Condition::Reset && connection.ends.iter().any(|end| end.ip == ip);
            if is_hit { Condition::Silenced(ip) } else { connection.condition }
        });
    }

    /// Half of the machine's old connections are reset. The others stay silent for good, as behind a firewall.
    pub fn power_on(&self, ip: IpAddr) {
        self.change(|connection, dice| match connection.condition {
            Condition::Silenced(off) if off == ip && chance(dice, 500_000) => Condition::Reset,
            other => other,
        });
    }

    /// The runtime of a machine, whose clock takes `pace_percent` of the true time for a second.
    pub(super) fn runtime(&self, ip: IpAddr, pace_percent: u32, resources: Resources) -> Arc<dyn Runtime> {
        Arc::new(Madsim { network: self.clone(), ip, pace_percent, resources })
    }

    /// From now on, the time of day of a machine is so far ahead of the true time, without a drift.
    pub fn set_clock(&self, ip: IpAddr, ahead_ms: i64) {
        self.0.write().clocks.insert(ip, ahead_ms);
    }

    /// Moves the time of day of a machine, in place of an earlier jump. With 0, the clock jumps back.
    pub fn jump_clock(&self, ip: IpAddr, ahead_ms: i64) {
        self.0.write().jumps.insert(ip, ahead_ms);
    }

    /// To be called on the machine that has the address.
    pub async fn listen(&self, address: SocketAddr) -> Box<dyn Listener> {
        let listener = TcpListener::bind(address).await.expect("the last process of the machine has ended");
        self.0.write().backlogs.insert(address, VecDeque::new());
        Box::new(Port { network: self.clone(), address, listener })
    }

    fn is_cut(&self, one: IpAddr, other: IpAddr) -> bool {
        let cuts = &self.0.read().cuts;
        cuts.contains(&(one, other)) || cuts.contains(&(other, one))
    }

    async fn connect(self, from: IpAddr, to: SocketAddr) -> io::Result<Socket> {
        // As TCP does, it tries again after a second.
        while self.is_cut(from, to.ip()) {
            madsim::time::sleep(Duration::from_secs(1)).await;
        }
        let stream = TcpStream::connect(to).await?;
        let mut state = self.0.write();
        state.opened += 1;
        let number = state.opened;
        state.connections.insert(number, Connection { ends: [from, to.ip()].map(End::at), condition: Condition::Open });
        state.backlogs.entry(to).or_default().push_back(number);
        Ok(Box::new(Wire { network: self.clone(), number, side: 0, stream, has_unflushed: false }))
    }
}

struct Madsim {
    network: Network,
    ip: IpAddr,
    pace_percent: u32,
    resources: Resources,
}

impl Runtime for Madsim {
    fn now(&self) -> Duration {
        elapsed() * 100 / self.pace_percent
    }

    fn time(&self) -> u64 {
        let state = self.network.0.read();
        let time = match state.clocks.get(&self.ip) {
            Some(ahead_ms) => true_time().saturating_add_signed(*ahead_ms),
            None => BEGINNING_MS + self.now().as_millis() as u64,
        };
        time.saturating_add_signed(state.jumps.get(&self.ip).copied().unwrap_or(0))
    }

    fn sleep(&self, duration: Duration) -> Task<'static> {
        Box::pin(madsim::time::sleep(duration * self.pace_percent / 100))
    }

    fn yield_now(&self) -> Task<'static> {
        Box::pin(madsim::task::yield_now())
    }

    fn random(&self) -> Result<u64, server::Error> {
        Ok(self.network.0.write().dice.draw())
    }

    fn spawn(&self, task: Task<'static>) {
        let (mut task, ip) = (Box::pin(self.resources.clone().run(task)), self.ip);
        madsim::task::spawn(std::future::poll_fn(move |context| {
            let poll = task.as_mut().poll(context);
            super::direction::note_work(number_of(ip));
            poll
        }));
    }

    fn memory(&self) -> Option<usize> {
        self.resources.0.read().memory
    }

    fn connect(&self, address: &str) -> Task<'static, io::Result<Socket>> {
        let to = address.parse().expect("the simulator gives out IP addresses");
        let (connect, resources) = (self.network.clone().connect(self.ip, to), self.resources.clone());
        Box::pin(async move { resources.open(connect.await?) })
    }
}

struct Port {
    network: Network,
    address: SocketAddr,
    listener: TcpListener,
}

impl Listener for Port {
    fn accept(&mut self) -> Task<'_, io::Result<(Socket, Origin)>> {
        Box::pin(async {
            let (stream, from) = self.listener.accept().await?;
            let number = self.network.0.write().backlogs.get_mut(&self.address).and_then(VecDeque::pop_front);
            let number = number.expect("whoever dials notes that before the next task runs");
            let wire = Wire { network: self.network.clone(), number, side: 1, stream, has_unflushed: false };
            // The servers have no passwords, and so trust only their own machine.
            Ok((Box::new(wire) as Socket, Origin::Tcp((Ipv4Addr::LOCALHOST, from.port()).into())))
        })
    }
}

/// One end of a connection.
struct Wire {
    network: Network,
    number: u64,
    /// The index into the ends of the connection.
    side: usize,
    stream: TcpStream,
    has_unflushed: bool,
}

impl State {
    /// A connection's condition, one end, and the other end.
    fn ends(&mut self, number: u64, side: usize) -> (Condition, &mut End, &mut End) {
        let Connection { ends: [first, second], condition } =
            self.connections.get_mut(&number).expect("it stays until both ends are dropped");
        if side == 0 { (*condition, first, second) } else { (*condition, second, first) }
    }

    /// How many of so many bytes move at once.
    fn part_of(&mut self, length: usize) -> usize {
        if length > 1 && chance(&mut self.dice, self.split_ppm) {
            1 + below(&mut self.dice, length as u64) as usize
        } else {
            length
        }
    }
}

impl AsyncRead for Wire {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { network, number, side, stream, .. } = self.get_mut();
        let state = &mut *network.0.write();
        let (condition, own, other) = state.ends(*number, *side);
        own.reader = Some(context.waker().clone());
        let (way, unread, is_shut) = ((other.ip, own.ip), other.unread, other.is_shut);
        match condition {
            Condition::Reset => return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
            Condition::Open if !state.cuts.contains(&way) => {}
            Condition::Open | Condition::Stalled | Condition::Silenced(_) => return Poll::Pending,
        }
        if is_shut && unread == 0 {
            return Poll::Ready(Ok(()));
        }
        let length = state.part_of(buffer.remaining().min(unread.max(1)));
        let mut part = ReadBuf::new(buffer.initialize_unfilled_to(length));
        ready!(Pin::new(stream).poll_read(context, &mut part))?;
        let length = part.filled().len();
        buffer.advance(length);
        state.reads += 1;
        let (_, _, other) = state.ends(*number, *side);
        other.unread -= length;
        if let Some(writer) = other.writer.take() {
            writer.wake();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Wire {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let length = {
            let state = &mut *self.network.0.write();
            let window = state.window;
            let (condition, own, other) = state.ends(self.number, self.side);
            if condition == Condition::Reset || condition == Condition::Open && other.is_dropped {
                return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
            }
            let room = window - own.unread;
            // As in TCP, a little room is not used. Pieces would get ever smaller, and madsim takes a millisecond for each.
            if room < bytes.len().min(window / 2) {
                own.writer = Some(context.waker().clone());
                None
            } else {
                let length = state.part_of(bytes.len().min(room));
                state.ends(self.number, self.side).1.unread += length;
                Some(length)
            }
        };
        let Some(length) = length else {
            // Otherwise the other end would wait for bytes that are still here.
            ready!(self.poll_flush(context))?;
            return Poll::Pending;
        };
        self.has_unflushed |= length > 0;
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, &bytes[..length]))?;
        assert_eq!(written, length, "madsim takes all bytes");
        if length < bytes.len() {
            ready!(self.poll_flush(context))?;
        }
        Poll::Ready(Ok(length))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if std::mem::take(&mut self.has_unflushed) {
            // madsim fails at once if the other end is gone. Here the connection's condition decides who notices that.
            let _ = ready!(Pin::new(&mut self.stream).poll_flush(context));
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(context))?;
        let state = &mut *self.network.0.write();
        let (_, own, other) = state.ends(self.number, self.side);
        own.is_shut = true;
        other.wake();
        Poll::Ready(Ok(()))
    }
}

impl Drop for Wire {
    fn drop(&mut self) {
        let state = &mut *self.network.0.write();
        let (_, own, other) = state.ends(self.number, self.side);
        own.is_dropped = true;
        other.wake();
        if other.is_dropped {
            state.connections.remove(&self.number);
        }
    }
}
