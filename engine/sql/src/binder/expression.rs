//! Binds expressions: resolves names to column positions, and checks types.

use super::aggregate::Aggregates;
use super::call::built_in;
use super::cast::padded;
use super::once::{check_repeated, keep_common_tables, variable, with_values};
use super::row::{balanced, not};
use super::scope::{Scope, resolve_outer, undefined};
use super::typed::{adapt, adapt_all, common_type, comparable, no_operator};
use super::{Binder, Context, Outer, Result, Typed, operator};
use crate::algebra::{BYTES_PER_PART, Binary, Expr, Is, Node, Quantifier, Subquery, SubqueryKind, Unary, count_visits};
use crate::error::{Error, SqlState};
use crate::functions::Form;
use crate::schema::Modifiers;
use crate::syntax::ast;
use crate::syntax::edition::Edition;
use crate::types::{DataType, Element, Value};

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

    /// Binds a key of ORDER BY.
    pub(super) fn sort_key(&self, expr: &ast::Expr) -> Result<Typed> {
        let key = self.bind(expr)?;
        self.binder.check_order(key.datatype).map(|()| key)
    }

    pub(super) fn bind_all(&self, exprs: &[ast::Expr]) -> Result<Vec<Typed>> {
        exprs.iter().map(|expr| self.bind(expr)).collect()
    }

    // The recursion runs through this function. Each kind of expression has a separate function that is not inlined,
    // so that this stack frame stays small.
    fn build(&self, expr: &ast::Expr) -> Result<Typed> {
        match expr {
            ast::Expr::Literal(value) => self.literal(value),
            ast::Expr::Parameter(number) => self.parameter(*number),
            ast::Expr::Column { table, name, position } if let Some(locals) = self.binder.locals() => {
                self.local(locals, table.as_deref(), name, *position).map_err(|error| error.at(position.0))
            }
            ast::Expr::Column { table, name, position } => self
                .column(table.as_deref(), name)
                .or_else(|error| self.whole_row(table.as_deref(), name)?.ok_or(error.at(position.0).into())),
            ast::Expr::NumberWord { name, .. } => self.number_word(expr, name),
            ast::Expr::Unary(op, operand) => self
                .bind(operand)
                .and_then(|typed| self.binder.unary(*op, typed))
                .map_err(|error| error.at(operand.position())),
            ast::Expr::Binary(op, a, b) => self.binary(*op, a, b),
            ast::Expr::Powers(operands) => self.powers(operands),
            ast::Expr::OfFirstEdition(expr) => self.binder.in_edition(Edition::First, || self.build(expr)),
            ast::Expr::Is { expr, what, negated } => self.is(expr, *what, *negated),
            ast::Expr::In { expr, list, is_array, negated } => self.in_list(expr, list, *is_array, *negated),
            ast::Expr::Between { expr, low, high, negated } => self.between(expr, low, high, *negated),
            ast::Expr::Like { .. } => self.like(expr),
            ast::Expr::Case { operand, branches, otherwise } => {
                let case = self.case(operand.as_deref(), branches, otherwise.as_deref());
                case.map_err(|error| error.at(expr.position()))
            }
            ast::Expr::Cast(operand, to) => self.cast(operand, to),
            ast::Expr::Call(call) => self.call(call).map_err(|error| error.at(call.position.0)),
            ast::Expr::Scalar(query) => self.scalar(query),
            ast::Expr::Exists(query) => self.exists(query),
            ast::Expr::RowOrder(op, left, right) => self.compare_by_order(*op, left, right),
            ast::Expr::RowQuery { row, op, query } => self.compare_with_query(row, *op, query),
            ast::Expr::RowIn { row, query } => self.row_in(row, query),
            ast::Expr::Quantified { expr, op, quantifier, query } => self.quantified(expr, *op, *quantifier, query),
        }
    }

    #[inline(never)]
    fn literal(&self, value: &Value) -> Result<Typed> {
        self.binder.budget.grow(value.shallow_size() / BYTES_PER_PART)?;
        Ok(self.binder.literal(value))
    }

    #[inline(never)]
    fn parameter(&self, number: usize) -> Result<Typed> {
        if let Some(locals) = self.binder.locals() {
            return self.binder.numbered(locals, number);
        }
        let datatype = *self.binder.params.get(number - 1).ok_or_else(|| {
            let count = self.binder.params.len();
            let message = format!("there is no parameter ${number}: {count} values were given");
            Error::new(SqlState::UNDEFINED_PARAMETER, message)
        })?;
        Ok(Typed { adapts: datatype == Some(DataType::Text), ..Typed::new(Expr::Parameter(number - 1), datatype) })
    }

    #[inline(never)]
    pub(super) fn binary(&self, op: Binary, a: &ast::Expr, b: &ast::Expr) -> Result<Typed> {
        if let Some(comparison) = self.compare_constructors(op, a, b)? {
            return Ok(comparison);
        }
        self.binder.with_references(op, [a, b], self.bind(a)?, self.bind(b)?).map_err(|error| error.at(a.position()))
    }

    /// `2 ^ 3 ^ 2` is 64 in PostgreSQL, and 512 in toydb.
    #[inline(never)]
    fn powers(&self, operands: &[ast::Expr]) -> Result<Typed> {
        let power = |a, b| self.binder.binary(Binary::Power, a, b).map_err(|error| error.at(operands[0].position()));
        // The chain becomes a tree with a level for each operator.
        let depth = self.binder.depth.replace(self.binder.depth.get() + operands.len() - 2);
        let bound = self.bind_all(operands);
        self.binder.depth.set(depth);
        let mut bound = bound?;
        if self.binder.is_strict() {
            let first = bound.remove(0);
            return bound.into_iter().try_fold(first, power);
        }
        let last = bound.pop().expect("a chain has operands");
        bound.into_iter().try_rfold(last, |exponent, base| power(base, exponent))
    }

    #[inline(never)]
    pub(super) fn is(&self, operand: &ast::Expr, what: Is, negated: bool) -> Result<Typed> {
        let here = |error: Error| error.at(operand.position());
        if let (Is::Null, Some(fields)) = (what, self.constructor(operand)) {
            return self.are_null(&fields, negated);
        }
        let typed = self.bind(operand)?;
        let expr = match what {
            // A row is NULL if all its fields are, and NOT NULL if none is. So it may be neither.
            Is::Null if typed.datatype == Some(DataType::Record) => {
                return built_in(if negated { "has no nulls" } else { "has only nulls" }, [typed]);
            }
            Is::Null => typed.expr,
            Is::Nan => {
                // A text literal such as 'nan' becomes a float.
                let typed = if typed.adapts { typed.cast(DataType::Float).map_err(here)? } else { typed };
                if !typed.datatype.is_none_or(DataType::is_number) {
                    return Err(here(no_operator("IS NAN", &[&typed])).into());
                }
                typed.expr
            }
            Is::True | Is::False | Is::Unknown => typed.condition("IS").map_err(here)?,
        };
        Ok(Typed::boolean(Expr::Is { expr: Box::new(expr), what, negated }))
    }

    #[inline(never)]
    fn in_list(&self, operand: &ast::Expr, list: &[ast::Expr], is_array: bool, negated: bool) -> Result<Typed> {
        let here = |error: Error| error.at(operand.position());
        if self.constructor(operand).is_some() {
            let others = list.iter().map(|other| (Binary::Equal, other));
            return self.compare_constructor_with_all(operand, others, Binary::Or, negated);
        }
        let (expr, list) = (self.bind(operand)?, self.bind_all(list)?);
        let expr = match list.first() {
            Some(first) => self.binder.as_operand(Binary::Equal, operand, expr, first)?,
            None => expr,
        };
        let (expr, list) = adapt_all(Binary::Equal, expr, list).map_err(here)?;
        let list: Vec<Expr> = list.into_iter().map(|item| item.expr).collect();
        if list.len() > 1 && (expr.expr.has_effects() || list.iter().any(Expr::has_effects)) {
            return Ok(Typed::boolean(not(negated, volatile_in(&expr.expr, list, is_array)?)));
        }
        Ok(Typed::boolean(Expr::In { expr: Box::new(expr.expr), list, negated }))
    }

    #[inline(never)]
    fn between(&self, operand: &ast::Expr, low: &ast::Expr, high: &ast::Expr, negated: bool) -> Result<Typed> {
        let here = |error: Error| error.at(operand.position());
        if self.constructor(operand).is_some() {
            let limits = [(Binary::GreaterOrEqual, low), (Binary::LessOrEqual, high)];
            return self.compare_constructor_with_all(operand, limits, Binary::And, negated);
        }
        let (expr, limits) = (self.bind(operand)?, vec![self.bind(low)?, self.bind(high)?]);
        let (expr, limits) = adapt_all(Binary::GreaterOrEqual, expr, limits).map_err(here)?;
        self.binder.check_order(expr.datatype)?;
        let [low, high] = <[Typed; 2]>::try_from(limits).expect("two went in").map(|limit| Box::new(limit.expr));
        // PostgreSQL evaluates the operand for each limit.
        if expr.expr.has_effects() {
            check_repeated(&expr.expr, 2)?;
            let compare = |op, limit| Expr::Binary(op, Box::new(expr.expr.clone()), limit);
            let both = vec![compare(Binary::GreaterOrEqual, low), compare(Binary::LessOrEqual, high)];
            return Ok(Typed::boolean(not(negated, balanced(Binary::And, both))));
        }
        Ok(Typed::boolean(Expr::Between { expr: Box::new(expr.expr), low, high, negated }))
    }

    #[inline(never)]
    fn like(&self, like: &ast::Expr) -> Result<Typed> {
        let ast::Expr::Like { expr, pattern, is_any, escape, insensitive, negated } = like else {
            unreachable!("the caller has matched it")
        };
        let (operand, pattern) = (self.bind(expr)?, self.bind(pattern)?);
        let of_pattern = if *is_any { DataType::Array(Element::Text) } else { DataType::Text };
        for (side, wanted) in [(&operand, DataType::Text), (&pattern, of_pattern)] {
            if side.argument().is_some_and(|datatype| datatype.cost_to(wanted).is_none()) {
                return Err(no_operator("LIKE", &[&operand, &pattern]).at(expr.position()).into());
            }
        }
        let (escape, insensitive, negated) =
            (*escape, *insensitive || operand.datatype == Some(DataType::CiText), *negated);
        let (text, pattern) = (padded(operand)?.cast(DataType::Text)?.expr, pattern.cast(of_pattern)?.expr);
        let like = |text, pattern| Expr::Like {
            expr: Box::new(text),
            pattern: Box::new(pattern),
            escape,
            insensitive,
            negated,
        };
        Ok(Typed::boolean(if *is_any {
            Expr::Call(Form::Any.function(), vec![text, pattern, like(variable(0), variable(1))])
        } else {
            like(text, pattern)
        }))
    }

    #[inline(never)]
    fn scalar(&self, query: &ast::Query) -> Result<Typed> {
        let query = self.subquery(query)?;
        let [column] = &query.columns[..] else {
            return Err(columns_of_subquery(query.columns.len()).into());
        };
        let subquery = Subquery::new(SubqueryKind::Scalar, query.node);
        Ok(Typed { adapts: false, ..column.typed(Expr::Subquery(Box::new(subquery))) })
    }

    #[inline(never)]
    fn exists(&self, query: &ast::Query) -> Result<Typed> {
        let mut plan = self.subquery(query)?.node;
        // Without a computed result, the topmost projection may be that of a query in FROM.
        let is_computed = |item: &ast::Item| matches!(item, ast::Item::Expr { expr, .. } if !matches!(expr, ast::Expr::Column { .. }));
        if matches!(&query.body, ast::Body::Select(select) if select.having.is_none() && select.items.iter().any(is_computed))
        {
            drop_volatile_results(&mut plan);
        }
        let subquery = Subquery::new(SubqueryKind::Exists, plan);
        Ok(Typed::boolean(Expr::Subquery(Box::new(subquery))))
    }

    #[inline(never)]
    fn row_in(&self, row: &[ast::Expr], query: &ast::Query) -> Result<Typed> {
        let row = self.spread(row);
        let mut query = self.subquery_of_width(query, row.len())?;
        let (mut operands, mut columns) = (Vec::with_capacity(row.len()), Vec::with_capacity(row.len()));
        for (position, (expr, column)) in row.iter().zip(&query.columns).enumerate() {
            let here = |error: Error| error.at(expr.position());
            let column = column.typed(Expr::Column(position));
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
        if let Some(row) = self.constructor(expr) {
            match (op, quantifier) {
                (Equal, Quantifier::Any) => return self.row_in(&row, query),
                (NotEqual, Quantifier::All) => return operator::unary(Unary::Not, self.row_in(&row, query)?),
                _ => {}
            }
        }
        let operand = self.bind(expr)?;
        let mut query = self.subquery(query)?;
        let [column] = &query.columns[..] else {
            return Err(columns_of_subquery(query.columns.len()).into());
        };
        if !matches!(op, Equal | NotEqual | Less | LessOrEqual | Greater | GreaterOrEqual) {
            return Err(Error::unsupported(format!("{} ANY or ALL", op.symbol())).into());
        }
        let column = column.typed(Expr::Column(0));
        let (operand, column) = adapt(operand, column).map_err(here)?;
        comparable(op, &operand, &column).map_err(here)?;
        self.binder.check_order(operand.datatype.filter(|_| !matches!(op, Equal | NotEqual)))?;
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
        let mut query = self.binder.inner_query(query, Context { outer: Some(&outer), ..self.context })?;
        keep_common_tables(&mut query.node)?;
        Ok(query)
    }

    pub(super) fn subquery_of_width(&self, query: &ast::Query, width: usize) -> Result<super::Query> {
        let query = self.subquery(query)?;
        if query.columns.len() != width {
            let message = format!("the subquery returns {} columns, but {width} are expected", query.columns.len());
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).into());
        }
        Ok(query)
    }

    #[inline(never)]
    pub(super) fn column(&self, table: Option<&str>, name: &str) -> std::result::Result<Typed, Error> {
        // The order of precedence: columns of this query, aliases of its results, columns of enclosing queries.
        if let Some(typed) = self.scope.resolve(table, name)? {
            return Ok(typed);
        }
        if table.is_none() {
            count_visits(self.aliases.len());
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
    pub(super) fn case(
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
        // As in PostgreSQL, ELSE decides first.
        results.rotate_right(has_otherwise.into());
        self.binder.unify_strings(&mut results)?;
        results.rotate_left(has_otherwise.into());
        let datatype = common_type("CASE", results.iter())?;
        // Without ELSE, one result is a plain NULL.
        let modifiers = if has_otherwise {
            Modifiers::common(results.iter().map(|result| &result.modifiers))
        } else {
            self.binder.without_length(&results[0])
        };
        let mut results = cast_all(results, datatype)?;
        let otherwise = if has_otherwise { results.pop().map(Box::new) } else { None };
        let branches = conditions.into_iter().zip(results).collect();
        let case = Expr::Case { operand, branches, otherwise };
        self.binder.check_choice("CASE", &case)?;
        Ok(Typed { modifiers, ..Typed::new(case, datatype) })
    }
}

/// IN with the evaluations of PostgreSQL. The items that read no column are an array, all of which is evaluated. Each other item
/// is a comparison of its own, which evaluates the operand again.
#[inline(never)]
fn volatile_in(operand: &Expr, list: Vec<Expr>, is_array: bool) -> Result<Expr> {
    let is_element = |item: &Expr| {
        let mut reads_row = false;
        item.for_each_column(&mut |_| reads_row = true);
        is_array || !reads_row
    };
    let has_array = list.iter().filter(|item| is_element(item)).count() > 1;
    let (mut values, others): (Vec<_>, Vec<_>) = list.into_iter().partition(|item| has_array && is_element(item));
    check_repeated(operand, others.len())?;
    let mut tests = Vec::new();
    if has_array {
        let list = (1..=values.len()).map(variable).collect();
        values.insert(0, operand.clone());
        tests.push(with_values(values, Expr::In { expr: Box::new(variable(0)), list, negated: false }));
    }
    tests.extend(others.into_iter().map(|item| Expr::Binary(Binary::Equal, Box::new(operand.clone()), Box::new(item))));
    Ok(balanced(Binary::Or, tests))
}

/// As in PostgreSQL, EXISTS does not compute the results of a plain SELECT.
fn drop_volatile_results(plan: &mut Node) {
    match plan {
        Node::Limit { input, offset: None, .. } | Node::Distinct { input } | Node::Sort { input, .. } => {
            drop_volatile_results(input);
        }
        Node::Project { input, exprs }
            if !matches!(
                **input,
                Node::Aggregate(_) | Node::Window { .. } | Node::Number { .. } | Node::Lock { .. }
            ) =>
        {
            for expr in exprs.iter_mut().filter(|expr| expr.has_effects()) {
                *expr = Expr::Constant(Value::Null);
            }
        }
        _ => {}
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
