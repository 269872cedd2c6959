//! Binds expressions: resolves names to column positions, and checks types.

use super::super::algebra::{Binary, Expr, Is, Quantifier, Subquery, SubqueryKind, Unary};
use super::super::ast;
use super::super::error::{Error, SqlState};
use super::super::explain::symbol;
use super::super::functions;
use super::super::types::{DataType, Value};
use super::aggregate::Aggregates;
use super::scope::{Scope, resolve_outer, undefined};
use super::typed::{adapt, adapt_all, common_type, comparable, no_operator};
use super::{Binder, Context, Outer, Result, Typed};

/// Binds expressions in one clause of a query: what they can name, and what they may contain.
#[derive(Clone, Copy)]
pub(super) struct Scoped<'s, 'a> {
    pub binder: &'s Binder<'a>,
    pub scope: &'s Scope,
    pub context: Context<'s>,
    /// Aliases of output columns, which a name means if no column of the scope has it.
    pub aliases: &'s [(String, Typed)],
    /// Where the aggregates of the query are collected; `None` where aggregates are not allowed.
    pub aggregates: Option<&'s Aggregates>,
    /// The clause, for error messages.
    pub clause: &'static str,
}

impl Scoped<'_, '_> {
    /// Binds an expression that must be BOOLEAN.
    pub fn condition(&self, expr: &ast::Expr, clause: &str) -> Result<Expr> {
        let typed = self.bind(expr)?;
        typed.condition(clause).map_err(|error| error.at(expr.position()).into())
    }

    pub fn bind(&self, expr: &ast::Expr) -> Result<Typed> {
        self.binder.deeper(|| self.build(expr))
    }

    pub(super) fn bind_all(&self, exprs: &[ast::Expr]) -> Result<Vec<Typed>> {
        exprs.iter().map(|expr| self.bind(expr)).collect()
    }

    // The recursion runs through this function. Each kind of expression has a separate function that is not inlined,
    // so that this stack frame stays small.
    fn build(&self, expr: &ast::Expr) -> Result<Typed> {
        match expr {
            ast::Expr::Literal(value) => Ok(Typed::constant(value.clone())),
            ast::Expr::Parameter(number) => self.parameter(*number),
            ast::Expr::Column { table, name, position } => {
                self.column(table.as_deref(), name).map_err(|error| error.at(position.0).into())
            }
            ast::Expr::Unary(op, operand) => self.unary(*op, operand).map_err(|error| error.at(operand.position())),
            ast::Expr::Binary(op, a, b) => self.binary(*op, a, b),
            ast::Expr::Is { expr, what, negated } => self.is(expr, *what, *negated),
            ast::Expr::In { expr, list, negated } => self.in_list(expr, list, *negated),
            ast::Expr::Between { expr, low, high, negated } => self.between(expr, low, high, *negated),
            ast::Expr::Like { .. } => self.like(expr),
            ast::Expr::Case { operand, branches, otherwise } => {
                let case = self.case(operand.as_deref(), branches, otherwise.as_deref());
                case.map_err(|error| error.at(expr.position()))
            }
            ast::Expr::Cast(operand, to) => self.cast(operand, *to),
            ast::Expr::Call(call) => self.call(call).map_err(|error| error.at(call.position.0)),
            ast::Expr::Scalar(query) => self.scalar(query),
            ast::Expr::Exists(query) => self.exists(query),
            ast::Expr::RowIn { row, query } => self.row_in(row, query),
            ast::Expr::Quantified { expr, op, quantifier, query } => self.quantified(expr, *op, *quantifier, query),
        }
    }

    #[inline(never)]
    fn parameter(&self, number: usize) -> Result<Typed> {
        let datatype = *self.binder.params.get(number - 1).ok_or_else(|| {
            let count = self.binder.params.len();
            let message = format!("there is no parameter ${number}: {count} values were given");
            Error::new(SqlState::UNDEFINED_PARAMETER, message)
        })?;
        Ok(Typed { expr: Expr::Parameter(number - 1), datatype, adapts: datatype == Some(DataType::Text) })
    }

    #[inline(never)]
    fn binary(&self, op: Binary, a: &ast::Expr, b: &ast::Expr) -> Result<Typed> {
        let place = a;
        let (a, b) = (self.bind(a)?, self.bind(b)?);
        binary(op, a, b).map_err(|error| error.at(place.position()).into())
    }

