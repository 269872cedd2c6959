//! Functions that look something up in the system catalog: names, definitions, comments and privileges.

use super::{Argument, Scalar};
use crate::error::Failure;
use crate::names::all_parts;
use crate::system::references::Reference::{self, Relation, Role, Routine, Schema, Signature, Type};
use crate::system::references::relation_name;
use crate::system::{
    Class, FIRST, Item, Kind, Listing, NativeScalar, Reader, access, array, comments, constraints, definitions, keys,
    locks, routines, system_table, triggers, types, with_commas,
};
use crate::types::DataType::{self, Boolean, Integer, Oid, Text};
use crate::types::{Element, Value, Volatility};

type Result<T> = std::result::Result<T, Failure>;

const INTEGER: Argument = Argument::INTEGER;
const TEXT: Argument = Argument::TEXT;
const BOOLEAN: Argument = Argument::BOOLEAN;
/// A name or an OID.
const ANY: Argument = Argument::Any;
const ACL: Argument = Argument::Is(TEXTS);
const TEXTS: DataType = DataType::Array(Element::Text);
const BOOLEANS: DataType = DataType::Array(Element::Boolean);
const OIDS: DataType = DataType::Array(Element::Oid);

/// A table of functions. Each has one or more lists of parameters, and may have flags such as `total`. The
/// expressions after `..` are further entries.
macro_rules! lookups {
    (
        |$reader:ident, $args:ident|
        $($name:literal $([$($kind:ident),*])+ -> $result:ident $(, $flag:ident)* = $body:expr;)* .. $($other:expr,)*
    ) => {
        // The flags become one token tree, which can be repeated for each list of parameters.
        lookups!(@table $reader $args $(($name $([$($kind),*])+ $result ($($flag)*) $body))* .. $($other,)*)
    };
    (
        @table $reader:ident $args:ident
        $(($name:literal $([$($kind:ident),*])+ $result:ident $flags:tt $body:expr))* .. $($other:expr,)*
    ) => {
        &[$($(lookups!(@flags $flags Scalar::of_catalog($name, &[$($kind),*], $result, |listing, caller, args| {
            #[allow(unused_variables, reason = "one has no arguments")]
            let ($reader, $args) = (Reader { listing, caller }, Arguments(args));
            Ok(Into::into($body))
        })),)+)* $($other),*]
    };
    (@flags ($($flag:ident)*) $scalar:expr) => { $scalar$(.$flag())* };
}

