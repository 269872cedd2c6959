//! The grammar of the bodies of routines, in PL/pgSQL or SQL.
//!
//! It reads the statements of PL/pgSQL, and finds where the SQL within them begins and ends. In `IF n > 0 THEN`, the condition ends
//! before THEN, and becomes the query `SELECT n > 0`. As in PostgreSQL, such a query is parsed and planned when it first runs. So a
//! body can have a branch with SQL that is not supported, as long as that branch never runs.
//!
//! This file has the whole body and its SQL, `control` the statements that contain others, and `simple` the rest.

mod control;
mod simple;

use crate::error::{Error, SqlState};
use crate::schema::Language;
use crate::syntax::ast::program::{Body, Precedence, Program, Sql, Target};
use crate::syntax::edition::Edition;
use crate::syntax::parser::Origin;
use crate::syntax::{Limits, Parser, Result, TokenKind, parse_in_routine};

/// Parses the body of a routine. With `checks`, it also reports the syntax errors in the SQL.
pub(crate) fn parse_body(body: &str, language: Language, checks: bool) -> Result<Program> {
    let parse = || {
        let mut parser = Parser::new(body, Limits { length: usize::MAX, ..Limits::default() })?;
        parser.origin = Origin::Routine;
        let mut reader = BodyParser { parser, checks, around: Vec::new(), queries: 0 };
        let body = if language == Language::Sql { reader.sql_body() } else { reader.plpgsql_body() }?;
        Ok(Program { body, queries: reader.queries })
    };
    // The client would look for a position in its own statement.
    parse().map_err(|error: Error| match error.position {
        Some((line, _)) => {
            Error { message: format!("{} in line {line} of the body", error.message), position: None, ..error }
        }
        None => error,
    })
}

struct BodyParser<'t> {
    parser: Parser<'t>,
    /// Whether to report syntax errors in the SQL too.
    checks: bool,
    /// The statements that enclose the next one, the outermost first.
    around: Vec<Enclosing>,
    /// How many [`Sql`] were made.
    queries: usize,
}

struct Enclosing {
    label: Option<String>,
    is_loop: bool,
}

impl<'t> BodyParser<'t> {
    fn sql_body(&mut self) -> Result<Body> {
        let mut statements = Vec::new();
        while self.parser.peek().kind != TokenKind::End {
            if !self.parser.eat(";") {
                statements.push(if self.parser.eat("RETURN") { self.expression(&[]) } else { self.query(&[]) }?);
            }
        }
        Ok(Body::Sql(statements))
    }

    fn plpgsql_body(&mut self) -> Result<Body> {
        let precedence = self.parser.choose(&[
            ("# variable_conflict use_column", Precedence::Column),
            ("# variable_conflict use_variable", Precedence::Variable),
            ("# variable_conflict error", Precedence::None),
        ]);
        self.parser.refuse(&["# print_strict_params", "# option"])?;
        let label = self.label()?;
        self.around.push(Enclosing { label: label.clone(), is_loop: false });
        let block = self.block(label)?;
        self.parser.eat(";");
        self.parser.finish()?;
        Ok(Body::PlPgSql(block, precedence.unwrap_or(Precedence::None)))
    }

    /// The line of the next token.
    fn line(&self) -> u64 {
        self.parser.peek().position().map_or(1, |(line, _)| line)
    }

    /// One or more items with a separator between them.
    fn list<T>(&mut self, separator: &str, item: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.parser.eat(separator) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// The name of a variable, a label or a condition. A parameter also has the name `$n`.
    fn name(&mut self) -> Result<String> {
        let token = self.parser.peek();
        let name =
            if token.kind == TokenKind::Parameter { Some(token.text.to_ascii_lowercase()) } else { token.name() };
        let name = name.ok_or_else(|| self.parser.expected("a name"))?;
        self.parser.advance();
        Ok(name)
    }

    fn target(&mut self) -> Result<Target> {
        let name = self.name()?;
        Ok(if self.parser.eat(".") {
            Target { qualifier: Some(name), name: self.name()? }
        } else {
            Target { qualifier: None, name }
        })
    }

    /// `:=` or `=`.
    fn equals(&mut self) -> Result<()> {
        if self.parser.eat("=") { Ok(()) } else { self.parser.expect(":=") }
    }

    /// A condition, with the name or the code that was written.
    fn condition(&mut self) -> Result<(SqlState, String)> {
        let name = if self.parser.eat("SQLSTATE") { self.parser.string() } else { self.name() }?;
        Ok((SqlState::of_program(&name)?, name))
    }

    /// Takes the tokens up to a semicolon, or up to one of `ends` outside of brackets and CASE. Returns their text.
    fn until(&mut self, ends: &[&str]) -> &'t str {
        let (start, mut depth, mut follows_dot) = (self.parser.mark(), 0_usize, false);
        while !self.parser.at_end() {
            // A field may have the name of a keyword, as in `period.end`.
            if !(follows_dot && self.parser.peek().is_name()) {
                if depth == 0 && self.parser.at_any(ends) {
                    break;
                }
                if self.parser.at_any(&["(", "[", "CASE"]) {
                    depth += 1;
                } else if self.parser.at_any(&[")", "]", "END"]) {
                    depth = depth.saturating_sub(1);
                }
            }
            follows_dot = self.parser.advance().is(".");
        }
        self.parser.text_since(start)
    }

    /// Like [`BodyParser::until`], but the text must not be empty.
    fn text(&mut self, ends: &[&str]) -> Result<&'t str> {
        Some(self.until(ends)).filter(|text| !text.is_empty()).ok_or_else(|| self.parser.expected("SQL"))
    }

    fn sql(&mut self, text: impl Into<String>) -> Result<Sql> {
        let text = text.into();
        // What is only unsupported may be in a branch that never runs.
        if self.checks
            && let Err(error) = parse_in_routine(&text, Edition::default())
            && error.state == SqlState::SYNTAX_ERROR
        {
            return Err(Error { message: format!("{} in {text:?}", error.message), position: None, ..error });
        }
        self.queries += 1;
        Ok(Sql { text, number: self.queries - 1 })
    }

    fn query(&mut self, ends: &[&str]) -> Result<Sql> {
        self.text(ends).and_then(|text| self.sql(text))
    }

    fn expression(&mut self, ends: &[&str]) -> Result<Sql> {
        self.text(ends).and_then(|text| self.sql(format!("SELECT {text}")))
    }

    /// The expression up to the semicolon, if a word comes before it.
    fn expression_after(&mut self, word: &str) -> Result<Option<Sql>> {
        self.parser.eat(word).then(|| self.expression(&[])).transpose()
    }

    fn optional_expression(&mut self, end: &str) -> Result<Option<Sql>> {
        (!self.parser.at(end)).then(|| self.expression(&[end])).transpose()
    }

    fn no_cursors(&self) -> Error {
        self.parser.unsupported("a cursor in PL/pgSQL").with_hint("write FOR row IN query LOOP")
    }
}
