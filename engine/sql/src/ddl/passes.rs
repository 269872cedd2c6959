//! The order of the operations in one ALTER TABLE.
//!
//! As in PostgreSQL, they run by kind and not as they are written. So `ALTER a SET NOT NULL, ALTER a TYPE int USING coalesce(a, 0)`
//! checks the converted rows, and `ADD CONSTRAINT c …, DROP CONSTRAINT c` replaces a constraint.

use crate::schema::Table;
use crate::syntax::ast::{Alteration, Constraint, ConstraintDef};

/// The kinds of operations, in their order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pass {
    Drops,
    Types,
    Columns,
    NotNull,
    /// A foreign key may refer to one of them.
    Keys,
    Additions,
    Rest,
}

impl Pass {
    pub fn of(operation: &Alteration) -> Self {
        match operation {
            Alteration::DropColumn { .. }
            | Alteration::DropConstraint { .. }
            | Alteration::DropExpression(_)
            | Alteration::DropIdentity { .. }
            | Alteration::SetDefault { default: None, .. }
            | Alteration::SetNullable { nullable: true, .. } => Self::Drops,
            Alteration::SetType { .. } => Self::Types,
            Alteration::AddColumn { .. } => Self::Columns,
            Alteration::SetNullable { .. } => Self::NotNull,
            Alteration::AdoptIndex { .. }
            | Alteration::AddConstraint(ConstraintDef {
                constraint: Constraint::PrimaryKey(_) | Constraint::Unique(_),
                ..
            }) => Self::Keys,
            Alteration::AddConstraint(_) | Alteration::SetDefault { .. } | Alteration::AddIdentity { .. } => {
                Self::Additions
            }
            _ => Self::Rest,
        }
    }
}

/// How many of the first operations go through the passes together; at least one. These are all, unless the statement is one that
/// PostgreSQL refuses: it has a RENAME among other operations, or it drops or converts what it has added itself.
pub(super) fn together(table: &Table, operations: &[Alteration]) -> usize {
    let renames = |operation: &Alteration| {
        matches!(operation, Alteration::RenameColumn { .. } | Alteration::RenameConstraint { .. })
    };
    let needs_earlier = |operation: &Alteration| match operation {
        Alteration::DropColumn { name, if_exists: false, .. }
        | Alteration::DropExpression(name)
        | Alteration::DropIdentity { column: name, .. }
        | Alteration::SetDefault { column: name, default: None }
        | Alteration::SetNullable { column: name, nullable: true }
        | Alteration::SetType { column: name, .. } => table.column_position(name).is_err(),
        Alteration::DropConstraint { name, if_exists: false, .. } => !table.has_part(name),
        _ => false,
    };
    1 + operations.windows(2).take_while(|pair| !pair.iter().any(renames) && !needs_earlier(&pair[1])).count()
}
