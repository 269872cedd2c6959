//! Calls a routine: from an expression, for CALL and DO, or for a trigger.

use super::frame::{Frame, Outcome};
use super::{Programs, Result};
use crate::error::{Error, Failure, SqlState, fail};
use crate::functions::environment::Environment;
use crate::functions::routine::{Called, Firing, Interpreter, Run, Site, Stack, Task, Variable};
use crate::schema::{Language, Routine, Row, Type};
use crate::settings::Variables;
use crate::syntax::ast::program::{Body, Sql};
use crate::syntax::ast::{Node, Setting};
use crate::syntax::edition::Edition;
use crate::syntax::parse_body;
use crate::types::{DataType, Dialect, Value};
use engine_mvcc::Transaction;

impl Interpreter for Programs {
    fn interpret(
        &self,
        called: &Called,
        task: Task,
        txn: &mut dyn Transaction,
        run: &Run,
        environment: Environment<'_>,
    ) -> Result<Vec<Value>> {
        let frame = &mut Frame::new(called, txn, run, environment);
        let results = match task {
            Task::Call(args) if called.routine.attributes.is_strict && args.contains(&Value::Null) => {
                called.skip(args, frame)
            }
            Task::Call(args) => called.in_frame(args, frame, |frame| called.run(self, frame, Firing::default())),
            Task::Fire(firing) => called
                .in_frame(Vec::new(), frame, |frame| run.in_trigger(firing.depth, || called.run(self, frame, firing))),
            Task::Check => called.in_frame(Vec::new(), frame, |frame| called.check_body(frame)).map(|()| Vec::new()),
        };
        results.map_err(|failure| match failure {
            // The client would look for the position in its own statement.
            Failure::Sql(error) if error.position.is_some() => {
                Error { position: None, message: format!("{} in the body of {}", error.message, called.name), ..error }
                    .into()
            }
            other => other,
        })
    }
}

impl Called {
    /// That of its grammar. The dialect `orrery` has only the first one.
    pub(super) fn edition(&self) -> Edition {
        if self.routine.dialect == Dialect::Postgres { Edition::of(&self.routine.body) } else { Edition::First }
    }

