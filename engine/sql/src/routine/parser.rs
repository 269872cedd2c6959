//! Parses the body of a routine by recursive descent. Each expression becomes the text of a query.

use super::conditions;
use super::frame::Sql;
use super::lexer::Tokens;
use super::program::{
    Block, Command, Declaration, Destination, Diagnostic, Level, Loop, OPERAND, Over, Program, Raise, RaiseOption,
    Statement, Target,
};
use crate::error::notice::Severity;
use crate::error::{Error, Field, SqlState};
use crate::functions::routine::Precedence;
use crate::syntax::ast::Expr;
use crate::syntax::{parse_expression, parse_in_routine, parse_type};
use crate::types::Value;

type Result<T> = std::result::Result<T, Error>;

/// The maximum nesting of blocks, conditions and loops.
const MAX_DEPTH: usize = 48;

pub(super) struct Parser<'t> {
    tokens: Tokens<'t>,
    /// Whether to report syntax errors in the SQL too.
    checks: bool,
    /// The enclosing statements, each with its label and whether it is a loop.
    around: Vec<(Option<String>, bool)>,
}

impl<'t> Parser<'t> {
    pub fn new(body: &'t str, checks: bool) -> Result<Self> {
        Ok(Self { tokens: Tokens::new(body)?, checks, around: Vec::new() })
    }

    pub fn sql_body(mut self) -> Result<Program> {
        let mut statements = Vec::new();
        while !self.tokens.is("") {
            if !self.tokens.take(";") {
                statements.push(if self.tokens.take("RETURN") { self.expression(&[]) } else { self.query(&[]) }?);
            }
        }
        Ok(Program::Sql(statements))
    }

    pub fn plpgsql_body(mut self) -> Result<Program> {
        let precedence = self.one_of([
            ("# variable_conflict use_column", Precedence::Column),
            ("# variable_conflict use_variable", Precedence::Variable),
            ("# variable_conflict error", Precedence::None),
        ]);
        let label = self.label()?;
        self.around.push((label.clone(), false));
        let block = self.block(label)?;
        self.tokens.take(";");
        if !self.tokens.is("") {
            return Err(self.tokens.expected("the end"));
        }
        Ok(Program::PlPgSql(block, precedence.unwrap_or(Precedence::None)))
    }

    fn one_of<T, const N: usize>(&mut self, choices: [(&str, T); N]) -> Option<T> {
        choices.into_iter().find(|(words, _)| self.tokens.take(words)).map(|(_, meaning)| meaning)
    }

    fn list<T>(&mut self, separator: &str, item: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.tokens.take(separator) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn sql(&self, text: impl AsRef<str>) -> Result<Sql> {
        let text = text.as_ref().to_string();
        // What is only unsupported may be in a branch that never runs.
        match self.checks.then(|| parse_in_routine(&text)) {
            Some(Err(error)) if error.state == SqlState::SYNTAX_ERROR => {
                Err(Error { message: format!("{} in {text:?}", error.message), position: None, ..error })
            }
            _ => Ok(Sql::new(text)),
        }
    }

    fn text(&mut self, ends: &[&str]) -> Result<&'t str> {
        Some(self.tokens.until(ends)).filter(|text| !text.is_empty()).ok_or_else(|| self.tokens.expected("SQL"))
    }

    fn query(&mut self, ends: &[&str]) -> Result<Sql> {
        self.text(ends).and_then(|text| self.sql(text))
    }

    fn expression(&mut self, ends: &[&str]) -> Result<Sql> {
        self.text(ends).and_then(|text| self.sql(format!("SELECT {text}")))
    }

    fn expression_after(&mut self, word: &str) -> Result<Option<Sql>> {
        self.tokens.take(word).then(|| self.expression(&[])).transpose()
    }

    fn optional_expression(&mut self, end: &str) -> Result<Option<Sql>> {
        (!self.tokens.is(end)).then(|| self.expression(&[end])).transpose()
    }

