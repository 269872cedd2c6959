//! The objects of the database as one statement sees them, found by name or by OID. A listing can have only [a part](super::part)
//! of them.
//!
//! What few statements need is computed on demand. A listing binds no stored text: a [`Reader`] does that.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use super::comments::Comments;
use super::part::{self, Extent, Wanted};
use super::sizes::Footprints;
use super::{
    BLOCK, Class, FIRST, INFORMATION, Natives, PG_CATALOG, ROW_TYPE, Result, TEMPORARY_SCHEMA, TextBinder, keys, oid,
    system_table, types,
};
use crate::catalog::{Caller, Catalog, Defaults, Enumeration, Object, Properties, Role, View, referrers};
use crate::names::{self, EXTENSIONS, PUBLIC, QualifiedName, quote};
use crate::schema::sequence::Sequence;
use crate::schema::{Routine, Table};
use crate::settings::{ServerSetting, Shown, Variables};
use crate::types::Dialect;
use engine_mvcc::locks::Entry;

/// What the system tables show of the database.
#[derive(Default)]
pub struct Listing {
    /// In the order of their names.
    pub(super) loaded: Vec<Item>,
    pub(super) extent: Extent,
    /// The positions of the items, by their OIDs.
    positions: BTreeMap<i64, usize>,
    /// The OIDs of all schemas, also of those that are not stored.
    pub(crate) schemas: BTreeMap<String, i64>,
    /// The search path, after the temporary schema.
    path: Vec<String>,
    pub(crate) temporary: Option<String>,
    pub(super) roles: Vec<Role>,
    pub(super) session_defaults: BTreeMap<u32, Defaults>,
    pub(super) natives: Natives,
    /// `None` outside of a statement.
    pub(super) binder: Option<Arc<dyn TextBinder>>,
    pub(super) settings: Vec<Shown>,
    pub(super) server_settings: Vec<ServerSetting>,
    pub(super) locks: Arc<[Entry]>,
    /// Whether the session has PostgreSQL's dialect. Only then do the tables imitate its quirks.
    pub(super) is_postgres: bool,
    pub(super) depth: AtomicUsize,
    /// The OIDs of indexes, by their names.
    indexes: OnceLock<BTreeMap<QualifiedName, i64>>,
    pub(super) types: OnceLock<BTreeMap<i64, types::Type>>,
    pub(super) comments: OnceLock<Comments>,
    pub(super) footprints: Arc<Footprints>,
}

/// An object with a number.
pub(crate) struct Item {
    pub id: u32,
    pub oid: i64,
    pub name: QualifiedName,
    pub kind: Kind,
    /// Of a view or a materialized view.
    pub view: Option<View>,
    pub properties: Properties,
}

pub(crate) enum Kind {
    Table(Table),
    View,
    Sequence(Sequence),
    Enum(Enumeration),
    Domain(Table),
    Schema,
    /// With its schema.
    Extension(String),
    Routine(Routine),
}

/// A listing, with a transaction in which to look up more.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub listing: &'a Listing,
    pub caller: Caller<'a>,
}

impl Deref for Reader<'_> {
    type Target = Listing;

    fn deref(&self) -> &Listing {
        self.listing
    }
}

impl Item {
    pub fn schema(&self) -> &str {
        &self.name.schema
    }

    pub fn bare(&self) -> &str {
        &self.name.name
    }

    pub fn table(&self) -> Option<&Table> {
        if let Kind::Table(table) = &self.kind { Some(table) } else { None }
    }

    pub fn table_or_domain(&self) -> Option<&Table> {
        if let Kind::Table(table) | Kind::Domain(table) = &self.kind { Some(table) } else { None }
    }

    pub fn routine(&self) -> Option<&Routine> {
        if let Kind::Routine(routine) = &self.kind { Some(routine) } else { None }
    }

    pub fn class(&self) -> Class {
        match self.kind {
            Kind::Table(_) | Kind::View | Kind::Sequence(_) => Class::Relation,
            Kind::Enum(_) | Kind::Domain(_) => Class::Type,
            Kind::Schema => Class::Schema,
            Kind::Extension(_) => Class::Extension,
            Kind::Routine(_) => Class::Routine,
        }
    }

    /// The OID of the type that it defines.
    pub fn type_oid(&self) -> Option<i64> {
        match self.kind {
            Kind::Table(_) | Kind::View => Some(self.oid + ROW_TYPE),
            Kind::Enum(_) | Kind::Domain(_) => Some(self.oid),
            _ => None,
        }
    }
}