/// A cast to a type such as `regclass` has two directions: from a name to the OID, and from an OID to the name. The first
/// one comes first, because it is also meant for a literal.
pub(super) static FUNCTIONS: &[Scalar] = lookups! {
    |reader, args|
    "regclass"[TEXT] -> Integer = Relation.must_find(&reader, args.text(0))?;
    "regclass"[INTEGER] -> Text = name(&reader, Relation, args.oid());
    "to_regclass"[TEXT] -> Integer = Relation.find(&reader, args.text(0));
    "regtype"[TEXT] -> Integer = Type.must_find(&reader, args.text(0))?;
    "regtype"[INTEGER] -> Text = name(&reader, Type, args.oid());
    "to_regtype"[TEXT] -> Integer = Type.find(&reader, args.text(0));
    "regnamespace"[TEXT] -> Integer = Schema.must_find(&reader, args.text(0))?;
    "regnamespace"[INTEGER] -> Text = name(&reader, Schema, args.oid());
    "to_regnamespace"[TEXT] -> Integer = Schema.find(&reader, args.text(0));
    "regrole"[TEXT] -> Integer = Role.must_find(&reader, args.text(0))?;
    "regrole"[INTEGER] -> Text = name(&reader, Role, args.oid());
    "to_regrole"[TEXT] -> Integer = Role.find(&reader, args.text(0));
    "regprocedure"[TEXT] -> Integer = Signature.must_find(&reader, args.text(0))?;
    "regprocedure"[INTEGER] -> Text = name(&reader, Signature, args.oid());
    "to_regprocedure"[TEXT] -> Integer = Signature.find(&reader, args.text(0));
    // The system tables have functions by name.
    "regproc"[TEXT] -> Text = args.text(0).trim_start_matches("pg_catalog.");
    "regproc"[INTEGER] -> Text = name(&reader, Routine, args.oid());
    "to_regproc"[TEXT] -> Integer = Routine.find(&reader, args.text(0));
    "oidvectortypes"[TEXT] -> Text =
        with_commas(args.text(0).split(' ').flat_map(str::parse).map(|oid| types::format(&reader, oid, None)));
    "pg_describe_object"[INTEGER, INTEGER, INTEGER] -> Text = description(&reader, args.oid(), args.integer(1));

    "pg_table_is_visible"[INTEGER] -> Boolean, total = relation_name(&reader, args.oid()).map(|name| reader.is_visible(&name));
    "pg_type_is_visible"[INTEGER] -> Boolean, total = types::find(&reader, args.oid()).map(|of| of.is_visible(&reader));
    "pg_function_is_visible"[INTEGER] -> Boolean, total =
        reader.item(args.oid()).map(|item| reader.is_visible(&item.name)).or((args.oid() < FIRST).then_some(true));
    "pg_my_temp_schema"[] -> Oid = *reader.temporary.as_ref().and_then(|own| reader.schemas.get(own)).unwrap_or(&0);
    "pg_is_other_temp_schema"[INTEGER] -> Boolean =
        reader.around(args.oid()).is_some_and(|item| reader.is_of_others(item.schema()));

    "pg_get_expr"[TEXT, INTEGER][TEXT, INTEGER, BOOLEAN] -> Text, total =
        reader.expression(reader.item(args.integer(1)).and_then(Item::table_or_domain), args.text(0), args.is_pretty())?;
    "pg_get_indexdef"[INTEGER][INTEGER, INTEGER, BOOLEAN] -> Text, total = index(reader, args)?;
    "pg_get_constraintdef"[INTEGER][INTEGER, BOOLEAN] -> Text, total =
        constraints::find(&reader, args.oid()).map(|found| found.definition(reader, args.is_pretty())).transpose()?;
    "pg_get_viewdef"[ANY][ANY, BOOLEAN][ANY, INTEGER] -> Text = match args.relation(&reader)? {
        Some(Item { view: Some(view), .. }) => Some(reader.query(view)? + ";"),
        _ => None,
    };
    "pg_get_triggerdef"[INTEGER][INTEGER, BOOLEAN] -> Text = triggers::definition(reader, args.oid(), args.is_pretty())?;
    "pg_get_functiondef"[INTEGER] -> Text = routines::definition(reader, args.oid())?;
    "pg_get_function_sqlbody"[INTEGER] -> Text = routines::sql_body(reader, args.oid())?;
    "pg_get_function_arguments"[INTEGER] -> Text, total = routines::arguments(reader, args.oid(), true)?;
    "pg_get_function_identity_arguments"[INTEGER] -> Text = routines::arguments(reader, args.oid(), false)?;
    "pg_get_function_result"[INTEGER] -> Text, total = routines::result(&reader, args.oid());
    "pg_sequence_last_value"[ANY] -> Integer = match args.relation(&reader)? {
        Some(Item { kind: Kind::Sequence(sequence), .. }) => definitions::last_value(reader, sequence)?,
        _ => None,
    };
    "obj_description"[INTEGER][INTEGER, TEXT] -> Text, total = comment(&reader, args);
    "col_description"[INTEGER, INTEGER] -> Text, total = comment(&reader, args);

    "pg_get_userbyid"[INTEGER] -> Text, total =
        reader.role_name(args.oid()).map_or_else(|| format!("unknown (OID={})", args.oid()), String::from);
    "acldefault"[TEXT, INTEGER] -> TEXTS = reader.default_acl(args.text(0), args.integer(1));
    "acl grantor"[ACL] -> OIDS = access::exploded(&reader, args.0[0], 0);
    "acl grantee"[ACL] -> OIDS = access::exploded(&reader, args.0[0], 1);
    "acl privilege_type"[ACL] -> TEXTS = access::exploded(&reader, args.0[0], 2);
    "acl is_grantable"[ACL] -> BOOLEANS = access::exploded(&reader, args.0[0], 3);
    "has_table_privilege"[ANY, TEXT][ANY, ANY, TEXT] -> Boolean, total =
        access::on_object(reader, args.0, Relation, "SELECT INSERT UPDATE DELETE TRUNCATE REFERENCES TRIGGER RULE")?;
    "has_sequence_privilege"[ANY, TEXT][ANY, ANY, TEXT] -> Boolean =
        access::on_object(reader, args.0, Relation, "SELECT UPDATE USAGE")?;
    "has_schema_privilege"[ANY, TEXT][ANY, ANY, TEXT] -> Boolean, total =
        access::on_object(reader, args.0, Schema, "CREATE USAGE")?;
    "has_function_privilege"[ANY, TEXT][ANY, ANY, TEXT] -> Boolean =
        access::on_object(reader, args.0, Signature, "EXECUTE")?;
    "has_type_privilege"[ANY, TEXT][ANY, ANY, TEXT] -> Boolean = access::on_object(reader, args.0, Type, "USAGE")?;
    "has_any_column_privilege"[ANY, TEXT][ANY, ANY, TEXT] -> Boolean = access::on_columns(reader, args.0, 1)?;
    "has_column_privilege"[ANY, ANY, TEXT][ANY, ANY, ANY, TEXT] -> Boolean = access::on_columns(reader, args.0, 2)?;
    "has_database_privilege"[ANY, TEXT][ANY, ANY, TEXT] -> Boolean = access::on_database(reader, args.0)?;
    "row_security_active"[ANY] -> Boolean = match args.relation(&reader)?.and_then(Item::table) {
        Some(table) => reader.caller.catalog()?.row_security(table)?.is_some(),
        None => false,
    };
    "pg_has_role"[ANY, TEXT][ANY, ANY, TEXT] -> Boolean = access::on_role(reader, args.0)?;
    ..
    Scalar::of_catalog("format_type", &[INTEGER, INTEGER], Text, |listing, _, args| match args {
        [Value::Integer(oid), Value::Integer(modifier)] => Ok(types::format(listing, *oid, Some(*modifier)).into()),
        [Value::Integer(oid), _] => Ok(types::format(listing, *oid, None).into()),
        _ => Ok(Value::Null),
    }).total()
    .with_nulls(),
    Scalar::of_catalog("pg_blocking_pids", &[INTEGER], DataType::Array(Element::Integer), |listing, _, args| {
        Ok(args.first().map_or(Value::Null, |session| locks::blocking(listing, session)))
    }).shows_locks(),
    Scalar::new("parse_ident", &[TEXT], TEXTS, |args| Ok(array(all_parts(Arguments(args).text(0))))),
};

