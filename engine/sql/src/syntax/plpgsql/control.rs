//! The statements of PL/pgSQL that contain others: blocks, conditions and loops.

use super::{BodyParser, Enclosing};
use crate::error::{Error, SqlState};
use crate::syntax::ast::program::{Block, Declaration, Located, Loop, OPERAND, Over, Statement, Statements, Target};
use crate::syntax::grammar::routine::datatype;
use crate::syntax::{Result, TokenKind};

/// The maximum nesting of blocks, conditions and loops.
const MAX_DEPTH: usize = 48;

impl BodyParser<'_> {
    /// `<<label>>`, if it comes next.
    pub(super) fn label(&mut self) -> Result<Option<String>> {
        if !self.parser.eat("<<") {
            return Ok(None);
        }
        let label = self.name()?;
        self.parser.expect(">>").map(|()| Some(label))
    }

    /// The words that end a statement. The error names all of them, because a lone END often belongs to an outer statement.
    fn close(&mut self, words: &str) -> Result<()> {
        if self.parser.eat(words) { Ok(()) } else { Err(self.parser.expected(words)) }
    }

    /// The words that end a block or a loop, and perhaps its label again.
    fn end(&mut self, words: &str, label: Option<&str>) -> Result<()> {
        self.close(words)?;
        if self.parser.at_end() {
            return Ok(());
        }
        if label.is_none() || self.parser.peek().name().as_deref() != label {
            return Err(self.parser.expected(label.unwrap_or("\";\"")));
        }
        self.parser.advance();
        Ok(())
    }

    pub(super) fn block(&mut self, label: Option<String>) -> Result<Block> {
        let (mut declarations, mut handlers) = (Vec::new(), Vec::new());
        while self.parser.eat("DECLARE") {
            while !self.parser.at_any(&["BEGIN", "DECLARE"]) {
                declarations.push(Located { line: self.line(), item: (self.name()?, self.declaration()?) });
                self.parser.expect(";")?;
            }
        }
        self.parser.expect("BEGIN")?;
        let body = self.statements()?;
        while self.parser.eat(if handlers.is_empty() { "EXCEPTION WHEN" } else { "WHEN" }) {
            let caught = |this: &mut Self| Ok(if this.parser.eat("OTHERS") { None } else { Some(this.condition()?.0) });
            let states = self.list("OR", caught)?;
            self.parser.expect("THEN")?;
            handlers.push((states, self.statements()?));
        }
        self.end("END", label.as_deref())?;
        Ok(Block { label, declarations, body, handlers })
    }

    /// What follows the name of a new variable.
    #[inline(never)]
    fn declaration(&mut self) -> Result<Declaration> {
        if self.parser.eat("ALIAS FOR") {
            return self.name().map(Declaration::Alias);
        }
        if self.parser.at_any(&["CURSOR", "REFCURSOR", "SCROLL", "NO SCROLL"]) {
            return Err(self.no_cursors());
        }
        let is_constant = self.parser.eat("CONSTANT");
        let datatype = Box::new(datatype(&mut self.parser)?);
        if self.parser.at("COLLATE") {
            return Err(self.parser.unsupported("COLLATE for a variable"));
        }
        let is_not_null = self.parser.eat("NOT NULL");
        if !self.parser.at(";") && !self.parser.eat("DEFAULT") {
            self.equals()?;
        }
        Ok(Declaration::Variable { datatype, is_constant, is_not_null, initial: self.optional_expression(";")? })
    }

    fn statements(&mut self) -> Result<Statements> {
        if self.around.len() > MAX_DEPTH {
            let message = format!("the body nests more than {MAX_DEPTH} statements");
            return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, message));
        }
        let mut statements = Vec::new();
        while self.parser.peek().kind != TokenKind::End
            && !self.parser.at_any(&["END", "ELSE", "ELSIF", "ELSEIF", "WHEN", "EXCEPTION"])
        {
            if !self.parser.eat("NULL") {
                statements.push(self.statement()?);
            }
            self.parser.expect(";")?;
        }
        Ok(statements)
    }

    fn statement(&mut self) -> Result<Located<Statement>> {
        let (label, line) = (self.label()?, self.line());
        let is_loop = self.parser.at_any(&["LOOP", "WHILE", "FOR", "FOREACH"]);
        self.around.push(Enclosing { label: label.clone(), is_loop });
        let statement = if is_loop {
            self.repetition(label)
        } else if label.is_some() || self.parser.at_any(&["DECLARE", "BEGIN"]) {
            self.block(label).map(Statement::Block)
        } else if self.parser.eat("IF") {
            self.conditional()
        } else if self.parser.eat("CASE") {
            self.case()
        } else {
            self.simple()
        };
        self.around.pop();
        Ok(Located { line, item: statement? })
    }

    /// What follows IF.
    fn conditional(&mut self) -> Result<Statement> {
        let mut branches = Vec::new();
        while branches.is_empty() || self.parser.eat_any(&["ELSIF", "ELSEIF"]).is_some() {
            let condition = self.expression(&["THEN"])?;
            self.parser.expect("THEN")?;
            branches.push((condition, self.statements()?));
        }
        let otherwise = Some(if self.parser.eat("ELSE") { self.statements()? } else { Vec::new() });
        self.close("END IF")?;
        Ok(Statement::Choose { is_case: false, operand: None, branches, otherwise })
    }

    /// What follows CASE.
    fn case(&mut self) -> Result<Statement> {
        let operand = self.optional_expression("WHEN")?;
        let test = operand.as_ref().map_or_else(String::new, |_| format!("{OPERAND:?} IN "));
        self.parser.expect("WHEN")?;
        let branches = self.list("WHEN", |this| {
            let text = this.text(&["THEN"])?;
            this.parser.expect("THEN")?;
            Ok((this.sql(format!("SELECT {test}({text})"))?, this.statements()?))
        })?;
        let otherwise = self.parser.eat("ELSE").then(|| self.statements()).transpose()?;
        self.close("END CASE")?;
        Ok(Statement::Choose { is_case: true, operand, branches, otherwise })
    }

    fn repetition(&mut self, label: Option<String>) -> Result<Statement> {
        let over = match self.parser.eat_any(&["WHILE", "FOR", "FOREACH"]) {
            Some("WHILE") => Over::While(Some(self.expression(&["LOOP"])?)),
            Some("FOR") => self.range()?,
            Some(_) => self.elements()?,
            None => Over::While(None),
        };
        self.parser.expect("LOOP")?;
        let body = self.statements()?;
        self.end("END LOOP", label.as_deref())?;
        Ok(Statement::Loop(Loop { label, over, body }))
    }

    /// What follows FOR. Only the two dots tell `1..n` from a query.
    fn range(&mut self) -> Result<Over> {
        let mut targets = self.list(",", Self::target)?;
        self.parser.expect("IN")?;
        let (start, is_reverse) = (self.parser.mark(), self.parser.eat("REVERSE"));
        let first = self.text(&["..", "LOOP"])?;
        if !matches!(targets[..], [Target { qualifier: None, .. }]) || !self.parser.eat("..") {
            self.parser.rewind(start);
            return Ok(Over::Rows(targets, self.command()?));
        }
        let last = self.text(&["BY", "LOOP"])?;
        let step = if self.parser.eat("BY") { self.text(&["LOOP"])? } else { "1" };
        let bounds = self.sql(format!("SELECT ({first})::int, ({last})::int, ({step})::int"))?;
        Ok(Over::Integers { name: targets.remove(0).name, is_reverse, bounds })
    }

    /// What follows FOREACH.
    fn elements(&mut self) -> Result<Over> {
        let targets = self.list(",", Self::target)?;
        if self.parser.at("SLICE") {
            return Err(self.parser.unsupported("FOREACH with SLICE"));
        }
        self.parser.expect("IN ARRAY")?;
        Ok(Over::Elements(targets, self.expression(&["LOOP"])?))
    }
}
