//! Finds the objects that refer to another one, without reading all the others.
//!
//! Each reference has a key: the byte 8, its [`Referent`], and the name of the referring object. [`put`](super::put) and
//! [`remove`](super::remove) keep these keys right. Foreign keys need none, because both of their tables list them. Each
//! object also refers to its own number and names, so that the system tables can find it by these.
//!
//! Earlier versions have stored no such keys. So they are only used once the key that is just the byte 8 says that
//! [`complete`] has added the missing ones. Until then, any object may refer to any other.

use std::collections::BTreeSet;
use std::ops::Bound;

use serde::Serialize;

use super::{Catalog, Object, Result, View, object_key};
use crate::names::{QualifiedName, TEMPORARY};
use crate::schema::{Column, Declared, Table};
use crate::syntax::ast::Expr;
use crate::syntax::parse_expression;
use crate::types::{DataType, Value};
use engine_mvcc::{Read, Transaction};
use engine_storage::encoding::{keycode, value};

const REFERRERS: u8 = 8;
/// The value of the key that is just [`REFERRERS`]. An empty one is from before [`Referent::Own`] and the variants after it.
const COMPLETE: &[u8] = &[1];

/// What an object refers to. The variants are stored by position.
#[derive(Serialize)]
pub(crate) enum Referent {
    /// A relation that a view reads, a type in the signature of a routine, an object that its `RETURN` names, or a sequence that
    /// a default draws from.
    Name(QualifiedName),
    /// The table that owns a sequence, or an enum in the signature of a routine.
    Id(u32),
    /// A table has policies. Only binding them tells what they refer to.
    Unknown,
    /// The number of the object itself.
    Own(u32),
    /// The name of the object or of one of its indexes, without the schema.
    Called(String),
    /// The object is a schema or an extension, or makes a temporary schema exist.
    Namespaces,
}

impl Referent {
    /// No prefix begins with another.
    fn prefix(&self) -> Result<Vec<u8>> {
        Ok(value::serialize(&(REFERRERS, self))?)
    }
}

/// The sequence whose next value is the default of a column.
pub(crate) fn drawn_sequence(column: &Column) -> Option<QualifiedName> {
    // This saves parsing the others.
    let text = column.default.as_deref().filter(|text| text.contains('\'') || text.contains('$'))?;
    let Ok(Expr::Call(mut call)) = parse_expression(text) else { return None };
    while call.name == "nextval" || call.name == "regclass" {
        match call.args.pop()? {
            Expr::Call(inner) => call = inner,
            Expr::Literal(Value::Text(name)) => return Some(QualifiedName::from_sql(&name)),
            _ => break,
        }
    }
    None
}

fn referents(object: &Object) -> Vec<Referent> {
    let shapes = View::of(object).into_iter().flat_map(|view| view.shapes);
    let mut referents: Vec<Referent> = shapes.map(|(name, _)| Referent::Name(name)).collect();
    match object {
        Object::Table(table) => {
            referents.extend(table.columns.iter().filter_map(drawn_sequence).map(Referent::Name));
            referents.extend((!table.policies().is_empty()).then_some(Referent::Unknown));
        }
        Object::Sequence(sequence) => referents.extend(sequence.owner.map(|(table, _)| Referent::Id(table))),
        Object::Routines(all) => {
            let named = all.iter().flat_map(|routine| routine.binding.objects());
            referents.extend(named.map(|(name, _)| Referent::Name(name.clone())));
            let parameters = all.iter().flat_map(|routine| &routine.parameters).map(|parameter| &parameter.datatype);
            for declared in parameters.chain(all.iter().flat_map(|routine| &routine.returns)) {
                referents.extend(match declared {
                    Declared::Domain(name) | Declared::Row(name) => Some(Referent::Name(name.clone())),
                    Declared::Plain(datatype) if let DataType::Enum(id) = datatype.element() => Some(Referent::Id(id)),
                    _ => None,
                });
            }
        }
        _ => {}
    }
    referents
}

/// What finds the object itself. An index is found with its table.
fn identities(name: &QualifiedName, object: &Object) -> Vec<Referent> {
    let mut identities = Vec::from_iter(object.id().map(Referent::Own));
    match object {
        Object::Index(_) => return identities,
        Object::Table(table) => identities.extend(table.index_names().map(Referent::Called)),
        Object::Routines(all) => identities.extend(all.iter().map(|routine| Referent::Own(routine.id))),
        _ => {}
    }
    identities.push(Referent::Called(name.name.clone()));
    if matches!(object, Object::Schema(_) | Object::Extension(..)) || name.schema.starts_with(TEMPORARY) {
        identities.push(Referent::Namespaces);
    }
    identities
}

