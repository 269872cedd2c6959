//! Converts expressions. Many special forms become function calls, CASE or subqueries, so that later stages need not
//! know them.

use sqlparser::ast;

use super::depth::balanced;
use super::operator::{self, binary, like};
use super::statement::{self, name};
use super::{Result, array, expand, place_of, position, query, refuse, row, system, types, window};
use crate::error::{Error, SqlState};
use crate::syntax::ast::{Binary, Call, Expr, Is, Name, Quantifier, Unary};
use crate::types::{Numeric, Value};

/// Converts an expression in a place that also allows DEFAULT, for which it returns `None`.
pub(super) fn convert_or_default(expr: ast::Expr) -> Result<Option<Expr>> {
    match &expr {
        ast::Expr::Identifier(ident) if ident.quote_style.is_none() && ident.value.eq_ignore_ascii_case("default") => {
            Ok(None)
        }
        _ => convert(expr).map(Some),
    }
}

pub(super) fn boxed(expr: ast::Expr) -> Result<Box<Expr>> {
    convert(expr).map(Box::new)
}

pub(super) fn convert(expr: ast::Expr) -> Result<Expr> {
    let is = |expr: ast::Expr, what: Is, negated: bool| -> Result<Expr> {
        Ok(Expr::Is { expr: boxed(expr)?, what, negated })
    };
    Ok(match expr {
        ast::Expr::Nested(expr) => convert(*expr)?,
        ast::Expr::Value(value) => literal(value.value).map_err(|error| error.at(position(value.span.start)))?,
        ast::Expr::Identifier(ident) => {
            let (position, is_quoted) = (place_of(ident.span.start), ident.quote_style.is_some());
            match name(ident)? {
                name if !is_quoted && matches!(&*name, "nan" | "infinity") => Expr::NumberWord { name, position },
                name => Expr::Column { table: None, name, position },
            }
        }
        ast::Expr::CompoundIdentifier(parts) => match <[ast::Ident; 2]>::try_from(statement::without_schema(parts)) {
            Ok([table, column]) => {
                let position = place_of(table.span.start);
                Expr::Column { table: Some(name(table)?), name: name(column)?, position }
            }
            Err(parts) => {
                let parts: Vec<String> = parts.iter().map(ToString::to_string).collect();
                return Err(Error::unsupported(format!("the qualified name {}", parts.join("."))));
            }
        },
        ast::Expr::IsNull(expr) => is(*expr, Is::Null, false)?,
        ast::Expr::IsNotNull(expr) => is(*expr, Is::Null, true)?,
        ast::Expr::IsUnknown(expr) => is(*expr, Is::Unknown, false)?,
        ast::Expr::IsNotUnknown(expr) => is(*expr, Is::Unknown, true)?,
        ast::Expr::IsTrue(expr) => is(*expr, Is::True, false)?,
        ast::Expr::IsNotTrue(expr) => is(*expr, Is::True, true)?,
        ast::Expr::IsFalse(expr) => is(*expr, Is::False, false)?,
        ast::Expr::IsNotFalse(expr) => is(*expr, Is::False, true)?,
        ast::Expr::InList { expr, list, negated } if row::is_expandable(&expr) && list.iter().all(row::has_columns) => {
            row::in_list(row_columns(*expr), list, negated)?
        }
        ast::Expr::InList { expr, list, negated } => {
            Expr::In { expr: boxed(*expr)?, list: list.into_iter().map(convert).collect::<Result<_>>()?, negated }
        }
        ast::Expr::Between { expr, negated, low, high } => {
            Expr::Between { expr: boxed(*expr)?, low: boxed(*low)?, high: boxed(*high)?, negated }
        }
        ast::Expr::BinaryOp { left, op: op @ (ast::BinaryOperator::And | ast::BinaryOperator::Or), right } => {
            chain(&op, *left, *right)?
        }
        ast::Expr::BinaryOp { left, op, right } => operator::infix(*left, &op, *right)?,
        ast::Expr::UnaryOp { op, expr } => unary(op, *expr)?,
        ast::Expr::IsDistinctFrom(left, right) if row::is_row(&left) || row::is_row(&right) => {
            row::compare(Binary::NotSame, *left, *right)?
        }
        ast::Expr::IsNotDistinctFrom(left, right) if row::is_row(&left) || row::is_row(&right) => {
            row::compare(Binary::Same, *left, *right)?
        }
        ast::Expr::IsDistinctFrom(left, right) => Expr::Binary(Binary::NotSame, boxed(*left)?, boxed(*right)?),
        ast::Expr::IsNotDistinctFrom(left, right) => Expr::Binary(Binary::Same, boxed(*left)?, boxed(*right)?),
        ast::Expr::Like { negated, any: true, expr, pattern, escape_char: None } => {
            array::like_any(*expr, *pattern, false, negated)?
        }
        ast::Expr::ILike { negated, any: true, expr, pattern, escape_char: None } => {
            array::like_any(*expr, *pattern, true, negated)?
        }
        ast::Expr::Like { negated, any: false, expr, pattern, escape_char } => {
            like(*expr, *pattern, escape_char, false, negated)?
        }
        ast::Expr::ILike { negated, any: false, expr, pattern, escape_char } => {
            like(*expr, *pattern, escape_char, true, negated)?
        }
        ast::Expr::InSubquery { expr, subquery, negated } if row::is_row(&expr) => {
            row::in_query(row_columns(*expr), *subquery, negated)?
        }
        // `x IN (query)` is `x = ANY (query)`, and `x NOT IN (query)` is `x <> ALL (query)`.
        ast::Expr::InSubquery { expr, subquery, negated } => {
            let (op, quantifier) =
                if negated { (Binary::NotEqual, Quantifier::All) } else { (Binary::Equal, Quantifier::Any) };
            quantified(*expr, op, quantifier, *subquery)?
        }
        ast::Expr::AnyOp { left, compare_op, right, is_some: _ } => {
            let op = binary(&compare_op)?;
            if row::is_row(&left) {
                return match (op, *right) {
                    (Binary::Equal, ast::Expr::Subquery(query)) => row::in_query(row_columns(*left), *query, false),
                    _ => Err(Error::unsupported("ANY with a row value, except for = and a subquery,")),
                };
            }
            match array::unnested(*right) {
                ast::Expr::Subquery(query) => quantified(*left, op, Quantifier::Any, *query)?,
                array => array::quantified(*left, op, array, true)?,
            }
        }
        ast::Expr::AllOp { left, compare_op, right } => {
            let op = binary(&compare_op)?;
            match array::unnested(*right) {
                ast::Expr::Subquery(query) => quantified(*left, op, Quantifier::All, *query)?,
                array => array::quantified(*left, op, array, false)?,
            }
        }
        ast::Expr::Subquery(query) => Expr::Scalar(Box::new(query::convert(*query)?)),
        ast::Expr::Exists { subquery, negated } => {
            let exists = Expr::Exists(Box::new(query::convert(*subquery)?));
            if negated { Expr::Unary(Unary::Not, Box::new(exists)) } else { exists }
        }
        ast::Expr::Ceil { expr, field: ast::CeilFloorKind::DateTimeField(ast::DateTimeField::NoDateTime) } => {
            function("ceil", vec![convert(*expr)?])
        }
        ast::Expr::Floor { expr, field: ast::CeilFloorKind::DateTimeField(ast::DateTimeField::NoDateTime) } => {
            function("floor", vec![convert(*expr)?])
        }
        // POSITION(part IN text) names the part first, and strpos the text.
        ast::Expr::Position { expr, r#in } => function("strpos", vec![convert(*r#in)?, convert(*expr)?]),
        ast::Expr::Substring { expr, substring_from, substring_for, special: _, shorthand: _ } => {
            let mut args = vec![convert(*expr)?];
            match substring_from {
                Some(from) => args.push(convert(*from)?),
                None => args.push(Expr::Literal(Value::Integer(1))),
            }
            args.extend(substring_for.map(|length| convert(*length)).transpose()?);
            function("substr", args)
        }
        ast::Expr::Trim { trim_where, trim_what, expr, trim_characters } => {
            let mut args = vec![convert(*expr)?];
            args.extend(trim_what.map(|what| convert(*what)).transpose()?);
            for what in trim_characters.unwrap_or_default() {
                args.push(convert(what)?);
            }
            let name = match trim_where {
                None | Some(ast::TrimWhereField::Both) => "btrim",
                Some(ast::TrimWhereField::Leading) => "ltrim",
                Some(ast::TrimWhereField::Trailing) => "rtrim",
            };
            function(name, args)
        }
        ast::Expr::Case { case_token: _, end_token: _, operand, conditions, else_result } => Expr::Case {
            operand: operand.map(|operand| boxed(*operand)).transpose()?,
            branches: conditions
                .into_iter()
                .map(|ast::CaseWhen { condition, result }| Ok((convert(condition)?, convert(result)?)))
                .collect::<Result<_>>()?,
            otherwise: else_result.map(|otherwise| boxed(*otherwise)).transpose()?,
        },
        ast::Expr::Cast {
            kind: ast::CastKind::Cast | ast::CastKind::DoubleColon,
            expr,
            data_type: to,
            format: None,
        } => match system::reference(&to) {
            Some(name) => function(name, vec![convert(*expr)?]),
            None => super::bits::cast(*expr, to)?,
        },
        ast::Expr::Collate { expr, collation } => check_collation(&collation).and_then(|()| convert(*expr))?,
        ast::Expr::CompoundFieldAccess { root, access_chain } => access(*root, access_chain)?,
        ast::Expr::Array(ast::Array { elem, named: true }) => {
            function("array", elem.into_iter().map(convert).collect::<Result<_>>()?)
        }
        expr if row::is_row(&expr) => function("row", all(row_columns(expr))?),
        ast::Expr::Function(function) => call(function)?,
        other => rare(other)?,
    })
}

/// There is only one collation, by code point. The names that mean it are accepted.
pub(super) fn check_collation(collation: &ast::ObjectName) -> Result<()> {
    let name = collation.to_string().to_ascii_lowercase().replace('"', "");
    match name.strip_prefix("pg_catalog.").unwrap_or(&name) {
        "default" | "c" | "c.utf8" | "posix" | "ucs_basic" | "binary" => Ok(()),
        _ => Err(Error::unsupported(format!("COLLATE {collation}")).with_hint("texts are ordered by code point")),
    }
}

pub(super) fn all(exprs: impl IntoIterator<Item = ast::Expr>) -> Result<Vec<Expr>> {
    exprs.into_iter().map(convert).collect()
}

/// Apart from [`convert`], so that its stack frame stays small.
#[inline(never)]
fn rare(expr: ast::Expr) -> Result<Expr> {
    Ok(match expr {
        ast::Expr::TypedString(ast::TypedString { data_type, value, uses_odbc_syntax: false }) => {
            types::cast(literal(value.value)?, types::type_name(data_type)?)
        }
        ast::Expr::Interval(interval) => types::interval(interval)?,
        ast::Expr::Extract { field, syntax: _, expr } => function(
            "extract",
            vec![Expr::Literal(field.to_string().trim_matches('\'').to_ascii_lowercase().into()), convert(*expr)?],
        ),
        ast::Expr::AtTimeZone { timestamp, time_zone } => function("timezone", all([*time_zone, *timestamp])?),
        ast::Expr::Overlay { expr, overlay_what, overlay_from, overlay_for } => function(
            "overlay",
            all([expr, overlay_what, overlay_from].into_iter().chain(overlay_for).map(|expr| *expr))?,
        ),
        ast::Expr::SimilarTo { negated, expr, pattern, escape_char } => {
            let pattern =
                function("similar_to_escape", all([pattern].into_iter().chain(escape_char).map(|expr| *expr))?);
            operator::not(negated, function("regexp_like", vec![convert(*expr)?, pattern]))
        }
        ast::Expr::QualifiedWildcard(table, _) => {
            argument(ast::FunctionArg::Unnamed(ast::FunctionArgExpr::QualifiedWildcard(table)))?
        }
        ast::Expr::Array(_) => return Err(Error::unsupported("an array of arrays")),
        other => return Err(Error::unsupported(format!("the expression {other}"))),
    })
}

/// Converts a chain of AND or OR, which the parser nests to the left, into a balanced tree.
fn chain(op: &ast::BinaryOperator, left: ast::Expr, right: ast::Expr) -> Result<Expr> {
    let mut operands = vec![right];
    let mut rest = left;
    loop {
        match rest {
            ast::Expr::BinaryOp { left, op: before, right } if before == *op => {
                operands.push(*right);
                rest = *left;
            }
            first => break operands.push(first),
        }
    }
    let operands = operands.into_iter().rev().map(convert).collect::<Result<_>>()?;
    let op = binary(op)?;
    Ok(balanced(operands, |a, b| Expr::Binary(op, Box::new(a), Box::new(b))))
}

fn row_columns(expr: ast::Expr) -> Vec<ast::Expr> {
    row::columns(expr).expect("the caller has seen to it")
}

fn literal(value: ast::Value) -> Result<Expr> {
    Ok(match value {
        ast::Value::Null => Expr::Literal(Value::Null),
        ast::Value::Boolean(b) => Expr::Literal(b.into()),
        ast::Value::SingleQuotedString(text) => Expr::Literal(text.into()),
        ast::Value::Number(digits, false) => Expr::Literal(number(&digits)?),
        ast::Value::Placeholder(name) => {
            let number = name.strip_prefix('$').and_then(|digits| digits.parse().ok()).filter(|&number| number > 0);
            let number = number.ok_or_else(|| {
                let error = Error::new(SqlState::SYNTAX_ERROR, format!("invalid parameter {name}"));
                error.with_hint("write $1, $2, ...")
            })?;
            Expr::Parameter(number)
        }
        other => return Err(Error::unsupported(format!("the literal {other}"))),
    })
}

/// An integer if it fits, else a NUMERIC, and beyond that a float. The dialect may turn a NUMERIC into a float too.
fn number(digits: &str) -> Result<Value> {
    if digits.bytes().all(|byte| byte.is_ascii_digit())
        && let Ok(n) = digits.parse()
    {
        return Ok(Value::Integer(n));
    }
    let error = |_| Error::new(SqlState::SYNTAX_ERROR, format!("{digits:?} is not a number"));
    Numeric::parse(digits).map(Value::Numeric).or_else(|_| digits.parse().map(Value::Float).map_err(error))
}

fn unary(op: ast::UnaryOperator, expr: ast::Expr) -> Result<Expr> {
    let unary = match op {
        ast::UnaryOperator::Plus => Unary::Plus,
        ast::UnaryOperator::Minus => {
            // The sign belongs to the literal here: the digits of the least integer alone are out of range.
            if let ast::Expr::Value(ast::ValueWithSpan { value: ast::Value::Number(digits, false), span: _ }) = &expr
                && let Ok(n) = format!("-{digits}").parse()
            {
                return Ok(Expr::Literal(Value::Integer(n)));
            }
            Unary::Minus
        }
        ast::UnaryOperator::Not => Unary::Not,
        ast::UnaryOperator::BitwiseNot => return Ok(function("~", vec![convert(expr)?])),
        ast::UnaryOperator::PGPrefixFactorial => return Ok(function("tsquery_not", vec![convert(expr)?])),
        ast::UnaryOperator::PGAbs => return Ok(function("abs", vec![convert(expr)?])),
        ast::UnaryOperator::PGPostfixFactorial => Unary::Factorial,
        other => return Err(Error::unsupported(format!("the operator {other}"))),
    };
    Ok(Expr::Unary(unary, boxed(expr)?))
}

fn quantified(expr: ast::Expr, op: Binary, quantifier: Quantifier, query: ast::Query) -> Result<Expr> {
    Ok(Expr::Quantified { expr: boxed(expr)?, op, quantifier, query: Box::new(query::convert(query)?) })
}

/// Converts subscripts and fields. The parser also takes the name in `table.column[1]` for fields of `table`.
fn access(root: ast::Expr, chain: Vec<ast::AccessExpr>) -> Result<Expr> {
    let mut chain = chain.into_iter().peekable();
    let mut expr = if let ast::Expr::Identifier(first) = root {
        let mut names = vec![first];
        while let Some(ast::AccessExpr::Dot(ast::Expr::Identifier(name))) =
            chain.next_if(|access| matches!(access, ast::AccessExpr::Dot(ast::Expr::Identifier(_))))
        {
            names.push(name);
        }
        let column = if names.len() == 1 { names.pop().map(ast::Expr::Identifier) } else { None };
        convert(column.unwrap_or(ast::Expr::CompoundIdentifier(names)))?
    } else {
        convert(root)?
    };
    for access in chain {
        expr = match access {
            ast::AccessExpr::Subscript(ast::Subscript::Index { index }) => {
                function("array_element", vec![expr, convert(index)?])
            }
            ast::AccessExpr::Subscript(ast::Subscript::Slice { lower_bound, upper_bound, stride: None }) => {
                let bound = |given: Option<ast::Expr>, end: i64| given.map_or(Ok(Expr::Literal(end.into())), convert);
                function("array_slice", vec![expr, bound(lower_bound, 1)?, bound(upper_bound, i64::MAX)?])
            }
            ast::AccessExpr::Dot(ast::Expr::Identifier(field)) => expand::field(expr, name(field)?)?,
            _ => return Err(Error::unsupported("this subscript or field")),
        };
    }
    Ok(expr)
}

pub(super) fn function(name: &str, args: Vec<Expr>) -> Expr {
    Expr::Call(Box::new(Call { name: name.to_string(), args, ..Call::default() }))
}

pub(super) fn argument(arg: ast::FunctionArg) -> Result<Expr> {
    match arg {
        ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(expr)) => convert(expr),
        ast::FunctionArg::Unnamed(ast::FunctionArgExpr::QualifiedWildcard(table)) => {
            let table = statement::object(table)?;
            Ok(Expr::Column { table: Some(table.name), name: "*".into(), position: table.position })
        }
        ast::FunctionArg::Named { name, arg, .. } => super::routine::named_argument(name, arg),
        other => Err(Error::unsupported(format!("the argument {other}"))),
    }
}

