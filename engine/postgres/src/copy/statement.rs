//! Checks the options of a client's COPY, and fills in their defaults. The engine gets only the rows, or a query for them.

use engine::sql::client::{self as syntax, CopyFormat, CopyHeader, CopyOptions, CopyTable, Direction};
use engine::sql::{Error, SqlState};

use super::format::{Field, Format};
use crate::client::quoted;
use crate::encoding::Encoding;
use crate::report::Report;

#[derive(Clone, Debug)]
pub struct Copy {
    pub direction: Direction,
    pub options: Options,
}

/// Options that fit each other and the direction.
#[derive(Clone, Debug)]
pub struct Options {
    given: CopyOptions,
    pub encoding: Option<Encoding>,
}

impl Copy {
    pub fn new(syntax::Copy { direction, options: given, .. }: syntax::Copy) -> Result<Self, Error> {
        let options = Options { encoding: given.encoding.as_deref().map(Encoding::parse).transpose()?, given };
        options.check(matches!(direction, Direction::In(_)))?;
        Ok(Self { direction, options })
    }
}

/// Writes names for a statement.
pub fn joined<'n>(names: impl IntoIterator<Item = &'n String>, separator: &str) -> String {
    names.into_iter().map(|name| quoted(name, "\"")).collect::<Vec<_>>().join(separator)
}

/// Writes the name of a table for a statement.
pub fn name_of(table: &CopyTable) -> String {
    joined(&table.name, ".")
}

impl Options {
    fn check(&self, is_in: bool) -> Result<(), Error> {
        let given = &self.given;
        if given.format == CopyFormat::Binary && (given.delimiter.is_some() || given.null.is_some()) {
            return Err(Error::new(SqlState::SYNTAX_ERROR, "the format binary has no DELIMITER and no NULL"));
        }
        let (Format { quotes, delimiter, null, .. }, is_csv) = (self.plain_format(), given.format == CopyFormat::Csv);
        let forces_null = given.force_null.is_some() || given.force_not_null.is_some();
        let misplaced = [
            (given.quote.or(given.escape).is_some() && !is_csv, "QUOTE and ESCAPE need the format csv"),
            (given.force_quote.is_some() && (is_in || !is_csv), "FORCE_QUOTE needs COPY TO and the format csv"),
            (forces_null && !(is_in && is_csv), "FORCE_NULL and FORCE_NOT_NULL need COPY FROM and the format csv"),
            (given.header == CopyHeader::Match && !is_in, "HEADER MATCH needs COPY FROM"),
            (
                given.header != CopyHeader::Absent && given.format == CopyFormat::Binary,
                "the format binary has no HEADER",
            ),
            (null.as_bytes().contains(&delimiter), "the text for NULL must not contain the delimiter"),
        ];
        if let Some((_, message)) = misplaced.into_iter().find(|(applies, _)| *applies) {
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let is_in_escapes = matches!(delimiter, b'\\' | b'.' | b'a'..=b'z' | b'0'..=b'9');
        if b"\r\n".contains(&delimiter) || quotes.map_or(is_in_escapes, |(quote, _)| quote == delimiter) {
            return Err(invalid(&format!("{:?} cannot be the delimiter in this format", char::from(delimiter))));
        }
        if null.contains(['\r', '\n']) { Err(invalid("the text for NULL must not contain a line end")) } else { Ok(()) }
    }

    fn plain_format(&self) -> Format {
        let given = &self.given;
        let (is_csv, quote) = (given.format == CopyFormat::Csv, given.quote.unwrap_or(b'"'));
        Format {
            quotes: is_csv.then_some((quote, given.escape.unwrap_or(quote))),
            delimiter: given.delimiter.unwrap_or(if is_csv { b',' } else { b'\t' }),
            null: given.null.clone().unwrap_or_else(|| if is_csv { "" } else { "\\N" }.into()),
            header: given.header,
            fields: Vec::new(),
        }
    }

    /// The format for rows of these columns; `None` is the binary one.
    pub fn format(&self, columns: &[String]) -> Result<Option<Format>, Report> {
        let given = &self.given;
        let lists = [&given.force_quote, &given.force_null, &given.force_not_null];
        let is_missing = |name: &&String| !columns.contains(name);
        if let Some(name) = lists.into_iter().flatten().flatten().find(is_missing) {
            return Err(Report::error(
                SqlState::UNDEFINED_COLUMN,
                format!("an option names the column {name:?}, which is not copied"),
            ));
        }
        let field = |name: &String| {
            let [force_quote, force_null, force_not_null] =
                lists.map(|list| list.as_ref().is_some_and(|list| list.is_empty() || list.contains(name)));
            Field { name: name.clone(), force_quote, force_null, force_not_null }
        };
        let format = Format { fields: columns.iter().map(field).collect(), ..self.plain_format() };
        Ok((given.format != CopyFormat::Binary).then_some(format))
    }
}

fn invalid(message: &str) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

#[cfg(test)]
mod tests {
    use crate::command::Command;

    #[test]
    fn what_would_be_ignored_is_refused() {
        for (sql, wanted) in [
            ("t FROM 'rows.txt'", "files of the server"),
            ("t FROM STDIN (FORMAT binary, HEADER)", "format binary"),
            ("t FROM STDIN (FORCE_NULL (a))", "FORCE_NULL"),
            ("t FROM STDIN (DELIMITER 'ä')", "char"),
            ("t FROM STDIN (QUOTE 'x')", "csv"),
            ("t FROM STDIN (HEADER, HEADER off)", "twice"),
            ("t FROM STDIN WHERE a > 1", "WHERE"),
            ("t", "FROM or TO"),
        ] {
            let error = Command::parse(&format!("COPY {sql}")).unwrap_err().to_string();
            assert!(error.contains(wanted), "{sql}: {error}");
        }
    }
}
