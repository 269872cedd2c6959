//! Binds aggregates. They are computed before the expressions of a SELECT list, which refer to them as further columns of the
//! input rows.
//!
//! The executor knows only a few. The others are expressions over these: AVG of exact numbers is a sum divided by a count, and
//! `array_agg` or a percentile is a function of the collected values.

use std::cell::RefCell;

use super::call::built_in;
use super::expression::Scoped;
use super::typed::{adapt, comparable};
use super::{Result, Typed};
use crate::algebra::{AggregateCall, Binary, Expr, Is};
use crate::error::{Error, SqlState};
use crate::functions::window::WindowFunction;
use crate::functions::{self, AggregateFunction, Form, OF_PAIRS};
use crate::syntax::ast;
use crate::types::{DataType, Element, Value};

/// The aggregates of a query. Expressions refer to them as columns that follow those of the input rows.
pub(super) struct Aggregates {
    /// The number of columns of the input rows.
    pub width: usize,
    pub calls: RefCell<Vec<AggregateCall>>,
    /// The clause WINDOW.
    pub windows: Vec<(String, ast::Window)>,
}

/// One call in a statement.
struct Aggregation<'s, 'a> {
    scoped: Scoped<'s, 'a>,
    call: &'s ast::Call,
    filter: Option<Expr>,
    /// The keys of ORDER BY.
    keys: Vec<Typed>,
}

impl Scoped<'_, '_> {
    /// Binds an aggregate or a window function.
    #[inline(never)]
    pub(super) fn aggregate(&self, call: &ast::Call) -> Result<Typed> {
        let name = call.name.as_str();
        if call.star && (name != "count" || call.distinct) {
            let message =
                format!("{name}({}*) is not valid: only count(*) is", if call.distinct { "DISTINCT " } else { "" });
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).into());
        }
        if name == "count" && !call.star && call.args.is_empty() {
            let error = Error::new(SqlState::UNDEFINED_FUNCTION, "count() has no argument");
            return Err(error.with_hint("write count(*)").into());
        }

        // Aggregates cannot be nested, and their arguments cannot name aliases.
        let inner = if call.over.is_some() {
            self.within_window()
        } else {
            Self { aggregates: None, aliases: &[], clause: "an aggregate", ..*self }
        };
        let mut args = inner.bind_all(&call.args)?;
        if let Some(function) = WindowFunction::named(name).filter(|_| !call.within_group) {
            return self.window_function(call, function, args);
        }
        let filter = call.filter.as_ref().map(|filter| inner.condition(filter, "FILTER")).transpose()?;
        let keys = call.order_by.iter().map(|key| inner.sort_key(&key.expr)).collect::<Result<_>>()?;
        let mut aggregation = Aggregation { scoped: *self, call, filter, keys };
        aggregation.share_volatile_inputs(if call.within_group { &mut [] } else { &mut args });
        if call.within_group { aggregation.within_group(args) } else { aggregation.compose(args) }
    }
}

impl Aggregation<'_, '_> {
    /// Lets each volatile input run once for a row, though the call may become several aggregates, as AVG does. Their tags also
    /// keep the call apart from an equal one.
    #[inline(never)]
    fn share_volatile_inputs(&mut self, args: &mut [Typed]) {
        let binder = self.scoped.binder;
        if let Some(filter) = self.filter.as_mut().filter(|filter| filter.has_effects()) {
            binder.tag(Form::Shared, filter);
        }
        let (first_key, mut shared) = (args.len(), Vec::<(Expr, Expr)>::new());
        let inputs = args.iter_mut().chain(&mut self.keys).map(|input| &mut input.expr);
        for (at, input) in inputs.enumerate().filter(|(_, input)| input.has_effects()) {
            // A key of ORDER BY means the argument that it equals.
            if at >= first_key
                && let Some((_, earlier)) = shared.iter().find(|(written, _)| written == input)
            {
                input.clone_from(earlier);
                continue;
            }
            let written = input.clone();
            if let Some(filter) = &self.filter {
                *input =
                    Expr::Case { operand: None, branches: vec![(filter.clone(), written.clone())], otherwise: None };
            }
            binder.tag(Form::Shared, input);
            shared.push((written, input.clone()));
        }
    }

