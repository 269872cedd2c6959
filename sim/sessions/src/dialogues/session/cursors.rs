//! Cursors and portals. FETCH and the message Execute move both kinds.
//!
//! A cursor has the rows of the moment of DECLARE, and a portal those of its first use. Both end with their transaction or
//! savepoint, except for a cursor WITH HOLD whose transaction has committed.

use engine_postgres::message::{Bind, Frontend, Target};

use super::catalog::Table;
use super::features::Mix;
use super::model::{Model, Outcome, Session, Stop, assume, require};
use super::prepared::{Binding, Prepared};
use super::request::{Command, Pipeline, Request};
use super::tables::{DIVISION_BY_ZERO, Query, Rows, Verb, listed};
use super::transactions::{Access, Block};
use crate::client::{Style, bind, execute, parse};
use crate::said::Said;
use crate::scene::Scene;

const NAMES: [&str; 2] = ["a", "b"];
/// More than a cursor has rows.
const ALL: i32 = 100;
const WRONG_STATE: &str = "55000";

#[derive(Clone, Copy, Default)]
pub struct Options {
    scrolls: bool,
    holds: bool,
    is_binary: bool,
}

#[derive(Clone, Copy)]
pub struct Portal {
    pub statement: Prepared,
    options: Options,
    is_cursor: bool,
    /// `None` until it has started.
    rows: Option<Rows>,
    /// The number of the present row. 0 is before the first one.
    position: i32,
    /// Whether it has failed, or has completed a write.
    is_done: bool,
    /// How many savepoints were set before it. `None` if an earlier transaction has declared it.
    savepoints: Option<usize>,
}

#[derive(Clone, Copy)]
pub enum Motion {
    /// So many rows forward, or backward if the count is negative.
    Rows(i32),
    Absolute(i32),
    Relative(i32),
}

#[derive(Clone, Copy)]
pub enum CursorCommand {
    Declare(usize, Query, Options),
    Fetch { name: usize, motion: Motion, sends: bool },
    Close(Option<usize>),
}

#[derive(Clone, Copy)]
pub enum PortalMessage {
    BindUnnamed { name: usize, query: Query, is_binary: bool },
    BindPrepared(usize, Binding),
    Execute { name: usize, count: i32, describes: bool },
    Describe(usize),
    Close(usize),
}

pub fn draw_cursor(scene: &mut Scene, mix: &Mix, session: &Session) -> Request {
    let name = scene.below(NAMES.len());
    let command = if session.portals[name].is_some() == scene.one_in(5) {
        let query = Query::draw_select(scene, mix, session);
        let is_plain = query.verb != Verb::Lock;
        let options = Options {
            scrolls: is_plain && scene.one_in(2),
            holds: is_plain && scene.one_in(3),
            is_binary: scene.one_in(5),
        };
        CursorCommand::Declare(name, query, options)
    } else if scene.one_in(8) {
        CursorCommand::Close((!scene.one_in(4)).then_some(name))
    } else {
        let (count, any) = (scene.choose(&[0, 1, 1, 1, 2, 3, ALL]), scene.below(11) as i32 - 4);
        let (forward, backward) = (Motion::Rows(count), Motion::Rows(-count));
        let is_past_start = session.portals[name].is_some_and(|portal| portal.options.scrolls && portal.position > 0);
        let usual = if is_past_start { backward } else { forward };
        let motion = scene.choose(&[usual, usual, forward, backward, Motion::Absolute(any), Motion::Relative(any)]);
        CursorCommand::Fetch { name, motion, sends: !scene.one_in(4) }
    };
    Command::Cursor(command).unnamed(scene)
}

