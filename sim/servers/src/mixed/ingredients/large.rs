//! Transactions that spill their writes, and commit in several parts.
//!
//! Some append to all lists of a table. Others replace all rows of the table `bulk`, which must always have one whole version.

use engine::sql::SqlState;
use serde::{Deserialize, Serialize};
use sim_core::in_words;

use super::{Ingredient, Place};
use crate::mixed::lists::{Table, Tag, Write};
use crate::mixed::session::Session;
use crate::mixed::versions::Subject;
use crate::mixed::work::Choices;
use crate::mixed::{Failure, Mix, Request};

/// The rows of `bulk`. With their index entries, they exceed the size up to which TRUNCATE deletes rows one by one.
const ROWS: i64 = 120;
const PAD_BYTES: usize = 560;

const CREATE: &str = "CREATE TABLE bulk (id int PRIMARY KEY, version int, pad text); CREATE INDEX ON bulk (version)";

/// Each has all rows of `bulk` once.
const SOURCES: [&str; 4] = [
    "bulk",
    "bulk WHERE version >= 0",
    "(SELECT DISTINCT pad, id + 0 AS id, version FROM bulk ORDER BY 1, 2 DESC) t",
    "(SELECT a.id, b.version, b.pad FROM bulk a JOIN bulk b ON a.id + 1 = b.id + 1 AND a.pad = b.pad) t",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    Write(Write),
    Load(Load),
    /// Changes all rows, and fails at the last one.
    Fail,
    /// Counts through [`SOURCES`].
    Count {
        source: u8,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Load {
    Update,
    Delete,
    Truncate,
    Copy,
    Recreate,
}

impl Ingredient for Action {
    type Generator = ();

    const WEIGHT: usize = 2;

    fn setup(_: &Mix<'_>) -> Vec<String> {
        vec![Subject::Bulk.setup(), CREATE.into(), insert(0)]
    }

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        match choices.below(10) {
            0..3 => {
                let rows = choices.choose(&Table::ALL).whole();
                Self::Write(Write { rows, size: choices.below(4), tag: Tag::Key, ..Write::draw(choices) })
            }
            3..6 => {
                Self::Load(choices.choose(&[Load::Update, Load::Delete, Load::Truncate, Load::Copy, Load::Recreate]))
            }
            6 => Self::Fail,
            _ => Self::Count { source: choices.below(SOURCES.len() as u8) },
        }
    }

    fn audit() -> Vec<Self> {
        vec![Self::Count { source: 0 }, Self::Count { source: 1 }]
    }

    fn place(&self) -> Place {
        if matches!(self, Self::Load(_)) { Place::Inside } else { Place::Anywhere }
    }

    fn errors(&self) -> &'static [SqlState] {
        if *self == Self::Fail { &[SqlState::DIVISION_BY_ZERO] } else { &[] }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        match *self {
            Self::Write(write) => write.perform(session).await.map(drop),
            Self::Load(how) => load(session, how).await,
            Self::Fail => {
                session.query("UPDATE bulk SET version = 1 / (id - (SELECT max(id) FROM bulk))").await?;
                Err(session.violation("missing-error", "an UPDATE has divided by zero, and succeeded"))
            }
            Self::Count { source } => count(session, SOURCES[usize::from(source) % SOURCES.len()]).await,
        }
    }
}

/// The ids of two versions overlap in part, so that a load overwrites some keys, deletes some, and adds some.
fn first_id(version: i64) -> i64 {
    version % 50
}

fn insert(version: i64) -> String {
    let first = first_id(version);
    let last = first + ROWS - 1;
    format!("INSERT INTO bulk SELECT id, {version}, repeat('x', {PAD_BYTES}) FROM generate_series({first}, {last}) id")
}

async fn load(session: &mut Session<'_, '_>, how: Load) -> Result<(), Failure> {
    let version = Subject::Bulk.renew(session).await?;
    let first = first_id(version);
    let sql = match how {
        Load::Update => format!("UPDATE bulk SET version = {version}, id = id - version % 50 + {first}"),
        Load::Delete => format!("DELETE FROM bulk; {}", insert(version)),
        Load::Truncate => format!("TRUNCATE bulk; {}", insert(version)),
        Load::Recreate => format!("DROP TABLE bulk; {CREATE}; {}", insert(version)),
        Load::Copy => {
            session.query("TRUNCATE bulk").await?;
            let pad = "x".repeat(PAD_BYTES);
            let lines: Vec<String> = (first..first + ROWS).map(|id| format!("{id}\t{version}\t{pad}\n")).collect();
            return session.send(Request::Copy("COPY bulk FROM STDIN", &lines.concat())).await.map(drop);
        }
    };
    session.query(&sql).await.map(drop)
}

async fn count(session: &mut Session<'_, '_>, source: &str) -> Result<(), Failure> {
    let sql =
        format!("SELECT concat_ws(' ', version, count(*), sum(id), min(length(pad))) FROM {source} GROUP BY version");
    let before = Subject::Bulk.read(session).await?;
    let found = session.query(&sql).await?;
    let possible = Subject::Bulk.since(session, &before).await?;
    let is_found = |version: &i64| {
        let sum: i64 = (0..ROWS).map(|row| first_id(*version) + row).sum();
        found == [format!("{version} {ROWS} {sum} {PAD_BYTES}")]
    };
    session.require(possible.iter().any(is_found), "partial", || {
        in_words!("{sql} returns {found:?}, which is none of the versions {possible:?}")
    })
}
