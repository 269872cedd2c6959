//! Comments, collected from the properties of objects and from the parts of tables.

use std::collections::BTreeMap;

use super::relations::number;
use super::{Class, Known, Listing, PUBLIC, constraints, keys, policies, triggers};

/// By the OID of the object, and the number of its column or 0.
pub(crate) type Comments = BTreeMap<(i64, i64), (Class, String)>;

/// The comment on an object or on one of its columns.
pub(crate) fn find(listing: &Listing, oid: i64, column: i64) -> Option<&(Class, String)> {
    // A listing that lacks the object notes that.
    listing.around(oid);
    all(listing).get(&(oid, column))
}

fn all(listing: &Listing) -> &Comments {
    listing.comments.get_or_init(|| {
        let mut all = Comments::new();
        // Without it, `pg_dump` removes the comment from the target.
        all.extend(listing.is_postgres.then(|| ((PUBLIC, 0), (Class::Schema, "standard public schema".into()))));
        let mut add = |class, oid, column, text: Option<&String>| {
            all.extend(text.map(|text| ((oid, column), (class, text.clone()))));
        };
        for item in &listing.loaded {
            for (position, text) in &item.properties.comments {
                let column = match (*position, item.table()) {
                    (Some(at), Some(table)) if table.columns.get(at).is_none_or(|column| column.dropped) => continue,
                    (Some(at), Some(table)) => number(table, at),
                    (at, _) => at.map_or(0, |at| at as i64 + 1),
                };
                add(item.class(), item.oid, column, Some(text));
            }
            let Some(table) = item.table() else { continue };
            for key in keys::keys(table).iter().filter(|key| !key.is_constraint) {
                add(Class::Relation, key.oid, 0, table.options(&key.name).comment.as_ref());
            }
            for constraint in constraints::of(item) {
                add(Class::Constraint, constraint.oid, 0, constraint.options().comment.as_ref());
            }
            for (oid, policy) in policies::of(table) {
                add(Class::Policy, oid, 0, policy.comment.as_ref());
            }
            for (oid, trigger) in triggers::of(table) {
                add(Class::Trigger, oid, 0, trigger.comment.as_ref());
            }
        }
        all
    })
}

/// `pg_description`.
pub(super) fn rows(listing: &Listing) -> Vec<Known> {
    listing.need_subjects();
    let rows = all(listing).iter().map(|(&(oid, column), (class, text))| {
        row! { objoid: oid, classoid: *class as i64, objsubid: column, description: text.as_str() }
    });
    rows.collect()
}
