//! The binary formats of the special-purpose types.

use std::ffi::CStr;
use std::net::IpAddr;

use bytes::{Buf, BufMut, BytesMut};
use engine::sql::types::special::{Connective, Inet, Lexeme, Node, Position, Special, Term, TimeTz, TsQuery, TsVector};
use engine::sql::types::{SmolStr, Time, Value};

/// The first byte of LTREE.
pub const LTREE_VERSION: u8 = 1;
/// The address families.
const IPV4: u8 = 2;
const IPV6: u8 = 3;
/// The kinds of nodes in a TSQUERY, and its operators.
const TERM: u8 = 1;
const OPERATOR: u8 = 2;
const NOT: u8 = 1;
const AND: u8 = 2;
const OR: u8 = 3;
const PHRASE: u8 = 4;

pub fn read_inet(bytes: &[u8]) -> Option<Inet> {
    match *bytes {
        [IPV4, length, _, 4, a, b, c, d] => Inet::new([a, b, c, d].into(), length),
        [IPV6, length, _, 16, ref rest @ ..] => Inet::new(<[u8; 16]>::try_from(rest).ok()?.into(), length),
        _ => None,
    }
}

pub fn read_cidr(bytes: &[u8]) -> Option<Value> {
    read_inet(bytes).filter(|inet| *inet == inet.network()).map(|inet| Special::Cidr(inet).into())
}

pub fn read_timetz(mut bytes: &[u8]) -> Option<Value> {
    let (time, west) = (Time(bytes.try_get_i64().ok()?).checked().ok()?, bytes.try_get_i32().ok()?);
    (bytes.is_empty() && west.unsigned_abs() < 16 * 3_600).then(|| TimeTz { time, offset: -west }.into())
}

pub fn read_vector(bytes: &[u8]) -> Option<Vec<Lexeme>> {
    read_list(bytes, |bytes| {
        let (word, count) = (read_word(bytes)?, bytes.try_get_u16().ok()?);
        let positions = (0..count).map(|_| bytes.try_get_u16().ok().map(Position).filter(|at| at.number() > 0));
        Some(Lexeme { word, positions: positions.collect::<Option<_>>()? })
    })
}

/// The protocol has the nodes in reverse postfix order.
pub fn read_query(bytes: &[u8]) -> Option<Vec<Node>> {
    let nodes = read_list(bytes, |bytes| {
        Some(match *bytes.split_off(..2)? {
            [TERM, weights @ 0..16] => {
                let is_prefix = bytes.try_get_u8().ok()? != 0;
                Node::Term(Term { word: read_word(bytes)?, weights, is_prefix })
            }
            [OPERATOR, NOT] => Node::Not,
            [OPERATOR, AND] => Node::Binary(Connective::And),
            [OPERATOR, OR] => Node::Binary(Connective::Or),
            [OPERATOR, PHRASE] => Node::Binary(Connective::phrase(bytes.try_get_u16().ok()?).ok()?),
            _ => return None,
        })
    });
    Some(nodes?.into_iter().rev().collect())
}

fn read_list<T>(mut bytes: &[u8], read: fn(&mut &[u8]) -> Option<T>) -> Option<Vec<T>> {
    (0..bytes.try_get_u32().ok()?).map(|_| read(&mut bytes)).collect::<Option<_>>().filter(|_| bytes.is_empty())
}

fn read_word(bytes: &mut &[u8]) -> Option<SmolStr> {
    let word = CStr::from_bytes_until_nul(bytes).ok()?.to_str().ok()?;
    bytes.advance(word.len() + 1);
    Some(word.into())
}

pub fn write(value: &Special, data: &mut BytesMut) {
    match value {
        Special::TsVector(vector) => write_vector(vector, data),
        Special::TsQuery(query) => write_query(query, data),
        Special::Inet(inet) | Special::Cidr(inet) => {
            let (family, address): (_, &[u8]) = match inet.address() {
                IpAddr::V4(address) => (IPV4, &address.octets()),
                IpAddr::V6(address) => (IPV6, &address.octets()),
            };
            data.put_slice(&[
                family,
                inet.mask_length(),
                matches!(value, Special::Cidr(_)).into(),
                address.len() as u8,
            ]);
            data.put_slice(address);
        }
        Special::CiText(text) | Special::Xml(text) | Special::Padded(text) => data.put_slice(text.as_bytes()),
        Special::Ltree(path) => {
            data.put_u8(LTREE_VERSION);
            data.put_slice(path.as_str().as_bytes());
        }
        Special::TimeTz(TimeTz { time, offset }) => {
            data.put_i64(time.0);
            data.put_i32(-offset);
        }
    }
}

fn write_vector(vector: &TsVector, data: &mut BytesMut) {
    data.put_u32(vector.lexemes().len() as u32);
    for Lexeme { word, positions } in vector.lexemes() {
        data.extend(word.bytes().chain([0]));
        data.put_u16(positions.len() as u16);
        data.extend(positions.iter().flat_map(|at| at.0.to_be_bytes()));
    }
}

fn write_query(query: &TsQuery, data: &mut BytesMut) {
    data.put_u32(query.nodes().len() as u32);
    for node in query.nodes().iter().rev() {
        match node {
            Node::Term(Term { word, weights, is_prefix }) => {
                data.put_slice(&[TERM, *weights, (*is_prefix).into()]);
                data.extend(word.bytes().chain([0]));
            }
            Node::Not => data.put_slice(&[OPERATOR, NOT]),
            Node::Binary(Connective::And) => data.put_slice(&[OPERATOR, AND]),
            Node::Binary(Connective::Or) => data.put_slice(&[OPERATOR, OR]),
            Node::Binary(Connective::Phrase(distance)) => {
                data.put_slice(&[OPERATOR, PHRASE]);
                data.put_u16(*distance);
            }
        }
    }
}
