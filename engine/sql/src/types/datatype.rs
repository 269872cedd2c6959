//! The types of columns and expressions, and which of them convert to which.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The setting `dialect`: what the names of number types and the literals of numbers mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Dialect {
    /// All integers and floats have 64 bits, and `0.1` is a float.
    #[default]
    Orrery,
    Postgres,
}

macro_rules! types {
    ($($old:ident = $old_name:literal,)* ; $($(#[$doc:meta])* $new:ident $(($field:ident: $of:ty))? = $name:literal,)*) => {
        /// The type of a column or an expression. The catalog stores a variant as its position, so new ones go to the end.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub enum DataType {
            $($old,)*
            Array(Element),
            $($(#[$doc])* $new $(($of))?,)*
        }

        /// The type of the elements of an array: any type but an array.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub enum Element {
            $($old,)*
            $($new $(($of))?,)*
        }

        impl DataType {
            /// The type of arrays of this type; `None` if it is one already.
            pub fn array(self) -> Option<Self> {
                Some(Self::Array(match self {
                    $(Self::$old => Element::$old,)*
                    $(Self::$new $(($field))? => Element::$new $(($field))?,)*
                    Self::Array(_) => return None,
                }))
            }
        }

        impl From<Element> for DataType {
            fn from(element: Element) -> Self {
                match element {
                    $(Element::$old => Self::$old,)*
                    $(Element::$new $(($field))? => Self::$new $(($field))?,)*
                }
            }
        }

        impl fmt::Display for DataType {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self {
                    $(Self::$old => $old_name,)*
                    $(Self::$new { .. } => $name,)*
                    Self::Array(element) => return write!(f, "{}[]", Self::from(*element)),
                })
            }
        }
    };
}

types! {
    Boolean = "BOOLEAN",
    Integer = "INTEGER",
    Float = "FLOAT",
    Text = "TEXT",
    ;
    /// An `Integer` within 16 bits instead of 64.
    Int2 = "SMALLINT",
    /// An `Integer` within 32 bits.
    Int4 = "INT4",
    Real = "REAL",
    Numeric = "NUMERIC",
    /// A `Text` without spaces at its end. Results are padded to this length.
    Char(length: u32) = "CHAR",
    Date = "DATE",
    Time = "TIME",
    Timestamp = "TIMESTAMP",
    TimestampTz = "TIMESTAMPTZ",
    Interval = "INTERVAL",
    Uuid = "UUID",
    Bytes = "BYTEA",
    Json = "JSON",
    Jsonb = "JSONB",
    /// With the number of the type in the catalog.
    Enum(id: u32) = "ENUM",
    /// A row value. No column of a table has this type.
    Record = "RECORD",
    /// An `Integer` of 32 bits without a sign, for the system tables.
    Oid = "OID",
    /// A `Text` of at most one character, for the system tables.
    Letter = "\"CHAR\"",
    TsVector = "TSVECTOR",
    TsQuery = "TSQUERY",
    Inet = "INET",
    Cidr = "CIDR",
    CiText = "CITEXT",
    Xml = "XML",
    Ltree = "LTREE",
    TimeTz = "TIMETZ",
    /// CHAR without a length, whose values keep their trailing spaces. Comparisons ignore these.
    Padded = "BPCHAR",
}

impl Dialect {
    pub(crate) const ALL: [Self; 2] = [Self::Orrery, Self::Postgres];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Orrery => "orrery",
            Self::Postgres => "postgresql",
        }
    }

    /// The type that stands for one of PostgreSQL.
    pub(crate) fn type_for(self, datatype: DataType) -> DataType {
        datatype.map(|datatype| match (self, datatype) {
            (Self::Postgres, _) => datatype,
            (Self::Orrery, DataType::Real) => DataType::Float,
            (Self::Orrery, _) => datatype.widest(),
        })
    }
}

impl DataType {
    /// A special-purpose type by its name. A domain or an enum of that name comes first: it may be older than the type.
    pub(crate) fn special(name: &str) -> Option<Self> {
        Some(match name {
            "tsvector" => Self::TsVector,
            "tsquery" => Self::TsQuery,
            "inet" => Self::Inet,
            "cidr" => Self::Cidr,
            "citext" => Self::CiText,
            "xml" => Self::Xml,
            "ltree" => Self::Ltree,
            "timetz" => Self::TimeTz,
            _ => return None,
        })
    }

    /// The type of the elements of an array. Any other type is its own.
    #[must_use]
    pub fn element(self) -> Self {
        if let Self::Array(element) = self { element.into() } else { self }
    }

