//! Transactions, their modes and their savepoints, and how a statement finds its transaction.
//!
//! The statements of one batch are one *implicit* transaction, unless they contain BEGIN or COMMIT. A statement that is the
//! whole batch runs *alone*, so an error of its commit comes in the place of its tag.

use engine_postgres::message::Status;

use super::model::{Database, Model, Outcome, State, Stop, assume, require};
use super::tables::DIVISION_BY_ZERO;
use crate::scene::Scene;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Block {
    #[default]
    None,
    Alone,
    /// Without effects, it ends early for a read of the past.
    Implicit {
        has_effects: bool,
    },
    Explicit,
}

#[derive(Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Transaction {
    pub block: Block,
    pub before: State,
    pub savepoints: Vec<(usize, State)>,
    pub has_failed: bool,
    pub is_repeatable: bool,
    pub is_in_past: bool,
    pub has_snapshot: bool,
    pub changes_catalog: bool,
    /// A query has an error in rows that were not fetched yet. The next statement for the node gets it.
    pub has_failing_stream: bool,
    pub has_conflict: bool,
}

/// What a statement means for its transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// SET, which has no result that could fail later.
    Sets,
    /// It takes no snapshot, like SHOW and LISTEN.
    Session,
    /// It has an effect, but takes no snapshot.
    Notifies,
    Reads,
    ReadsPast,
    Writes,
}

#[derive(Clone, Copy, Default)]
pub struct Modes {
    pub is_read_only: Option<bool>,
    pub is_repeatable: Option<bool>,
}

#[derive(Clone, Copy)]
pub enum Control {
    Begin(Modes),
    BeginInPast(u64),
    SetModes(Modes),
    SetDefaultModes(Modes),
    Commit,
    Rollback,
    Savepoint(usize),
    Release(usize),
    RollbackTo(usize),
}

impl Modes {
    fn sql(self) -> String {
        let level = self
            .is_repeatable
            .map(|is| if is { "ISOLATION LEVEL REPEATABLE READ" } else { "ISOLATION LEVEL READ COMMITTED" });
        let access = self.is_read_only.map(|is| if is { "READ ONLY" } else { "READ WRITE" });
        level.into_iter().chain(access).collect::<Vec<_>>().join(", ")
    }
}

impl Control {
    pub fn draw(scene: &mut Scene, has_begun: bool) -> Self {
        if has_begun == scene.one_in(6) {
            Self::Begin(Modes::default())
        } else {
            scene.choose(&[Self::Commit, Self::Commit, Self::Rollback])
        }
    }

    pub fn draw_savepoint(scene: &mut Scene) -> Self {
        let name = scene.below(2);
        scene.choose(&[
            Self::Savepoint(name),
            Self::Savepoint(name),
            Self::Release(name),
            Self::RollbackTo(name),
            Self::RollbackTo(name),
        ])
    }

    pub fn draw_modes(scene: &mut Scene) -> Self {
        let is_read_only = scene.choose(&[None, Some(false), Some(false), Some(true)]);
        let is_repeatable = (is_read_only.is_none() || scene.one_in(3)).then(|| scene.one_in(2));
        let modes = Modes { is_read_only, is_repeatable };
        scene.choose(&[Self::Begin(modes), Self::SetModes(modes), Self::SetModes(modes), Self::SetDefaultModes(modes)])
    }

    pub fn sql(self) -> String {
        match self {
            Self::Begin(modes) => format!("BEGIN {}", modes.sql()),
            Self::BeginInPast(position) => format!("BEGIN READ ONLY AS OF SYSTEM TIME {position}"),
            Self::SetModes(modes) => format!("SET TRANSACTION {}", modes.sql()),
            Self::SetDefaultModes(modes) => format!("SET SESSION CHARACTERISTICS AS TRANSACTION {}", modes.sql()),
            Self::Commit => "COMMIT".into(),
            Self::Rollback => "ROLLBACK".into(),
            Self::Savepoint(name) => format!("SAVEPOINT s{name}"),
            Self::Release(name) => format!("RELEASE s{name}"),
            Self::RollbackTo(name) => format!("ROLLBACK TO s{name}"),
        }
    }
}

impl Transaction {
    pub fn status(&self) -> Status {
        match self.block {
            Block::None => Status::Idle,
            _ if self.has_failed => Status::Failed,
            _ => Status::Open,
        }
    }

    fn note_effect(&mut self) {
        if let Block::Implicit { has_effects } = &mut self.block {
            *has_effects = true;
        }
    }