pub fn draw_portal(scene: &mut Scene, mix: &Mix, session: &Session) -> Request {
    let name = scene.below(NAMES.len());
    Request::Portal(match (session.portals[name], scene.below(6)) {
        (None, 0..3) => {
            PortalMessage::BindUnnamed { name, query: Query::draw(scene, mix, session), is_binary: scene.one_in(4) }
        }
        (None, 3 | 4) => PortalMessage::BindPrepared(name, Binding::draw(scene, session)),
        (Some(_), 0) => PortalMessage::Close(name),
        (Some(_), 1) => PortalMessage::Describe(name),
        _ => PortalMessage::Execute { name, count: scene.choose(&[1, 1, 2, 3, ALL]), describes: scene.one_in(3) },
    })
}

impl CursorCommand {
    pub fn sql(self) -> String {
        match self {
            Self::Declare(name, query, Options { scrolls, holds, is_binary }) => {
                let word = |applies, word| if applies { word } else { "" };
                let (binary, no, hold) = (word(is_binary, "BINARY "), word(!scrolls, "NO "), word(holds, "WITH HOLD "));
                format!("DECLARE {} {binary}{no}SCROLL CURSOR {hold}FOR {}", NAMES[name], query.sql())
            }
            Self::Fetch { name, motion, sends } => format!("{} {} FROM {}", verb(sends), motion.sql(), NAMES[name]),
            Self::Close(name) => format!("CLOSE {}", name.map_or("ALL", |name| NAMES[name])),
        }
    }
}

fn verb(sends: bool) -> &'static str {
    if sends { "FETCH" } else { "MOVE" }
}

impl Motion {
    fn sql(self) -> String {
        match self {
            Self::Rows(1) => "NEXT".into(),
            Self::Rows(-1) => "PRIOR".into(),
            Self::Rows(ALL) => "ALL".into(),
            Self::Rows(count) if count == -ALL => "BACKWARD ALL".into(),
            Self::Rows(count @ 0..) => format!("FORWARD {count}"),
            Self::Rows(count) => format!("BACKWARD {}", -count),
            Self::Absolute(1) => "FIRST".into(),
            Self::Absolute(-1) => "LAST".into(),
            Self::Absolute(row) => format!("ABSOLUTE {row}"),
            Self::Relative(distance) => format!("RELATIVE {distance}"),
        }
    }
}

impl PortalMessage {
    pub fn messages(self) -> Vec<Frontend> {
        match self {
            Self::BindUnnamed { name, query, is_binary } => {
                vec![
                    parse("", &query.sql(), &[]),
                    Frontend::Bind(Bind { result_formats: vec![is_binary.into()], ..bind(NAMES[name], "") }),
                ]
            }
            Self::BindPrepared(name, binding) => vec![Frontend::Bind(binding.message(NAMES[name]))],
            Self::Execute { name, count, describes } => {
                let describe = describes.then(|| Frontend::Describe(Target::Portal(NAMES[name].into())));
                describe.into_iter().chain([execute(NAMES[name], count % ALL)]).collect()
            }
            Self::Describe(name) => vec![Frontend::Describe(Target::Portal(NAMES[name].into()))],
            Self::Close(name) => vec![Frontend::Close(Target::Portal(NAMES[name].into()))],
        }
    }
}

impl Session {
    fn portal(&mut self, name: usize) -> Outcome<&mut Portal> {
        self.portals[name].as_mut().ok_or(Stop::Error("34000"))
    }

    /// A cursor has its `rows` from the start.
    fn add_portal(&mut self, name: usize, statement: Prepared, options: Options, rows: Option<Rows>) {
        let savepoints = Some(self.transaction.savepoints.len());
        self.portals[name] = Some(Portal {
            statement,
            options,
            is_cursor: rows.is_some(),
            rows,
            position: 0,
            is_done: false,
            savepoints,
        });
    }

    pub fn end_portals(&mut self, has_committed: bool) {
        for place in &mut self.portals {
            place.take_if(|portal| portal.savepoints.take().is_some() && !(portal.options.holds && has_committed));
        }
    }

    pub fn release_portals(&mut self, savepoint: usize) {
        for portal in self.portals.iter_mut().flatten() {
            portal.savepoints = portal.savepoints.min(Some(savepoint));
        }
    }