    #[inline(never)]
    fn compose(&self, mut args: Vec<Typed>) -> Result<Typed> {
        use DataType::{Float, Integer, Interval, Numeric, Text};
        let (name, binder) = (self.call.name.as_str(), self.scoped.binder);
        let types: Vec<Option<DataType>> = args.iter().map(Typed::argument).collect();
        let is_exact = |of: &DataType| *of == Numeric || of.is_integer() && binder.is_postgres();
        let named = Typed::constant(name.into());
        let all_as = |args: Vec<Typed>, to| {
            built_in("row", args.into_iter().map(|arg| Ok(arg.cast(to)?)).collect::<Result<Vec<_>>>()?)
        };
        match (name, &types[..]) {
            ("sum", [Some(of)]) if is_exact(of) => self.exact_sum(args.remove(0)),
            ("avg", [Some(of)]) if is_exact(of) || *of == Interval => {
                let sum = self.exact_sum(args[0].clone())?.cast(if *of == Interval { Interval } else { Numeric })?;
                binder.binary(Binary::Divide, sum, self.plain("count", args)?)
            }
            (_, [Some(of)]) if is_exact(of) && (name.starts_with("var") || name.starts_with("stddev")) => {
                if self.call.distinct {
                    return Err(Error::unsupported(format!("{name} of exact numbers with DISTINCT")).into());
                }
                let x = args[0].clone().cast(Numeric)?;
                let square = binder.binary(Binary::Multiply, x.clone(), x.clone())?;
                built_in(
                    "variance final",
                    [self.plain("count", args)?, self.exact_sum(x)?, self.exact_sum(square)?, named],
                )
            }
            ("array_agg", [Some(DataType::Array(_))]) => Err(Error::unsupported("an array of arrays").into()),
            ("array_agg", [_]) => self.in_order(args.remove(0)),
            ("string_agg", [Some(DataType::Bytes), _]) => Err(Error::unsupported("string_agg of BYTEA").into()),
            ("string_agg" | "group_concat", [_] | [_, _])
                if !self.keys.is_empty() || self.call.distinct && binder.is_postgres() =>
            {
                built_in("string_agg final", [self.in_order(all_as(args, Text)?)?])
            }
            ("json_agg" | "jsonb_agg", [_]) => binder.function(
                &format!("{name} final"),
                vec![self.in_order(Typed::new(super::cast::shown(args[0].clone())?, args[0].datatype))?],
            ),
            ("json_object_agg" | "jsonb_object_agg", [_, _]) => {
                binder.function(&format!("{name} final"), vec![self.in_order(binder.function("row", args)?)?])
            }
            ("bit_and" | "bit_or" | "bit_xor", [Some(of)]) if of.is_integer() => {
                built_in("bits final", [self.collect(args.remove(0))?, named])
            }
            ("regr_count", [_, _]) => {
                self.plain("count", vec![binder.binary(Binary::Equal, args.remove(0), args.remove(0))?])
            }
            (_, [_, _]) if OF_PAIRS.contains(&name) => {
                binder.function("regression final", vec![self.collect(all_as(args, Float)?)?, named])
            }
            ("mode" | "percentile_cont" | "percentile_disc", _) => {
                Err(Error::new(SqlState::WRONG_OBJECT_TYPE, format!("{name} needs WITHIN GROUP")).into())
            }
            (_, [Some(DataType::Int2 | DataType::Int4 | DataType::Oid)]) if !matches!(name, "min" | "max") => {
                self.plain(name, vec![args.remove(0).cast(Integer)?])
            }
            _ => self.plain(name, args),
        }
    }

    /// A sum that cannot overflow.
    fn exact_sum(&self, value: Typed) -> Result<Typed> {
        self.plain(
            "sum",
            vec![if value.datatype == Some(DataType::Integer) { value.cast(DataType::Numeric)? } else { value }],
        )
    }

