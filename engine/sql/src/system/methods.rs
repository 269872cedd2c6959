//! Access methods and operator classes. They only describe indexes: all that are built have the same structure.

use std::sync::LazyLock;

use super::{Known, OWNER, PG_CATALOG, types};
use crate::types::DataType;

/// The name, the OID and the handler.
const METHODS: [(&str, i64, &str); 7] = [
    ("heap", 2, "heap_tableam_handler"),
    ("btree", 403, "bthandler"),
    ("hash", 405, "hashhandler"),
    ("gist", 783, "gisthandler"),
    ("gin", 2_742, "ginhandler"),
    ("brin", 3_580, "brinhandler"),
    ("spgist", 4_000, "spghandler"),
];

struct Class {
    oid: i64,
    method: &'static str,
    name: &'static str,
    /// The OID of its type.
    of: i64,
    is_default: bool,
}

static CLASSES: LazyLock<Vec<Class>> = LazyLock::new(|| {
    let class = |method, word: &'static str| {
        let mut parts = word.trim_end_matches('?').split(':');
        let (name, oid, of) = (parts.next()?, parts.next()?.parse().ok()?, types::named(parts.next()?)?.oid);
        Some(Class { oid, method, name, of, is_default: !word.ends_with('?') })
    };
    let paragraphs = include_str!("classes.txt").split("\n\n").skip(1).filter_map(|text| text.split_once('\n'));
    let all = paragraphs.flat_map(|(method, words)| words.split_whitespace().map(move |word| class(method, word)));
    all.collect::<Option<_>>().expect("a name, an OID and a type")
});

pub(super) fn method(name: &str) -> i64 {
    METHODS.iter().find(|(own, ..)| *own == name).map_or(0, |(_, oid, _)| *oid)
}

/// The OID of the operator class with a name, or else of the default one for a type; 0 if there is none.
pub(super) fn class(method: &str, name: Option<&str>, datatype: DataType) -> i64 {
    let of = match datatype {
        DataType::Array(_) => types::ANY_ARRAY,
        DataType::Enum(_) => types::ANY_ENUM,
        DataType::Cidr => DataType::Inet.oid().into(),
        other => other.oid().into(),
    };
    let fits = |class: &Class| name.map_or(class.is_default && class.of == of, |name| class.name == name);
    CLASSES.iter().find(|class| fits(class) && class.method == method).map_or(0, |class| class.oid)
}

/// `pg_am`.
pub(super) fn methods() -> Vec<Known> {
    let row = |(name, oid, handler)| {
        row! { oid: oid, amname: name, amhandler: handler, amtype: if name == "heap" { "t" } else { "i" } }
    };
    METHODS.map(row).into()
}

/// `pg_opclass`.
pub(super) fn classes() -> Vec<Known> {
    let row = |class: &Class| {
        row! {
            oid: class.oid, opcmethod: method(class.method), opcname: class.name, opcnamespace: PG_CATALOG,
            opcowner: OWNER, opcfamily: class.oid, opcintype: class.of, opcdefault: class.is_default,
        }
    };
    CLASSES.iter().map(row).collect()
}

/// `pg_opfamily`. Each class is a family of its own, with the same name and OID.
pub(super) fn families() -> Vec<Known> {
    let row = |class: &Class| {
        row! {
            oid: class.oid, opfmethod: method(class.method), opfname: class.name, opfnamespace: PG_CATALOG,
            opfowner: OWNER,
        }
    };
    CLASSES.iter().map(row).collect()
}
