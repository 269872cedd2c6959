//! Enums and sequences.

use super::super::super::sequence::Sequence;
use super::tables::Known;
use super::{DATABASE, Listing, SCHEMA, USER, oid, types};

/// `pg_enum`.
pub fn labels(listing: &Listing) -> Vec<Known> {
    let labels = listing.definitions.enums.iter().flat_map(|of| of.labels.iter().zip(2..));
    labels
        .map(|(label, number)| {
            vec![
                ("oid", (oid(label.of) + number).into()),
                ("enumtypid", oid(label.of).into()),
                ("enumsortorder", label.order.into()),
                ("enumlabel", label.name.as_str().into()),
            ]
        })
        .collect()
}

/// `pg_sequence`.
pub fn sequences(listing: &Listing) -> Vec<Known> {
    let row = |of: &Sequence| {
        vec![
            ("seqrelid", oid(of.id).into()),
            ("seqtypid", types::built_in(of.datatype).oid.into()),
            ("seqstart", of.start.into()),
            ("seqincrement", of.steps.increment.into()),
            ("seqmax", of.steps.max.into()),
            ("seqmin", of.steps.min.into()),
            ("seqcache", of.cache.into()),
            ("seqcycle", of.steps.cycles.into()),
        ]
    };
    listing.definitions.sequences.iter().map(row).collect()
}

/// `pg_sequences`.
pub fn named_sequences(listing: &Listing) -> Vec<Known> {
    let row = |of: &Sequence| {
        vec![
            ("schemaname", SCHEMA.into()),
            ("sequencename", of.name.as_str().into()),
            ("sequenceowner", USER.into()),
            ("data_type", types::built_in(of.datatype).sql.as_str().into()),
            ("start_value", of.start.into()),
            ("min_value", of.steps.min.into()),
            ("max_value", of.steps.max.into()),
            ("increment_by", of.steps.increment.into()),
            ("cycle", of.steps.cycles.into()),
            ("cache_size", of.cache.into()),
        ]
    };
    listing.definitions.sequences.iter().map(row).collect()
}

/// `information_schema.sequences`.
pub fn standard_sequences(listing: &Listing) -> Vec<Known> {
    let row = |of: &Sequence| {
        vec![
            ("sequence_catalog", DATABASE.into()),
            ("sequence_schema", SCHEMA.into()),
            ("sequence_name", of.name.as_str().into()),
            ("data_type", types::built_in(of.datatype).sql.as_str().into()),
            ("start_value", of.start.to_string().into()),
            ("minimum_value", of.steps.min.to_string().into()),
            ("maximum_value", of.steps.max.to_string().into()),
            ("increment", of.steps.increment.to_string().into()),
            ("cycle_option", if of.steps.cycles { "YES" } else { "NO" }.into()),
        ]
    };
    let is_identity = |(id, column): (u32, usize)| {
        listing.tables().any(|table| table.id == id && table.columns[column].details.identity.is_some())
    };
    listing.definitions.sequences.iter().filter(|of| !of.owner.is_some_and(is_identity)).map(row).collect()
}
