//! The messages of PostgreSQL's protocol, and their bytes.
//!
//! A message is a letter, a length of 32 bits that counts itself, and the fields. Numbers are big-endian, and a text ends with a
//! zero byte. So the query `END` is `Q 0 0 0 8 E N D 0`. A [`Greeting`] has no letter.
//!
//! A client encodes [`Greeting`] and [`Frontend`], and decodes [`Backend`]. The tests of the server check these bytes against
//! the crates `pgwire` and `tokio-postgres`. Neither is used here, because the simulator would take longer to build.

mod backend;
mod frontend;
mod values;

pub use backend::{Backend, ColumnDescription, Fields, Row, Status};
use bytes::{Buf, BufMut, Bytes, BytesMut, TryGetError};
pub(crate) use frontend::MAX_LONG_MESSAGE;
pub use frontend::{Bind, Frontend, Greeting, Sasl, Target};
pub use values::{decode_value, encode_value};

/// What a client needs to cancel the work of its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CancelKey {
    pub process: i32,
    pub secret: i32,
}

/// Why bytes are no message.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Malformed {
    #[error("a message has the unknown or unexpected type {:?}", char::from(*.0))]
    Type(u8),
    #[error("a message has the length {length}, and not 4 to {most}")]
    Length { length: usize, most: usize },
    #[error("a message has {length} bytes, but max_message_size is {most}")]
    TooLarge { length: usize, most: usize },
    #[error("a message ends in the middle of a field")]
    Truncated,
    #[error("a message has the invalid value {0} in a field")]
    Value(i32),
    #[error("version {0} of the protocol is not supported: use version 3")]
    Version(u16),
}

impl From<TryGetError> for Malformed {
    fn from(_: TryGetError) -> Self {
        Self::Truncated
    }
}

/// Takes the fields of a message out of `input`, if all of them have arrived. Its length begins at `start`.
fn take_body(input: &mut BytesMut, start: usize, most: usize) -> Result<Option<Body>, Malformed> {
    let Some(length) = input.get(start..).and_then(<[u8]>::first_chunk) else { return Ok(None) };
    let length = u32::from_be_bytes(*length) as usize;
    if !(4..=most).contains(&length) {
        return Err(Malformed::Length { length, most });
    }
    if input.len() < start + length {
        return Ok(None);
    }
    input.advance(start + 4);
    Ok(Some(Body(input.split_to(length - 4).freeze())))
}

/// The fields of a message that were not read yet.
struct Body(Bytes);

impl Body {
    fn bytes(&mut self, length: usize) -> Result<Bytes, Malformed> {
        if length > self.0.len() { Err(Malformed::Truncated) } else { Ok(self.0.split_to(length)) }
    }

    /// A text in an encoding that only the session knows.
    fn raw_text(&mut self) -> Result<Bytes, Malformed> {
        let text = self.bytes(self.0.iter().position(|&byte| byte == 0).ok_or(Malformed::Truncated)?)?;
        self.0.advance(1);
        Ok(text)
    }

    fn text(&mut self) -> Result<String, Malformed> {
        Ok(String::from_utf8_lossy(&self.raw_text()?).into_owned())
    }

    /// Texts up to an empty one.
    fn texts(&mut self) -> Result<Vec<String>, Malformed> {
        std::iter::from_fn(|| self.text().map(|text| (!text.is_empty()).then_some(text)).transpose()).collect()
    }

    fn short(&mut self) -> Result<i16, Malformed> {
        Ok(self.0.try_get_i16()?)
    }

    fn oid(&mut self) -> Result<u32, Malformed> {
        Ok(self.0.try_get_u32()?)
    }

    fn key(&mut self) -> Result<CancelKey, Malformed> {
        Ok(CancelKey { process: self.0.try_get_i32()?, secret: self.0.try_get_i32()? })
    }

    /// A length and the bytes. NULL has a negative length.
    fn value(&mut self) -> Result<Option<Bytes>, Malformed> {
        usize::try_from(self.0.try_get_i32()?).ok().map(|length| self.bytes(length)).transpose()
    }

    /// A count of 16 bits, and the items.
    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T, Malformed>) -> Result<Vec<T>, Malformed> {
        (0..self.0.try_get_u16()?).map(|_| item(self)).collect()
    }
}

/// Writes the length of a message, and then its fields. Returns the length.
fn put_body(output: &mut BytesMut, fields: impl FnOnce(&mut BytesMut)) -> usize {
    let start = output.len();
    output.put_u32(0);
    fields(output);
    let length = output.len() - start;
    output[start..start + 4].copy_from_slice(&(length as u32).to_be_bytes());
    length
}

fn put_text(output: &mut BytesMut, text: impl AsRef<[u8]>) {
    output.put_slice(text.as_ref());
    output.put_u8(0);
}

fn put_key(output: &mut BytesMut, key: CancelKey) {
    output.put_i32(key.process);
    output.put_i32(key.secret);
}

fn put_list<T>(output: &mut BytesMut, items: &[T], mut put: impl FnMut(&mut BytesMut, &T)) {
    output.put_u16(items.len() as u16);
    for item in items {
        put(output, item);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_decoded_only_when_it_is_whole() {
        let bind = Frontend::Bind(Bind {
            portal: "p".into(),
            statement: "s".into(),
            param_formats: vec![1],
            params: vec![None, Some("7".into())],
            result_formats: Vec::new(),
        });
        let mut bytes = BytesMut::new();
        bind.encode(&mut bytes);
        assert_eq!(bytes[..], *b"B\0\0\0\x19p\0s\0\0\x01\0\x01\0\x02\xff\xff\xff\xff\0\0\0\x017\0\0");
        for length in 0..bytes.len() {
            assert_eq!(Frontend::decode(&mut BytesMut::from(&bytes[..length]), 100), Ok(None));
        }
        // The length says that the message is whole, but fields are missing.
        for length in 5..bytes.len() {
            let mut short = BytesMut::from(&bytes[..length]);
            short[4] = length as u8 - 1;
            assert_eq!(Frontend::decode(&mut short, 100), Err(Malformed::Truncated));
        }
        assert_eq!(Frontend::decode(&mut bytes, 100), Ok(Some(bind)));
        assert!(bytes.is_empty());
    }
}
