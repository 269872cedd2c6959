//! The sockets of the Internet, and the ports that they hold on their hosts.
//!
//! All hosts share one kernel, so the tracer keeps their ports itself, by the rules of socket(7). In the kernel, each bound socket
//! has a *real name* that the program never sees: an abstract Unix name for TCP, and a port of its own for UDP. The kernel frees
//! that name with the last descriptor of the socket, which is how the tracer learns that a port is free.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::time::Duration;

use nix::errno::Errno;
use nix::libc::{self, SO_REUSEADDR, SO_REUSEPORT};
use nix::sys::socket::{self, SockaddrIn, UnixAddr};
use sim_hardware::draw::{Dice, below};

use super::Descriptor;
use super::socket_options::Options;
use crate::error::Context;
use crate::tracer::network::{EndId, abstract_name, bound_socket};
use crate::tracer::{HostId, JobId, Result, Topic, Tracer};

pub const ANY: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);

/// The ports for sockets that ask for none, and for real names.
const FIRST_PORT: u16 = 32768;
const PORTS: u16 = 28000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    Tcp,
    Udp,
}

type Inode = u64;
type Port = (HostId, Protocol, u16);

#[derive(Default)]
pub struct Sockets {
    all: BTreeMap<Inode, Socket>,
    /// In the order in which they were bound. Some may be closed.
    bound: BTreeMap<Port, Vec<Inode>>,
    /// The last socket that has got each real port of UDP.
    real_ports: BTreeMap<u16, Inode>,
    /// The connections that are not accepted yet, by the names of the Unix sockets that have dialled.
    dialled: BTreeMap<Vec<u8>, EndId>,
    used_ports: u16,
    used_real_ports: u16,
}

#[derive(Clone)]
pub struct Socket {
    pub job: JobId,
    pub protocol: Protocol,
    /// The port is 0 until it is bound.
    pub address: SocketAddrV4,
    pub role: Role,
    pub options: Options,
    /// Only UDP uses these four.
    pub last_arrival: Option<Duration>,
    pub real_port: u16,
    pub is_shut_down: bool,
    /// The recipient and the first bytes of a datagram that `MSG_MORE` or `UDP_CORK` holds back.
    pub unfinished: Option<(SocketAddrV4, Vec<u8>)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Unconnected,
    Listener,
    /// It is in progress until `connect` has reported its result.
    Connection {
        end: EndId,
        is_in_progress: bool,
    },
    /// A UDP socket after `connect`.
    Associated {
        peer: SocketAddrV4,
    },
}

impl Socket {
    pub fn new(job: JobId, protocol: Protocol) -> Self {
        let options = Options::default();
        Self {
            job,
            protocol,
            address: ANY,
            role: Role::Unconnected,
            options,
            last_arrival: None,
            real_port: 0,
            is_shut_down: false,
            unfinished: None,
        }
    }

    pub fn end(&self) -> Option<EndId> {
        if let Role::Connection { end, .. } = self.role { Some(end) } else { None }
    }

    /// Whether it keeps another socket from an address.
    fn excludes(&self, other: &Self, address: SocketAddrV4) -> bool {
        let both = |option| self.options.is_on(option) && other.options.is_on(option);
        let ips = [*self.address.ip(), *address.ip()];
        let overlaps = ips[0] == ips[1] || ips.contains(&Ipv4Addr::UNSPECIFIED);
        let shares = both(SO_REUSEPORT) || both(SO_REUSEADDR) && self.role != Role::Listener;
        self.address.port() == address.port() && overlaps && !shares
    }
}

fn real_name(inode: Inode) -> UnixAddr {
    abstract_name(&format!("socket {inode}"))
}

fn is_real_port_taken(port: u16) -> Result<bool> {
    match UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)) {
        Err(error) if error.kind() == ErrorKind::AddrInUse => Ok(true),
        probe => Ok(probe.map(|_| false).doing("probe a port")?),
    }
}

fn next_port(used: &mut u16) -> u16 {
    *used = (*used + 1) % PORTS;
    FIRST_PORT + *used
}

