//! Binds window functions, and adds the operators for them and for functions that return rows.
//!
//! Both kinds stay calls within their expressions until the query is grouped. Then each call becomes a column.

use std::sync::Arc;

use super::expression::Scoped;
use super::once::{add_keys, add_shared, for_all_rows, untagged_mut};
use super::scope::Scope;
use super::select::project;
use super::typed::common_type;
use super::{Result, Typed};
use crate::algebra::{Binary, Expr, Node, PlanBudget, SortKey, count_visits};
use crate::error::{Error, SqlState};
use crate::functions::window::{Edge, Frame, Unit, Window, WindowFunction};
use crate::functions::{Form, Function};
use crate::syntax::ast;
use crate::types::{DataType, Value};

/// The most windows with different partitions or orders in a query. Each adds levels to the plan.
const MAX_WINDOWS: usize = 64;

const NULL: Expr = Expr::Constant(Value::Null);

fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::new(SqlState::WINDOWING_ERROR, message).into())
}

impl Scoped<'_, '_> {
    pub(super) fn within_window(&self) -> Self {
        Self { aliases: &[], clause: "a window function", ..*self }
    }

    /// Binds a window function that is no aggregate.
    #[inline(never)]
    pub(super) fn window_function(
        &self,
        call: &ast::Call,
        function: WindowFunction,
        mut args: Vec<Typed>,
    ) -> Result<Typed> {
        use WindowFunction::{
            CumeDist, DenseRank, FirstValue, Lag, LastValue, Lead, NthValue, Ntile, PercentRank, Rank, RowNumber,
        };
        // The value and the default of LAG or LEAD are a choice.
        if args.len() == 3 {
            args.swap(1, 2);
            self.binder.unify_strings(&mut args[..2])?;
            args.swap(1, 2);
        }
        let datatype = match (function, args.len()) {
            _ if call.filter.is_some() => return Err(Error::unsupported(format!("FILTER for {}", call.name)).into()),
            (RowNumber | Rank | DenseRank, 0) => Some(DataType::Integer),
            (PercentRank | CumeDist, 0) => Some(DataType::Float),
            (Ntile, 1) => Some(self.binder.dialect.get().type_for(DataType::Int4)),
            (Lag | Lead, 1..=3) | (FirstValue | LastValue, 1) | (NthValue, 2) => {
                common_type(&call.name, args.iter().step_by(2))?
            }
            (_, count) => {
                return Err(Error::new(
                    SqlState::UNDEFINED_FUNCTION,
                    format!("{} does not take {count} arguments", call.name),
                )
                .into());
            }
        };
        for arg in args.iter_mut().filter(|arg| arg.expr.has_effects()) {
            self.binder.tag(Form::Tagged, &mut arg.expr);
        }
        let args = args
            .into_iter()
            .enumerate()
            .map(|(at, arg)| Ok(arg.cast(datatype.filter(|_| at != 1).unwrap_or(DataType::Integer))?.expr));
        Ok(Typed::new(self.window(call, function, args.collect::<Result<_>>()?, None)?, datatype))
    }

