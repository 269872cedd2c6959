//! The name of an object together with its schema.
//!
//! Keys and stored objects hold such a name as one string. Its form dates from before there were schemas:
//!
//! | object | stored as |
//! |---|---|
//! | table `public.t` | `t` |
//! | table `shop.t` | `shop␟t` |
//! | routine `shop.f` | `shop␟f␞`, so that a table can have the same name |
//! | schema `shop` | `shop␟` |
//! | extension `citext` | `pg_extension␟citext` |
//!
//! The marks are the control characters 1F and 1E, because a name in quotes can contain a dot. No other module knows them.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{EXTENSIONS, PUBLIC, name_parts, quote};

const SEPARATOR: &str = "\u{1f}";
const ROUTINE: &str = "\u{1e}";

/// What a name in a statement has resolved to. Names compare and sort like their keys.
///
/// `Display` writes `shop.t`, or just `t` in `public`. `Debug` puts that in quotes, as error messages show all names.
#[derive(Clone, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct QualifiedName {
    pub schema: String,
    /// Empty for the schema itself.
    pub name: String,
    is_routine: bool,
}

impl QualifiedName {
    /// A table, view, index, sequence or type. They share one namespace.
    pub fn new(schema: &str, name: &str) -> Self {
        Self { schema: schema.into(), name: name.into(), is_routine: false }
    }

    /// The functions and procedures with one name.
    pub fn of_routine(schema: &str, name: &str) -> Self {
        Self { is_routine: true, ..Self::new(schema, name) }
    }

    pub fn of_schema(schema: &str) -> Self {
        Self::new(schema, "")
    }

    pub fn of_extension(name: &str) -> Self {
        Self::new(EXTENSIONS, name)
    }

    pub fn is_routine(&self) -> bool {
        self.is_routine
    }

    /// Another name in the same schema and namespace.
    pub fn beside(&self, name: &str) -> Self {
        Self { is_routine: self.is_routine, ..Self::new(&self.schema, name) }
    }

    /// The same name in another schema.
    pub fn in_schema(&self, schema: &str) -> Self {
        Self { is_routine: self.is_routine, ..Self::new(schema, &self.name) }
    }

    /// As SQL, always with the schema.
    pub fn to_sql(&self) -> String {
        format!("{}.{}", quote::name(&self.schema), quote::name(&self.name))
    }

    /// As stored SQL texts write it: without the schema if that is `public`.
    pub fn to_short_sql(&self) -> String {
        if self.schema == PUBLIC { quote::name(&self.name) } else { self.to_sql() }
    }

    /// Reads the result of [`Self::to_sql`] or [`Self::to_short_sql`].
    pub fn from_sql(text: &str) -> Self {
        let (schema, name) = name_parts(text);
        Self { schema: schema.unwrap_or_else(|| PUBLIC.into()), name, is_routine: false }
    }

    /// The stored form.
    pub fn encode(&self) -> String {
        self.stored_parts().concat()
    }

    /// Reads the stored form of any name but that of a routine.
    pub fn decode(stored: &str) -> Self {
        let (schema, name) = Self::split(stored);
        Self::new(schema, name)
    }

    pub fn decode_routine(stored: &str) -> Self {
        let (schema, name) = Self::split(stored);
        Self::of_routine(schema, name.strip_suffix(ROUTINE).unwrap_or(name))
    }

    /// Like [`Self::decode`], but borrows the schema and the name.
    pub fn split(stored: &str) -> (&str, &str) {
        stored.split_once(SEPARATOR).filter(|(schema, _)| *schema != PUBLIC).unwrap_or((PUBLIC, stored))
    }

    /// Whether the stored form can tell a schema with this name from the names of its objects.
    pub fn can_store_schema(schema: &str) -> bool {
        !schema.contains(SEPARATOR) && !schema.ends_with(ROUTINE)
    }

    fn stored_parts(&self) -> [&str; 4] {
        let (schema, separator) = if self.schema == PUBLIC { ("", "") } else { (&*self.schema, SEPARATOR) };
        [schema, separator, &self.name, if self.is_routine { ROUTINE } else { "" }]
    }
}

impl Ord for QualifiedName {
    fn cmp(&self, other: &Self) -> Ordering {
        let [own, other] = [self, other].map(|name| name.stored_parts().into_iter().flat_map(str::bytes));
        own.cmp(other)
    }
}

impl PartialOrd for QualifiedName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for QualifiedName {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for QualifiedName {}

impl From<String> for QualifiedName {
    fn from(stored: String) -> Self {
        Self::decode(&stored)
    }
}

impl From<QualifiedName> for String {
    fn from(name: QualifiedName) -> Self {
        name.encode()
    }
}

impl fmt::Display for QualifiedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&*self.schema, &*self.name) {
            (schema, "") => f.write_str(schema),
            (PUBLIC, name) => f.write_str(name),
            (schema, name) => write!(f, "{schema}.{name}"),
        }
    }
}

impl fmt::Debug for QualifiedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_stored_and_sorted_as_in_released_versions() {
        let all = [
            (QualifiedName::of_schema(PUBLIC), ""),
            (QualifiedName::of_extension("citext"), "pg_extension\u{1f}citext"),
            (QualifiedName::new(PUBLIC, "public\u{1f}t"), "public\u{1f}t"),
            (QualifiedName::new(PUBLIC, "shop"), "shop"),
            (QualifiedName::of_routine(PUBLIC, "shop"), "shop\u{1e}"),
            (QualifiedName::of_schema("shop"), "shop\u{1f}"),
            (QualifiedName::new("shop", "a.b"), "shop\u{1f}a.b"),
            (QualifiedName::of_routine("shop", "f"), "shop\u{1f}f\u{1e}"),
            (QualifiedName::new(PUBLIC, "shops"), "shops"),
        ];
        assert!(all.is_sorted_by(|(a, a_stored), (b, b_stored)| a < b && a_stored < b_stored));
        for (name, stored) in all {
            assert_eq!(name.encode(), stored);
            let decode = if name.is_routine() { QualifiedName::decode_routine } else { QualifiedName::decode };
            let decoded = decode(stored);
            assert_eq!((decoded.schema, decoded.name), (name.schema, name.name));
        }
    }

    #[test]
    fn people_and_sql_see_dots() {
        let (own, other) = (QualifiedName::new(PUBLIC, "T"), QualifiedName::new("my shop", "a.\"b"));
        assert_eq!(format!("{own} {other} {own:?}"), r#"T my shop.a."b "T""#);
        assert_eq!([own.to_short_sql(), own.to_sql()], [r#""T""#, r#"public."T""#]);
        for name in [own, other] {
            assert_eq!(QualifiedName::from_sql(&name.to_short_sql()), name);
        }
    }
}