    fn literal(&mut self) -> Result<String> {
        let Ok(Expr::Literal(Value::Text(text))) = parse_expression(self.tokens.peek()) else {
            return Err(self.tokens.expected("a text in quotes"));
        };
        self.tokens.at += 1;
        Ok(text.into())
    }

    fn equals(&mut self) -> Result<()> {
        if self.tokens.take("=") { Ok(()) } else { self.tokens.expect(":=") }
    }

    fn label(&mut self) -> Result<Option<String>> {
        if !self.tokens.take("<<") {
            return Ok(None);
        }
        let label = self.tokens.name()?;
        self.tokens.expect(">>").map(|()| Some(label))
    }

    fn end(&mut self, words: &str, label: Option<&str>) -> Result<()> {
        self.tokens.expect(words)?;
        if !self.tokens.is_any(&["", ";"]) && label != Some(&self.tokens.name()?) {
            self.tokens.at -= 1;
            return Err(self.tokens.expected(label.unwrap_or(";")));
        }
        Ok(())
    }

    fn block(&mut self, label: Option<String>) -> Result<Block> {
        let (mut declarations, mut handlers) = (Vec::new(), Vec::new());
        while self.tokens.take("DECLARE") {
            while !self.tokens.is_any(&["BEGIN", "DECLARE"]) {
                declarations.push((self.tokens.name()?, self.declaration()?));
                self.tokens.expect(";")?;
            }
        }
        self.tokens.expect("BEGIN")?;
        let body = self.statements()?;
        while self.tokens.take(if handlers.is_empty() { "EXCEPTION WHEN" } else { "WHEN" }) {
            let caught =
                |this: &mut Self| Ok(if this.tokens.take("OTHERS") { None } else { Some(this.condition()?.0) });
            let states = self.list("OR", caught)?;
            self.tokens.expect("THEN")?;
            handlers.push((states, self.statements()?));
        }
        self.end("END", label.as_deref())?;
        Ok(Block { label, declarations, body, handlers })
    }

    fn declaration(&mut self) -> Result<Declaration> {
        if self.tokens.take("ALIAS FOR") {
            return self.tokens.name().map(Declaration::Alias);
        }
        if self.tokens.is_any(&["CURSOR", "REFCURSOR", "SCROLL", "NO SCROLL"]) {
            return Err(no_cursors());
        }
        let is_constant = self.tokens.take("CONSTANT");
        let datatype = parse_type(self.text(&["NOT", ":=", "=", "DEFAULT"])?)?;
        let is_not_null = self.tokens.take("NOT NULL");
        if !self.tokens.is(";") && !self.tokens.take("DEFAULT") {
            self.equals()?;
        }
        let initial = self.optional_expression(";")?.map(Box::new);
        Ok(Declaration::Variable { datatype: Box::new(datatype), is_constant, is_not_null, initial })
    }

    fn condition(&mut self) -> Result<(SqlState, String)> {
        let name = if self.tokens.take("SQLSTATE") { self.literal() } else { self.tokens.name() }?;
        Ok((conditions::state(&name)?, name))
    }

