//! Races against foreign keys and unique columns: one client removes a parent while another one gives it a child.
//!
//! All clients contend for one key at a time, and then move on. No parent comes back, so an orphan stays until it is found.

use engine::sql::SqlState;
use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::session::Session;
use crate::mixed::work::Choices;
use crate::mixed::{Failure, Mix};

const PARENTS: u8 = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    AddChild {
        parent: u8,
        column: Column,
    },
    Delete {
        parent: u8,
    },
    Renumber {
        parent: u8,
    },
    /// Changes no key, so it needs not conflict with a new child.
    Update {
        parent: u8,
    },
    /// Drops the foreign key, and adds it again.
    Renew(Column),
    Check,
}

/// The columns of a child, each of which can refer to a parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Column {
    /// It has no index.
    Plain,
    /// It has a unique index.
    Sole,
    Cascading,
}

impl Column {
    const ALL: [Self; 3] = [Self::Plain, Self::Sole, Self::Cascading];

    fn renew(self) -> String {
        let actions = if self == Self::Cascading { " ON DELETE CASCADE ON UPDATE SET NULL" } else { "" };
        format!(
            "ALTER TABLE children DROP CONSTRAINT IF EXISTS {self:?}, \
             ADD CONSTRAINT {self:?} FOREIGN KEY ({self:?}) REFERENCES parents{actions}"
        )
    }
}

impl Ingredient for Action {
    /// The contended key.
    type Generator = u8;

    fn setup(_: &Mix<'_>) -> Vec<String> {
        let tables = format!(
            "CREATE TABLE parents (id int PRIMARY KEY, n int); \
             INSERT INTO parents SELECT generate_series(0, {PARENTS}), 0; \
             CREATE TABLE children (id int PRIMARY KEY, plain int, sole int UNIQUE, cascading int); \
             CREATE INDEX ON children (cascading)"
        );
        [tables].into_iter().chain(Column::ALL.map(Column::renew)).collect()
    }

    fn draw(key: &mut u8, choices: &mut Choices) -> Self {
        *key = (*key + u8::from(choices.percent(40))) % PARENTS;
        // The steps of one transaction should seldom meet each other.
        let parent = (*key + choices.below(3)) % PARENTS;
        let column = choices.choose(&Column::ALL);
        match choices.below(20) {
            0..9 => Self::AddChild { parent, column },
            9..14 => Self::Delete { parent },
            14..16 => Self::Renumber { parent },
            16..18 => Self::Update { parent },
            18 => Self::Renew(column),
            _ => Self::Check,
        }
    }

    fn audit() -> Vec<Self> {
        vec![Self::Check]
    }

    fn place(&self) -> Place {
        // A transaction without locks learns only at its commit that its child has lost the parent.
        if *self == Self::Check { Place::Outside } else { Place::Anywhere }
    }

    fn errors(&self) -> &'static [SqlState] {
        match self {
            Self::AddChild { .. } => &[SqlState::FOREIGN_KEY_VIOLATION, SqlState::UNIQUE_VIOLATION],
            Self::Delete { .. } | Self::Renumber { .. } | Self::Renew(_) => &[SqlState::FOREIGN_KEY_VIOLATION],
            Self::Update { .. } | Self::Check => &[],
        }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        let number = session.mix.fresh_number();
        let sql = match *self {
            Self::AddChild { parent, column } => {
                format!("INSERT INTO children (id, {column:?}) VALUES ({number}, {parent})")
            }
            Self::Delete { parent } => format!("DELETE FROM parents WHERE id = {parent}"),
            Self::Renumber { parent } => format!("UPDATE parents SET id = -{number} WHERE id = {parent}"),
            Self::Update { parent } => format!("UPDATE parents SET n = n + 1 WHERE id = {parent}"),
            Self::Renew(column) => column.renew(),
            Self::Check => return check(session).await,
        };
        session.has_written = true;
        session.query(&sql).await.map(drop)
    }
}

/// `+ 0` keeps the optimizer from relying on the constraints.
async fn check(session: &mut Session<'_, '_>) -> Result<(), Failure> {
    let sql = "SELECT 'child ' || id || ' has no parent' FROM children \
        WHERE coalesce(plain, sole, cascading) NOT IN (SELECT id + 0 FROM parents) \
        UNION ALL SELECT 'the unique value ' || min(sole) || ' is there twice' FROM children \
        GROUP BY sole + 0 HAVING count(sole) > 1";
    let violations = session.query(sql).await?;
    session.require(violations.is_empty(), "violated", || violations.join(", "))
}