    pub fn roll_back_portals(&mut self, savepoint: usize) {
        for place in &mut self.portals {
            place.take_if(|portal| portal.savepoints > Some(savepoint));
        }
        for portal in self.portals.iter_mut().flatten() {
            portal.is_done |= portal.rows.is_some() && portal.statement.query.verb == Verb::FailLate;
        }
    }
}

impl Model {
    pub fn cursor_command(&mut self, command: CursorCommand, style: Style, is_last: bool) -> Outcome<String> {
        self.check_not_failed()?;
        match command {
            CursorCommand::Declare(name, query, options) => {
                if style == Style::Simple && !is_last && !options.holds && self.session.transaction.block == Block::None
                {
                    self.transact(Access::Session, false, |_| Ok(()))?;
                }
                require(options.holds || self.session.transaction.block != Block::None, "25P01")?;
                require(self.session.portals[name].is_none(), "42P03")?;
                let rows = self.start_query(query, None, false)?;
                let reads_all = options.holds || options.scrolls;
                require(!reads_all || query.verb != Verb::FailLate, DIVISION_BY_ZERO)?;
                let statement = self.session.new_prepared(query);
                self.session.add_portal(name, statement, options, Some(rows));
                Ok("DECLARE CURSOR".into())
            }
            CursorCommand::Fetch { name, motion, sends } => {
                let portal = *self.session.portal(name)?;
                assume(!portal.is_done)?;
                let rows = self.start_portal(name, false).inspect_err(|_| self.end_portal(name))?;
                require(rows.columns > 0, WRONG_STATE)?;
                let found = self.move_portal(name, motion)?;
                // The message Bind chooses the format itself, also for a FETCH.
                let is_binary = portal.is_cursor && portal.options.is_binary && style == Style::Simple;
                self.answer.extend(found.iter().filter(|_| sends).map(|key| rows.row(*key, is_binary)));
                Ok(format!("{} {}", verb(sends), found.len()))
            }
            CursorCommand::Close(Some(name)) => {
                self.session.portal(name)?;
                self.session.portals[name] = None;
                Ok("CLOSE CURSOR".into())
            }
            CursorCommand::Close(None) => {
                self.session.portals = [None; 2];
                Ok("CLOSE CURSOR ALL".into())
            }
        }
    }

    pub fn portal_message(&mut self, message: PortalMessage, is_last: bool) -> Outcome {
        match message {
            PortalMessage::BindUnnamed { name, query, is_binary } => {
                self.check_bind(name)?;
                let statement = self.session.new_prepared(query);
                self.session.add_portal(name, statement, Options { is_binary, ..Options::default() }, None);
            }
            PortalMessage::BindPrepared(name, binding) => {
                let mut statement = self.session.find_prepared(binding.name)?;
                self.check_bind(name)?;
                statement.query.argument = binding.argument;
                self.session.add_portal(name, statement, Options::default(), None);
            }
            PortalMessage::Execute { name, count, describes } => {
                let portal = *self.session.portal(name)?;
                assume(!portal.is_done || !describes && portal.statement.query.verb != Verb::FailLate)?;
                if describes {
                    self.describe_portal(name, is_last)?;
                }
                require(!portal.is_done, WRONG_STATE)?;
                self.execute_portal(name, count, is_last).inspect_err(|_| self.end_portal(name))?;
            }
            PortalMessage::Describe(name) => {
                assume(!self.session.portal(name)?.is_done)?;
                self.describe_portal(name, is_last)?;
            }
            PortalMessage::Close(name) => self.session.portals[name] = None,
        }
        Ok(())
    }

    fn check_bind(&self, name: usize) -> Outcome {
        self.check_not_failed()?;
        require(self.session.portals[name].is_none(), "42P03")
    }

    fn end_portal(&mut self, name: usize) {
        if let Some(portal) = &mut self.session.portals[name] {
            portal.is_done = true;
        }
    }

