//! The types that the system tables mention: those of Orrery under PostgreSQL's names, and those of the tables
//! themselves.

use std::sync::LazyLock;

use super::super::super::error::Failure;
use super::super::super::quote;
use super::super::super::schema::Column;
use super::super::super::types::{DataType, Element};
use super::super::{Catalog, Definitions};
use super::tables::Known;
use super::{BLOCK, FIRST, Listing, OWNER, PG_CATALOG, PUBLIC, oid};

#[derive(Clone, Debug)]
pub struct Type {
    pub oid: i64,
    pub name: String,
    /// The name in SQL.
    pub sql: String,
    /// The size in bytes; -1 if it varies.
    pub length: i64,
    category: &'static str,
    /// The OIDs of the element's type and of the array's, or 0.
    element: i64,
    array: i64,
    pub collation: i64,
    /// The type of system columns.
    pub datatype: DataType,
    /// Of a domain: the OID and the modifier of the type that it rests on.
    base: Option<(i64, i64)>,
}

/// The OID, the name, the name in SQL, the length, the category, the OID of the array and that of the collation.
type Base = (i64, &'static str, &'static str, i64, &'static str, i64, i64);

const BASE: [Base; 36] = [
    (16, "bool", "boolean", 1, "B", 1_000, 0),
    (17, "bytea", "bytea", -1, "U", 1_001, 0),
    (18, "char", "\"char\"", 1, "Z", 1_002, 0),
    (19, "name", "name", 64, "S", 1_003, 950),
    (20, "int8", "bigint", 8, "N", 1_016, 0),
    (21, "int2", "smallint", 2, "N", 1_005, 0),
    (22, "int2vector", "int2vector", -1, "A", 1_006, 0),
    (23, "int4", "integer", 4, "N", 1_007, 0),
    (24, "regproc", "regproc", 4, "N", 1_008, 0),
    (25, "text", "text", -1, "S", 1_009, 100),
    (26, "oid", "oid", 4, "N", 1_028, 0),
    (28, "xid", "xid", 4, "U", 1_011, 0),
    (30, "oidvector", "oidvector", -1, "A", 1_013, 0),
    (114, "json", "json", -1, "U", 199, 0),
    (194, "pg_node_tree", "pg_node_tree", -1, "Z", 0, 100),
    (700, "float4", "real", 4, "N", 1_021, 0),
    (701, "float8", "double precision", 8, "N", 1_022, 0),
    (1_033, "aclitem", "aclitem", 12, "U", 1_034, 0),
    (1_042, "bpchar", "character", -1, "S", 1_014, 100),
    (1_043, "varchar", "character varying", -1, "S", 1_015, 100),
    (1_082, "date", "date", 4, "D", 1_182, 0),
    (1_083, "time", "time without time zone", 8, "D", 1_183, 0),
    (1_114, "timestamp", "timestamp without time zone", 8, "D", 1_115, 0),
    (1_184, "timestamptz", "timestamp with time zone", 8, "D", 1_185, 0),
    (1_186, "interval", "interval", 16, "T", 1_187, 0),
    (1_700, "numeric", "numeric", -1, "N", 1_231, 0),
    (2_205, "regclass", "regclass", 4, "N", 2_210, 0),
    (2_206, "regtype", "regtype", 4, "N", 2_211, 0),
    (2_249, "record", "record", -1, "P", 2_287, 0),
    (2_276, "any", "\"any\"", 4, "P", 0, 0),
    (2_277, "anyarray", "anyarray", -1, "P", 0, 0),
    (2_283, "anyelement", "anyelement", 4, "P", 0, 0),
    (2_950, "uuid", "uuid", 16, "U", 2_951, 0),
    (3_802, "jsonb", "jsonb", -1, "U", 3_807, 0),
    (4_089, "regnamespace", "regnamespace", 4, "N", 4_090, 0),
    (4_096, "regrole", "regrole", 4, "N", 4_097, 0),
];

static TYPES: LazyLock<Vec<Type>> = LazyLock::new(|| {
    let mut types = Vec::new();
    for (oid, name, sql, length, category, array, collation) in BASE {
        let other = if name == "xid" { DataType::Integer } else { DataType::Text };
        let datatype = OIDS.iter().find(|(_, known)| i64::from(*known) == oid).map_or(other, |(datatype, _)| *datatype);
        let (name, sql) = (name.to_string(), sql.to_string());
        types.extend(
            Type { oid, name, sql, length, category, element: 0, array, collation, datatype, base: None }.with_array(),
        );
    }
    types
});

impl Type {
    /// The type of its arrays, if it has one, and the type itself.
    fn with_array(self) -> impl Iterator<Item = Self> {
        let array = self.datatype.array().filter(|_| self.array > 0).map(|datatype| {
            let (name, sql) = (format!("_{}", self.name), format!("{}[]", self.sql));
            Self {
                oid: self.array,
                name,
                sql,
                length: -1,
                category: "A",
                element: self.oid,
                array: 0,
                datatype,
                base: None,
                ..self
            }
        });
        array.into_iter().chain([self])
    }
}

/// The types of enums and domains.
pub(super) fn own(Definitions { enums, domains, .. }: &Definitions) -> Vec<Type> {
    let new = |id, name: &str, like: &Type| Type {
        oid: oid(id),
        name: name.into(),
        sql: quote::name(name),
        array: 0,
        ..like.clone()
    };
    let enums = enums.iter().flat_map(|of| {
        Type { category: "E", array: oid(of.id) + 1, ..new(of.id, &of.name, built_in(DataType::Int4)) }.with_array()
    });
    let mut all: Vec<Type> = enums.collect();
    for domain in domains {
        let base = base(&all, &domain.columns[0]);
        all.push(Type { base: Some((base.oid, modifier(&domain.columns[0]))), ..new(domain.id, &domain.name, base) });
    }
    all
}

pub fn named(name: &str) -> Option<&'static Type> {
    TYPES.iter().find(|of| of.name == name)
}

