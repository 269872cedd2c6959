//! The syntax trees of statements about schemas, roles, and what all kinds of objects have in common.

use std::fmt;

use super::{Name, Node, ObjectKind, RoutineType, Setting};
use crate::schema::Privilege;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Management {
    /// The first words of the statement.
    pub tag: String,
    /// IF EXISTS, or IF NOT EXISTS.
    pub is_optional: bool,
    pub what: Managed,
}

/// The text behind PASSWORD, or `None` for NULL.
#[derive(Clone, PartialEq)]
pub(crate) struct Password(pub Option<String>);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Password").finish_non_exhaustive()
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Managed {
    CreateSchema {
        name: String,
        owner: Option<String>,
        /// The statements CREATE and GRANT that follow, as they were written.
        objects: Vec<Node>,
    },
    CreateExtension(Name),
    /// Each attribute is given or taken.
    Role {
        name: String,
        is_new: bool,
        attributes: Vec<(&'static str, bool)>,
        groups: Vec<String>,
        password: Option<Password>,
    },
    Membership {
        groups: Vec<String>,
        members: Vec<String>,
        grants: bool,
    },
    Grant(Grant),
    Policy(Box<super::PolicyChange>),
    Comment(Subject, Part, Option<String>),
    Owner(Subject, String),
    Rename(Subject, String),
    SetSchema(Subject, String),
    Refresh {
        view: Name,
        with_data: bool,
    },
    /// An empty list means all.
    SetConstraints {
        names: Vec<String>,
        defers: bool,
    },
    /// SET ROLE or SET SESSION AUTHORIZATION.
    SetUser(Setting),
    Listen(String),
    /// `None` is all channels.
    Unlisten(Option<String>),
    Notify {
        channel: String,
        payload: String,
    },
    AlterSystem(Setting),
    /// SET or RESET in ALTER ROLE or ALTER DATABASE. `None` means all.
    SessionDefault {
        role: Option<String>,
        database: Option<String>,
        setting: Setting,
    },
    DiscardTemporary {
        of_others: bool,
    },
    /// Drops the temporary tables that earlier incarnations of this node have left.
    DiscardOrphansOfNode(u8),
    /// Drops the temporary tables in the schema with this number, whose session has ended.
    DiscardOrphansOfSession(u128),
    Vacuum {
        tables: Vec<Name>,
        is_full: bool,
        analyzes: bool,
        is_in_routine: bool,
    },
    /// See [`Estimates`](crate::Estimates).
    Estimate(Vec<Vec<u8>>),
    /// An empty list means all tables.
    Reindex {
        kind: ObjectKind,
        names: Vec<Name>,
        is_concurrent: bool,
    },
    Checkpoint,
    /// It only checks its names, because rows are always stored in the order of their keys.
    Cluster {
        tables: Vec<Name>,
        index: Option<String>,
    },
}

impl Managed {
    /// Whether nothing of it goes into the log.
    pub fn is_read_only(&self) -> bool {
        matches!(
            self,
            Self::SetConstraints { .. }
                | Self::SetUser(_)
                | Self::Listen(_)
                | Self::Unlisten(_)
                | Self::AlterSystem(_)
                | Self::Estimate(_)
                | Self::Checkpoint
        )
    }
}

/// The object that a statement is about.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Subject {
    pub kind: ObjectKind,
    pub name: Name,
    /// The types of a routine's arguments.
    pub arguments: Option<Vec<RoutineType>>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Part {
    Whole,
    Column(String),
    Constraint(String),
    Trigger(String),
    Policy(String),
}

/// GRANT or REVOKE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Grant {
    pub grants: bool,
    /// An empty list means all.
    pub privileges: Vec<Privilege>,
    pub subjects: Vec<Subject>,
    /// Whether the subjects name schemas, and stand for all objects of their kind there.
    pub in_schemas: bool,
    pub roles: Vec<String>,
}

impl ObjectKind {
    pub const ALL: [(&str, Self); 15] = [
        ("TABLE", Self::Table),
        ("INDEX", Self::Index),
        ("VIEW", Self::View),
        ("SEQUENCE", Self::Sequence),
        ("TYPE", Self::Type),
        ("DOMAIN", Self::Domain),
        ("MATERIALIZED VIEW", Self::MaterializedView),
        ("SCHEMA", Self::Schema),
        ("EXTENSION", Self::Extension),
        ("ROLE", Self::Role),
        ("USER", Self::Role),
        ("GROUP", Self::Role),
        ("FUNCTION", Self::Routine),
        ("PROCEDURE", Self::Routine),
        ("ROUTINE", Self::Routine),
    ];

    pub fn words(self) -> &'static str {
        Self::ALL.iter().find(|(_, kind)| *kind == self).expect("it is in the list").0
    }
}
