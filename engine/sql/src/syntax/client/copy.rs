//! COPY between a table and the client.
//!
//! The options have two forms: `WITH (FORMAT csv, HEADER)`, and the older `CSV HEADER`, which psql and drivers still send.

use super::balanced;
use crate::error::{Error, SqlState};
use crate::syntax::{Limits, Parser, Result, TokenKind, syntax};

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Copy {
    pub direction: Direction,
    pub options: CopyOptions,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Direction {
    /// FROM STDIN
    In(CopyTable),
    /// TO STDOUT
    Out(CopyTable),
    /// The rows of a statement TO STDOUT.
    Query(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CopyTable {
    /// The parts of its name, such as a schema and a table.
    pub name: Vec<String>,
    /// If it is empty, all columns that are not generated.
    pub columns: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum CopyFormat {
    #[default]
    Text,
    Csv,
    Binary,
}

/// Whether the first line has the names of the columns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum CopyHeader {
    #[default]
    Absent,
    Present,
    /// The names must be those of the columns.
    Match,
}

/// The options as they were given. Some defaults depend on the format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CopyOptions {
    pub format: CopyFormat,
    pub header: CopyHeader,
    pub delimiter: Option<u8>,
    pub null: Option<String>,
    pub quote: Option<u8>,
    pub escape: Option<u8>,
    pub encoding: Option<String>,
    /// In these three, an empty list stands for `*`.
    pub force_quote: Option<Vec<String>>,
    pub force_null: Option<Vec<String>>,
    pub force_not_null: Option<Vec<String>>,
}

/// Whether a statement is a COPY FROM STDIN, even if its options are wrong. In a script, its data follows it.
pub fn takes_data(sql: &str) -> bool {
    let Ok(mut parser) = Parser::new(sql, Limits { length: usize::MAX, ..Limits::default() }) else { return false };
    parser.eat("COPY") && matches!(head(&mut parser), Ok((Direction::In(_), _))) && parser.eat("STDIN")
}

/// What follows COPY.
pub(super) fn copy(parser: &mut Parser<'_>) -> Result<Copy> {
    let (direction, format) = head(parser)?;
    if parser.eat_any(&["STDIN", "STDOUT"]).is_none() {
        let error = parser.unsupported("COPY with files of the server");
        return Err(error.with_hint("use STDIN or STDOUT, or \\copy in psql"));
    }
    let options = options(parser, format)?;
    if parser.at("WHERE") {
        return Err(parser.unsupported("COPY with WHERE"));
    }
    Ok(Copy { direction, options })
}

/// All up to FROM or TO. In the oldest form, the word BINARY stands before the table.
fn head(parser: &mut Parser<'_>) -> Result<(Direction, CopyFormat)> {
    if parser.eat("(") {
        let query = balanced(parser, &[")"])?.into();
        return parser.expect(") TO").map(|()| (Direction::Query(query), CopyFormat::default()));
    }
    let is_option = parser.peek_nth(1).is_name() && !parser.at_nth(1, "FROM") && !parser.at_nth(1, "TO");
    let format = if is_option && parser.eat("BINARY") { CopyFormat::Binary } else { CopyFormat::default() };
    let mut name = vec![parser.identifier()?];
    while parser.eat(".") {
        name.push(parser.identifier()?);
    }
    let table = CopyTable { name, columns: if parser.at("(") { columns(parser)? } else { Vec::new() } };
    match parser.eat_any(&["FROM", "TO"]) {
        Some("FROM") => Ok((Direction::In(table), format)),
        Some(_) => Ok((Direction::Out(table), format)),
        None => Err(parser.expected("FROM or TO")),
    }
}

fn options(parser: &mut Parser<'_>, format: CopyFormat) -> Result<CopyOptions> {
    let mut options = CopyOptions { format, ..CopyOptions::default() };
    parser.eat_any(&["WITH", "USING"]);
    if !parser.at("(") {
        while !parser.at_end() && !parser.at("WHERE") {
            old_option(parser, &mut options)?;
        }
        return Ok(options);
    }
    let mut seen = Vec::new();
    parser.parenthesized_list(|parser| {
        let (position, name) = (parser.peek().position(), parser.identifier()?);
        if seen.contains(&name) {
            return Err(syntax(format!("COPY has the option {name} twice")).at(position));
        }
        option(parser, &name, &mut options).map_err(|error| error.at(position))?;
        seen.push(name);
        Ok(())
    })?;
    Ok(options)
}

/// What follows the name of an option.
fn option(parser: &mut Parser<'_>, name: &str, options: &mut CopyOptions) -> Result<()> {
    match name {
        "format" => options.format = format(parser)?,
        "header" if parser.eat_any(&["MATCH", "'match'"]).is_some() => options.header = CopyHeader::Match,
        "header" => options.header = if switch(parser)? { CopyHeader::Present } else { CopyHeader::Absent },
        // It saves PostgreSQL later work on the rows, which Orrery does not have.
        "freeze" => _ = switch(parser)?,
        "delimiter" => options.delimiter = Some(byte(parser, name)?),
        "quote" => options.quote = Some(byte(parser, name)?),
        "escape" => options.escape = Some(byte(parser, name)?),
        "null" => options.null = Some(text(parser)?),
        "encoding" => options.encoding = Some(text(parser)?),
        "force_quote" => options.force_quote = Some(columns(parser)?),
        "force_null" => options.force_null = Some(columns(parser)?),
        "force_not_null" => options.force_not_null = Some(columns(parser)?),
        _ => return Err(syntax(format!("COPY has no option {name}"))),
    }
    Ok(())
}

/// An option in the form without parentheses.
fn old_option(parser: &mut Parser<'_>, options: &mut CopyOptions) -> Result<()> {
    match parser.identifier()?.as_str() {
        "csv" => options.format = CopyFormat::Csv,
        "binary" => options.format = CopyFormat::Binary,
        "header" => options.header = CopyHeader::Present,
        "freeze" => {}
        "delimiters" => {
            option(parser, "delimiter", options)?;
            parser.eat("WITH");
        }
        "force" if parser.eat("QUOTE") => options.force_quote = Some(old_columns(parser)?),
        "force" if parser.eat("NULL") => options.force_null = Some(old_columns(parser)?),
        "force" if parser.eat("NOT NULL") => options.force_not_null = Some(old_columns(parser)?),
        name => {
            parser.eat("AS");
            option(parser, name, options)?;
        }
    }
    Ok(())
}

fn format(parser: &mut Parser<'_>) -> Result<CopyFormat> {
    match text(parser)?.as_str() {
        "text" => Ok(CopyFormat::Text),
        "csv" => Ok(CopyFormat::Csv),
        "binary" => Ok(CopyFormat::Binary),
        other => {
            let message = format!("the format of COPY is text, csv or binary, not {other}");
            Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message))
        }
    }
}

