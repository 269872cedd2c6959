//! Queries: WITH, set operations, VALUES, and the clauses that apply to a whole query, such as ORDER BY and FOR UPDATE.

use super::expression::{Precedence, above, check_chain, continues, expression};
use super::{dml, names, select, transaction};
use crate::error::Error;
use crate::syntax::ast::{Body, Common, Expr, LockRows, Node, Order, Query, SetOperator, Stage, Wait};
use crate::syntax::keyword::Keyword;
use crate::syntax::rewrite::{self, commons};
use crate::syntax::{Parser, Result, syntax};
use engine_mvcc::locks::Mode;

/// Whether a word that begins a query stands behind the next `skipped` tokens, and is not the name of a column.
pub(super) fn begins(parser: &Parser<'_>, skipped: usize) -> bool {
    match parser.peek_nth(skipped).keyword {
        Some(Keyword::Select) => true,
        Some(Keyword::With) => parser.peek_nth(skipped + 1).is_name(),
        Some(Keyword::Values) => parser.at_nth(skipped + 1, "("),
        Some(Keyword::Table) => names::is_table_name(parser, skipped + 1) && !continues(parser, skipped + 1),
        _ => false,
    }
}

/// Whether the parentheses behind the next `skipped` tokens contain a query. `((SELECT 1) UNION SELECT 2)` does, but
/// `((SELECT 1) + 2)` contains a sum.
pub(super) fn is_enclosed(parser: &Parser<'_>, skipped: usize) -> bool {
    let count = (skipped..usize::MAX).take_while(|&nth| parser.peek_nth(nth).text == "(").count();
    if count == 0 || !begins(parser, skipped + count) {
        return false;
    }
    // What follows each inner pair must continue a query.
    let mut at = skipped + count;
    (1..count).all(|_| {
        at = behind_closing(parser, at);
        parser.at_nth(at, ")") || continues_query(parser, at)
    })
}

/// Whether the token behind the next `skipped` ones continues a query that is complete without it.
pub(super) fn continues_query(parser: &Parser<'_>, skipped: usize) -> bool {
    use Keyword::{Except, Fetch, For, Intersect, Limit, Offset, Order, Union};
    matches!(parser.peek_nth(skipped).keyword, Some(Union | Intersect | Except | Order | Limit | Offset | Fetch | For))
}

/// How many tokens to skip to get behind the parentheses or brackets that open behind the next `skipped` tokens.
pub(super) fn behind_parentheses(parser: &Parser<'_>, skipped: usize) -> usize {
    behind_closing(parser, skipped + 1)
}

/// Like [`behind_parentheses`], from a token within them.
fn behind_closing(parser: &Parser<'_>, mut skipped: usize) -> usize {
    let mut depth = 1_usize;
    while depth > 0 && !parser.peek_nth(skipped).is_end() {
        match parser.peek_nth(skipped).text {
            "(" | "[" => depth += 1,
            ")" | "]" => depth -= 1,
            _ => {}
        }
        skipped += 1;
    }
    skipped
}

/// A query in parentheses.
pub(super) fn enclosed(parser: &mut Parser<'_>) -> Result<Box<Query>> {
    parser.parenthesized(query).map(Box::new)
}

pub(in crate::syntax) fn query(parser: &mut Parser<'_>) -> Result<Query> {
    parser.nested(|parser| {
        let position = parser.peek().position();
        let with = with(parser)?.into_commons().map_err(|error| error.at(position))?;
        after_with(parser, with)
    })
}

/// A WITH clause, whose tables may come from INSERT, UPDATE or DELETE.
#[derive(Default)]
pub(super) struct With {
    pub recursive: bool,
    pub tables: Vec<Stage>,
}

impl With {
    /// Whether it is RECURSIVE, and its common tables. Fails unless all of them are queries.
    pub fn into_commons(self) -> Result<(bool, Vec<Common>)> {
        let common = |Stage { name, columns, statement }| match statement {
            Node::Query(query) => Ok(Common { name, columns, query: *query }),
            _ => Err(Error::unsupported("a write in a query")),
        };
        let tables = self.tables.into_iter().map(common).collect::<Result<_>>()?;
        Ok((self.recursive, if self.recursive { commons::ordered(tables)? } else { tables }))
    }
}

/// WITH, if it comes next.
pub(super) fn with(parser: &mut Parser<'_>) -> Result<With> {
    if !parser.eat("WITH") {
        return Ok(With::default());
    }
    let (recursive, mut count) = (parser.eat("RECURSIVE"), 0);
    let tables = parser.list(|parser| {
        super::from::count_table(parser, &mut count)?;
        let (name, columns) = (parser.identifier()?, names::columns(parser)?);
        parser.expect("AS")?;
        parser.eat_any(&["MATERIALIZED", "NOT MATERIALIZED"]);
        let statement = parser.parenthesized(dml::statement)?;
        parser.refuse(&["SEARCH", "CYCLE"])?;
        Ok(Stage { name, columns, statement })
    })?;
    Ok(With { recursive, tables })
}

