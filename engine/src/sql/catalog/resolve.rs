//! Resolves names by the search path.
//!
//! A lookup reads the key of each schema that it tries, so a new object that hides another one invalidates cached plans.

use super::super::ast::{Name, Position};
use super::super::error::{Error, SqlState};
use super::super::names::{self, PUBLIC, TEMPORARY};
use super::super::settings::Variables;
use super::super::types::Dialect;
use super::{Catalog, Object, Privilege, Result};

/// A place where an SQL text names an object.
pub(in crate::sql) struct Mention {
    pub position: (u64, u64),
    pub name: String,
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

    fn path(&self) -> Vec<String> {
        match self
            .variables
            .filter(|_| !self.is_in_stored.get())
            .map(|variables| (variables.lookup().path(), variables.dialect()))
        {
            // Before there were schemas, an empty path found `public`.
            Some((path, dialect)) if !path.is_empty() || dialect == Dialect::Postgres => path,
            _ => vec![PUBLIC.into()],
        }
    }

    /// The schema of the session's temporary tables, if it has any.
    pub fn temporary(&self) -> Option<String> {
        Some(format!("{TEMPORARY}_{}", self.variables?.temporary()?))
    }

    /// The schemas of the search path that exist.
    pub fn schemas(&self) -> Result<Vec<String>> {
        self.path()
            .into_iter()
            .filter_map(|schema| self.schema(&schema).map(|id| id.map(|_| schema)).transpose())
            .collect()
    }

    /// The number of a schema. `public` is not stored, and has 0.
    pub fn schema(&self, name: &str) -> Result<Option<u32>> {
        Ok(if name == PUBLIC { Some(0) } else { self.object(&names::join(name, ""))?.as_ref().and_then(Object::id) })
    }

    pub fn must_schema(&self, name: &str) -> Result<u32> {
        Ok(self
            .schema(name)?
            .ok_or_else(|| Error::new(SqlState::INVALID_SCHEMA_NAME, format!("there is no schema {name:?}")))?)
    }

    /// The full name of the object that a name means. If there is none, no object has the result either.
    pub fn resolve(&self, name: &Name) -> Result<String> {
        let schemas = match name.schema.as_deref() {
            Some(TEMPORARY) => self.temporary().into_iter().collect(),
            Some(schema) => vec![schema.into()],
            None => {
                self.temporary().filter(|_| !self.is_in_stored.get()).into_iter().chain(self.path()).collect::<Vec<_>>()
            }
        };
        let mut schema = schemas.last().map_or("pg_catalog", String::as_str);
        for earlier in &schemas[..schemas.len().saturating_sub(1)] {
            if self.object(&names::join(earlier, &name.name))?.is_some() {
                schema = earlier;
                break;
            }
        }
        if !self.is_in_stored.get()
            && !self.is_superuser()?
            && let Some(id) = self.schema(schema)?
        {
            self.require(Privilege::Usage, id, schema)?;
        }
        let full = names::join(schema, &name.name);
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

    /// The full name for a new object.
    pub fn place(&self, name: &Name) -> Result<String> {
        let schema = match &name.schema {
            Some(schema) if schema == TEMPORARY => {
                let inputs = self
                    .variables
                    .and_then(Variables::inputs)
                    .ok_or_else(|| Error::unsupported("TEMPORARY without a session"))?;
                inputs.use_temporary();
                return self.resolve(name);
            }
            Some(schema) => schema.clone(),
            None => self.schemas()?.into_iter().next().ok_or_else(|| {
                Error::new(SqlState::INVALID_SCHEMA_NAME, "no schema of the search path exists")
                    .with_hint("name a schema, or set search_path")
            })?,
        };
        self.require(
            Privilege::Create,
            self.must_schema(&schema).map_err(|error| error.at(name.position.0))?,
            &schema,
        )?;
        Ok(names::join(&schema, &name.name))
    }
}
