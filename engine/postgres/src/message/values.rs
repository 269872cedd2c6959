//! Values as a client writes and reads them.

use bytes::{Bytes, BytesMut};
use engine::sql::types::{DataType, Value};
use engine::sql::{Error, SqlState};

use super::{ColumnDescription, Row};
use crate::binary;
use crate::value::Parameter;

/// The bytes of a parameter. `None` is NULL.
pub fn encode_value(value: &Value, is_binary: bool) -> Option<Bytes> {
    let mut data = BytesMut::new();
    binary::write(value, value.datatype().filter(|_| is_binary).unwrap_or(DataType::Text), &mut data);
    // Bind adds the length itself.
    (*value != Value::Null).then(|| data.freeze().slice(4..))
}

/// Reads a value of the type with this OID, as a parameter or a result has it.
pub fn decode_value(oid: u32, is_binary: bool, bytes: &Bytes) -> Result<Value, Error> {
    let value = Parameter { oid, is_declared: true }.decode(is_binary, bytes);
    value.map_err(|failure| failure.into_report().expect("a value needs no connection").into_sql())
}

impl Row {
    /// Reads the values. Enums and records stay texts.
    pub fn decode(self, columns: &[ColumnDescription]) -> Result<Vec<Value>, Error> {
        let violation = |message: String| Error::new(SqlState::PROTOCOL_VIOLATION, message);
        let values = self.into_values().map_err(|error| violation(error.to_string()))?;
        if values.len() != columns.len() {
            return Err(violation(format!("a row has {} values for {} columns", values.len(), columns.len())));
        }
        let decode = |(bytes, column): (Option<Bytes>, &ColumnDescription)| {
            bytes.map_or(Ok(Value::Null), |bytes| decode_value(column.oid, column.is_binary, &bytes))
        };
        values.into_iter().zip(columns).map(decode).collect()
    }
}
