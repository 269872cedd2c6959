//! UDP, within a host and between hosts.
//!
//! A program receives from a real UDP socket, but never sends on it. The tracer takes each datagram, and decides whether, when
//! and how often it arrives. It then writes a raw packet from the sender's address to the receiver's [real port](super::ports),
//! on the loopback device of the run. If nobody has the port, a refusal travels back in the same way, as ICMP.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{self, AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn, sockopt};
use sim_hardware::draw::{Dice, Draw as _, below, chance};

use super::Descriptor;
use super::ports::{Protocol, Role};
use super::sockets::{destination, read_address};
use crate::error::Context;
use crate::tracer::{Call, HostId, Result, Step, Topic, Tracer};

const IP_HEADER: usize = 20;
const UDP_HEADER: usize = 8;
pub const MAX_DATAGRAM: usize = u16::MAX as usize - IP_HEADER - UDP_HEADER;

#[derive(Default)]
pub struct Datagrams {
    /// By the time of their arrival.
    under_way: BTreeMap<Duration, Vec<Packet>>,
    links: BTreeMap<[HostId; 2], Link>,
}

/// One direction between two hosts.
#[derive(Default)]
struct Link {
    /// It names the random choices of each packet.
    sent: u64,
    /// When the last packet arrives that was sent without a fault. These keep their order.
    last_due: Duration,
}

/// In each pair, the sender comes first.
#[derive(Clone)]
struct Packet {
    route: [HostId; 2],
    addresses: [SocketAddrV4; 2],
    content: Content,
}

#[derive(Clone)]
enum Content {
    Datagram(Vec<u8>),
    PortUnreachable,
}

impl Datagrams {
    pub fn next(&self) -> Option<Duration> {
        self.under_way.keys().next().copied()
    }
}

/// The kernel fills in the checksum.
fn ip_packet(protocol: i32, [from, to]: [SocketAddrV4; 2], payload: &[u8]) -> Vec<u8> {
    let [high, low] = ((IP_HEADER + payload.len()) as u16).to_be_bytes();
    let (version_and_words, time_to_live) = (0x45, 64);
    let header = [version_and_words, 0, high, low, 0, 0, 0, 0, time_to_live, protocol as u8, 0, 0];
    [&header[..], &from.ip().octets(), &to.ip().octets(), payload].concat()
}

/// UDP needs no checksum.
fn udp_packet([from, to]: [SocketAddrV4; 2], bytes: &[u8]) -> Vec<u8> {
    let header = [from.port(), to.port(), (UDP_HEADER + bytes.len()) as u16, 0].map(u16::to_be_bytes);
    ip_packet(libc::IPPROTO_UDP, [from, to], &[header.as_flattened(), bytes].concat())
}

/// The message of ICMP with the type 3 and the code 3. It quotes the headers of the refused datagram.
fn refusal_packet([from, to]: [SocketAddrV4; 2]) -> Vec<u8> {
    let mut message = [vec![3, 3, 0, 0, 0, 0, 0, 0], udp_packet([to, from], &[])].concat();
    let sum: u32 = message.as_chunks().0.iter().map(|pair| u32::from(u16::from_be_bytes(*pair))).sum();
    message[2..4].copy_from_slice(&(!(sum % 0xffff) as u16).to_be_bytes());
    ip_packet(libc::IPPROTO_ICMP, [from, to], &message)
}

fn inject(packet: &[u8], to: SocketAddrV4) -> nix::Result<()> {
    let raw = socket::socket(AddressFamily::Inet, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::Raw)?;
    socket::sendto(raw.as_raw_fd(), packet, &SockaddrIn::from(to), MsgFlags::empty()).map(drop)
}

impl Tracer {
    /// `connect` for UDP. The kernel runs it too, because it reports refusals only to a connected socket.
    pub(super) fn associate(&mut self, call: &mut Call, file: &Descriptor) -> Result<Step> {
        let role = if call.tracee.read(call.args[1], 2)? == [libc::AF_UNSPEC as u8, 0] {
            Role::Unconnected
        } else {
            let peer = destination(read_address(call, [call.args[1], call.args[2]])?)?;
            self.ensure_bound(file)?;
            Role::Associated { peer }
        };
        let result = call.run()?;
        if result == 0 {
            self.sockets.known(file).role = role;
        }
        Ok(Step::Answer(result))
    }

