//! DECLARE, FETCH, MOVE and CLOSE.
//!
//! A cursor is a portal whose query has started, so the node knows no cursors. A plain one takes its rows as they come,
//! and moves forward only. One with SCROLL or WITH HOLD takes all of them into memory when it is declared.

use engine::sql::client::{Declare, Fetch, Motion};
use engine::sql::types::Value;
use engine::sql::{Kind, Output, SqlState};

use crate::client::Statement;
use crate::command::{Command, unknown};
use crate::conversation::Conversation;
use crate::extended::{Life, Portal};
use crate::failure::Failure;
use crate::marks::Marks;
use crate::message::Status;
use crate::report::Report;
use crate::rows::Results;
use crate::value::Formats;

#[derive(Clone, Debug)]
pub enum Cursor {
    /// With its query.
    Declare(Declare, Statement),
    Fetch(Fetch),
    /// `None` closes all.
    Close(Option<String>),
}

impl Conversation<'_> {
    /// `formats` are those of a client that has asked for the columns before.
    pub async fn cursor(
        &mut self,
        cursor: &Cursor,
        params: &[Value],
        formats: Option<&Formats>,
    ) -> Result<(), Failure> {
        self.session.check_failed()?;
        let tag = match cursor {
            Cursor::Declare(declare, query) => {
                self.declare(declare, query, params).await.map_err(Failure::without_position)?;
                "DECLARE CURSOR".into()
            }
            Cursor::Fetch(Fetch { name, motion, sends, .. }) => {
                let mut portal = self.take_portal(name)?;
                let count = self.fetch(&mut portal, *motion, *sends, formats).await;
                self.portals.insert(name.clone(), portal);
                format!("{} {}", if *sends { "FETCH" } else { "MOVE" }, count?)
            }
            Cursor::Close(Some(name)) => {
                self.take_portal(name)?;
                "CLOSE CURSOR".into()
            }
            Cursor::Close(None) => {
                self.portals.clear();
                "CLOSE CURSOR ALL".into()
            }
        };
        self.complete(tag)
    }

    async fn declare(&mut self, declare: &Declare, query: &Statement, params: &[Value]) -> Result<(), Failure> {
        let Declare { name, is_binary, scrolls, holds, .. } = declare;
        if self.session.status() == Status::Idle && !holds {
            let error =
                Report::error(SqlState::NO_ACTIVE_TRANSACTION, "a cursor ends with its transaction, and none is open");
            return Err(error.with_hint("begin a transaction first, or declare it WITH HOLD").into());
        }
        if self.portals.contains_key(name) {
            return Err(Report::error(SqlState::DUPLICATE_CURSOR, format!("the cursor {name:?} exists already")).into());
        }
        let is_gathered = *holds || *scrolls == Some(true);
        // Not as the last statement, so that an error below undoes what it writes.
        let mut results = if let Some(marked) = Marks::query(query)? {
            if is_gathered {
                let message = "a cursor with SCROLL or WITH HOLD cannot be FOR UPDATE or FOR SHARE";
                return Err(Report::error(SqlState::FEATURE_NOT_SUPPORTED, message).into());
            }
            let answer = self.session.run(&marked, params, false).await?;
            Results::with_marks(Marks::split(Output::clone(&answer), &self.session))
        } else {
            self.session.start(query, params, false).await?
        };
        if !matches!(results.output(), Output::Select { .. }) {
            return Err(Report::error(SqlState::SYNTAX_ERROR, "a cursor needs a query").into());
        }
        let length = if is_gathered { Some(results.gather(&mut self.session).await?) } else { None };
        let formats = Formats::all(*is_binary);
        let mut portal = Portal::new("".into(), Command::Statement(query.clone()), Vec::new(), formats);
        (portal.results, portal.length) = (Some(results), length.filter(|_| *scrolls != Some(false)));
        if *holds {
            portal.life = if self.session.status() == Status::Idle { Life::Session } else { Life::SessionIfCommitted };
        }
        portal.is_binary = *is_binary;
        Ok(self.add_portal(name.clone(), portal)?)
    }

    /// Moves a cursor, and returns the number of rows that the motion selects.
    async fn fetch(
        &mut self,
        portal: &mut Portal,
        motion: Motion,
        sends: bool,
        described: Option<&Formats>,
    ) -> Result<usize, Failure> {
        self.start_portal(portal).await?;
        let no_rows = || Report::error(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the portal has no rows to fetch");
        let results = portal.results.as_mut().ok_or_else(no_rows)?;
        let (own, columns) = (Formats::all(portal.is_binary), results.columns().ok_or_else(no_rows)?);
        if sends && described.is_none() {
            self.wire.put(&own.describe(&columns))?;
        }
        let formats = sends.then_some(described.unwrap_or(&own));
        if let Some(length) = portal.length {
            return self.scroll(results, length as i64, motion, formats).await;
        }
        let (skipped, most) = match (motion, results.position() as i64) {
            (Motion::Rows(count @ 1..), _) => (0, count),
            (Motion::Relative(distance @ 1..), _) => (distance - 1, 1),
            (Motion::Absolute(row), at) if row > at => (row - at - 1, 1),
            (Motion::Rows(0) | Motion::Relative(0) | Motion::Absolute(0), 0) => (0, 0),
            (Motion::Rows(0) | Motion::Relative(0), _) if results.is_behind() => (0, 0),
            (Motion::Rows(0) | Motion::Relative(0), _) if !sends => return Ok(1),
            _ => {
                let error = Report::error(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the cursor moves forward only");
                return Err(error.with_hint("declare it with SCROLL").into());
            }
        };
        results.send(&mut self.session, self.wire, None, skipped as usize).await?;
        Ok(results.send(&mut self.session, self.wire, formats, most as usize).await?.0)
    }

    /// Moves a cursor that has all its rows.
    async fn scroll(
        &mut self,
        results: &mut Results,
        length: i64,
        motion: Motion,
        formats: Option<&Formats>,
    ) -> Result<usize, Failure> {
        let at = results.position() as i64;
        let target = match motion {
            Motion::Rows(distance) | Motion::Relative(distance) => at.saturating_add(distance),
            Motion::Absolute(row @ 0..) => row,
            Motion::Absolute(row) => length + 1 + row,
            other => return Err(unknown(&other).into()),
        };
        let (mut row, step) = match motion {
            Motion::Rows(count) => (at + count.signum(), count.signum()),
            _ => (target, 0),
        };
        let mut count = 0;
        while (1..=length).contains(&row) {
            results.seek(row as usize - 1);
            count += results.send(&mut self.session, self.wire, formats, 1).await?.0;
            if row == target {
                break;
            }
            row += step;
        }
        results.seek(target.max(0) as usize);
        Ok(count)
    }

    /// Follows a statement that has succeeded, and closes the portals that it has rolled back.
    pub fn follow_savepoints(&mut self, kind: &Kind) {
        let position =
            |name| self.savepoints.iter().rposition(|set| set == name).expect("the node has found the savepoint");
        match kind {
            Kind::Savepoint(name) => self.savepoints.push(name.clone()),
            Kind::Release(name) => {
                let position = position(name);
                self.savepoints.truncate(position);
                for portal in self.portals.values_mut() {
                    portal.savepoints = portal.savepoints.min(position);
                }
            }
            Kind::RollbackTo(name) => {
                let position = position(name);
                self.savepoints.truncate(position + 1);
                self.portals.retain(|_, portal| portal.savepoints <= position);
            }
            _ => {}
        }
    }

    /// Closes the portals of a transaction that has just ended.
    pub fn end_portals(&mut self) {
        let Some(committed) = self.session.take_outcome() else { return };
        self.savepoints.clear();
        self.portals.retain(|_, portal| {
            portal.savepoints = 0;
            if committed && portal.life == Life::SessionIfCommitted {
                portal.life = Life::Session;
            }
            portal.life == Life::Session
        });
    }
}