    fn statements(&mut self) -> Result<Vec<Statement>> {
        if self.around.len() > MAX_DEPTH {
            let message = format!("the body nests more than {MAX_DEPTH} statements");
            return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, message));
        }
        let mut statements = Vec::new();
        while !self.tokens.is_any(&["", "END", "ELSE", "ELSIF", "ELSEIF", "WHEN", "EXCEPTION"]) {
            if !self.tokens.take("NULL") {
                statements.push(self.statement()?);
            }
            self.tokens.expect(";")?;
        }
        Ok(statements)
    }

    fn statement(&mut self) -> Result<Statement> {
        let label = self.label()?;
        let is_loop = self.tokens.is_any(&["LOOP", "WHILE", "FOR", "FOREACH"]);
        self.around.push((label.clone(), is_loop));
        let statement = match () {
            () if is_loop => self.repetition(label),
            () if label.is_some() || self.tokens.is_any(&["DECLARE", "BEGIN"]) => {
                self.block(label).map(Statement::Block)
            }
            () if self.tokens.take("IF") => self.conditional(),
            () if self.tokens.take("CASE") => self.case(),
            () => self.simple(),
        };
        self.around.pop();
        statement
    }

    /// A statement that contains no others.
    #[inline(never)]
    fn simple(&mut self) -> Result<Statement> {
        Ok(match () {
            () if matches!(self.tokens.get(self.tokens.at + 1), ":=" | "=" | "." | "[") => self.assignment()?,
            () if self.tokens.take("EXIT") => self.leave(false)?,
            () if self.tokens.take("CONTINUE") => self.leave(true)?,
            () if self.tokens.take("RETURN NEXT") => Statement::ReturnNext(self.optional_expression(";")?),
            () if self.tokens.take("RETURN QUERY") => Statement::ReturnQuery(self.command()?),
            () if self.tokens.take("RETURN") => Statement::Return(self.optional_expression(";")?),
            () if self.tokens.take("PERFORM") => Statement::Perform(self.expression(&[])?),
            () if self.tokens.take("ASSERT") => {
                Statement::Assert(self.expression(&[","])?, self.expression_after(",")?)
            }
            () if self.tokens.take("RAISE") => self.raise()?,
            () if self.tokens.take("GET") => self.diagnostics()?,
            () if self.tokens.take("EXECUTE") => self.dynamic().map(|(command, into)| Statement::Run(command, into))?,
            () if self.tokens.is("CALL") => self.call()?,
            () if self.tokens.is_any(&["OPEN", "FETCH", "MOVE", "CLOSE"]) => return Err(no_cursors()),
            () => self.plain()?,
        })
    }

    fn target(&mut self) -> Result<Target> {
        let name = self.tokens.name()?;
        Ok(if self.tokens.take(".") {
            Target { qualifier: Some(name), name: self.tokens.name()? }
        } else {
            Target { qualifier: None, name }
        })
    }

    fn assignment(&mut self) -> Result<Statement> {
        let target = self.target()?;
        if self.tokens.take("[") {
            let subscript = self.expression(&["]"])?;
            self.tokens.expect("]")?;
            self.equals()?;
            return Ok(Statement::AssignElement(target, subscript, self.expression(&[])?));
        }
        self.equals()?;
        Ok(Statement::Assign(target, self.expression(&[])?))
    }

    fn conditional(&mut self) -> Result<Statement> {
        let mut branches = Vec::new();
        while branches.is_empty() || self.tokens.take("ELSIF") || self.tokens.take("ELSEIF") {
            let condition = self.expression(&["THEN"])?;
            self.tokens.expect("THEN")?;
            branches.push((condition, self.statements()?));
        }
        let otherwise = Some(if self.tokens.take("ELSE") { self.statements()? } else { Vec::new() });
        self.tokens.expect("END IF").map(|()| Statement::Choose { operand: None, branches, otherwise })
    }

    fn case(&mut self) -> Result<Statement> {
        let operand = self.optional_expression("WHEN")?;
        let test = operand.as_ref().map_or_else(String::new, |_| format!("{OPERAND:?} IN "));
        self.tokens.expect("WHEN")?;
        let branches = self.list("WHEN", |this| {
            let text = this.text(&["THEN"])?;
            this.tokens.expect("THEN")?;
            Ok((this.sql(format!("SELECT {test}({text})"))?, this.statements()?))
        })?;
        let otherwise = self.tokens.take("ELSE").then(|| self.statements()).transpose()?;
        self.tokens.expect("END CASE").map(|()| Statement::Choose { operand, branches, otherwise })
    }

    fn repetition(&mut self, label: Option<String>) -> Result<Statement> {
        let over = match () {
            () if self.tokens.take("WHILE") => Over::While(Some(self.expression(&["LOOP"])?)),
            () if self.tokens.take("FOR") => self.range()?,
            () if self.tokens.take("FOREACH") => {
                let targets = self.list(",", Self::target)?;
                if self.tokens.is("SLICE") {
                    return Err(Error::unsupported("FOREACH with SLICE"));
                }
                self.tokens.expect("IN ARRAY")?;
                Over::Elements(targets, self.expression(&["LOOP"])?)
            }
            () => Over::While(None),
        };
        self.tokens.expect("LOOP")?;
        let body = self.statements()?;
        self.end("END LOOP", label.as_deref())?;
        Ok(Statement::Loop(Loop { label, over, body }))
    }

    /// What follows FOR.
    fn range(&mut self) -> Result<Over> {
        let mut targets = self.list(",", Self::target)?;
        self.tokens.expect("IN")?;
        let (start, is_reverse) = (self.tokens.at, self.tokens.take("REVERSE"));
        let first = self.text(&["..", "LOOP"])?;
        if !matches!(targets[..], [Target { qualifier: None, .. }]) || !self.tokens.take("..") {
            self.tokens.at = start;
            return Ok(Over::Rows(targets, self.command()?));
        }
        let last = self.text(&["BY", "LOOP"])?;
        let step = if self.tokens.take("BY") { self.text(&["LOOP"])? } else { "1" };
        let bounds = self.sql(format!("SELECT ({first})::int, ({last})::int, ({step})::int"))?;
        Ok(Over::Integers { name: targets.remove(0).name, is_reverse, bounds })
    }

    fn leave(&mut self, continues: bool) -> Result<Statement> {
        let label = (!self.tokens.is_any(&[";", "WHEN"])).then(|| self.tokens.name()).transpose()?;
        let meant = self.around.iter().rfind(|(own, is_loop)| if label.is_some() { *own == label } else { *is_loop });
        if meant.is_none_or(|(_, is_loop)| continues && !is_loop) {
            let message = "EXIT and CONTINUE must be in a loop, and their label must be that of an enclosing one";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message));
        }
        Ok(Statement::Leave { continues, label, condition: self.expression_after("WHEN")? })
    }

    /// The query of FOR or RETURN QUERY.
    fn command(&mut self) -> Result<Command> {
        if !self.tokens.take("EXECUTE") {
            return self.query(&["LOOP"]).map(Command::Static);
        }
        let (command, None) = self.dynamic()? else { return Err(self.tokens.expected("EXECUTE without INTO")) };
        Ok(command)
    }

    fn dynamic(&mut self) -> Result<(Command, Option<Destination>)> {
        let mut text = format!("SELECT ({})::text", self.text(&["INTO", "USING", "LOOP"])?);
        let into = self.destination()?;
        if self.tokens.take("USING") {
            text = format!("{text}, {}", self.text(&["INTO", "LOOP"])?);
        }
        Ok((Command::Dynamic(self.sql(text)?), if into.is_some() { into } else { self.destination()? }))
    }

    fn destination(&mut self) -> Result<Option<Destination>> {
        if !self.tokens.take("INTO") {
            return Ok(None);
        }
        Ok(Some(Destination { is_strict: self.tokens.take("STRICT"), targets: self.list(",", Self::target)? }))
    }

    /// A statement of SQL. INTO can stand anywhere in it.
    fn plain(&mut self) -> Result<Statement> {
        let start = self.tokens.at;
        loop {
            self.tokens.until(&["INSERT INTO", "MERGE INTO", "INTO"]);
            if !self.tokens.take("INSERT INTO") && !self.tokens.take("MERGE INTO") {
                break;
            }
        }
        let (before, into, after) = (self.tokens.since(start), self.destination()?, self.tokens.until(&[]));
        Ok(Statement::Run(Command::Static(self.sql(format!("{before} {after}"))?), into))
    }

    fn call(&mut self) -> Result<Statement> {
        let start = self.tokens.at;
        self.tokens.until(&["("]);
        self.tokens.expect("(")?;
        let targets = self.list(",", |this| {
            let (start, target) = (this.tokens.at, this.target());
            let target = target.ok().filter(|_| this.tokens.is_any(&[",", ")"]));
            this.tokens.at = start;
            this.tokens.until(&[",", ")"]);
            Ok(target)
        })?;
        self.tokens.expect(")")?;
        Ok(Statement::Call(self.sql(self.tokens.since(start))?, targets))
    }

    fn diagnostics(&mut self) -> Result<Statement> {
        let _ = self.tokens.take("CURRENT") || self.tokens.take("STACKED");
        self.tokens.expect("DIAGNOSTICS")?;
        let items = self.list(",", |this| {
            let target = this.target()?;
            this.equals()?;
            let item = this.one_of([
                ("ROW_COUNT", Diagnostic::RowCount),
                ("RETURNED_SQLSTATE", Diagnostic::State),
                ("MESSAGE_TEXT", Diagnostic::Message),
                ("PG_EXCEPTION_HINT", Diagnostic::Hint),
                ("PG_EXCEPTION_DETAIL", Diagnostic::Field(Field::Detail)),
                ("SCHEMA_NAME", Diagnostic::Field(Field::Schema)),
                ("TABLE_NAME", Diagnostic::Field(Field::Table)),
                ("COLUMN_NAME", Diagnostic::Field(Field::Column)),
                ("PG_DATATYPE_NAME", Diagnostic::Field(Field::DataType)),
                ("CONSTRAINT_NAME", Diagnostic::Field(Field::Constraint)),
            ]);
            Ok((target, item.ok_or_else(|| Error::unsupported(format!("GET DIAGNOSTICS of {}", this.tokens.peek())))?))
        });
        items.map(Statement::Diagnostics)
    }

    fn raise(&mut self) -> Result<Statement> {
        if self.tokens.is(";") {
            return Ok(Statement::RaiseAgain);
        }
        let level = self.one_of([
            ("DEBUG", Level::Notice(Severity::Debug)),
            ("LOG", Level::Notice(Severity::Log)),
            ("INFO", Level::Notice(Severity::Info)),
            ("NOTICE", Level::Notice(Severity::Notice)),
            ("WARNING", Level::Notice(Severity::Warning)),
            ("EXCEPTION", Level::Exception),
        ]);
        let mut raise = Raise { level: level.unwrap_or_default(), ..Raise::default() };
        if self.tokens.is_text() {
            // A long text continues on the next line.
            let mut format = String::new();
            while self.tokens.is_text() {
                format += &self.literal()?;
            }
            raise.format = around_placeholders(&format);
            for _ in 1..raise.format.len() {
                if !self.tokens.take(",") {
                    return Err(self.tokens.expected("an argument for each % of RAISE"));
                }
                raise.args.push(self.expression(&[",", "USING"])?);
            }
        } else if !self.tokens.is("USING") {
            raise.condition = Some(self.condition()?);
        }
        if self.tokens.take("USING") {
            raise.options = self.list(",", Self::raise_option)?;
        }
        Ok(Statement::Raise(raise))
    }

    fn raise_option(&mut self) -> Result<(RaiseOption, Sql)> {
        let option = self.one_of([
            ("MESSAGE", RaiseOption::Message),
            ("ERRCODE", RaiseOption::State),
            ("HINT", RaiseOption::Hint),
            ("DETAIL", RaiseOption::Field(Field::Detail)),
            ("SCHEMA", RaiseOption::Field(Field::Schema)),
            ("TABLE", RaiseOption::Field(Field::Table)),
            ("COLUMN", RaiseOption::Field(Field::Column)),
            ("DATATYPE", RaiseOption::Field(Field::DataType)),
            ("CONSTRAINT", RaiseOption::Field(Field::Constraint)),
        ]);
        let option = option.ok_or_else(|| self.tokens.expected("an option of RAISE"))?;
        self.equals()?;
        Ok((option, self.expression(&[","])?))
    }
}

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

fn no_cursors() -> Error {
    Error::unsupported("a cursor in PL/pgSQL").with_hint("write FOR row IN query LOOP")
}
