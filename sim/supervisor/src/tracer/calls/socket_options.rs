//! The options of sockets. The tracer keeps those that a Unix socket lacks, or that the tracer acts on. The kernel keeps the rest.

use std::collections::BTreeMap;

use nix::errno::Errno;
use nix::libc::{self, IPPROTO_IP, IPPROTO_TCP, IPPROTO_UDP, SOL_SOCKET};
use nix::sys::socket::{getsockopt, sockopt};
use syscalls::Sysno;

use super::ports::{Protocol, Role};
use crate::tracer::network::{BUFFER, TcpState};
use crate::tracer::{Call, Result, Step, Tracer, unsupported};

/// The most bytes in a segment on Linux's loopback device.
const SEGMENT: i32 = 65483;
const CORK: (i32, i32) = (IPPROTO_UDP, libc::UDP_CORK);

/// The values that a program has set, by level and name.
#[derive(Clone, Default)]
pub struct Options(BTreeMap<(i32, i32), Vec<u8>>);

impl Options {
    pub fn is_on(&self, name: i32) -> bool {
        self.0.get(&(SOL_SOCKET, name)).is_some_and(|value| !value.starts_with(&[0; 4]))
    }

    pub fn is_corked(&self) -> bool {
        self.0.get(&CORK).is_some_and(|value| *value != int(0))
    }

    /// Whether `SO_LINGER` is on with a time of zero.
    pub fn resets_on_close(&self) -> bool {
        self.is_on(libc::SO_LINGER) && self.0[&(SOL_SOCKET, libc::SO_LINGER)].ends_with(&[0; 4])
    }
}

fn int(value: i32) -> Vec<u8> {
    value.to_ne_bytes().into()
}

/// A `struct tcp_info` of Linux 5.12, without any statistics.
fn tcp_info(state: TcpState) -> Vec<u8> {
    use std::mem::offset_of;
    let mut info = vec![0; 232];
    info[0] = state as u8;
    for (offset, value) in [
        (offset_of!(libc::tcp_info, tcpi_rto), 200_000),
        (offset_of!(libc::tcp_info, tcpi_snd_mss), SEGMENT),
        (offset_of!(libc::tcp_info, tcpi_rcv_mss), SEGMENT),
        (offset_of!(libc::tcp_info, tcpi_snd_cwnd), 10),
    ] {
        info[offset..offset + 4].copy_from_slice(&value.to_ne_bytes());
    }
    info
}

/// Linux's default of an option that the tracer keeps. `None` if the kernel keeps it.
fn default_value(protocol: Protocol, option: (i32, i32)) -> Option<Vec<u8>> {
    Some(match option {
        (SOL_SOCKET, libc::SO_REUSEADDR | libc::SO_REUSEPORT) => int(0),
        CORK if protocol == Protocol::Udp => int(0),
        _ if protocol == Protocol::Udp => return None,
        // A really larger buffer would make the socket writable during the handshake.
        (SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => int(2 * BUFFER as i32),
        (SOL_SOCKET, libc::SO_LINGER) => vec![0; size_of::<libc::linger>()],
        (IPPROTO_IP, libc::IP_OPTIONS) => Vec::new(),
        (IPPROTO_IP, libc::IP_TTL) => int(64),
        (IPPROTO_TCP, libc::TCP_MAXSEG) => int(SEGMENT),
        (IPPROTO_TCP, libc::TCP_KEEPIDLE) => int(7200),
        (IPPROTO_TCP, libc::TCP_KEEPINTVL) => int(75),
        (IPPROTO_TCP, libc::TCP_KEEPCNT) => int(9),
        (IPPROTO_TCP, libc::TCP_CONGESTION) => [&b"cubic"[..], &[0; 11]].concat(),
        (SOL_SOCKET, libc::SO_KEEPALIVE) | (IPPROTO_IP | IPPROTO_TCP, _) => int(0),
        _ => return None,
    })
}

/// Answers `getsockopt`.
fn tell(call: &Call, value: &[u8]) -> Result<Step> {
    let len = value.len().min(call.tracee.read_u32(call.args[4])? as usize);
    call.tracee.write(call.args[3], &value[..len])?;
    call.tracee.write(call.args[4], &int(len as i32))?;
    Ok(Step::Answer(0))
}

/// The value that `setsockopt` stores. `size` is that of the option's default.
fn new_value(call: &Call, option: (i32, i32), size: usize) -> Result<Vec<u8>> {
    let len = usize::try_from(call.int(4)).map_err(|_| Errno::EINVAL)?;
    Ok(match option {
        (IPPROTO_IP, _) | (IPPROTO_TCP, libc::TCP_CONGESTION) => call.tracee.read(call.args[3], len.min(256))?,
        _ if len < size => return Err(Errno::EINVAL.into()),
        (SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => {
            int(2 * call.tracee.read_u32(call.args[3])?.clamp(2304, 4 << 20) as i32)
        }
        _ => call.tracee.read(call.args[3], size)?,
    })
}

impl Tracer {
    pub(super) fn socket_option(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        let (option, is_query) = ((call.int(1), call.int(2)), call.number == Sysno::getsockopt);
        if is_query && let Some(value) = self.fixed_option(&file, option) {
            return tell(call, &value);
        }
        if !is_query && option == (SOL_SOCKET, libc::SO_RCVLOWAT) && call.tracee.read_u32(call.args[3])? > 1 {
            return unsupported("SO_RCVLOWAT above 1");
        }
        let Some(own) = self.sockets.get(&file) else { return call.run().map(Step::Answer) };
        match (own.protocol, option) {
            (Protocol::Tcp, (SOL_SOCKET, libc::SO_ERROR)) if is_query && let Some(end) = own.end() => {
                // This clears the error of the Unix socket.
                getsockopt(&file.fd, sockopt::SocketError)?;
                tell(call, &int(self.network.take_error(end).map_or(0, |error| error as i32)))
            }
            (Protocol::Tcp, (SOL_SOCKET, libc::SO_DOMAIN)) if is_query => tell(call, &int(libc::AF_INET)),
            (Protocol::Tcp, (SOL_SOCKET, libc::SO_PROTOCOL)) if is_query => tell(call, &int(IPPROTO_TCP)),
            (Protocol::Tcp, (IPPROTO_TCP, libc::TCP_INFO)) if is_query => {
                let idle = if own.role == Role::Listener { TcpState::Listen } else { TcpState::Close };
                tell(call, &tcp_info(own.end().map_or(idle, |end| self.network.state(end))))
            }
            // As on an older kernel. Libraries for QUIC then send each datagram alone.
            (Protocol::Udp, (IPPROTO_UDP, libc::UDP_SEGMENT)) => Err(Errno::ENOPROTOOPT.into()),
            (Protocol::Udp, CORK) if !is_query => {
                own.options.0.insert(option, new_value(call, option, size_of::<i32>())?);
                self.finish_datagram(&file).map(|()| Step::Answer(0))
            }
            _ => {
                let Some(default) = default_value(own.protocol, option) else { return call.run().map(Step::Answer) };
                if is_query {
                    return tell(call, own.options.0.get(&option).unwrap_or(&default));
                }
                own.options.0.insert(option, new_value(call, option, default.len())?);
                if let Some(end) = own.end() {
                    self.network.set_resets_on_close(end, own.options.resets_on_close());
                }
                Ok(Step::Answer(0))
            }
        }
    }
}
