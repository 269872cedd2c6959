//! The functions and operators of INET. A CIDR converts to it.

use super::{Scalar, functions};
use crate::error::{Error, SqlState};
use crate::types::special::{Inet, Special};

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "<<"(a: Inet, b: Inet) -> Boolean = b.contains(*a) && !a.contains(*b);
    "<<="(a: Inet, b: Inet) -> Boolean = b.contains(*a);
    ">>"(a: Inet, b: Inet) -> Boolean = a.contains(*b) && !b.contains(*a);
    ">>="(a: Inet, b: Inet) -> Boolean = a.contains(*b);
    "&&"(a: Inet, b: Inet) -> Boolean = a.contains(*b) || b.contains(*a);
    "+"(inet: Inet, n: Integer) -> Inet = add(*inet, n.into())?;
    "-"(inet: Inet, n: Integer) -> Inet = add(*inet, -i128::from(n))?;
    "host"(inet: Inet) -> Text = inet.address().to_string();
    "family"(inet: Inet) -> Int4 = if inet.address().is_ipv4() { 4 } else { 6_i64 };
    "masklen"(inet: Inet) -> Int4 = i64::from(inet.mask_length());
    "network"(inet: Inet) -> Cidr = Special::Cidr(inet.network());
    "broadcast"(inet: Inet) -> Inet = inet.with_bits(inet.bits() | inet.host_mask());
    "netmask"(inet: Inet) -> Inet = with_mask(inet.with_bits(!inet.host_mask()), -1)?;
    "hostmask"(inet: Inet) -> Inet = with_mask(inet.with_bits(inet.host_mask()), -1)?;
    "set_masklen"(inet: Inet, length: Integer) -> Inet = with_mask(*inet, length)?;
    "set_masklen"(cidr: Cidr, length: Integer) -> Cidr = Special::Cidr(with_mask(*cidr, length)?.network());
};

/// The length -1 stands for the whole address.
fn with_mask(inet: Inet, length: i64) -> Result<Inet, Error> {
    let bits = if length == -1 { Some(inet.width()) } else { length.try_into().ok() };
    bits.and_then(|bits| Inet::new(inet.address(), bits)).ok_or_else(|| {
        let message = format!("the mask length must be from 0 to {}, not {length}", inet.width());
        Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
    })
}

fn add(inet: Inet, n: i128) -> Result<Inet, Error> {
    match inet.bits().checked_add_signed(n) {
        Some(bits) if inet.with_bits(bits).bits() == bits => Ok(inet.with_bits(bits)),
        _ => Err(Error::new(SqlState::NUMERIC_OUT_OF_RANGE, format!("{inet} {n:+} is out of the range of INET"))),
    }
}