/// The items of all objects, or of those that are wanted.
fn items(catalog: &Catalog<'_>, wanted: Option<&BTreeSet<Wanted>>) -> Result<Vec<Item>> {
    let read = catalog.to_show();
    let objects = wanted.map_or_else(|| catalog.objects(read), |wanted| part::objects(catalog, wanted))?;
    objects.iter().try_for_each(|(name, object)| catalog.check_old_listed(name, object))?;
    let mut items = Vec::new();
    for (name, object) in [(QualifiedName::of_schema(PUBLIC), Object::Schema(0))].into_iter().chain(objects) {
        let mut view = View::of(&object);
        let mut add = |id, kind| {
            let properties = Properties::default();
            items.push(Item { id, oid: oid(id), name: name.clone(), kind, view: view.take(), properties });
        };
        match object {
            Object::Table(table) => add(table.id, Kind::Table(table)),
            Object::View(view) => add(view.id, Kind::View),
            Object::Sequence(sequence) => add(sequence.id, Kind::Sequence(sequence)),
            Object::Enum(id) => add(id, Kind::Enum(catalog.enumeration(id)?)),
            Object::Domain(domain) => add(domain.id, Kind::Domain(domain)),
            Object::Schema(id) => add(id, Kind::Schema),
            Object::Extension(id, schema) => add(id, Kind::Extension(schema)),
            Object::Routines(all) => all.into_iter().for_each(|routine| add(routine.id, Kind::Routine(routine))),
            Object::Index(_) => {}
        }
    }
    let mut all = wanted.is_none().then(|| catalog.all_properties(read)).transpose()?;
    for item in &mut items {
        let stored = match &mut all {
            Some(all) => all.remove(&item.id),
            None => catalog.stored_properties(item.id, read)?,
        };
        item.properties = stored.unwrap_or_default();
    }
    Ok(items)
}

impl Listing {
    /// A listing without objects.
    pub(crate) fn empty(natives: Natives, binder: Option<Box<dyn TextBinder>>) -> Self {
        Self { natives, binder: binder.map(Arc::from), ..Self::default() }
    }

    /// With `is_lazy`, objects are only read when [`Listing::read`] needs them.
    pub(crate) fn new(
        catalog: &Catalog<'_>,
        natives: Natives,
        binder: Box<dyn TextBinder>,
        variables: Option<&Variables>,
        is_lazy: bool,
    ) -> Result<Self> {
        let session = Self {
            // The catalog may be within a view, whose names do not use the search path.
            path: Catalog::of_session(catalog.txn(), catalog.variables()).searched()?,
            temporary: catalog.temporary(),
            roles: catalog.roles()?,
            session_defaults: catalog.all_session_defaults()?,
            settings: variables.map_or_else(Vec::new, |variables| variables.listed(catalog.modes())),
            server_settings: variables.map(Variables::of_server).unwrap_or_default(),
            locks: catalog.locks().unwrap_or_default(),
            is_postgres: variables.is_some_and(|variables| variables.dialect() == Dialect::Postgres),
            ..Self::empty(natives, Some(binder))
        };
        let is_lazy = is_lazy && referrers::is_complete(catalog.txn())?;
        session.with_objects(catalog, Extent::of(is_lazy.then(BTreeSet::new), 0))
    }

    /// A listing for the same statement with other objects.
    pub(super) fn with_objects(&self, catalog: &Catalog<'_>, extent: Extent) -> Result<Self> {
        let loaded = items(catalog, extent.known.as_ref())?;
        let mut schemas =
            BTreeMap::from([("pg_catalog".into(), PG_CATALOG), ("information_schema".into(), INFORMATION)]);
        // A schema comes before its objects. A temporary one is not stored, and borrows an OID from the first of them.
        for item in loaded.iter().filter(|item| item.schema() != EXTENSIONS) {
            let offset = if matches!(item.kind, Kind::Schema) { 0 } else { TEMPORARY_SCHEMA };
            schemas.entry(item.schema().to_string()).or_insert(item.oid + offset);
        }
        Ok(Self {
            positions: loaded.iter().map(|item| item.oid).zip(0..).collect(),
            loaded,
            extent,
            schemas,
            path: self.path.clone(),
            temporary: self.temporary.clone(),
            roles: self.roles.clone(),
            session_defaults: self.session_defaults.clone(),
            natives: self.natives.clone(),
            binder: self.binder.clone(),
            settings: self.settings.clone(),
            server_settings: self.server_settings.clone(),
            locks: Arc::clone(&self.locks),
            footprints: Arc::clone(&self.footprints),
            is_postgres: self.is_postgres,
            ..Self::default()
        })
    }

