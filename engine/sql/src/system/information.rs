//! `information_schema`: what standard SQL says about objects.
//!
//! It lists user objects only, and of these what the user [may see](super::sight). As in PostgreSQL, it leaves out
//! materialized views, and the temporary tables of other sessions.

use std::collections::{BTreeMap, BTreeSet};

use super::constraints::{self, Constraint, What};
use super::relations::{self, numbered};
use super::sight::Sight;
use super::types::{self, Type};
use super::{DATABASE, Item, Kind, Known, Listing, Reader, Result, access, definitions, routines, triggers};
use crate::catalog::{EVERYBODY, View, WITHHELD};
use crate::names::{PUBLIC, QualifiedName, SUPERUSER, TEMPORARY};
use crate::schema::sequence::Sequence;
use crate::schema::{Column, Deferral, Event, ForeignKey, Identity, Parameter, Privilege, Routine, Table};
use crate::syntax::edition::unmarked;
use crate::types::{DataType, Value, Volatility};

/// The three columns that name an object, from their prefix and its name.
macro_rules! named {
    ($prefix:literal, $full:expr) => {
        name([concat!($prefix, "_catalog"), concat!($prefix, "_schema"), concat!($prefix, "_name")], &$full)
    };
}

fn name(columns: [&'static str; 3], full: &QualifiedName) -> Known {
    columns.into_iter().zip([DATABASE, &full.schema, &full.name].map(Value::from)).collect()
}

fn yes(truth: bool) -> &'static str {
    if truth { "YES" } else { "NO" }
}

pub(super) fn rows(reader: Reader<'_>, name: &str) -> Result<Vec<Known>> {
    let sight = &Sight::of(reader)?;
    if name == "schemata" {
        return Ok(schemas(&reader, sight));
    }
    let (mut rows, identities) = (Vec::new(), identities(&reader));
    for item in reader.items().filter(|item| !reader.is_of_others(item.schema()) && sight.lists(name, item)) {
        let shows_code = sight.owns(item);
        match (name, &item.kind, &item.view) {
            (_, Kind::Table(_), Some(_)) => {}
            ("tables", Kind::Table(_) | Kind::View, _) => rows.push(table(item)),
            ("columns", Kind::Table(table), _) => rows.extend(columns(reader, table, &identities)?),
            ("columns", _, Some(view)) => {
                let columns = reader.view_columns(view)?;
                rows.extend(columns.iter().zip(1..).map(|(own, at)| column(&reader, &view.name, at, own)));
            }
            ("views", _, Some(own)) => rows.push(view(reader, own, shows_code)?),
            ("view_table_usage", _, Some(view)) => rows.extend(used_tables(reader, view, sight)?),
            ("sequences", Kind::Sequence(own), _) => rows.extend(sequence(&reader, own)),
            ("domains", Kind::Domain(Table { columns, .. }), _) => rows.push(row! {
                named!("domain", item.name), column_type(&reader, &columns[0]);
                domain_default: reader.default(&columns[0])?, dtd_identifier: "1",
            }),
            ("routines", Kind::Routine(own), _) => rows.push(routine(&reader, item, own, shows_code)),
            ("parameters", Kind::Routine(routine), _) => rows.extend(parameters(reader, item, routine, shows_code)?),
            ("triggers", Kind::Table(table), _) => rows.extend(triggers(reader, table, shows_code)?),
            ("table_privileges" | "role_table_grants", Kind::Table(_) | Kind::View, _) => {
                let is_shown = |role| sight.has_role(role) || role == EVERYBODY && name == "table_privileges";
                rows.extend(privileges(&reader, item, |grantee| shows_code || is_shown(grantee)));
            }
            _ => {
                for constraint in constraints::of(item) {
                    // These two views describe the table that a constraint uses, and are for the owner of that.
                    let used =
                        if let What::Foreign(key) = constraint.what { reader.named(&key.parent()) } else { Some(item) };
                    let is_usage = matches!(name, "constraint_column_usage" | "constraint_table_usage");
                    if !is_usage || used.is_some_and(|used| sight.owns(used)) {
                        rows.extend(of_constraint(reader, name, &constraint)?);
                    }
                }
            }
        }
    }
    Ok(rows)
}

fn schemas(listing: &Listing, sight: &Sight) -> Vec<Known> {
    let is_shown = |(name, oid): &(&String, &i64)| match listing.item(**oid) {
        Some(item) => sight.lists("schemata", item),
        None => !listing.is_of_others(name) || sight.has_role(0),
    };
    let rows = listing.schemas.iter().filter(is_shown).map(|(name, oid)| {
        let owner = listing.item(*oid).and_then(|item| listing.owner_name(item)).unwrap_or(SUPERUSER);
        row! { catalog_name: DATABASE, schema_name: name.as_str(), schema_owner: owner }
    });
    rows.collect()
}