/// The rest of a query whose WITH clause was parsed.
pub(super) fn after_with(parser: &mut Parser<'_>, (recursive, with): (bool, Vec<Common>)) -> Result<Query> {
    let mut query = Query { recursive, with, ..rewrite::plain(set_operations(parser, false)?) };
    // ORDER BY and LIMIT after a query in parentheses can name its common tables, so these move outwards.
    if query.with.is_empty()
        && let Body::Query(inner) = &mut query.body
    {
        (query.recursive, query.with) = (std::mem::take(&mut inner.recursive), std::mem::take(&mut inner.with));
    }
    if clause(parser, "ORDER BY")? {
        if parser.at("ALL") && !continues(parser, 1) {
            return Err(parser.unsupported("ORDER BY ALL"));
        }
        query.order_by = parser.list(order)?;
    }
    limits_and_locks(parser, &mut query)?;
    merge_clauses(&mut query);
    parser.deepen(1).map(|()| query)
}

/// As in PostgreSQL, the clauses behind a query in parentheses join those within: `(… LIMIT 5) OFFSET 3` has five rows. If a clause
/// stands in both places, which PostgreSQL refuses, the outer ones apply to the result of the inner ones.
fn merge_clauses(outer: &mut Query) {
    let clauses = |query: &Query| [!query.order_by.is_empty(), query.limit.is_some(), query.offset.is_some()];
    let (added, mut body) = (clauses(outer), &mut outer.body);
    while let Body::Query(inner) = body {
        if clauses(inner).into_iter().zip(added).any(|(within, behind)| within && behind) {
            return;
        }
        if inner.limit.is_some() || inner.offset.is_some() {
            inner.order_by.append(&mut outer.order_by);
            inner.limit = inner.limit.take().or(outer.limit.take());
            inner.offset = inner.offset.take().or(outer.offset.take());
            inner.with_ties |= std::mem::take(&mut outer.with_ties);
            return;
        }
        body = &mut inner.body;
    }
}

/// Takes the words that begin a clause behind FROM. AS OF SYSTEM TIME can stand before each of these clauses.
pub(super) fn clause(parser: &mut Parser<'_>, phrase: &str) -> Result<bool> {
    if parser.keyword() == Some(Keyword::As) {
        transaction::as_of_query(parser)?;
    }
    Ok(parser.eat(phrase))
}

/// A chain of UNION and EXCEPT, or else one of INTERSECT, which binds more tightly.
fn set_operations(parser: &mut Parser<'_>, intersects: bool) -> Result<Body> {
    let operand = |parser: &mut Parser<'_>| {
        if intersects { simple(parser) } else { parser.subtree(|parser| set_operations(parser, true)) }
    };
    let mut result = operand(parser)?;
    let (mut next, mut count) = (set_operator(parser, intersects)?, 0);
    while let Some((operator, all)) = next {
        // A run of the same operation is regrouped, so that it is not deep. EXCEPT is not associative.
        let mut operands = vec![result];
        while next == Some((operator, all)) && (operands.len() == 1 || operator != SetOperator::Except) {
            count += 1;
            check_chain(parser, count)?;
            operands.push(operand(parser)?);
            next = set_operator(parser, intersects)?;
        }
        parser.deepen(rewrite::balanced_height(operands.len()))?;
        let combine = |left, right| Body::Set { operator, all, left: Box::new(left), right: Box::new(right) };
        result = rewrite::balanced(operands, combine);
    }
    Ok(result)
}

/// The next set operator of a chain, and whether it has ALL.
fn set_operator(parser: &mut Parser<'_>, intersects: bool) -> Result<Option<(SetOperator, bool)>> {
    let operator = match parser.keyword() {
        Some(Keyword::Intersect) if intersects => SetOperator::Intersect,
        Some(Keyword::Union) if !intersects => SetOperator::Union,
        Some(Keyword::Except) if !intersects => SetOperator::Except,
        _ => return Ok(None),
    };
    parser.advance();
    parser.refuse(&["CORRESPONDING", "BY NAME"])?;
    Ok(Some((operator, !parser.eat("DISTINCT") && parser.eat("ALL"))))
}

/// An operand of a set operation.
fn simple(parser: &mut Parser<'_>) -> Result<Body> {
    match parser.keyword() {
        Some(Keyword::Select) => Ok(Body::Select(Box::new(select::select(parser)?))),
        Some(Keyword::Values) => values(parser, expression).map(Body::Values),
        Some(Keyword::Table) => {
            parser.eat_as("TABLE", "SELECT * FROM");
            Ok(Body::Select(Box::new(select::all_of_table(parser)?)))
        }
        _ if parser.at("(") => enclosed(parser).map(Body::Query),
        _ if parser.at_any(&dml::WRITES) => Err(parser.unsupported("a write in a query")),
        _ => Err(parser.expected("a query")),
    }
}

