//! The syntax trees of statements about routines and triggers.

use super::{Name, Node, Setting, Subject, TypeName};
use crate::schema::{Language, Parameter, Trigger};
use crate::types::Volatility;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum RoutineType {
    /// Also a table, or `void` and the like.
    Named(TypeName),
    /// `table.column%TYPE`, or `variable%TYPE`.
    Of(Option<Name>, String),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RoutineChange {
    /// CREATE, ALTER or DROP.
    pub verb: &'static str,
    /// FUNCTION, PROCEDURE, ROUTINE or TRIGGER.
    pub noun: &'static str,
    /// OR REPLACE, or IF EXISTS.
    pub is_optional: bool,
    pub what: RoutineAction,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum RoutineAction {
    Create(CreateRoutine),
    Alter(Subject, Vec<Attribute>),
    Drop {
        routines: Vec<Subject>,
        cascade: bool,
    },
    /// The trigger lacks its function and its columns yet.
    CreateTrigger {
        table: Name,
        trigger: Trigger,
        function: Name,
        columns: Vec<String>,
    },
    RenameTrigger {
        table: Name,
        from: String,
        to: String,
    },
    DropTrigger {
        table: Name,
        name: String,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CreateRoutine {
    pub name: Name,
    pub parameters: Vec<Parameter<RoutineType>>,
    pub returns: Option<RoutineType>,
    pub returns_set: bool,
    pub language: Language,
    pub body: String,
    /// Whether the body was written as `RETURN expression`.
    pub is_return: bool,
    pub attributes: Vec<Attribute>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Attribute {
    Volatility(Volatility),
    Strict(bool),
    SecurityDefiner(bool),
    Set(Setting),
    /// COST, ROWS, PARALLEL or LEAKPROOF, which only advise PostgreSQL's planner.
    Advice,
}

/// A common table of a WITH that contains INSERT, UPDATE or DELETE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Stage {
    pub name: String,
    pub columns: Vec<String>,
    pub statement: Node,
}

/// The alias of the call that a function in FROM becomes.
pub(crate) const IN_FROM: &str = "$function";
/// `name => value` is a call of this, with the name as a text.
pub(crate) const NAMED_ARGUMENT: &str = "=>";
/// `(row).name` is a call of this, with the name as a text.
pub(crate) const FIELD: &str = "field of";