    /// An aggregate with WITHIN GROUP. Its arguments are evaluated once for the group.
    #[inline(never)]
    fn within_group(mut self, mut args: Vec<Typed>) -> Result<Typed> {
        let name = self.call.name.as_str();
        match (name, args.len(), &self.keys[..]) {
            ("rank" | "dense_rank" | "percent_rank" | "cume_dist", count, keys) if count == keys.len() => {
                self.hypothetical(args)
            }
            ("mode", 0, [key]) | ("percentile_cont" | "percentile_disc", 1, [key]) => {
                let is_float = name == "percentile_cont" && key.datatype != Some(DataType::Interval);
                let value = if is_float { key.clone().cast(DataType::Float)? } else { key.clone() };
                let is_known = Expr::Is { expr: Box::new(key.expr.clone()), what: Is::Null, negated: true };
                self.filter = self
                    .filter
                    .take()
                    .into_iter()
                    .chain([is_known])
                    .reduce(|a, b| Expr::Binary(Binary::And, Box::new(a), Box::new(b)));
                let of = value.datatype;
                // Numbers keep their order as floats, so these need no row with a key.
                let values = if is_float && key.datatype.is_some_and(DataType::is_number) {
                    built_in("in order", [self.collect(value)?, self.directions()])?
                } else {
                    self.in_order(value)?
                };
                let many =
                    values.datatype.filter(|_| args.iter().any(|arg| arg.datatype.is_some_and(DataType::is_array)));
                let fraction = args
                    .pop()
                    .map(|arg| arg.cast(many.map_or(DataType::Float, |_| DataType::Array(Element::Float))))
                    .transpose()?;
                let result = built_in(&format!("{name} final"), [values].into_iter().chain(fraction))?;
                Ok(Typed::new(result.expr, many.or(of)))
            }
            _ => Err(Error::new(
                SqlState::UNDEFINED_FUNCTION,
                format!("there is no aggregate {name} with WITHIN GROUP and these arguments"),
            )
            .into()),
        }
    }

    /// The rank that a row of the arguments would have.
    fn hypothetical(&self, args: Vec<Typed>) -> Result<Typed> {
        let pairs = args.into_iter().zip(self.keys.clone()).map(|(arg, key)| {
            let (arg, key) = adapt(arg, key)?;
            Ok(comparable(Binary::Less, &arg, &key).map(|()| (arg, key))?)
        });
        let (args, keys): (Vec<_>, Vec<_>) = pairs.collect::<Result<_>>()?;
        let (rows, name) = (self.collect(built_in("row", keys)?)?, self.call.name.as_str());
        let rank =
            built_in("rank final", [rows, self.directions(), built_in("row", args)?, Typed::constant(name.into())])?;
        Ok(if matches!(name, "rank" | "dense_rank") { rank.cast(DataType::Integer)? } else { rank })
    }

    /// For each key, whether it descends and whether NULLs come first. As in PostgreSQL, DISTINCT sorts by the value too.
    fn directions(&self) -> Typed {
        let keys = self
            .call
            .order_by
            .iter()
            .map(|key| [key.descending, key.nulls_first])
            .chain(self.call.distinct.then_some([false; 2]));
        Typed::constant(Value::Array(keys.flatten().map(Value::Boolean).collect()))
    }

    /// The array of a value in the order of the keys, with NULLs.
    fn in_order(&self, value: Typed) -> Result<Typed> {
        let datatype = value.datatype.unwrap_or(DataType::Text).element().array();
        let rows = self.collect(built_in("row", self.keys.iter().cloned().chain([value]))?)?;
        Ok(Typed::new(built_in("in order", [rows, self.directions()])?.expr, datatype))
    }

    /// The array of a value, without NULLs.
    fn collect(&self, value: Typed) -> Result<Typed> {
        Ok(Typed::new(
            self.register(AggregateFunction::Collect, vec![value.expr])?,
            value.datatype.and_then(DataType::array),
        ))
    }