    #[inline(never)]
    fn is(&self, operand: &ast::Expr, what: Is, negated: bool) -> Result<Typed> {
        let here = |error: Error| error.at(operand.position());
        let typed = self.bind(operand)?;
        let expr = match what {
            // IS NULL takes any type.
            Is::Null => typed.expr,
            Is::Nan => {
                // A text literal such as 'nan' becomes a float.
                let typed = if typed.adapts { typed.cast(DataType::Float).map_err(here)? } else { typed };
                if !matches!(typed.datatype, None | Some(DataType::Float)) {
                    return Err(here(no_operator("IS NAN", &[&typed])).into());
                }
                typed.expr
            }
            Is::True | Is::False | Is::Unknown => typed.condition("IS").map_err(here)?,
        };
        Ok(Typed::boolean(Expr::Is { expr: Box::new(expr), what, negated }))
    }

    #[inline(never)]
    fn in_list(&self, operand: &ast::Expr, list: &[ast::Expr], negated: bool) -> Result<Typed> {
        let here = |error: Error| error.at(operand.position());
        let (expr, list) = (self.bind(operand)?, self.bind_all(list)?);
        let (expr, list) = adapt_all(Binary::Equal, expr, list).map_err(here)?;
        let list = list.into_iter().map(|item| item.expr).collect();
        Ok(Typed::boolean(Expr::In { expr: Box::new(expr.expr), list, negated }))
    }

    #[inline(never)]
    fn between(&self, operand: &ast::Expr, low: &ast::Expr, high: &ast::Expr, negated: bool) -> Result<Typed> {
        let here = |error: Error| error.at(operand.position());
        let (expr, limits) = (self.bind(operand)?, vec![self.bind(low)?, self.bind(high)?]);
        let (expr, limits) = adapt_all(Binary::GreaterOrEqual, expr, limits).map_err(here)?;
        let [low, high] = <[Typed; 2]>::try_from(limits).expect("two went in").map(|limit| Box::new(limit.expr));
        Ok(Typed::boolean(Expr::Between { expr: Box::new(expr.expr), low, high, negated }))
    }

    #[inline(never)]
    fn like(&self, like: &ast::Expr) -> Result<Typed> {
        let ast::Expr::Like { expr, pattern, escape, insensitive, negated } = like else {
            unreachable!("the caller has matched it")
        };
        let (operand, pattern) = (self.bind(expr)?, self.bind(pattern)?);
        for side in [&operand, &pattern] {
            if side.datatype.is_some_and(|datatype| datatype != DataType::Text) {
                return Err(no_operator("LIKE", &[&operand, &pattern]).at(expr.position()).into());
            }
        }
        let (expr, pattern) = (Box::new(operand.expr), Box::new(pattern.expr));
        let (escape, insensitive, negated) = (*escape, *insensitive, *negated);
        Ok(Typed::boolean(Expr::Like { expr, pattern, escape, insensitive, negated }))
    }

    #[inline(never)]
    fn cast(&self, operand: &ast::Expr, to: DataType) -> Result<Typed> {
        let typed = self.bind(operand)?;
        typed.cast(to).map_err(|error| error.at(operand.position()).into())
    }

    #[inline(never)]
    fn scalar(&self, query: &ast::Query) -> Result<Typed> {
        let query = self.subquery(query)?;
        let [column] = &query.columns[..] else {
            return Err(columns_of_subquery(query.columns.len()).into());
        };
        let datatype = column.datatype;
        let subquery = Subquery::new(SubqueryKind::Scalar, query.node);
        Ok(Typed::new(Expr::Subquery(Box::new(subquery)), datatype))
    }

    #[inline(never)]
    fn exists(&self, query: &ast::Query) -> Result<Typed> {
        let subquery = Subquery::new(SubqueryKind::Exists, self.subquery(query)?.node);
        Ok(Typed::boolean(Expr::Subquery(Box::new(subquery))))
    }