    /// Notes how deeply a use is nested in the statement. Stored texts are bound from there on, to bound the recursion.
    pub(crate) fn use_at(&self, depth: usize) {
        self.depth.fetch_max(depth, Ordering::Relaxed);
    }

    /// Tables and materialized views.
    pub(super) fn tables(&self) -> impl Iterator<Item = &Table> {
        self.items().filter_map(Item::table)
    }

    /// The items with a name. Only routines share one.
    pub(super) fn all_named(&self, name: &QualifiedName) -> &[Item] {
        let rest = &self.loaded[self.loaded.partition_point(|item| item.name < *name)..];
        let found = &rest[..rest.iter().take_while(|item| item.name == *name).count()];
        if found.is_empty() && name.schema != EXTENSIONS {
            self.need(|| Wanted::Called(name.name.clone()));
        }
        found
    }

    pub(super) fn named(&self, name: &QualifiedName) -> Option<&Item> {
        self.all_named(name).first()
    }

    pub(super) fn table(&self, name: &QualifiedName) -> Option<&Table> {
        self.named(name)?.table()
    }

    pub(super) fn index(&self, name: &QualifiedName) -> Option<i64> {
        let of_table = |table| keys::keys(table).into_iter().map(|key| (key.full_name(), key.oid));
        let all = self.indexes.get_or_init(|| self.loaded.iter().filter_map(Item::table).flat_map(of_table).collect());
        self.need(|| Wanted::Called(name.name.clone()));
        all.get(name).copied()
    }

    pub(crate) fn item(&self, oid: i64) -> Option<&Item> {
        let position = self.positions.get(&oid);
        if position.is_none()
            && oid >= FIRST
            && (oid - FIRST) % BLOCK == 0
            && let Ok(id) = u32::try_from((oid - FIRST) / BLOCK)
        {
            self.need(|| Wanted::Own(id));
        }
        self.loaded.get(*position?)
    }

    /// The item in whose block an OID is.
    pub(crate) fn around(&self, oid: i64) -> Option<&Item> {
        if oid < FIRST { None } else { self.item(oid - (oid - FIRST) % BLOCK) }
    }

    /// The OID of a schema.
    pub(super) fn namespace(&self, schema: &str) -> i64 {
        self.schemas.get(schema).copied().unwrap_or(PG_CATALOG)
    }

    pub(super) fn is_in_path(&self, schema: &str) -> bool {
        schema == "pg_catalog" || self.path.iter().any(|own| own == schema)
    }

    /// Whether a schema has the temporary tables of another session.
    pub(crate) fn is_of_others(&self, schema: &str) -> bool {
        schema.starts_with(names::TEMPORARY) && self.temporary.as_deref() != Some(schema)
    }

    /// The item or index that a name means. `new` makes the names of the namespace in which to look.
    pub(super) fn resolve(
        &self,
        schema: Option<&str>,
        name: &str,
        new: fn(&str, &str) -> QualifiedName,
    ) -> Option<QualifiedName> {
        let within = |schema: &str| {
            Some(new(schema, name)).filter(|full| self.named(full).is_some() || self.index(full).is_some())
        };
        match schema {
            Some(names::TEMPORARY) => within(self.temporary.as_ref()?),
            Some(schema) => within(schema),
            None => self.path.iter().find_map(|schema| within(schema)),
        }
    }

    /// Whether the search path finds the object with a name.
    pub(crate) fn is_visible(&self, full: &QualifiedName) -> bool {
        let is_hidden = !full.is_routine() && system_table(None, &full.name).is_some();
        let new = if full.is_routine() { QualifiedName::of_routine } else { QualifiedName::new };
        full.schema == "pg_catalog" || !is_hidden && self.resolve(None, &full.name, new).as_ref() == Some(full)
    }

    /// A name as SQL, with its schema if the session needs that.
    pub(super) fn shown(&self, full: &QualifiedName) -> String {
        let is_hidden = full.is_routine() && self.natives.scalars.iter().any(|scalar| scalar.name() == full.name);
        if self.is_visible(full) && !is_hidden { quote::name(&full.name) } else { full.to_sql() }
    }
}
