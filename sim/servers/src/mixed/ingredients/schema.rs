//! Schema changes of the tables of lists, while the other clients write them.
//!
//! Some writes violate the constraints that come and go here, so a change can fail, or race with such a write. In each snapshot, the
//! rows must meet all constraints that the catalog calls valid. Indexes and rewritten tables are judged by all reads of lists.

use engine::sql::SqlState;
use serde::{Deserialize, Serialize};
use sim_core::in_words;

use super::{Ingredient, Place};
use crate::mixed::lists::{Path, Read, Table};
use crate::mixed::session::Session;
use crate::mixed::work::Choices;
use crate::mixed::{Failure, Mix};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    /// An online change is several transactions, between which the writers go on.
    Add {
        table: Table,
        object: Object,
        is_online: bool,
    },
    Drop {
        table: Table,
        object: Object,
    },
    ChangeType {
        table: Table,
        is_wide: bool,
    },
    Reindex(Table),
    /// Inserts or deletes the parent of the negative tags.
    Parent {
        exists: bool,
    },
    Check(Table),
    /// Reads the whole table through an index, if there is one for the path.
    Scan(Table, Path),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Object {
    Index,
    ExpressionIndex,
    PartialIndex,
    HashIndex,
    Unique,
    Check,
    ForeignKey,
    NotNull,
    Column,
    GeneratedColumn,
}

const OBJECTS: [Object; 10] = [
    Object::Index,
    Object::ExpressionIndex,
    Object::PartialIndex,
    Object::HashIndex,
    Object::Unique,
    Object::Check,
    Object::ForeignKey,
    Object::NotNull,
    Object::Column,
    Object::GeneratedColumn,
];

const INDEXED: [Path; 3] = [Path::ByCount, Path::ByLength, Path::ByTag];

/// The errors of a change, and of a write whose tag is not its key.
pub const VIOLATIONS: &[SqlState] = ERRORS_OF_ONLINE_CHANGES.split_at(1).1;

/// Another client can drop a constraint before it is validated.
const ERRORS_OF_ONLINE_CHANGES: &[SqlState] = &[
    SqlState::UNDEFINED_OBJECT,
    SqlState::UNIQUE_VIOLATION,
    SqlState::CHECK_VIOLATION,
    SqlState::FOREIGN_KEY_VIOLATION,
    SqlState::NOT_NULL_VIOLATION,
];