fn table(item: &Item) -> Known {
    let kind = match item.kind {
        _ if item.schema().starts_with(TEMPORARY) => "LOCAL TEMPORARY",
        Kind::View => "VIEW",
        _ => "BASE TABLE",
    };
    row! { named!("table", item.name); table_type: kind, is_insertable_into: yes(item.view.is_none()), is_typed: "NO" }
}

/// The sequences of identity columns, by the numbers of their table and their column.
type Identities<'l> = BTreeMap<(u32, i64), &'l Sequence>;

fn identities(listing: &Listing) -> Identities<'_> {
    let all = definitions::all_sequences(listing).filter_map(|(_, sequence)| {
        let (table, position, is_identity) = definitions::column_of(listing, sequence)?;
        is_identity.then(|| ((table.id, relations::number(table, position)), sequence))
    });
    all.collect()
}

fn columns(reader: Reader<'_>, table: &Table, identities: &Identities<'_>) -> Result<Vec<Known>> {
    let mut rows = Vec::new();
    for ((number, own, generated), nth) in numbered(table).filter(|(_, column, _)| !column.dropped).zip(1..) {
        let mut row = column(&reader, &table.qualified_name(), if reader.is_postgres { number } else { nth }, own);
        row.extend(match (generated, identities.get(&(table.id, number))) {
            (Some(text), _) => {
                row! { is_generated: "ALWAYS", generation_expression: reader.expression(Some(table), text, false)? }
            }
            (_, Some(Sequence { start, steps, .. })) => row! {
                is_identity: "YES",
                identity_generation: if own.details.identity == Some(Identity::Always) { "ALWAYS" } else { "BY DEFAULT" },
                identity_start: *start, identity_increment: steps.increment, identity_maximum: steps.max,
                identity_minimum: steps.min, identity_cycle: yes(steps.cycles),
            },
            _ => row! { column_default: reader.default(own)? },
        });
        row.extend(row! { is_updatable: "YES" });
        rows.push(row);
    }
    Ok(rows)
}

fn column(listing: &Listing, table: &QualifiedName, position: i64, column: &Column) -> Known {
    let domain = column.details.domain_name().and_then(|name| listing.named(&name)?.table_or_domain());
    let is_nullable = column.nullable && domain.is_none_or(|domain| domain.columns[0].nullable);
    row! {
        named!("table", table),
        row! { column_name: &*column.name, ordinal_position: position, is_nullable: yes(is_nullable) },
        column_type(listing, column), domain.map_or_else(Vec::new, |domain| named!("domain", domain.qualified_name()));
        dtd_identifier: position, is_self_referencing: "NO", is_identity: "NO", identity_cycle: "NO",
        is_generated: "NEVER", is_updatable: "NO",
    }
}

/// The column `data_type`, and the name of the type.
fn type_names<'t>(listing: &Listing, of: &'t Type) -> (&'t str, QualifiedName) {
    let schema = of.schema(listing);
    let kind = match schema {
        _ if of.element != 0 => "ARRAY",
        "pg_catalog" => &of.sql,
        _ => "USER-DEFINED",
    };
    (kind, QualifiedName::new(schema, &of.name))
}

fn column_type(listing: &Listing, column: &Column) -> Known {
    let of = types::base(listing, column);
    let (precision, scale) = column.details.digits.map(|(all, scale)| (i64::from(all), i64::from(scale))).unzip();
    let length = column.max_length.and_then(|length| i32::try_from(length).ok()).map(i64::from);
    let figures = match column.datatype {
        DataType::Text | DataType::Char(_) | DataType::Padded => row! {
            character_maximum_length: length, character_octet_length: length.map_or(1 << 30, |n| (4 * n).min(1 << 30)),
        },
        DataType::Int2 | DataType::Int4 | DataType::Integer => {
            row! { numeric_precision: 8 * of.length, numeric_precision_radix: 2, numeric_scale: 0 }
        }
        DataType::Real => row! { numeric_precision: 24, numeric_precision_radix: 2 },
        DataType::Float => row! { numeric_precision: 53, numeric_precision_radix: 2 },
        DataType::Numeric => row! { numeric_precision: precision, numeric_precision_radix: 10, numeric_scale: scale },
        DataType::Date => row! { datetime_precision: 0 },
        DataType::Time | DataType::TimeTz | DataType::Timestamp | DataType::TimestampTz | DataType::Interval => {
            row! { datetime_precision: precision.unwrap_or(6) }
        }
        _ => Vec::new(),
    };
    let (kind, full) = type_names(listing, of);
    row! { row! { data_type: kind }, figures, named!("udt", full); }
}

