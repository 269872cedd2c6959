//! The sockets of a run, which has the addresses 127.0.0.0/8 and no IPv6.
//!
//! TCP has timers in real time, so a TCP socket is really a Unix socket. Its abstract name is its host and its address, like
//! `0/127.0.0.1:5432`, and the tracer translates. Within a host, sockets are connected directly, and between hosts through the
//! [network](crate::tracer::network). UDP has no timers and stays real, but the tracer chooses its ports.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::ffi::OsStrExt as _;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::libc::{self, AF_INET, AF_UNIX, SOL_SOCKET};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{self, SockaddrIn, UnixAddr, sockopt};
use nix::sys::statvfs::{FsFlags, statvfs};
use syscalls::Sysno;

use super::Descriptor;
use crate::error::Context;
use crate::kernel;
use crate::tracer::network::{BUFFER, EndId, name};
use crate::tracer::{Call, HostId, Result, Step, Tracer, failure, unsupported};

const ANY: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);

/// The ports for sockets that ask for none.
const FIRST_PORT: u16 = 32768;
const PORTS: u16 = 28000;

#[derive(Default)]
pub struct Sockets {
    /// Those of the Internet, by their inodes.
    all: BTreeMap<u64, Socket>,
    /// The connections that are not accepted yet, by the names of the Unix sockets that have dialled.
    dialled: BTreeMap<Vec<u8>, Socket>,
    used_ports: u16,
}

#[derive(Clone, Default)]
struct Socket {
    host: HostId,
    is_tcp: bool,
    /// For a connection to another host.
    end: Option<EndId>,
    /// Whether `connect` has yet to report the result of such a connection.
    is_in_progress: bool,
    /// Whether it has written after its peer had closed.
    is_reset: bool,
    local: Option<SocketAddrV4>,
    peer: Option<SocketAddrV4>,
    /// The options that a Unix socket lacks, by level and name. They change nothing.
    options: BTreeMap<(i32, i32), Vec<u8>>,
}

/// The address that is the second argument.
fn read_address(call: &mut Call) -> Result<SocketAddrV4> {
    if (call.int(2) as usize) < size_of::<libc::sockaddr_in>() {
        return Err(Errno::EINVAL.into());
    }
    let address = address_at(call, call.args[1])?;
    call.detail = format!("{}, {address}", call.int(0));
    Ok(address)
}

fn address_at(call: &Call, pointer: u64) -> Result<SocketAddrV4> {
    let [family, _, high, low, a, b, c, d] = call.tracee.read_words::<1>(pointer)?[0].to_ne_bytes();
    let address = SocketAddrV4::new([a, b, c, d].into(), u16::from_be_bytes([high, low]));
    if i32::from(family) == AF_INET { Ok(address) } else { Err(Errno::EAFNOSUPPORT.into()) }
}

/// Fills the argument at a position. The next one points to its size, and gets the length of the value.
fn write_sized(call: &Call, position: usize, value: &[u8]) -> Result<()> {
    let room = call.tracee.read_u32(call.args[position + 1])? as usize;
    call.tracee.write(call.args[position], &value[..room.min(value.len())])?;
    Ok(call.tracee.write(call.args[position + 1], &(value.len() as u32).to_ne_bytes())?)
}

fn write_address(call: &Call, address: SocketAddrV4) -> Result<()> {
    write_sized(
        call,
        1,
        &[&[AF_INET as u8, 0][..], &address.port().to_be_bytes(), &address.ip().octets(), &[0; 8]].concat(),
    )
}

/// A read-only mount does not protect the Unix sockets in it, and they belong to servers outside of the run.
fn refuse_outside(call: &Call, address: u64, len: u64) -> Result<()> {
    let bytes = call.tracee.read(address, size_of::<libc::sockaddr_un>().min(len as u32 as usize))?;
    if let Some(path) = bytes.strip_prefix(&[AF_UNIX as u8, 0]).and_then(|rest| rest.split(|byte| *byte == 0).next())
        && !path.is_empty()
        && statvfs(&call.tracee.reach("cwd", OsStr::from_bytes(path).as_ref()))?.flags().contains(FsFlags::ST_RDONLY)
    {
        return Err(Errno::ECONNREFUSED.into());
    }
    Ok(())
}

impl Sockets {
    fn get(&mut self, file: &Descriptor) -> Option<&mut Socket> {
        self.all.get_mut(&file.status.st_ino).filter(|_| file.is(libc::S_IFSOCK))
    }

