//! The bound constraints of tables and domains that a single row or value can violate.

use crate::algebra::Expr;
use crate::schema::Rule;

/// A constraint. The condition is over the table's columns; a row violates it if the result is false, not NULL.
#[derive(Clone, Debug)]
pub(crate) struct Check {
    pub rule: Rule,
    pub condition: Expr,
    /// NOT VALID: stored rows may violate it.
    pub is_unvalidated: bool,
}

impl Check {
    /// Whether it is NOT VALID, belongs to the domain of a column, and `is_old` says that the column keeps its stored values.
    /// PostgreSQL checks a domain only where a value is converted to it, so such values pass.
    pub fn spares(&self, is_old: impl Fn(usize) -> bool) -> bool {
        let mut spares = self.is_unvalidated && matches!(self.rule, Rule::DomainCheck { .. });
        self.condition.for_each_column(&mut |column| spares = spares && is_old(column));
        spares
    }

    /// Whether it is a constraint of the domain of a column that `is_chosen` names. A constraint without VALUE
    /// does not tell its column, so it counts for all.
    pub fn is_of_domain_of(&self, is_chosen: impl Fn(usize) -> bool) -> bool {
        let mut reads_chosen = true;
        self.condition.for_each_column(&mut |column| reads_chosen = reads_chosen && is_chosen(column));
        reads_chosen && matches!(self.rule, Rule::DomainCheck { .. } | Rule::DomainNotNull { .. })
    }
}