/// VALUES and its rows.
pub(super) fn values<T>(parser: &mut Parser<'_>, value: fn(&mut Parser<'_>) -> Result<T>) -> Result<Vec<Vec<T>>> {
    parser.expect("VALUES")?;
    parser.list(|parser| parser.parenthesized_list(value))
}

/// A key of ORDER BY.
pub(super) fn order(parser: &mut Parser<'_>) -> Result<Order> {
    let expr = expression(parser)?;
    if parser.at("USING") {
        return Err(parser.unsupported("ORDER BY ... USING").with_hint("write ASC or DESC"));
    }
    let (descending, nulls_first) = direction(parser);
    Ok(Order { expr, descending, nulls_first })
}

/// Whether a key descends, and whether NULL comes first. As in PostgreSQL, NULL is greater than all values by default.
pub(super) fn direction(parser: &mut Parser<'_>) -> (bool, bool) {
    let descending = !parser.eat("ASC") && parser.eat("DESC");
    (descending, parser.choose(&[("NULLS FIRST", true), ("NULLS LAST", false)]).unwrap_or(descending))
}

/// LIMIT, OFFSET, FETCH and FOR UPDATE, in any order.
fn limits_and_locks(parser: &mut Parser<'_>, query: &mut Query) -> Result<()> {
    loop {
        if query.limit.is_none() && clause(parser, "LIMIT")? {
            query.limit = if parser.eat("ALL") { None } else { Some(expression(parser)?) };
            // SQLite and MySQL have `LIMIT offset, count`.
            if query.limit.is_some() && query.offset.is_none() && parser.eat(",") {
                query.offset = query.limit.replace(expression(parser)?);
            }
        } else if query.offset.is_none() && clause(parser, "OFFSET")? {
            query.offset = Some(expression(parser)?);
            parser.eat_any(&["ROW", "ROWS"]);
        } else if clause(parser, "FETCH")? {
            fetch(parser, query)?;
        } else if parser.eat("FOR") {
            query.locks.push(lock(parser)?);
        } else {
            return Ok(());
        }
    }
}

/// What follows FETCH.
fn fetch(parser: &mut Parser<'_>, query: &mut Query) -> Result<()> {
    if query.limit.is_some() {
        return Err(syntax("both LIMIT and FETCH are given").at(parser.previous().position()));
    }
    parser.eat_any(&["FIRST", "NEXT"]);
    let has_count = !parser.at_any(&["ROW", "ROWS"]);
    query.limit = Some(if has_count { above(parser, Precedence::Sign)? } else { Expr::Literal(1.into()) });
    if parser.at("PERCENT") {
        return Err(parser.unsupported("FETCH ... PERCENT"));
    }
    parser.eat_any(&["ROW", "ROWS"]);
    query.with_ties = !parser.eat("ONLY") && parser.eat("WITH TIES");
    Ok(())
}

/// The words behind FOR, and the locks that they ask for.
pub(super) const LOCKS: [(&str, Mode); 4] = [
    ("UPDATE", Mode::FOR_UPDATE),
    ("NO KEY UPDATE", Mode::FOR_NO_KEY_UPDATE),
    ("SHARE", Mode::FOR_SHARE),
    ("KEY SHARE", Mode::FOR_KEY_SHARE),
];

/// What follows FOR.
fn lock(parser: &mut Parser<'_>) -> Result<LockRows> {
    if parser.at("READ ONLY") {
        return Err(parser.unsupported("FOR READ ONLY").with_hint("leave it out"));
    }
    let mut mode = parser.choose(&LOCKS).ok_or_else(|| parser.expected("UPDATE or SHARE after FOR"))?;
    let mut of = Vec::new();
    // Revision 12b0a83 has stored `FOR KEY SHARE OF a, b` in views as `FOR SHARE OF "$key".a.b`.
    while if of.is_empty() { parser.eat("OF") } else { parser.eat(",") || parser.eat(".") } {
        of.push(parser.identifier()?);
    }
    if of.extract_if(.., |name| name == "$key").count() > 0 {
        mode = if mode == Mode::FOR_SHARE { Mode::FOR_KEY_SHARE } else { Mode::FOR_NO_KEY_UPDATE };
    }
    parser.locks_rows = true;
    let wait = parser.choose(&[("NOWAIT", Wait::Fail), ("SKIP LOCKED", Wait::Skip)]).unwrap_or(Wait::Block);
    Ok(LockRows { mode, of, wait, marks_rows: false })
}