    fn tcp(&mut self, file: &Descriptor) -> Option<&mut Socket> {
        self.get(file).filter(|socket| socket.is_tcp)
    }

    pub(super) fn is_tcp(&mut self, file: &Descriptor) -> bool {
        self.tcp(file).is_some()
    }

    pub(super) fn end(&mut self, file: &Descriptor) -> Option<EndId> {
        self.get(file)?.end
    }

    /// Notes what `accept` must know about a connection from the Unix socket with this name.
    pub fn expect(&mut self, name: &UnixAddr, local: SocketAddrV4, peer: SocketAddrV4, end: Option<EndId>) {
        let socket = Socket { local: Some(local), peer: Some(peer), end, ..Socket::default() };
        self.dialled.insert(name.as_abstract().expect("the tracer has chosen the name").into(), socket);
    }

    /// TCP learns only from the answer to a write that its peer has closed. So the first such write succeeds, and is lost.
    pub(super) fn swallows_write(&mut self, file: &Descriptor) -> bool {
        let Some(own) = self.tcp(file).filter(|own| own.peer.is_some() && own.end.is_none() && !own.is_reset) else {
            return false;
        };
        let mut state = [PollFd::new(file.fd.as_fd(), PollFlags::empty())];
        own.is_reset = poll(&mut state, PollTimeout::ZERO) == Ok(1);
        own.is_reset && state[0].revents() == Some(PollFlags::POLLHUP)
    }

    fn add(&mut self, file: &Descriptor, own: Socket) -> Result<()> {
        // A Unix socket counts hundreds of bytes for each small write, where TCP joins them.
        let buffer = if own.end.is_some() { BUFFER } else { 4 << 20 };
        self.all.insert(file.status.st_ino, own);
        Ok(socket::setsockopt(&file.fd, sockopt::SndBuf, &buffer)?)
    }

    fn bind(&mut self, file: &Descriptor, wanted: SocketAddrV4) -> Result<()> {
        let (fd, mut address) = (file.fd.as_raw_fd(), wanted);
        for _ in 0..PORTS {
            if wanted.port() == 0 {
                self.used_ports = (self.used_ports + 1) % PORTS;
                address.set_port(FIRST_PORT + self.used_ports);
            }
            let own = self.get(file).expect("it is a socket of the Internet");
            match if own.is_tcp {
                socket::bind(fd, &name(own.host, address))
            } else {
                socket::bind(fd, &SockaddrIn::from(address))
            } {
                Err(Errno::EADDRINUSE) if wanted.port() == 0 => {}
                Err(Errno::EADDRINUSE) if own.options.contains_key(&(SOL_SOCKET, libc::SO_REUSEPORT)) => {
                    return unsupported("several sockets on one TCP port");
                }
                result => return Ok(result.map(|()| own.local = Some(address))?),
            }
        }
        Err(Errno::EADDRINUSE.into())
    }

    /// The kernel would choose a random port.
    fn ensure_bound(&mut self, file: &Descriptor) -> Result<()> {
        if self.get(file).is_some_and(|socket| socket.local.is_none()) { self.bind(file, ANY) } else { Ok(()) }
    }
}

/// As the end of a connection, 0.0.0.0 stands for this machine.
fn specified(address: SocketAddrV4) -> SocketAddrV4 {
    if address.ip().is_unspecified() { SocketAddrV4::new(Ipv4Addr::LOCALHOST, address.port()) } else { address }
}

impl Tracer {
    fn other_host(&self, ip: Ipv4Addr) -> Option<HostId> {
        self.hosts.iter().position(|host| host.address == ip).filter(|host| *host != self.host)
    }

    /// Fails once after a connection was refused or reset.
    pub(super) fn check_connection(&mut self, end: EndId) -> Result<()> {
        self.network.take_error(end).map_or(Ok(()), |error| Err(error.into()))
    }

