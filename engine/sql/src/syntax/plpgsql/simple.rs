//! The statements of PL/pgSQL that contain no others.

use super::{BodyParser, Enclosing};
use crate::error::Field;
use crate::error::notice::Severity;
use crate::syntax::ast::program::{Command, Destination, Diagnostic, Level, Raise, RaiseOption, Sql, Statement};
use crate::syntax::{Result, TokenKind, syntax};

const DIAGNOSTICS: [(&str, Diagnostic); 12] = [
    ("ROW_COUNT", Diagnostic::RowCount),
    ("PG_CONTEXT", Diagnostic::Context),
    ("RETURNED_SQLSTATE", Diagnostic::State),
    ("MESSAGE_TEXT", Diagnostic::Message),
    ("PG_EXCEPTION_HINT", Diagnostic::Hint),
    ("PG_EXCEPTION_CONTEXT", Diagnostic::ErrorContext),
    ("PG_EXCEPTION_DETAIL", Diagnostic::Field(Field::Detail)),
    ("SCHEMA_NAME", Diagnostic::Field(Field::Schema)),
    ("TABLE_NAME", Diagnostic::Field(Field::Table)),
    ("COLUMN_NAME", Diagnostic::Field(Field::Column)),
    ("PG_DATATYPE_NAME", Diagnostic::Field(Field::DataType)),
    ("CONSTRAINT_NAME", Diagnostic::Field(Field::Constraint)),
];

const LEVELS: [(&str, Level); 6] = [
    ("DEBUG", Level::Notice(Severity::Debug)),
    ("LOG", Level::Notice(Severity::Log)),
    ("INFO", Level::Notice(Severity::Info)),
    ("NOTICE", Level::Notice(Severity::Notice)),
    ("WARNING", Level::Notice(Severity::Warning)),
    ("EXCEPTION", Level::Exception),
];

const RAISE_OPTIONS: [(&str, RaiseOption); 9] = [
    ("MESSAGE", RaiseOption::Message),
    ("ERRCODE", RaiseOption::State),
    ("HINT", RaiseOption::Hint),
    ("DETAIL", RaiseOption::Field(Field::Detail)),
    ("SCHEMA", RaiseOption::Field(Field::Schema)),
    ("TABLE", RaiseOption::Field(Field::Table)),
    ("COLUMN", RaiseOption::Field(Field::Column)),
    ("DATATYPE", RaiseOption::Field(Field::DataType)),
    ("CONSTRAINT", RaiseOption::Field(Field::Constraint)),
];

