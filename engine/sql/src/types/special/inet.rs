//! INET and CIDR: an IPv4 or IPv6 address, and the length of its network mask.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inet {
    address: IpAddr,
    length: u8,
}

impl Inet {
    /// Returns `None` if the mask is longer than the address.
    pub fn new(address: IpAddr, length: u8) -> Option<Self> {
        Some(Self { address, length }).filter(|inet| length <= inet.width())
    }

    /// An IPv4 address may leave out the bytes beyond its mask.
    pub(crate) fn parse(text: &str, is_network: bool) -> Option<Self> {
        let byte = |digits: &str| digits.parse::<u8>().ok().filter(|_| !digits.starts_with('+'));
        let (address, length) = match text.split_once('/') {
            Some((address, length)) => (address, Some(byte(length)?)),
            None => (text, None),
        };
        if address.contains(':') {
            return Self::new(address.parse().ok()?, length.unwrap_or(128));
        }
        let (mut bytes, mut count) = ([0; 4], 0_u8);
        for digits in address.split('.') {
            *bytes.get_mut(usize::from(count))? = byte(digits)?;
            count += 1;
        }
        let length = length.unwrap_or(if is_network { classful_length(bytes[0], count) } else { 32 });
        Self::new(bytes.into(), length).filter(|_| is_network || length / 8 <= count)
    }

    pub fn address(self) -> IpAddr {
        self.address
    }

    pub fn mask_length(self) -> u8 {
        self.length
    }

    /// The number of bits in the address.
    pub(crate) fn width(self) -> u8 {
        if self.address.is_ipv4() { 32 } else { 128 }
    }

    pub(crate) fn bits(self) -> u128 {
        match self.address {
            IpAddr::V4(address) => address.to_bits().into(),
            IpAddr::V6(address) => address.to_bits(),
        }
    }

    /// Another address with the same family and mask. IPv4 takes the lowest 32 bits.
    pub(crate) fn with_bits(self, bits: u128) -> Self {
        let address =
            if self.address.is_ipv4() { (bits as u32).to_be_bytes().into() } else { bits.to_be_bytes().into() };
        Self { address, ..self }
    }

    /// The bits beyond the mask.
    pub(crate) fn host_mask(self) -> u128 {
        !u128::MAX.unbounded_shl((self.width() - self.length).into())
    }

    /// Clears the bits beyond the mask.
    #[must_use]
    pub fn network(self) -> Self {
        self.with_bits(self.bits() & !self.host_mask())
    }

    /// Whether the other network is this one or a part of it.
    pub(crate) fn contains(self, other: Self) -> bool {
        self.width() == other.width() && self.length <= other.length && self.bits() ^ other.bits() <= self.host_mask()
    }

    /// A network comes before its subnets.
    pub(super) fn order(self) -> [(u8, u128); 2] {
        [(self.width(), self.network().bits()), (self.length, self.bits())]
    }

    pub(super) fn key_into(self, key: &mut Vec<u8>) {
        for (length, bits) in self.order() {
            key.push(length);
            key.extend(&bits.to_be_bytes()[usize::from(16 - self.width() / 8)..]);
        }
    }
}

/// The mask of a network that names none: that of its class, or more if more bytes are written.
fn classful_length(first: u8, count: u8) -> u8 {
    match first {
        224 if count == 1 => 4,
        0..128 | 224..240 => 8 * count,
        128..192 => 8 * count.max(2),
        192..224 => 8 * count.max(3),
        240.. => 32,
    }
}

/// Only `{:#}` shows the mask of a single host.
impl fmt::Display for Inet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.address)?;
        if f.alternate() || self.length < self.width() { write!(f, "/{}", self.length) } else { Ok(()) }
    }
}
