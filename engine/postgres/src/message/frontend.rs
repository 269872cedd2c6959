//! The messages of a client.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::{Body, CancelKey, Malformed, put_body, put_key, put_list, put_text, take_body};

/// The longest message with a statement or with data. Both limits are those of PostgreSQL.
pub(crate) const MAX_LONG_MESSAGE: usize = (1 << 30) - 2;
const MAX_SHORT_MESSAGE: usize = 10_000;

/// The major version of the protocol.
const MAJOR: u16 = 3;

/// A greeting with this in place of the major version is a request. The minor version says which.
const REQUEST: u16 = 1234;
const CANCEL: u16 = 5678;
const TLS: u16 = 5679;
const GSSAPI: u16 = 5680;

/// A message before the session begins.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Greeting {
    /// Asks for an encryption.
    Tls,
    Gssapi,
    Cancel(CancelKey),
    /// Asks for a session, in the version `3.minor` of the protocol.
    Startup {
        minor: u16,
        settings: BTreeMap<String, String>,
    },
}

/// A message of a login. Both have the same letter, so only their order tells them apart.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Sasl {
    First { mechanism: String, data: Bytes },
    Next(Bytes),
}

/// A message within a session. The empty name is that of the unnamed statement or portal.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Frontend {
    /// Statements in the client's encoding.
    Query(Bytes),
    Parse {
        name: String,
        /// In the client's encoding.
        sql: Bytes,
        /// The types of the first parameters, with 0 where the statement decides.
        oids: Vec<u32>,
    },
    Bind(Bind),
    Describe(Target),
    Execute {
        portal: String,
        /// 0 asks for all rows.
        max_rows: i32,
    },
    Close(Target),
    Flush,
    Sync,
    CopyData(Bytes),
    CopyDone,
    /// With the reason.
    CopyFail(String),
    Terminate,
}

/// Makes a portal of a prepared statement. A format is 0 for text, and 1 for binary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bind {
    pub portal: String,
    pub statement: String,
    pub param_formats: Vec<i16>,
    /// `None` is NULL.
    pub params: Vec<Option<Bytes>>,
    pub result_formats: Vec<i16>,
}

/// A prepared statement or a portal, by its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    Statement(String),
    Portal(String),
}

impl Greeting {
    /// Takes the first message out of `input`, if it is whole.
    pub fn decode(input: &mut BytesMut) -> Result<Option<Self>, Malformed> {
        let Some(mut body) = take_body(input, 0, MAX_SHORT_MESSAGE)? else { return Ok(None) };
        Ok(Some(match (body.0.try_get_u16()?, body.0.try_get_u16()?) {
            (REQUEST, TLS) => Self::Tls,
            (REQUEST, GSSAPI) => Self::Gssapi,
            (REQUEST, CANCEL) => Self::Cancel(body.key()?),
            (MAJOR, minor) => {
                let mut settings = BTreeMap::new();
                while let Some(name) = Some(body.text()?).filter(|name| !name.is_empty()) {
                    settings.insert(name, body.text()?);
                }
                Self::Startup { minor, settings }
            }
            (major, _) => return Err(Malformed::Version(major)),
        }))
    }

    pub fn encode(&self, output: &mut BytesMut) {
        let version = |output: &mut BytesMut, major, minor| {
            output.put_u16(major);
            output.put_u16(minor);
        };
        put_body(output, |output| match self {
            Self::Tls => version(output, REQUEST, TLS),
            Self::Gssapi => version(output, REQUEST, GSSAPI),
            Self::Cancel(key) => {
                version(output, REQUEST, CANCEL);
                put_key(output, *key);
            }
            Self::Startup { minor, settings } => {
                version(output, MAJOR, *minor);
                for (name, value) in settings {
                    put_text(output, name);
                    put_text(output, value);
                }
                put_text(output, "");
            }
        });
    }
}

impl Sasl {
    /// Takes the mechanism and the data of [`Sasl::First`] out of `input`, if the message is whole.
    pub(crate) fn decode_first(input: &mut BytesMut) -> Result<Option<(String, Bytes)>, Malformed> {
        let Some(mut body) = Self::decode_next(input)?.map(Body) else { return Ok(None) };
        Ok(Some((body.text()?, body.value()?.unwrap_or_default())))
    }

    pub(crate) fn decode_next(input: &mut BytesMut) -> Result<Option<Bytes>, Malformed> {
        match input.first() {
            None | Some(b'p') => Ok(take_body(input, 1, MAX_SHORT_MESSAGE)?.map(|body| body.0)),
            Some(&letter) => Err(Malformed::Type(letter)),
        }
    }

