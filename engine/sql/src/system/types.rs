//! The types that the system tables mention: those of Orrery under PostgreSQL's names, and those of the tables
//! themselves.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::{BLOCK, FIRST, Item, Kind, Known, Listing, OWNER, Reader, extensions, oid, texts};
use crate::catalog::Catalog;
use crate::error::Failure;
use crate::names::{QualifiedName, name_parts, quote};
use crate::schema::ANY_LENGTH;
use crate::schema::Column;
use crate::syntax::ast::{BaseType, Expr};
use crate::syntax::parse_expression;
use crate::types::{DataType, Element};

pub const RECORD: i64 = 2_249;
pub const ANY_ARRAY: i64 = 2_277;
pub const VOID: i64 = 2_278;
pub const TRIGGER: i64 = 2_279;
pub const ANY_ELEMENT: i64 = 2_283;
pub const ANY_ENUM: i64 = 3_500;
/// The first OID of the types of extensions.
const OF_EXTENSIONS: i64 = 16_000;

#[derive(Clone, Debug)]
pub struct Type {
    pub oid: i64,
    pub name: String,
    /// The name in SQL, if the type is built in.
    pub sql: String,
    /// The size in bytes; -1 if it varies.
    pub length: i64,
    category: &'static str,
    /// The OIDs of the element's type and of the array's, or 0.
    pub element: i64,
    array: i64,
    pub collation: i64,
    /// The type of system columns.
    pub datatype: DataType,
}

/// The OID, the name, the name in SQL, the length, the category, the OID of the array and that of the collation.
type Base = (i64, &'static str, &'static str, i64, &'static str, i64, i64);

const BASE: &[Base] = &[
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
    (RECORD, "record", "record", -1, "P", 2_287, 0),
    (2_276, "any", "\"any\"", 4, "P", 0, 0),
    (ANY_ARRAY, "anyarray", "anyarray", -1, "P", 0, 0),
    (VOID, "void", "void", 4, "P", 0, 0),
    (TRIGGER, "trigger", "trigger", 4, "P", 0, 0),
    (ANY_ENUM, "anyenum", "anyenum", 4, "P", 0, 0),
    (ANY_ELEMENT, "anyelement", "anyelement", 4, "P", 0, 0),
    (2_950, "uuid", "uuid", 16, "U", 2_951, 0),
    (3_802, "jsonb", "jsonb", -1, "U", 3_807, 0),
    (4_089, "regnamespace", "regnamespace", 4, "N", 4_090, 0),
    (4_096, "regrole", "regrole", 4, "N", 4_097, 0),
    (142, "xml", "xml", -1, "U", 143, 0),
    (650, "cidr", "cidr", -1, "I", 651, 0),
    (869, "inet", "inet", -1, "I", 1_041, 0),
    (1_266, "timetz", "time with time zone", 12, "D", 1_270, 0),
    (3_614, "tsvector", "tsvector", -1, "U", 3_643, 0),
    (3_615, "tsquery", "tsquery", -1, "U", 3_645, 0),
    // PostgreSQL has no fixed OIDs for the types of extensions.
    (16_000, "citext", "citext", -1, "S", 16_001, 100),
    (16_002, "ltree", "ltree", -1, "U", 16_003, 0),
];

static TYPES: LazyLock<Vec<Type>> = LazyLock::new(|| {
    let mut types = Vec::new();
    for &(oid, name, sql, length, category, array, collation) in BASE {
        let other = if name == "xid" { DataType::Integer } else { DataType::Text };
        let datatype = OIDS.iter().find(|(_, known)| i64::from(*known) == oid).map_or(other, |(datatype, _)| *datatype);
        let (name, sql) = (name.to_string(), sql.to_string());
        types.extend(Type { oid, name, sql, length, category, element: 0, array, collation, datatype }.with_array());
    }
    types.sort_by_key(|of| of.oid);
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

                ..self
            }
        });
        array.into_iter().chain([self])
    }

    /// The extension that it belongs to, if that is created, and its schema.
    pub(super) fn extension<'l>(&self, listing: &'l Listing) -> Option<(&'l Item, &'l str)> {
        let name = (OF_EXTENSIONS..FIRST).contains(&self.oid).then(|| self.name.trim_start_matches('_'))?;
        extensions::of(listing, name)
    }

    pub fn schema<'l>(&self, listing: &'l Listing) -> &'l str {
        listing.around(self.oid).map(Item::schema).or_else(|| Some(self.extension(listing)?.1)).unwrap_or("pg_catalog")
    }

    pub fn is_visible(&self, listing: &Listing) -> bool {
        match listing.around(self.oid) {
            Some(item) => listing.is_visible(&item.name) && named(item.bare()).is_none(),
            None => listing.is_in_path(self.schema(listing)),
        }
    }

    pub fn is_by_value(&self) -> bool {
        (1..=8).contains(&self.length)
    }

    pub fn alignment(&self) -> &'static str {
        match self.length {
            1 | 64 => "c",
            2 => "s",
            8.. => "d",
            _ => "i",
        }
    }

    pub fn storage(&self) -> &'static str {
        match (self.length, self.category) {
            (-1, "N" | "I") => "m",
            (-1, _) => "x",
            _ => "p",
        }
    }
}

