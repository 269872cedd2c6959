//! The messages of a server.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use engine::sql::SqlState;

use super::{Body, CancelKey, Malformed, put_body, put_key, put_list, put_text, take_body};
use crate::encoding::Encoding;
use crate::report::Report;

/// Clients read the length as a signed number.
const MAX_MESSAGE: usize = i32::MAX as usize;

/// Version 3.0, with the major version in the upper 16 bits.
const VERSION: u32 = 3 << 16;

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Backend {
    /// The client asked for a later version than 3.0, or for these extensions, and gets neither.
    NegotiateVersion(Vec<String>),
    AuthenticationOk,
    /// The client must log in with one of these mechanisms of SASL.
    AuthenticationSasl(Vec<String>),
    AuthenticationContinue(Bytes),
    AuthenticationFinal(Bytes),
    ParameterStatus {
        name: String,
        value: String,
    },
    KeyData(CancelKey),
    ReadyForQuery(Status),
    ParseComplete,
    BindComplete,
    CloseComplete,
    /// The types of the parameters.
    ParameterDescription(Vec<u32>),
    RowDescription(Vec<ColumnDescription>),
    /// The statement returns no rows.
    NoData,
    DataRow(Row),
    /// The portal has more rows.
    PortalSuspended,
    /// With a tag such as `UPDATE 1`.
    CommandComplete(String),
    EmptyQuery,
    Error(Fields),
    Notice(Fields),
    /// What the session with this number of a process has said with NOTIFY.
    Notification {
        process: i32,
        channel: String,
        payload: String,
    },
    CopyIn {
        is_binary: bool,
        columns: usize,
    },
    CopyOut {
        is_binary: bool,
        columns: usize,
    },
    CopyData(Bytes),
    CopyDone,
}

/// The state of a client's transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Status {
    /// No transaction is open.
    Idle = b'I',
    Open = b'T',
    /// A statement has failed, so the transaction can only be rolled back.
    Failed = b'E',
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ColumnDescription {
    pub name: String,
    pub oid: u32,
    /// The bytes of a value of the type, or -1 if they vary.
    pub length: i16,
    pub is_binary: bool,
}

/// The values of a row, each with its length.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub(crate) width: u16,
    pub(crate) data: BytesMut,
}

impl Row {
    /// `None` is NULL.
    pub fn into_values(self) -> Result<Vec<Option<Bytes>>, Malformed> {
        let mut body = Body(self.data.freeze());
        (0..self.width).map(|_| body.value()).collect()
    }
}

/// The fields of an error or a notice, each with the letter that names it: `C` is the SQLSTATE, and `M` the message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fields(pub(crate) Vec<(u8, String)>);

impl Fields {
    pub fn get(&self, letter: u8) -> Option<&str> {
        self.0.iter().find(|(name, _)| *name == letter).map(|(_, text)| text.as_str())
    }

    /// Whether the error ends the connection.
    pub fn is_fatal(&self) -> bool {
        // Unlike `S`, the field `V` is never translated.
        matches!(self.get(b'V').or(self.get(b'S')), Some("FATAL" | "PANIC"))
    }

    fn decode(body: &mut Body) -> Result<Self, Malformed> {
        let mut fields = Vec::new();
        while let letter @ 1.. = body.0.try_get_u8()? {
            fields.push((letter, body.text()?));
        }
        Ok(Self(fields))
    }
}

impl Backend {
    /// Takes the first message out of `input`, if it is whole. Its texts must be UTF-8.
    pub fn decode(input: &mut BytesMut) -> Result<Option<Self>, Malformed> {
        let Some(&letter) = input.first() else { return Ok(None) };
        let Some(mut body) = take_body(input, 1, MAX_MESSAGE)? else { return Ok(None) };
        Ok(Some(match letter {
            b'v' => {
                let (_version, count) = (body.0.try_get_u32()?, body.0.try_get_u32()?);
                Self::NegotiateVersion((0..count).map(|_| body.text()).collect::<Result<_, _>>()?)
            }
            b'R' => match body.0.try_get_i32()? {
                0 => Self::AuthenticationOk,
                10 => Self::AuthenticationSasl(body.texts()?),
                11 => Self::AuthenticationContinue(body.0),
                12 => Self::AuthenticationFinal(body.0),
                method => return Err(Malformed::Value(method)),
            },
            b'S' => Self::ParameterStatus { name: body.text()?, value: body.text()? },
            b'K' => Self::KeyData(body.key()?),
            b'Z' => Self::ReadyForQuery(match body.0.try_get_u8()? {
                b'I' => Status::Idle,
                b'T' => Status::Open,
                b'E' => Status::Failed,
                other => return Err(Malformed::Value(other.into())),
            }),
            b'1' => Self::ParseComplete,
            b'2' => Self::BindComplete,
            b'3' => Self::CloseComplete,
            b't' => Self::ParameterDescription(body.list(Body::oid)?),
            b'T' => Self::RowDescription(body.list(ColumnDescription::decode)?),
            b'n' => Self::NoData,
            b'D' => Self::DataRow(Row { width: body.0.try_get_u16()?, data: body.0.into() }),
            b's' => Self::PortalSuspended,
            b'C' => Self::CommandComplete(body.text()?),
            b'I' => Self::EmptyQuery,
            b'E' => Self::Error(Fields::decode(&mut body)?),
            b'N' => Self::Notice(Fields::decode(&mut body)?),
            b'A' => Self::Notification { process: body.0.try_get_i32()?, channel: body.text()?, payload: body.text()? },
            b'G' => Self::CopyIn { is_binary: body.0.try_get_u8()? != 0, columns: body.list(Body::short)?.len() },
            b'H' => Self::CopyOut { is_binary: body.0.try_get_u8()? != 0, columns: body.list(Body::short)?.len() },
            b'd' => Self::CopyData(body.0),
            b'c' => Self::CopyDone,
            _ => return Err(Malformed::Type(letter)),
        }))
    }

