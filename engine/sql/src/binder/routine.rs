//! Binds calls of the routines that users have created.
//!
//! A built-in function that fits comes first, except as [`rivals`](super::rivals) and [`additions`](super::additions) say.
//! Among the overloads in all schemas of the search path, the one with the cheapest conversions wins.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use super::call::built_in;
use super::expression::Scoped;
use super::{Binder, Context, Output, Query, Result, Scope, Typed};
use crate::algebra::{Expr, PlanBudget};
use crate::catalog::Object;
use crate::error::{Error, SqlState, fail};
use crate::functions::Function;
use crate::functions::routine::Called;
use crate::names::QualifiedName;
use crate::schema::{Declared, Modifiers, ParameterMode, Routine, Type};
use crate::syntax::ast::{self, IN_FROM, Item, NAMED_ARGUMENT, Name};
use crate::syntax::parse_expression;
use crate::types::{DataType, Value};

/// What a plan needs for its routines.
#[derive(Default)]
pub(crate) struct Uses {
    pub routines: RefCell<Vec<u32>>,
    /// Whether an expression calls a volatile routine, or notifies.
    pub may_write: Cell<bool>,
    /// Whether an expression calls `current_query`.
    pub reads_query: Cell<bool>,
    /// The deepest nesting, and the number of joins. Both take stack while a routine runs.
    pub depth: Cell<usize>,
    pub joins: Cell<usize>,
    /// Where a name of the user came before one of Orrery's additions.
    pub spellings: RefCell<Vec<super::additions::Spelling>>,
    /// What the calls have chosen, while the catalog takes mentions.
    pub choices: RefCell<super::Choices>,
    /// The [probes](super::probe) that have found a type of an extension.
    pub probed: RefCell<BTreeMap<usize, DataType>>,
    /// The columns that NATURAL joins compare.
    pub natural: RefCell<Vec<String>>,
}

/// A routine with an argument for each parameter.
#[derive(Clone, Debug)]
pub(crate) struct Invocation {
    pub called: Called,
    pub args: Vec<Expr>,
    /// The position in the call of the argument for each output parameter.
    pub outputs: Vec<usize>,
}

/// How the arguments of a call fit an overload.
pub(super) struct Fit {
    cost: usize,
    /// The number of the parameter for each argument.
    pub places: Vec<usize>,
    /// For each argument, the declared type that it is converted to.
    pub conversions: Vec<Option<DataType>>,
    /// The type of `anyelement`.
    element: Option<DataType>,
    /// The number of the VARIADIC parameter, if it gets its elements as arguments of their own.
    spread: Option<usize>,
}

/// Splits `name => value`.
pub(super) fn named(arg: &ast::Expr) -> (Option<&str>, &ast::Expr) {
    match arg {
        ast::Expr::Call(call)
            if call.name == NAMED_ARGUMENT
                && let [ast::Expr::Literal(Value::Text(name)), value] = &call.args[..] =>
        {
            (Some(name), value)
        }
        _ => (None, arg),
    }
}

pub(super) fn field(row: Expr, position: usize, datatype: Option<DataType>) -> Result<Typed> {
    let args = [Typed::new(row, Some(DataType::Record)), Typed::constant(Value::Integer(position as i64))];
    Ok(Typed::new(built_in("field at", args)?.expr, datatype))
}