/// The keys of the references that an object makes.
fn keys(name: &QualifiedName, object: Option<&Object>) -> Result<BTreeSet<Vec<u8>>> {
    let key = |referent: Referent| Ok([referent.prefix()?, name.encode().into_bytes()].concat());
    object
        .into_iter()
        .flat_map(|object| referents(object).into_iter().chain(identities(name, object)))
        .map(key)
        .collect()
}

/// Replaces the references of a stored object by those of its next form, if it has one.
pub(super) fn update(txn: &mut dyn Transaction, name: &QualifiedName, new: Option<&Object>) -> Result<()> {
    // The caller writes the object, which the commit validates.
    let old = txn.read(&object_key(&name.encode()), Read::Data)?.map(|bytes| Object::decode(&bytes)).transpose()?;
    let (old, new) = (keys(name, old.as_ref())?, keys(name, new)?);
    old.difference(&new).try_for_each(|key| txn.delete(key.clone()))?;
    Ok(new.difference(&old).try_for_each(|key| txn.set(key.clone(), Vec::new()))?)
}

/// It never becomes false again, and neither answer is wrong, so the commit need not validate it.
pub(crate) fn is_complete(txn: &dyn Transaction) -> Result<bool> {
    Ok(txn.read(&[REFERRERS], Read::Data)?.as_deref() == Some(COMPLETE))
}

/// Stores the references of all objects, once in the life of a database.
pub(crate) fn complete(txn: &mut dyn Transaction) -> Result<()> {
    if is_complete(txn)? {
        return Ok(());
    }
    let objects = Catalog::new(txn).objects(Read::Schema)?;
    for (name, object) in objects {
        keys(&name, Some(&object))?.into_iter().try_for_each(|key| txn.set(key, Vec::new()))?;
    }
    Ok(txn.set(vec![REFERRERS], COMPLETE.to_vec())?)
}

impl Catalog<'_> {
    /// The objects that may refer to something, by name. Like [`Catalog::objects`], this locks none of them.
    pub fn referrers(&self, referent: &Referent, read: Read) -> Result<Vec<(QualifiedName, Object)>> {
        self.referrers_from("", referent, read)
    }

    /// Like [`Catalog::referrers`], but may leave out those whose stored names have another start.
    fn referrers_from(&self, start: &str, referent: &Referent, read: Read) -> Result<Vec<(QualifiedName, Object)>> {
        if !is_complete(self.txn)? {
            return self.objects(read);
        }
        let (prefix, mut objects) = (referent.prefix()?, Vec::new());
        for pair in self.txn.scan(keycode::prefix_range(&[&prefix, start.as_bytes()].concat()), read)? {
            let key = object_key(&String::from_utf8_lossy(&pair?.0[prefix.len()..]));
            objects.extend(self.objects_in((Bound::Included(key.clone()), Bound::Included(key)), read)?);
        }
        Ok(objects)
    }

    /// The table whose primary key has a name. Such a key is no object, because it needs no index.
    pub fn table_of_key(&self, key: &QualifiedName) -> Result<Option<Table>> {
        // The schemas of a thousand tenants can each have a key of this name.
        let in_schema = QualifiedName::new(&key.schema, "").encode();
        let named = self.referrers_from(&in_schema, &Referent::Called(key.name.clone()), Read::Data)?;
        let has_it =
            |table: &Table| !table.primary_key.is_empty() && table.name_of_part(&table.primary_key_name()) == *key;
        Ok(named.into_iter().find_map(|(_, object)| match object {
            Object::Table(table) if has_it(&table) => Some(table),
            _ => None,
        }))
    }

    /// Whether [`Catalog::referrers`] finds an object for all that it refers to.
    pub fn knows_references(&self, name: &QualifiedName, object: &Object) -> Result<bool> {
        for key in keys(name, Some(object))? {
            if self.txn.read(&key, Read::Data)?.is_none() {
                return Ok(!is_complete(self.txn)?);
            }
        }
        Ok(true)
    }
}
