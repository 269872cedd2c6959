//! The session defaults of roles and of the database.

use super::access::role_oid;
use super::{Known, Listing, array};
use crate::catalog::EVERYBODY;
use crate::types::Value;

/// `pg_db_role_setting`.
pub(super) fn rows(listing: &Listing) -> Vec<Known> {
    let mut rows = Vec::new();
    for role in listing.roles.iter().map(|role| role.id).chain([EVERYBODY]) {
        let Some(defaults) = listing.session_defaults.get(&role) else { continue };
        for (database, list) in [(0_i64, &defaults.anywhere), (1, &defaults.in_database)] {
            rows.extend(
                config(list).map(|config| row! { setdatabase: database, setrole: role_oid(role), setconfig: config }),
            );
        }
    }
    rows
}

/// `rolconfig` and `useconfig`.
pub(super) fn of_role(listing: &Listing, oid: i64) -> Option<Value> {
    let (_, defaults) = listing.session_defaults.iter().find(|(role, _)| role_oid(**role) == oid)?;
    config(&defaults.anywhere)
}

fn config(list: &[(String, String)]) -> Option<Value> {
    (!list.is_empty()).then(|| array(list.iter().map(|(name, value)| format!("{name}={value}"))))
}
