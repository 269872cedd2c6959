//! Runs the statements of PL/pgSQL by walking their syntax tree. Each statement and each round of a loop counts as a step.

use super::context::kind_of;
use super::frame::{Caught, Frame, Outcome};
use super::{Result, conditions};
use crate::error::{Error, Failure, Field, SqlState, fail};
use crate::executor::size_of_row;
use crate::functions::routine::Site;
use crate::functions::routine::Variable;
use crate::schema::Type;
use crate::syntax::ast::RoutineType;
use crate::syntax::ast::program::{
    Block, Command, Declaration, Destination, Diagnostic, Level, Located, Loop, OPERAND, Over, Raise, RaiseOption, Sql,
    Statement, Statements, Target,
};
use crate::types::{DataType, Value};

/// Where the execution goes on after a statement.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Flow<'p> {
    Next,
    Exit(Option<&'p str>),
    Continue(Option<&'p str>),
    Return,
}

impl Frame<'_> {
    pub fn block<'p>(&mut self, block: &'p Block) -> Result<Flow<'p>> {
        let site = self.site;
        for Located { line, item: (name, declaration) } in &block.declarations {
            self.site = Site::Declaration(*line);
            self.declare(name, block.label.as_deref(), declaration)?;
        }
        self.site = site;
        let (savepoint, changes) = (self.txn.savepoint(), (!block.handlers.is_empty()).then(|| self.changes.clone()));
        let flow = match self.statements(&block.body) {
            Err(Failure::Sql(error)) if let Some(changes) = changes => {
                let catches = |condition: &Option<SqlState>| conditions::catches(*condition, error.state);
                let Some((_, handler)) = block.handlers.iter().find(|(states, _)| states.iter().any(catches)) else {
                    return Err(error.into());
                };
                self.txn.rollback_to(savepoint);
                self.undo_settings(&changes.pending, |_| true);
                self.changes = changes;
                if engine_base::check::is_on() {
                    let pending = super::settings::pending(self.environment().variables);
                    assert_eq!(
                        pending, self.changes.pending,
                        "a setting has outlived the block that an exception has undone"
                    );
                }
                self.handle(error, handler).inspect(|_| self.site = site)?
            }
            result => result?,
        };
        Ok(if block.label.is_some() && flow == Flow::Exit(block.label.as_deref()) { Flow::Next } else { flow })
    }

    #[inline(never)]
    fn handle<'p>(&mut self, error: Error, handler: &'p [Located<Statement>]) -> Result<Flow<'p>> {
        for (name, text) in [("sqlstate", error.state.code()), ("sqlerrm", &error.message)] {
            self.variables.push(Variable::new(name, DataType::Text.into(), text.into()));
        }
        let outer = self.caught.replace(Caught { error, trace: self.take_failure() });
        let flow = self.statements(handler);
        self.caught = outer;
        flow
    }

    #[inline(never)]
    fn declare(&mut self, name: &str, label: Option<&str>, declaration: &Declaration) -> Result<()> {
        let mut variable =
            Variable { label: label.map(Into::into), ..Variable::new(name, Type::Record(None), Value::Null) };
        match declaration {
            Declaration::Alias(other) => variable.alias_of = Some(self.variables.must_find(None, other)?.slot),
            Declaration::Variable { datatype, is_constant, is_not_null, initial } => {
                (variable.datatype, variable.is_not_null) = (self.declared_type(datatype)?, *is_not_null);
                let initial = initial.as_ref().map(|initial| self.value(initial)).transpose()?;
                variable.value = self.convert(initial.into(), &variable.datatype)?;
                variable.check_assignment(&variable.value)?;
                variable.is_constant = *is_constant;
            }
        }
        self.variables.push(variable);
        self.count_memory()
    }

    fn declared_type(&self, datatype: &RoutineType) -> Result<Type> {
        if let RoutineType::Of(table, name) = datatype
            && let Some(place) = self.variables.find(table.as_ref().map(|table| &*table.name), name)?
        {
            return Ok(self.variables.datatype(place).clone());
        }
        self.bind(|binder| binder.variable_type(datatype))
    }

    fn statements<'p>(&mut self, statements: &'p [Located<Statement>]) -> Result<Flow<'p>> {
        let _nested = self.run.enter(2)?;
        let (visible, outer) = (self.variables.len(), self.site);
        for Located { line, item: statement } in statements {
            self.site = Site::Statement(*line, kind_of(statement));
            self.step()?;
            let flow = match statement {
                Statement::Block(block) => self.block(block),
                Statement::Loop(repetition) => self.repeat(repetition),
                Statement::Choose { operand, branches, otherwise, .. } => {
                    self.choose(operand.as_ref(), branches, otherwise.as_deref()).and_then(|body| self.statements(body))
                }
                other => self.simple(other),
            };
            self.variables.truncate(visible);
            // After an error, the site stays that of the statement that has failed.
            let flow = flow?;
            self.site = outer;
            if flow != Flow::Next {
                return Ok(flow);
            }
        }
        Ok(Flow::Next)
    }

    #[inline(never)]
    fn simple<'p>(&mut self, statement: &'p Statement) -> Result<Flow<'p>> {
        match statement {
            Statement::Block(_) | Statement::Loop(_) | Statement::Choose { .. } => unreachable!("it contains others"),
            Statement::Assign(target, sql) => self.assign_expression(target, sql)?,
            Statement::AssignElement(target, subscript, sql) => self.assign_element(target, subscript, sql)?,
            Statement::Leave { continues, label, condition } => {
                if self.holds(condition.as_ref())? {
                    return Ok(if *continues { Flow::Continue } else { Flow::Exit }(label.as_deref()));
                }
            }
            Statement::Run(command, into) => self.run_into(command, into.as_ref())?,
            Statement::Perform(sql) => self.execute(sql).map(|outcome| self.note(&outcome, true))?,
            Statement::Call(sql, targets) => self.call(sql, targets)?,
            Statement::Diagnostics { items, .. } => {
                items.iter().try_for_each(|(target, item)| self.assign(target, self.diagnostic(*item)?))?;
            }
            Statement::Raise(raise) => self.raise(raise)?,
            Statement::RaiseAgain => {
                let Caught { error, trace } = self.caught()?;
                self.run.calls.fail_at(trace.clone());
                return Err(error.clone().into());
            }
            Statement::Assert(condition, message) => {
                if !self.holds(Some(condition))? {
                    let message = message.as_ref().map(|message| self.text(message)).transpose()?.flatten();
                    return fail(SqlState::ASSERT_FAILURE, message.as_deref().unwrap_or("assertion failed"));
                }
            }
            Statement::Return(sql) => return self.finish(sql.as_ref()).map(|()| Flow::Return),
            Statement::ReturnNext(_) | Statement::ReturnQuery(_) if !self.returns_set => {
                return fail(SqlState::DATATYPE_MISMATCH, "RETURN NEXT and RETURN QUERY need RETURNS SETOF or TABLE");
            }
            Statement::ReturnNext(None) => self.give_outputs()?,
            Statement::ReturnNext(Some(sql)) => self.value(sql).and_then(|value| self.give(value))?,
            Statement::ReturnQuery(command) => {
                let outcome = self.command(command)?;
                self.note(&outcome, true);
                self.give_rows(outcome)?;
            }
        }
        Ok(Flow::Next)
    }

    fn finish(&mut self, sql: Option<&Sql>) -> Result<()> {
        match (sql, self.needs_value()) {
            (Some(sql), true) => self.value(sql).and_then(|value| self.give(value)),
            (None, false) => Ok(()),
            (None, true) => fail(SqlState::SYNTAX_ERROR, "RETURN needs a value"),
            (Some(_), false) => {
                fail(SqlState::DATATYPE_MISMATCH, "RETURN takes no value with void, a set or OUT parameters")
            }
        }
    }

    /// A missing condition holds.
    fn holds(&mut self, condition: Option<&Sql>) -> Result<bool> {
        let Some(condition) = condition else { return Ok(true) };
        let value = self.value(condition)?;
        Ok(self.convert(value, &DataType::Boolean.into())? == true.into())
    }

    #[inline(never)]
    fn choose<'p>(
        &mut self,
        operand: Option<&Sql>,
        branches: &'p [(Sql, Statements)],
        otherwise: Option<&'p [Located<Statement>]>,
    ) -> Result<&'p [Located<Statement>]> {
        if let Some(operand) = operand {
            let value = self.value(operand)?;
            self.variables.push(Variable::new(OPERAND, value.datatype().into(), value));
        }
        for (condition, body) in branches {
            if self.holds(Some(condition))? {
                return Ok(body);
            }
        }
        otherwise.map_or_else(|| fail(SqlState::CASE_NOT_FOUND, "no branch of CASE matches, and it has no ELSE"), Ok)
    }

    #[inline(never)]
    fn repeat<'p>(&mut self, repetition: &'p Loop) -> Result<Flow<'p>> {
        match &repetition.over {
            Over::While(condition) => self.rounds(repetition, &mut |frame| frame.holds(condition.as_ref())),
            Over::Integers { name, is_reverse, bounds } => {
                let (numbers, slot) = (self.integers(bounds, *is_reverse)?, self.variables.len());
                let counter =
                    Variable::new(name, self.environment().dialect().type_for(DataType::Int4).into(), Value::Null);
                self.variables.push(Variable { label: repetition.label.as_ref().map(Into::into), ..counter });
                self.for_each(repetition, numbers, |frame, number| {
                    frame.variables[slot].value = number.into();
                    Ok(())
                })
            }
            Over::Rows(targets, command) => {
                let (shape, rows) = self.command(command)?.into_rows()?;
                let mut memory = self.environment().reservation();
                memory.add(rows.iter().map(|row| size_of_row(row)).sum())?;
                if rows.is_empty() {
                    self.assign_row(targets, &shape, None)?;
                }
                self.for_each(repetition, rows.into_iter(), |frame, row| frame.assign_row(targets, &shape, Some(row)))
            }
            Over::Elements(targets, sql) => match self.value(sql)? {
                Value::Array(elements) => {
                    self.for_each(repetition, elements.iter(), |frame, element| match &targets[..] {
                        [target] => frame.assign(target, element.clone()),
                        _ => frame.assign_each(targets, element.parts().to_vec()),
                    })
                }
                Value::Null => fail(SqlState::NULL_NOT_ALLOWED, "the array of FOREACH is NULL"),
                _ => fail(SqlState::DATATYPE_MISMATCH, "FOREACH needs an array"),
            },
        }
    }

    fn integers(&mut self, bounds: &Sql, is_reverse: bool) -> Result<impl Iterator<Item = i64> + use<>> {
        let [Value::Integer(first), Value::Integer(last), Value::Integer(step)] = self.execute(bounds)?.only_row()?[..]
        else {
            return fail(SqlState::NULL_NOT_ALLOWED, "a bound or the step of FOR is NULL");
        };
        if step <= 0 {
            return fail(SqlState::INVALID_PARAMETER_VALUE, "the step of FOR must be greater than 0");
        }
        let numbers = std::iter::successors(Some(first), move |n| n.checked_add(if is_reverse { -step } else { step }));
        Ok(numbers.take_while(move |&n| if is_reverse { n >= last } else { n <= last }))
    }

    fn for_each<'p, T>(
        &mut self,
        repetition: &'p Loop,
        items: impl Iterator<Item = T>,
        assign: impl Fn(&mut Self, T) -> Result<()>,
    ) -> Result<Flow<'p>> {
        let mut items = items.peekable();
        let is_found = items.peek().is_some();
        let next = &mut |frame: &mut Self| items.next().map_or(Ok(false), |item| assign(frame, item).map(|()| true));
        self.rounds(repetition, next).inspect(|_| self.set_found(is_found))
    }

    fn rounds<'p>(
        &mut self,
        repetition: &'p Loop,
        next: &mut dyn FnMut(&mut Self) -> Result<bool>,
    ) -> Result<Flow<'p>> {
        let is_meant = |label: Option<&str>| label.is_none() || label == repetition.label.as_deref();
        while next(self)? {
            self.step()?;
            match self.statements(&repetition.body)? {
                Flow::Next => {}
                Flow::Continue(label) if is_meant(label) => {}
                Flow::Exit(label) if is_meant(label) => break,
                flow => return Ok(flow),
            }
        }
        Ok(Flow::Next)
    }

    fn command(&mut self, command: &Command) -> Result<Outcome> {
        match command {
            Command::Static(sql) => self.execute(sql),
            Command::Dynamic(sql) => self.execute_text(sql),
        }
    }

    fn note(&mut self, outcome: &Outcome, sets_found: bool) {
        self.row_count = outcome.count.unwrap_or(0);
        if sets_found && outcome.count.is_some() {
            self.set_found(self.row_count > 0);
        }
    }

    fn run_into(&mut self, command: &Command, into: Option<&Destination>) -> Result<()> {
        let (outcome, is_static) = (self.command(command)?, matches!(command, Command::Static(_)));
        self.note(&outcome, is_static);
        let Some(Destination { targets, is_strict }) = into else {
            if is_static && outcome.shape.is_some() {
                let error = Error::new(SqlState::SYNTAX_ERROR, "the rows of a query have no destination");
                return Err(error.with_hint("write INTO, or PERFORM instead of SELECT").into());
            }
            return Ok(());
        };
        let takes_one = *is_strict || is_static && outcome.is_write;
        let (shape, rows) = outcome.into_rows()?;
        self.row_count = self.row_count.min(if is_static { 1 } else { u64::MAX });
        match rows.len() {
            0 if *is_strict => fail(SqlState::NO_DATA_FOUND, "query returned no rows"),
            2.. if takes_one => fail(SqlState::TOO_MANY_ROWS, "query returned more than one row"),
            _ => self.assign_row(targets, &shape, rows.into_iter().next()),
        }
    }

    fn call(&mut self, sql: &Sql, targets: &[Option<Target>]) -> Result<()> {
        let Outcome { rows, outputs, .. } = self.execute(sql)?;
        for (position, value) in outputs.into_iter().zip(rows.into_iter().flatten()) {
            let Some(Some(target)) = targets.get(position) else {
                return fail(SqlState::SYNTAX_ERROR, format!("argument {} of CALL must be a variable", position + 1));
            };
            self.assign(target, value)?;
        }
        Ok(())
    }

    fn caught(&self) -> Result<&Caught> {
        let message = "RAISE alone and GET STACKED DIAGNOSTICS must be in an exception handler";
        self.caught.as_ref().map_or_else(|| fail(SqlState::NO_ACTIVE_HANDLER, message), Ok)
    }

    fn diagnostic(&self, item: Diagnostic) -> Result<Value> {
        Ok(match item {
            Diagnostic::RowCount => Value::Integer(self.row_count as i64),
            Diagnostic::Context => self.describe(&self.trace())?.into(),
            Diagnostic::ErrorContext => self.describe(&self.caught()?.trace)?.into(),
            Diagnostic::State => self.caught()?.error.state.code().into(),
            Diagnostic::Message => self.caught()?.error.message.as_str().into(),
            Diagnostic::Hint => self.caught()?.error.hint.as_deref().unwrap_or_default().into(),
            Diagnostic::Field(field) => self.caught()?.error.field(field).unwrap_or_default().into(),
        })
    }

    fn text(&mut self, sql: &Sql) -> Result<Option<String>> {
        Ok(match self.value(sql)? {
            Value::Null => None,
            value => Some(value.shown_to(self.caller())?.to_string()),
        })
    }

    #[inline(never)]
    fn raise(&mut self, Raise { level, condition, format, args, options }: &Raise) -> Result<()> {
        let mut message = format.first().cloned();
        for (arg, after) in args.iter().zip(format.iter().skip(1)) {
            message.get_or_insert_default().extend([self.text(arg)?.as_deref().unwrap_or("<NULL>"), after]);
        }
        let (mut condition, mut hint, mut fields) = (condition.clone(), None, Vec::new());
        for (option, sql) in options {
            let Some(text) = self.text(sql)? else {
                return fail(SqlState::NULL_NOT_ALLOWED, "an option of RAISE is NULL");
            };
            match *option {
                RaiseOption::Message => message = Some(text),
                RaiseOption::State => condition = Some((SqlState::of_program(&text)?, text)),
                RaiseOption::Hint => hint = Some(text),
                RaiseOption::Field(field) => fields.push((field, text)),
            }
        }
        let (state, name) =
            condition.unwrap_or_else(|| (SqlState::RAISE_EXCEPTION, SqlState::RAISE_EXCEPTION.to_string()));
        let error = Error { hint, ..Error::new(state, message.unwrap_or(name)) };
        let error = fields.into_iter().fold(error, |error, (field, text)| error.with_field(field, text));
        match (level, self.environment().variables) {
            (Level::Exception, _) => return Err(error.into()),
            (Level::Notice(severity), Some(variables)) => {
                let parts = [Some(error.message.as_str()), error.field(Field::Detail), error.hint.as_deref()];
                variables.tell(*severity, parts.into_iter().flatten().collect::<Vec<_>>().join("; "));
            }
            _ => {}
        }
        Ok(())
    }
}