/// An argument that is left out is 0, empty or false.
#[derive(Clone, Copy)]
struct Arguments<'a>(&'a [&'a Value]);

impl<'a> Arguments<'a> {
    fn integer(self, at: usize) -> i64 {
        if let Some(Value::Integer(n)) = self.0.get(at) { *n } else { 0 }
    }

    fn text(self, at: usize) -> &'a str {
        if let Some(Value::Text(text)) = self.0.get(at) { text } else { "" }
    }

    fn oid(self) -> i64 {
        self.integer(0)
    }

    fn is_pretty(self) -> bool {
        matches!(self.0.last(), Some(Value::Boolean(true)))
    }

    fn relation(self, listing: &Listing) -> Result<Option<&Item>> {
        Ok(listing.item(if self.text(0).is_empty() {
            self.oid()
        } else {
            Relation.must_find(listing, self.text(0))?
        }))
    }
}

/// The name of what an OID stands for, or the OID itself if there is nothing.
fn name(listing: &Listing, kind: Reference, oid: i64) -> String {
    kind.name(listing, oid).unwrap_or_else(|| if oid == 0 { "-".into() } else { oid.to_string() })
}

/// The kind and the name of an object that is no part of a table, or of an index.
fn description(listing: &Listing, class: i64, oid: i64) -> Option<String> {
    let relation = match listing.item(oid).map(|item| (&item.kind, &item.view)) {
        None if oid >= FIRST => "index",
        Some((Kind::Sequence(_), _)) => "sequence",
        Some((Kind::View, _)) => "view",
        Some((_, Some(_))) => "materialized view",
        _ => "table",
    };
    let kinds = [
        (Class::Relation, Relation, relation),
        (Class::Type, Type, "type"),
        (Class::Routine, Signature, "function"),
        (Class::Schema, Schema, "schema"),
    ];
    let (_, kind, word) = kinds.into_iter().find(|(own, ..)| *own as i64 == class)?;
    Some(format!("{word} {}", kind.name(listing, oid)?))
}

/// The second argument is the number of a column, or the system table that lists the object.
fn comment<'l>(listing: &'l Listing, args: Arguments<'_>) -> Option<&'l str> {
    let (class, text) = comments::find(listing, args.oid(), args.integer(1))?;
    (args.text(1).is_empty() || system_table(None, args.text(1))?.oid == *class as i64).then_some(text)
}

/// `pg_get_indexdef`: the whole definition, or one column.
fn index(reader: Reader<'_>, args: Arguments<'_>) -> Result<Option<String>> {
    let Some(key) = keys::find(&reader, args.oid()) else { return Ok(None) };
    let part = key.all_parts().zip(1..).find(|(_, number)| *number == args.integer(1));
    Ok(Some(match part {
        Some((part, _)) => key.part(reader, part, args.is_pretty())?,
        None if args.integer(1) == 0 => key.definition(reader, args.is_pretty())?,
        None => String::new(),
    }))
}

impl NativeScalar for Scalar {
    fn name(&self) -> &'static str {
        self.name
    }

    fn parameter_types(&self) -> Vec<i64> {
        let oid = |argument| match argument {
            Argument::Is(datatype) => datatype.oid().into(),
            Argument::Any | Argument::Common => types::ANY_ELEMENT,
            Argument::Array => types::ANY_ARRAY,
        };
        self.parameters().map(oid).collect()
    }

    fn result_type(&self) -> Option<DataType> {
        self.returns()
    }

    fn is_built_in(&self) -> bool {
        Scalar::is_built_in(self)
    }

    fn is_strict(&self) -> bool {
        Scalar::is_strict(self)
    }

    fn volatility(&self) -> Volatility {
        Scalar::volatility(self)
    }
}
