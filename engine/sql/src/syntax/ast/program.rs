//! The syntax tree of the body of a routine. Its SQL stays text until it runs, because its tables may not exist before.

use crate::error::notice::Severity;
use crate::error::{Field, SqlState};
use crate::syntax::ast::RoutineType;

pub(crate) struct Program {
    pub body: Body,
    /// How many [`Sql`] it has.
    pub queries: usize,
}

pub(crate) enum Body {
    Sql(Vec<Sql>),
    PlPgSql(Block, Precedence),
}

/// A statement of SQL. An expression is written as a query.
pub(crate) struct Sql {
    pub text: String,
    /// Its number within the program, from 0. The interpreter keeps its plan under this number.
    pub number: usize,
}

/// What a name means if a column and a variable have it.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Precedence {
    None,
    #[default]
    Column,
    Variable,
}

/// A statement or a declaration, with its line in the body, from 1.
pub(crate) struct Located<T> {
    pub line: u64,
    pub item: T,
}

pub(crate) type Statements = Vec<Located<Statement>>;

pub(crate) struct Block {
    pub label: Option<String>,
    pub declarations: Vec<Located<(String, Declaration)>>,
    pub body: Statements,
    /// Each with the states or classes that it catches. `None` is OTHERS.
    pub handlers: Vec<(Vec<Option<SqlState>>, Statements)>,
}

pub(crate) enum Declaration {
    Alias(String),
    Variable { datatype: Box<RoutineType>, is_constant: bool, is_not_null: bool, initial: Option<Sql> },
}

/// A variable to assign to. A qualifier is a row variable, or the label of a block.
pub(crate) struct Target {
    pub qualifier: Option<String>,
    pub name: String,
}

/// INTO \[STRICT\].
pub(crate) struct Destination {
    pub targets: Vec<Target>,
    pub is_strict: bool,
}

pub(crate) enum Command {
    Static(Sql),
    /// EXECUTE: a query for the text, followed by the values of USING.
    Dynamic(Sql),
}

pub(crate) enum Statement {
    Block(Block),
    Assign(Target, Sql),
    /// With the subscript, and the value.
    AssignElement(Target, Sql, Sql),
    /// IF or CASE. Without `otherwise`, one of the conditions must hold.
    Choose {
        is_case: bool,
        /// The conditions read it as the variable [`OPERAND`].
        operand: Option<Sql>,
        branches: Vec<(Sql, Statements)>,
        otherwise: Option<Statements>,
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
    Diagnostics {
        is_stacked: bool,
        items: Vec<(Target, Diagnostic)>,
    },
    Raise(Raise),
    RaiseAgain,
    Assert(Sql, Option<Sql>),
    Return(Option<Sql>),
    ReturnNext(Option<Sql>),
    ReturnQuery(Command),
}

pub(crate) const OPERAND: &str = "$operand";

pub(crate) struct Loop {
    pub label: Option<String>,
    pub over: Over,
    pub body: Statements,
}

pub(crate) enum Over {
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
pub(crate) enum Diagnostic {
    RowCount,
    /// Where the running routines are.
    Context,
    /// Where they were when the error was raised.
    ErrorContext,
    State,
    Message,
    Hint,
    Field(Field),
}

/// What an option after `RAISE ... USING` sets.
#[derive(Clone, Copy)]
pub(crate) enum RaiseOption {
    Message,
    State,
    Hint,
    Field(Field),
}

#[derive(Default)]
pub(crate) struct Raise {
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
pub(crate) enum Level {
    Notice(Severity),
    #[default]
    Exception,
}