    pub fn encode(&self, output: &mut BytesMut) {
        output.put_u8(b'p');
        put_body(output, |output| match self {
            Self::First { mechanism, data } => {
                put_text(output, mechanism);
                output.put_u32(data.len() as u32);
                output.put_slice(data);
            }
            Self::Next(data) => output.put_slice(data),
        });
    }
}

impl Frontend {
    /// Takes the first message out of `input`, if it is whole. One above `max_size` fails as soon as its length has arrived.
    pub fn decode(input: &mut BytesMut, max_size: usize) -> Result<Option<Self>, Malformed> {
        let Some(&letter) = input.first() else { return Ok(None) };
        let most = match letter {
            b'Q' | b'P' | b'B' | b'd' => MAX_LONG_MESSAGE,
            b'D' | b'E' | b'C' | b'H' | b'S' | b'c' | b'f' | b'X' => MAX_SHORT_MESSAGE,
            _ => return Err(Malformed::Type(letter)),
        };
        let length = input[1..].first_chunk().map_or(0, |length| u32::from_be_bytes(*length) as usize);
        if length > max_size && length <= most {
            return Err(Malformed::TooLarge { length, most: max_size });
        }
        let Some(mut body) = take_body(input, 1, most)? else { return Ok(None) };
        Ok(Some(match letter {
            b'Q' => Self::Query(body.raw_text()?),
            b'P' => Self::Parse { name: body.text()?, sql: body.raw_text()?, oids: body.list(Body::oid)? },
            b'B' => Self::Bind(Bind {
                portal: body.text()?,
                statement: body.text()?,
                param_formats: body.list(Body::short)?,
                params: body.list(Body::value)?,
                result_formats: body.list(Body::short)?,
            }),
            b'D' => Self::Describe(Target::decode(&mut body)?),
            b'E' => Self::Execute { portal: body.text()?, max_rows: body.0.try_get_i32()? },
            b'C' => Self::Close(Target::decode(&mut body)?),
            b'H' => Self::Flush,
            b'S' => Self::Sync,
            b'd' => Self::CopyData(body.0),
            b'c' => Self::CopyDone,
            b'f' => Self::CopyFail(body.text()?),
            b'X' => Self::Terminate,
            _ => unreachable!("the letter has a limit"),
        }))
    }

    pub fn encode(&self, output: &mut BytesMut) {
        output.put_u8(self.letter());
        put_body(output, |output| match self {
            Self::Query(sql) => put_text(output, sql),
            Self::Parse { name, sql, oids } => {
                put_text(output, name);
                put_text(output, sql);
                put_list(output, oids, |output, oid| output.put_u32(*oid));
            }
            Self::Bind(Bind { portal, statement, param_formats, params, result_formats }) => {
                put_text(output, portal);
                put_text(output, statement);
                put_list(output, param_formats, |output, format| output.put_i16(*format));
                put_list(output, params, |output, param| {
                    output.put_i32(param.as_ref().map_or(-1, |bytes| bytes.len() as i32));
                    output.put_slice(param.as_deref().unwrap_or_default());
                });
                put_list(output, result_formats, |output, format| output.put_i16(*format));
            }
            Self::Describe(target) | Self::Close(target) => target.encode(output),
            Self::Execute { portal, max_rows } => {
                put_text(output, portal);
                output.put_i32(*max_rows);
            }
            Self::CopyData(data) => output.put_slice(data),
            Self::CopyFail(reason) => put_text(output, reason),
            Self::Flush | Self::Sync | Self::CopyDone | Self::Terminate => {}
        });
    }

    fn letter(&self) -> u8 {
        match self {
            Self::Query(_) => b'Q',
            Self::Parse { .. } => b'P',
            Self::Bind(_) => b'B',
            Self::Describe(_) => b'D',
            Self::Execute { .. } => b'E',
            Self::Close(_) => b'C',
            Self::Flush => b'H',
            Self::Sync => b'S',
            Self::CopyData(_) => b'd',
            Self::CopyDone => b'c',
            Self::CopyFail(_) => b'f',
            Self::Terminate => b'X',
        }
    }
}

impl Target {
    fn decode(body: &mut Body) -> Result<Self, Malformed> {
        match body.0.try_get_u8()? {
            b'S' => Ok(Self::Statement(body.text()?)),
            b'P' => Ok(Self::Portal(body.text()?)),
            other => Err(Malformed::Value(other.into())),
        }
    }

    fn encode(&self, output: &mut BytesMut) {
        let (letter, name) = match self {
            Self::Statement(name) => (b'S', name),
            Self::Portal(name) => (b'P', name),
        };
        output.put_u8(letter);
        put_text(output, name);
    }
}