impl Sockets {
    pub(super) fn add(&mut self, file: &Descriptor, socket: Socket) {
        self.all.insert(file.status.st_ino, socket);
    }

    pub(super) fn get(&mut self, file: &Descriptor) -> Option<&mut Socket> {
        self.all.get_mut(&file.status.st_ino).filter(|_| file.is(libc::S_IFSOCK))
    }

    /// For a descriptor that [`Sockets::get`] has found.
    pub(super) fn known(&mut self, file: &Descriptor) -> &mut Socket {
        self.get(file).expect("it is a socket of the Internet")
    }

    pub(super) fn is_tcp(&mut self, file: &Descriptor) -> bool {
        self.get(file).is_some_and(|socket| socket.protocol == Protocol::Tcp)
    }

    pub(super) fn is_udp(&mut self, file: &Descriptor) -> bool {
        self.get(file).is_some_and(|socket| socket.protocol == Protocol::Udp)
    }

    pub(super) fn end(&mut self, file: &Descriptor) -> Option<EndId> {
        self.get(file)?.end()
    }

    pub(super) fn end_of_inode(&self, inode: Inode) -> Option<EndId> {
        self.all.get(&inode)?.end()
    }

    pub(super) fn note_arrival(&mut self, inode: Inode, date: Duration) {
        self.all.get_mut(&inode).expect("it is a receiver").last_arrival = Some(date);
    }

    /// Notes for `accept` which end the Unix socket with this name is.
    pub fn expect(&mut self, name: &UnixAddr, end: EndId) {
        self.dialled.insert(name.as_abstract().expect("the tracer has chosen the name").into(), end);
    }

    pub(super) fn take_expected(&mut self, name: &UnixAddr) -> Option<EndId> {
        self.dialled.remove(name.as_abstract()?)
    }

    fn is_open(&self, inode: Inode) -> Result<bool> {
        let Socket { protocol, real_port, .. } = self.all[&inode];
        match protocol {
            Protocol::Udp => Ok(self.real_ports[&real_port] == inode && is_real_port_taken(real_port)?),
            Protocol::Tcp => match bound_socket(&real_name(inode)) {
                Err(Errno::EADDRINUSE) => Ok(true),
                probe => Ok(probe.map(|_| false).doing("probe a port")?),
            },
        }
    }

    /// The open sockets that are bound to a port.
    fn holders(&mut self, port: Port) -> Result<Vec<Inode>> {
        let mut open = Vec::new();
        for inode in self.bound.remove(&port).unwrap_or_default() {
            open.extend(self.is_open(inode)?.then_some(inode));
        }
        self.bound.insert(port, open.clone());
        Ok(open)
    }

    fn free_port(&mut self, host: HostId, protocol: Protocol) -> Result<u16> {
        for _ in 0..PORTS {
            let port = next_port(&mut self.used_ports);
            if self.holders((host, protocol, port))?.is_empty() {
                return Ok(port);
            }
        }
        Err(Errno::EADDRINUSE.into())
    }

    fn give_real_name(&mut self, file: &Descriptor) -> Result<()> {
        let (fd, inode) = (file.fd.as_raw_fd(), file.status.st_ino);
        if self.is_tcp(file) {
            return Ok(socket::bind(fd, &real_name(inode))?);
        }
        for _ in 0..PORTS {
            let port = next_port(&mut self.used_real_ports);
            if !is_real_port_taken(port)? {
                self.real_ports.insert(port, inode);
                self.known(file).real_port = port;
                return Ok(socket::bind(fd, &SockaddrIn::new(0, 0, 0, 0, port))?);
            }
        }
        Err(Errno::EADDRINUSE.into())
    }
}