    /// The place of the newest savepoint of this name.
    fn savepoint(&self, name: usize) -> Outcome<usize> {
        self.savepoints.iter().rposition(|(set, _)| *set == name).ok_or(Stop::Error("3B001"))
    }
}

impl Model {
    /// Does the work of a statement in its transaction. `is_last` says that the server sees the end of the batch behind it.
    pub fn transact<T>(
        &mut self,
        access: Access,
        is_last: bool,
        work: impl FnOnce(&mut Self) -> Outcome<T>,
    ) -> Outcome<T> {
        self.session.pipeline.check_cancelled()?;
        if access == Access::ReadsPast {
            self.end_for_past()?;
        }
        self.check_transaction()?;
        if access == Access::ReadsPast {
            require(self.session.transaction.block == Block::None, "25001")?;
            self.begin_in_past(Block::Alone);
        } else if self.session.transaction.block == Block::None {
            let may_fail_later = access != Access::Sets && self.session.state.settings.is_latin();
            self.begin(if is_last && !may_fail_later { Block::Alone } else { Block::Implicit { has_effects: false } });
        }
        if matches!(access, Access::Writes | Access::Notifies) {
            self.session.transaction.note_effect();
        }
        if matches!(access, Access::Reads | Access::Writes) {
            self.take_snapshot();
        }
        let result = work(self);
        match (self.session.transaction.block, &result) {
            (Block::Alone, Ok(_)) => self.commit()?,
            (Block::Alone, Err(_)) => self.roll_back(),
            _ => {}
        }
        result
    }

    /// The errors that any statement for the node can get.
    pub fn check_transaction(&mut self) -> Outcome {
        require(!std::mem::take(&mut self.session.transaction.has_failing_stream), DIVISION_BY_ZERO)?;
        self.check_not_failed()
    }

    pub fn check_not_failed(&self) -> Outcome {
        require(!self.session.transaction.has_failed, "25P02")
    }

    pub fn check_writable(&self) -> Outcome {
        require(!self.session.state.is_read_only, "25006")
    }

    fn take_snapshot(&mut self) {
        let transaction = &mut self.session.transaction;
        let keeps_snapshot = transaction.is_in_past || transaction.is_repeatable && transaction.has_snapshot;
        if !keeps_snapshot {
            transaction.before.database = self.committed;
        }
        transaction.has_snapshot = true;
        self.session.state.database =
            transaction.before.database.with_changes(&self.session.state.database, self.session.slot);
    }

    fn end_for_past(&mut self) -> Outcome {
        let state = &self.session.state;
        if self.session.transaction.block == (Block::Implicit { has_effects: false }) && state.settings == state.lasting
        {
            // A SET LOCAL that has changed nothing may or may not count.
            assume(!state.has_set_local)?;
            self.commit()?;
        }
        Ok(())
    }

    pub fn begin(&mut self, block: Block) {
        let state = &mut self.session.state;
        state.database = self.committed;
        state.is_read_only = state.settings.is_read_only();
        let is_repeatable = state.settings.is_repeatable();
        self.session.transaction =
            Transaction { block, before: state.clone(), is_repeatable, ..Transaction::default() };
    }

    /// The past has the tables of the setup, and today's privileges.
    fn begin_in_past(&mut self, block: Block) {
        self.begin(block);
        let mut past = Database { catalog: self.committed.catalog, ..Database::default() };
        past.catalog.is_wide = false;
        self.session.state.database = past;
        self.session.state.is_read_only = true;
        self.session.transaction.before.database = past;
        self.session.transaction.is_in_past = true;
    }

    pub fn commit(&mut self) -> Outcome {
        let checked = self.check_transaction().and(self.session.state.constraint.check());
        checked.and(require(!self.session.transaction.has_conflict, "40001")).inspect_err(|_| self.roll_back())?;
        let State { database, temporary, lasting, signals, .. } = std::mem::take(&mut self.session.state);
        if !self.session.transaction.is_in_past {
            self.committed = self.committed.with_changes(&database, self.session.slot);
        }
        let temporary = temporary.filter(|table| !table.ends_at_commit);
        self.session.state = State { temporary, settings: lasting, lasting, ..State::default() };
        self.commit_signals(&signals);
        self.end(true);
        Ok(())
    }

    pub fn roll_back(&mut self) {
        if self.session.transaction.block != Block::None {
            self.session.state = std::mem::take(&mut self.session.transaction.before);
        }
        self.end(false);
    }

    fn end(&mut self, has_committed: bool) {
        if std::mem::take(&mut self.session.transaction).block != Block::Alone {
            self.session.end_portals(has_committed);
        }
    }