impl Binder<'_> {
    /// The overloads of a name.
    pub fn routines(&self, name: &QualifiedName) -> Result<Vec<Routine>> {
        Ok(if let Some(Object::Routines(all)) = self.catalog.object(name)? { all } else { Vec::new() })
    }

    pub(super) fn routine_name(&self, call: &ast::Call) -> Result<QualifiedName> {
        self.catalog.resolve_routine(&Name {
            schema: call.schema.clone(),
            name: call.name.clone(),
            position: call.position,
        })
    }

    /// Whether a call means a routine, though an aggregate has its name.
    pub(super) fn hides_aggregate(&self, call: &ast::Call) -> Result<bool> {
        // A stored text may be older than the spelling `public.total`.
        let may_hide =
            call.schema.is_some() || call.name == "total" && self.is_postgres() && !self.catalog.is_of_session();
        Ok(may_hide && !self.routines(&self.routine_name(call)?)?.is_empty())
    }

    /// `None` if no routine fits.
    #[inline(never)]
    pub(super) fn user_function(&self, call: &ast::Call, args: &[Typed]) -> Result<Option<Typed>> {
        let Some(Invocation { called, args, .. }) = self.invocation(call, args)? else { return Ok(None) };
        match called.routine.returns {
            None => return fail(SqlState::WRONG_OBJECT_TYPE, format!("{} is a procedure, and needs CALL", call.name)),
            Some(Declared::Trigger) => return Err(Error::unsupported("a direct call of a trigger function").into()),
            _ => self.uses.may_write.update(|may| may || called.is_volatile()),
        }
        let datatype = called.returns.as_ref().map_or(Some(DataType::Text), Type::datatype);
        let modifiers = called.returns.as_ref().map(Modifiers::of_type).unwrap_or_default();
        Ok(Some(Typed { modifiers, ..Typed::new(Expr::Call(Function::Routine(Arc::new(called)), args), datatype) }))
    }

    /// CALL.
    pub fn procedure(&self, call: &ast::Call) -> Result<Invocation> {
        let scope = Scope::default();
        let args = call.args.iter().map(|arg| self.scoped(&scope, Context::default(), "CALL").bind(named(arg).1));
        match self.invocation(call, &args.collect::<Result<Vec<_>>>()?)? {
            Some(invocation) if invocation.called.routine.returns.is_none() => Ok(invocation),
            Some(_) => fail(SqlState::WRONG_OBJECT_TYPE, format!("{} is a function, and needs SELECT", call.name)),
            None => {
                fail(SqlState::UNDEFINED_FUNCTION, format!("there is no procedure {} for these arguments", call.name))
            }
        }
    }

    /// The first schema of the search path that has the cheapest overload. `None` if there is no choice, or nothing fits.
    fn best_schema(&self, call: &ast::Call, args: &[Typed]) -> Result<Option<String>> {
        let schemas = self.catalog.searched_for_routines()?;
        if call.schema.is_some() || schemas.len() < 2 {
            return Ok(None);
        }
        let mut fits = Vec::new();
        for schema in &schemas {
            for routine in self.routines(&QualifiedName::of_routine(schema, &call.name))? {
                fits.extend(self.fit(&routine, call, args)?.map(|fit| (fit.cost, schema)));
            }
        }
        Ok(fits.into_iter().min_by_key(|(cost, _)| *cost).map(|(_, schema)| schema.clone()))
    }

    fn invocation(&self, call: &ast::Call, args: &[Typed]) -> Result<Option<Invocation>> {
        let in_schema = self.best_schema(call, args)?.map(|schema| ast::Call { schema: Some(schema), ..call.clone() });
        let (name, mut fits) = (self.routine_name(in_schema.as_ref().unwrap_or(call))?, Vec::new());
        let all = self.routines(&name)?;
        // A parameter of type `regclass` takes a name, and one of type `oid` a number.
        let named = call.args.iter().zip(args).map(|(written, arg)| self.as_name(written, arg.clone()));
        let takes_oid = all.iter().flat_map(Routine::signature).any(|of| *of == Declared::Plain(DataType::Oid));
        let args = if all.is_empty() || takes_oid { args } else { &named.collect::<Result<Vec<_>>>()? };
        for routine in all {
            fits.extend(self.fit(&routine, call, args)?.map(|fit| (fit, routine)));
        }
        fits.sort_by_key(|(fit, _)| std::cmp::Reverse(fit.cost));
        let Some((fit, routine)) = fits.pop() else { return Ok(None) };
        if fits.last().is_some_and(|(second, _)| second.cost == fit.cost) {
            let error = Error::new(SqlState::AMBIGUOUS_FUNCTION, format!("several overloads of {} fit", call.name));
            return Err(error.with_hint("use CAST").into());
        }
        self.catalog.require_execute(routine.id, &name)?;
        self.choose_routine(call.position, &call.name, routine.id, fit.conversions.clone());
        let (given, args) = (args, self.arguments(&routine, &fit, args)?);
        let outputs = routine.arguments().enumerate().filter(|(_, parameter)| parameter.mode.is_output());
        let outputs =
            outputs.map(|(at, _)| fit.places.iter().position(|&place| place == at).unwrap_or(fit.places.len()));
        let outputs = outputs.collect();
        let mut called = self.called(&name, routine, fit.element)?;
        for (arg, &place) in given.iter().zip(&fit.places) {
            if let Some(declared @ Declared::Domain(_)) = called.routine.arguments().nth(place).map(|own| &own.datatype)
                && arg.modifiers == Modifiers::of_type(&self.actual(declared, None)?)
            {
                called.conforming.push(place);
            }
        }
        Ok(Some(Invocation { called, args, outputs }))
    }

    pub(super) fn fit(&self, routine: &Routine, call: &ast::Call, args: &[Typed]) -> Result<Option<Fit>> {
        let parameters: Vec<_> = routine.arguments().collect();
        let variadic = parameters.iter().position(|parameter| parameter.mode == ParameterMode::Variadic);
        let variadic = variadic.filter(|_| !call.is_variadic);
        let mut fit = Fit {
            cost: variadic.is_some().into(),
            places: Vec::new(),
            conversions: Vec::new(),
            element: None,
            spread: variadic,
        };
        for (at, (arg, syntax)) in args.iter().zip(&call.args).enumerate() {
            let place = match named(syntax).0 {
                Some(name) => parameters.iter().position(|parameter| parameter.name == name),
                None => (at < parameters.len()).then_some(at).or(variadic),
            };
            let Some(place) = place.filter(|own| place == variadic || !fit.places.contains(own)) else {
                return Ok(None);
            };
            let is_spread = Some(place) == variadic;
            let mut conversion = None;
            let cost = match (&parameters[place].datatype, arg.argument()) {
                (Declared::AnyArray, Some(given)) if !is_spread => {
                    fit.unify(given.element()).filter(|_| given.is_array())
                }
                (Declared::AnyArray | Declared::AnyElement, Some(given)) => fit.unify(given),
                (declared, _) => {
                    let to =
                        self.actual(declared, None)?.datatype().map(|to| if is_spread { to.element() } else { to });
                    let is_generic = matches!(declared, Declared::AnyArray | Declared::AnyElement);
                    conversion = to.filter(|to| !is_generic && *to != DataType::Record && arg.argument() != Some(*to));
                    to.and_then(|to| self.cost(arg, to))
                }
            };
            let Some(cost) = cost else { return Ok(None) };
            fit.cost += 2 * cost;
            fit.places.push(place);
            fit.conversions.push(conversion);
        }
        let is_complete =
            parameters.iter().enumerate().all(|(at, own)| own.default.is_some() || fit.places.contains(&at));
        Ok(is_complete.then_some(fit))
    }

    pub(super) fn cost(&self, arg: &Typed, to: DataType) -> Option<usize> {
        // A value from a client has the widest type of its kind, like each number of Orrery's own dialect.
        let may_narrow = matches!(arg.expr, Expr::Parameter(_)) || !self.is_postgres();
        match (arg.argument(), to) {
            (None, _) => Some((to != DataType::Text).into()),
            (Some(given), _) if given == to => Some(0),
            (Some(given), _) if let Some(cost) = given.cost_to(to) => Some(2 + cost),
            (Some(DataType::Padded), DataType::Char(_)) => Some(0),
            (Some(DataType::Text | DataType::Char(_)), DataType::Char(_)) => Some(2),
            (Some(given), _) if may_narrow && given == to.widest() => Some(1),
            (Some(DataType::Float), DataType::Numeric | DataType::Real) if !self.is_postgres() => Some(8),
            _ => None,
        }
    }

    fn arguments(&self, routine: &Routine, fit: &Fit, args: &[Typed]) -> Result<Vec<Expr>> {
        let mut exprs = Vec::new();
        for (at, parameter) in routine.arguments().enumerate() {
            let to = self.actual_in(routine, &parameter.datatype, fit.element)?.datatype().unwrap_or(DataType::Text);
            let mut given = args.iter().zip(&fit.places).filter(|(_, place)| **place == at).map(|(arg, _)| arg.clone());
            let value = match &parameter.default {
                Some(text) if !fit.places.contains(&at) => self.parameter_default(routine, text)?,
                _ if fit.spread == Some(at) => {
                    built_in("array", given.map(|arg| Ok(arg.cast(to.element())?)).collect::<Result<Vec<_>>>()?)?
                }
                _ => given.next().expect("the call fits"),
            };
            exprs.push(value.cast(to)?.expr);
        }
        Ok(exprs)
    }

    fn parameter_default(&self, routine: &Routine, text: &str) -> Result<Typed> {
        let bind = || self.scoped(&Scope::default(), Context::default(), "DEFAULT").bind(&parse_expression(text)?);
        let typed = self.in_definition(|| self.in_dialect(routine.dialect, bind))?;
        Self::without_query(&typed.expr, "DEFAULT").map(|()| typed)
    }

    pub fn check_defaults(&self, routine: &Routine) -> Result<()> {
        routine
            .parameters
            .iter()
            .flat_map(|own| &own.default)
            .try_for_each(|text| self.parameter_default(routine, text).map(drop))
    }
}