fn view(reader: Reader<'_>, view: &View, shows_code: bool) -> Result<Known> {
    Ok(row! {
        named!("table", view.name);
        view_definition: shows_code.then(|| relations::definition(reader, view)).transpose()?,
        check_option: "NONE", is_updatable: "NO",
        is_insertable_into: "NO", is_trigger_updatable: "NO", is_trigger_deletable: "NO",
        is_trigger_insertable_into: "NO",
    })
}

fn used_tables(reader: Reader<'_>, view: &View, sight: &Sight) -> Result<Vec<Known>> {
    let mentions = reader.describe_view(view)?.mentions;
    let used = view.shapes.iter().filter(|(table, _)| mentions.iter().any(|mention| mention.name == *table));
    let used = used.filter(|(table, _)| reader.named(table).is_some_and(|table| sight.owns(table)));
    Ok(used.map(|(table, _)| row! { named!("view", view.name), named!("table", table); }).collect())
}

fn sequence(listing: &Listing, of: &Sequence) -> Option<Known> {
    let datatype = types::built_in(of.datatype);
    definitions::column_of(listing, of).is_none_or(|(.., is_identity)| !is_identity).then(|| {
        row! {
            named!("sequence", of.name);
            data_type: &*datatype.sql, numeric_precision: 8 * datatype.length, numeric_precision_radix: 2,
            numeric_scale: 0, start_value: of.start, minimum_value: of.steps.min, maximum_value: of.steps.max,
            increment: of.steps.increment, cycle_option: yes(of.steps.cycles),
        }
    })
}

/// The name that tells a routine from its overloads.
fn specific(item: &Item) -> Known {
    named!("specific", item.name.beside(&format!("{}_{}", item.bare(), item.oid)))
}

fn routine(listing: &Listing, item: &Item, routine: &Routine, shows_code: bool) -> Known {
    let result = routine.returns.as_ref().and_then(|of| types::find(listing, routines::type_oid(listing, of)));
    let (language, attributes) = (routines::language(routine).1.to_uppercase(), &routine.attributes);
    let kind = match result.map(|of| type_names(listing, of)) {
        Some((kind, full)) => row! {
            named!("type_udt", full);
            routine_type: "FUNCTION", data_type: kind, dtd_identifier: "0", is_null_call: yes(attributes.is_strict),
        },
        None => row! { routine_type: "PROCEDURE" },
    };
    row! {
        specific(item), named!("routine", item.name), kind;
        routine_body: if language == "SQL" { "SQL" } else { "EXTERNAL" },
        routine_definition: shows_code.then(|| unmarked(&routine.body)),
        external_language: language, parameter_style: "GENERAL",
        is_deterministic: yes(attributes.volatility == Volatility::Immutable), sql_data_access: "MODIFIES",
        schema_level_routine: "YES", max_dynamic_result_sets: 0,
        security_type: if attributes.is_security_definer { "DEFINER" } else { "INVOKER" }, as_locator: "NO",
        is_udt_dependent: "NO",
    }
}

fn parameters(reader: Reader<'_>, item: &Item, routine: &Routine, shows_code: bool) -> Result<Vec<Known>> {
    let row = |(Parameter { name: called, mode, datatype, default }, position): (&Parameter, i64)| {
        let of = types::find(&reader, routines::type_oid(&reader, datatype));
        let unknown = || ("", QualifiedName::of_schema(PUBLIC));
        let (kind, full) = of.map_or_else(unknown, |of| type_names(&reader, of));
        let default = default.as_ref().filter(|_| shows_code);
        Ok(row! {
            specific(item), named!("udt", full);
            ordinal_position: position,
            parameter_mode: [super::when(mode.is_input(), "IN"), super::when(mode.is_output(), "OUT")].concat(),
            is_result: "NO", as_locator: "NO", parameter_name: (!called.is_empty()).then_some(called.as_str()),
            data_type: kind, dtd_identifier: position,
            parameter_default: default.map(|text| reader.expression(None, text, false)).transpose()?,
        })
    };
    routine.parameters.iter().zip(1..).map(row).collect()
}

fn triggers(reader: Reader<'_>, table: &Table, shows_code: bool) -> Result<Vec<Known>> {
    let (mut rows, mut orders) = (Vec::new(), BTreeMap::new());
    for trigger in &table.extras.triggers {
        let ((timing, level, action), [old, new]) = (triggers::words(&reader, trigger), &trigger.transition_tables);
        let condition = trigger
            .condition
            .as_ref()
            .filter(|_| shows_code)
            .map(|text| reader.expression(Some(table), text, false))
            .transpose()?;
        for event in trigger.events.iter().filter(|event| **event != Event::Truncate) {
            let order = orders.entry((event, timing, level)).and_modify(|order| *order += 1).or_insert(1_i64);
            rows.push(row! {
                named!("trigger", table.name_of_part(&trigger.name)),
                name(["event_object_catalog", "event_object_schema", "event_object_table"], &table.qualified_name());
                event_manipulation: event.word(), action_order: *order, action_condition: condition.as_deref(),
                action_statement: &*action, action_orientation: level, action_timing: timing,
                action_reference_old_table: old.as_deref(), action_reference_new_table: new.as_deref(),
            });
        }
    }
    Ok(rows)
}

