//! Enums and sequences.

use super::{Item, Kind, Known, Listing, Reader, Result, oid, types};
use crate::schema::sequence::Sequence;
use crate::schema::{Privilege, Table};

/// `pg_enum`.
pub(super) fn labels(listing: &Listing) -> Vec<Known> {
    let mut rows = Vec::new();
    for item in listing.items() {
        let Kind::Enum(of) = &item.kind else { continue };
        rows.extend(of.labels.iter().zip(item.oid + 2..).map(|(label, oid)| {
            row! { oid: oid, enumtypid: item.oid, enumsortorder: label.order, enumlabel: &*label.name }
        }));
    }
    rows
}

pub(super) fn all_sequences(listing: &Listing) -> impl Iterator<Item = (&Item, &Sequence)> {
    listing.items().filter_map(|item| if let Kind::Sequence(of) = &item.kind { Some((item, of)) } else { None })
}

/// The table and the position of the column that own a sequence, and whether that is an identity column.
pub(super) fn column_of<'l>(listing: &'l Listing, sequence: &Sequence) -> Option<(&'l Table, usize, bool)> {
    let (id, position) = sequence.owner?;
    let table = listing.item(oid(id))?.table()?;
    Some((table, position, table.columns.get(position)?.details.identity.is_some()))
}

/// `pg_sequence`.
pub(super) fn sequences(listing: &Listing) -> Vec<Known> {
    let row = |(item, of): (&Item, &Sequence)| {
        row! {
            seqrelid: item.oid, seqtypid: types::built_in(of.datatype).oid, seqstart: of.start,
            seqincrement: of.steps.increment, seqmax: of.steps.max, seqmin: of.steps.min, seqcache: of.cache,
            seqcycle: of.steps.cycles,
        }
    };
    all_sequences(listing).map(row).collect()
}

/// `None` if the sequence is unused, or if the user may not read it.
pub(crate) fn last_value(reader: Reader<'_>, of: &Sequence) -> Result<Option<i64>> {
    let catalog = reader.caller.catalog()?;
    let (Ok(inputs), true) = (reader.caller.inputs(), catalog.permits(&catalog.user()?, Privilege::Select, of.id)?)
    else {
        return Ok(None);
    };
    let position = inputs.position(of, catalog.txn())?;
    Ok(position.is_used.then_some(position.last))
}

/// `pg_sequences`.
pub(super) fn named_sequences(reader: Reader<'_>) -> Result<Vec<Known>> {
    let row = |(item, of): (&Item, &Sequence)| {
        Ok(row! {
            schemaname: item.schema(), sequencename: item.bare(), sequenceowner: reader.owner_name(item),
            data_type: &*types::built_in(of.datatype).sql, start_value: of.start, min_value: of.steps.min,
            max_value: of.steps.max, increment_by: of.steps.increment, cycle: of.steps.cycles, cache_size: of.cache,
            last_value: last_value(reader, of)?,
        })
    };
    all_sequences(&reader).map(row).collect()
}