    /// A query starts when it is described, and a write does not.
    fn describe_portal(&mut self, name: usize, is_last: bool) -> Outcome {
        let Portal { statement: Prepared { query, .. }, rows, .. } = *self.session.portal(name)?;
        match query.verb {
            Verb::Insert => self.check_not_failed(),
            Verb::Delete | Verb::Lock if rows.is_none() => {
                self.transact(Access::Session, true, |model| model.plan(query)).map(drop)
            }
            _ => self.start_portal(name, is_last).map(drop),
        }
    }

    fn start_portal(&mut self, name: usize, is_last: bool) -> Outcome<Rows> {
        let Portal { statement, rows, .. } = *self.session.portal(name)?;
        let rows = rows.map_or_else(|| self.start_query(statement.query, Some(statement.number), is_last), Ok)?;
        self.session.portal(name)?.rows = Some(rows);
        Ok(rows)
    }

    fn execute_portal(&mut self, name: usize, count: i32, is_last: bool) -> Outcome {
        self.start_portal(name, is_last)?;
        self.check_not_failed()?;
        let found = self.move_portal(name, Motion::Rows(count))?;
        let portal = self.session.portal(name)?;
        let (query, rows) = (portal.statement.query, portal.rows.expect("it has started"));
        self.answer.extend(found.iter().map(|key| rows.row(*key, portal.options.is_binary)));
        if portal.position < rows.keys.count_ones() as i32 {
            self.answer.push(Said::Suspended);
        } else {
            portal.is_done = matches!(query.verb, Verb::Insert | Verb::Delete);
            self.answer.push(Said::Tag(query.tag(rows, found.len())));
        }
        Ok(())
    }

    /// Returns the keys that the motion selects.
    fn move_portal(&mut self, name: usize, motion: Motion) -> Outcome<Vec<u32>> {
        let present = *self.session.state.rows_mut(Table::Public);
        let may_read = self.session.check_privileges(Table::Public, Verb::Select).is_ok();
        let has_pending_error =
            self.session.transaction.has_failing_stream || self.session.pipeline == Pipeline::Cancelled;
        let Portal { statement, options, is_cursor, rows, position, .. } = self.session.portal(name)?;
        let keys = &mut rows.as_mut().expect("it has started").keys;
        let start = *position;
        let target = match motion {
            Motion::Rows(distance) | Motion::Relative(distance) => start + distance,
            Motion::Absolute(row @ 0..) => row,
            Motion::Absolute(row) => keys.count_ones() as i32 + 1 + row,
        };
        if !options.scrolls {
            // Whether it can stay on a row depends on whether it must send that again.
            assume(target != start || start == 0 && statement.query.verb == Verb::Select)?;
            require(target >= start && !matches!(motion, Motion::Absolute(..0)), WRONG_STATE)?;
        }
        if statement.query.verb == Verb::FailLate {
            require(target < ALL, DIVISION_BY_ZERO)?;
            assume(target < keys.count_ones() as i32)?;
        }
        if statement.query.verb == Verb::Lock && *is_cursor {
            // It leaves out the rows that its transaction has deleted since. It may or may not ask the node for that.
            // Unlike in PostgreSQL, asking needs the privilege SELECT.
            assume(!has_pending_error && may_read)?;
            while let Some(gone) =
                listed(*keys).take(target as usize).skip(start as usize).find(|key| (present >> key) & 1 == 0)
            {
                *keys &= !(1 << gone);
            }
        }
        *position = target.clamp(0, keys.count_ones() as i32 + 1);
        let selected = match motion {
            Motion::Rows(_) if target > start => start + 1..target + 1,
            Motion::Rows(_) if target < start => target..start,
            _ => target..target + 1,
        };
        let mut found: Vec<u32> =
            (1..).zip(listed(*keys)).filter(|(row, _)| selected.contains(row)).map(|(_, key)| key).collect();
        if target < start {
            found.reverse();
        }
        Ok(found)
    }
}
