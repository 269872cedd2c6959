//! What the sessions send, and the locks that it stands for.

use std::collections::BTreeSet;

use super::super::schema::{K, Object, Schema};
use super::super::statement::{KEYS, Range, Statement};
use super::super::transaction::Level;
use crate::dialogues::locks::{ROW_MODES, TABLE_MODES};
use crate::scene::Scene;

/// Places in [`TABLE_MODES`]. Advisory locks have these two modes.
pub const SHARE: usize = 4;
pub const EXCLUSIVE: usize = 6;

/// Places in [`ROW_MODES`].
pub const FOR_KEY_SHARE: usize = 0;
pub const FOR_NO_KEY_UPDATE: usize = 2;
pub const FOR_UPDATE: usize = 3;

/// The arguments of the advisory locks. One number and two numbers never name the same lock.
pub const NUMBERS: [&[i64]; 3] = [&[1], &[2], &[0, 1]];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    Table(usize),
    /// The table and the primary key.
    Row(usize, usize),
    /// A place in [`NUMBERS`].
    Number(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lock {
    pub target: Target,
    pub mode: usize,
}

impl Lock {
    pub fn conflicts_with(self, other: Self) -> bool {
        let modes: &[_] = if matches!(self.target, Target::Row(..)) { &ROW_MODES } else { &TABLE_MODES };
        self.target == other.target && modes[self.mode].1.as_bytes()[other.mode] == b'x'
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Function {
    Lock { tries: bool, is_of_session: bool },
    Unlock,
    UnlockAll,
}

/// A call of a function for advisory locks.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    pub function: Function,
    number: usize,
    mode: usize,
}

impl Call {
    /// `own` are the advisory locks of the session.
    fn draw(scene: &mut Scene, is_of_session: bool, own: &[Lock]) -> Self {
        if !own.is_empty()
            && scene.one_in(2)
            && let Lock { target: Target::Number(number), mode } = scene.choose(own)
        {
            return Self { function: Function::Unlock, number, mode };
        }
        let function = match scene.below(12) {
            0 => Function::Unlock,
            1 => Function::UnlockAll,
            _ => Function::Lock { tries: scene.one_in(3), is_of_session },
        };
        Self { function, number: scene.below(NUMBERS.len()), mode: scene.choose(&[SHARE, EXCLUSIVE]) }
    }

    pub fn lock(self) -> Lock {
        Lock { target: Target::Number(self.number), mode: self.mode }
    }

    fn sql(self) -> String {
        let name = match self.function {
            Function::Lock { tries: false, is_of_session: true } => "advisory_lock",
            Function::Lock { tries: true, is_of_session: true } => "try_advisory_lock",
            Function::Lock { tries: false, is_of_session: false } => "advisory_xact_lock",
            Function::Lock { tries: true, is_of_session: false } => "try_advisory_xact_lock",
            Function::Unlock => "advisory_unlock",
            Function::UnlockAll => return "pg_advisory_unlock_all()".into(),
        };
        let numbers: Vec<String> = NUMBERS[self.number].iter().map(i64::to_string).collect();
        format!("pg_{name}{}({})", if self.mode == SHARE { "_shared" } else { "" }, numbers.join(", "))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    Block,
    Fail,
    Skip,
}

/// The kinds of queries, of which each round has its own mix.
#[derive(Clone, Copy)]
pub enum Kind {
    Data,
    Read,
    Increment,
    LockRows,
    LockTable,
    SessionLock,
    TransactionLock,
}

pub const KINDS: [(Kind, usize); 7] = [
    (Kind::Data, 6),
    (Kind::Read, 2),
    (Kind::Increment, 3),
    (Kind::LockRows, 3),
    (Kind::LockTable, 1),
    (Kind::SessionLock, 2),
    (Kind::TransactionLock, 1),
];

#[derive(Clone, Debug)]
pub enum Command {
    Begin(Level),
    Commit,
    Rollback,
    Savepoint,
    Release,
    RollbackTo,
    LockTable {
        table: usize,
        mode: usize,
        wait: Wait,
    },
    LockRows {
        range: Range,
        limit: usize,
        mode: usize,
        wait: Wait,
    },
    /// The results of the calls are the last columns. A statement with calls returns one row.
    Query(Option<Statement>, Vec<Call>),
}

impl Command {
    /// `objects` is `None` if the schema must stay as it is.
    pub fn draw(scene: &mut Scene, kind: Kind, objects: Option<&BTreeSet<Object>>, own: &[Lock]) -> Self {
        let table = scene.below(2);
        let statement = match kind {
            Kind::Data => loop {
                let statement = Statement::draw(scene, objects.unwrap_or(&BTreeSet::new()));
                if objects.is_some() || !statement.changes_schema() {
                    break statement;
                }
            },
            Kind::Read => Statement::Select { range: Range::whole(table, K, false), descends: false, limit: KEYS },
            Kind::Increment => Statement::Update(Range::draw(scene, &[0, 1, 3, 10]), None),
            Kind::LockRows => {
                let (range, limit) = (Range::draw(scene, &[0, 1, 3, 10]), scene.choose(&[1, 2, KEYS, KEYS]));
                let wait = scene.choose(&[Wait::Block, Wait::Block, Wait::Fail, Wait::Skip]);
                return Self::LockRows { range, limit, mode: scene.below(ROW_MODES.len()), wait };
            }
            Kind::LockTable => {
                // ACCESS SHARE is the lock of a plain query, which a transaction may lose without harm.
                let mode = 1 + scene.below(TABLE_MODES.len() - 1);
                return Self::LockTable { table, mode, wait: scene.choose(&[Wait::Block, Wait::Block, Wait::Fail]) };
            }
            Kind::SessionLock | Kind::TransactionLock => {
                let count = scene.choose(&[1, 1, 1, 2, 3]);
                let calls = (0..count).map(|_| Call::draw(scene, matches!(kind, Kind::SessionLock), own)).collect();
                let row = [Some(scene.below(KEYS) as i64), None, Some(scene.below(1_000_000) as i64)];
                let write = scene.choose(&[Statement::Upsert(table, row), Statement::Insert(table, row)]);
                return Self::Query(scene.one_in(4).then_some(write), calls);
            }
        };
        Self::Query(Some(statement), Vec::new())
    }

    pub fn statement(&self) -> Option<Statement> {
        match *self {
            Self::LockRows { range, limit, .. } => Some(Statement::Select { range, descends: false, limit }),
            Self::Query(statement, _) => statement,
            _ => None,
        }
    }

    pub fn writes(&self) -> bool {
        self.statement().is_some_and(|statement| !matches!(statement, Statement::Select { .. }))
    }

    pub fn calls(&self) -> &[Call] {
        if let Self::Query(_, calls) = self { calls } else { &[] }
    }

    pub fn sql(&self, schema: Schema) -> String {
        let statement = self.statement().map(|statement| statement.sql(schema));
        let suffix = |wait| match wait {
            Wait::Block => "",
            Wait::Fail => " NOWAIT",
            Wait::Skip => " SKIP LOCKED",
        };
        match *self {
            Self::Begin(level) => format!("BEGIN ISOLATION LEVEL {}", level.sql()),
            Self::Commit => "COMMIT".into(),
            Self::Rollback => "ROLLBACK".into(),
            Self::Savepoint => "SAVEPOINT s".into(),
            Self::Release => "RELEASE s".into(),
            Self::RollbackTo => "ROLLBACK TO s".into(),
            Self::LockTable { table, mode, wait } => {
                format!("LOCK TABLE @{table} IN {} MODE{}", TABLE_MODES[mode].0, suffix(wait))
            }
            Self::LockRows { mode, wait, .. } => {
                format!("{} FOR {}{}", statement.unwrap_or_default(), ROW_MODES[mode].0, suffix(wait))
            }
            Self::Query(..) => {
                let start = statement.unwrap_or_else(|| "SELECT 1".into());
                self.calls().iter().fold(start, |sql, call| sql + ", " + &call.sql())
            }
        }
    }
}
