//! Binds calls of scalar functions.

use super::additions::missing_plugin;
use super::cast::{padded, shown};
use super::expression::Scoped;
use super::once::{variable, with_values};
use super::routine::named;
use super::select::returns_rows;
use super::{Binder, Result, Typed, records};
use crate::algebra::{Binary, Expr};
use crate::error::{Error, SqlState};
use crate::functions::window::WindowFunction;
use crate::functions::{self, Function, Resolved, is_any_aggregate};
use crate::names::spelling::nearest;
use crate::names::{TEMPORARY, is_system};
use crate::schema::Modifiers;
use crate::syntax::ast;
use crate::system::{PROBE, type_in_sql};
use crate::types::{DataType, Element, Value};

/// The functions of integers whose result is as wide as their arguments.
const OF_ANY_WIDTH: [&str; 9] = ["abs", "gcd", "generate_series", "int8and", "int8or", "int8xor", "lcm", "mod", "~"];

/// The functions with several columns, which the parser expands in FROM.
const ONLY_IN_FROM: [&str; 8] = [
    "aclexplode",
    "json_each",
    "json_each_text",
    "jsonb_each",
    "jsonb_each_text",
    "pg_get_keywords",
    "pg_options_to_table",
    "pg_partition_tree",
];

/// A call that the binder makes up.
pub(super) fn built_in(name: &str, args: impl IntoIterator<Item = Typed>) -> Result<Typed> {
    let args: Vec<Typed> = args.into_iter().collect();
    let resolved = functions::scalar(name, &args.iter().map(Typed::argument).collect::<Vec<_>>())?;
    let args = args.into_iter().zip(resolved.arguments).map(|(arg, to)| Ok(arg.cast(to)?.expr));
    Ok(Typed::new(Expr::Call(resolved.function, args.collect::<Result<_>>()?), Some(resolved.result)))
}

impl Scoped<'_, '_> {
    #[inline(never)]
    pub(super) fn call(&self, call: &ast::Call) -> Result<Typed> {
        let name = call.name.as_str();
        if let (ast::FIELD, [row, ast::Expr::Literal(Value::Text(field))]) = (name, &call.args[..]) {
            return self.field_of(row, field);
        }
        if name == PROBE
            && self.binder.catalog.takes_mentions()
            && let Some(typed) = self.probe(&call.args)?
        {
            return Ok(typed);
        }
        self.binder.check_schema(call)?;
        self.binder.choose_built_in(call.position, name);
        if let Some(typed) = self.added_call(call)? {
            return Ok(typed);
        }
        if (is_any_aggregate(name) || WindowFunction::named(name).is_some())
            && !self.binder.functions.is_scalar(name)
            && !self.binder.hides_aggregate(call)?
        {
            return self.aggregate_or_rival(call);
        }
        let clauses = [
            (call.star, "*"),
            (call.distinct, "DISTINCT"),
            (!call.order_by.is_empty(), "ORDER BY"),
            (call.filter.is_some(), "FILTER"),
            (call.over.is_some(), "OVER"),
        ];
        if let Some((_, what)) = clauses.iter().find(|(is_there, _)| *is_there) {
            let message = format!("{what} is specified, but {name} is not an aggregate function");
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).into());
        }
        let args = if name == "row" { self.spread(&call.args) } else { call.args[..].into() };
        // A sequence is found by its name, so `::regclass` need not list the catalog.
        let args = args.iter().map(|arg| match named(arg).1 {
            ast::Expr::Call(cast)
                if cast.name == "regclass"
                    && cast.args.len() == 1
                    && matches!(name, "nextval" | "setval" | "currval") =>
            {
                self.bind(&cast.args[0])
            }
            arg => self.bind(arg),
        });
        let mut args: Vec<Typed> = args.collect::<Result<_>>()?;
        // A default must find its sequence under any search path.
        if let ("nextval" | "setval" | "currval", [Typed { expr: Expr::Constant(Value::Text(text)), .. }, ..]) =
            (name, &mut args[..])
        {
            let sequence = ast::Name { position: call.position, ..ast::Name::parse(text) };
            *text = self.binder.catalog.resolve(&sequence)?.to_sql().into();
            self.binder.catalog.amend(|mention| mention.is_string = true);
        }
        self.binder.settle_reference(call, &mut args)?;
        let typed = self.call_with_bounds(call, args)?;
        if matches!(&typed.expr, Expr::Call(function, _) if function.returns_rows())
            && !matches!(self.clause, "SELECT" | "GROUP BY" | "ORDER BY")
        {
            return Err(Error::unsupported(format!("{name} in {}", self.clause))
                .with_hint("it returns rows, so put it into FROM")
                .into());
        }
        if name == "coalesce" {
            self.binder.check_choice("COALESCE", &typed.expr)?;
        }
        Ok(typed)
    }
}

