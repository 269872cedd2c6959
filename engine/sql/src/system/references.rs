//! Converts between the names of objects and their OIDs, for casts to types such as `regclass`.

use super::routines::{Native, type_oid};
use super::tables::TABLES;
use super::{Class, Item, Listing, Result, keys, system_table, types};
use crate::error::{Error, SqlState};
use crate::names::{QualifiedName, name_parts, quote};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reference {
    Relation,
    Type,
    Schema,
    Role,
    Routine,
    /// A routine with the types of its arguments.
    Signature,
}

impl Reference {
    /// As in PostgreSQL, the name may also be an OID.
    pub fn find(self, listing: &Listing, text: &str) -> Option<i64> {
        text.trim().parse().ok().or_else(|| match self {
            Self::Relation => relation(listing, text),
            Self::Type => types::of_sql(listing, text),
            Self::Schema => listing.schemas.get(&name_parts(text).1).copied(),
            Self::Role => listing.role_named(&name_parts(text).1),
            Self::Routine | Self::Signature => routine(listing, text),
        })
    }

    pub fn must_find(self, listing: &Listing, text: &str) -> Result<i64> {
        let (state, kind) = match self {
            Self::Relation => (SqlState::UNDEFINED_TABLE, "table, view or index"),
            Self::Type => (SqlState::UNDEFINED_OBJECT, "type"),
            Self::Schema => (SqlState::INVALID_SCHEMA_NAME, "schema"),
            Self::Role => (SqlState::UNDEFINED_OBJECT, "role"),
            Self::Routine | Self::Signature => (SqlState::UNDEFINED_FUNCTION, "single function"),
        };
        Ok(self.find(listing, text).ok_or_else(|| Error::new(state, format!("there is no {kind} {text:?}")))?)
    }

    /// The name as SQL, with its schema if the session needs that.
    pub fn name(self, listing: &Listing, oid: i64) -> Option<String> {
        Some(match self {
            Self::Relation => listing.shown(&relation_name(listing, oid)?),
            Self::Type => types::format(listing, types::find(listing, oid)?.oid, None),
            Self::Schema => quote::name(listing.schemas.iter().find(|(_, own)| **own == oid)?.0),
            Self::Role => quote::name(listing.role_name(oid)?),
            Self::Routine => signature(listing, oid)?.0,
            Self::Signature => {
                let (name, arguments) = signature(listing, oid)?;
                let arguments: Vec<_> = arguments.into_iter().map(|oid| types::format(listing, oid, None)).collect();
                format!("{name}({})", arguments.join(","))
            }
        })
    }
}

fn is_relation(item: &Item) -> bool {
    matches!(item.class(), Class::Relation)
}

fn relation(listing: &Listing, text: &str) -> Option<i64> {
    let (schema, name) = name_parts(text);
    if let Some(table) = system_table(schema.as_deref(), &name) {
        return Some(table.oid);
    }
    let full = listing.resolve(schema.as_deref(), &name, QualifiedName::new)?;
    listing.named(&full).filter(|item| is_relation(item)).map(|item| item.oid).or_else(|| listing.index(&full))
}

/// The full name of a table, a view, a sequence or an index.
pub(crate) fn relation_name(listing: &Listing, oid: i64) -> Option<QualifiedName> {
    let system =
        || TABLES.iter().find(|table| table.oid == oid).map(|table| QualifiedName::new(table.schema, table.name));
    match listing.item(oid) {
        Some(item) => is_relation(item).then(|| item.name.clone()),
        None => keys::find(listing, oid).map(|key| key.full_name()).or_else(system),
    }
}

/// The name of a routine, and the types of its arguments.
fn signature(listing: &Listing, oid: i64) -> Option<(String, Vec<i64>)> {
    let Some(item) = listing.item(oid) else {
        return Native::find(listing, oid).map(|native| (native.name.into(), native.arguments));
    };
    Some((listing.shown(&item.name), item.routine()?.signature().map(|of| type_oid(listing, of)).collect()))
}

/// The only routine with a name, and with the types that may follow it.
fn routine(listing: &Listing, text: &str) -> Option<i64> {
    let (name, wanted) = match text.trim().strip_suffix(')').and_then(|text| text.split_once('(')) {
        Some((name, list)) => {
            let types = list.trim().split_terminator(',').map(|name| types::of_sql(listing, name));
            (name, Some(types.collect::<Option<Vec<_>>>()?))
        }
        None => (text, None),
    };
    let (schema, name) = name_parts(name);
    let mut all: Vec<i64> = match listing.resolve(schema.as_deref(), &name, QualifiedName::of_routine) {
        Some(full) => listing.all_named(&full).iter().map(|item| item.oid).collect(),
        None => Native::all(listing).filter(|native| native.name == name).map(|native| native.oid).collect(),
    };
    all.retain(|oid| wanted.is_none() || signature(listing, *oid).map(|(_, types)| types) == wanted);
    all.pop().filter(|_| all.is_empty())
}
