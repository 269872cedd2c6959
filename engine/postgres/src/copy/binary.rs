//! The binary format of COPY: a header, rows as in results, and a row of -1 values at the end.

use bytes::{Buf, BytesMut};
use engine::sql::SqlState;
use engine::sql::types::{Column, Value};

use crate::encoding::Encoding;
use crate::failure::Failure;
use crate::report::Report;
use crate::value::{Formats, Parameter};

/// The signature, 32 flags, and the length of an extension.
pub const HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// The signature and the flags that a reader must understand.
const REQUIRED: usize = 13;
pub const TRAILER: &[u8] = &[0xff, 0xff];

pub fn write(columns: &[Column], row: &[Value], encoding: Encoding, data: &mut Vec<u8>) -> Result<(), Failure> {
    let formats = Formats::all(true);
    let written = encoding.encode_row(formats.encode(columns, row)?, row, &formats)?;
    data.extend(written.width.to_be_bytes());
    data.extend(&written.data);
    Ok(())
}

/// Reads rows from data that arrives in pieces of any length.
pub struct Reader {
    types: Vec<Parameter>,
    encoding: Encoding,
    data: BytesMut,
    has_header: bool,
}

impl Reader {
    pub fn new(oids: &[u32], encoding: Encoding) -> Self {
        let types = oids.iter().map(|&oid| Parameter { oid, is_declared: false });
        Self { types: types.collect(), encoding, data: BytesMut::new(), has_header: false }
    }

    pub fn push(&mut self, data: &[u8]) {
        self.data.extend_from_slice(data);
    }

    /// The next row, if it is complete. `end` says that no more data comes.
    pub fn next(&mut self, end: bool) -> Result<Option<Vec<Value>>, Failure> {
        let wrong =
            |reason: &str| Err(Report::error(SqlState::BAD_COPY_FORMAT, format!("the binary data {reason}")).into());
        let incomplete = || if end { wrong("is incomplete") } else { Ok(None) };
        if !self.has_header {
            let Some(mut extension) = self.data.get(HEADER.len() - 4..HEADER.len()) else { return incomplete() };
            if self.data[..REQUIRED] != HEADER[..REQUIRED] {
                return wrong("does not begin with the header of COPY");
            }
            let length = HEADER.len() + extension.get_u32() as usize;
            if self.data.len() < length {
                return incomplete();
            }
            self.data.advance(length);
            self.has_header = true;
        }
        let mut rest = &self.data[..];
        match rest.try_get_i16() {
            Err(_) | Ok(-1) if rest.is_empty() => return Ok(None),
            Err(_) => return incomplete(),
            Ok(-1) => return wrong("goes on behind its end"),
            Ok(count) if count as usize == self.types.len() => {}
            Ok(count) => return wrong(&format!("has a row of {count} values for {} columns", self.types.len())),
        }
        let fields: Option<Vec<_>> = (self.types.iter())
            .map(|_| match rest.try_get_i32().ok()? {
                -1 => Some(None),
                length => rest.split_off(..length as usize).map(Some),
            })
            .collect();
        let Some(fields) = fields else { return incomplete() };
        let values = fields.into_iter().zip(&self.types).map(|(field, &param)| {
            field.map_or(Ok(Value::Null), |bytes| self.encoding.decode_value(param, true, bytes))
        });
        let (row, length) = (values.collect::<Result<_, _>>()?, self.data.len() - rest.len());
        self.data.advance(length);
        Ok(Some(row))
    }
}