    /// An aggregate that the executor knows.
    fn plain(&self, name: &str, args: Vec<Typed>) -> Result<Typed> {
        let types: Vec<Option<DataType>> = args
            .iter()
            // These three take any type, and the others need to see a text literal as untyped.
            .map(|arg| if matches!(name, "count" | "min" | "max") { arg.datatype } else { arg.argument() })
            .collect();
        let resolved = functions::aggregate(name, &types)?;
        self.scoped.binder.check_order(Some(resolved.result))?;
        let unknown = args.len() == 1 && args[0].datatype.is_none() && matches!(name, "min" | "max");
        let args = args.into_iter().zip(&resolved.arguments);
        let args: Vec<Expr> = args.map(|(arg, to)| Ok(arg.cast(*to)?.expr)).collect::<Result<_>>()?;
        let is_strict = self.scoped.binder.is_strict();
        let function = if is_strict { resolved.function.checked(&resolved.arguments) } else { resolved.function };
        Ok(Typed::new(self.register(function, args)?, (!unknown).then_some(resolved.result)))
    }

    /// Adds an aggregate to its query or window, and returns the expression for its result.
    fn register(&self, function: AggregateFunction, mut args: Vec<Expr>) -> Result<Expr> {
        let (Self { scoped, call, .. }, mut filter) = (self, self.filter.clone());
        if call.over.is_some() {
            return scoped.window(call, WindowFunction::Aggregate(function), args, filter);
        }
        let name = &call.name;
        // As in standard SQL, an aggregate belongs to the innermost query whose columns it reads, or to this query if
        // it reads none.
        let level = args.iter().chain(&filter).filter_map(innermost).min().unwrap_or(0);
        let aggregates = match level {
            0 => scoped.aggregates,
            level => scoped.context.outer_at(level).and_then(|outer| outer.aggregates),
        };
        let Some(aggregates) = aggregates else {
            let clause = if level == 0 { scoped.clause } else { "this clause of the outer query" };
            let message = format!("the aggregate {name} is not allowed in {clause}");
            return Err(Error::new(SqlState::GROUPING_ERROR, message).into());
        };
        if args.iter().chain(&filter).any(|expr| reads_aggregate(expr, level, aggregates.width)) {
            return Err(Error::new(SqlState::GROUPING_ERROR, "aggregate function calls cannot be nested").into());
        }
        // The arguments are evaluated over the rows of the outer query, so their columns count levels from there.
        if level > 0 {
            args.iter_mut().chain(&mut filter).for_each(|expr| move_out(expr, level));
        }
        let aggregate = AggregateCall { function, args, distinct: call.distinct, filter };
        // Equal aggregates are computed once.
        let mut calls = aggregates.calls.borrow_mut();
        scoped.binder.budget.spend(calls.len())?;
        let index = calls.iter().position(|other| *other == aggregate).unwrap_or_else(|| {
            calls.push(aggregate);
            calls.len() - 1
        });
        let column = aggregates.width + index;
        Ok(if level == 0 { Expr::Column(column) } else { Expr::Outer { level, column } })
    }
}

/// The innermost query whose columns an expression reads, as levels outwards: 0 is its own query. `None` if it reads
/// none.
fn innermost(expr: &Expr) -> Option<usize> {
    let mut level = None;
    expr.walk(0, &mut |depth, expr| {
        let here = match expr {
            Expr::Column(_) if depth == 0 => 0,
            Expr::Outer { level, .. } if *level >= depth => *level - depth,
            _ => return,
        };
        level = Some(level.map_or(here, |level: usize| level.min(here)));
    });
    level
}

/// Whether an expression reads an aggregate of the query `level` levels out, whose input rows have `width` columns.
fn reads_aggregate(expr: &Expr, level: usize, width: usize) -> bool {
    let mut found = false;
    expr.walk(0, &mut |depth, expr| {
        found |= matches!(expr, Expr::Outer { level: from, column } if *from == depth + level && *column >= width);
    });
    found
}

/// Rebases an expression that reads no row further in than `level` onto the query at that level.
fn move_out(expr: &mut Expr, level: usize) {
    expr.walk_mut(0, &mut |depth, expr| {
        if let Expr::Outer { level: from, column } = expr
            && *from >= depth + level
        {
            let to = *from - level;
            *expr = if to == 0 { Expr::Column(*column) } else { Expr::Outer { level: to, column: *column } };
        }
    });
}
