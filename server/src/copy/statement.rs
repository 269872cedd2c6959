//! Parses the client's COPY with its options. The engine gets only the rows, or a query for them.

use engine::sql::{Error, SqlState};

use super::format::{Field, Format, Header};
use crate::encoding::Encoding;
use crate::report::Report;
use crate::words::{Words, quoted};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copy {
    pub direction: Direction,
    pub options: Options,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Direction {
    /// FROM STDIN
    In(Table),
    /// TO STDOUT
    Out(Table),
    /// The rows of a statement TO STDOUT.
    Query(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    /// With its quotes.
    pub name: String,
    /// If it is empty, all columns that are not generated.
    pub columns: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Kind {
    #[default]
    Text,
    Csv,
    Binary,
}

/// The options as they were given. Some defaults depend on the format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    kind: Kind,
    header: Header,
    delimiter: Option<u8>,
    null: Option<String>,
    quote: Option<u8>,
    escape: Option<u8>,
    pub encoding: Option<Encoding>,
    /// In these three, an empty list stands for `*`.
    force_quote: Option<Vec<String>>,
    force_null: Option<Vec<String>>,
    force_not_null: Option<Vec<String>>,
}

impl Copy {
    /// Parses what follows COPY.
    pub fn parse(words: &mut Words<'_>) -> Result<Self, Error> {
        let direction = Direction::parse(words)?;
        if !words.eat("STDIN") && !words.eat("STDOUT") {
            let error = Error::unsupported("COPY with files of the server");
            return Err(error.with_hint("use STDIN or STDOUT, or \\copy in psql"));
        }
        let options = Options::parse(words)?;
        if words.eat("WHERE") {
            return Err(Error::unsupported("COPY with WHERE"));
        }
        options.check(matches!(direction, Direction::In(_)))?;
        Ok(Self { direction, options })
    }
}

impl Direction {
    pub fn parse(words: &mut Words<'_>) -> Result<Self, Error> {
        if words.eat("(") {
            let query = words.until(&[")"])?.into();
            return words.expect(") TO").map(|()| Self::Query(query));
        }
        let name = joined(&words.names(".")?, ".");
        let table = Table { name, columns: if words.peek() == "(" { columns(words)? } else { Vec::new() } };
        match () {
            () if words.eat("FROM") => Ok(Self::In(table)),
            () if words.eat("TO") => Ok(Self::Out(table)),
            () => Err(words.expected("FROM or TO")),
        }
    }
}

/// Writes names for a statement.
pub fn joined<'n>(names: impl IntoIterator<Item = &'n String>, separator: &str) -> String {
    names.into_iter().map(|name| quoted(name, "\"")).collect::<Vec<_>>().join(separator)
}

impl Options {
    fn parse(words: &mut Words<'_>) -> Result<Self, Error> {
        let (mut options, mut names) = (Self::default(), Vec::new());
        _ = words.eat("WITH") || words.eat("USING");
        for item in words.list()? {
            let item = &mut Words(item);
            let name = item.name()?;
            if names.contains(&name) {
                return Err(Error::new(SqlState::SYNTAX_ERROR, format!("COPY has the option {name} twice")));
            }
            options.set(&name, item)?;
            item.end()?;
            names.push(name);
        }
        while names.is_empty() && !words.is_at_end() && !words.peek().eq_ignore_ascii_case("where") {
            options.set_legacy(words)?;
        }
        Ok(options)
    }

    fn set(&mut self, name: &str, value: &mut Words<'_>) -> Result<(), Error> {
        match name {
            "format" => {
                self.kind = match value.string()?.as_str() {
                    "text" => Kind::Text,
                    "csv" => Kind::Csv,
                    "binary" => Kind::Binary,
                    other => return Err(invalid(&format!("the format of COPY is text, csv or binary, not {other}"))),
                }
            }
            "header" if value.eat("MATCH") || value.eat("'match'") => self.header = Header::Match,
            "header" => self.header = if switch(value)? { Header::Present } else { Header::Absent },
            // It saves PostgreSQL later work on the rows, which Orrery does not have.
            "freeze" => _ = switch(value)?,
            "delimiter" => self.delimiter = Some(byte(name, value)?),
            "quote" => self.quote = Some(byte(name, value)?),
            "escape" => self.escape = Some(byte(name, value)?),
            "null" => self.null = Some(value.string()?),
            "encoding" => self.encoding = Some(Encoding::parse(&value.string()?)?),
            "force_quote" => self.force_quote = Some(columns(value)?),
            "force_null" => self.force_null = Some(columns(value)?),
            "force_not_null" => self.force_not_null = Some(columns(value)?),
            _ => return Err(Error::new(SqlState::SYNTAX_ERROR, format!("COPY has no option {name}"))),
        }
        Ok(())
    }

    /// The syntax without parentheses.
    fn set_legacy(&mut self, words: &mut Words<'_>) -> Result<(), Error> {
        match words.name()?.as_str() {
            name @ ("csv" | "binary") => self.set("format", &mut Words(name)),
            name @ ("header" | "freeze") => self.set(name, &mut Words("")),
            "delimiters" => self.set("delimiter", words).map(|()| _ = words.eat("WITH")),
            "force" if words.eat("QUOTE") => self.set("force_quote", words),
            "force" if words.eat("NULL") => self.set("force_null", words),
            "force" if words.eat("NOT NULL") => self.set("force_not_null", words),
            name => {
                words.eat("AS");
                self.set(name, words)
            }
        }
    }

    fn check(&self, is_in: bool) -> Result<(), Error> {
        if self.kind == Kind::Binary && (self.delimiter.is_some() || self.null.is_some()) {
            return Err(Error::new(SqlState::SYNTAX_ERROR, "the format binary has no DELIMITER and no NULL"));
        }
        let (Format { quotes, delimiter, null, .. }, is_csv) = (self.plain_format(), self.kind == Kind::Csv);
        let forces_null = self.force_null.is_some() || self.force_not_null.is_some();
        let misplaced = [
            (self.quote.or(self.escape).is_some() && !is_csv, "QUOTE and ESCAPE need the format csv"),
            (self.force_quote.is_some() && (is_in || !is_csv), "FORCE_QUOTE needs COPY TO and the format csv"),
            (forces_null && !(is_in && is_csv), "FORCE_NULL and FORCE_NOT_NULL need COPY FROM and the format csv"),
            (self.header == Header::Match && !is_in, "HEADER MATCH needs COPY FROM"),
            (self.header != Header::Absent && self.kind == Kind::Binary, "the format binary has no HEADER"),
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
        let (is_csv, quote) = (self.kind == Kind::Csv, self.quote.unwrap_or(b'"'));
        Format {
            quotes: is_csv.then_some((quote, self.escape.unwrap_or(quote))),
            delimiter: self.delimiter.unwrap_or(if is_csv { b',' } else { b'\t' }),
            null: self.null.clone().unwrap_or_else(|| if is_csv { "" } else { "\\N" }.into()),
            header: self.header,
            fields: Vec::new(),
        }
    }

    /// The format for rows of these columns; `None` is the binary one.
    pub fn format(&self, columns: &[String]) -> Result<Option<Format>, Report> {
        let lists = [&self.force_quote, &self.force_null, &self.force_not_null];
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
        Ok((self.kind != Kind::Binary).then_some(format))
    }
}

fn invalid(message: &str) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn switch(value: &mut Words<'_>) -> Result<bool, Error> {
    let wrong = value.expected("true or false");
    match value.next().unwrap_or("on").trim_matches('\'').to_ascii_lowercase().as_str() {
        "true" | "on" | "1" => Ok(true),
        "false" | "off" | "0" => Ok(false),
        _ => Err(wrong),
    }
}

fn byte(name: &str, value: &mut Words<'_>) -> Result<u8, Error> {
    match value.string()?.as_bytes() {
        &[byte] => Ok(byte),
        _ => Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, format!("the {name} must be one ASCII character"))),
    }
}

