//! The syntax tree of the body of a routine. Its SQL stays text until it runs, because its tables may not exist before.

use super::frame::Sql;
use crate::error::notice::Severity;
use crate::error::{Field, SqlState};
use crate::functions::routine::Precedence;
use crate::syntax::ast::RoutineType;

pub(super) enum Program {
    Sql(Vec<Sql>),
    PlPgSql(Block, Precedence),
}

pub(super) struct Block {
    pub label: Option<String>,
    pub declarations: Vec<(String, Declaration)>,
    pub body: Vec<Statement>,
    /// Each with the states or classes that it catches. `None` is OTHERS.
    pub handlers: Vec<(Vec<Option<SqlState>>, Vec<Statement>)>,
}

pub(super) enum Declaration {
    Alias(String),
    Variable { datatype: Box<RoutineType>, is_constant: bool, is_not_null: bool, initial: Option<Box<Sql>> },
}

/// A variable to assign to. A qualifier is a row variable, or the label of a block.
pub(super) struct Target {
    pub qualifier: Option<String>,
    pub name: String,
}

/// INTO \[STRICT\].
pub(super) struct Destination {
    pub targets: Vec<Target>,
    pub is_strict: bool,
}

pub(super) enum Command {
    Static(Sql),
    /// EXECUTE: a query for the text, followed by the values of USING.
    Dynamic(Sql),
}

pub(super) enum Statement {
    Block(Block),
    Assign(Target, Sql),
    /// With the subscript, and the value.
    AssignElement(Target, Sql, Sql),
    /// IF or CASE. Without `otherwise`, one of the conditions must hold.
    Choose {
        /// The conditions read it as the variable [`OPERAND`].
        operand: Option<Sql>,
        branches: Vec<(Sql, Vec<Self>)>,
        otherwise: Option<Vec<Self>>,
    },
    Loop(Loop),
    /// EXIT or CONTINUE.
    Leave {
        continues: bool,
        label: Option<String>,
        condition: Option<Sql>,
    },
    Run(Command, Option<Destination>),
    Perform(Sql),
    /// With the variable that each argument consists of, if it does.
    Call(Sql, Vec<Option<Target>>),
    Diagnostics(Vec<(Target, Diagnostic)>),
    Raise(Raise),
    RaiseAgain,
    Assert(Sql, Option<Sql>),
    Return(Option<Sql>),
    ReturnNext(Option<Sql>),
    ReturnQuery(Command),
}

pub(super) const OPERAND: &str = "$operand";

pub(super) struct Loop {
    pub label: Option<String>,
    pub over: Over,
    pub body: Vec<Statement>,
}

pub(super) enum Over {
    While(Option<Sql>),
    /// The query gives the first number, the last one, and the step.
    Integers {
        name: String,
        is_reverse: bool,
        bounds: Sql,
    },
    Rows(Vec<Target>, Command),
    Elements(Vec<Target>, Sql),
}

#[derive(Clone, Copy)]
pub(super) enum Diagnostic {
    RowCount,
    State,
    Message,
    Hint,
    Field(Field),
}

/// What an option after `RAISE ... USING` sets.
#[derive(Clone, Copy)]
pub(super) enum RaiseOption {
    Message,
    State,
    Hint,
    Field(Field),
}

#[derive(Default)]
pub(super) struct Raise {
    pub level: Level,
    /// With its name, which is the default message.
    pub condition: Option<(SqlState, String)>,
    /// The texts around the arguments; empty without a format.
    pub format: Vec<String>,
    pub args: Vec<Sql>,
    /// USING.
    pub options: Vec<(RaiseOption, Sql)>,
}

#[derive(Clone, Copy, Default)]
pub(super) enum Level {
    Notice(Severity),
    #[default]
    Exception,
}
