//! The catalog: tables, views, indexes, sequences and types, stored as keys of the versioned store. DDL is therefore as transactional
//! as DML, and time travel shows the schema of its time.
//!
//! | key | value |
//! |---|---|
//! | `0` | the number of the next table |
//! | `1`, [name](QualifiedName) | an [`Object`] |
//! | `2`, … | rows and index entries: see [`crate::schema::keys`] |
//! | `3`, table number | the statistics that ANALYZE collected |
//! | `4`, enum number | its labels |
//! | `5`, number of an object | its owner, grants and comments |
//! | `6`, name | a role |
//! | `7`, number of a role | its password |
//! | `8`, … | which objects [refer](referrers) to which |
//! | `9`, table number, index id | how far an unfinished index [is filled](progress) |
//! | `10`, number of a role | the [defaults] of its sessions |
//! | `30`, table number | the [statistics that a node collected](estimates) |
//!
//! The objects of a schema share one namespace. Catalog reads are [`Read::Schema`], which every
//! commit validates, so no statement outruns a schema change. A [`Catalog`] also records what it reads: a cached plan
//! is valid as long as these keys keep their values.

mod bodies;
mod caller;
pub(crate) mod checks;
mod defaults;
mod definitions;
pub(crate) mod estimates;
mod object;
mod passwords;
mod policies;
mod present;
mod privileges;
mod progress;
mod read_only;
pub(crate) mod referrers;
mod resolve;
mod saslprep;
pub(crate) mod statistics;
mod usage;
mod verifier;
mod viewer;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Failure, SqlState};
use crate::names::QualifiedName;
use crate::names::spelling::nearest;
use crate::schema::{Options, Table};
use crate::settings::Variables;
use crate::settings::meter::Meter;
use crate::syntax::ast;
use crate::types::Dialect;
use engine_mvcc::locks::Entry;
use engine_mvcc::space::{self, OBJECT, SCHEMA};
use engine_mvcc::{Isolation, Read, Transaction};
use engine_storage::KeyRange;
use engine_storage::encoding::{keycode, value};

pub(crate) use caller::Caller;
pub(crate) use defaults::Defaults;
pub(crate) use definitions::Enumeration;
pub(crate) use object::Object;
pub use object::stored_table;
pub use passwords::Account;
pub(crate) use policies::Enforced;
pub(crate) use present::{Age, holds_today};
pub(crate) use privileges::{EVERYBODY, MONITOR, Properties, Role, WITHHELD, has_privileges};
pub(crate) use progress::Progress;
pub(crate) use read_only::is_read_only_in;
pub(crate) use referrers::Referent;
pub(crate) use resolve::Mention;
pub use saslprep::prepare_password;
pub use statistics::{ColumnStatistics, Statistics};
pub use verifier::Verifier;
pub(crate) use viewer::Viewer;

const NEXT_TABLE: &[u8] = &[SCHEMA];

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct View {
    /// Unique among tables and views.
    pub id: u32,
    pub name: QualifiedName,
    pub columns: Vec<String>,
    pub query: String,
    /// The tables and views that the query reads, each with its number of columns when the view was created. `*` in
    /// the query still stands for these columns only.
    pub shapes: Vec<(QualifiedName, usize)>,
    #[serde(skip)]
    pub dialect: Dialect,
}

impl View {
    /// The definition of a view or of a materialized view.
    pub fn of(object: &Object) -> Option<Self> {
        match object {
            Object::View(view) => Some(view.clone()),
            Object::Table(table @ Table { id, columns, dialect, extras, .. }) => {
                let view = extras.view.as_ref()?;
                let (query, shapes) = (view.query.clone(), view.relations());
                let columns =
                    columns.iter().filter(|column| !column.dropped).map(|column| column.name.clone()).collect();
                Some(Self { id: *id, name: table.qualified_name(), columns, query, shapes, dialect: *dialect })
            }
            _ => None,
        }
    }
}

/// An object that FROM can read.
#[derive(Clone, Debug)]
pub(crate) enum Relation {
    Table(Arc<Table>),
    View(Arc<View>),
}

impl Relation {
    /// `None` for another kind of object.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>> {
        Ok(match Object::decode(bytes)? {
            Object::Table(table) => Some(Self::Table(Arc::new(table))),
            Object::View(view) => Some(Self::View(Arc::new(view))),
            _ => None,
        })
    }

    pub fn table(&self) -> Option<&Table> {
        match self {
            Self::Table(table) => Some(table),
            Self::View(_) => None,
        }
    }

    pub fn id(&self) -> u32 {
        match self {
            Self::Table(table) => table.id,
            Self::View(view) => view.id,
        }
    }
}

