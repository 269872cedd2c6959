//! The sockets of a run, which has the addresses 127.0.0.0/8 and no IPv6.
//!
//! TCP has timers in real time, so a TCP socket is really a Unix socket, which the [network](crate::tracer::network) connects to
//! its peer. UDP is in [`datagrams`](super::datagrams), and the addresses of both are in [`ports`](super::ports).

use std::ffi::OsStr;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::ffi::OsStrExt as _;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::libc::{self, AF_INET, AF_UNIX};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, kill};
use nix::sys::socket::{self, sockopt};
use nix::sys::statvfs::{FsFlags, statvfs};
use syscalls::Sysno;

use super::Descriptor;
use super::ports::{Protocol, Role, Socket};
use crate::error::Context;
use crate::kernel;
use crate::tracer::network::{BUFFER, EndId, TcpState};
use crate::tracer::{Call, HostId, Result, Step, Tracer, failure, unsupported};

/// Linux doubles it to its usual default. It decides when datagrams overflow, so it must not be the machine's setting.
const UDP_BUFFER: usize = 104 << 10;

/// Reads an address from its pointer and its length. The film gets it too.
pub fn read_address(call: &mut Call, [pointer, len]: [u64; 2]) -> Result<SocketAddrV4> {
    if (len as u32 as usize) < size_of::<libc::sockaddr_in>() {
        return Err(Errno::EINVAL.into());
    }
    let [family, _, high, low, a, b, c, d] = call.tracee.read_words::<1>(pointer)?[0].to_ne_bytes();
    if i32::from(family) != AF_INET {
        return Err(Errno::EAFNOSUPPORT.into());
    }
    let address = SocketAddrV4::new([a, b, c, d].into(), u16::from_be_bytes([high, low]));
    call.detail = format!("{}, {address}", call.detail);
    Ok(address)
}