impl Tracer {
    /// Fails if another bound socket keeps this one from an address.
    pub(super) fn check_holders(&mut self, file: &Descriptor, address: SocketAddrV4) -> Result<()> {
        let (inode, protocol) = (file.status.st_ino, self.sockets.known(file).protocol);
        let holders = self.sockets.holders((self.host, protocol, address.port()))?;
        let all = &self.sockets.all;
        let is_taken = holders.iter().any(|other| *other != inode && all[other].excludes(&all[&inode], address));
        if is_taken { Err(Errno::EADDRINUSE.into()) } else { Ok(()) }
    }

    /// A connection holds its port until the end of `TIME_WAIT`, but only against its own job. A node is started again within a
    /// second, where an operator would wait for the port.
    fn is_held_by_connection(&self, own: &Socket, address: SocketAddrV4) -> bool {
        let mut others =
            self.sockets.all.values().filter(|other| other.job == own.job && other.protocol == own.protocol);
        others.any(|other| {
            other.excludes(own, address) && other.end().is_some_and(|end| self.network.holds_port(end, self.time))
        })
    }

    pub(super) fn bind_to(&mut self, file: &Descriptor, mut address: SocketAddrV4) -> Result<()> {
        let own = self.sockets.known(file).clone();
        if own.address.port() != 0 {
            return Err(Errno::EINVAL.into());
        }
        if address.port() == 0 {
            address.set_port(self.sockets.free_port(self.host, own.protocol)?);
        } else if self.is_held_by_connection(&own, address) {
            return Err(Errno::EADDRINUSE.into());
        }
        self.check_holders(file, address)?;
        self.sockets.give_real_name(file)?;
        self.sockets.known(file).address = address;
        self.sockets.bound.entry((self.host, own.protocol, address.port())).or_default().push(file.status.st_ino);
        Ok(())
    }

    /// Returns the address of a socket, which gets a port if it has none.
    pub(super) fn ensure_bound(&mut self, file: &Descriptor) -> Result<SocketAddrV4> {
        if self.sockets.known(file).address.port() == 0 {
            self.bind_to(file, ANY)?;
        }
        Ok(self.sockets.known(file).address)
    }

    /// The socket of a host that gets a new connection or a datagram. The host's own address also leads to its localhost.
    pub(super) fn receiver(
        &mut self,
        host: HostId,
        protocol: Protocol,
        [from, to]: [SocketAddrV4; 2],
    ) -> Result<Option<(Inode, &Socket)>> {
        let holders = self.sockets.holders((host, protocol, to.port()))?;
        let alias = (*to.ip() == self.hosts[host].address).then_some(Ipv4Addr::LOCALHOST);
        let roles: &[Role] = match protocol {
            Protocol::Tcp => &[Role::Listener],
            Protocol::Udp => &[Role::Associated { peer: from }, Role::Unconnected],
        };
        for role in roles {
            for ip in [*to.ip(), Ipv4Addr::UNSPECIFIED].into_iter().chain(alias) {
                let sockets = holders.iter().map(|inode| (*inode, &self.sockets.all[inode]));
                let group: Vec<_> = sockets.filter(|(_, own)| own.role == *role && *own.address.ip() == ip).collect();
                let Some(&(inode, newest)) = group.last() else { continue };
                if !newest.options.is_on(SO_REUSEPORT) {
                    return Ok(Some((inode, newest)));
                }
                // As in Linux, one sender always reaches the same member of a group.
                let mut dice =
                    Dice::of([self.seed, Topic::Network as u64, from.ip().to_bits().into(), from.port().into()]);
                return Ok(Some(group[below(&mut dice, group.len() as u64) as usize]));
            }
        }
        Ok(None)
    }

    /// Connects a Unix socket to the listener for a new connection. The inner result is that of `connect`.
    pub(in crate::tracer) fn dial(
        &mut self,
        socket: &OwnedFd,
        host: HostId,
        addresses: [SocketAddrV4; 2],
    ) -> Result<nix::Result<()>> {
        let listener = self.receiver(host, Protocol::Tcp, addresses)?.ok_or(Errno::ECONNREFUSED);
        Ok(listener.and_then(|(inode, _)| socket::connect(socket.as_raw_fd(), &real_name(inode))))
    }
}