/// The catalog keys that a plan was made from, with their values at that time; `None` for an absent key.
pub(crate) type Seen = Vec<(Vec<u8>, Option<Vec<u8>>)>;

/// The schema as a transaction sees it.
pub(crate) struct Catalog<'a> {
    txn: &'a dyn Transaction,
    seen: RefCell<Seen>,
    relations: RefCell<BTreeMap<QualifiedName, Relation>>,
    /// `None` searches `public` only, and may do everything.
    variables: Option<&'a Variables>,
    /// Counts the work of binding.
    meter: Option<&'a Meter>,
    /// Whether names come from a stored text, where they have their schema unless that is `public`.
    is_in_stored: Cell<bool>,
    /// Whether temporary tables come last in a search path that has no place for them.
    has_temporary_last: Cell<bool>,
    /// The role whose privileges count instead of the session's.
    deputy: RefCell<Option<Role>>,
    /// The number of the innermost view whose query is being bound.
    view: Cell<Option<u32>>,
    /// Whether that view has used a right of its owner that the user lacks. Only the past asks for it, see [`present`].
    is_lent: Cell<bool>,
    /// See [`Catalog::has_mixed_times`].
    has_mixed_times: Cell<bool>,
    /// Where a text names objects, while somebody wants to know.
    pub mentions: RefCell<Option<Vec<Mention>>>,
}

type Result<T> = std::result::Result<T, Failure>;

impl<'a> Catalog<'a> {
    pub fn new(txn: &'a dyn Transaction) -> Self {
        Self::of_session(txn, None)
    }

    /// With the search path and the user of a session.
    pub fn of_session(txn: &'a dyn Transaction, variables: Option<&'a Variables>) -> Self {
        Self {
            txn,
            seen: RefCell::default(),
            relations: RefCell::default(),
            variables,
            meter: variables.and_then(Variables::meter),
            is_in_stored: Cell::default(),
            has_temporary_last: Cell::default(),
            deputy: RefCell::default(),
            view: Cell::default(),
            is_lent: Cell::default(),
            has_mixed_times: Cell::default(),
            mentions: RefCell::default(),
        }
    }

