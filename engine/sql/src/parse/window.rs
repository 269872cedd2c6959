//! Converts OVER and WINDOW.
//!
//! `sqlparser` does not know EXCLUDE. So the tokens of `(… EXCLUDE TIES)` become those of `(PARTITION BY "$exclude ties" …)` first.

use sqlparser::ast::{self, WindowFrameBound as Bound, WindowFrameUnits as Units};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::tokens::{Change, keyword};
use super::{Result, expression, query, statement};
use crate::error::{Error, SqlState};
use crate::syntax::ast::{Edge, Exclude, Expr, Frame, Unit, Window};

const EXCLUSIONS: [(&str, Exclude); 4] = [
    ("$exclude no others", Exclude::Nothing),
    ("$exclude current row", Exclude::Row),
    ("$exclude group", Exclude::Group),
    ("$exclude ties", Exclude::Ties),
];

/// The changes for the tokens within a pair of parentheses, each with its position, if they end in EXCLUDE.
pub(super) fn move_exclusion(inside: &[(usize, &Token)]) -> Option<Vec<Change>> {
    let words = inside.iter().rev().take(3).position(|(_, token)| keyword(token) == Keyword::EXCLUDE)? + 1;
    let (rest, clause) = inside.split_at(inside.len() - words);
    let name = format!(
        "${}",
        clause.iter().map(|(_, token)| token.to_string().to_ascii_lowercase()).collect::<Vec<_>>().join(" ")
    );
    if rest.len() < 3 || EXCLUSIONS.iter().all(|(known, _)| *known != name) {
        return None;
    }
    let (name, start) = (Token::make_word(&name, Some('"')), usize::from(keyword(rest[0].1) == Keyword::NoKeyword));
    let (at, added) = match keyword(rest[start].1) {
        Keyword::PARTITION => (rest.get(start + 2)?.0, vec![name, Token::Comma]),
        _ => (rest[start].0, vec![Token::make_keyword("PARTITION"), Token::make_keyword("BY"), name]),
    };
    Some(clause.iter().map(|(at, _)| Change::removal(*at)).chain([Change { at, added, keep: true }]).collect())
}

pub(super) fn named(ast::NamedWindowDefinition(name, window): ast::NamedWindowDefinition) -> Result<(String, Window)> {
    let window = match window {
        ast::NamedWindowExpr::NamedWindow(base) => ast::WindowType::NamedWindow(base),
        ast::NamedWindowExpr::WindowSpec(window) => ast::WindowType::WindowSpec(window),
    };
    Ok((statement::name(name)?, convert(window)?))
}

pub(super) fn convert(window: ast::WindowType) -> Result<Window> {
    let ast::WindowSpec { window_name, partition_by, order_by, window_frame } = match window {
        ast::WindowType::NamedWindow(base) => {
            return Ok(Window { base: Some(statement::name(base)?), ..Window::default() });
        }
        ast::WindowType::WindowSpec(window) => window,
    };
    let is_first =
        |name: &str| matches!(partition_by.first(), Some(ast::Expr::Identifier(first)) if first.value == name);
    let exclude =
        EXCLUSIONS.into_iter().find(|(name, _)| window_frame.is_some() && is_first(name)).map(|(_, exclude)| exclude);
    Ok(Window {
        base: window_name.map(statement::name).transpose()?,
        partition: expression::all(partition_by.into_iter().skip(exclude.is_some().into()))?,
        order_by: order_by.into_iter().map(query::order).collect::<Result<_>>()?,
        frame: window_frame.map(|given| frame(given, exclude.unwrap_or(Exclude::Nothing))).transpose()?,
    })
}

fn frame(
    ast::WindowFrame { units, start_bound, end_bound }: ast::WindowFrame,
    exclude: Exclude,
) -> Result<(Frame, [Option<Expr>; 2])> {
    let edge = |bound| -> Result<_> {
        Ok(match bound {
            Bound::Preceding(None) => (Edge::First, None),
            Bound::Preceding(Some(offset)) => (Edge::Preceding, Some(expression::convert(*offset)?)),
            Bound::CurrentRow => (Edge::Current, None),
            Bound::Following(Some(offset)) => (Edge::Following, Some(expression::convert(*offset)?)),
            Bound::Following(None) => (Edge::Last, None),
        })
    };
    let (start, end) = (edge(start_bound)?, edge(end_bound.unwrap_or(Bound::CurrentRow))?);
    if start.0 > end.0 || start.0 == Edge::Last || end.0 == Edge::First {
        return Err(Error::new(SqlState::WINDOWING_ERROR, "the frame of the window ends before it starts"));
    }
    let unit = match units {
        Units::Rows => Unit::Rows,
        Units::Range => Unit::Range,
        Units::Groups => Unit::Groups,
    };
    Ok((Frame { unit, edges: [start.0, end.0], exclude }, [start.1, end.1]))
}
