//! Binds the variables of a routine. Each one that a statement names becomes a parameter of its plan.
//!
//! Views, defaults and other stored texts do not see the variables.

use std::cell::RefCell;
use std::sync::Arc;

use super::additions::Spelling;
use super::call::built_in;
use super::expression::Scoped;
use super::scope::table_columns;
use super::{Binder, Output, Query, Result, Typed};
use crate::algebra::{Binary, Expr, Node};
use crate::error::{Error, SqlState, fail};
use crate::functions::routine::{Place, Stack};
use crate::schema::{Binding, Modifiers, Type};
use crate::syntax::ast;
use crate::syntax::ast::program::Precedence;
use crate::types::{DataType, Value};

pub(crate) struct Locals<'v> {
    variables: &'v Stack,
    binding: &'v Binding,
    places: RefCell<Vec<Place>>,
    /// The variables that are written with the name of their routine, each with a spelling that does without.
    pub(super) labelled: RefCell<Vec<Spelling>>,
}

impl<'v> Locals<'v> {
    pub fn new(variables: &'v Stack, binding: &'v Binding) -> Self {
        Self { variables, binding, places: RefCell::default(), labelled: RefCell::default() }
    }

    pub(super) fn binding(&self) -> &'v Binding {
        self.binding
    }

    /// Where the value of each parameter comes from.
    pub fn into_places(self) -> Vec<Place> {
        self.places.into_inner()
    }
}

impl<'a> Binder<'a> {
    pub fn with_locals(self, locals: Option<&'a Locals<'a>>) -> Self {
        self.is_internal.set(locals.is_some());
        Self { locals, ..self }
    }

    pub(super) fn locals(&self) -> Option<&'a Locals<'a>> {
        self.locals.filter(|_| !self.is_in_stored.get())
    }

    fn variable(&self, locals: &Locals<'_>, place: Place) -> Result<Typed> {
        let mut places = locals.places.borrow_mut();
        let number = places.iter().position(|known| *known == place).unwrap_or_else(|| {
            places.push(place);
            places.len() - 1
        });
        let (expr, datatype) = (Expr::Parameter(self.stages.count.get() + number), locals.variables.datatype(place));
        let typed = Typed { modifiers: Modifiers::of_type(datatype), ..Typed::new(expr, datatype.datatype()) };
        // A whole row leaves the types of its fields behind, so its values must carry their padding.
        let length = |field: &Type| match field.datatype().map(DataType::element) {
            Some(DataType::Char(length)) => i64::from(length),
            _ => 0,
        };
        match datatype.shape().map(|shape| shape.types.iter().map(length)) {
            Some(lengths) if self.is_strict() && lengths.clone().any(|length| length > 0) => {
                built_in("padded fields", [typed, Typed::constant(Value::Array(lengths.map(Value::from).collect()))])
            }
            _ => Ok(typed),
        }
    }

    /// `$n` within a routine.
    pub(super) fn numbered(&self, locals: &Locals<'_>, number: usize) -> Result<Typed> {
        if number > locals.variables.numbered {
            return fail(SqlState::UNDEFINED_PARAMETER, format!("there is no parameter ${number}"));
        }
        self.variable(locals, Place { slot: number - 1, field: None })
    }

    pub(super) fn transition_table(&self, name: &str) -> Option<Query> {
        let table = self.locals()?.variables.tables.iter().find(|table| table.name == name)?;
        self.momentary.set(true);
        let node = Node::Rows { rows: Arc::clone(&table.rows), width: table.shape.types.len() };
        Some(Query { node, columns: table.shape.columns().map(Output::from).collect() })
    }
}

impl Scoped<'_, '_> {
    /// A name within a routine, where it can also be a variable.
    #[inline(never)]
    pub(super) fn local(
        &self,
        locals: &Locals<'_>,
        table: Option<&str>,
        name: &str,
        position: ast::Position,
    ) -> Result<Typed> {
        let column = self.column(table, name).or_else(|error| self.whole_row(table, name)?.ok_or(error.into()));
        let place = locals.variables.find(table, name).or_else(|error| column.as_ref().map(|_| None).or(Err(error)))?;
        let is_alias = table.is_none() && self.aliases.iter().any(|(alias, _)| alias == name);
        match (place, &column, locals.variables.precedence) {
            (None, ..) | (_, Ok(_), Precedence::Column) => column,
            (_, Ok(_), _) if is_alias && self.clause == "GROUP BY" => column,
            (_, Ok(_), Precedence::None) if !is_alias => {
                let error = Error::new(SqlState::AMBIGUOUS_COLUMN, format!("{name:?} is both a variable and a column"));
                Err(error.with_hint("qualify the column, or rename the variable").into())
            }
            (_, Err(error), Precedence::None | Precedence::Column) if error.is(SqlState::AMBIGUOUS_COLUMN) => column,
            (Some(place), ..) => {
                if let (Some(position), Some(_), None) = (position.0, table, place.field)
                    && name != "*"
                {
                    locals.labelled.borrow_mut().push(Spelling { position, written: format!("${}", place.slot + 1) });
                }
                self.binder.variable(locals, place)
            }
        }
    }

    /// What `row.*` stands for, if that is a row variable.
    pub(super) fn fields(&self, row: &str) -> Option<Vec<ast::Expr>> {
        let variables = self.binder.locals()?.variables;
        let shape = variables[variables.slot(None, row)?].datatype.shape()?;
        let field = |name| ast::Expr::Column { table: Some(row.into()), name, position: ast::Position::default() };
        let is_table = table_columns(self.scope, self.context, row).is_ok();
        (!is_table).then(|| shape.names.iter().map(ToString::to_string).map(field).collect())
    }

    /// Binds a call. `TG_ARGV` is the only array that begins at 0, so its subscripts and bounds are shifted.
    pub(super) fn call_with_bounds(&self, call: &ast::Call, mut args: Vec<Typed>) -> Result<Typed> {
        let is_argv =
            matches!(&call.args[..], [ast::Expr::Column { table: None, name, .. }, _, ..] if name == "tg_argv");
        let shift = |op, number| self.binder.binary(op, number, Typed::constant(1.into()));
        match &*call.name {
            _ if !is_argv || self.binder.locals().is_none() => {}
            "array_element" => args[1] = shift(Binary::Add, args[1].clone())?,
            "array_lower" | "array_upper" => return shift(Binary::Subtract, self.binder.any_function(call, args)?),
            "array_slice" => return Err(Error::unsupported("a slice of TG_ARGV").into()),
            _ => {}
        }
        self.binder.any_function(call, args)
    }
}