/// A string, or a word that stands for one.
fn text(parser: &mut Parser<'_>) -> Result<String> {
    if parser.peek().is_name() { parser.identifier() } else { parser.string() }
}

/// A truth value, which is true if it is left out.
fn switch(parser: &mut Parser<'_>) -> Result<bool> {
    if parser.at_any(&[",", ")"]) {
        return Ok(true);
    }
    let token = parser.peek();
    let written = if token.kind == TokenKind::String { token.string()? } else { token.text.into() };
    let is_on = match &*written.to_ascii_lowercase() {
        "true" | "on" | "1" => true,
        "false" | "off" | "0" => false,
        _ => return Err(parser.expected("true or false")),
    };
    parser.advance();
    Ok(is_on)
}

fn byte(parser: &mut Parser<'_>, name: &str) -> Result<u8> {
    match text(parser)?.as_bytes() {
        &[byte] => Ok(byte),
        _ => Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, format!("the {name} must be one ASCII character"))),
    }
}

/// Names of columns, or an empty list for `*`.
fn columns(parser: &mut Parser<'_>) -> Result<Vec<String>> {
    if parser.eat("*") {
        return Ok(Vec::new());
    }
    if parser.at("(") { parser.parenthesized_list(Parser::identifier) } else { Ok(vec![parser.identifier()?]) }
}

/// Like [`columns`], for the old form of options, in which a list needs no parentheses.
fn old_columns(parser: &mut Parser<'_>) -> Result<Vec<String>> {
    if parser.peek().is_name() { parser.list(Parser::identifier) } else { columns(parser) }
}

#[cfg(test)]
mod tests {
    use crate::syntax::{Limits, client};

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
            ["BINARY t TO STDOUT", "t TO STDOUT (FORMAT binary)"],
            ["t TO STDOUT CSV FORCE QUOTE a", "t TO STDOUT (FORCE_QUOTE a, FORMAT csv)"],
        ] {
            let [old, new] =
                forms.map(|sql| client::parse(&format!("COPY {sql}"), Limits::default()).unwrap().unwrap());
            assert_eq!(old, new);
        }
    }
}