/// The arguments of `make_interval`, which are optional and can be given by name.
fn interval_parts(args: Vec<ast::FunctionArg>) -> Result<Vec<Expr>> {
    const PARTS: [&str; 7] = ["years", "months", "weeks", "days", "hours", "mins", "secs"];
    let mut parts = vec![Expr::Literal(0.into()); PARTS.len().max(args.len())];
    for (position, arg) in args.into_iter().enumerate() {
        match arg {
            ast::FunctionArg::Named { name, arg, .. }
                if let Some(at) = PARTS.iter().position(|part| name.value.eq_ignore_ascii_case(part)) =>
            {
                parts[at] = argument(ast::FunctionArg::Unnamed(arg))?;
            }
            arg => parts[position] = argument(arg)?,
        }
    }
    Ok(parts)
}

fn call(function: ast::Function) -> Result<Expr> {
    let ast::Function { name: called, uses_odbc_syntax, parameters, args, within_group, filter, null_treatment, over } =
        function;
    let Name { schema, name, position } = statement::object(called)?;
    let (duplicate_treatment, args, clauses) = match args {
        ast::FunctionArguments::List(ast::FunctionArgumentList { duplicate_treatment, args, clauses }) => {
            (duplicate_treatment, args, clauses)
        }
        // Unlike in PostgreSQL, USER without quotes is a column.
        ast::FunctionArguments::None if name == "user" => return Ok(Expr::Column { table: None, name, position }),
        // CURRENT_USER and the like are functions without parentheses.
        ast::FunctionArguments::None => (None, Vec::new(), Vec::new()),
        ast::FunctionArguments::Subquery(query) if name == "array" => return array::of_query(*query),
        ast::FunctionArguments::Subquery(_) => return Err(Error::unsupported("a query as the argument of a function")),
    };
    let is_within = !within_group.is_empty();
    let order_by: Vec<_> = match <[ast::FunctionArgumentClause; 1]>::try_from(clauses) {
        Ok([ast::FunctionArgumentClause::OrderBy(keys)]) if !is_within => {
            keys.into_iter().map(query::order).collect::<Result<_>>()?
        }
        Ok(_) => return Err(Error::unsupported(format!("a clause of the call of {name}"))),
        Err(clauses) if clauses.is_empty() => within_group.into_iter().map(query::order).collect::<Result<_>>()?,
        Err(_) => return Err(Error::unsupported(format!("several clauses of the call of {name}"))),
    };
    let over = over.map(window::convert).transpose()?;
    refuse!(
        null_treatment.is_some() => "IGNORE or RESPECT NULLS",
        uses_odbc_syntax || parameters != ast::FunctionArguments::None => format!("a clause of the call of {name}"),
    );
    let star = matches!(&args[..], [ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Wildcard)]);
    let args = if star { Vec::new() } else { args };
    let args = if name == "make_interval" {
        interval_parts(args)?
    } else {
        args.into_iter().map(argument).collect::<Result<_>>()?
    };
    let distinct = matches!(duplicate_treatment, Some(ast::DuplicateTreatment::Distinct));
    let filter = filter.map(|filter| convert(*filter)).transpose()?;
    Ok(Expr::Call(Box::new(Call {
        schema,
        name,
        args,
        star,
        distinct,
        order_by,
        within_group: is_within,
        filter,
        over,
        position,
        ..Call::default()
    })))
}