fn columns(words: &mut Words<'_>) -> Result<Vec<String>, Error> {
    match () {
        () if words.eat("*") => Ok(Vec::new()),
        () if words.eat("(") => words.names(",").and_then(|names| words.expect(")").map(|()| names)),
        () => words.names(","),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_options_mean_the_same() {
        for forms in [
            // psycopg2
            ["t (a) FROM stdin WITH DELIMITER AS '\t' NULL AS ''''", r"T (A) FROM STDIN (DELIMITER E'\t', NULL $$'$$)"],
            // psql
            [" s.t FROM STDIN csv header ;", "\"s\".t FROM STDIN WITH (FORMAT 'csv', HEADER on, FREEZE)"],
            ["t FROM STDIN CSV FORCE NOT NULL a, b", "t FROM STDIN (FORCE_NOT_NULL (a, b), FORMAT CSV)"],
            ["(SELECT ')') TO STDOUT CSV FORCE QUOTE *", "(SELECT ')') TO STDOUT (FORMAT csv, FORCE_QUOTE *)"],
            ["t TO STDOUT BINARY", "t TO STDOUT (FORMAT binary, HEADER 0)"],
        ] {
            let [old, new] = forms.map(|sql| Copy::parse(&mut Words(sql)).unwrap());
            assert_eq!(old, new);
        }
    }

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
            let error = Copy::parse(&mut Words(sql)).unwrap_err().to_string();
            assert!(error.contains(wanted), "{sql}: {error}");
        }
    }
}
