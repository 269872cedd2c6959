//! The objects of a schema. Columns, constraints and labels count too, so that one rule renames or drops them all.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};

use super::expression::{Condition, Expression};

/// SQL is written as a *template*, in which `#7#` stands for the present name of object 7.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id(pub usize);

impl Id {
    /// The parent of the schemas.
    pub const DATABASE: Self = Self(0);

    pub fn all_in(template: &str) -> impl Iterator<Item = Self> {
        template.split('#').skip(1).step_by(2).map(|digits| Self(digits.parse().expect("an id is a number")))
    }
}

impl Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}#", self.0)
    }
}

#[derive(Clone, PartialEq)]
pub struct Object {
    /// With its quotes, and without its schema.
    pub name: String,
    /// What it is a part of. For a sequence, that can be a column.
    pub parent: Id,
    pub kind: Kind,
    /// For each attribute, the last statement that has set it.
    pub attributes: BTreeMap<Attribute, String>,
}

/// What an object must keep through all changes, and what has no bearing on them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Attribute {
    Comment,
    Owner,
    Privileges,
    Options,
    NextValue,
}

/// A string is the template of a definition, of which only the dependencies matter.
#[derive(Clone, PartialEq)]
pub enum Kind {
    Schema,
    /// Computes `(x + 1) % divisor`.
    Function {
        divisor: usize,
    },
    TriggerFunction,
    Enum,
    /// Labels are ordered by the values that they stand for.
    Label(usize),
    Domain(Column),
    Table,
    Column(Column),
    Sequence,
    /// The sequence of an identity column.
    Identity,
    Index(Index),
    Check {
        condition: Condition,
        is_valid: bool,
    },
    ForeignKey(ForeignKey),
    View {
        query: String,
        is_materialized: bool,
    },
    Trigger(String),
    Policy(String),
    /// A function whose parameters have other objects as their types. Only routines are overloaded.
    Routine {
        signature: [Id; 2],
        definition: String,
    },
}

#[derive(Clone, PartialEq)]
pub struct Column {
    pub datatype: Type,
    pub is_required: bool,
    pub source: Source,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Type {
    Integer(&'static str),
    Numeric,
    Text,
    /// Too short for the value 10.
    Digit,
    /// All domains are integers in the end.
    Domain(Id),
    Enum(Id),
}

impl Type {
    /// Both ends of a foreign key must be of one family.
    pub fn family(self) -> Self {
        match self {
            Self::Integer(_) | Self::Domain(_) => Self::Integer("int"),
            Self::Digit => Self::Text,
            other => other,
        }
    }
}

/// Where the value of a column comes from if a write gives none.
#[derive(Clone, PartialEq)]
pub enum Source {
    Nothing,
    Default(Expression),
    Label(Id),
    Sequence(Id),
    Generated(Expression),
}

#[derive(Clone, PartialEq)]
pub struct Index {
    pub role: Role,
    pub keys: Vec<Expression>,
    pub is_descending: bool,
    pub included: Option<Id>,
    pub condition: Option<Condition>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Role {
    /// With its method.
    Plain(&'static str),
    Unique,
    Constraint,
    Deferrable,
    Primary,
}

impl Index {
    pub fn of_constraint(role: Role, columns: Vec<Id>) -> Self {
        let keys = columns.into_iter().map(Expression::Column).collect();
        Self { role, keys, is_descending: false, included: None, condition: None }
    }

    pub fn is_constraint(&self) -> bool {
        !matches!(self.role, Role::Plain(_) | Role::Unique)
    }

    /// Its columns, if a foreign key can refer to them.
    pub fn key(&self) -> Option<Vec<Id>> {
        let is_key = self.condition.is_none() && !matches!(self.role, Role::Plain(_) | Role::Deferrable);
        self.keys.iter().map(|key| key.column().filter(|_| is_key)).collect()
    }

    pub fn serves(&self, foreign: &ForeignKey) -> bool {
        self.key().is_some_and(|key| BTreeSet::from_iter(&key) == BTreeSet::from_iter(&foreign.referenced))
    }
}

#[derive(Clone, PartialEq)]
pub struct ForeignKey {
    pub columns: Vec<Id>,
    pub table: Id,
    pub referenced: Vec<Id>,
    pub matches_fully: bool,
    pub cascades: bool,
    pub is_valid: bool,
}

impl Kind {
    pub fn column(&self) -> Option<&Column> {
        if let Self::Column(column) | Self::Domain(column) = self { Some(column) } else { None }
    }

    pub fn index(&self) -> Option<&Index> {
        if let Self::Index(index) = self { Some(index) } else { None }
    }

    pub fn foreign_key(&self) -> Option<&ForeignKey> {
        if let Self::ForeignKey(key) = self { Some(key) } else { None }
    }

    pub fn signature(&self) -> Option<[Id; 2]> {
        if let Self::Routine { signature, .. } = self { Some(*signature) } else { None }
    }

    pub fn is_generated(&self) -> bool {
        matches!(self, Self::Column(Column { source: Source::Generated(_), .. }))
    }

    pub fn is_constraint(&self) -> bool {
        matches!(self, Self::Check { .. } | Self::ForeignKey(_)) || self.index().is_some_and(Index::is_constraint)
    }

    /// Whether a statement can name it only together with its parent.
    pub fn is_part(&self) -> bool {
        self.is_constraint() || matches!(self, Self::Label(_) | Self::Column(_) | Self::Trigger(_) | Self::Policy(_))
    }
}
