//! Extensions. Their functions and types are built in, but a dump must name them with the schema of their extension.

use super::{Item, Kind, Known, Listing, OWNER, PG_CATALOG};
use crate::names::QualifiedName;

/// The name, the version in PostgreSQL 15, and the types, functions and operator classes.
const ALL: [(&str, &str, &str); 12] = [
    ("btree_gin", "1.3", ""),
    ("btree_gist", "1.7", ""),
    ("citext", "1.6", "citext citext_ops citext_pattern_ops"),
    ("fuzzystrmatch", "1.1", "difference levenshtein soundex"),
    ("ltree", "1.2", "gist_ltree_ops index lca lquery ltree ltree2text ltree_ops nlevel subltree subpath text2ltree"),
    ("pg_stat_statements", "1.10", ""),
    ("pg_trgm", "1.6", "gin_trgm_ops gist_trgm_ops show_trgm similarity word_similarity"),
    ("pgcrypto", "1.3", "digest gen_random_bytes hmac"),
    ("plpgsql", "1.0", ""),
    ("tablefunc", "1.0", ""),
    ("unaccent", "1.1", "unaccent"),
    (
        "uuid-ossp",
        "1.1",
        "uuid_generate_v1 uuid_generate_v1mc uuid_generate_v3 uuid_generate_v4 uuid_generate_v5 uuid_nil uuid_ns_dns \
         uuid_ns_oid uuid_ns_url uuid_ns_x500",
    ),
];

/// The OID of `plpgsql`, which is always there.
const PLPGSQL: i64 = 13_560;

fn created<'l>(listing: &'l Listing, name: &str) -> Option<(&'l Item, &'l str)> {
    let item = listing.named(&QualifiedName::of_extension(name))?;
    if let Kind::Extension(schema) = &item.kind { Some((item, schema)) } else { None }
}

/// Whether a dump writes a built-in function with the schema of an extension.
pub(crate) fn is_of_extension(function: &str) -> bool {
    // `pgcrypto` repeats the first one of PostgreSQL.
    matches!(function, "gen_random_uuid" | "pg_stat_statements_reset")
        || ALL.iter().any(|(.., members)| members.split_ascii_whitespace().any(|own| own == function))
}

/// The extension that has a member, if it is created, and its schema.
pub(super) fn of<'l>(listing: &'l Listing, member: &str) -> Option<(&'l Item, &'l str)> {
    let (name, ..) = ALL.iter().find(|(.., members)| members.split_ascii_whitespace().any(|own| own == member))?;
    created(listing, name)
}

/// The name of a member, with its schema if the session needs that.
pub(super) fn shown(listing: &Listing, member: &str) -> Option<String> {
    let (_, schema) = of(listing, member)?;
    Some(if listing.is_in_path(schema) { member.into() } else { QualifiedName::new(schema, member).to_sql() })
}

/// `pg_extension`.
pub(super) fn installed(listing: &Listing) -> Vec<Known> {
    let row = |(name, version, _)| {
        let (oid, owner, schema) = match created(listing, name) {
            _ if name == "plpgsql" => listing.is_postgres.then_some((PLPGSQL, OWNER, PG_CATALOG))?,
            Some((item, schema)) => (item.oid, listing.owner(item), listing.namespace(schema)),
            None => return None,
        };
        Some(row! {
            oid: oid, extname: name, extowner: owner, extnamespace: schema, extrelocatable: oid != PLPGSQL,
            extversion: version,
        })
    };
    ALL.into_iter().filter_map(row).collect()
}

/// `pg_available_extensions`.
pub(super) fn available(listing: &Listing) -> Vec<Known> {
    let row = |(name, version, _)| {
        let is_installed = created(listing, name).is_some() || name == "plpgsql";
        row! { name: name, default_version: version, installed_version: is_installed.then_some(version) }
    };
    ALL.map(row).into()
}