/// The types of enums, domains, and the rows of tables and views.
fn own(listing: &Listing) -> &BTreeMap<i64, Type> {
    let new = |item: &Item| {
        let (oid, label) = (item.type_oid()?, Type { category: "E", ..built_in(DataType::Int4).clone() });
        let like = match &item.kind {
            Kind::Enum(_) => Type { array: oid + 1, ..label },
            Kind::Domain(domain) => match domain.columns[0].datatype {
                DataType::Enum(_) => Type { array: 0, ..label },
                other => Type { array: 0, element: 0, ..built_in(other).clone() },
            },
            _ => Type { category: "C", array: oid + 1, length: -1, ..label },
        };
        Some(Type { oid, name: item.bare().into(), sql: String::new(), ..like })
    };
    let all = listing.loaded.iter().filter_map(new).flat_map(Type::with_array);
    listing.types.get_or_init(|| all.map(|of| (of.oid, of)).collect())
}

pub fn all(listing: &Listing) -> impl Iterator<Item = &Type> {
    listing.need_subjects();
    TYPES.iter().chain(own(listing).values())
}

pub fn find(listing: &Listing, oid: i64) -> Option<&Type> {
    by_oid(oid).or_else(|| listing.around(oid).and_then(|_| own(listing).get(&oid)))
}

pub fn named(name: &str) -> Option<&'static Type> {
    TYPES.iter().find(|of| of.name == name)
}

/// The built-in type with a name in the catalog.
pub(crate) fn type_named(name: &str) -> Option<DataType> {
    DataType::of_oid(named(name)?.oid as u32)
}

/// Whether a built-in type has this name, in SQL or in the catalog.
pub(crate) fn is_built_in_type(name: &str) -> bool {
    TYPES.iter().any(|of| of.sql == name || of.name == name)
}

/// The OID of a type, from its name in SQL or in the catalog.
pub fn of_sql(listing: &Listing, text: &str) -> Option<i64> {
    let element = text.trim().trim_end_matches("[]");
    let (schema, name) = name_parts(element);
    let stem = name.split('(').next()?.trim();
    let fits = |of: &&Type| {
        (of.sql == name || of.name == name || of.name == "varchar" && [&*of.name, &of.sql].contains(&stem))
            && schema.as_ref().is_none_or(|schema| schema == of.schema(listing))
    };
    let own = |name| {
        find(listing, listing.named(&listing.resolve(schema.as_deref(), name, QualifiedName::new)?)?.type_oid()?)
    };
    let spelled = || match parse_expression(&format!("NULL::{element}")).ok()? {
        Expr::Cast(_, to) if let BaseType::BuiltIn(datatype) = to.base => Some(built_in(datatype)),
        _ => None,
    };
    let array = || find(listing, own(name.strip_prefix('_')?)?.array);
    let of = TYPES.iter().find(fits).or_else(|| own(&name)).or_else(array).or_else(spelled)?;
    Some(if element == text.trim() { of.oid } else { of.array }).filter(|oid| *oid != 0)
}

pub fn by_oid(oid: i64) -> Option<&'static Type> {
    TYPES.get(TYPES.binary_search_by_key(&oid, |of| of.oid).ok()?)
}

/// The types that PostgreSQL has built in, with their OIDs.
const OIDS: [(DataType, u32); 29] = [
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
    (DataType::Xml, 142),
    (DataType::Cidr, 650),
    (DataType::Inet, 869),
    (DataType::TimeTz, 1_266),
    (DataType::TsVector, 3_614),
    (DataType::TsQuery, 3_615),
    (DataType::CiText, 16_000),
    (DataType::Ltree, 16_002),
];

impl DataType {
    /// The number of the type in `pg_type` and in PostgreSQL's protocol.
    pub fn oid(self) -> u32 {
        match (self, self.element()) {
            (_, Self::Enum(id)) => (oid(id) + i64::from(self.is_array())) as u32,
            (Self::Array(_), element) => built_in(element).array as u32,
            (Self::Char(1..) | Self::Padded, _) => Self::Char(0).oid(),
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
pub(crate) fn type_in_catalog(datatype: DataType) -> &'static str {
    &built_in(datatype.element()).name
}

/// `pg_typeof`.
pub(crate) fn type_in_sql(datatype: Option<DataType>, catalog: &Catalog<'_>) -> Result<String, Failure> {
    Ok(match datatype {
        None => "unknown".into(),
        Some(DataType::Array(element)) => type_in_sql(Some(element.into()), catalog)? + "[]",
        Some(DataType::Enum(id)) => match catalog.enumeration(id)?.name {
            full if catalog.schemas()?.contains(&full.schema) => quote::name(&full.name),
            full => full.to_sql(),
        },
        Some(other) => built_in(other).sql.clone(),
    })
}

/// An enum counts as a text.
pub fn built_in(datatype: DataType) -> &'static Type {
    let text = if datatype.is_array() { DataType::Array(Element::Text) } else { DataType::Text };
    by_oid(datatype.oid().into()).unwrap_or_else(|| built_in(text))
}

pub fn plain(listing: &Listing, datatype: DataType) -> &Type {
    find(listing, datatype.oid().into()).unwrap_or_else(|| built_in(datatype))
}

/// The type of a column, without regard to its domain.
pub fn base<'l>(listing: &'l Listing, column: &Column) -> &'l Type {
    match (column.datatype, column.max_length) {
        (DataType::Text, Some(_)) => named("varchar"),
        (DataType::Array(Element::Text), Some(_)) => named("_varchar"),
        _ => None,
    }
    .unwrap_or_else(|| plain(listing, column.datatype))
}

