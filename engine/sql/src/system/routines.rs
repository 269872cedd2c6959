//! `pg_proc`: built-in functions and aggregates, and the routines of users with their definitions in SQL.

use super::types::{self, ANY_ARRAY, ANY_ELEMENT, TRIGGER, VOID};
use super::{
    Item, Known, Listing, NativeScalar, OWNER, PG_CATALOG, PUBLIC, Reader, Result, array, vector, when, with_commas,
};
use crate::names;
use crate::names::quote;
use crate::schema::{Binding, Declared, Language, Parameter, ParameterMode, Routine};
use crate::syntax::edition::unmarked;
use crate::types::Volatility;

/// The first OID of aggregates, and that of functions.
const AGGREGATES: i64 = 9_800;
const SCALARS: i64 = 10_000;

/// The OIDs and names of languages.
const INTERNAL: (i64, &str) = (12, "internal");
const SQL: (i64, &str) = (14, "sql");
const PLPGSQL: (i64, &str) = (13_564, "plpgsql");

/// A function or an aggregate that is written in Rust. Types are OIDs.
pub(super) struct Native {
    pub oid: i64,
    pub name: &'static str,
    pub arguments: Vec<i64>,
    result: i64,
    scalar: Option<&'static dyn NativeScalar>,
}

impl Native {
    fn scalar((function, oid): (&'static dyn NativeScalar, i64)) -> Self {
        let result = function.result_type().map_or(ANY_ELEMENT, |datatype| datatype.oid().into());
        Self { oid, name: function.name(), arguments: function.parameter_types(), result, scalar: Some(function) }
    }

    fn aggregate((name, oid): (&'static str, i64)) -> Self {
        Self { oid, name, arguments: vec![ANY_ELEMENT], result: ANY_ELEMENT, scalar: None }
    }

    pub fn all(listing: &Listing) -> impl Iterator<Item = Self> {
        let aggregates = listing.natives.aggregates.iter().copied().zip(AGGREGATES..).map(Self::aggregate);
        listing.natives.scalars.iter().copied().zip(SCALARS..).map(Self::scalar).chain(aggregates)
    }

    pub fn find(listing: &Listing, oid: i64) -> Option<Self> {
        let nth = |first: i64| usize::try_from(oid.checked_sub(first)?).ok();
        Some(match nth(SCALARS) {
            Some(nth) => Self::scalar((*listing.natives.scalars.get(nth)?, oid)),
            None => Self::aggregate((*listing.natives.aggregates.get(nth(AGGREGATES)?)?, oid)),
        })
    }

    fn row(self, listing: &Listing) -> Known {
        let is_of_plugin = listing.natives.plugins.iter().any(|plugin| plugin.functions.contains(&self.name));
        let is_in_catalog = is_of_plugin || self.scalar.is_none_or(NativeScalar::is_built_in);
        row! {
            oid: self.oid, proname: self.name,
            pronamespace: if is_in_catalog { PG_CATALOG } else { PUBLIC },
            proowner: OWNER, prolang: INTERNAL.0, procost: 1.0, prokind: self.scalar.map_or("a", |_| "f"),
            proisstrict: self.scalar.is_some_and(NativeScalar::is_strict), proparallel: "s",
            provolatile: self.scalar.map_or(Volatility::Immutable, NativeScalar::volatility).letter(),
            pronargs: self.arguments.len() as i64, prorettype: self.result,
            proargtypes: vector(self.arguments.into_iter()), prosrc: self.name,
        }
    }
}

pub(super) fn type_oid(listing: &Listing, declared: &Declared) -> i64 {
    match declared {
        Declared::Plain(datatype) => datatype.oid().into(),
        Declared::Domain(name) | Declared::Row(name) => listing.named(name).and_then(Item::type_oid).unwrap_or(0),
        Declared::Void => VOID,
        Declared::Trigger => TRIGGER,
        Declared::AnyElement => ANY_ELEMENT,
        Declared::AnyArray => ANY_ARRAY,
    }
}

pub(super) fn language(routine: &Routine) -> (i64, &'static str) {
    match routine.language {
        Language::Sql => SQL,
        Language::PlPgSql => PLPGSQL,
    }
}

/// The mode as a letter and in SQL.
fn mode(parameter: &Parameter) -> (&'static str, &'static str) {
    match parameter.mode {
        ParameterMode::In => ("i", "IN "),
        ParameterMode::Out => ("o", "OUT "),
        ParameterMode::InOut => ("b", "INOUT "),
        ParameterMode::Variadic => ("v", "VARIADIC "),
        ParameterMode::Table => ("t", ""),
    }
}

fn volatility(routine: &Routine) -> &'static str {
    match routine.attributes.volatility {
        Volatility::Volatile => "",
        Volatility::Stable => " STABLE",
        Volatility::Immutable => " IMMUTABLE",
    }
}

/// `pg_language`.
pub(super) fn languages() -> Vec<Known> {
    let row = |(oid, name)| {
        row! { oid: oid, lanname: name, lanowner: OWNER, lanispl: oid == PLPGSQL.0, lanpltrusted: oid != INTERNAL.0 }
    };
    [INTERNAL, SQL, PLPGSQL].map(row).into()
}

pub(super) fn rows(listing: &Listing) -> Vec<Known> {
    let own = listing.items().filter_map(|item| Some(row(listing, item, item.routine()?)));
    Native::all(listing).map(|native| native.row(listing)).chain(own).collect()
}

fn row(listing: &Listing, item: &Item, routine: &Routine) -> Known {
    let (all, attributes) = (|| routine.parameters.iter(), &routine.attributes);
    let of = |declared| type_oid(listing, declared);
    let has_modes = all().any(|each| each.mode != ParameterMode::In);
    let variadic = all().find(|each| each.mode == ParameterMode::Variadic);
    let defaults: Vec<&str> = all().filter_map(|each| each.default.as_deref()).map(unmarked).collect();
    let settings = attributes.settings.iter().map(|(name, value)| format!("{name}={value}"));
    let is_return = matches!(routine.binding, Binding::AtCreation(_));
    let of_procedure = if routine.outputs().next().is_some() { types::RECORD } else { VOID };
    row! {
        oid: item.oid, proname: item.bare(), pronamespace: listing.namespace(item.schema()), proowner: listing.owner(item),
        prolang: language(routine).0, procost: 100.0, prorows: if routine.returns_set { 1000.0 } else { 0.0 },
        provariadic: variadic.and_then(|each| types::find(listing, of(&each.datatype))).map_or(0, |of| of.element),
        prokind: if routine.returns.is_some() { "f" } else { "p" }, prosecdef: attributes.is_security_definer,
        proisstrict: attributes.is_strict, proretset: routine.returns_set, provolatile: attributes.volatility.letter(),
        proparallel: "u", pronargs: routine.signature().count() as i64, pronargdefaults: defaults.len() as i64,
        prorettype: routine.returns.as_ref().map_or(of_procedure, of), proargtypes: vector(routine.signature().map(of)),
        proallargtypes: has_modes.then(|| array(all().map(|each| of(&each.datatype)))),
        proargmodes: has_modes.then(|| array(all().map(|each| mode(each).0))),
        proargnames: all().any(|each| !each.name.is_empty()).then(|| array(all().map(|each| &*each.name))),
        proargdefaults: (!defaults.is_empty()).then(|| defaults.join(", ")),
        prosrc: when(!is_return, unmarked(&routine.body)), prosqlbody: is_return.then_some(&*routine.body),
        proconfig: (!attributes.settings.is_empty()).then(|| array(settings)), proacl: listing.acl(item),
    }
}

/// The name and the type of a parameter.
fn declaration(listing: &Listing, parameter: &Parameter) -> String {
    let of = types::format(listing, type_oid(listing, &parameter.datatype), None);
    if parameter.name.is_empty() { of } else { format!("{} {of}", quote::name(&parameter.name)) }
}

/// `pg_get_function_arguments`.
pub(crate) fn arguments(reader: Reader<'_>, oid: i64, with_defaults: bool) -> Result<Option<String>> {
    let Some(routine) = reader.item(oid).and_then(Item::routine) else {
        let format = |oid| types::format(&reader, oid, None);
        return Ok(Native::find(&reader, oid).map(|native| with_commas(native.arguments.into_iter().map(format))));
    };
    let one = |parameter: &Parameter| {
        let mode = when(parameter.mode != ParameterMode::In || routine.returns.is_none(), mode(parameter).1);
        let text = format!("{mode}{}", declaration(&reader, parameter));
        Ok(match &parameter.default {
            Some(default) if with_defaults => format!("{text} DEFAULT {}", reader.expression(None, default, false)?),
            _ => text,
        })
    };
    let all = routine.parameters.iter().filter(|parameter| parameter.mode != ParameterMode::Table).map(one);
    Ok(Some(all.collect::<Result<Vec<_>>>()?.join(", ")))
}

/// `pg_get_function_result`.
pub(crate) fn result(listing: &Listing, oid: i64) -> Option<String> {
    let Some(routine) = listing.item(oid).and_then(Item::routine) else {
        return Some(types::format(listing, Native::find(listing, oid)?.result, None));
    };
    if routine.outputs().any(|parameter| parameter.mode == ParameterMode::Table) {
        return Some(format!("TABLE({})", with_commas(routine.outputs().map(|column| declaration(listing, column)))));
    }
    let of = types::format(listing, type_oid(listing, routine.returns.as_ref()?), None);
    Some(format!("{}{of}", when(routine.returns_set, "SETOF ")))
}

/// `pg_get_function_sqlbody`.
pub(crate) fn sql_body(reader: Reader<'_>, oid: i64) -> Result<Option<String>> {
    let found = reader.item(oid).and_then(|item| Some((item, item.routine()?)));
    found.map_or(Ok(None), |(item, routine)| reader.body(&item.name, routine))
}

/// `pg_get_functiondef`.
pub(crate) fn definition(reader: Reader<'_>, oid: i64) -> Result<Option<String>> {
    let Some((item, routine)) = reader.item(oid).and_then(|item| Some((item, item.routine()?))) else {
        return Ok(None);
    };
    let (kind, attributes) = (if routine.returns.is_some() { "FUNCTION" } else { "PROCEDURE" }, &routine.attributes);
    let arguments = arguments(reader, oid, true)?.unwrap_or_default();
    let mut lines = vec![format!("CREATE OR REPLACE {kind} {}({arguments})", item.name.to_sql())];
    lines.extend(result(&reader, oid).map(|result| format!(" RETURNS {result}")));
    lines.push(format!(" LANGUAGE {}", language(routine).1));
    let definer = when(attributes.is_security_definer, " SECURITY DEFINER");
    lines.push([volatility(routine), when(attributes.is_strict, " STRICT"), definer].concat());
    for (name, value) in &attributes.settings {
        let schemas = value.split(',').map(|schema| quote::text(&names::name_parts(schema).1));
        let value = if name == "search_path" { with_commas(schemas) } else { quote::text(value) };
        lines.push(format!(" SET {name} TO {value}"));
    }
    lines.retain(|line| !line.is_empty());
    if let Some(body) = reader.body(&item.name, routine)? {
        return Ok(Some(format!("{}\n{body}\n", lines.join("\n"))));
    }
    let mut mark = format!("${}", kind.to_ascii_lowercase());
    let longest =
        routine.body.split(&mark).skip(1).map(|rest| rest.bytes().take_while(|c| *c == b'x').count() + 1).max();
    mark += &"x".repeat(longest.unwrap_or(0));
    lines.push(format!("AS {mark}${}{mark}$\n", unmarked(&routine.body)));
    Ok(Some(lines.join("\n")))
}