impl BodyParser<'_> {
    #[inline(never)]
    pub(super) fn simple(&mut self) -> Result<Statement> {
        const FIRST_WORDS: [&str; 10] = [
            "EXIT",
            "CONTINUE",
            "RETURN NEXT",
            "RETURN QUERY",
            "RETURN",
            "PERFORM",
            "ASSERT",
            "RAISE",
            "GET",
            "EXECUTE",
        ];
        // A variable may have the name of a statement.
        if matches!(self.parser.peek_nth(1).text, ":=" | "=" | "." | "[") {
            return self.assignment();
        }
        Ok(match self.parser.eat_any(&FIRST_WORDS) {
            Some("EXIT") => self.leave(false)?,
            Some("CONTINUE") => self.leave(true)?,
            Some("RETURN NEXT") => Statement::ReturnNext(self.optional_expression(";")?),
            Some("RETURN QUERY") => Statement::ReturnQuery(self.command()?),
            Some("RETURN") => Statement::Return(self.optional_expression(";")?),
            Some("PERFORM") => Statement::Perform(self.expression(&[])?),
            Some("ASSERT") => Statement::Assert(self.expression(&[","])?, self.expression_after(",")?),
            Some("RAISE") => self.raise()?,
            Some("GET") => self.diagnostics()?,
            Some("EXECUTE") => self.dynamic().map(|(command, into)| Statement::Run(command, into))?,
            _ if self.parser.at("CALL") => self.call()?,
            _ if self.parser.at_any(&["OPEN", "FETCH", "MOVE", "CLOSE"]) => return Err(self.no_cursors()),
            _ => self.plain()?,
        })
    }

    fn assignment(&mut self) -> Result<Statement> {
        let target = self.target()?;
        let subscript = self.parser.eat("[").then(|| self.expression(&["]"])).transpose()?;
        if subscript.is_some() {
            self.parser.expect("]")?;
        }
        if self.parser.at_any(&[".", "["]) {
            return Err(self.parser.unsupported("an assignment to a part of a field or of an element"));
        }
        self.equals()?;
        let value = self.expression(&[])?;
        Ok(match subscript {
            Some(subscript) => Statement::AssignElement(target, subscript, value),
            None => Statement::Assign(target, value),
        })
    }

    /// What follows EXIT or CONTINUE.
    fn leave(&mut self, continues: bool) -> Result<Statement> {
        let label = (!self.parser.at_any(&[";", "WHEN"])).then(|| self.name()).transpose()?;
        let is_meant = |outer: &&Enclosing| if label.is_some() { outer.label == label } else { outer.is_loop };
        if self.around.iter().rfind(is_meant).is_none_or(|meant| continues && !meant.is_loop) {
            return Err(syntax(
                "EXIT and CONTINUE must be in a loop, and their label must be that of an enclosing one",
            ));
        }
        Ok(Statement::Leave { continues, label, condition: self.expression_after("WHEN")? })
    }

    /// The query of FOR or RETURN QUERY.
    pub(super) fn command(&mut self) -> Result<Command> {
        if !self.parser.eat("EXECUTE") {
            return self.query(&["LOOP"]).map(Command::Static);
        }
        let (command, None) = self.dynamic()? else { return Err(self.parser.expected("EXECUTE without INTO")) };
        Ok(command)
    }

    /// What follows EXECUTE. INTO can stand before or behind USING.
    fn dynamic(&mut self) -> Result<(Command, Option<Destination>)> {
        let mut text = format!("SELECT ({})::text", self.text(&["INTO", "USING", "LOOP"])?);
        let into = self.destination()?;
        if self.parser.eat("USING") {
            text = format!("{text}, {}", self.text(&["INTO", "LOOP"])?);
        }
        Ok((Command::Dynamic(self.sql(text)?), if into.is_some() { into } else { self.destination()? }))
    }

    /// INTO, if it comes next.
    fn destination(&mut self) -> Result<Option<Destination>> {
        if !self.parser.eat("INTO") {
            return Ok(None);
        }
        Ok(Some(Destination { is_strict: self.parser.eat("STRICT"), targets: self.list(",", Self::target)? }))
    }

    /// A statement of SQL. INTO can stand anywhere in it.
    fn plain(&mut self) -> Result<Statement> {
        let start = self.parser.mark();
        loop {
            self.until(&["INSERT INTO", "MERGE INTO", "INTO"]);
            if self.parser.eat_any(&["INSERT INTO", "MERGE INTO"]).is_none() {
                break;
            }
        }
        let (before, into, after) = (self.parser.text_since(start), self.destination()?, self.until(&[]));
        Ok(Statement::Run(Command::Static(self.sql(format!("{before} {after}"))?), into))
    }

    /// CALL. An argument that is only a variable can take a result.
    fn call(&mut self) -> Result<Statement> {
        let start = self.parser.mark();
        self.until(&["("]);
        self.parser.expect("(")?;
        let targets = self.list(",", |this| {
            let (start, target) = (this.parser.mark(), this.target());
            let target = target.ok().filter(|_| this.parser.at_any(&[",", ")"]));
            this.parser.rewind(start);
            this.until(&[",", ")"]);
            Ok(target)
        })?;
        self.parser.expect(")")?;
        Ok(Statement::Call(self.sql(self.parser.text_since(start))?, targets))
    }

    /// What follows GET.
    fn diagnostics(&mut self) -> Result<Statement> {
        let is_stacked = self.parser.eat_any(&["CURRENT", "STACKED"]) == Some("STACKED");
        self.parser.expect("DIAGNOSTICS")?;
        let items = self.list(",", |this| {
            let target = this.target()?;
            this.equals()?;
            let written = *this.parser.peek();
            let item =
                this.parser.choose(&DIAGNOSTICS).ok_or_else(|| this.parser.expected("an item of GET DIAGNOSTICS"))?;
            let needs_stacked = match item {
                Diagnostic::Context => is_stacked,
                Diagnostic::RowCount => false,
                _ => true,
            };
            // Revision 12b0a83 has stored routines with the wrong word, and these keep working.
            if this.checks && is_stacked != needs_stacked {
                let word = if needs_stacked { "STACKED" } else { "CURRENT" };
                return Err(syntax(format!("{} needs GET {word} DIAGNOSTICS", written.text)).at(written.position()));
            }
            Ok((target, item))
        })?;
        Ok(Statement::Diagnostics { is_stacked, items })
    }

    /// What follows RAISE.
    fn raise(&mut self) -> Result<Statement> {
        if self.parser.at(";") {
            return Ok(Statement::RaiseAgain);
        }
        let mut raise = Raise { level: self.parser.choose(&LEVELS).unwrap_or_default(), ..Raise::default() };
        if self.parser.peek().kind == TokenKind::String {
            // A long text continues on the next line.
            let mut format = String::new();
            while self.parser.peek().kind == TokenKind::String {
                format += &self.parser.string()?;
            }
            raise.format = around_placeholders(&format);
            for _ in 1..raise.format.len() {
                if !self.parser.eat(",") {
                    return Err(self.parser.expected("an argument for each % of RAISE"));
                }
                raise.args.push(self.expression(&[",", "USING"])?);
            }
        } else if !self.parser.at("USING") {
            raise.condition = Some(self.condition()?);
        }
        if self.parser.eat("USING") {
            raise.options = self.list(",", Self::raise_option)?;
        }
        Ok(Statement::Raise(raise))
    }

    fn raise_option(&mut self) -> Result<(RaiseOption, Sql)> {
        let option = self.parser.choose(&RAISE_OPTIONS).ok_or_else(|| self.parser.expected("an option of RAISE"))?;
        self.equals()?;
        Ok((option, self.expression(&[","])?))
    }
}

/// Splits the format of RAISE at each `%`. Two of them stand for the sign itself.
fn around_placeholders(format: &str) -> Vec<String> {
    let (mut parts, mut part, mut chars) = (Vec::new(), String::new(), format.chars().peekable());
    while let Some(c) = chars.next() {
        if c == '%' && chars.next_if_eq(&'%').is_none() {
            parts.push(std::mem::take(&mut part));
        } else {
            part.push(c);
        }
    }
    parts.push(part);
    parts
}
