//! The windows of OVER and WINDOW, with their frames.

use super::expression::{continues, expression};
use super::{query, types};
use crate::error::{Error, SqlState};
use crate::syntax::ast::{Edge, Exclude, Expr, Frame, Unit, Window};
use crate::syntax::{Parser, Result, TokenKind};

const UNITS: [(&str, Unit); 3] = [("ROWS", Unit::Rows), ("RANGE", Unit::Range), ("GROUPS", Unit::Groups)];

const EXCLUSIONS: [(&str, Exclude); 4] = [
    ("EXCLUDE NO OTHERS", Exclude::Nothing),
    ("EXCLUDE CURRENT ROW", Exclude::Row),
    ("EXCLUDE GROUP", Exclude::Group),
    ("EXCLUDE TIES", Exclude::Ties),
];

/// The name of a window, or its definition in parentheses.
pub(super) fn window(parser: &mut Parser<'_>) -> Result<Window> {
    if !parser.eat("(") {
        return Ok(Window { base: Some(parser.identifier()?), ..Window::default() });
    }
    let has_base = parser.peek().is_name() && !parser.at_any(&["PARTITION", "ORDER", "ROWS", "RANGE", "GROUPS"]);
    let base = has_base.then(|| parser.identifier()).transpose()?;
    let mut partition = parser.after("PARTITION BY", |parser| parser.list(expression))?.unwrap_or_default();
    let order_by = parser.after("ORDER BY", |parser| parser.list(query::order))?.unwrap_or_default();
    let mut frame = frame(parser)?;
    if let Some((frame, _)) = &mut frame
        && let Some(exclude) = partition.first().and_then(stored_exclusion)
    {
        frame.exclude = exclude;
        partition.remove(0);
    }
    parser.expect(")")?;
    Ok(Window { base, partition, order_by, frame })
}

/// Revision 12b0a83 has stored `(… EXCLUDE TIES)` in views as `(PARTITION BY "$exclude ties" …)`.
fn stored_exclusion(key: &Expr) -> Option<Exclude> {
    let Expr::Column { table: None, name, .. } = key else { return None };
    let words = name.strip_prefix('$')?;
    EXCLUSIONS.into_iter().find(|(phrase, _)| phrase.eq_ignore_ascii_case(words)).map(|(_, exclude)| exclude)
}

/// A frame with the offsets of its edges, if one comes next.
fn frame(parser: &mut Parser<'_>) -> Result<Option<(Frame, [Option<Expr>; 2])>> {
    let position = parser.peek().position();
    let Some(unit) = parser.choose(&UNITS) else { return Ok(None) };
    let has_end = parser.eat("BETWEEN");
    let (start, start_offset) = edge(parser)?;
    let (end, end_offset) =
        if has_end { parser.expect("AND").and_then(|()| edge(parser))? } else { (Edge::Current, None) };
    if start > end || start == Edge::Last || end == Edge::First {
        return Err(Error::new(SqlState::WINDOWING_ERROR, "the frame of the window ends before it starts").at(position));
    }
    let exclude = parser.choose(&EXCLUSIONS).unwrap_or(Exclude::Nothing);
    Ok(Some((Frame { unit, edges: [start, end], exclude }, [start_offset, end_offset])))
}

fn edge(parser: &mut Parser<'_>) -> Result<(Edge, Option<Expr>)> {
    let fixed =
        [("CURRENT ROW", Edge::Current), ("UNBOUNDED PRECEDING", Edge::First), ("UNBOUNDED FOLLOWING", Edge::Last)];
    if let Some(edge) = parser.choose(&fixed) {
        return Ok((edge, None));
    }
    // A string alone, as in `'1 day' PRECEDING`, is an interval.
    let offset = if parser.peek().kind == TokenKind::String && !continues(parser, 1) {
        parser.spell_before(parser.mark(), "INTERVAL ");
        types::interval(parser)?
    } else {
        expression(parser)?
    };
    let edge = parser.choose(&[("PRECEDING", Edge::Preceding), ("FOLLOWING", Edge::Following)]);
    Ok((edge.ok_or_else(|| parser.expected("PRECEDING or FOLLOWING"))?, Some(offset)))
}