fn privileges(listing: &Listing, item: &Item, is_shown: impl Fn(u32) -> bool) -> impl Iterator<Item = Known> {
    let mut grants = BTreeSet::from(Privilege::OF_TABLES.map(|privilege| (item.properties.owner, privilege)));
    grants.extend(item.properties.grants.iter().flatten());
    let withheld: Vec<_> =
        grants.extract_if(.., |(role, _)| *role == WITHHELD).map(|(_, privilege)| privilege).collect();
    grants.retain(|(role, privilege)| {
        is_shown(*role) && !(*role == item.properties.owner && withheld.contains(privilege))
    });
    grants.into_iter().map(|(role, privilege)| {
        row! {
            named!("table", item.name);
            grantor: listing.owner_name(item), grantee: listing.role_name(access::role_oid(role)).unwrap_or("PUBLIC"),
            privilege_type: access::word(privilege), is_grantable: yes(role == item.properties.owner),
            with_hierarchy: yes(privilege == Privilege::Select),
        }
    })
}

/// The rows that a constraint has in the table `of`.
fn of_constraint(reader: Reader<'_>, of: &str, constraint: &Constraint<'_>) -> Result<Vec<Known>> {
    let Constraint { table, what, .. } = constraint;
    let (deferral, is_of_table) = (constraint.options().deferral, constraint.of.table().is_some());
    let timing = row! {
        is_deferrable: yes(deferral != Deferral::Never), initially_deferred: yes(deferral == Deferral::InitiallyDeferred),
    };
    let used = |table: &Table, positions: &[usize]| {
        positions
            .iter()
            .map(|&at| row! { named!("table", table.qualified_name()); column_name: &*table.columns[at].name })
            .collect()
    };
    let rows = match (of, what) {
        ("table_constraints", _) if is_of_table => vec![row! {
            named!("table", table.qualified_name()), timing;
            constraint_type: constraint.kind().1, enforced: "YES",
            nulls_distinct: (constraint.kind().0 == "u").then_some("YES"),
        }],
        ("domain_constraints", _) if !is_of_table => vec![row! { named!("domain", table.qualified_name()), timing; }],
        ("check_constraints", What::Check(_)) if reader.is_postgres => {
            vec![row! { check_clause: constraint.definition(reader, false)?.strip_prefix("CHECK ") }]
        }
        ("check_constraints", What::Check(condition)) => vec![row! { check_clause: *condition }],
        ("key_column_usage", What::Key(_) | What::Foreign(_)) => key_columns(reader, constraint)?,
        ("constraint_column_usage", What::Foreign(key)) => {
            reader.table(&key.parent()).map_or_else(Vec::new, |table| used(table, &key.referenced))
        }
        ("constraint_column_usage", _) => used(table, &constraint.columns(reader)?),
        ("constraint_table_usage", What::Foreign(key)) => vec![named!("table", key.parent())],
        ("constraint_table_usage", What::Key(_)) => vec![named!("table", table.qualified_name())],
        ("referential_constraints", What::Foreign(key)) => vec![referential(&reader, constraint, key)],
        _ => Vec::new(),
    };
    let full = table.name_of_part(&constraint.name);
    Ok(rows.into_iter().map(|rest| row! { named!("constraint", full), rest; }).collect())
}

fn key_columns(reader: Reader<'_>, constraint: &Constraint<'_>) -> Result<Vec<Known>> {
    let in_unique = |nth: usize| {
        let What::Foreign(key) = constraint.what else { return None };
        constraints::referenced(&reader, key)?.positions().iter().position(|at| *at == key.referenced[nth])
    };
    let row = |(nth, at): (usize, usize)| {
        row! {
            named!("table", constraint.table.qualified_name());
            column_name: &*constraint.table.columns[at].name, ordinal_position: nth as i64 + 1,
            position_in_unique_constraint: in_unique(nth).map(|nth| nth as i64 + 1),
        }
    };
    Ok(constraint.columns(reader)?.into_iter().enumerate().map(row).collect())
}

fn referential(listing: &Listing, constraint: &Constraint<'_>, key: &ForeignKey) -> Known {
    let unique = constraints::referenced(listing, key).filter(|index| index.is_constraint);
    let [(_, on_update), (_, on_delete)] = constraint.actions(key);
    row! {
        unique.map_or_else(Vec::new, |index| named!("unique_constraint", index.full_name()));
        match_option: if constraint.options().matches_fully { "FULL" } else { "NONE" }, update_rule: on_update,
        delete_rule: on_delete, referenced_table_name: key.parent().name,
    }
}
