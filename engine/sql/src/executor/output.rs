//! Results of statements.

use serde::{Deserialize, Serialize};

use crate::types::{Column, Value};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Output {
    Begin,
    Commit,
    Rollback,
    CreateTable,
    DropTable,
    Insert {
        count: u64,
    },
    Update {
        count: u64,
    },
    Delete {
        count: u64,
    },
    /// SELECT or SHOW.
    Select {
        columns: Vec<Column>,
        rows: Vec<Vec<Value>>,
    },
    Explain {
        /// One operator per line, each indented below the one that pulls from it.
        text: String,
    },
    /// INSERT, UPDATE or DELETE with RETURNING.
    Returning {
        write: Write,
        /// The number of rows written.
        count: u64,
        columns: Vec<Column>,
        rows: Vec<Vec<Value>>,
    },
    CreateIndex,
    DropIndex,
    CreateView,
    DropView,
    AlterTable,
    Truncate,
    Analyze,
    Savepoint,
    Release,
    Set,
    LockTable,
    Merge {
        count: u64,
    },
    /// Another schema change, with the first two words of its statement.
    Define {
        tag: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Write {
    Insert,
    Update,
    Delete,
}