impl Fit {
    /// Takes an argument for `anyelement`, and returns its cost.
    fn unify(&mut self, given: DataType) -> Option<usize> {
        self.element = Some(self.element.unwrap_or(given).common(given)?);
        Some(10)
    }
}

impl Scoped<'_, '_> {
    /// `(function(…)).name`, or the field `x` or `n` of anything.
    #[inline(never)]
    pub(super) fn field_of(&self, row: &ast::Expr, name: &str) -> Result<Typed> {
        let (written, row) = (row, self.bind(row)?);
        let is_other_call = matches!(written, ast::Expr::Call(call) if call.name != "_pg_expandarray");
        // The results of `_pg_expandarray` are texts such as `(7,1)`.
        if !is_other_call && row.datatype == Some(DataType::Text) && matches!(name, "x" | "n") {
            let inside = built_in("btrim", [row, Typed::constant("()".into())])?;
            let place = Typed::constant(Value::Integer(if name == "x" { 1 } else { 2 }));
            return Ok(built_in("split_part", [inside, Typed::constant(",".into()), place])?.cast(DataType::Integer)?);
        }
        if let ast::Expr::Column { table: None, name: table, position } = written {
            return self.bind(&ast::Expr::Column {
                table: Some(table.clone()),
                name: name.into(),
                position: *position,
            });
        }
        let row = row.expr;
        if let Expr::Call(Function::Routine(called), _) = &row
            && let Some(Type::Row(shape)) = called.returns.clone()
        {
            let position = shape.position(name)?;
            return field(row, position, shape.types[position].datatype());
        }
        Err(Error::unsupported("a field of a row").into())
    }
}