impl Binder<'_> {
    /// Fails if a call names a schema that does not exist. A stored text may be older than this check.
    #[inline(never)]
    fn check_schema(&self, call: &ast::Call) -> Result<()> {
        match call.schema.as_deref() {
            Some(schema) if !is_system(schema) && !schema.starts_with(TEMPORARY) && self.catalog.is_of_session() => {
                self.catalog.must_schema(schema).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Fails if a function that returns rows is part of a choice, because it would run whether it is chosen or not. A stored
    /// text may be older than this check.
    #[inline(never)]
    pub(super) fn check_choice(&self, what: &str, choice: &Expr) -> Result<()> {
        if self.catalog.is_of_session() && returns_rows(choice) {
            let error = Error::unsupported(format!("a function that returns rows in {what}"));
            return Err(error.with_hint("put it into FROM").into());
        }
        Ok(())
    }

    /// A routine comes before a built-in function if the call has a user's schema, or names its arguments.
    #[inline(never)]
    pub(super) fn any_function(&self, call: &ast::Call, mut args: Vec<Typed>) -> Result<Typed> {
        if let Some(typed) = self.own_function(call, &args)? {
            return Ok(typed);
        }
        if let Some(typed) = self.rival(call, &args)? {
            return Ok(typed);
        }
        // These read any sequence, because FROM has checked the privilege when it calls them.
        if matches!(&*call.name, "last value" | "is called") {
            self.catalog.require_superuser(&format!("the function {:?}", call.name))?;
        }
        let has_names = call.args.iter().any(|arg| named(arg).0.is_some());
        if (has_names || call.schema.as_deref().is_some_and(|schema| !is_system(schema)))
            && let Some(typed) = self.user_function(call, &args)?
        {
            return Ok(typed);
        }
        if has_names {
            let message = format!("there is no function {} with these names and types of parameters", call.name);
            return Err(Error::new(SqlState::UNDEFINED_FUNCTION, message).into());
        }
        self.check_built_in_has_schema(call, &args)?;
        if call.is_variadic && self.functions.is_variadic(&call.name) {
            return self.user_function(call, &args)?.map_or_else(|| self.variadic_call(&call.name, args), Ok);
        }
        self.call(self.as_arguments(call, &mut args)?, call, args)
    }

    /// Binds `name(…, VARIADIC array)` for a built-in function that takes any number of arguments.
    fn variadic_call(&self, name: &str, args: Vec<Typed>) -> Result<Typed> {
        let with_array = format!("{name} VARIADIC");
        if !self.functions.is_scalar(&with_array) {
            return Err(Error::new(SqlState::SYNTAX_ERROR, format!("{name} does not take VARIADIC")).into());
        }
        if args.last().and_then(Typed::argument).is_some_and(|last| !last.is_array()) {
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, "the argument after VARIADIC must be an array").into());
        }
        self.function(&with_array, args)
    }

    /// Handles the calls that depend on more than the values of their arguments, or on the dialect.
    #[inline(never)]
    fn call(&self, name: &str, call: &ast::Call, mut args: Vec<Typed>) -> Result<Typed> {
        self.prepare_strictly(name, call, &mut args)?;
        let types: Vec<Option<DataType>> = args.iter().map(Typed::argument).collect();
        let are_integers = types.iter().all(|of| of.is_some_and(DataType::is_integer));
        let cast_first = |args: &mut [Typed], to| args[0].clone().cast(to).map(|cast| args[0] = cast);
        match (name, &types[..]) {
            ("<<" | ">>", [Some(of @ (DataType::Int2 | DataType::Int4)), _]) => {
                args.extend([name == "<<", *of == DataType::Int2].map(|flag| Typed::constant(flag.into())));
                return Ok(Typed::new(built_in("narrow shift", args)?.expr, Some(*of)));
            }
            ("array_element", [Some(DataType::Jsonb), _]) => return self.function("jsonb subscript", args),
            (_, [_, _]) if !name.starts_with(|c: char| c.is_alphabetic() || c == '_') && !name.ends_with("ANY") => {
                return self.operator(name, args.remove(0), args.remove(0));
            }
            ("enum_range" | "enum_first" | "enum_last", [Some(of @ DataType::Enum(id))]) => {
                let mut values = self.catalog.enumeration(*id)?.labels.into_iter().map(Value::Enum);
                return Ok(match name {
                    "enum_range" => Typed::new(Expr::Constant(Value::Array(values.collect())), of.array()),
                    _ => Typed::new(
                        Expr::Constant(if name == "enum_first" { values.next() } else { values.next_back() }.into()),
                        Some(*of),
                    ),
                });
            }
            ("substr", [_, of] | [_, of, _])
                if *of == Some(DataType::Text)
                    || matches!(&args[1].expr, Expr::Constant(Value::Text(text)) if text.trim().parse::<i64>().is_err()) =>
            {
                args[1].adapts = false;
                return self.function("substring", args);
            }
            // The operators `~` and SIMILAR TO see the padding, but the function does not. Only a function has a position.
            ("regexp_like", [_, ..]) if call.position.0.is_none() => args[0] = padded(args[0].clone())?,
            ("nullif", [Some(DataType::Padded), _]) => return self.nullif_of_two_types(args),
            // It compares like `=`, and its result has the length of its first argument.
            ("nullif", [_, _]) if args.iter().any(Typed::is_char) => {
                let args = args.into_iter().map(|arg| Ok(arg.beside_char()?)).collect::<Result<Vec<_>>>()?;
                let first = args[0].datatype.filter(|_| args[0].is_char());
                let typed = self.function(name, args)?;
                return Ok(Typed { datatype: first.filter(|_| typed.is_char()).or(typed.datatype), ..typed });
            }
            // These types have operators between them, so the first argument keeps its own.
            (
                "nullif",
                [Some(DataType::Date), Some(DataType::Timestamp)]
                | [Some(DataType::Date | DataType::Timestamp), Some(DataType::TimestampTz)]
                | [Some(DataType::Real), Some(DataType::Float)],
            ) => return self.nullif_of_two_types(args),
            ("array_to_string", [Some(DataType::Array(_)), ..]) => args[0] = padded(args[0].clone())?,
            ("octet_length", [Some(DataType::Char(_) | DataType::Padded)]) => args[0] = padded(args[0].clone())?,
            ("quote_literal" | "quote_nullable", [Some(of)]) => {
                if of.is_array() {
                    args[0] = padded(args[0].clone())?;
                }
                cast_first(&mut args, DataType::Text)?;
            }
            ("to_hex", [Some(DataType::Int2 | DataType::Int4)]) => {
                args[0] = built_in("int8and", [args[0].clone(), Typed::constant(i64::from(u32::MAX).into())])?;
            }
            ("current_query", []) => self.uses.reads_query.set(true),
            ("date", [_]) if !self.functions.is_scalar(name) => return Ok(args.remove(0).cast(DataType::Date)?),
            ("generate_series", _) if !self.is_postgres() && types.contains(&Some(DataType::Float)) => {
                args = args.into_iter().map(|arg| Ok(arg.cast(DataType::Integer)?)).collect::<Result<_>>()?;
            }
            _ if !self.is_postgres() => {}
            ("pg_typeof", [of]) => {
                return built_in(
                    "second value",
                    [args.remove(0), Typed::constant(type_in_sql(*of, self.catalog)?.into())],
                );
            }
            ("round" | "trunc" | "log" | "div", [_, _]) if are_integers => cast_first(&mut args, DataType::Numeric)?,
            ("ceil" | "ceiling" | "floor" | "trunc" | "sign", [_]) if are_integers => {
                cast_first(&mut args, DataType::Float)?;
            }
            ("round", [of]) if *of != Some(DataType::Numeric) => return built_in("round float", args),
            ("abs", [Some(DataType::Real)]) => return Ok(self.function(name, args)?.cast(DataType::Real)?),
            _ => {}
        }
        let types: Vec<Option<DataType>> = args.iter().map(Typed::argument).collect();
        match self.functions.scalar(name, &types) {
            Ok(_)
                if self.functions.is_of_plugin(name)
                    && let Some(typed) = self.routine_before_plugin(call, &args)? =>
            {
                Ok(typed)
            }
            Ok(resolved)
                if resolved.function.is_polymorphic()
                    && let Some(typed) = self.exact_overload(call, &args)? =>
            {
                Ok(typed)
            }
            Ok(resolved) => self.resolved(name, resolved, types, args),
            Err(_) => match self.user_function(call, &args)? {
                Some(typed) => Ok(typed),
                None if records::from_json(call).is_some() => Err(records::lacks_columns(call).into()),
                None if ONLY_IN_FROM.contains(&name) => {
                    let error = Error::unsupported(format!("{name} outside of FROM"));
                    Err(error
                        .with_hint(format!("it returns several columns, so write SELECT * FROM {name}(...)"))
                        .into())
                }
                None if self.lacks_plugin(call) => Err(missing_plugin(call).into()),
                None => self.function(name, args),
            },
        }
    }

    /// Converts the arguments of the calls that have another meaning since the second edition of the dialect.
    #[inline(never)]
    fn prepare_strictly(&self, name: &str, call: &ast::Call, args: &mut [Typed]) -> Result<()> {
        if !self.is_strict() {
            return Ok(());
        }
        // The parser writes POSITION as `strpos` and `~` as `regexp_like`. Only a call that a user wrote has a position.
        let is_written = call.position.0.is_some();
        match (name, &mut *args) {
            ("greatest" | "least", _) => {
                args.iter().try_for_each(|arg| self.check_order(arg.datatype))?;
                self.unify_strings(args)?;
            }
            ("coalesce" | "array", _) => self.unify_strings(args)?,
            // The extension has no such functions, so they are those of TEXT.
            ("strpos" | "position" | "regexp_like", [text, _])
                if text.datatype == Some(DataType::CiText) && is_written == (name != "strpos") =>
            {
                for arg in args {
                    *arg = arg.clone().cast(DataType::Text)?;
                }
            }
            (_, [value, array]) if name.ends_with(" ANY") => {
                let is_char = |of: &Typed| {
                    matches!(of.argument().map(DataType::element), Some(DataType::Char(_) | DataType::Padded))
                };
                let is_varchar = |of: &Typed| of.modifiers.has_length();
                if (is_char(value) || is_char(array))
                    && [&*value, &*array].iter().all(|of| is_char(of) || is_varchar(of))
                {
                    *value = value.clone().cast(DataType::Char(0))?;
                    *array = array.clone().cast(DataType::Array(Element::Char(0)))?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn nullif_of_two_types(&self, args: Vec<Typed>) -> Result<Typed> {
        let [a, b] = [0, 1].map(|at| Typed { expr: variable(at), ..args[at].clone() });
        let branches = vec![(self.binary(Binary::Equal, a.clone(), b)?.expr, Expr::Constant(Value::Null))];
        let body = Expr::Case { operand: None, branches, otherwise: Some(Box::new(a.expr)) };
        Ok(Typed::new(with_values(args.into_iter().map(|arg| arg.expr).collect(), body), a.datatype))
    }

    pub(super) fn function(&self, name: &str, args: Vec<Typed>) -> Result<Typed> {
        let types: Vec<Option<DataType>> = args.iter().map(Typed::argument).collect();
        self.resolved(name, self.resolve(name, &types)?, types, args)
    }

    fn resolved(
        &self,
        name: &str,
        resolved: Resolved,
        types: Vec<Option<DataType>>,
        args: Vec<Typed>,
    ) -> Result<Typed> {
        let Resolved { mut function, arguments, result } = resolved;
        if name == "nullif" && types.iter().all(|of| of.is_some_and(|of| of.is_integer() || of == DataType::Float)) {
            // Numbers of different types compare without a cast, so nullif returns its first argument with its own type.
            return Ok(Typed::new(Expr::Call(function, args.into_iter().map(|arg| arg.expr).collect()), types[0]));
        }
        let chooses_one = matches!(name, "coalesce" | "greatest" | "least");
        let modifiers = match (name, args.first()) {
            ("array" | "array_element" | "unnest" | "nullif", Some(first)) if result.element() == DataType::Text => {
                self.without_length(first)
            }
            _ => Modifiers::common(args.iter().map(|arg| &arg.modifiers).filter(|_| chooses_one)),
        };
        let has_literal = args.iter().any(|arg| arg.adapts);
        // coalesce and nullif of nothing but NULLs return an untyped NULL.
        let is_null = function == Function::Coalesce && args.iter().all(|arg| arg.datatype.is_none())
            || name == "nullif" && args[0].datatype.is_none();
        let args = args.into_iter().zip(&arguments).enumerate().map(|(position, (arg, &to))| match arg.argument() {
            _ if function.takes_any(position) && name != "grouping" => shown(arg),
            Some(DataType::Text) if to.is_array() => Ok(built_in("vector elements", [arg])?.cast(to)?.expr),
            _ => Ok(arg.cast(to)?.expr),
        });
        let args = args.zip(&arguments).map(|(arg, &of)| {
            if function.reads_texts() && of.has_style() {
                Ok(built_in("as shown", [Typed::new(arg?, Some(of))])?.expr)
            } else {
                arg
            }
        });
        let args: Vec<Expr> = args.collect::<Result<_>>()?;
        self.has_locks.update(|has| has || function.may_wait());
        self.uses.may_write.update(|may| may || function.notifies());
        if result == DataType::Float && self.is_strict() {
            let first = if let Some(Expr::Constant(value)) = args.first() { Some(value) } else { None };
            function = function.checked(first);
        }
        if function.reads_catalog() {
            if function.shows_locks() {
                self.need_locks()?;
            }
            function = function.with(self.listing()?);
        }
        if result == DataType::Integer
            && OF_ANY_WIDTH.contains(&name)
            && let Some(width) = types.into_iter().flatten().reduce(|a, b| a.common(b).unwrap_or(a))
        {
            return Ok(if function.returns_rows() { Typed::new } else { Typed::checked }(
                Expr::Call(function, args),
                Some(width),
            ));
        }
        // A literal is not padded to the length of a CHAR beside it.
        let result = if matches!(result, DataType::Char(_)) && has_literal && name == "coalesce" {
            DataType::Char(0)
        } else {
            result
        };
        // REAL has values of its own, so a column of that type keeps it in each dialect.
        let result = if self.is_postgres() { result } else { result.widest() };
        Ok(Typed { modifiers, ..Typed::new(Expr::Call(function, args), (!is_null).then_some(result)) })
    }

    fn resolve(&self, name: &str, types: &[Option<DataType>]) -> std::result::Result<Resolved, Error> {
        self.functions.scalar(name, types).map_err(|error| {
            // An error with a hint found the function, but not for these types. Otherwise the name may be misspelled.
            if error.hint.is_some() || error.state != SqlState::UNDEFINED_FUNCTION {
                return error;
            }
            // Names with a space are internal.
            match nearest(name, self.functions.names().filter(|known| !known.contains(' '))) {
                Some(nearest) => error.with_hint(format!("did you mean {nearest:?}?")),
                None => error,
            }
        })
    }
}
