//! Functions and procedures, as the catalog stores them. All overloads of a name are one object.

use serde::{Deserialize, Serialize};

use crate::names::QualifiedName;
use crate::types::{DataType, Dialect, Volatility};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Routine {
    pub id: u32,
    pub parameters: Vec<Parameter>,
    /// `None` makes it a procedure. With several output parameters, it is `record`.
    pub returns: Option<Declared>,
    pub returns_set: bool,
    pub language: Language,
    /// `RETURN x` is stored as `SELECT x`.
    pub body: String,
    pub dialect: Dialect,
    pub attributes: Attributes,
    /// The catalog stores it with the body.
    #[serde(skip)]
    pub binding: Binding,
}

/// When the names in a body are looked up. The variants are stored by position.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Binding {
    /// Revision dc04cf0 and earlier ones have stored `RETURN x` like the string `SELECT x`. The spelling tells whether such a
    /// body is [`Binding::AtCall`] or [`Binding::Doubtful`].
    Unrecorded,
    /// The body is a string.
    #[default]
    AtCall,
    /// `RETURN expression`, with the tables, views, types and sequences that it names. Each has the number of columns that it
    /// had then.
    AtCreation(Vec<(QualifiedName, usize)>),
    /// An old body that may have been either. It uses the search path of each call, as it always has. But no temporary table
    /// and no new overload takes the place of its objects.
    Doubtful,
}

impl Binding {
    /// The objects that the body depends on, besides routines.
    pub fn objects(&self) -> &[(QualifiedName, usize)] {
        if let Self::AtCreation(objects) = self { objects } else { &[] }
    }

    pub fn names(&self, object: &QualifiedName) -> bool {
        self.objects().iter().any(|(name, _)| name == object)
    }
}

/// What ALTER FUNCTION can change.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Attributes {
    pub volatility: Volatility,
    pub is_strict: bool,
    pub is_security_definer: bool,
    /// The names and values of SET.
    pub settings: Vec<(String, String)>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Parameter<T = Declared> {
    /// Empty if it has none.
    pub name: String,
    pub mode: ParameterMode,
    pub datatype: T,
    /// As SQL text.
    pub default: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ParameterMode {
    In,
    Out,
    InOut,
    Variadic,
    /// A column of RETURNS TABLE.
    Table,
}

/// The type of a parameter or a result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Declared {
    /// Also `record`.
    Plain(DataType),
    Domain(QualifiedName),
    /// A row of a table or a view.
    Row(QualifiedName),
    Void,
    Trigger,
    AnyElement,
    AnyArray,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Language {
    Sql,
    PlPgSql,
}

impl Declared {
    pub fn name_mut(&mut self) -> Option<&mut QualifiedName> {
        if let Self::Domain(name) | Self::Row(name) = self { Some(name) } else { None }
    }
}

impl ParameterMode {
    pub fn is_input(self) -> bool {
        matches!(self, Self::In | Self::InOut | Self::Variadic)
    }

    pub fn is_output(self) -> bool {
        matches!(self, Self::Out | Self::InOut | Self::Table)
    }
}

impl Routine {
    /// The types that tell it from other overloads.
    pub fn signature(&self) -> impl Iterator<Item = &Declared> {
        self.parameters.iter().filter(|parameter| parameter.mode.is_input()).map(|parameter| &parameter.datatype)
    }

    /// Whether the types of its parameters depend on the call.
    pub fn is_generic(&self) -> bool {
        self.signature().any(|of| matches!(of, Declared::AnyElement | Declared::AnyArray))
    }

    /// The parameters that a call has arguments for. For a procedure, these are all.
    pub fn arguments(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|parameter| parameter.mode.is_input() || self.returns.is_none())
    }

    pub fn outputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|parameter| parameter.mode.is_output())
    }

    pub fn types_mut(&mut self) -> impl Iterator<Item = &mut Declared> {
        self.parameters.iter_mut().map(|parameter| &mut parameter.datatype).chain(&mut self.returns)
    }
}