    /// Writes the message, or nothing if it is too long. Names and explanations are converted to `encoding`.
    pub(crate) fn encode(&self, encoding: Encoding, output: &mut BytesMut) -> Result<(), Report> {
        let start = output.len();
        output.put_u8(self.letter());
        let length = put_body(output, |output| self.encode_fields(encoding, output));
        if length > MAX_MESSAGE {
            output.truncate(start);
            let message = format!("a message would have {length} bytes, but the protocol allows {MAX_MESSAGE}");
            return Err(Report::error(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        Ok(())
    }

    fn encode_fields(&self, encoding: Encoding, output: &mut BytesMut) {
        let put_converted = |output: &mut BytesMut, text: &str| put_text(output, encoding.encode_lossy(text));
        match self {
            Self::NegotiateVersion(extensions) => {
                output.put_u32(VERSION);
                output.put_u32(extensions.len() as u32);
                for extension in extensions {
                    put_text(output, extension);
                }
            }
            Self::AuthenticationOk => output.put_i32(0),
            Self::AuthenticationSasl(mechanisms) => {
                output.put_i32(10);
                for mechanism in mechanisms {
                    put_text(output, mechanism);
                }
                put_text(output, "");
            }
            Self::AuthenticationContinue(data) => {
                output.put_i32(11);
                output.put_slice(data);
            }
            Self::AuthenticationFinal(data) => {
                output.put_i32(12);
                output.put_slice(data);
            }
            Self::ParameterStatus { name, value } => {
                put_converted(output, name);
                put_converted(output, value);
            }
            Self::Notification { process, channel, payload } => {
                output.put_i32(*process);
                put_converted(output, channel);
                put_converted(output, payload);
            }
            Self::KeyData(key) => put_key(output, *key),
            Self::ReadyForQuery(status) => output.put_u8(*status as u8),
            Self::ParameterDescription(oids) => put_list(output, oids, |output, oid| output.put_u32(*oid)),
            Self::RowDescription(columns) => put_list(output, columns, |output, column| {
                put_converted(output, &column.name);
                // The table and the number of the column in it are not known, nor is the modifier of the type.
                output.put_u32(0);
                output.put_i16(0);
                output.put_u32(column.oid);
                output.put_i16(column.length);
                output.put_i32(-1);
                output.put_i16(column.is_binary.into());
            }),
            Self::DataRow(Row { width, data }) => {
                output.put_u16(*width);
                output.put_slice(data);
            }
            Self::CommandComplete(tag) => put_text(output, tag),
            Self::Error(fields) | Self::Notice(fields) => {
                for (letter, text) in &fields.0 {
                    output.put_u8(*letter);
                    put_converted(output, text);
                }
                output.put_u8(0);
            }
            Self::CopyIn { is_binary, columns } | Self::CopyOut { is_binary, columns } => {
                output.put_u8((*is_binary).into());
                put_list(output, &vec![i16::from(*is_binary); *columns], |output, format| output.put_i16(*format));
            }
            Self::CopyData(data) => output.put_slice(data),
            Self::ParseComplete
            | Self::BindComplete
            | Self::CloseComplete
            | Self::NoData
            | Self::PortalSuspended
            | Self::EmptyQuery
            | Self::CopyDone => {}
        }
    }

    fn letter(&self) -> u8 {
        match self {
            Self::NegotiateVersion(_) => b'v',
            Self::AuthenticationOk
            | Self::AuthenticationSasl(_)
            | Self::AuthenticationContinue(_)
            | Self::AuthenticationFinal(_) => b'R',
            Self::ParameterStatus { .. } => b'S',
            Self::KeyData(_) => b'K',
            Self::ReadyForQuery(_) => b'Z',
            Self::ParseComplete => b'1',
            Self::BindComplete => b'2',
            Self::CloseComplete => b'3',
            Self::ParameterDescription(_) => b't',
            Self::RowDescription(_) => b'T',
            Self::NoData => b'n',
            Self::DataRow(_) => b'D',
            Self::PortalSuspended => b's',
            Self::CommandComplete(_) => b'C',
            Self::EmptyQuery => b'I',
            Self::Error(_) => b'E',
            Self::Notice(_) => b'N',
            Self::Notification { .. } => b'A',
            Self::CopyIn { .. } => b'G',
            Self::CopyOut { .. } => b'H',
            Self::CopyData(_) => b'd',
            Self::CopyDone => b'c',
        }
    }
}

impl ColumnDescription {
    fn decode(body: &mut Body) -> Result<Self, Malformed> {
        let name = body.text()?;
        let (_table, _number) = (body.oid()?, body.short()?);
        let (oid, length, _modifier) = (body.oid()?, body.short()?, body.0.try_get_i32()?);
        Ok(Self { name, oid, length, is_binary: body.short()? != 0 })
    }
}