    /// The call of a function over the window of `call`.
    pub(super) fn window(
        &self,
        call: &ast::Call,
        function: WindowFunction,
        args: Vec<Expr>,
        filter: Option<Expr>,
    ) -> Result<Expr> {
        let Some(over) = &call.over else {
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, format!("{} needs OVER", call.name)).into());
        };
        let (Some(query), "SELECT" | "ORDER BY") = (self.aggregates, self.clause) else {
            return invalid(format!("{} is not allowed in {}", call.name, self.clause));
        };
        if call.distinct || !call.order_by.is_empty() {
            return Err(Error::unsupported("DISTINCT or ORDER BY within the call of a window function").into());
        }
        let (over, inner) = (completed(over, &query.windows, &self.binder.budget)?, self.within_window());
        let (frame, offsets) = over.frame.unwrap_or_default();
        let keys = over.order_by.iter().map(|key| inner.sort_key(&key.expr)).collect::<Result<Vec<_>>>()?;
        let order: Vec<_> = over.order_by.iter().map(|key| (key.descending, key.nulls_first)).collect();
        let edges = inner.edges(frame, &offsets, &keys, order.first().is_some_and(|order| order.0))?;
        let sorted = inner.bind_all(&over.partition)?.into_iter().chain(keys).map(|key| key.expr);
        let operands = sorted.chain([filter.unwrap_or(Expr::Constant(true.into()))]).chain(edges).chain(args);
        Ok(Expr::Call(
            Function::Window(Arc::new(Window { function, partition: over.partition.len(), order, frame })),
            operands.collect(),
        ))
    }

    /// The operands for the edges of a frame: two offsets, the key, and two bounds.
    fn edges(
        &self,
        frame: Frame,
        offsets: &[Option<ast::Expr>; 2],
        keys: &[Typed],
        descends: bool,
    ) -> Result<[Expr; 5]> {
        let (mut operands, scope) = ([NULL; 5], Scope::default());
        if frame.unit == Unit::Groups && keys.is_empty() {
            return invalid("GROUPS needs ORDER BY");
        }
        for (side, offset) in offsets.iter().enumerate() {
            let Some(offset) = offset else { continue };
            let offset = self.binder.scoped(&scope, self.context, "a frame").bind(offset)?;
            let offset = Typed { expr: for_all_rows(offset.expr), ..offset };
            if frame.unit != Unit::Range {
                operands[side] = offset.cast(DataType::Integer)?.expr;
                continue;
            }
            let [key] = keys else { return invalid("RANGE with an offset needs one key in ORDER BY") };
            // The bound must not overflow or wrap where the type of the key would.
            let (of_key, of_offset) = match key.datatype.unwrap_or(DataType::Text) {
                DataType::Real | DataType::Float => (DataType::Float, DataType::Float),
                number if number.is_number() => (DataType::Numeric, DataType::Numeric),
                DataType::Date => (DataType::Timestamp, DataType::Interval),
                DataType::Time | DataType::Interval => (DataType::Interval, DataType::Interval),
                time @ (DataType::Timestamp | DataType::TimestampTz) => (time, DataType::Interval),
                other => return Err(Error::unsupported(format!("RANGE with an offset for {other}")).into()),
            };
            // A time of day ignores the days and months of its offset.
            let offset = if key.datatype == Some(DataType::Time) {
                super::call::built_in("time part", [offset])?
            } else {
                offset
            };
            let (key, offset) = (key.clone().cast(of_key)?, offset.cast(of_offset)?);
            let op = if (frame.edges[side] == Edge::Preceding) == descends { Binary::Add } else { Binary::Subtract };
            (operands[side], operands[2]) = (offset.expr.clone(), key.expr.clone());
            operands[3 + side] = self.binder.binary(op, key, offset)?.expr;
            // An edge beyond the range of floats is infinite, also in PostgreSQL.
            if let Expr::Binary(op, ..) = &mut operands[3 + side] {
                *op = op.unchecked();
            }
        }
        Ok(operands)
    }
}

/// A window with the clauses of those that it extends.
fn completed(
    window: &ast::Window,
    mut named: &[(String, ast::Window)],
    budget: &PlanBudget<'_>,
) -> Result<ast::Window> {
    let mut window = window.clone();
    while let Some(name) = window.base.take() {
        budget.spend(named.len())?;
        let Some(position) = named.iter().position(|(known, _)| *known == name) else {
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no window {name:?}")).into());
        };
        let base = named[position].1.clone();
        if !window.partition.is_empty()
            || !window.order_by.is_empty() && !base.order_by.is_empty()
            || window.frame.is_some() && base.frame.is_some()
        {
            return invalid(format!("a window cannot replace a clause of the window {name:?}"));
        }
        window = ast::Window {
            order_by: [base.order_by, window.order_by].concat(),
            frame: window.frame.or(base.frame),
            ..base
        };
        named = &named[..position];
    }
    Ok(window)
}

/// A function without arguments over partitions in an order.
pub(super) fn ranking(function: WindowFunction, partition: Vec<Expr>, keys: &[SortKey]) -> Expr {
    let order = keys.iter().map(|key| (key.descending, key.nulls_first)).collect();
    let window = Window { function, partition: partition.len(), order, frame: Frame::default() };
    Expr::Call(
        Function::Window(Arc::new(window)),
        partition.into_iter().chain(keys.iter().map(|key| key.expr.clone())).chain([NULL; 6]).collect(),
    )
}

