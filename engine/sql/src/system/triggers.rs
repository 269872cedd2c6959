//! Triggers, and their definitions in SQL. Foreign keys have none, unlike in PostgreSQL.

use super::relations::{column_names, number};
use super::{Item, Known, Listing, Reader, Result, TRIGGERS, oid, vector, with_commas};
use crate::names::quote;
use crate::schema::{Event, Table, Trigger};
use crate::syntax::edition::unmarked;
use crate::types::Value;

/// The triggers of a table, with their OIDs.
pub(super) fn of(table: &Table) -> impl Iterator<Item = (i64, &Trigger)> {
    (oid(table.id) + TRIGGERS..).zip(&table.extras.triggers)
}

/// `None` for a built-in function.
pub(super) fn function<'l>(listing: &'l Listing, trigger: &Trigger) -> Option<&'l Item> {
    let has_no_arguments = |item: &&Item| item.routine().is_some_and(|routine| routine.signature().next().is_none());
    listing.all_named(&trigger.function_name()).iter().find(has_no_arguments)
}

/// When it fires, for what, and what it does, in SQL.
pub(super) fn words(listing: &Listing, trigger: &Trigger) -> (&'static str, &'static str, String) {
    let arguments = with_commas(trigger.arguments.iter().map(|argument| quote::text(argument)));
    (
        if trigger.is_before { "BEFORE" } else { "AFTER" },
        if trigger.is_for_each_row { "ROW" } else { "STATEMENT" },
        format!("EXECUTE FUNCTION {}({arguments})", listing.shown(&trigger.function_name())),
    )
}

/// `pg_get_triggerdef`.
pub(crate) fn definition(reader: Reader<'_>, oid: i64, is_pretty: bool) -> Result<Option<String>> {
    let Some(table) = reader.around(oid).and_then(Item::table) else { return Ok(None) };
    let Some((_, trigger)) = of(table).find(|(own, _)| *own == oid) else { return Ok(None) };
    let events = Event::ALL.into_iter().filter(|event| trigger.events.contains(event)).map(|event| match event {
        Event::Update if !trigger.columns.is_empty() => format!("UPDATE OF {}", column_names(table, &trigger.columns)),
        event => event.word().into(),
    });
    let ((timing, level, action), events) = (words(&reader, trigger), events.collect::<Vec<_>>().join(" OR "));
    let on = if is_pretty { reader.shown(&table.qualified_name()) } else { table.qualified_name().to_sql() };
    let mut clauses = vec![format!("CREATE TRIGGER {} {timing} {events} ON {on}", quote::name(&trigger.name))];
    clauses.extend(trigger.transition_tables.iter().any(Option::is_some).then(|| "REFERENCING".into()));
    for (age, name) in ["OLD", "NEW"].into_iter().zip(&trigger.transition_tables) {
        clauses.extend(name.as_ref().map(|name| format!("{age} TABLE AS {}", quote::name(name))));
    }
    clauses.push(format!("FOR EACH {level}"));
    if let Some(condition) = &trigger.condition {
        clauses.push(format!("WHEN ({})", reader.expression(Some(table), condition, is_pretty)?));
    }
    clauses.push(action);
    Ok(Some(clauses.join(" ")))
}

/// `pg_trigger`.
pub(super) fn rows(listing: &Listing) -> Vec<Known> {
    let row = |table: &Table, (own, trigger): (i64, &Trigger)| {
        let bits = i64::from(trigger.is_for_each_row) | i64::from(trigger.is_before) << 1;
        let arguments = trigger.arguments.iter().flat_map(|argument| argument.bytes().chain([0]));
        let [old, new] = trigger.transition_tables.clone();
        row! {
            oid: own, tgrelid: oid(table.id), tgname: &*trigger.name,
            tgfoid: function(listing, trigger).map_or(0, |item| item.oid),
            tgtype: trigger.events.iter().fold(bits, |bits, event| bits | 4 << *event as u8),
            tgenabled: if trigger.is_disabled { "D" } else { "O" }, tgnargs: trigger.arguments.len() as i64,
            tgattr: vector(trigger.columns.iter().map(|&at| number(table, at))),
            tgargs: Value::Bytes(arguments.collect()), tgqual: trigger.condition.as_deref().map(unmarked), tgoldtable: old,
            tgnewtable: new,
        }
    };
    listing.tables().flat_map(|table| of(table).map(move |trigger| row(table, trigger))).collect()
}
