//! What each database has: schemas, collations, settings and the like.

use super::{DATABASE, Known, Listing, OWNER, PG_CATALOG, Reader, Result, access};
use crate::locking;
use crate::settings::{ServerSetting, Shown};

/// The encoding UTF-8, as PostgreSQL numbers it.
const UTF8: i64 = 6;
/// The OID of the tablespace of all data.
const SPACE: i64 = 1_663;

/// The rows of a table of `pg_catalog` that no other module fills. Most are of features that Orrery lacks.
pub(super) fn rows(listing: &Listing, table: &str) -> Vec<Known> {
    match table {
        "pg_collation" => [(100, "default"), (950, "C"), (951, "POSIX")].map(collation).into(),
        "pg_database" => vec![row! {
            oid: 1, datname: DATABASE, datdba: OWNER, encoding: UTF8, datlocprovider: "c", datallowconn: true,
            datconnlimit: -1, dattablespace: SPACE, datcollate: "C", datctype: "C",
        }],
        "pg_namespace" => listing.schemas.iter().map(|(name, oid)| schema(listing, name, *oid)).collect(),
        "pg_settings" => {
            listing.settings.iter().map(setting).chain(listing.server_settings.iter().map(server_setting)).collect()
        }
        "pg_tablespace" => vec![row! { oid: SPACE, spcname: "pg_default", spcowner: OWNER }],
        _ => Vec::new(),
    }
}

/// `pg_stat_activity` without a server, where the engine knows only the session that asks.
pub(super) fn activity(Reader { caller, .. }: Reader<'_>) -> Result<Option<Known>> {
    let Ok(catalog) = caller.catalog() else { return Ok(None) };
    let user = catalog.session_user()?;
    let pid = locking::claims(catalog.txn()).ok().map(|claims| claims.attempt.known.session as i64);
    Ok(Some(row! {
        datid: 1, datname: DATABASE, pid: pid, usesysid: access::role_oid(user.id),
        usename: user.name, application_name: caller.setting("application_name"), state: "active",
        backend_type: "client backend",
    }))
}

/// All order texts by code point.
fn collation((oid, name): (i64, &str)) -> Known {
    let locale = (name != "default").then_some(name);
    row! {
        oid: oid, collname: name, collnamespace: PG_CATALOG, collowner: OWNER, collprovider: locale.map_or("d", |_| "c"),
        collisdeterministic: true, collencoding: -1, collcollate: locale, collctype: locale,
    }
}

fn schema(listing: &Listing, name: &str, oid: i64) -> Known {
    let item = listing.item(oid);
    row! {
        oid: oid, nspname: name, nspowner: item.map_or(OWNER, |item| listing.owner(item)),
        nspacl: item.and_then(|item| listing.acl(item)),
    }
}

fn setting(setting: &Shown) -> Known {
    row! {
        name: setting.name, setting: &*setting.value, short_desc: setting.about,
        context: if setting.can_change { "user" } else { "internal" }, vartype: setting.datatype,
        source: setting.source,
        boot_val: &*setting.built_in, reset_val: &*setting.initial, pending_restart: false,
    }
}

fn server_setting(setting: &ServerSetting) -> Known {
    row! {
        name: setting.name, setting: &*setting.value, short_desc: setting.about, vartype: "string",
        context: if setting.is_reloadable { "sighup" } else { "postmaster" }, source: setting.source,
        boot_val: &*setting.default, reset_val: &*setting.value, pending_restart: setting.awaits_restart,
    }
}
