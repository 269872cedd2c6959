//! Resolves names by the search path.
//!
//! A lookup reads the key of each schema that it tries, so a new object that hides another one invalidates cached plans.

use std::collections::BTreeSet;

use super::{Catalog, Object, Result};
use crate::error::{Error, SqlState};
use crate::names::{self, CATALOG, INFORMATION, PUBLIC, QualifiedName, TEMPORARY};
use crate::schema::Privilege;
use crate::settings::Variables;
use crate::syntax::ast::{Name, Position};
use crate::types::Dialect;

/// A place where an SQL text names an object.
pub(crate) struct Mention {
    pub position: (u64, u64),
    pub name: QualifiedName,
    /// Whether the name stands in the next string, as in `nextval('name')`.
    pub is_string: bool,
    /// Whether it is a table without an alias, whose columns are qualified with this name.
    pub is_alias: bool,
}

impl Catalog<'_> {
    /// Runs `bind` for a stored text. It means the same in all sessions.
    pub fn in_stored<T>(&self, bind: impl FnOnce() -> T) -> T {
        let outer = self.is_in_stored.replace(true);
        let bound = bind();
        self.is_in_stored.set(outer);
        bound
    }

    /// Runs `bind` so that a temporary table hides no other one.
    pub fn with_temporary_last<T>(&self, bind: impl FnOnce() -> T) -> T {
        let outer = self.has_temporary_last.replace(true);
        let bound = bind();
        self.has_temporary_last.set(outer);
        bound
    }

    /// Whether somebody wants to know what the present text names. The texts of the views that it reads do not count.
    pub fn takes_mentions(&self) -> bool {
        !self.is_in_stored.get() && self.mentions.borrow().is_some()
    }

    /// Whether names come from a statement of a session, and not from a stored text.
    pub fn is_of_session(&self) -> bool {
        self.variables.is_some() && !self.is_in_stored.get()
    }

    /// The schemas in which tables and types are looked for. The temporary one is first, unless the path has a place for it.
    pub fn searched(&self) -> Result<Vec<String>> {
        self.usable(self.with_temporary(self.path()))
    }

    /// Puts the schema of the session's temporary tables in the place of `pg_temp`, or else in front.
    fn with_temporary(&self, mut path: Vec<String>) -> Vec<String> {
        let place = path.iter().position(|schema| schema == TEMPORARY);
        let usual = if self.has_temporary_last.get() { path.len() } else { 0 };
        path.splice(
            place.map_or(usual..usual, |place| place..place + 1),
            self.temporary().filter(|_| self.is_of_session()),
        );
        path
    }

    /// A temporary routine is found only with its schema.
    pub fn searched_for_routines(&self) -> Result<Vec<String>> {
        self.usable(self.path().into_iter().filter(|schema| schema != TEMPORARY).collect())
    }

    /// The schemas that the search path names before `pg_catalog`. Without a place for it, that comes first.
    pub fn before_built_in(&self) -> Vec<String> {
        // This saves splitting the usual paths.
        if !self.variables.is_some_and(|variables| variables.lookup().search_path.contains(',')) {
            return Vec::new();
        }
        let mut path = self.whole_path();
        path.truncate(path.iter().position(|schema| schema == CATALOG).unwrap_or(0));
        path
    }

    /// The schemas of the search path that can have objects of users. `pg_temp` keeps its place.
    fn path(&self) -> Vec<String> {
        self.whole_path().into_iter().filter(|schema| !names::is_system(schema)).collect()
    }

    /// All schemas of the search path, each once.
    fn whole_path(&self) -> Vec<String> {
        let Some(variables) = self.variables.filter(|_| self.is_of_session()) else { return vec![PUBLIC.into()] };
        let mut path = variables.lookup().path();
        // Before there were schemas, an empty path found `public`.
        if variables.dialect() != Dialect::Postgres
            && path.iter().all(|schema| schema == TEMPORARY || names::is_system(schema))
        {
            return vec![PUBLIC.into()];
        }
        if path.len() > 1 {
            let mut seen = BTreeSet::new();
            path.retain(|schema| seen.insert(schema.clone()));
        }
        path
    }

    /// The schema of the session's temporary tables, if it has any.
    pub fn temporary(&self) -> Option<String> {
        Some(format!("{TEMPORARY}_{}", self.variables?.temporary()?))
    }

    /// Leaves out the schemas on which the user lacks USAGE. As in PostgreSQL, a search skips them.
    fn usable(&self, schemas: Vec<String>) -> Result<Vec<String>> {
        if self.is_in_stored.get() || self.is_superuser()? {
            return Ok(schemas);
        }
        let (user, mut usable) = (self.user()?, Vec::new());
        for schema in schemas {
            if self.schema(&schema)?.map_or(Ok(true), |id| self.permits(&user, Privilege::Usage, id))? {
                usable.push(schema);
            }
        }
        Ok(usable)
    }

    /// The schemas of the search path that exist, and that the user may use.
    pub fn schemas(&self) -> Result<Vec<String>> {
        self.usable(self.path())?
            .into_iter()
            .filter_map(|schema| self.schema(&schema).map(|id| id.map(|_| schema)).transpose())
            .collect()
    }

    /// The result of `current_schemas`. The implicit schemas are searched first, though the path does not name them.
    pub fn current_schemas(&self, with_implicit: bool) -> Result<Vec<String>> {
        let mut path = self.whole_path();
        if with_implicit && !path.iter().any(|schema| schema == CATALOG) {
            path.insert(0, CATALOG.into());
        }
        if with_implicit || path.iter().any(|schema| schema == TEMPORARY) {
            path = self.with_temporary(path);
        }
        let (temporary, mut existing) = (self.temporary(), Vec::new());
        for schema in self.usable(path)? {
            if names::is_system(&schema) || temporary.as_ref() == Some(&schema) || self.schema(&schema)?.is_some() {
                existing.push(schema);
            }
        }
        Ok(existing)
    }

    /// Whether the search path has `information_schema`, and no object with this name before it.
    pub fn reaches_information(&self, name: &str) -> Result<bool> {
        let path = self.with_temporary(self.whole_path());
        let Some(place) = path.iter().position(|schema| schema == INFORMATION) else { return Ok(false) };
        for earlier in self.usable(path[..place].to_vec())? {
            if self.object(&QualifiedName::new(&earlier, name))?.is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The number of a schema. `public` is not stored, and has 0.
    pub fn schema(&self, name: &str) -> Result<Option<u32>> {
        Ok(if name == PUBLIC {
            Some(0)
        } else {
            self.object(&QualifiedName::of_schema(name))?.as_ref().and_then(Object::id)
        })
    }

    pub fn must_schema(&self, name: &str) -> Result<u32> {
        Ok(self
            .schema(name)?
            .ok_or_else(|| Error::new(SqlState::INVALID_SCHEMA_NAME, format!("there is no schema {name:?}")))?)
    }

    /// The object that a name means, unless it is a routine. If there is none, no object has the result either.
    pub fn resolve(&self, name: &Name) -> Result<QualifiedName> {
        self.search(name, &QualifiedName::new(PUBLIC, &name.name))
    }

    /// Like [`Catalog::resolve`], for a function or a procedure.
    pub fn resolve_routine(&self, name: &Name) -> Result<QualifiedName> {
        self.search(name, &QualifiedName::of_routine(PUBLIC, &name.name))
    }

    /// Moves `wanted` to the first schema that has it, of those that `name` can mean.
    fn search(&self, name: &Name, wanted: &QualifiedName) -> Result<QualifiedName> {
        let schemas = match name.schema.as_deref() {
            Some(TEMPORARY) => self.temporary().into_iter().collect(),
            Some(schema) => vec![schema.into()],
            None if wanted.is_routine() => self.searched_for_routines()?,
            None => self.searched()?,
        };
        let mut schema = schemas.last().map_or(CATALOG, String::as_str);
        for earlier in &schemas[..schemas.len().saturating_sub(1)] {
            if self.object(&wanted.in_schema(earlier))?.is_some() {
                schema = earlier;
                break;
            }
        }
        if name.schema.is_some()
            && !self.is_in_stored.get()
            && !self.is_superuser()?
            && let Some(id) = self.schema(schema)?
        {
            self.require(Privilege::Usage, id, schema)?;
        }
        let full = wanted.in_schema(schema);
        if let (Some(mentions), Position(Some(position)), false) =
            (&mut *self.mentions.borrow_mut(), name.position, self.is_in_stored.get())
        {
            mentions.push(Mention { position, name: full.clone(), is_string: false, is_alias: false });
        }
        Ok(full)
    }

    /// Adds to what is known of the name that was just resolved.
    pub fn amend(&self, amend: impl FnOnce(&mut Mention)) {
        if let Some([.., last]) = self.mentions.borrow_mut().as_deref_mut().filter(|_| !self.is_in_stored.get()) {
            amend(last);
        }
    }

    /// The schema for new objects: the first of the path that exists and is usable, or `pg_temp`.
    fn default_schema(&self) -> Result<Option<String>> {
        for schema in self.usable(self.path())? {
            if schema == TEMPORARY || self.schema(&schema)?.is_some() {
                return Ok(Some(schema));
            }
        }
        Ok(None)
    }

    /// The name for a new object.
    pub fn place(&self, name: &Name) -> Result<QualifiedName> {
        let schema = match name.schema.clone().map_or_else(|| self.default_schema(), |schema| Ok(Some(schema)))? {
            Some(schema) if schema == TEMPORARY => {
                let inputs = self
                    .variables
                    .and_then(Variables::inputs)
                    .ok_or_else(|| Error::unsupported("TEMPORARY without a session"))?;
                inputs.use_temporary();
                return self.resolve(&Name { schema: Some(schema), ..name.clone() });
            }
            Some(schema) => schema,
            None => {
                let error = Error::new(
                    SqlState::INVALID_SCHEMA_NAME,
                    "the search path has no schema that exists and may be used",
                );
                return Err(error.with_hint("name a schema, or set search_path").into());
            }
        };
        self.require(
            Privilege::Create,
            self.must_schema(&schema).map_err(|error| error.at(name.position.0))?,
            &schema,
        )?;
        Ok(QualifiedName::new(&schema, &name.name))
    }
}