/// The type of a column, and its modifier.
pub fn of<'l>(listing: &'l Listing, column: &Column) -> (&'l Type, i64) {
    let domain = column.details.domain_name().and_then(|name| find(listing, listing.named(&name)?.oid));
    domain.map_or_else(|| (base(listing, column), modifier(column)), |domain| (domain, -1))
}

/// Those of texts and NUMERIC count a header of four bytes.
fn modifier(column: &Column) -> i64 {
    match (column.max_length, column.details.digits) {
        (Some(ANY_LENGTH), _) => -1,
        (Some(length), _) => i64::try_from(length).unwrap_or(i64::MAX).saturating_add(4),
        (_, Some((precision, scale))) if column.datatype.element() == DataType::Numeric => {
            (i64::from(precision) << 16 | i64::from(scale) & 0x7ff) + 4
        }
        (_, digits) => digits.map_or(-1, |(precision, _)| precision.into()),
    }
}

/// A type as SQL writes it, from its OID and modifier.
pub fn format(listing: &Listing, oid: i64, modifier: Option<i64>) -> String {
    let Some(of) = find(listing, oid) else {
        return if oid == 0 { "-" } else { "???" }.to_string();
    };
    match (&*of.name, modifier) {
        _ if of.element != 0 => format(listing, of.element, modifier) + "[]",
        (name, _) if !of.is_visible(listing) => QualifiedName::new(of.schema(listing), name).to_sql(),
        (name, _) if oid >= FIRST => quote::name(name),
        // `character` would mean a length of 1.
        ("bpchar", Some(-1)) => of.name.clone(),
        ("interval", Some(digits @ 0..)) => format!("interval({})", digits & 0xffff),
        ("varchar" | "bpchar", Some(modifier @ 5..)) => format!("{}({})", of.sql, modifier - 4),
        ("numeric", Some(modifier @ 5..)) => {
            format!("numeric({},{})", (modifier - 4) >> 16, (modifier - 4) << 53 >> 53)
        }
        ("time" | "timetz" | "timestamp" | "timestamptz", Some(digits @ 0..)) => {
            of.sql.replacen(' ', &format!("({digits}) "), 1)
        }
        _ => of.sql.clone(),
    }
}

/// `pg_type`.
pub(super) fn rows(reader: Reader<'_>) -> Result<Vec<Known>, Failure> {
    all(&reader).map(|of| row(reader, of)).collect()
}

fn row(reader: Reader<'_>, own: &Type) -> Result<Known, Failure> {
    let item = reader.around(own.oid);
    let (kind, prefix, more) = match item.map(|item| (item, &item.kind)) {
        _ if own.element != 0 => ("b", "array_", row! { typsubscript: "array_subscript_handler" }),
        Some((item, Kind::Domain(domain))) => {
            let column = &domain.columns[0];
            let (base, modifier) = of(&reader, column);
            let more = row! {
                typnotnull: !column.nullable, typbasetype: base.oid, typtypmod: modifier,
                typdefaultbin: texts::typed_default(&reader, column), typdefault: reader.default(column)?,
                typacl: reader.acl(item),
            };
            ("d", "domain_", more)
        }
        Some((item, Kind::Enum(_))) => ("e", "enum_", row! { typacl: reader.acl(item) }),
        Some((item, _)) => ("c", "record_", row! { typrelid: item.oid }),
        None => (if own.category == "P" { "p" } else { "b" }, &*own.name, Vec::new()),
    };
    let common = row! {
        oid: own.oid, typname: &*own.name, typnamespace: reader.namespace(own.schema(&reader)),
        typowner: item.map_or(OWNER, |item| reader.owner(item)), typlen: own.length, typbyval: own.is_by_value(),
        typtype: kind, typcategory: own.category, typisdefined: true, typdelim: ",", typelem: own.element,
        typarray: own.array, typinput: format!("{prefix}in"), typoutput: format!("{prefix}out"),
        typreceive: format!("{prefix}recv"), typsend: format!("{prefix}send"), typalign: own.alignment(),
        typstorage: own.storage(), typtypmod: -1, typcollation: own.collation,
    };
    Ok(row! { common, more; })
}