/// Fills the second argument. The third one points to its size, and gets the length of the address.
fn write_address(call: &Call, address: SocketAddrV4) -> Result<()> {
    let bytes = [&[AF_INET as u8, 0][..], &address.port().to_be_bytes(), &address.ip().octets(), &[0; 8]].concat();
    let room = call.tracee.read_u32(call.args[2])? as usize;
    call.tracee.write(call.args[1], &bytes[..room.min(bytes.len())])?;
    Ok(call.tracee.write(call.args[2], &(bytes.len() as u32).to_ne_bytes())?)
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

/// As the end of a connection, 0.0.0.0 stands for this machine.
fn specified(address: SocketAddrV4) -> SocketAddrV4 {
    if address.ip().is_unspecified() { SocketAddrV4::new(Ipv4Addr::LOCALHOST, address.port()) } else { address }
}

pub fn destination(address: SocketAddrV4) -> Result<SocketAddrV4> {
    let address = specified(address);
    if address.ip().is_loopback() { Ok(address) } else { Err(Errno::ENETUNREACH.into()) }
}

impl Call {
    /// The pointer and the length of the address to which it sends, if it names one.
    pub(super) fn recipient(&self) -> Result<Option<[u64; 2]>> {
        let [pointer, len] = match self.number {
            Sysno::sendto => [self.args[4], self.args[5]],
            Sysno::sendmsg => self.tracee.read_words(self.args[1])?,
            _ => return Ok(None),
        };
        Ok((pointer != 0 && len as u32 != 0).then_some([pointer, len]))
    }

    /// TCP ignores the address in a write, which a Unix socket would refuse.
    pub(super) fn run_without_recipient(&mut self) -> Result<i64> {
        match self.recipient()? {
            None => self.run(),
            Some(_) if self.number == Sysno::sendto => self.run_with(4, 0),
            Some(_) => {
                let mut header = self.tracee.read(self.args[1], size_of::<libc::msghdr>())?;
                header[..std::mem::offset_of!(libc::msghdr, msg_iov)].fill(0);
                self.with_scratch(header, |call, copy| call.run_with(1, copy))
            }
        }
    }
}

impl Descriptor {
    /// After `shutdown`, a listener or a socket for datagrams ends each blocking call, but answers an attempt with EAGAIN.
    pub(super) fn has_stopped_receiving(&self) -> bool {
        let mut state = [PollFd::new(self.fd.as_fd(), PollFlags::from_bits_retain(libc::POLLRDHUP))];
        self.is(libc::S_IFSOCK)
            && poll(&mut state, PollTimeout::ZERO) == Ok(1)
            && state[0].revents() != Some(PollFlags::POLLERR)
    }
}

impl Tracer {
    /// An address that no host has leads to the caller's own.
    pub(super) fn host_of(&self, address: SocketAddrV4) -> HostId {
        self.hosts.iter().position(|host| host.address == *address.ip()).unwrap_or(self.host)
    }

    /// The address under which a peer sees a socket of the running program.
    pub(super) fn source(&self, bound: SocketAddrV4, peer: SocketAddrV4) -> SocketAddrV4 {
        let public = self.hosts[self.host].address;
        let is_public = self.host_of(peer) != self.host || bound.ip().is_unspecified() && *peer.ip() == public;
        if is_public { SocketAddrV4::new(public, bound.port()) } else { specified(bound) }
    }

    /// The port to which a call writes, if its descriptor is a connection.
    pub(in crate::tracer) fn peer_port(&mut self, call: &Call) -> Option<u16> {
        let end = self.sockets.end(&self.descriptor(call, call.int(0)).ok()?)?;
        Some(self.network.address(end.peer()).port())
    }

    /// Fails once after a connection was refused or reset. EPIPE is left to the next write, which the kernel lets fail with a signal.
    pub(super) fn check_connection(&mut self, end: EndId) -> Result<()> {
        if self.network.error(end) == Some(Errno::EPIPE) {
            return Ok(());
        }
        self.network.take_error(end).map_or(Ok(()), |error| Err(error.into()))
    }

    /// Whether the socket with this inode would show POLLERR in Linux. The Unix socket that stands in for it only hangs up.
    pub(super) fn has_error(&self, inode: u64) -> bool {
        self.sockets.end_of_inode(inode).is_some_and(|end| self.network.error(end).is_some())
    }

    pub(super) fn socket(&mut self, call: &mut Call) -> Result<Step> {
        let (family, kind) = (call.int(0), call.int(1) & !(libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK));
        let fd = match (family, kind, call.int(2)) {
            (AF_UNIX, ..) => call.run()?,
            (AF_INET, libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => {
                call.run_as(Sysno::socket, [AF_UNIX as u64, call.args[1], 0, 0, 0, 0])?
            }
            (AF_INET, libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) | (libc::AF_NETLINK, _, libc::NETLINK_ROUTE) => {
                kernel::start_loopback().doing("start the loopback device")?;
                call.run()?
            }
            (AF_INET | libc::AF_NETLINK, ..) => failure(Errno::EPROTONOSUPPORT),
            _ => failure(Errno::EAFNOSUPPORT),
        };
        if family == AF_INET && fd >= 0 {
            let file = self.descriptor(call, fd as i32)?;
            let protocol = if kind == libc::SOCK_STREAM { Protocol::Tcp } else { Protocol::Udp };
            if protocol == Protocol::Udp {
                socket::setsockopt(&file.fd, sockopt::RcvBuf, &UDP_BUFFER)?;
            }
            self.sockets.add(&file, Socket::new(self.threads[&call.tracee].job, protocol));
        }
        Ok(Step::Answer(fd))
    }

    pub(super) fn bind(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        if self.sockets.get(&file).is_none() {
            return call.run().map(Step::Answer);
        }
        let address = read_address(call, [call.args[1], call.args[2]])?;
        if !specified(address).ip().is_loopback() || self.host_of(address) != self.host {
            return Err(Errno::EADDRNOTAVAIL.into());
        }
        self.bind_to(&file, address)?;
        if self.sockets.is_udp(&file) {
            self.job(call.tracee).ports.insert(address.port());
        }
        Ok(Step::Answer(0))
    }

    /// Each listener gets the longest queue, so that `connect` need not wait.
    pub(super) fn listen(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        if self.sockets.is_tcp(&file) && self.sockets.known(&file).role == Role::Unconnected {
            if socket::getsockopt(&file.fd, sockopt::AcceptConn)? {
                return unsupported("a listener that listens again after its shutdown");
            }
            let address = self.ensure_bound(&file)?;
            self.check_holders(&file, address)?;
            self.sockets.known(&file).role = Role::Listener;
            self.job(call.tracee).ports.insert(address.port());
        }
        call.run_with(1, i32::MAX as u64).map(Step::Answer)
    }

    pub(super) fn connect(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        let Some(&mut Socket { protocol, role, .. }) = self.sockets.get(&file) else {
            refuse_outside(call, call.args[1], call.args[2])?;
            return call.run().map(Step::Answer);
        };
        if protocol == Protocol::Udp {
            return self.associate(call, &file);
        }
        let peer = destination(read_address(call, [call.args[1], call.args[2]])?)?;
        match role {
            Role::Connection { end, .. } => return self.await_connection(call, file, end),
            Role::Listener => return Err(Errno::EISCONN.into()),
            Role::Unconnected | Role::Associated { .. } => {}
        }
        let (bound, host) = (self.ensure_bound(&file)?, self.host_of(peer));
        let local = self.source(bound, peer);
        // A Unix socket connects only once. This leaves it fit for another try.
        if host == self.host && self.receiver(host, protocol, [local, peer])?.is_none() {
            return Err(Errno::ECONNREFUSED.into());
        }
        let end = self.open_connection(&file.fd, local, (host, peer))?;
        self.attach(&file, end, true);
        self.deliver_within_host(end)?;
        if file.flags()?.contains(OFlag::O_NONBLOCK) {
            return Err(Errno::EINPROGRESS.into());
        }
        self.await_connection(call, file, end)
    }

    fn attach(&mut self, file: &Descriptor, end: EndId, is_in_progress: bool) {
        let own = self.sockets.known(file);
        own.role = Role::Connection { end, is_in_progress };
        own.address = self.network.address(end);
        self.network.set_resets_on_close(end, own.options.resets_on_close());
    }

    /// The rest of a `connect`, or a further one.
    fn await_connection(&mut self, call: &mut Call, file: Descriptor, end: EndId) -> Result<Step> {
        if self.network.is_connecting(end) {
            if file.flags()?.contains(OFlag::O_NONBLOCK) {
                return Err(Errno::EALREADY.into());
            }
            return match self.await_descriptor(call, file, PollFlags::POLLOUT)? {
                Step::Answer(late) if late == failure(Errno::EAGAIN) => Err(Errno::EINPROGRESS.into()),
                step => Ok(step),
            };
        }
        let reported = Role::Connection { end, is_in_progress: false };
        let was_in_progress = std::mem::replace(&mut self.sockets.known(&file).role, reported) != reported;
        self.check_connection(end)?;
        match (self.network.is_open(end), was_in_progress) {
            (true, true) => Ok(Step::Answer(0)),
            (true, false) => Err(Errno::EISCONN.into()),
            (false, true) => Err(Errno::ECONNABORTED.into()),
            (false, false) => unsupported("a second connection on a socket whose first one has failed"),
        }
    }

    /// For a write to anything but a file or a UDP socket.
    pub(super) fn check_recipient(&mut self, call: &Call, file: &Descriptor) -> Result<()> {
        match self.sockets.get(file).map(|own| own.end()) {
            None => call.recipient()?.map_or(Ok(()), |[address, len]| refuse_outside(call, address, len)),
            Some(Some(_)) => Ok(()),
            Some(None) => {
                if call.message_flags() & libc::MSG_NOSIGNAL == 0 {
                    kill(call.process, Signal::SIGPIPE).doing("send a signal")?;
                }
                Err(Errno::EPIPE.into())
            }
        }
    }

    pub(super) fn accept(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        let listener = self.sockets.get(&file).filter(|own| own.protocol == Protocol::Tcp).cloned();
        if listener.as_ref().is_some_and(|own| own.role != Role::Listener) {
            return Err(Errno::EINVAL.into());
        }
        if let Some(step) = self.await_as_orphan(call, &file, PollFlags::POLLIN)? {
            return Ok(step);
        }
        if call.is_orphan && file.has_stopped_receiving() {
            return Err(Errno::EINVAL.into());
        }
        let (fd, blocks) = file.at_once(|| if listener.is_some() { call.run_with(1, 0) } else { call.run() })?;
        if fd == failure(Errno::EAGAIN) && blocks {
            if file.has_stopped_receiving() {
                return Err(Errno::EINVAL.into());
            }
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
            socket::setsockopt(&accepted.fd, sockopt::SndBuf, &BUFFER)?;
            let name = socket::getpeername(accepted.fd.as_raw_fd())?;
            let end = self.sockets.take_expected(&name).ok_or(Errno::ECONNABORTED)?;
            self.sockets.add(&accepted, listener);
            self.attach(&accepted, end, false);
            if call.args[1] != 0 {
                write_address(call, self.network.address(end.peer()))?;
            }
        }
        Ok(Step::Answer(fd))
    }

    pub(super) fn shutdown(&mut self, call: &mut Call) -> Result<Step> {
        let (file, how) = (self.first_descriptor(call)?, call.int(1));
        let Some(own) = self.sockets.get(&file).filter(|_| (libc::SHUT_RD..=libc::SHUT_RDWR).contains(&how)) else {
            return call.run().map(Step::Answer);
        };
        match own.role {
            _ if own.protocol == Protocol::Udp => own.is_shut_down |= how != libc::SHUT_RD,
            Role::Listener if how == libc::SHUT_WR => return Ok(Step::Answer(0)),
            Role::Listener => own.role = Role::Unconnected,
            Role::Connection { end, .. } if self.network.state(end) != TcpState::Close => {
                if how != libc::SHUT_RD {
                    // The end of the stream that follows is no `close`.
                    self.network.set_resets_on_close(end, false);
                }
            }
            _ => return Err(Errno::ENOTCONN.into()),
        }
        let result = call.run()?;
        self.notice_hangups(call).map(|()| Step::Answer(result))
    }

    /// Within a host, a peer learns of a `close` or a `shutdown` at once. Hidden housekeeping must not move the network.
    pub(super) fn notice_hangups(&mut self, call: &Call) -> Result<()> {
        if !self.hides_housekeeping(call.tracee) {
            self.poll_network()?;
            self.deliver_due()?;
        }
        Ok(())
    }

    pub(super) fn socket_name(&mut self, call: &mut Call) -> Result<Step> {
        let Some(&mut Socket { address, role, .. }) = self.sockets.get(&self.first_descriptor(call)?) else {
            return call.run().map(Step::Answer);
        };
        let is_connected = |end| !matches!(self.network.state(end), TcpState::SynSent | TcpState::Close);
        let address = match (call.number, role) {
            (Sysno::getsockname, Role::Associated { peer }) => self.source(address, peer),
            (Sysno::getsockname, _) => address,
            (_, Role::Associated { peer }) => peer,
            (_, Role::Connection { end, .. }) if is_connected(end) => self.network.address(end.peer()),
            _ => return Err(Errno::ENOTCONN.into()),
        };
        write_address(call, address).map(|()| Step::Answer(0))
    }
}
