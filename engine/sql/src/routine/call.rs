//! Calls a routine: from an expression, for CALL and DO, or for a trigger.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::frame::{Frame, Outcome, Sql};
use super::parser::Parser;
use super::program::Program;
use super::variable::{Stack, TransitionTable, Variable};
use super::{Programs, Result, Run};
use crate::catalog::Catalog;
use crate::error::{Error, Failure, SqlState, fail};
use crate::plan::Environment;
use crate::schema::{Attributes, Declared, Language, Routine, Row, Shape, Type};
use crate::syntax::ast::{Node, Setting};
use crate::types::{DataType, SmolStr, Value, Volatility};
use engine_mvcc::{Transaction, without_writes};

/// A routine in a plan, with its types resolved.
#[derive(Clone, Debug)]
pub struct Called {
    pub(crate) name: SmolStr,
    pub(crate) routine: Arc<Routine>,
    /// Those of all parameters.
    pub(crate) types: Vec<Type>,
    /// `None` is `void`.
    pub(crate) returns: Option<Type>,
    /// Whether the plan takes its results as rows. In FROM, a single result is a row too.
    pub(crate) gives_rows: bool,
    /// The positions of the arguments that are known to have the domain of their parameter. They may be the NULL of an outer join.
    pub(crate) conforming: Vec<usize>,
    /// For a statement without a [`Run`], such as CREATE INDEX.
    pub(crate) programs: Arc<Programs>,
}

impl PartialEq for Called {
    fn eq(&self, other: &Self) -> bool {
        (self.routine.id, &self.types, self.gives_rows) == (other.routine.id, &other.types, other.gives_rows)
    }
}

/// What a trigger function gets instead of arguments.
#[derive(Default)]
pub(crate) struct Firing {
    pub table: u32,
    pub variables: Vec<Variable>,
    pub tables: Vec<TransitionTable>,
}

pub(super) fn parse(routine: &Routine, checks: bool) -> Result<Program> {
    let parser = Parser::new(&routine.body, checks)?;
    Ok(if routine.language == Language::Sql { parser.sql_body() } else { parser.plpgsql_body() }?)
}

/// The procedure for DO.
pub(crate) fn anonymous(body: &str, environment: Environment<'_>) -> Called {
    let routine = Arc::new(Routine {
        id: 0,
        parameters: Vec::new(),
        returns: None,
        returns_set: false,
        language: Language::PlPgSql,
        body: body.into(),
        dialect: environment.dialect(),
        attributes: Attributes::default(),
    });
    Called {
        name: "DO".into(),
        routine,
        types: Vec::new(),
        returns: None,
        gives_rows: false,
        conforming: Vec::new(),
        programs: Arc::default(),
    }
}

impl Called {
    pub(crate) fn is_volatile(&self) -> bool {
        self.routine.attributes.volatility == Volatility::Volatile
    }

    /// The columns of its result, if they have names.
    pub(crate) fn columns(&self) -> Option<Arc<Shape>> {
        let returns = self.returns.as_ref()?;
        returns.shape().cloned().or_else(|| {
            let only = self.routine.outputs().find(|output| !output.name.is_empty())?;
            Some(Shape::new([(&*only.name, returns.clone())].into_iter()))
        })
    }

    /// Like [`Called::call`], from an expression. Only a volatile function sees the writes of its statement.
    pub(crate) fn evaluate(
        &self,
        args: Row,
        txn: &dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Vec<Value>> {
        match txn.writer().filter(|_| self.is_volatile()) {
            Some(mut writer) => self.call(args, &mut *writer, environment),
            None => without_writes(txn, |txn| self.call(args, txn, environment)),
        }
    }

    /// Returns a value for each row of a set, and otherwise exactly one.
    pub(crate) fn call(
        &self,
        args: Row,
        txn: &mut dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Vec<Value>> {
        if self.routine.attributes.is_strict && args.contains(&Value::Null) {
            // The arguments must fit their domains, even though the body does not run.
            if self.types.iter().any(|datatype| matches!(datatype, Type::Limited(_))) {
                self.in_frame(args, txn, environment, |_| Ok(()))?;
            }
            return Ok(Value::nulls((!self.routine.returns_set).into()).collect());
        }
        self.in_frame(args, txn, environment, |frame| self.run(frame, Firing::default()))
    }

    pub(crate) fn fire(
        &self,
        firing: Firing,
        txn: &mut dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Value> {
        self.in_frame(Vec::new(), txn, environment, |frame| {
            frame.run.triggers.fetch_add(1, Relaxed);
            let results = self.run(frame, firing);
            frame.run.triggers.fetch_sub(1, Relaxed);
            Ok(results?.pop().into())
        })
    }

    fn in_frame<T>(
        &self,
        args: Row,
        txn: &mut dyn Transaction,
        environment: Environment<'_>,
        work: impl FnOnce(&mut Frame<'_>) -> Result<T>,
    ) -> Result<T> {
        let result = Run::within(environment, &self.programs, |run, environment| {
            let _nested = run.enter(4)?;
            let mut frame = Frame::new(txn, run, environment);
            self.pass(args, &mut frame)?;
            self.configure(&mut frame)?;
            let before = frame.changes.pending.clone();
            let result = work(&mut frame);
            // SET LOCAL ends with a routine that has a SET clause for the same setting.
            for (name, _) in &self.routine.attributes.settings {
                frame.undo_settings(&before, |setting| setting.local && setting.name.as_ref() == Some(name));
            }
            result
        });
        result.map_err(|failure| match failure {
            // The client would look for the position in its own statement.
            Failure::Sql(error) if error.position.is_some() => {
                Error { position: None, message: format!("{} in the body of {}", error.message, self.name), ..error }
                    .into()
            }
            other => other,
        })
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
        let Routine { id, returns_set, dialect, attributes, .. } = &*self.routine;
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
        if attributes.is_security_definer {
            let owner = Catalog::new(&*frame.txn).properties(*id)?.owner;
            frame.settings().lookup_mut().definer = Some(owner);
        }
        frame.step()
    }

    fn run(&self, frame: &mut Frame<'_>, firing: Firing) -> Result<Vec<Value>> {
        match &*frame.run.programs.get(&self.routine, firing.table)? {
            Program::Sql(statements) => {
                let mut last = statements.iter().try_fold(Outcome::default(), |_, sql| frame.execute(sql))?;
                last.rows.truncate(if frame.returns_set { usize::MAX } else { 1 });
                if frame.returns.is_some() {
                    frame.give_rows(last)?;
                }
            }
            Program::PlPgSql(block, precedence) => {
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

    /// `check_function_bodies`: the syntax, and for the language SQL also the names and types.
    pub(crate) fn check(&self, txn: &mut dyn Transaction, environment: Environment<'_>) -> Result<()> {
        let is_generic = self.routine.signature().any(|of| matches!(of, Declared::AnyElement | Declared::AnyArray));
        self.in_frame(Vec::new(), txn, environment, |frame| match parse(&self.routine, true)? {
            Program::Sql(statements) if !is_generic => self.check_sql(&statements, frame),
            _ => Ok(()),
        })
    }

    fn check_sql(&self, statements: &[Sql], frame: &mut Frame<'_>) -> Result<()> {
        // As in PostgreSQL, a write in a function that is not volatile fails only when it runs.
        frame.is_volatile = true;
        let mut last = None;
        for sql in statements {
            let statement = crate::parse::parse(&sql.text)?;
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