/// Finds a type by its name in SQL or in the catalog, perhaps with a schema.
pub fn of_sql<'l>(listing: &'l Listing, name: &str) -> Option<&'l Type> {
    let (_, name) = super::name_parts(name);
    TYPES.iter().chain(&listing.own_types).find(|of| of.sql == name || of.name == name)
}

pub fn by_oid(oid: i64) -> Option<&'static Type> {
    TYPES.iter().find(|of| of.oid == oid)
}

/// The types that PostgreSQL has built in, with their OIDs.
const OIDS: [(DataType, u32); 21] = [
    (DataType::Oid, 26),
    (DataType::Letter, 18),
    (DataType::Integer, 20),
    (DataType::Int4, 23),
    (DataType::Text, 25),
    (DataType::Boolean, 16),
    (DataType::Int2, 21),
    (DataType::Real, 700),
    (DataType::Float, 701),
    (DataType::Numeric, 1_700),
    (DataType::Char(0), 1_042),
    (DataType::Date, 1_082),
    (DataType::Time, 1_083),
    (DataType::Timestamp, 1_114),
    (DataType::TimestampTz, 1_184),
    (DataType::Interval, 1_186),
    (DataType::Uuid, 2_950),
    (DataType::Bytes, 17),
    (DataType::Json, 114),
    (DataType::Jsonb, 3_802),
    (DataType::Record, 2_249),
];

impl DataType {
    /// The number of the type in `pg_type` and in PostgreSQL's protocol.
    pub fn oid(self) -> u32 {
        match (self, self.element()) {
            (_, Self::Enum(id)) => (oid(id) + i64::from(self.is_array())) as u32,
            (Self::Array(_), element) => built_in(element).array as u32,
            (Self::Char(1..), _) => Self::Char(0).oid(),
            _ => OIDS.iter().find(|(of, _)| *of == self).expect("it is in the list").1,
        }
    }

    /// The type whose values stand for those of a type of PostgreSQL. It does not check that an enum exists.
    pub fn of_oid(oid: u32) -> Option<Self> {
        if let Some((datatype, _)) = OIDS.iter().find(|(_, known)| *known == oid) {
            return Some(*datatype);
        }
        if let own @ 0.. = i64::from(oid) - FIRST {
            let datatype = Self::Enum((own / BLOCK) as u32);
            return if own % BLOCK == 0 { Some(datatype) } else { datatype.array() };
        }
        let of = by_oid(oid.into())?;
        match &*of.name {
            "name" | "varchar" => Some(of.datatype),
            _ => Self::of_oid(of.element as u32)?.array(),
        }
    }

    /// The size of a binary value in PostgreSQL's protocol; -1 if it varies.
    pub fn length(self) -> i16 {
        built_in(self).length as i16
    }
}

/// PostgreSQL's short name for a type, or for its elements.
pub(in crate::sql) fn type_in_catalog(datatype: DataType) -> &'static str {
    &built_in(datatype.element()).name
}

