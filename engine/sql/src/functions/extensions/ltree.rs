//! The functions and operators of `ltree`. Labels count from 0. There are no patterns (`lquery`, `ltxtquery`).

use crate::error::{Error, SqlState};
use crate::functions::{Scalar, functions};
use crate::types::special::Ltree;

pub static FUNCTIONS: &[Scalar] = functions! {
    "@>"(a: Ltree, b: Ltree) -> Boolean = is_ancestor(a, b);
    "<@"(a: Ltree, b: Ltree) -> Boolean = is_ancestor(b, a);
    "||"(a: Ltree, b: Ltree) -> Ltree = join(a.labels().chain(b.labels()))?;
    "nlevel"(path: Ltree) -> Int4 = levels(path);
    "subltree"(path: Ltree, start: Integer, end: Integer) -> Ltree = slice(path, start, end)?;
    "subpath"(path: Ltree, start: Integer) -> Ltree = subpath(path, start, i64::MAX)?;
    "subpath"(path: Ltree, start: Integer, count: Integer) -> Ltree = subpath(path, start, count)?;
    "text2ltree"(text: Text) -> Ltree = Ltree::parse(text)?;
    "ltree2text"(path: Ltree) -> Text = path.as_str();
};

fn levels(path: &Ltree) -> i64 {
    path.labels().count() as i64
}

/// A path is its own ancestor.
fn is_ancestor(ancestor: &Ltree, path: &Ltree) -> bool {
    let mut labels = path.labels();
    ancestor.labels().all(|label| labels.next() == Some(label))
}

fn join<'a>(labels: impl Iterator<Item = &'a str>) -> Result<Ltree, Error> {
    Ltree::parse(&labels.collect::<Vec<_>>().join("."))
}

/// Negative numbers count from the end. As in PostgreSQL 15, a start before the first label wraps around once more.
fn subpath(path: &Ltree, start: i64, count: i64) -> Result<Ltree, Error> {
    let from_end = |start: i64| if start < 0 { start + levels(path) } else { start };
    let start = from_end(from_end(start));
    slice(path, start, count.saturating_add(if count < 0 { levels(path) } else { start }))
}

fn slice(path: &Ltree, start: i64, end: i64) -> Result<Ltree, Error> {
    if !(0..levels(path)).contains(&start) || end < start {
        let message = format!("the positions are not within a path of {} labels", levels(path));
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    join(path.labels().take(end as usize).skip(start as usize))
}
