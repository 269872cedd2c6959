//! The policies of row-level security.

use super::access::role_oid;
use super::{Known, Listing, POLICIES, Reader, Result, array, oid};
use crate::schema::{Policy, PolicyCommand, Table};
use crate::syntax::edition::unmarked;

/// The policies of a table, with their OIDs.
pub(super) fn of(table: &Table) -> impl Iterator<Item = (i64, &Policy)> {
    (oid(table.id) + POLICIES..).zip(table.policies())
}

/// PUBLIC has 0.
fn role_oids(policy: &Policy) -> Vec<i64> {
    policy.roles.as_ref().map_or_else(|| vec![0], |roles| roles.iter().copied().map(role_oid).collect())
}

/// `pg_policy`.
pub(super) fn rows(listing: &Listing) -> Vec<Known> {
    let row = |table: &Table, (own, policy): (i64, &Policy)| {
        row! {
            oid: own, polname: &*policy.name, polrelid: oid(table.id),
            polcmd: policy.command.map_or("*", |command| ["r", "a", "w", "d"][command as usize]),
            polpermissive: policy.is_permissive, polroles: array(role_oids(policy)),
            polqual: policy.using.as_deref().map(unmarked), polwithcheck: policy.check.as_deref().map(unmarked),
        }
    };
    listing.tables().flat_map(|table| of(table).map(move |policy| row(table, policy))).collect()
}

/// `pg_policies`.
pub(super) fn definitions(reader: Reader<'_>) -> Result<Vec<Known>> {
    let mut rows = Vec::new();
    for table in reader.tables() {
        let shown = |text: Option<&String>| text.map(|text| reader.expression(Some(table), text, false)).transpose();
        for policy in table.policies() {
            let name = |oid| reader.role_name(oid).unwrap_or("public");
            let mut roles: Vec<&str> = role_oids(policy).into_iter().map(name).collect();
            roles.sort_unstable();
            rows.push(row! {
                schemaname: table.schema_name(), tablename: table.bare_name(), policyname: &*policy.name,
                permissive: if policy.is_permissive { "PERMISSIVE" } else { "RESTRICTIVE" }, roles: array(roles),
                cmd: policy.command.map_or("ALL", PolicyCommand::word), qual: shown(policy.using.as_ref())?,
                with_check: shown(policy.check.as_ref())?,
            });
        }
    }
    Ok(rows)
}
