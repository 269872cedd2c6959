//! Roles, owners, GRANT and REVOKE. Only a superuser manages roles, and only an owner grants privileges.

use super::manage::Owned;
use super::{Change, Result};
use crate::catalog::{Caller, EVERYBODY, MONITOR, Object, Role, WITHHELD, next_table};
use crate::error::{Error, SqlState};
use crate::schema::{Column, Declared, Privilege};
use crate::syntax::ast::{Grant, ObjectKind, RoutineType, Setting, TypeName};
use crate::types::DataType;
use engine_mvcc::Read;

/// The privileges that an object has, and the one that everybody has at first.
fn privileges_of(object: &Object) -> (&'static [Privilege], Option<Privilege>) {
    use Privilege::{Create, Execute, Select, Update, Usage};
    match object {
        Object::Table(_) | Object::View(_) => (&Privilege::OF_TABLES, None),
        Object::Sequence(_) => (&[Select, Update, Usage], None),
        Object::Schema(id) => (&[Usage, Create], (*id == 0).then_some(Usage)),
        Object::Routines(_) => (&[Execute], Some(Execute)),
        Object::Enum(_) | Object::Domain(_) => (&[Usage], Some(Usage)),
        Object::Index(_) | Object::Extension(..) => (&[], None),
    }
}