    pub fn is_array(self) -> bool {
        matches!(self, Self::Array(_))
    }

    fn map(self, f: impl Fn(Self) -> Self) -> Self {
        if self.is_array() { f(self.element()).array().expect("an element is no array") } else { f(self) }
    }

    /// The type that the values have by themselves, without a limit of their range or length.
    #[inline]
    pub(crate) fn widest(self) -> Self {
        self.map(|datatype| match datatype {
            Self::Int2 | Self::Int4 | Self::Oid => Self::Integer,
            Self::Char(_) | Self::Letter => Self::Text,
            other => other,
        })
    }

    pub(crate) fn is_integer(self) -> bool {
        matches!(self, Self::Oid | Self::Int2 | Self::Int4 | Self::Integer)
    }

    pub fn is_number(self) -> bool {
        self.is_integer() || matches!(self, Self::Numeric | Self::Real | Self::Float)
    }

    /// Whether it is one of the four types that keys hold in a form that can be decoded.
    pub(crate) fn is_basic(self) -> bool {
        matches!(self, Self::Boolean | Self::Integer | Self::Float | Self::Text)
    }

    /// Whether the text of a value can depend on the time zone.
    pub(crate) fn has_zone(self) -> bool {
        matches!(self.element(), Self::TimestampTz | Self::Record)
    }

    /// Whether the text of a value can depend on the time zone or on the [`Style`](super::Style) of a session.
    pub(crate) fn has_style(self) -> bool {
        self.has_zone() || matches!(self.element(), Self::Interval | Self::Bytes)
    }

    /// The cost of the implicit cast to a type, if there is one. A call chooses the signature with the least sum.
    pub(crate) fn cost_to(self, to: Self) -> Option<usize> {
        Some(match (self, to) {
            _ if self == to => 0,
            (Self::Int2, Self::Int4) | (Self::Int2 | Self::Int4, Self::Integer) | (Self::Char(_), Self::Text) => 0,
            (Self::Int2 | Self::Int4, Self::Oid) | (Self::Letter, Self::Text) => 0,
            (Self::Oid, _) => Self::Integer.cost_to(to)?,
            (Self::Char(a), Self::Char(b)) if a < b => 0,
            (Self::Int2 | Self::Int4 | Self::Integer | Self::Real, Self::Float) | (Self::Date, Self::TimestampTz) => 1,
            (Self::Int2 | Self::Int4 | Self::Integer, Self::Numeric) | (Self::Date, Self::Timestamp) => 2,
            (Self::Numeric, Self::Float) | (Self::Timestamp, Self::TimestampTz) | (Self::Time, Self::Interval) => 4,
            (Self::Int2 | Self::Int4 | Self::Integer | Self::Numeric, Self::Real) => 5,
            (Self::Cidr, Self::Inet) | (Self::CiText, Self::Text) => 1,
            (Self::Padded, Self::Text) | (Self::Char(_), Self::Padded) => 1,
            (Self::Time, Self::TimeTz) => 5,
            (Self::Array(_), Self::Array(_)) => self.element().cost_to(to.element())?,
            _ => return None,
        })
    }

    /// The one of two types to which the other one converts implicitly.
    pub(crate) fn common(self, other: Self) -> Option<Self> {
        self.cost_to(other).map(|_| other).or_else(|| other.cost_to(self).map(|_| self))
    }

    /// Whether a value can be stored in a column without a CAST.
    pub(crate) fn assigns_to(self, to: Self) -> bool {
        match (self, to) {
            (Self::Array(_), Self::Array(_)) => self.element().assigns_to(to.element()),
            (_, Self::Text | Self::Char(_) | Self::Padded)
            | (Self::Char(_) | Self::Padded, Self::CiText)
            | (Self::TimestampTz, Self::TimeTz)
            | (Self::Json | Self::Jsonb, Self::Json | Self::Jsonb)
            | (Self::Timestamp | Self::TimestampTz, Self::Time) => true,
            _ => self.common(to).is_some(),
        }
    }

    /// Whether CAST converts to a type.
    pub(crate) fn casts_to(self, to: Self) -> bool {
        match (self.widest(), to.widest()) {
            (Self::Array(_), Self::Array(_)) => self.element().casts_to(to.element()),
            (Self::Text | Self::CiText | Self::Padded, _)
            | (_, Self::CiText)
            | (Self::Boolean, Self::Integer)
            | (Self::Integer | Self::Jsonb, Self::Boolean) => true,
            (from, to) => from.assigns_to(to) || from == Self::Jsonb && to.is_number(),
        }
    }
}