enum Definition {
    Index(&'static str),
    Constraint(&'static str),
    Column(&'static str),
    NotNull,
}

impl Object {
    fn name(self, table: Table) -> String {
        format!("{}_{self:?}", table.name()).to_lowercase()
    }

    fn definition(self) -> Definition {
        match self {
            Self::Index => Definition::Index("(n DESC)"),
            Self::ExpressionIndex => Definition::Index("(length(items))"),
            Self::PartialIndex => Definition::Index("(tag) WHERE tag >= 0"),
            Self::HashIndex => Definition::Index("USING hash (tag)"),
            Self::Unique => Definition::Index("(tag)"),
            Self::Check => Definition::Constraint("CHECK (tag >= 0)"),
            Self::ForeignKey => Definition::Constraint("FOREIGN KEY (tag) REFERENCES tags"),
            Self::NotNull => Definition::NotNull,
            Self::Column => Definition::Column("int DEFAULT 7"),
            Self::GeneratedColumn => Definition::Column("int GENERATED ALWAYS AS (tag * 2) STORED"),
        }
    }

    fn add(self, table: Table, is_online: bool) -> Vec<String> {
        let name = self.name(table);
        let alter = format!("ALTER TABLE {}", table.name());
        match self.definition() {
            Definition::Index(keys) => {
                let unique = if self == Self::Unique { "UNIQUE " } else { "" };
                let online = if is_online { "CONCURRENTLY " } else { "" };
                vec![format!("CREATE {unique}INDEX {online}IF NOT EXISTS {name} ON {} {keys}", table.name())]
            }
            Definition::Constraint(rule) if is_online => vec![
                format!("{alter} DROP CONSTRAINT IF EXISTS {name}, ADD CONSTRAINT {name} {rule} NOT VALID"),
                format!("{alter} VALIDATE CONSTRAINT {name}"),
            ],
            Definition::Constraint(rule) => {
                vec![format!("{alter} DROP CONSTRAINT IF EXISTS {name}, ADD CONSTRAINT {name} {rule}")]
            }
            Definition::Column(column) => vec![format!("{alter} ADD COLUMN IF NOT EXISTS {name} {column}")],
            Definition::NotNull => vec![format!("{alter} ALTER tag SET NOT NULL")],
        }
    }

    fn remove(self, table: Table) -> String {
        let name = self.name(table);
        let alter = format!("ALTER TABLE {}", table.name());
        match self.definition() {
            Definition::Index(_) => format!("DROP INDEX IF EXISTS {name}"),
            Definition::Constraint(_) => format!("{alter} DROP CONSTRAINT IF EXISTS {name}"),
            Definition::Column(_) => format!("{alter} DROP COLUMN IF EXISTS {name}"),
            Definition::NotNull => format!("{alter} ALTER tag DROP NOT NULL"),
        }
    }
}

impl Ingredient for Action {
    /// The few objects of a run, so that each comes and goes several times.
    type Generator = Vec<(Table, Object)>;

    fn setup(mix: &Mix<'_>) -> Vec<String> {
        vec![format!(
            "CREATE TABLE tags (id int PRIMARY KEY); INSERT INTO tags SELECT generate_series(-1, {})",
            mix.rows()
        )]
    }

    fn draw(objects: &mut Self::Generator, choices: &mut Choices) -> Self {
        if objects.len() < 4 {
            objects.push((choices.choose(&Table::ALL), choices.choose(&OBJECTS)));
        }
        let (table, object) = choices.choose(objects);
        match choices.below(20) {
            0..8 => Self::Add { table, object, is_online: choices.percent(60) },
            8..12 => Self::Drop { table, object },
            12 => Self::ChangeType { table, is_wide: choices.percent(50) },
            13 => Self::Reindex(table),
            14..18 if object == Object::ForeignKey => Self::Parent { exists: choices.percent(50) },
            14..17 => Self::Scan(table, choices.choose(&INDEXED)),
            _ => Self::Check(table),
        }
    }

    fn audit() -> Vec<Self> {
        let of = |table| INDEXED.map(|path| Self::Scan(table, path)).into_iter().chain([Self::Check(table)]);
        Table::ALL.into_iter().flat_map(of).collect()
    }

    fn place(&self) -> Place {
        match self {
            // Uncommitted writes may violate a constraint that is newer than they are.
            Self::Add { is_online: true, .. } | Self::Check(_) => Place::Outside,
            Self::Scan(..) => Place::Inside,
            _ => Place::Anywhere,
        }
    }

    fn errors(&self) -> &'static [SqlState] {
        match self {
            Self::Add { is_online: true, .. } => ERRORS_OF_ONLINE_CHANGES,
            Self::Add { .. } | Self::ChangeType { .. } | Self::Reindex(_) | Self::Parent { .. } => VIOLATIONS,
            Self::Drop { .. } | Self::Check(_) | Self::Scan(..) => &[],
        }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        let statements = match *self {
            Self::Add { table, object, is_online } => object.add(table, is_online),
            Self::Drop { table, object } => vec![object.remove(table)],
            Self::ChangeType { table, is_wide } => {
                vec![format!("ALTER TABLE {} ALTER n TYPE {}", table.name(), if is_wide { "numeric" } else { "int" })]
            }
            Self::Reindex(table) => vec![format!("REINDEX TABLE {}", table.name())],
            Self::Parent { exists: true } => vec!["INSERT INTO tags VALUES (-1) ON CONFLICT DO NOTHING".into()],
            Self::Parent { exists: false } => vec!["DELETE FROM tags WHERE id = -1".into()],
            Self::Check(table) => return check(session, table).await,
            Self::Scan(table, path) => {
                session.query("SET LOCAL enable_seqscan = off").await?;
                return Read { rows: table.whole(), path, is_prepared: false }.perform(session).await;
            }
        };
        session.has_written = true;
        for sql in statements {
            session.query(&sql).await?;
        }
        match *self {
            // The next write of a row would hide what the change has overlooked.
            Self::Add { table, .. } if session.level().is_none() => check(session, table).await,
            _ => Ok(()),
        }
    }
}

/// The rows go through JSON. So the query needs not know their columns, and the optimizer cannot rely on their constraints.
async fn check(session: &mut Session<'_, '_>, table: Table) -> Result<(), Failure> {
    let name = table.name();
    let [unique, check, foreign_key, column, generated] =
        [Object::Unique, Object::Check, Object::ForeignKey, Object::Column, Object::GeneratedColumn]
            .map(|object| object.name(table));
    let sql = format!(
        "WITH r AS (SELECT j, (j ->> 'tag')::int AS tag FROM (SELECT to_jsonb(t) - 'pad' - 'items' AS j FROM {name} t) t), \
         broken (rule) AS (SELECT '{unique}' FROM r WHERE tag = -1 HAVING count(*) > 1 \
         UNION SELECT '{check}' FROM r WHERE tag < 0 \
         UNION SELECT '{foreign_key}' FROM r WHERE tag < 0 AND NOT EXISTS (SELECT FROM tags WHERE id = -1) \
         UNION SELECT 'tag' FROM r WHERE tag IS NULL \
         UNION SELECT '{column}' FROM r WHERE j ->> '{column}' IS DISTINCT FROM '7' \
         UNION SELECT '{generated}' FROM r WHERE (j ->> '{generated}')::int IS DISTINCT FROM tag * 2) \
         SELECT rule FROM broken WHERE rule IN (\
         SELECT indexrelid::regclass::text FROM pg_index WHERE indrelid = '{name}'::regclass AND indisvalid \
         UNION SELECT conname FROM pg_constraint WHERE conrelid = '{name}'::regclass AND convalidated \
         UNION SELECT attname FROM pg_attribute WHERE attrelid = '{name}'::regclass AND (attnotnull OR attname <> 'tag'))"
    );
    let broken = session.query(&sql).await?;
    session.require(broken.is_empty(), "violated", || in_words!("rows of {name} violate the definitions of {broken:?}"))
}