    pub fn end_implicit(&mut self) -> Outcome {
        match self.session.transaction.block {
            Block::Implicit { .. } if self.session.transaction.has_failed => self.roll_back(),
            Block::Implicit { .. } => self.commit()?,
            _ => {}
        }
        Ok(())
    }

    /// After an error, the locks since the last savepoint are free at once.
    pub fn fail(&mut self) {
        let transaction = &mut self.session.transaction;
        transaction.has_failed = transaction.block != Block::None;
        transaction.has_failing_stream = false;
        self.session.state.locks = transaction.savepoints.last().map(|(_, saved)| saved.locks).unwrap_or_default();
    }

    pub fn control(&mut self, control: Control, is_last: bool) -> Outcome<&'static str> {
        self.session.pipeline.check_cancelled()?;
        let has_begun = self.session.transaction.block == Block::Explicit;
        match control {
            Control::Begin(modes) => self.begin_explicit(modes),
            Control::BeginInPast(_) => {
                self.end_for_past()?;
                if self.session.transaction.block == Block::None {
                    self.begin_in_past(Block::Explicit);
                    return Ok("BEGIN");
                }
                assume(!self.session.transaction.has_failed)?;
                self.check_transaction()?;
                require(self.session.transaction.is_in_past, "25001")?;
                self.begin_explicit(Modes::default())
            }
            Control::SetModes(modes) => self.transact(Access::Sets, is_last, |model| {
                model.session.transaction.note_effect();
                model.warn_if_alone();
                model.set_modes(modes).map(|()| "SET")
            }),
            Control::SetDefaultModes(modes) => self.transact(Access::Sets, is_last, |model| {
                model.session.state.set(false, |settings| settings.set_modes(modes));
                Ok("SET")
            }),
            Control::Commit | Control::Rollback => {
                let commits = matches!(control, Control::Commit) && !self.session.transaction.has_failed;
                if commits && self.session.transaction.block != Block::None {
                    self.commit()?;
                } else {
                    self.roll_back();
                }
                if !has_begun {
                    self.warn("25P01");
                }
                Ok(if commits { "COMMIT" } else { "ROLLBACK" })
            }
            _ if !has_begun => Err(Stop::Error("25P01")),
            Control::Savepoint(name) => {
                self.check_transaction()?;
                self.session.transaction.savepoints.push((name, self.session.state.clone()));
                Ok("SAVEPOINT")
            }
            Control::Release(name) => {
                self.check_transaction()?;
                let place = self.session.transaction.savepoint(name)?;
                self.session.state.is_read_only = self.session.transaction.savepoints[place].1.is_read_only;
                self.session.transaction.savepoints.truncate(place);
                self.session.release_portals(place);
                Ok("RELEASE")
            }
            Control::RollbackTo(name) => {
                let transaction = &mut self.session.transaction;
                let place = transaction.savepoint(name)?;
                transaction.savepoints.truncate(place + 1);
                transaction.has_failed = false;
                transaction.has_failing_stream = false;
                self.session.state = transaction.savepoints[place].1.clone();
                self.session.roll_back_portals(place);
                Ok("ROLLBACK")
            }
        }
    }

    /// For a statement whose effect ends with its transaction.
    pub fn warn_if_alone(&mut self) {
        if self.session.transaction.block == Block::Alone {
            self.warn("25P01");
        }
    }

    /// BEGIN takes an implicit transaction over.
    fn begin_explicit(&mut self, modes: Modes) -> Outcome<&'static str> {
        self.check_transaction()?;
        let block = self.session.transaction.block;
        if block == Block::None {
            self.begin(Block::Explicit);
        }
        self.set_modes(modes)?;
        self.session.transaction.block = Block::Explicit;
        if block == Block::Explicit {
            self.warn("25001");
        }
        Ok("BEGIN")
    }

    /// READ ONLY is possible at any time, and other changes only at the start.
    fn set_modes(&mut self, Modes { is_read_only, is_repeatable }: Modes) -> Outcome {
        let (transaction, state) = (&mut self.session.transaction, &mut self.session.state);
        let is_at_start = !transaction.has_snapshot && transaction.savepoints.is_empty();
        if let Some(is_repeatable) = is_repeatable {
            require(is_at_start || is_repeatable == transaction.is_repeatable, "25001")?;
            transaction.is_repeatable = is_repeatable;
        }
        if let Some(is_read_only) = is_read_only {
            require(is_read_only || !state.is_read_only || is_at_start && !transaction.is_in_past, "25001")?;
            state.is_read_only = is_read_only;
        }
        Ok(())
    }
}
