//! Schemas, extensions and comments, and the statements that apply to many kinds of objects.

use super::constraints::must_have;
use super::index::must_have_index;
use super::types::missing;
use super::{Change, Result};
use crate::catalog::{Object, put, put_table};
use crate::dml::deferred::{self, Note};
use crate::error::{Error, SqlState};
use crate::executor::output::Output;
use crate::names::{self, PUBLIC, QualifiedName, TEMPORARY};
use crate::schema::Deferral;
use crate::settings::Variables;
use crate::settings::inbox::Subscription;
use crate::settings::signals::Signal;
use crate::syntax::ast::{Managed, Management, Name, ObjectKind, Part, Subject};
use engine_mvcc::Read;

/// What Orrery has of these is built in. CREATE EXTENSION only records the name.
const KNOWN: [&str; 12] = [
    "btree_gin",
    "btree_gist",
    "citext",
    "fuzzystrmatch",
    "ltree",
    "pg_stat_statements",
    "pg_trgm",
    "pgcrypto",
    "plpgsql",
    "tablefunc",
    "unaccent",
    "uuid-ossp",
];

/// An object that the user owns.
pub(super) struct Owned {
    pub name: QualifiedName,
    /// For an index, that of its table.
    pub id: u32,
    pub object: Object,
}

impl Change<'_> {
    pub(super) fn manage(&mut self, Management { tag, is_optional, what }: &Management) -> Result<Output> {
        match what {
            Managed::Owner(subject, _) | Managed::Rename(subject, _) | Managed::SetSchema(subject, _)
                if *is_optional && self.subject(subject)?.is_none() =>
            {
                self.skip_missing("relation", &subject.name.name);
            }
            Managed::CreateSchema { name, objects, .. } if !objects.is_empty() && (*is_optional || name == PUBLIC) => {
                return Err(Error::unsupported("CREATE SCHEMA with objects for a schema that may exist").into());
            }
            // DROP SCHEMA only empties `public`, so the owner is all that can be new.
            Managed::CreateSchema { name, owner: Some(owner), .. } if name == PUBLIC && !is_optional => {
                self.session().require_owner(0, name)?;
                self.set_owner(0, owner)?;
            }
            Managed::CreateSchema { name, .. }
                if *is_optional && self.is_postgres() && self.catalog().schema(name)?.is_some() =>
            {
                self.skip_existing("schema", name);
            }
            Managed::CreateSchema { name, .. }
                if name == PUBLIC || *is_optional && self.catalog().schema(name)?.is_some() =>
            {
                self.notice(format!("schema {name:?} exists already"));
            }
            Managed::CreateSchema { name, owner, objects } => {
                self.create_schema(name, owner.as_deref())?;
                self.fill_schema(name, owner.as_deref(), objects)?;
            }
            Managed::CreateExtension(name) => self.create_extension(name, *is_optional)?,
            Managed::Role { name, is_new, attributes, groups, password } => {
                // A password alone has rules of its own about who may change it.
                if !attributes.is_empty() || password.is_none() {
                    self.put_role(name, *is_new, attributes)?;
                }
                self.set_membership(groups, std::slice::from_ref(name), true)?;
                if let Some(password) = password {
                    self.set_password(name, password)?;
                }
            }
            Managed::Membership { groups, members, grants } => self.set_membership(groups, members, *grants)?,
            Managed::Policy(change) => self.change_policy(change, *is_optional)?,
            Managed::Grant(grant) => self.grant(grant)?,
            Managed::Comment(subject, part, text) => self.comment(subject, part, text.clone())?,
            Managed::Owner(subject, role) => match self.must_subject(subject)? {
                Owned { object: Object::Index(_), .. } => {
                    self.notice("an index belongs to the owner of its table".into());
                }
                Owned { id, .. } => self.set_owner(id, role)?,
            },
            Managed::Rename(subject, to) => self.rename(subject, to)?,
            Managed::SetSchema(subject, schema) => self.set_schema(subject, schema)?,
            Managed::Refresh { view, with_data } => self.refresh(view.clone(), *with_data)?,
            Managed::SetConstraints { names, defers } => self.set_constraints(names, *defers)?,
            Managed::SetUser(setting) => return self.set_user(setting).map(|()| Output::Set),
            Managed::Listen(channel) => Signal::Subscribe(Subscription::Listen(channel.clone())).add(Some(self.txn))?,
            Managed::Unlisten(which) => Signal::Subscribe(Subscription::Unlisten(which.clone())).add(Some(self.txn))?,
            Managed::Notify { channel, payload } => Signal::notify(channel, payload)?.add(Some(self.txn))?,
            Managed::AlterSystem(setting) => self.alter_system(setting)?,
            Managed::SessionDefault { role, database, setting } => {
                self.set_session_default(role.as_deref(), database.as_deref(), setting)?;
            }
            Managed::DiscardTemporary { of_others } => self.discard(*of_others)?,
            Managed::DiscardOrphansOfNode(node) => self.discard_orphans_of(*node)?,
            Managed::DiscardOrphansOfSession(number) => {
                self.session().require_superuser("DISCARD ORPHANED TEMP")?;
                let schema = format!("{TEMPORARY}_{number}");
                self.drop_all(&|name, _| name.schema == schema)?;
            }
            Managed::Estimate(prefixes) => return self.estimate(prefixes),
            Managed::Vacuum { tables, is_full, analyzes, is_in_routine } => {
                self.vacuum(tables, *is_full, *analyzes, *is_in_routine)?;
            }
            Managed::Reindex { kind, names, is_concurrent } => self.reindex(*kind, names, *is_concurrent)?,
            Managed::Checkpoint => self.checkpoint()?,
            Managed::Cluster { tables, index } => self.cluster(tables, index.as_deref())?,
        }
        Ok(if tag == "ALTER TABLE" { Output::AlterTable } else { Output::Define { tag: tag.clone() } })
    }

    pub(super) fn must_subject(&self, subject: &Subject) -> Result<Owned> {
        match (self.subject(subject)?, subject.kind) {
            (Some(owned), _) => Ok(owned),
            (_, ObjectKind::Schema) => Err(self
                .catalog()
                .must_schema(&subject.name.name)
                .err()
                .unwrap_or_else(|| missing("schema", &subject.name))),
            (_, ObjectKind::Table) => Err(self.catalog().undefined_table(&subject.name, &[])?.into()),
            (_, kind) => Err(missing(kind.words(), &subject.name)),
        }
    }

    fn subject(&self, subject: &Subject) -> Result<Option<Owned>> {
        if subject.kind == ObjectKind::Role {
            return Err(Error::unsupported("this statement for a role").into());
        }
        let name = self.full_name(subject.kind, &subject.name)?;
        let object = match self.object(&name)? {
            Some(object) => object,
            None if name == QualifiedName::of_schema(PUBLIC) => Object::Schema(0),
            None if subject.kind == ObjectKind::Index
                && let Some(table) = self.table_of_key(&subject.name)? =>
            {
                Object::Index(table)
            }
            None => return Ok(None),
        };
        // As in PostgreSQL, TABLE stands for all relations.
        let fits = match (subject.kind, &object) {
            (ObjectKind::Table, Object::Table(_) | Object::View(_) | Object::Sequence(_) | Object::Index(_))
            | (ObjectKind::Type, Object::Domain(_)) => true,
            (kind, object) => kind.words().eq_ignore_ascii_case(object.kind()),
        };
        if !fits {
            return Err(
                Error::new(SqlState::WRONG_OBJECT_TYPE, format!("{name:?} is of the kind {}", object.kind())).into()
            );
        }
        let id = match &object {
            Object::Index(table) => Some(self.table_named(table)?.id),
            Object::Routines(_) => Some(self.overload(&name, subject)?.id),
            other => other.id(),
        };
        id.map(|id| self.session().require_owner(id, &name).map(|()| Owned { name, id, object })).transpose()
    }

    /// The table whose primary key has a name.
    fn table_of_key(&self, key: &Name) -> Result<Option<QualifiedName>> {
        let schemas = key.schema.clone().map_or_else(|| self.session().schemas(), |schema| Ok(vec![schema]))?;
        for schema in schemas {
            if let Some(table) = self.catalog().table_of_key(&QualifiedName::new(&schema, &key.name))? {
                return Ok(Some(table.qualified_name()));
            }
        }
        Ok(None)
    }

    fn check_new_schema(&self, name: &str) -> Result<()> {
        self.session().require_superuser("a new schema")?;
        if name.starts_with("pg_") || name == "main" || names::is_system(name) || !QualifiedName::can_store_schema(name)
        {
            return Err(
                Error::new(SqlState::INVALID_SCHEMA_NAME, format!("the schema name {name:?} is reserved")).into()
            );
        }
        self.catalog().schema(name)?.map_or(Ok(()), |_| {
            Err(Error::new(SqlState::DUPLICATE_SCHEMA, format!("schema {name:?} already exists")).into())
        })
    }

    fn create_schema(&mut self, name: &str, owner: Option<&str>) -> Result<()> {
        self.check_new_schema(name)?;
        let id = self.new_id()?;
        put(self.txn, &QualifiedName::of_schema(name), Object::Schema(id))?;
        owner.map_or(Ok(()), |owner| self.set_owner(id, owner))
    }

    fn create_extension(&mut self, Name { schema, name, .. }: &Name, is_optional: bool) -> Result<()> {
        if !KNOWN.contains(&name.as_str()) {
            return Err(Error::unsupported(format!("the extension {name}"))
                .with_hint(format!("these are known: {}", KNOWN.join(", ")))
                .into());
        }
        let (full, schema) = (QualifiedName::of_extension(name), schema.as_deref().unwrap_or(PUBLIC));
        match self.object(&full)? {
            Some(_) if is_optional => {
                self.skip_existing("extension", name);
                return Ok(());
            }
            Some(_) => {
                return Err(Error::new(SqlState::DUPLICATE_OBJECT, format!("extension {name:?} already exists")).into());
            }
            None => {}
        }
        if !names::is_system(schema) {
            self.catalog().must_schema(schema)?;
        }
        self.notice(format!("extension {name:?} is recorded, and adds nothing to the built-in functions"));
        let id = self.new_id()?;
        put(self.txn, &full, Object::Extension(id, schema.into()))
    }

    fn comment(&mut self, subject: &Subject, part: &Part, text: Option<String>) -> Result<()> {
        let Owned { name, id, object } = self.must_subject(subject)?;
        let position = match (part, object) {
            (Part::Whole, Object::Index(table)) => {
                let mut table = self.table_named(&table)?;
                table.options_mut(&name.name).comment = text;
                return put_table(self.txn, table);
            }
            (Part::Constraint(name), Object::Table(mut table)) => {
                must_have(&table, name)?;
                table.options_mut(name).comment = text;
                return put_table(self.txn, table);
            }
            (Part::Trigger(name), Object::Table(mut table)) => {
                let trigger = table.extras.triggers.iter_mut().find(|trigger| trigger.name == *name);
                trigger.ok_or_else(|| missing("trigger", &Name::new(name)))?.comment = text;
                return put_table(self.txn, table);
            }
            (Part::Policy(name), Object::Table(mut table)) => {
                let position = super::policy::position(&table, name)?;
                table.policies_mut()[position].comment = text;
                return put_table(self.txn, table);
            }
            (Part::Whole, _) => None,
            (Part::Column(name), Object::Table(table)) => Some(table.column_position(name)?),
            (Part::Column(name), Object::View(view)) => Some(
                view.columns.iter().position(|own| own == name).ok_or_else(|| missing("column", &Name::new(name)))?,
            ),
            _ => return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, format!("{name:?} is not a table")).into()),
        };
        self.change_properties(id, |properties| {
            properties.comments.remove(&position);
            properties.comments.extend(text.map(|text| (position, text)));
        })
    }

    fn rename(&mut self, subject: &Subject, to: &str) -> Result<()> {
        if subject.kind == ObjectKind::Role {
            return self.rename_role(&subject.name.name, to);
        }
        let Owned { name, object, .. } = self.must_subject(subject)?;
        match object {
            Object::Index(table) => {
                let mut table = self.table_named(&table)?;
                self.rename_part(&mut table, &name.name, to, true)?;
                put_table(self.txn, table)
            }
            Object::Schema(0) | Object::Extension(..) => {
                Err(Error::unsupported(format!("a new name for {:?}", subject.name.name)).into())
            }
            Object::Schema(_) => {
                self.check_new_schema(to)?;
                self.rename_all(&|other| (other.schema == name.schema).then(|| other.in_schema(to)))
            }
            Object::Routines(all) if all.len() > 1 => {
                Err(Error::unsupported("a new name for an overloaded routine").into())
            }

            _ => self.move_object(&name, &name.beside(to)),
        }
    }

    fn set_schema(&mut self, subject: &Subject, schema: &str) -> Result<()> {
        let Owned { name, object, .. } = self.must_subject(subject)?;
        let to = name
            .in_schema(&self.session().place(&Name { schema: Some(schema.into()), ..Name::new(&name.name) })?.schema);
        match object {
            Object::Extension(id, _) => put(self.txn, &name, Object::Extension(id, schema.into())),
            Object::Routines(all) if all.len() > 1 => {
                Err(Error::unsupported("SET SCHEMA for an overloaded routine").into())
            }
            Object::Index(_) | Object::Schema(_) => {
                Err(Error::unsupported("SET SCHEMA for an index or a schema").into())
            }
            _ if to == name => Ok(()),
            _ => self.move_object(&name, &to),
        }
    }

    fn set_constraints(&mut self, names: &[String], defers: bool) -> Result<()> {
        for name in names {
            let objects = self.catalog().objects(Read::Data)?;
            let mut tables = objects
                .iter()
                .filter_map(|(_, object)| if let Object::Table(table) = object { Some(table) } else { None })
                .filter(|table| table.has_part(name))
                .peekable();
            tables.peek().ok_or_else(|| missing("constraint", &Name::new(name)))?;
            if defers && tables.all(|table| table.options(name).deferral == Deferral::Never) {
                return Err(
                    Error::new(SqlState::WRONG_OBJECT_TYPE, format!("constraint {name:?} is not deferrable")).into()
                );
            }
        }
        if !defers {
            deferred::check(names, self.txn)?;
        }
        Note::Mode { names: names.to_vec(), defers }.add(self.txn)
    }

    fn discard(&mut self, of_others: bool) -> Result<()> {
        if of_others {
            self.session().require_superuser("DISCARD ORPHANED TEMP")?;
        }
        let own = self.session().temporary();
        self.drop_all(&|name, _| {
            name.schema.starts_with(TEMPORARY) && (Some(&name.schema) != own.as_ref()) == of_others
        })
    }

    fn discard_orphans_of(&mut self, node: u8) -> Result<()> {
        self.session().require_superuser("DISCARD ORPHANED TEMP")?;
        let inputs = self.environment.variables.and_then(Variables::inputs);
        self.drop_all(&|name, _| {
            let number = name.schema.strip_prefix(TEMPORARY).and_then(|rest| rest.strip_prefix('_')?.parse().ok());
            number.zip(inputs).is_some_and(|(number, inputs)| inputs.is_orphan_of(node, number))
        })
    }

    /// The full names of the tables.
    fn maintained(&self, objects: &[Name]) -> Result<Vec<Name>> {
        let find = |name: &Name| {
            Ok(Name::of(
                &self.must_subject(&Subject { kind: ObjectKind::Table, name: name.clone(), arguments: None })?.name,
            ))
        };
        objects.iter().map(find).collect()
    }

    fn cluster(&self, tables: &[Name], index: Option<&str>) -> Result<()> {
        for name in self.maintained(tables)? {
            let table = self.table(&name)?;
            index.map_or(Ok(()), |index| must_have_index(&table, index))?;
        }
        self.notice("CLUSTER has no effect: rows are stored in the order of their primary key".into());
        Ok(())
    }
}
