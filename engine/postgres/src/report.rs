//! Errors and notices for the client, and the tags of completed statements.

use engine::sql::client::begins_with;
use engine::sql::{self, Field, Output, SqlState, Write};

use crate::message::{Backend, Fields};

/// An error or a notice, as the protocol has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    state: SqlState,
    message: String,
    /// Line and column in the statement, both from 1.
    position: Option<(u64, u64)>,
    /// The character in the text that the client has sent, from 1.
    character: Option<usize>,
    /// Further fields, such as the hint, each with the letter that names it in the protocol.
    others: Vec<(u8, String)>,
}

/// The letters of the protocol for the fields of the engine's errors.
const LETTERS: [(Field, u8); 8] = [
    (Field::Detail, b'D'),
    (Field::Context, b'W'),
    (Field::Schema, b's'),
    (Field::Table, b't'),
    (Field::Column, b'c'),
    (Field::DataType, b'd'),
    (Field::Constraint, b'n'),
    (Field::Routine, b'R'),
];

impl Report {
    pub fn error(state: SqlState, message: impl Into<String>) -> Self {
        Self { state, message: message.into(), position: None, character: None, others: Vec::new() }
    }

    pub fn state(&self) -> SqlState {
        self.state
    }

    pub fn message(&self) -> &str {
        &self.message
    }

    /// Says where the statement was, such as `COPY t, line 7`.
    #[must_use]
    pub fn with_context(mut self, context: String) -> Self {
        self.others.push((b'W', context));
        self
    }

    #[must_use]
    pub fn with_hint(mut self, hint: &str) -> Self {
        self.others.push((b'H', hint.into()));
        self
    }

    /// Finds the place of the error in `text`, which the client has sent. Its part `statement` has caused the error.
    #[must_use]
    pub fn within(mut self, text: &str, statement: &str) -> Self {
        let before = (statement.as_ptr() as usize).checked_sub(text.as_ptr() as usize);
        let before = before.and_then(|length| text.get(..length)).map_or(0, |before| before.chars().count());
        self.character = self.position.map(|position| before + character(statement, position));
        self
    }

    /// Moves the place of the error up, if the session has put lines in front of the statement.
    #[must_use]
    pub fn moved(mut self, lines: u64) -> Self {
        self.position = self.position.map(|(line, column)| (line.saturating_sub(lines), column));
        self
    }

    /// For an error in a statement that the client has not sent.
    #[must_use]
    pub fn without_position(mut self) -> Self {
        (self.position, self.character) = (None, None);
        self
    }

    pub fn into_fields(self, severity: &str) -> Fields {
        let Self { state, message, character, others, .. } = self;
        let code = state.to_string();
        let mut fields = vec![(b'S', severity.into()), (b'V', severity.into()), (b'C', code), (b'M', message)];
        fields.extend(character.map(|character| (b'P', character.to_string())));
        fields.extend(others);
        // The protocol ends a text with a zero byte.
        Fields(fields.into_iter().map(|(field, text)| (field, text.replace('\0', ""))).collect())
    }

    pub fn into_notice(self, severity: sql::Severity) -> Backend {
        Backend::Notice(self.into_fields(severity.name()))
    }

    /// The error for the host, which needs no details.
    pub fn into_sql(self) -> sql::Error {
        sql::Error::new(self.state, self.message)
    }
}

impl From<sql::Error> for Report {
    fn from(error: sql::Error) -> Self {
        let others = LETTERS.iter().filter_map(|&(field, letter)| Some((letter, error.field(field)?.into()))).collect();
        let sql::Error { state, message, position, hint, .. } = error;
        let report = Self { state, message, position, character: None, others };
        if let Some(hint) = hint { report.with_hint(&hint) } else { report }
    }
}

impl Fields {
    /// The error as a client reads it. `None` if it has no valid SQLSTATE.
    pub fn to_error(&self) -> Option<sql::Error> {
        let mut error = sql::Error::new(SqlState::from_code(self.get(b'C')?)?, self.get(b'M').unwrap_or_default());
        error.hint = self.get(b'H').map(String::from);
        let fields = LETTERS.iter().filter_map(|&(field, letter)| Some((field, self.get(letter)?)));
        Some(fields.fold(error, |error, (field, text)| error.with_field(field, text)))
    }
}

/// Converts a line and column to the number of the character, from 1.
fn character(text: &str, (line, column): (u64, u64)) -> usize {
    let before = text.split_inclusive('\n').take(line.saturating_sub(1) as usize);
    before.map(|line| line.chars().count()).sum::<usize>() + column as usize
}

/// How the protocol names a completed statement. `rows` is the number of rows that were sent.
pub fn tag(sql: &str, output: &Output, rows: usize) -> String {
    let name = match output {
        Output::Select { .. } if begins_with(sql, "SHOW") => "SHOW",
        Output::Select { .. } => return format!("SELECT {rows}"),
        Output::Insert { count } | Output::Returning { write: Write::Insert, count, .. } => {
            return format!("INSERT 0 {count}");
        }
        Output::Update { count } | Output::Returning { write: Write::Update, count, .. } => {
            return format!("UPDATE {count}");
        }
        Output::Delete { count } | Output::Returning { write: Write::Delete, count, .. } => {
            return format!("DELETE {count}");
        }
        Output::Merge { count } => return format!("MERGE {count}"),
        Output::Define { tag } => tag,
        Output::Begin if begins_with(sql, "START") => "START TRANSACTION",
        Output::Set if begins_with(sql, "RESET") => "RESET",
        Output::Set if begins_with(sql, "SET CONSTRAINTS") => "SET CONSTRAINTS",
        Output::Begin => "BEGIN",
        Output::Commit => "COMMIT",
        Output::Rollback => "ROLLBACK",
        Output::CreateTable => "CREATE TABLE",
        Output::DropTable => "DROP TABLE",
        Output::AlterTable => "ALTER TABLE",
        Output::CreateIndex => "CREATE INDEX",
        Output::DropIndex => "DROP INDEX",
        Output::CreateView => "CREATE VIEW",
        Output::DropView => "DROP VIEW",
        Output::Truncate => "TRUNCATE TABLE",
        Output::LockTable => "LOCK TABLE",
        Output::Analyze => "ANALYZE",
        Output::Savepoint => "SAVEPOINT",
        Output::Release => "RELEASE",
        Output::Set => "SET",
        Output::Explain { .. } => "EXPLAIN",
    };
    name.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_found_in_the_text_of_the_client() {
        let text = "SELECT 'ä';\nSELECT\n  x";
        let report = Report { position: Some((3, 3)), ..Report::error(SqlState::UNDEFINED_COLUMN, "no column") };
        let fields = report.clone().within(text, &text[12..]).into_fields("ERROR").0;
        assert!(fields.contains(&(b'P', "22".into())), "{fields:?}");
        assert_eq!(text.chars().nth(21), Some('x'));
        // A text that is not a part of the other one counts from its own beginning.
        let fields = report.within("", &String::from("\n\n  x")).into_fields("ERROR").0;
        assert!(fields.contains(&(b'P', "5".into())), "{fields:?}");
    }
}