    #[inline(never)]
    fn row_in(&self, row: &[ast::Expr], query: &ast::Query) -> Result<Typed> {
        let mut query = self.subquery(query)?;
        if query.columns.len() != row.len() {
            let message =
                format!("the subquery returns {} columns, but {} are expected", query.columns.len(), row.len());
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).into());
        }
        let (mut operands, mut columns) = (Vec::with_capacity(row.len()), Vec::with_capacity(row.len()));
        for (position, (expr, column)) in row.iter().zip(&query.columns).enumerate() {
            let here = |error: Error| error.at(expr.position());
            let column = Typed { expr: Expr::Column(position), datatype: column.datatype, adapts: column.adapts };
            let (operand, column) = adapt(self.bind(expr)?, column).map_err(here)?;
            comparable(Binary::Equal, &operand, &column).map_err(here)?;
            operands.push(operand.expr);
            columns.push(column.expr);
        }
        // The columns may have been cast to the types of the operands.
        query.node = super::select::project(query.node, columns);
        let subquery = Subquery::new(SubqueryKind::In { row: operands }, query.node);
        Ok(Typed::boolean(Expr::Subquery(Box::new(subquery))))
    }

    #[inline(never)]
    fn quantified(&self, expr: &ast::Expr, op: Binary, quantifier: Quantifier, query: &ast::Query) -> Result<Typed> {
        use Binary::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
        let here = |error: Error| error.at(expr.position());
        let operand = self.bind(expr)?;
        let mut query = self.subquery(query)?;
        let [column] = &query.columns[..] else {
            return Err(columns_of_subquery(query.columns.len()).into());
        };
        if !matches!(op, Equal | NotEqual | Less | LessOrEqual | Greater | GreaterOrEqual) {
            return Err(Error::unsupported(format!("{} ANY or ALL", symbol(op))).into());
        }
        let column = Typed { expr: Expr::Column(0), datatype: column.datatype, adapts: column.adapts };
        let (operand, column) = adapt(operand, column).map_err(here)?;
        comparable(op, &operand, &column).map_err(here)?;
        // The operand's column was cast, so the subquery must compute the cast.
        if column.expr != Expr::Column(0) {
            query.node = super::select::project(query.node, vec![column.expr]);
        }
        let kind = SubqueryKind::Quantified { expr: operand.expr, op, quantifier };
        Ok(Typed::boolean(Expr::Subquery(Box::new(Subquery::new(kind, query.node)))))
    }

    #[inline(never)]
    fn subquery(&self, query: &ast::Query) -> Result<super::Query> {
        // Inside the subquery, this query's row is one level further out.
        let outer = Outer { scope: self.scope, outer: self.context.outer, aggregates: self.aggregates };
        self.binder.bind_query(query, Context { outer: Some(&outer), ..self.context })
    }

    #[inline(never)]
    fn column(&self, table: Option<&str>, name: &str) -> std::result::Result<Typed, Error> {
        // The order of precedence: columns of this query, aliases of its results, columns of enclosing queries.
        if let Some(typed) = self.scope.resolve(table, name)? {
            return Ok(typed);
        }
        if table.is_none() {
            let mut aliases = self.aliases.iter().filter(|(alias, _)| alias == name).map(|(_, typed)| typed);
            if let Some(first) = aliases.next() {
                // The same expression under the same alias twice is not ambiguous.
                if aliases.any(|other| other.expr != first.expr) {
                    return Err(Error::new(SqlState::AMBIGUOUS_COLUMN, format!("{name:?} is ambiguous")));
                }
                return Ok(first.clone());
            }
        }
        match resolve_outer(self.context, table, name)? {
            Some(typed) => Ok(typed),
            None => Err(undefined(self.scope, self.context, table, name)),
        }
    }

    #[inline(never)]
    fn unary(&self, op: Unary, operand: &ast::Expr) -> Result<Typed> {
        let typed = self.bind(operand)?;
        if op == Unary::Not {
            let condition = typed.condition("NOT")?;
            return Ok(Typed::boolean(Expr::Unary(op, Box::new(condition))));
        }
        let allowed = match typed.datatype {
            None | Some(DataType::Integer) => true,
            Some(DataType::Float) => op != Unary::Factorial,
            // As in SQLite, a plus sign takes any type and does nothing.
            Some(DataType::Text | DataType::Boolean | DataType::Array(_)) => op == Unary::Plus,
        };
        if !allowed {
            let name = match op {
                Unary::Plus => "+",
                Unary::Minus => "-",
                Unary::Not => "NOT",
                Unary::Factorial => "!",
            };
            return Err(no_operator(name, &[&typed]).into());
        }
        // Literals are negated here. The least integer is not: evaluation reports its overflow.
        Ok(match (op, typed.expr) {
            (Unary::Minus, Expr::Constant(Value::Float(x))) => Typed::constant(Value::float(-x)),
            (Unary::Minus, Expr::Constant(Value::Integer(n))) if n != i64::MIN => Typed::constant(Value::Integer(-n)),
            (Unary::Plus, expr) => Typed::new(expr, typed.datatype),
            (op, expr) => Typed::new(Expr::Unary(op, Box::new(expr)), typed.datatype),
        })
    }

    #[inline(never)]
    fn case(
        &self,
        operand: Option<&ast::Expr>,
        branches: &[(ast::Expr, ast::Expr)],
        otherwise: Option<&ast::Expr>,
    ) -> Result<Typed> {
        let operand = operand.map(|operand| self.bind(operand)).transpose()?;
        let conditions = branches.iter().map(|(condition, _)| self.bind(condition)).collect::<Result<Vec<_>>>()?;
        let (operand, conditions) = if let Some(operand) = operand {
            let (operand, conditions) = adapt_all(Binary::Equal, operand, conditions)?;
            let conditions = conditions.into_iter().map(|condition| condition.expr).collect();
            (Some(Box::new(operand.expr)), conditions)
        } else {
            let conditions = conditions.into_iter().map(|condition| condition.condition("WHEN"));
            (None, conditions.collect::<std::result::Result<Vec<_>, _>>()?)
        };
        let mut results = branches.iter().map(|(_, result)| self.bind(result)).collect::<Result<Vec<_>>>()?;
        // All results, ELSE included, are cast to one type.
        let has_otherwise = otherwise.is_some();
        results.extend(otherwise.map(|otherwise| self.bind(otherwise)).transpose()?);
        let datatype = common_type("CASE", results.iter())?;
        let mut results = cast_all(results, datatype)?;
        let otherwise = if has_otherwise { results.pop().map(Box::new) } else { None };
        let branches = conditions.into_iter().zip(results).collect();
        Ok(Typed::new(Expr::Case { operand, branches, otherwise }, datatype))
    }

    #[inline(never)]
    fn call(&self, call: &ast::Call) -> Result<Typed> {
        let name = call.name.as_str();
        if let Some(window) = &call.over {
            return self.row_number(call, window);
        }
        if functions::is_aggregate(name) && !self.is_scalar_extreme(call) {
            return if name == "array_agg" { self.array_agg(call) } else { self.aggregate(call) };
        }
        let what = match () {
            () if call.star => Some("*"),
            () if call.distinct => Some("DISTINCT"),
            () if !call.order_by.is_empty() => Some("ORDER BY"),
            () if call.filter.is_some() => Some("FILTER"),
            () => None,
        };
        if let Some(what) = what {
            let message = format!("{what} is specified, but {name} is not an aggregate function");
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).into());
        }
        let args = self.bind_all(&call.args)?;
        let types: Vec<Option<DataType>> = args.iter().map(Typed::argument).collect();
        let resolved = self.binder.functions.scalar(name, &types).map_err(|error| {
            // An error with a hint found the function, but not for these types. Otherwise the name may be misspelled.
            if error.hint.is_some() || error.state != SqlState::UNDEFINED_FUNCTION {
                return error;
            }
            match super::nearest(name, self.binder.functions.names()) {
                Some(nearest) => error.with_hint(format!("did you mean {nearest:?}?")),
                None => error,
            }
        })?;
        // coalesce and nullif of nothing but NULLs return an untyped NULL.
        let all_null = !args.is_empty() && args.iter().all(|arg| arg.datatype.is_none())
            || name == "nullif" && args[0].datatype.is_none();
        if name == "nullif"
            && types.iter().all(|datatype| matches!(datatype, Some(DataType::Integer | DataType::Float)))
        {
            // Numbers of different types compare without a cast, so nullif returns its first argument with its own
            // type.
            let args = args.into_iter().map(|arg| arg.expr).collect();
            return Ok(Typed::new(Expr::Call(resolved.function, args), types[0]));
        }
        let args = args.into_iter().zip(&resolved.arguments);
        let args = args.map(|(arg, to)| Ok(arg.cast(*to)?.expr)).collect::<Result<_>>()?;
        let generic = resolved.function == functions::Function::Coalesce || name == "nullif";
        let datatype = if all_null && generic { None } else { Some(resolved.result) };
        let mut function = resolved.function;
        self.binder.has_locks.update(|has| has || function.uses_session());
        if function.reads_catalog() {
            self.binder.prepare_listing(function.name())?;
            function = function.with(self.binder.listing()?);
        }
        Ok(Typed::new(Expr::Call(function, args), datatype))
    }

    /// Whether a call of MIN or MAX means a scalar function of several arguments, as SQLite has them. There is none at
    /// present: GREATEST and LEAST do the same.
    fn is_scalar_extreme(&self, call: &ast::Call) -> bool {
        matches!(call.name.as_str(), "min" | "max")
            && call.args.len() > 1
            && self.binder.functions.is_scalar(&call.name)
    }
}