impl Change<'_> {
    pub(super) fn role(&self, name: &str) -> Result<Role> {
        match name {
            "current_user" | "current_role" => self.session().user(),
            "session_user" => self.session().session_user(),
            "pg_database_owner" => self.catalog().user(),
            _ => self.session().must_role(name),
        }
    }

    /// A column with a type that the user may use.
    pub(super) fn new_column_of(&self, datatype: &TypeName) -> Result<Column> {
        let column = self.bind(|binder| binder.column_of(datatype))?;
        self.session().require_type(column.datatype, column.details.domain_name().as_ref()).map(|()| column)
    }

    /// Like [`Change::new_column_of`], for a parameter or the result of a routine.
    pub(super) fn new_declared(&self, datatype: &RoutineType) -> Result<Declared> {
        let declared = self.bind(|binder| binder.declared(datatype))?;
        match &declared {
            Declared::Plain(datatype) => self.session().require_type(*datatype, None)?,
            Declared::Domain(name) => self.session().require_type(DataType::Text, Some(name))?,
            Declared::Row(_) | Declared::Void | Declared::Trigger | Declared::AnyElement | Declared::AnyArray => {}
        }
        Ok(declared)
    }

    /// A role that a statement changes.
    fn stored_role(&self, name: &str) -> Result<Role> {
        self.session().require_superuser("a change of a role")?;
        let role = self.role(name)?;
        role.check_not_predefined()?;
        Ok(Some(role)
            .filter(|role| role.id != 0)
            .ok_or_else(|| Error::unsupported("a change of the built-in superuser"))?)
    }

    /// The number of a role that an object will refer to. Writing the role makes a concurrent DROP ROLE conflict.
    pub(super) fn keep_role(&mut self, name: &str) -> Result<u32> {
        let role = self.role(name)?;
        if !matches!(role.id, 0 | MONITOR) {
            role.put(self.txn)?;
        }
        Ok(role.id)
    }

    fn check_new_role(&self, name: &str) -> Result<()> {
        self.session().require_superuser("a new role")?;
        if matches!(name, "public" | "none") || self.catalog().role(name)?.is_some() {
            return Err(Error::new(SqlState::DUPLICATE_OBJECT, format!("role {name:?} already exists")).into());
        }
        Ok(())
    }

    pub(super) fn put_role(&mut self, name: &str, is_new: bool, attributes: &[(&str, bool)]) -> Result<()> {
        let mut role = if is_new {
            self.check_new_role(name)?;
            Role { id: next_table(self.txn)?, name: name.into(), ..Role::default() }
        } else {
            self.stored_role(name)?
        };
        for &(attribute, is_given) in attributes {
            if is_given {
                role.attributes.insert(attribute.into());
            } else {
                role.attributes.remove(attribute);
            }
        }
        role.put(self.txn)
    }

    pub(super) fn rename_role(&mut self, from: &str, to: &str) -> Result<()> {
        self.check_new_role(to)?;
        let role = self.stored_role(from)?;
        self.txn.delete(Role::key(&role.name))?;
        Role { name: to.into(), ..role }.put(self.txn)
    }

    pub(super) fn drop_role(&mut self, name: &str, if_exists: bool) -> Result<()> {
        if if_exists && self.catalog().role(name)?.is_none() {
            self.skip_missing("role", name);
            return Ok(());
        }
        let role = self.stored_role(name)?;
        role.delete_password(self.txn)?;
        self.check_no_policy_for(&role)?;
        let Role { id, name, .. } = role;
        if [self.session().user()?.id, self.session().session_user()?.id].contains(&id) {
            let error = Error::new(SqlState::OBJECT_IN_USE, format!("role {name:?} is the user of this session"));
            return Err(error.with_hint("drop it as another user").into());
        }
        if self
            .catalog()
            .all_properties(Read::Schema)?
            .values()
            .any(|of| of.owner == id || of.grants.iter().flatten().any(|(role, _)| *role == id))
        {
            return Err(Error::new(
                SqlState::DEPENDENT_OBJECTS,
                format!("role {name:?} owns objects or has privileges"),
            )
            .with_hint("change their owner, and REVOKE")
            .into());
        }
        let roles = self.catalog().roles()?;
        for mut member in roles {
            if member.member_of.remove(&id) {
                member.put(self.txn)?;
            }
        }
        self.drop_session_defaults(id)?;
        Ok(self.txn.delete(Role::key(&name))?)
    }

    pub(super) fn set_membership(&mut self, groups: &[String], members: &[String], grants: bool) -> Result<()> {
        for (group, member) in groups.iter().flat_map(|group| members.iter().map(move |member| (group, member))) {
            // The superuser can become any role.
            if self.role(member)?.id == 0 {
                continue;
            }
            let (mut member, id) = (self.stored_role(member)?, self.keep_role(group)?);
            if !grants {
                member.member_of.remove(&id);
            } else if self.catalog().groups(&self.role(group)?, false)?.contains(&member.id) {
                return Err(Error::new(
                    SqlState::INVALID_GRANT,
                    format!("role {group:?} is a member of {:?}", member.name),
                )
                .into());
            } else {
                member.member_of.insert(id);
            }
            member.put(self.txn)?;
        }
        Ok(())
    }

    pub(super) fn set_user(&self, setting: &Setting) -> Result<()> {
        Caller::new(&*self.txn, self.environment.variables).set(setting.clone())
    }

    /// The sequences of a table's columns change their owner with it.
    pub(super) fn set_owner(&mut self, id: u32, role: &str) -> Result<()> {
        self.session().require_member(&self.session().user()?, &self.role(role)?)?;
        let owner = self.keep_role(role)?;
        if owner == self.catalog().properties(id)?.owner {
            return Ok(());
        }
        let sequences = self
            .catalog()
            .definitions()?
            .sequences
            .into_iter()
            .filter(|sequence| sequence.owner.is_some_and(|(table, _)| table == id));
        sequences.map(|sequence| sequence.id).chain([id]).try_for_each(|id| {
            self.change_properties(id, |properties| {
                // The new owner takes the place of the old one, and keeps what it was granted before.
                let old = std::mem::replace(&mut properties.owner, owner);
                if let Some(grants) = &mut properties.grants {
                    let before = grants.clone();
                    grants.retain(|&(role, privilege)| match role {
                        WITHHELD => !before.contains(&(owner, privilege)),
                        role => role != old && role != owner,
                    });
                }
            })
        })
    }

    pub(super) fn grant(&mut self, grant: &Grant) -> Result<()> {
        let roles = grant
            .roles
            .iter()
            .map(|role| if role == "public" { Ok(EVERYBODY) } else { self.keep_role(role) })
            .collect::<Result<Vec<_>>>()?;
        for Owned { name, id, object } in self.granted(grant)? {
            let (all, usual) = privileges_of(&object);
            if all.is_empty() || !grant.privileges.iter().all(|privilege| all.contains(privilege)) {
                return Err(Error::new(
                    SqlState::INVALID_GRANT,
                    format!("the {} {name:?} has only the privileges {all:?}", object.kind()),
                )
                .into());
            }
            let privileges = if grant.privileges.is_empty() { all } else { &grant.privileges };
            self.change_properties(id, |properties| {
                let grants = properties
                    .grants
                    .get_or_insert_with(|| usual.into_iter().map(|usual| (EVERYBODY, usual)).collect());
                for (role, &privilege) in roles.iter().flat_map(|&role| privileges.iter().map(move |one| (role, one))) {
                    grants.remove(&(role, privilege));
                    // Dumps revoke `public` from the superuser, who does not own it in PostgreSQL.
                    match (role == properties.owner && (id, role) != (0, 0), grant.grants) {
                        (true, true) => _ = grants.remove(&(WITHHELD, privilege)),
                        (true, false) => _ = grants.insert((WITHHELD, privilege)),
                        (false, true) => _ = grants.insert((role, privilege)),
                        (false, false) => {}
                    }
                }
            })?;
        }
        Ok(())
    }

    fn granted(&self, grant: &Grant) -> Result<Vec<Owned>> {
        if !grant.in_schemas {
            return grant.subjects.iter().map(|subject| self.must_subject(subject)).collect();
        }
        let mut all = Vec::new();
        for schema in &grant.subjects {
            self.catalog().must_schema(&schema.name.name)?;
            for (name, object) in
                self.catalog().objects(Read::Data)?.into_iter().filter(|(name, _)| name.schema == schema.name.name)
            {
                let ids = match (schema.kind, &object) {
                    (ObjectKind::Table, Object::Table(_) | Object::View(_))
                    | (ObjectKind::Sequence, Object::Sequence(_)) => Vec::from_iter(object.id()),
                    (ObjectKind::Routine, Object::Routines(routines)) => {
                        routines.iter().map(|routine| routine.id).collect()
                    }
                    _ => continue,
                };
                for id in ids {
                    self.session().require_owner(id, &name)?;
                    all.push(Owned { name: name.clone(), id, object: object.clone() });
                }
            }
        }
        Ok(all)
    }
}