    pub(super) fn socket(&mut self, call: &mut Call) -> Result<Step> {
        let (family, kind) = (call.int(0), call.int(1) & !(libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK));
        let fd = match (family, kind, call.int(2)) {
            (AF_UNIX, ..) => call.run()?,
            (AF_INET, libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => {
                call.run_as(Sysno::socket, [AF_UNIX as u64, call.args[1], 0, 0, 0, 0])?
            }
            (AF_INET, libc::SOCK_DGRAM, _) | (libc::AF_NETLINK, _, libc::NETLINK_ROUTE) => {
                kernel::start_loopback().doing("start the loopback device")?;
                call.run()?
            }
            (AF_INET | libc::AF_NETLINK, ..) => failure(Errno::EPROTONOSUPPORT),
            _ => failure(Errno::EAFNOSUPPORT),
        };
        if family == AF_INET && fd >= 0 {
            let file = self.descriptor(call, fd as i32)?;
            self.sockets
                .add(&file, Socket { host: self.host, is_tcp: kind == libc::SOCK_STREAM, ..Socket::default() })?;
        }
        Ok(Step::Answer(fd))
    }

    pub(super) fn bind(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        if self.sockets.get(&file).is_none() {
            return call.run().map(Step::Answer);
        }
        let mut address = read_address(call)?;
        if !specified(address).ip().is_loopback() || self.other_host(*address.ip()).is_some() {
            return Err(Errno::EADDRNOTAVAIL.into());
        }
        // All hosts share the real ports of UDP.
        if self.hosts.len() > 1 && address.ip().is_unspecified() && !self.sockets.is_tcp(&file) {
            address.set_ip(self.hosts[self.host].address);
        }
        self.sockets.bind(&file, address).map(|()| Step::Answer(0))
    }

    /// Each listener gets the longest queue, so that `connect` need not wait.
    pub(super) fn listen(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        self.sockets.ensure_bound(&file)?;
        if let Some(address) = self.sockets.tcp(&file).and_then(|own| own.local) {
            self.job(call.tracee).ports.insert(address.port());
        }
        call.run_with(1, i32::MAX as u64).map(Step::Answer)
    }

    pub(super) fn connect(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        self.sockets.ensure_bound(&file)?;
        let Some(&mut Socket { local: Some(bound), end, .. }) = self.sockets.tcp(&file) else {
            refuse_outside(call, call.args[1], call.args[2])?;
            return call.run().map(Step::Answer);
        };
        let peer = specified(read_address(call)?);
        if !peer.ip().is_loopback() {
            return Err(Errno::ENETUNREACH.into());
        }
        if let Some(end) = end {
            return self.await_connection(call, file, end, Errno::EALREADY);
        }
        let public = SocketAddrV4::new(self.hosts[self.host].address, bound.port());
        if let Some(host) = self.other_host(*peer.ip()) {
            let end = self.open_connection(&file.fd, public, (host, peer))?;
            let own = self.sockets.tcp(&file).expect("it was just found");
            (own.local, own.peer, own.end, own.is_in_progress) = (Some(public), Some(peer), Some(end), true);
            return self.await_connection(call, file, end, Errno::EINPROGRESS);
        }
        match file.at_once(|| Ok(self.dial(&file.fd, self.host, peer)))?.0 {
            Err(Errno::EAGAIN) => return unsupported("thousands of connections that nobody accepts"),
            result => result?,
        }
        let local = if bound.ip().is_unspecified() && peer.ip() == public.ip() { public } else { specified(bound) };
        let own = self.sockets.tcp(&file).expect("it was just found");
        (own.local, own.peer) = (Some(local), Some(peer));
        self.sockets.expect(&name(self.host, bound), peer, local, None);
        Ok(Step::Answer(0))
    }

    /// The rest of a `connect` to another host. A socket that does not block fails with `not_yet` during the handshake.
    fn await_connection(&mut self, call: &mut Call, file: Descriptor, end: EndId, not_yet: Errno) -> Result<Step> {
        if self.network.is_connecting(end) {
            if file.flags()?.contains(OFlag::O_NONBLOCK) {
                return Err(not_yet.into());
            }
            return match self.await_descriptor(call, file, PollFlags::POLLOUT)? {
                Step::Answer(late) if late == failure(Errno::EAGAIN) => Err(Errno::EINPROGRESS.into()),
                step => Ok(step),
            };
        }
        let was_in_progress = std::mem::take(&mut self.sockets.tcp(&file).expect("it has an end").is_in_progress);
        self.check_connection(end)?;
        match (self.network.is_open(end), was_in_progress) {
            (true, true) => Ok(Step::Answer(0)),
            (true, false) => Err(Errno::EISCONN.into()),
            (false, true) => Err(Errno::ECONNABORTED.into()),
            (false, false) => unsupported("a second connection on a socket whose first one to another host has failed"),
        }
    }

    pub(super) fn before_datagram(&mut self, call: &Call, file: &Descriptor) -> Result<()> {
        let [address, len] = match call.number {
            Sysno::sendto => [call.args[4], call.args[5]],
            Sysno::sendmsg => call.tracee.read_words(call.args[1])?,
            _ => [0, 0],
        };
        if self.sockets.get(file).is_some_and(|own| !own.is_tcp) {
            let peer = if address == 0 {
                socket::getpeername::<SockaddrIn>(file.fd.as_raw_fd()).ok().map(Into::into)
            } else {
                address_at(call, address).ok()
            };
            // It would pass through each partition.
            if peer.is_some_and(|peer| self.other_host(*peer.ip()).is_some()) {
                return unsupported("UDP between hosts");
            }
        }
        if address == 0 {
            Ok(())
        } else {
            refuse_outside(call, address, len).and_then(|()| self.sockets.ensure_bound(file))
        }
    }

    pub(super) fn accept(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        let listener = self.sockets.tcp(&file).cloned();
        let (fd, blocks) = file.at_once(|| if listener.is_some() { call.run_with(1, 0) } else { call.run() })?;
        if fd == failure(Errno::EAGAIN) && blocks {
            return self.await_descriptor(call, file, PollFlags::POLLIN);
        }
        if let Some(listener) = listener.filter(|_| fd >= 0) {
            let accepted = self.descriptor(call, fd as i32)?;
            // A Unix socket would not inherit the timeouts of its listener.
            socket::setsockopt(
                &accepted.fd,
                sockopt::ReceiveTimeout,
                &socket::getsockopt(&file.fd, sockopt::ReceiveTimeout)?,
            )?;
            socket::setsockopt(
                &accepted.fd,
                sockopt::SendTimeout,
                &socket::getsockopt(&file.fd, sockopt::SendTimeout)?,
            )?;
            let name: UnixAddr = socket::getpeername(accepted.fd.as_raw_fd())?;
            let dialled = name.as_abstract().and_then(|name| self.sockets.dialled.remove(name));
            let Socket { local, peer, end, .. } = dialled.ok_or(Errno::ECONNABORTED)?;
            self.sockets.add(&accepted, Socket { end, local, peer, ..listener })?;
            if let Some(peer) = peer.filter(|_| call.args[1] != 0) {
                write_address(call, peer)?;
            }
        }
        Ok(Step::Answer(fd))
    }

    pub(super) fn socket_name(&mut self, call: &mut Call) -> Result<Step> {
        let Some(own) = self.sockets.tcp(&self.first_descriptor(call)?) else { return call.run().map(Step::Answer) };
        let address = if call.number == Sysno::getsockname {
            own.local.unwrap_or(ANY)
        } else {
            own.peer.filter(|_| own.end.is_none_or(|end| self.network.is_open(end))).ok_or(Errno::ENOTCONN)?
        };
        write_address(call, address).map(|()| Step::Answer(0))
    }

    pub(super) fn socket_option(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        let Some(own) = self.sockets.tcp(&file) else { return call.run().map(Step::Answer) };
        let option = (call.int(1), call.int(2));
        let default = match option {
            (SOL_SOCKET, libc::SO_ERROR) if let Some(end) = own.end => {
                // This clears the error of the Unix socket.
                socket::getsockopt(&file.fd, sockopt::SocketError)?;
                self.network.take_error(end).map_or(0, |error| error as i32)
            }
            // A larger buffer would make the socket writable during the handshake.
            (SOL_SOCKET, libc::SO_SNDBUF) if own.end.is_some() => 2 * BUFFER as i32,
            (SOL_SOCKET, libc::SO_DOMAIN) => AF_INET,
            (SOL_SOCKET, libc::SO_PROTOCOL) => libc::IPPROTO_TCP,
            (SOL_SOCKET, libc::SO_REUSEPORT) | (libc::IPPROTO_IP | libc::IPPROTO_TCP, _) => 0,
            _ => return call.run().map(Step::Answer),
        };
        if call.number == Sysno::setsockopt {
            own.options.insert(option, call.tracee.read(call.args[3], (call.int(4) as usize).min(256))?);
        } else {
            write_sized(call, 3, own.options.get(&option).map_or(&default.to_ne_bytes()[..], Vec::as_slice))?;
        }
        Ok(Step::Answer(0))
    }
}
