//! The syntax trees of CREATE, ALTER and DROP POLICY.

use super::{Expr, Name};
use crate::schema::PolicyCommand;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PolicyChange {
    pub name: String,
    pub table: Name,
    pub action: PolicyAction,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum PolicyAction {
    Create { is_permissive: bool, command: Option<PolicyCommand>, clauses: PolicyClauses },
    Alter(PolicyClauses),
    Rename(String),
    Drop,
}

/// TO, USING and WITH CHECK, where the statement has them. Each condition comes with the text to store.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PolicyClauses {
    pub roles: Option<Vec<String>>,
    pub using: Option<(Expr, String)>,
    pub check: Option<(Expr, String)>,
}