/// Replaces the innermost calls that are wanted by columns from `width` on, and returns these calls.
pub(super) fn take_calls(
    exprs: &mut [&mut Expr],
    width: usize,
    budget: &PlanBudget<'_>,
    mut is_wanted: impl FnMut(&Function, &[Expr]) -> bool,
) -> Result<Vec<Expr>> {
    fn take(
        expr: &mut Expr,
        width: usize,
        calls: &mut Vec<Expr>,
        is_wanted: &mut impl FnMut(&Function, &[Expr]) -> bool,
    ) -> bool {
        // The tag of a call stays with it until equal calls are merged.
        let call = untagged_mut(expr);
        let mut has_inner = false;
        call.for_each_operand_mut(&mut |operand| has_inner |= take(operand, width, calls, is_wanted));
        if has_inner || !matches!(call, Expr::Call(function, args) if is_wanted(function, args)) {
            return has_inner;
        }
        count_visits(calls.len());
        let position = calls.iter().position(|call| call == expr).unwrap_or(calls.len());
        let call = std::mem::replace(expr, Expr::Column(width + position));
        calls.extend((position == calls.len()).then_some(call));
        true
    }
    let mut calls = Vec::new();
    for expr in exprs {
        take(expr, width, &mut calls, &mut |function, args| is_wanted(function, args) && budget.allows(0));
    }
    budget.spend(0)?;
    Ok(calls.iter_mut().map(|call| std::mem::replace(untagged_mut(call), NULL)).collect())
}

/// Adds the operators for the window functions in some expressions. Calls with the same partitions and order share one.
pub(super) fn add_windows(mut node: Node, exprs: &mut [&mut Expr], budget: &PlanBudget<'_>) -> Result<Node> {
    let mut keys = Vec::new();
    for expr in &*exprs {
        find_window_keys(expr, &mut keys);
    }
    node = add_keys(node, keys, exprs, budget)?;
    for _ in 0..=MAX_WINDOWS {
        let mut first = None;
        let calls = take_calls(exprs, node.width(), budget, |function, operands| {
            let Function::Window(window) = function else { return false };
            let directions = std::iter::repeat_n(&(false, false), window.partition).chain(&window.order);
            let keys = operands.iter().zip(directions).map(|(expr, &(descending, nulls_first))| SortKey {
                expr: expr.clone(),
                descending,
                nulls_first,
            });
            let own = (window.partition, keys.collect::<Vec<_>>());
            *first.get_or_insert_with(|| own.clone()) == own
        })?;
        let Some((partition, keys)) = first else { return Ok(node) };
        let input =
            Box::new(if keys.is_empty() { node } else { Node::Sort { input: Box::new(node), keys, first: None } });
        node = match &calls[..] {
            // This needs no partition in memory.
            [Expr::Call(function, operands)] if function.name() == "row_number" => {
                Node::Number { input, partition: operands[..partition].to_vec() }
            }
            _ => with_calls(*input, calls, budget)?,
        };
    }
    Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, format!("a query has at most {MAX_WINDOWS} different windows"))
        .into())
}

fn find_window_keys(expr: &Expr, keys: &mut Vec<Expr>) {
    if let Expr::Call(Function::Window(window), operands) = expr {
        keys.extend_from_slice(&operands[..window.partition + window.order.len()]);
    }
    expr.for_each_operand(&mut |operand| find_window_keys(operand, keys));
}

/// Adds a column for each call of a window function to sorted rows.
fn with_calls(sorted: Node, mut calls: Vec<Expr>, budget: &PlanBudget<'_>) -> Result<Node> {
    let width = sorted.width();
    let input = Box::new(add_shared(sorted, &mut calls.iter_mut().collect::<Vec<_>>(), budget)?);
    let results = input.width()..input.width() + calls.len();
    Ok(project(Node::Window { input, calls }, (0..width).chain(results).map(Expr::Column).collect()))
}

/// Adds the operators for the functions that return rows in some expressions.
pub(super) fn add_rows(mut node: Node, exprs: &mut [&mut Expr], budget: &PlanBudget<'_>) -> Result<Node> {
    loop {
        let calls = take_calls(exprs, node.width(), budget, |function, _| function.returns_rows())?;
        if calls.is_empty() {
            return Ok(node);
        }
        node = Node::Expand { input: Box::new(node), calls };
    }
}
