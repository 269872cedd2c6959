//! Cursors that stay open while their own transaction and others go on.
//!
//! Each fetch must continue the rows of the view that DECLARE had.

use std::cell::Cell;
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::lists::{Read, Table};
use crate::mixed::session::{Session, View};
use crate::mixed::work::Choices;
use crate::mixed::{Failure, Request};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    /// Fetches `count` rows from the session's cursor. Without an open one, it declares one first.
    Fetch { count: u8, table: Table, is_held: bool },
}

#[derive(Clone)]
pub struct Cursor {
    name: String,
    table: Table,
    view: View,
    pub is_held: bool,
    /// The key of the next row, or `None` after the end or an error. Savepoints share it, because a rollback moves no cursor back.
    next: Rc<Cell<Option<u64>>>,
}

impl Ingredient for Action {
    type Generator = ();

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        Self::Fetch {
            count: choices.choose(&[1, 1, 2, 5, 40, 255]),
            table: choices.choose(&Table::ALL),
            is_held: choices.percent(30),
        }
    }

    fn place(&self) -> Place {
        Place::Inside
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        let Self::Fetch { count, table, is_held } = *self;
        let cursor = match session.effects.ingredients.cursor.clone().filter(|cursor| cursor.next.get().is_some()) {
            Some(cursor) => cursor,
            None => declare(session, table, is_held).await?,
        };
        let count = u64::from(count.max(1));
        let first = cursor.next.take().expect("the cursor is open");
        let end = (first + count).min(session.mix.rows());
        let result = session.send(Request::Query(&format!("FETCH {count} FROM {}", cursor.name))).await?;
        let lists = cursor.table.parse_all(session, &result, first..=end - 1)?;
        cursor.next.set((end < session.mix.rows()).then_some(end));
        session.saw(&cursor.view, &lists, false)
    }
}

async fn declare(session: &mut Session<'_, '_>, table: Table, is_held: bool) -> Result<Cursor, Failure> {
    let name = format!("cursor_{}", session.mix.fresh_number());
    let view = session.view();
    let hold = if is_held { " WITH HOLD" } else { "" };
    let query = Read::by_key(table.whole()).sql(session.mix);
    session.query(&format!("DECLARE {name} CURSOR{hold} FOR {query} ORDER BY k")).await?;
    let cursor = Cursor { name, table, view, is_held, next: Rc::new(Cell::new(Some(0))) };
    Ok(session.effects.ingredients.cursor.insert(cursor).clone())
}