    pub fn meter(&self) -> Option<&'a Meter> {
        self.meter
    }

    /// The settings of the session, if the catalog serves one.
    pub fn variables(&self) -> Option<&'a Variables> {
        self.variables
    }

    pub fn txn(&self) -> &'a dyn Transaction {
        self.txn
    }

    /// The isolation level of the transaction, and whether it is read-only.
    pub fn modes(&self) -> (Isolation, bool) {
        self.txn.modes()
    }

    /// The figures of the storage, each with its name.
    pub(crate) fn storage(&self) -> Result<Vec<(String, String)>> {
        let mut rows = self.txn.storage()?.rows();
        rows.extend(self.txn.lsm_use().into_iter().flat_map(engine_storage::LsmUse::rows));
        Ok(rows)
    }

    /// The content of the lock table, if the session has fetched it for this statement.
    pub fn locks(&self) -> Option<Arc<[Entry]>> {
        self.txn.claims()?.attempt.known.listing.clone()
    }

    /// How to read all objects only to show them. No lock protects that, so a transaction with locks does not validate it.
    pub fn to_show(&self) -> Read {
        if self.txn.claims().is_some() { Read::Data } else { Read::Schema }
    }

    /// The keys that have been read, to validate a cached plan later.
    pub fn into_seen(self) -> Seen {
        self.seen.into_inner()
    }

    pub fn object(&self, name: &QualifiedName) -> Result<Option<Object>> {
        let key = object_key(&name.encode());
        let bytes = self.txn.get(&key, Read::Schema)?;
        let object = bytes.as_deref().map(Object::decode).transpose()?;
        self.remember(key, bytes);
        Ok(object)
    }

    /// The statistics of a table; `None` if it was never analyzed.
    pub fn statistics(&self, table: &Table) -> Result<Option<Statistics>> {
        estimates::newest(table, |key| {
            let bytes = self.txn.get(&key, Read::Schema)?;
            self.remember(key, bytes.clone());
            Ok(bytes)
        })
    }

    fn remember(&self, key: Vec<u8>, bytes: Option<Vec<u8>>) {
        let mut seen = self.seen.borrow_mut();
        if !seen.iter().any(|(other, _)| *other == key) {
            seen.push((key, bytes));
        }
    }

    /// The table or view called `name`.
    pub fn relation(&self, name: &ast::Name) -> Result<Option<Relation>> {
        self.relation_named(&self.resolve(name)?)
    }

    fn relation_named(&self, name: &QualifiedName) -> Result<Option<Relation>> {
        if let Some(relation) = self.relations.borrow().get(name) {
            return Ok(Some(relation.clone()));
        }
        let key = object_key(&name.encode());
        let bytes = self.txn.get(&key, Read::Schema)?;
        let relation = match (&bytes, self.variables.and_then(Variables::inputs)) {
            (Some(bytes), Some(inputs)) => inputs.caches.relations.get_or_decode(bytes, Relation::decode)?,
            (Some(bytes), None) => Relation::decode(bytes)?,
            (None, _) => None,
        };
        self.remember(key, bytes);
        let Some(relation) = relation else { return Ok(None) };
        self.relations.borrow_mut().insert(name.clone(), relation.clone());
        Ok(Some(relation))
    }

    /// Lets this catalog find another definition of a table than the stored one.
    pub fn pretend(&self, table: Table) {
        self.relations.borrow_mut().insert(table.qualified_name(), Relation::Table(Arc::new(table)));
    }

    pub fn table(&self, name: &QualifiedName) -> Result<Option<Arc<Table>>> {
        Ok(match self.relation_named(name)? {
            Some(Relation::Table(table)) => Some(table),
            _ => None,
        })
    }

    /// As [`Self::relation`], but anything else than a table is an error.
    pub fn must_table(&self, name: &ast::Name) -> Result<Arc<Table>> {
        match self.relation(name)? {
            Some(Relation::Table(table)) => Ok(table),
            Some(Relation::View(view)) => {
                let error = Error::new(SqlState::WRONG_OBJECT_TYPE, format!("{:?} is a view, not a table", view.name));
                Err(error.at(name.position.0).into())
            }
            None => Err(self.undefined_table(name, &[])?.into()),
        }
    }

    /// The error for an unknown table. It suggests the most similar name in the catalog and in `others`.
    pub fn undefined_table(&self, name: &ast::Name, others: &[&str]) -> Result<Error> {
        let schema = name.schema.as_ref().map_or_else(String::new, |schema| format!("{schema}."));
        let message = format!("there is no table {:?}", format!("{schema}{}", name.name));
        let error = Error::new(SqlState::UNDEFINED_TABLE, message).at(name.position.0);
        // The names only serve the hint, so later schema changes must not conflict with this read.
        let objects = self.objects(Read::Data)?;
        let names = objects.iter().filter(|(_, object)| matches!(object, Object::Table(_) | Object::View(_)));
        let names: Vec<String> = names.map(|(name, _)| name.to_string()).collect();
        let similar = |name: &str| nearest(name, names.iter().map(String::as_str).chain(others.iter().copied()));
        Ok(match similar(&name.resolved().to_string()).or_else(|| similar(&name.name)) {
            Some(nearest) => error.with_hint(format!("did you mean {nearest:?}?")),
            None => error,
        })
    }

    /// The tables and views that have been read so far, with their numbers of columns.
    pub fn shapes(&self) -> Vec<(QualifiedName, usize)> {
        let relations = self.relations.borrow();
        let shape = |(name, relation): (&QualifiedName, &Relation)| match relation {
            Relation::Table(table) => (name.clone(), table.columns.len()),
            Relation::View(view) => (name.clone(), view.columns.len()),
        };
        relations.iter().map(shape).collect()
    }

    /// All objects, by name. Unlike other reads, this scan is not recorded for cached plans.
    pub fn objects(&self, read: Read) -> Result<Vec<(QualifiedName, Object)>> {
        self.objects_in(keycode::prefix_range(&[OBJECT]), read)
    }

    fn objects_in(&self, range: KeyRange, read: Read) -> Result<Vec<(QualifiedName, Object)>> {
        let mut objects = Vec::new();
        for pair in self.txn.scan(range, read)? {
            let (key, bytes) = pair?;
            let (name, object) = (String::from_utf8_lossy(&key[1..]), Object::decode(&bytes)?);
            let is_routine = matches!(object, Object::Routines(_));
            objects.push((
                if is_routine { QualifiedName::decode_routine(&name) } else { QualifiedName::decode(&name) },
                object,
            ));
        }
        Ok(objects)
    }

    /// All tables and views, by name.
    pub fn relations(&self) -> Result<BTreeMap<QualifiedName, Relation>> {
        let relations = self.objects(self.to_show())?.into_iter().filter_map(|(name, object)| match object {
            Object::Table(table) => Some((name, Relation::Table(Arc::new(table)))),
            Object::View(view) => Some((name, Relation::View(Arc::new(view)))),
            _ => None,
        });
        Ok(relations.collect())
    }

    /// The views that directly read a table or view.
    pub fn dependents(&self, name: &QualifiedName) -> Result<Vec<View>> {
        let referrers = self.referrers(&Referent::Name(name.clone()), Read::Schema)?;
        let views = referrers.iter().filter_map(|(_, object)| View::of(object));
        Ok(views.filter(|view| view.shapes.iter().any(|(shape, _)| shape == name)).collect())
    }

    /// All tables that have policies.
    pub fn with_policies(&self) -> Result<Vec<Table>> {
        let referrers = self.referrers(&Referent::Unknown, Read::Schema)?;
        let tables = referrers.into_iter().filter_map(|(_, object)| match object {
            Object::Table(table) if !table.policies().is_empty() => Some(table),
            _ => None,
        });
        Ok(tables.collect())
    }

    /// Runs `bind` for the query of a view, with the privileges and the policies of its owner.
    pub fn in_view<T>(&self, view: &View, bind: impl FnOnce() -> Result<T>) -> Result<T> {
        let outer = self.view.replace(Some(view.id));
        let bound = self.as_owner(view.id, bind);
        self.view.set(outer);
        bound
    }
}

