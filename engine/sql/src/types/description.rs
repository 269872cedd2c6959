//! What a client knows of a prepared statement. `session::prepared` compares descriptions, which takes the OIDs of types.

use super::{Column, DataType};

/// The columns of a prepared statement as its client knows them. A driver reads all later results by this description, so
/// the statement must fail once a schema change has given it other columns.
#[derive(Clone, Debug, PartialEq)]
pub struct Description {
    pub(crate) params: Vec<Option<DataType>>,
    /// `None` if the client has not seen them yet.
    pub(crate) columns: Option<Vec<Column>>,
    /// The declared types of the parameters of one execution. Empty unless one of these is NULL, whose value has no type.
    pub(crate) declared: Vec<Option<DataType>>,
}
