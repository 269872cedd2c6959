//! What sockets tell of the machine: when a datagram has arrived, and their numbers in the kernel. Also `ioctl`, which asks for the first.

use std::time::Duration;

use nix::libc::{self, SOL_SOCKET};

use super::Descriptor;
use super::clock::Unit;
use crate::tracer::{Call, Result, Step, Tracer};

/// The requests for the time of the last datagram, with their old and their new numbers.
const SIOCGSTAMP: [u32; 2] = [0x8906, 0x8010_8906];
const SIOCGSTAMPNS: [u32; 2] = [0x8907, 0x8010_8907];
/// The requests with which a program asks for SIGIO, besides those of `fcntl`.
const FIOASYNC: u32 = 0x5452;
const FIOSETOWN: u32 = 0x8901;
const SIOCSPGRP: u32 = 0x8902;

impl Tracer {
    /// The date of the last datagram that has reached a socket. The tracer does not see those of Unix sockets.
    fn arrival(&mut self, file: &Descriptor) -> Duration {
        self.sockets.get(file).and_then(|socket| socket.last_arrival).unwrap_or_else(|| self.date())
    }

    pub(super) fn control_device(&mut self, call: &mut Call) -> Result<Step> {
        let (result, request) = (call.run()?, call.args[1] as u32);
        let unit = match request {
            _ if result < 0 => None,
            _ if SIOCGSTAMP.contains(&request) => Some(Unit::Micros),
            _ if SIOCGSTAMPNS.contains(&request) => Some(Unit::Nanos),
            FIOASYNC | FIOSETOWN | SIOCSPGRP => {
                self.job(call.tracee).has_signalling_files = true;
                None
            }
            _ => None,
        };
        if let Some(unit) = unit {
            let file = self.descriptor(call, call.int(0))?;
            call.tracee.write_words(call.args[2], unit.encode(self.arrival(&file)))?;
        }
        Ok(Step::Answer(result))
    }

    /// For a `recvmsg` that has succeeded. Replaces the times among its control messages.
    pub(super) fn disguise_stamps(&mut self, call: &Call, file: &Descriptor) -> Result<()> {
        let [.., mut address, len] = call.tracee.read_words::<6>(call.args[1])?;
        let (header, end) = (size_of::<libc::cmsghdr>() as u64, address.saturating_add(len));
        while address + header <= end {
            let [len, level_and_kind] = call.tracee.read_words(address)?;
            let unit = match (level_and_kind as i32, (level_and_kind >> 32) as i32) {
                _ if len < header + 16 => None,
                (SOL_SOCKET, libc::SO_TIMESTAMP | libc::SO_TIMESTAMP_NEW) => Some(Unit::Micros),
                (SOL_SOCKET, libc::SO_TIMESTAMPNS | libc::SO_TIMESTAMPNS_NEW) => Some(Unit::Nanos),
                // The first of its three times is that of the software.
                (SOL_SOCKET, libc::SO_TIMESTAMPING | libc::SO_TIMESTAMPING_NEW) => Some(Unit::Nanos),
                _ => None,
            };
            if let Some(unit) = unit {
                call.tracee.write_words(address + header, unit.encode(self.arrival(file)))?;
            }
            address += len.max(header).next_multiple_of(8);
        }
        Ok(())
    }

    /// The value of an option in which the kernel would tell something of the machine.
    pub(super) fn fixed_option(&mut self, file: &Descriptor, option: (i32, i32)) -> Option<Vec<u8>> {
        match option {
            _ if !file.is(libc::S_IFSOCK) => None,
            (SOL_SOCKET, libc::SO_COOKIE) => Some(self.inodes.number_of(&file.status).to_ne_bytes().into()),
            (SOL_SOCKET, libc::SO_NETNS_COOKIE) => Some(1_u64.to_ne_bytes().into()),
            (SOL_SOCKET, libc::SO_INCOMING_CPU) => Some(0_i32.to_ne_bytes().into()),
            _ => None,
        }
    }
}
