//! `pg_relation_size` and its relatives. [`crate::system::sizes`] measures.

use super::{Argument, Scalar};
use crate::catalog::Caller;
use crate::error::{Error, Failure, SqlState};
use crate::system::references::Reference;
use crate::system::sizes::{self, Footprint, Scope};
use crate::system::{Listing, Reader};
use crate::types::DataType::Integer;
use crate::types::Value;

type Result<T> = std::result::Result<T, Failure>;

const NAME_OR_OID: &[Argument] = &[Argument::Any];

pub(super) static FUNCTIONS: &[Scalar] = &[
    // As at a login, every name means the only database. All of it is in one tablespace.
    Scalar::of_catalog("pg_database_size", NAME_OR_OID, Integer, |_, caller, _| Ok(sizes::of_database(caller)?.into())),
    Scalar::of_catalog("pg_tablespace_size", NAME_OR_OID, Integer, |_, caller, _| {
        Ok(sizes::of_database(caller)?.into())
    }),
    Scalar::of_catalog("pg_relation_size", NAME_OR_OID, Integer, relation_size),
    Scalar::of_catalog("pg_relation_size", &[Argument::Any, Argument::TEXT], Integer, fork_size),
    Scalar::of_catalog("pg_table_size", NAME_OR_OID, Integer, relation_size),
    Scalar::of_catalog("pg_indexes_size", NAME_OR_OID, Integer, |listing, caller, args| {
        size(Reader { listing, caller }, args[0], Scope::Indexes)
    }),
    Scalar::of_catalog("pg_total_relation_size", NAME_OR_OID, Integer, |listing, caller, args| {
        size(Reader { listing, caller }, args[0], Scope::Total)
    }),
];

/// The columns of `pg_stat_user_tables` that have to read their table, as functions of its OID. The optimizer removes the
/// calls that a query does not need.
pub(crate) static MEASURED_COLUMNS: &[Scalar] = &[
    Scalar::of_catalog("n_live_tup", NAME_OR_OID, Integer, |listing, caller, args| {
        Ok(rows(Reader { listing, caller }, args[0])?.map(|found| found.live_rows).into())
    })
    .total(),
    Scalar::of_catalog("n_dead_tup", NAME_OR_OID, Integer, |listing, caller, args| {
        Ok(rows(Reader { listing, caller }, args[0])?.map(|found| found.dead_rows).into())
    })
    .total(),
];

fn oid(listing: &Listing, relation: &Value) -> Result<i64> {
    Reference::Relation.must_find(listing, &relation.to_string())
}

fn size(reader: Reader<'_>, relation: &Value, scope: Scope) -> Result<Value> {
    Ok(sizes::of_relation(reader, oid(&reader, relation)?, scope)?.into())
}

fn rows(reader: Reader<'_>, table: &Value) -> Result<Option<Footprint>> {
    sizes::of_rows(reader, oid(&reader, table)?)
}

fn relation_size(listing: &Listing, caller: Caller<'_>, args: &[&Value]) -> Result<Value> {
    size(Reader { listing, caller }, args[0], Scope::Relation)
}

/// PostgreSQL keeps a relation in several files, its *forks*. Orrery has only what the main one holds.
fn fork_size(listing: &Listing, caller: Caller<'_>, args: &[&Value]) -> Result<Value> {
    match args[1].to_string().as_str() {
        "main" => relation_size(listing, caller, args),
        "fsm" | "vm" | "init" => Ok(Reference::Relation.name(listing, oid(listing, args[0])?).map(|_| 0_i64).into()),
        fork => {
            let error = Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("a relation has no fork {fork:?}"));
            Err(error.with_hint("use main, fsm, vm or init").into())
        }
    }
}