/// Whether the keys that a plan was made from still have the same values. The transaction validates these reads at
/// commit.
pub(crate) fn is_unchanged(seen: &Seen, txn: &dyn Transaction) -> Result<bool> {
    for (key, bytes) in seen {
        if txn.read(key, Read::Schema)?.as_deref() != bytes.as_deref() {
            return Ok(false);
        }
    }
    Ok(true)
}

pub(crate) fn put(txn: &mut dyn Transaction, name: &QualifiedName, object: Object) -> Result<()> {
    announce_change(txn, name)?;
    store(txn, name, object)
}

fn store(txn: &mut dyn Transaction, name: &QualifiedName, object: Object) -> Result<()> {
    referrers::update(txn, name, Some(&object))?;
    Ok(txn.set(object_key(&name.encode()), object.encode()?)?)
}

/// Makes the transactions conflict that have read an object under a lock, see [`space::altered`].
fn announce_change(txn: &mut dyn Transaction, name: &QualifiedName) -> Result<()> {
    let key = object_key(&name.encode());
    // The caller writes the object, which the commit validates.
    if txn.read(&key, Read::Data)?.is_some() {
        txn.delete(space::altered(&key))?;
    }
    Ok(())
}

pub(crate) fn put_table(txn: &mut dyn Transaction, table: Table) -> Result<()> {
    announce_change(txn, &table.qualified_name())?;
    put_indexes(txn, table)
}

/// Like [`put_table`], if all that has changed is a new index, or that one is finished. Readers with locks take no notice.
pub(crate) fn put_indexes(txn: &mut dyn Transaction, mut table: Table) -> Result<()> {
    let mut options = std::mem::take(&mut table.extras.options);
    options.retain(|name, options| table.has_part(name) && *options != Options::default());
    table.extras.options = options;
    store(txn, &table.qualified_name(), Object::Table(table))
}

pub(crate) fn remove(txn: &mut dyn Transaction, name: &QualifiedName) -> Result<()> {
    announce_change(txn, name)?;
    referrers::update(txn, name, None)?;
    Ok(txn.delete(object_key(&name.encode()))?)
}

/// Allocates the number of a new table or view. Concurrent allocations conflict, so numbers are unique.
pub(crate) fn next_table(txn: &mut dyn Transaction) -> Result<u32> {
    referrers::complete(txn)?;
    let id = match txn.get(NEXT_TABLE, Read::Schema)? {
        Some(bytes) => value::deserialize(&bytes)?,
        None => 1u32,
    };
    let next = id.checked_add(1).ok_or_else(|| {
        Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the database has run out of numbers for tables")
    })?;
    txn.set(NEXT_TABLE.to_vec(), value::serialize(&next)?)?;
    Ok(id)
}

/// The key of an object, from the stored form of its name.
pub(crate) fn object_key(name: &str) -> Vec<u8> {
    let mut key = Vec::with_capacity(name.len() + 1);
    key.push(OBJECT);
    key.extend_from_slice(name.as_bytes());
    key
}