fn columns_of_subquery(count: usize) -> Error {
    Error::new(SqlState::SYNTAX_ERROR, format!("the subquery returns {count} columns, but one is expected"))
}

/// Casts results to their common type. NULLs without a type stay as they are.
pub(super) fn cast_all(results: Vec<Typed>, common: Option<DataType>) -> Result<Vec<Expr>> {
    let cast = |result: Typed| match common {
        Some(common) if result.datatype.is_some() => Ok(result.cast(common)?.expr),
        _ => Ok(result.expr),
    };
    results.into_iter().map(cast).collect()
}

fn binary(op: Binary, a: Typed, b: Typed) -> std::result::Result<Typed, Error> {
    let combine = |a: Typed, b: Typed| Expr::Binary(op, Box::new(a.expr), Box::new(b.expr));
    match op {
        Binary::And | Binary::Or => {
            let (a, b) = (a.condition(symbol(op))?, b.condition(symbol(op))?);
            Ok(Typed::boolean(Expr::Binary(op, Box::new(a), Box::new(b))))
        }
        Binary::Equal
        | Binary::NotEqual
        | Binary::Less
        | Binary::LessOrEqual
        | Binary::Greater
        | Binary::GreaterOrEqual
        | Binary::Same
        | Binary::NotSame => {
            let (a, b) = adapt(a, b)?;
            comparable(op, &a, &b)?;
            Ok(Typed::boolean(combine(a, b)))
        }
        Binary::Concat if [&a, &b].iter().any(|side| matches!(side.datatype, Some(DataType::Array(_)))) => {
            let (a, b) = adapt(a, b)?;
            if a.datatype.is_some() && b.datatype.is_some() && a.datatype != b.datatype {
                return Err(no_operator("||", &[&a, &b]).with_hint("both sides must be arrays of one type"));
            }
            let resolved = functions::scalar("array_cat", &[a.datatype, b.datatype])?;
            Ok(Typed::new(Expr::Call(resolved.function, vec![a.expr, b.expr]), a.datatype.or(b.datatype)))
        }
        Binary::Concat => {
            // One TEXT side is enough: the operator converts the other one.
            let text = |side: &Typed| side.datatype.is_none_or(|datatype| datatype == DataType::Text);
            if !text(&a) && !text(&b) {
                return Err(no_operator("||", &[&a, &b]));
            }
            Ok(Typed::new(combine(a, b), Some(DataType::Text)))
        }
        Binary::Add | Binary::Subtract | Binary::Multiply | Binary::Divide | Binary::Remainder | Binary::Power => {
            let (a, b) = adapt(a, b)?;
            let numeric = |side: &Typed| {
                side.datatype.is_none_or(|datatype| matches!(datatype, DataType::Integer | DataType::Float))
            };
            if !numeric(&a) || !numeric(&b) {
                return Err(no_operator(symbol(op), &[&a, &b]));
            }
            let datatype = match (a.datatype, b.datatype) {
                (Some(DataType::Float), _) | (_, Some(DataType::Float)) => Some(DataType::Float),
                (a, b) => a.or(b),
            };
            Ok(Typed::new(combine(a, b), datatype))
        }
    }
}