    /// The results of a strict routine that gets a NULL.
    #[inline(never)]
    fn skip<'a>(&'a self, args: Row, frame: &mut Frame<'a>) -> Result<Vec<Value>> {
        // The arguments must fit their domains, even though the body does not run.
        if self.types.iter().any(|datatype| matches!(datatype, Type::Limited(_))) {
            self.in_frame(args, frame, |_| Ok(()))?;
        }
        Ok(Value::nulls((!self.routine.returns_set).into()).collect())
    }

    /// Runs `work` with the arguments and the settings of the routine.
    fn in_frame<'a, T>(
        &'a self,
        args: Row,
        frame: &mut Frame<'a>,
        work: impl FnOnce(&mut Frame<'a>) -> Result<T>,
    ) -> Result<T> {
        let _nested = frame.run.enter(4)?;
        self.pass(args, frame)?;
        self.configure(frame)?;
        let before = frame.changes.pending.clone();
        let result = work(frame).inspect_err(|_| frame.note_failure());
        // SET LOCAL ends with a routine that has a SET clause for the same setting.
        for (name, _) in &self.routine.attributes.settings {
            frame.undo_settings(&before, |setting| setting.local && setting.name.as_ref() == Some(name));
        }
        result
    }

    #[inline(never)]
    fn pass(&self, args: Row, frame: &mut Frame<'_>) -> Result<()> {
        let mut args = args.into_iter().enumerate();
        for (parameter, datatype) in self.routine.parameters.iter().zip(&self.types) {
            let is_input = parameter.mode.is_input();
            let given = if is_input || self.routine.returns.is_none() { args.next() } else { None };
            if is_input || self.routine.language == Language::PlPgSql {
                let value = match given.filter(|_| is_input) {
                    Some((at, value)) if self.conforming.contains(&at) => frame.convert_unless_null(value, datatype)?,
                    Some((_, value)) => frame.convert(value, datatype)?,
                    None => Value::Null,
                };
                let variable = Variable::new(&parameter.name, datatype.clone(), value);
                frame.outputs.extend(parameter.mode.is_output().then_some(frame.variables.len()));
                frame.variables.push(Variable { label: Some(self.name.clone()), ..variable });
            }
        }
        frame.variables.numbered = frame.variables.len();
        Ok(())
    }

    #[inline(never)]
    fn configure<'a>(&'a self, frame: &mut Frame<'a>) -> Result<()> {
        let Routine { returns_set, dialect, attributes, .. } = &*self.routine;
        (frame.returns, frame.returns_set, frame.is_volatile) =
            (self.returns.as_ref(), *returns_set, self.is_volatile());
        let dialect = (*dialect != frame.environment().dialect()).then(|| ("dialect".into(), dialect.name().into()));
        for (name, value) in dialect.into_iter().chain(attributes.settings.iter().cloned()) {
            match frame.settings().set(&Setting { name: Some(name), value: Some(value), local: true }) {
                // CREATE FUNCTION refuses such a value, but revision 12b0a83 stored it, and ran the routine without it.
                Err(error) if error.state == SqlState::FEATURE_NOT_SUPPORTED => {}
                result => result?,
            }
        }
        let edition = Edition::of(&self.routine.body);
        if edition != frame.environment().variables.map(Variables::edition).unwrap_or_default() {
            frame.settings().set_edition(edition);
        }
        if self.definer.is_some() {
            frame.settings().lookup_mut().definer = self.definer;
        }
        frame.step()
    }

    fn run(&self, programs: &Programs, frame: &mut Frame<'_>, firing: Firing) -> Result<Vec<Value>> {
        let program;
        (program, frame.plans) = programs.get(&self.routine, firing.table, frame)?;
        match &program.body {
            Body::Sql(statements) => {
                let mut last = statements.iter().try_fold(Outcome::default(), |_, sql| {
                    frame.site = Site::Sql(sql.number + 1);
                    frame.execute(sql)
                })?;
                last.rows.truncate(if frame.returns_set { usize::MAX } else { 1 });
                if frame.returns.is_some() {
                    frame.give_rows(last)?;
                }
            }
            Body::PlPgSql(block, precedence) => {
                let variables: &mut Stack = &mut frame.variables;
                (variables.precedence, variables.tables) = (*precedence, firing.tables);
                variables.push(Variable::new("found", DataType::Boolean.into(), false.into()));
                firing.variables.into_iter().for_each(|variable| variables.push(variable));
                frame.block(block)?;
                if frame.needs_value() && frame.results.is_empty() {
                    return fail(SqlState::NO_RETURN, format!("the function {} has ended without RETURN", self.name));
                } else if !frame.returns_set && !frame.outputs.is_empty() {
                    frame.give_outputs()?;
                }
            }
        }
        if !frame.returns_set && frame.results.is_empty() {
            let is_void = self.returns.is_none() && self.routine.language == Language::PlPgSql;
            frame.results.push(is_void.then_some("").into());
        }
        Ok(std::mem::take(&mut frame.results))
    }

    fn check_body(&self, frame: &mut Frame<'_>) -> Result<()> {
        frame.count_parsing(&self.routine.body)?;
        match parse_body(&self.routine.body, self.routine.language, true)?.body {
            Body::Sql(statements) if !self.routine.is_generic() => self.check_sql(&statements, frame),
            _ => Ok(()),
        }
    }

    fn check_sql(&self, statements: &[Sql], frame: &mut Frame<'_>) -> Result<()> {
        // As in PostgreSQL, a write in a function that is not volatile fails only when it runs.
        frame.is_volatile = true;
        let mut last = None;
        for sql in statements {
            let statement = crate::syntax::parse_in_routine(&sql.text, self.edition())?;
            last = if matches!(statement.node, Node::Transaction(_)) { None } else { frame.plan(&statement)? };
        }
        let given = last.as_ref().and_then(|last| last.shape.as_ref()).map_or(&[][..], |shape| &shape.types);
        let wanted = match (&self.returns, given) {
            (None, _) | (Some(Type::Record(_)), [_, ..]) | (Some(Type::Row(_)), [Type::Record(_)]) => return Ok(()),
            (Some(Type::Row(shape)), _) => &shape.types[..],
            (Some(other), _) => std::slice::from_ref(other),
        };
        // A text may be a literal, which fits any type.
        let fits = |(given, wanted): (&Type, &Type)| {
            given
                .datatype()
                .zip(wanted.datatype())
                .is_none_or(|(from, to)| from == DataType::Text || from.assigns_to(to))
        };
        if given.len() == wanted.len() && given.iter().zip(wanted).all(fits) {
            return Ok(());
        }
        let message = format!("the last statement of {} does not return the declared columns and types", self.name);
        fail(SqlState::INVALID_FUNCTION_DEFINITION, message)
    }
}
