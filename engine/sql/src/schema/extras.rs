//! What most tables do not have: generated columns, triggers, policies, and options of constraints and indexes.
//!
//! An index over an expression is an ordinary index over a *hidden* column, which is generated and counts as dropped. A partial
//! index has one more hidden column at its end: true where its condition holds, and otherwise NULL. [`Indexing`] says which
//! rows lack such values, and which have no entries.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::{Action, ForeignKey, Index, Indexing, Placement, RowSecurity, Table, Trigger};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Extras {
    /// Only the catalog shows it. The table is as durable as any other.
    pub is_unlogged: bool,
    pub view: Option<Materialized>,
    /// The expressions of generated and hidden columns as SQL text, by position.
    pub generated: BTreeMap<usize, String>,
    /// By the name of the constraint or index.
    pub options: BTreeMap<String, Options>,
    pub unbuilt: Vec<Unbuilt>,
    pub triggers: Vec<Trigger>,
    /// The catalog stores it beside the rest. It is public only so that `..Extras::default()` works everywhere.
    #[doc(hidden)]
    #[serde(skip)]
    pub security: RowSecurity,
    /// Like `security`.
    #[doc(hidden)]
    #[serde(skip)]
    pub placement: Placement,
    /// Like `security`.
    #[doc(hidden)]
    #[serde(skip)]
    pub indexing: Indexing,
}

/// What makes a table a materialized view.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Materialized {
    pub query: String,
    /// The tables and views that the query reads, with their numbers of columns.
    pub shapes: Vec<(String, usize)>,
    pub is_populated: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Options {
    pub deferral: Deferral,
    /// NOT VALID: older rows may violate the constraint.
    pub is_unvalidated: bool,
    /// MATCH FULL.
    pub matches_fully: bool,
    /// Whether ON DELETE and ON UPDATE are RESTRICT, which is never deferred.
    pub restricts: [bool; 2],
    pub is_partial: bool,
    /// The method of an index, unless it is `btree`. The next three fields are only shown.
    pub method: Option<String>,
    /// By the position of the key.
    pub operator_classes: BTreeMap<usize, String>,
    /// The keys with NULLS FIRST though ascending, or NULLS LAST though descending.
    pub reversed_nulls: Vec<usize>,
    /// The columns of INCLUDE.
    pub included: Vec<usize>,
    pub comment: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deferral {
    #[default]
    Never,
    InitiallyImmediate,
    InitiallyDeferred,
}

/// An index of a method such as GIN. Only its definition is kept, and queries scan the table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Unbuilt {
    /// With the columns that the keys and the condition read.
    pub index: Index,
    /// As SQL texts.
    pub keys: Vec<String>,
    pub condition: Option<String>,
}

impl Table {
    /// The options of a constraint or an index.
    pub fn options(&self, name: &str) -> &Options {
        static NONE: LazyLock<Options> = LazyLock::new(Options::default);
        self.extras.options.get(name).unwrap_or(&NONE)
    }

    pub(crate) fn options_mut(&mut self, name: &str) -> &mut Options {
        self.extras.options.entry(name.into()).or_default()
    }

    /// The indexes, and those that are not built.
    pub(crate) fn all_indexes(&self) -> impl Iterator<Item = &Index> {
        self.indexes.iter().chain(self.extras.unbuilt.iter().map(|unbuilt| &unbuilt.index))
    }

    /// Whether a constraint or an index has a name. That of the primary key is reserved even without one.
    pub(crate) fn has_part(&self, name: &str) -> bool {
        self.checks.iter().any(|check| check.name == name)
            || self.foreign_keys.iter().any(|key| key.name == name)
            || self.all_indexes().any(|index| index.name == name)
            || self.primary_key_name() == name
    }

    /// The generated column that an action of a foreign key would have to set, which no action can.
    pub(crate) fn sets_generated(&self, key: &ForeignKey) -> Option<&str> {
        let sets = key.on_update != Action::Refuse || matches!(key.on_delete, Action::SetNull | Action::SetDefault);
        let generated = key.columns.iter().find(|column| sets && self.extras.generated.contains_key(column))?;
        Some(&self.columns[*generated].name)
    }

    /// The SQL texts of all expressions over the columns.
    pub(crate) fn expressions_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let unbuilt =
            self.extras.unbuilt.iter_mut().flat_map(|index| index.keys.iter_mut().chain(&mut index.condition));
        self.checks
            .iter_mut()
            .map(|check| &mut check.condition)
            .chain(self.extras.generated.values_mut())
            .chain(unbuilt)
            .chain(self.extras.triggers.iter_mut().flat_map(|trigger| &mut trigger.condition))
    }
}