    pub(super) fn send_datagram(&mut self, call: &mut Call, file: &Descriptor, bytes: Vec<u8>) -> Result<Step> {
        self.ensure_bound(file)?;
        let (own, len) = (self.sockets.known(file), bytes.len());
        let (to, bytes) = match (own.unfinished.take(), call.recipient()?, own.role) {
            (Some((to, start)), ..) => (to, [start, bytes].concat()),
            (None, Some(name), _) => (destination(read_address(call, name)?)?, bytes),
            (None, None, Role::Associated { peer }) => (peer, bytes),
            (None, None, _) => return Err(Errno::EDESTADDRREQ.into()),
        };
        if to.port() == 0 {
            return Err(Errno::EINVAL.into());
        }
        if bytes.len() > MAX_DATAGRAM {
            return Err(Errno::EMSGSIZE.into());
        }
        if let error @ 1.. = socket::getsockopt(&file.fd, sockopt::SocketError)? {
            return Err(Errno::from_raw(error).into());
        }
        if own.is_shut_down {
            return Err(Errno::EPIPE.into());
        }
        own.unfinished = Some((to, bytes));
        if call.message_flags() & libc::MSG_MORE == 0 {
            self.finish_datagram(file)?;
        }
        Ok(Step::Answer(len as i64))
    }

    /// Sends the bytes that a socket has collected, unless it is corked.
    pub(super) fn finish_datagram(&mut self, file: &Descriptor) -> Result<()> {
        let own = self.sockets.known(file);
        let Some((to, bytes)) = own.unfinished.take_if(|_| !own.options.is_corked()) else { return Ok(()) };
        // In Linux, each datagram that leaves wakes those who wait for room. Setting the size of the buffer does that too.
        socket::setsockopt(&file.fd, sockopt::SndBuf, &(socket::getsockopt(&file.fd, sockopt::SndBuf)? / 2))?;
        let (bound, route) = (self.ensure_bound(file)?, [self.host, self.host_of(to)]);
        self.send_packet(Packet { route, addresses: [self.source(bound, to), to], content: Content::Datagram(bytes) })
    }

    fn send_packet(&mut self, packet: Packet) -> Result<()> {
        let route @ [from, to] = packet.route;
        if from == to {
            return self.receive_packet(packet);
        }
        let link = self.network.datagrams.links.entry(route).or_default();
        link.sent += 1;
        let key = Dice::of([from as u64, to as u64, link.sent, Protocol::Udp as u64]).draw();
        let mut dice = Dice::of([self.seed, Topic::Network as u64, key, 0]);
        if !self.reaches(route) {
            return Ok(());
        }
        // Where TCP would split its bytes, a datagram is lost or doubled.
        let copies = if chance(&mut dice, self.split_ppm(route)) { 2 * below(&mut dice, 2) } else { 1 };
        let keeps_order = route.iter().all(|host| self.hosts[*host].conditions.extra_latency.is_zero());
        for copy in std::iter::repeat_n(packet, copies as usize) {
            let mut due = self.time + self.latency(route, &mut dice);
            if keeps_order {
                let link = self.network.datagrams.links.entry(route).or_default();
                due = due.max(link.last_due);
                link.last_due = due;
            }
            self.network.datagrams.under_way.entry(due).or_default().push(copy);
        }
        Ok(())
    }

    /// Returns whether any was due.
    pub(in crate::tracer) fn deliver_datagrams(&mut self) -> Result<bool> {
        let mut was_due = false;
        while let Some(first) = self.network.datagrams.under_way.first_entry().filter(|first| *first.key() <= self.time)
        {
            was_due = true;
            for packet in first.remove() {
                if self.reaches(packet.route) {
                    self.receive_packet(packet)?;
                }
            }
        }
        Ok(was_due)
    }

    fn receive_packet(&mut self, packet: Packet) -> Result<()> {
        let Packet { route: [sender, host], addresses: [from, to], content } = packet;
        let real = self.receiver(host, Protocol::Udp, [from, to])?.map(|(inode, socket)| {
            // `connect` has tied the real socket to the first address of the loopback device.
            let ip = if socket.role == Role::Unconnected { *to.ip() } else { Ipv4Addr::LOCALHOST };
            (inode, SocketAddrV4::new(ip, socket.real_port))
        });
        match (content, real) {
            (Content::Datagram(bytes), Some((inode, real))) => {
                let clock = self.hosts[host].clock;
                self.sockets.note_arrival(inode, clock.epoch() + clock.steady(self.time));
                if sender != host {
                    self.counts.bytes += bytes.len() as u64;
                    self.report_delivery([sender, host], bytes.len());
                }
                Ok(inject(&udp_packet([from, real], &bytes), real).doing("deliver a datagram")?)
            }
            (Content::Datagram(_), None) => self.send_packet(Packet {
                route: [host, sender],
                addresses: [to, from],
                content: Content::PortUnreachable,
            }),
            (Content::PortUnreachable, Some((_, real))) => {
                Ok(inject(&refusal_packet([from, real]), real).doing("refuse a datagram")?)
            }
            (Content::PortUnreachable, None) => Ok(()),
        }
    }
}