/// `pg_typeof`.
pub(in crate::sql) fn type_in_sql(datatype: Option<DataType>, catalog: &Catalog<'_>) -> Result<String, Failure> {
    Ok(match datatype {
        None => "unknown".into(),
        Some(DataType::Array(element)) => type_in_sql(Some(element.into()), catalog)? + "[]",
        Some(DataType::Enum(id)) => quote::name(&catalog.enumeration(id)?.name),
        Some(other) => built_in(other).sql.clone(),
    })
}

/// An enum counts as a text.
pub fn built_in(datatype: DataType) -> &'static Type {
    let text = if datatype.is_array() { DataType::Array(Element::Text) } else { DataType::Text };
    by_oid(datatype.oid().into()).unwrap_or_else(|| built_in(text))
}

/// The type of a column, without regard to its domain.
pub fn base<'l>(own: &'l [Type], column: &Column) -> &'l Type {
    let find = |oid| TYPES.iter().chain(own).find(|of| of.oid == oid);
    let element = match column.datatype.element() {
        DataType::Enum(id) if !own.is_empty() => find(oid(id)),
        DataType::Text if column.max_length.is_some() => named("varchar"),
        other => Some(built_in(other)),
    };
    if column.datatype.is_array() { element.and_then(|element| find(element.array)) } else { element }
        .expect("it is in the list")
}

/// The type of a column, and its modifier.
pub fn of<'l>(listing: &'l Listing, column: &Column) -> (&'l Type, i64) {
    let domain = listing.own_types.iter().find(|of| Some(&of.name) == column.details.domain.as_ref());
    domain.map_or_else(|| (base(&listing.own_types, column), modifier(column)), |domain| (domain, -1))
}

/// Those of texts and NUMERIC count a header of four bytes.
fn modifier(column: &Column) -> i64 {
    match (column.max_length, column.details.digits) {
        (Some(length), _) => i64::try_from(length).unwrap_or(i64::MAX).saturating_add(4),
        (_, Some((precision, scale))) if column.datatype.element() == DataType::Numeric => {
            (i64::from(precision) << 16 | i64::from(scale) & 0x7ff) + 4
        }
        (_, digits) => digits.map_or(-1, |(precision, _)| precision.into()),
    }
}

/// A type as SQL writes it, from its OID and modifier.
pub fn format(listing: &Listing, oid: i64, modifier: Option<i64>) -> String {
    let Some(of) = by_oid(oid).or_else(|| listing.own_types.iter().find(|of| of.oid == oid)) else {
        return if oid == 0 { "-" } else { "???" }.to_string();
    };
    match (&*of.name, modifier) {
        _ if of.element != 0 && of.base.is_none() => format(listing, of.element, modifier) + "[]",
        ("varchar" | "bpchar", Some(modifier @ 5..)) => format!("{}({})", of.sql, modifier - 4),
        ("numeric", Some(modifier @ 5..)) => {
            format!("numeric({},{})", (modifier - 4) >> 16, (modifier - 4) << 53 >> 53)
        }
        ("time" | "timestamp" | "timestamptz", Some(digits @ 0..)) => of.sql.replacen(' ', &format!("({digits}) "), 1),
        _ => of.sql.clone(),
    }
}

/// `pg_type`.
pub(super) fn types(listing: &Listing) -> Vec<Known> {
    let row = |of: &Type| {
        let is_array = of.element != 0;
        let kind = match of.category {
            _ if of.base.is_some() => "d",
            "E" => "e",
            "P" => "p",
            _ => "b",
        };
        vec![
            ("oid", of.oid.into()),
            ("typname", of.name.as_str().into()),
            ("typnamespace", if of.oid < FIRST { PG_CATALOG } else { PUBLIC }.into()),
            ("typowner", OWNER.into()),
            ("typlen", of.length.into()),
            ("typbyval", (1..=8).contains(&of.length).into()),
            ("typtype", kind.into()),
            ("typcategory", of.category.into()),
            ("typisdefined", true.into()),
            ("typdelim", ",".into()),
            ("typelem", of.element.into()),
            ("typarray", of.array.into()),
            ("typinput", if is_array { "array_in".to_string() } else { format!("{}in", of.name) }.into()),
            ("typoutput", if is_array { "array_out".to_string() } else { format!("{}out", of.name) }.into()),
            ("typbasetype", of.base.map_or(0, |base| base.0).into()),
            ("typtypmod", of.base.map_or(-1, |base| base.1).into()),
            ("typcollation", of.collation.into()),
        ]
    };
    TYPES.iter().chain(&listing.own_types).map(row).collect()
}
