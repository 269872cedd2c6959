//! The UUIDs of `uuid-ossp` that are made from the time or from a name. Random ones are in `session`.

use md5::{Digest, Md5};
use sha1::Sha1;

use crate::catalog::Caller;
use crate::error::Error;
use crate::functions::{Scalar, functions};
use crate::types::Value;

/// The microseconds from 1582-10-15, where the time of a UUID begins, to 2000-01-01.
const GREGORIAN_MICROS: i128 = 13_165_977_600_000_000;
/// Marks a node that is not the address of a network card.
const MULTICAST: u64 = 1 << 40;

pub static FUNCTIONS: &[Scalar] = functions! {
    "uuid_generate_v1"[caller]() -> Uuid, volatile = from_time(caller)?;
    "uuid_generate_v1mc"[caller]() -> Uuid, volatile = from_time(caller)?;
    "uuid_generate_v3"(space: Uuid, name: Text) -> Uuid = uuid(3, &Md5::digest([&space, name.as_bytes()].concat()));
    "uuid_generate_v5"(space: Uuid, name: Text) -> Uuid = uuid(5, &Sha1::digest([&space, name.as_bytes()].concat()));
    "uuid_nil"() -> Uuid = Value::Uuid([0; 16]);
    "uuid_ns_dns"() -> Uuid = Value::Uuid(0x6ba7_b810_9dad_11d1_80b4_00c0_4fd4_30c8_u128.to_be_bytes());
    "uuid_ns_url"() -> Uuid = Value::Uuid(0x6ba7_b811_9dad_11d1_80b4_00c0_4fd4_30c8_u128.to_be_bytes());
};

/// The time stands still during a statement, so the clock sequence and the node are random.
fn from_time(caller: Caller<'_>) -> Result<Value, Error> {
    let inputs = caller.inputs()?;
    let ticks = (((i128::from(inputs.statement_time()?.micros) + GREGORIAN_MICROS) * 10) as u64).to_be_bytes();
    let random = (inputs.random() as u64 | MULTICAST).to_be_bytes();
    Ok(uuid(1, &[&ticks[4..], &ticks[2..4], &ticks[..2], &random].concat()))
}

/// Takes the first 16 bytes, and sets the version and the variant.
fn uuid(version: u8, bytes: &[u8]) -> Value {
    Value::Uuid(std::array::from_fn(|at| match at {
        6 => bytes[at] & 0x0f | version << 4,
        8 => bytes[at] & 0x3f | 0x80,
        _ => bytes[at],
    }))
}
