//! Rows that only make the stores large.
//!
//! The tables of a workload have a few kilobytes, so that its clients meet. Such a store fits into one chunk of a
//! snapshot and into a few pages. With ballast, snapshots, checkpoints and recovery take many steps, and other things
//! happen meanwhile. No client reads these rows. They must be the same in all replicas in the end, like all others.

use std::fmt;

use engine::sql::SqlState;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::validate::{Error, within};
use crate::workloads::{SetupError, persist};

/// About how many bytes of rows go into one commit.
const COMMIT_BYTES: u32 = 8 << 10;

/// A table that is filled before those of the workload. It is first in a snapshot, so the others change before they are
/// sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Ballast {
    pub rows: u32,
    /// The length of each key, without the number of its row.
    pub key_bytes: u32,
    /// The length of each value.
    pub value_bytes: u32,
}

impl Ballast {
    pub(crate) fn validate(self) -> Result<(), Error> {
        within("ballast.rows", self.rows, 1..=100_000)?;
        within("ballast.key_bytes", self.key_bytes, 0..=8_000)?;
        within("ballast.value_bytes", self.value_bytes, 0..=1 << 20)
    }

    /// Creates the table and its rows. Retries each statement until it succeeds, so the caller must limit the time.
    pub async fn load<C: Client>(self, client: &mut C) -> Result<(), SetupError> {
        let Self { rows, key_bytes, value_bytes } = self;
        // Some workloads list the tables of the schema `public`.
        persist(client, "CREATE SCHEMA ballast", &[], SqlState::DUPLICATE_SCHEMA).await?;
        let create = "CREATE TABLE ballast.stones (k TEXT PRIMARY KEY, v TEXT NOT NULL)";
        persist(client, create, &[], SqlState::DUPLICATE_TABLE).await?;
        let commits = rows.div_ceil((COMMIT_BYTES / (key_bytes + value_bytes + 1)).max(1));
        for first in 1..=commits {
            // The rows of a commit lie between those of earlier ones. Half of the keys differ only at their ends.
            let insert = format!(
                "INSERT INTO ballast.stones SELECT CASE n % 2 WHEN 0 THEN n || repeat('k', {key_bytes}) \
                 ELSE repeat('k', {key_bytes}) || n END, rpad('', {value_bytes}, n::text) \
                 FROM generate_series({first}, {rows}, {commits}) AS n"
            );
            persist(client, &insert, &[], SqlState::UNIQUE_VIOLATION).await?;
        }
        Ok(())
    }
}

impl fmt::Display for Ballast {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rows, key_bytes, value_bytes } = self;
        write!(f, "ballast of {rows} rows, with keys of {key_bytes} bytes and values of {value_bytes}")
    }
}
