//! Writes values, rows and answers for evidence, as SQL does: `(97, 'it''s', NULL)` or `UPDATE 1`.

use engine::sql::types::Value;
use engine::sql::{Output, SqlState};

pub(crate) trait Shown {
    fn shown(&self) -> String;
}

impl Shown for Value {
    fn shown(&self) -> String {
        match self {
            Self::Boolean(value) => value.to_string(),
            Self::Null | Self::Integer(_) | Self::Float(_) | Self::Real(_) | Self::Numeric(_) => self.to_string(),
            other => format!("'{}'", other.to_string().replace('\'', "''")),
        }
    }
}

/// A row.
impl Shown for [Value] {
    fn shown(&self) -> String {
        format!("({})", self.iter().map(Shown::shown).collect::<Vec<_>>().join(", "))
    }
}

impl Shown for [Vec<Value>] {
    fn shown(&self) -> String {
        if self.is_empty() {
            return "no rows".to_owned();
        }
        self.iter().map(|row| row.shown()).collect::<Vec<_>>().join(", ")
    }
}

impl Shown for Option<i64> {
    fn shown(&self) -> String {
        self.map_or("nothing".to_owned(), |value| value.to_string())
    }
}

impl Shown for Result<Output, SqlState> {
    fn shown(&self) -> String {
        self.as_ref().map_or_else(|state| format!("error {state}"), Shown::shown)
    }
}

impl Shown for Output {
    fn shown(&self) -> String {
        let tag = match self {
            Self::Select { rows, .. } => return rows.shown(),
            Self::Returning { count, rows, .. } => return format!("{} of {count} written", rows.shown()),
            Self::Insert { count } => return format!("INSERT {count}"),
            Self::Update { count } => return format!("UPDATE {count}"),
            Self::Delete { count } => return format!("DELETE {count}"),
            Self::Merge { count } => return format!("MERGE {count}"),
            Self::Explain { text } => text,
            Self::Define { tag } => tag,
            Self::Begin => "BEGIN",
            Self::Commit => "COMMIT",
            Self::Rollback => "ROLLBACK",
            Self::CreateTable => "CREATE TABLE",
            Self::DropTable => "DROP TABLE",
            Self::CreateIndex => "CREATE INDEX",
            Self::DropIndex => "DROP INDEX",
            Self::CreateView => "CREATE VIEW",
            Self::DropView => "DROP VIEW",
            Self::AlterTable => "ALTER TABLE",
            Self::Truncate => "TRUNCATE TABLE",
            Self::Analyze => "ANALYZE",
            Self::Savepoint => "SAVEPOINT",
            Self::Release => "RELEASE",
            Self::Set => "SET",
            Self::LockTable => "LOCK TABLE",
        };
        tag.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_read_like_sql() {
        let rows = vec![vec![Value::Integer(97), "it's".into()], vec![Value::Null, Value::Boolean(true)]];
        assert_eq!(Output::Select { columns: Vec::new(), rows }.shown(), "(97, 'it''s'), (NULL, true)");
        assert_eq!(Output::Update { count: 2 }.shown(), "UPDATE 2");
    }
}