/// The columns of a routine in FROM, if it names them itself.
pub(super) fn columns_in_from(call: &Expr, budget: &PlanBudget<'_>) -> Result<Option<Vec<(Output, Expr)>>> {
    let Expr::Call(Function::Routine(called), args) = call else { return Ok(None) };
    let Some(shape) = called.columns() else { return Ok(None) };
    // As a source of rows, it runs once for all its columns.
    let rows =
        Expr::Call(Function::Routine(Arc::new(Called { gives_rows: true, ..Called::clone(called) })), args.clone());
    let is_row = matches!(called.returns, Some(Type::Row(_)));
    let column = |(at, column)| {
        budget.grow(1)?;
        let output = Output { modifiers: Modifiers::of_type(&shape.types[at]), ..Output::from(column) };
        Ok((output, if is_row { field(rows.clone(), at, None)?.expr } else { rows.clone() }))
    };
    shape.columns().enumerate().map(column).collect::<Result<_>>().map(Some)
}

/// The parser names the column of a function in FROM after the function. Returns another alias if a routine has its own names.
pub(super) fn alias_in_from(syntax: &ast::Query, bound: &Query, alias: &ast::Alias) -> Option<ast::Alias> {
    let ast::Body::Select(select) = &syntax.body else { return None };
    match (&select.items[..], &select.from[..]) {
        // WITH ORDINALITY.
        ([_, _], [ast::From::Query { query, alias: None, .. }]) => alias_in_from(query, bound, alias),
        ([Item::Expr { alias: Some(mark), .. }], []) if mark == IN_FROM && bound.columns.first()?.name != IN_FROM => {
            let is_default = matches!(&alias.columns[..], [only] if *only == alias.name);
            let columns = if is_default { vec![bound.columns[0].name.clone()] } else { alias.columns.clone() };
            Some(ast::Alias { name: alias.name.clone(), columns, whole: bound.columns.len() == 1 })
        }
        _ => None,
    }
}
