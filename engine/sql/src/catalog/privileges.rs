//! Roles, and the owners, grants and comments of objects.
//!
//! Privileges are checked when a statement is bound. A client whose user name is no role is the superuser, if its connection
//! lets it in. The statements of that superuser read none of these keys.
//!
//! A session keeps its roles by number, so it follows a role to a new name, and never becomes a new role of the old name. A
//! dropped role has only the privileges of PUBLIC. A transaction with an old snapshot is checked against the
//! [present](super::present) keys.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Catalog, Object, Result, Seen};
use crate::error::{Error, Failure, SqlState};
use crate::names::{Identity, QualifiedName, SUPERUSER, User};
use crate::schema::Privilege;
use crate::syntax::ast::{Setting, UserSetting};
use crate::types::DataType;
use engine_mvcc::space::OBJECT;
use engine_mvcc::{Read, Transaction};
use engine_storage::Pair;
use engine_storage::encoding::keycode;
use engine_storage::encoding::value::Format;

const PROPERTIES: u8 = 5;
const ROLES: u8 = 6;
const FORMAT: Format = Format { what: "a role or the properties of an object", number: 1 };

/// The grantee PUBLIC.
pub const EVERYBODY: u32 = u32::MAX;
/// Stands for the grantee of the privileges that were revoked from the owner.
pub const WITHHELD: u32 = u32::MAX - 1;
/// The predefined role whose members see the statements of all users. Only its memberships are stored. A role of the same name
/// that an earlier release has stored hides it.
pub(crate) const MONITOR: u32 = u32::MAX - 2;
const MONITOR_NAME: &str = "pg_monitor";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Properties {
    /// The number of a role.
    pub owner: u32,
    /// Pairs of a role and its privilege. `None` until the first GRANT or REVOKE: everybody may then use routines, types, and
    /// the schema `public`.
    pub grants: Option<BTreeSet<(u32, Privilege)>>,
    /// By the position of a column; `None` is the object itself.
    pub comments: BTreeMap<Option<usize>, String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Role {
    /// 0 for the built-in superuser.
    pub id: u32,
    pub name: String,
    /// In lower case, such as `login`.
    pub attributes: BTreeSet<String>,
    pub member_of: BTreeSet<u32>,
    /// Whether only a session still has the role.
    #[serde(skip)]
    pub is_dropped: bool,
}

impl Properties {
    fn key(id: u32) -> Vec<u8> {
        [&[PROPERTIES][..], &id.to_be_bytes()].concat()
    }

    pub fn put(&self, id: u32, txn: &mut dyn Transaction) -> Result<()> {
        Ok(if *self == Self::default() {
            txn.delete(Self::key(id))
        } else {
            txn.set(Self::key(id), FORMAT.serialize(self)?)
        }?)
    }
}

impl Role {
    pub fn key(name: &str) -> Vec<u8> {
        [&[ROLES], name.as_bytes()].concat()
    }

    fn built_in() -> Self {
        Self { name: SUPERUSER.into(), ..Self::default() }
    }

    fn monitor() -> Self {
        Self { id: MONITOR, name: MONITOR_NAME.into(), attributes: ["inherit".into()].into(), ..Self::default() }
    }

    pub(crate) fn check_not_predefined(&self) -> Result<()> {
        if self.id == MONITOR {
            let error = Error::unsupported(format!("a change of the predefined role {MONITOR_NAME}"));
            return Err(error.with_hint("GRANT it to a role of your own").into());
        }
        Ok(())
    }

    pub fn has(&self, attribute: &str) -> bool {
        self.id == 0 || self.attributes.contains(attribute)
    }

    pub fn put(&self, txn: &mut dyn Transaction) -> Result<()> {
        self.check_not_predefined()?;
        if self.is_dropped {
            let message = format!("the role {:?} has been dropped", self.name);
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).with_hint("connect again").into());
        }
        Ok(txn.set(Self::key(&self.name), FORMAT.serialize(self)?)?)
    }
}

/// Whether a plan depends on roles or privileges.
pub fn has_privileges(seen: &Seen) -> bool {
    seen.iter().any(|(key, _)| matches!(key.first(), Some(&(PROPERTIES | ROLES))))
}

/// Whether a change of a key can change what a role may do.
pub(super) fn decides_rights(key: &[u8]) -> bool {
    matches!(key.first(), Some(&(OBJECT | PROPERTIES | ROLES)))
}

/// The stored roles, with the built-in one first, and the predefined one last.
fn decode_roles<'b>(stored: impl Iterator<Item = &'b Vec<u8>>) -> Result<Vec<Role>> {
    let mut roles = vec![Role::built_in()];
    for bytes in stored {
        roles.push(FORMAT.deserialize(bytes)?);
    }
    if roles.iter().all(|role| role.name != MONITOR_NAME) {
        roles.push(Role::monitor());
    }
    Ok(roles)
}

fn denied(message: &str, hint: &str) -> Failure {
    Error::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("permission denied: {message}")).with_hint(hint).into()
}

impl Catalog<'_> {
    fn fetch<T: DeserializeOwned>(&self, key: Vec<u8>) -> Result<Option<T>> {
        self.fetch_as(FORMAT, key)
    }

    /// The value of a key, at an old snapshot that of the present.
    pub(super) fn fetch_as<T: DeserializeOwned>(&self, format: Format, key: Vec<u8>) -> Result<Option<T>> {
        let bytes = self.value_today(&key)?;
        let found = bytes.as_deref().map(|bytes| format.deserialize(bytes)).transpose()?;
        self.remember(key, bytes);
        Ok(found)
    }

    pub fn properties(&self, id: u32) -> Result<Properties> {
        Ok(self.fetch(Properties::key(id))?.unwrap_or_default())
    }

    /// One of [`Catalog::all_properties`].
    pub fn stored_properties(&self, id: u32, read: Read) -> Result<Option<Properties>> {
        Ok(self.txn.get(&Properties::key(id), read)?.map(|bytes| FORMAT.deserialize(&bytes)).transpose()?)
    }

    /// Those that are stored, by the numbers of their objects.
    pub fn all_properties(&self, read: Read) -> Result<BTreeMap<u32, Properties>> {
        let pairs = self.txn.scan(keycode::prefix_range(&[PROPERTIES]), read)?;
        pairs
            .map(|pair| {
                let (key, bytes) = pair?;
                Ok((key.last_chunk().map_or(0, |id| u32::from_be_bytes(*id)), FORMAT.deserialize(&bytes)?))
            })
            .collect()
    }

    /// All roles at the transaction's time, the built-in one first.
    pub fn roles(&self) -> Result<Vec<Role>> {
        let pairs = self.txn.scan(keycode::prefix_range(&[ROLES]), Read::Data)?;
        let pairs: Vec<Pair> = pairs.collect::<std::result::Result<_, _>>()?;
        let roles = decode_roles(pairs.iter().map(|(_, bytes)| bytes))?;
        for (key, bytes) in pairs {
            self.remember(key, Some(bytes));
        }
        Ok(roles)
    }

    /// The role with a number, at an old snapshot that of the present. It reads all roles only if the node does not know the name.
    fn find_role(&self, id: u32) -> Result<Option<Role>> {
        let names = self.variables.and_then(super::Variables::inputs).map(|inputs| &inputs.caches.role_names);
        if let Some(name) = names.and_then(|names| names.read().get(&id).cloned())
            && let Some(role) = self.role(&name)?.filter(|role| role.id == id)
        {
            return Ok(Some(role));
        }
        let all = decode_roles(self.pairs_today(ROLES)?.values())?;
        if let Some(names) = names {
            *names.write() = all.iter().map(|role| (role.id, role.name.clone())).collect();
        }
        let Some(role) = all.into_iter().find(|role| role.id == id) else { return Ok(None) };
        // A plan depends on this role, and on no other.
        self.role(&role.name)?;
        Ok(Some(role))
    }

    /// Dumps name the owner `postgres`, so that is another name of the superuser.
    pub fn role(&self, name: &str) -> Result<Option<Role>> {
        if matches!(name, SUPERUSER | "postgres" | "") {
            Ok(Some(Role::built_in()))
        } else {
            Ok(self.fetch(Role::key(name))?.or_else(|| (name == MONITOR_NAME).then(Role::monitor)))
        }
    }

    pub fn must_role(&self, name: &str) -> Result<Role> {
        let login = self.variables.map(|variables| &variables.lookup().login);
        let is_superusers = |login: &User| login.name == name && login.identity.is_some_and(|known| known.id == 0);
        match self.role(name)? {
            Some(role) => Ok(role),
            None if login.is_some_and(is_superusers) => Ok(Role::built_in()),
            None => Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no role {name:?}")).into()),
        }
    }

    /// The role with a number, even if it has been dropped. `name` is a name that it had.
    pub fn role_numbered(&self, id: u32, name: &str) -> Result<Role> {
        if id == 0 {
            return Ok(Role::built_in());
        }
        if let Some(role) = self.role(name)?.filter(|role| role.id == id) {
            return Ok(role);
        }
        Ok(self.find_role(id)?.unwrap_or_else(|| Role { id, name: name.into(), is_dropped: true, ..Role::default() }))
    }

    fn role_of(&self, User { name, identity }: &User) -> Result<Role> {
        identity.map_or_else(|| self.must_role(name), |identity| self.role_numbered(identity.id, name))
    }

    /// The role that a setting names, if it is one for a user.
    pub fn identify(&self, Setting { name, value, .. }: &Setting) -> Result<Option<Identity>> {
        let Some(which) = name.as_deref().and_then(UserSetting::named) else { return Ok(None) };
        if self.variables.is_some_and(|variables| variables.lookup().definer.is_some()) {
            return Err(denied("a SECURITY DEFINER routine cannot change the user", "change it before the call"));
        }
        let role = match (which, value.as_deref()) {
            (_, None) | (UserSetting::Role, Some("none")) => return Ok(None),
            (UserSetting::Login, Some(name)) => self.role(name)?.unwrap_or_else(Role::built_in),
            (_, Some(name)) => self.must_role(name).map_err(|failure| match failure {
                Failure::Sql(error) if error.state == SqlState::UNDEFINED_OBJECT => {
                    Error { state: SqlState::INVALID_PARAMETER_VALUE, ..error }.into()
                }
                other => other,
            })?,
        };
        Ok(Some(Identity { id: role.id, was_superuser: role.has("superuser") }))
    }

    /// Fails unless a user may act as a role.
    pub fn require_member(&self, user: &Role, role: &Role) -> Result<()> {
        if user.has("superuser") || self.groups(user, false)?.contains(&role.id) {
            return Ok(());
        }
        let message = format!("{:?} is no member of the role {:?}", user.name, role.name);
        Err(denied(&message, "a superuser can GRANT the role"))
    }

    pub fn session_user(&self) -> Result<Role> {
        let Some(lookup) = self.variables.map(super::Variables::lookup) else { return Ok(Role::built_in()) };
        let login = self.role_of(&lookup.login)?;
        if lookup.authorization.name.is_empty() {
            return Ok(login);
        }
        let user = self.role_of(&lookup.authorization)?;
        if login.has("superuser") || login.id == user.id {
            return Ok(user);
        }
        Err(denied("SET SESSION AUTHORIZATION needs a superuser", "use SET ROLE"))
    }

    /// `current_user`.
    pub fn user(&self) -> Result<Role> {
        if let Some(deputy) = &*self.deputy.borrow() {
            return Ok(deputy.clone());
        }
        match self.variables.and_then(|variables| variables.lookup().definer) {
            Some(id) => self.role_numbered(id, ""),
            None => self.invoker(),
        }
    }

    /// The user outside of all views and SECURITY DEFINER routines.
    pub(super) fn invoker(&self) -> Result<Role> {
        let Some(lookup) = self.variables.map(super::Variables::lookup) else { return Ok(Role::built_in()) };
        let user = self.session_user()?;
        if lookup.role.name.is_empty() {
            return Ok(user);
        }
        let role = self.role_of(&lookup.role)?;
        self.require_member(&user, &role).map(|()| role)
    }

    pub fn is_superuser(&self) -> Result<bool> {
        Ok(self.user()?.has("superuser"))
    }

    /// Runs `bind` with the privileges of an object's owner.
    pub fn as_owner<T>(&self, id: u32, bind: impl FnOnce() -> Result<T>) -> Result<T> {
        if self.is_superuser()? {
            return bind();
        }
        let owner = self.properties(id)?.owner;
        let outer = self.deputy.replace(Some(self.role_numbered(owner, "")?));
        let bound = bind();
        self.deputy.replace(outer);
        bound
    }

    /// A role and those that it is a member of. `inherited` leaves out the ones behind a role with NOINHERIT.
    pub fn groups(&self, role: &Role, inherited: bool) -> Result<BTreeSet<u32>> {
        let above =
            |role: &Role| if !inherited || role.has("inherit") { role.member_of.clone() } else { BTreeSet::new() };
        let (mut groups, mut next) = (BTreeSet::from([role.id]), Vec::from_iter(above(role)));
        while let Some(id) = next.pop() {
            if !groups.contains(&id)
                && let Some(group) = self.find_role(id)?
            {
                groups.insert(id);
                next.extend(above(&group));
            }
        }
        Ok(groups)
    }

    pub fn permits(&self, user: &Role, privilege: Privilege, id: u32) -> Result<bool> {
        if user.has("superuser") {
            return Ok(true);
        }
        // A new object would have no owner.
        if user.is_dropped && privilege == Privilege::Create {
            return Ok(false);
        }
        let (Properties { owner, grants, .. }, groups) = (self.properties(id)?, self.groups(user, true)?);
        let owns = groups.contains(&owner);
        let Some(grants) = grants else {
            let is_usual = (privilege, id) == (Privilege::Usage, 0);
            return Ok(owns || is_usual || privilege == Privilege::Execute && !self.is_dropped_routine(id)?);
        };
        let is_granted = |role: &u32| grants.contains(&(*role, privilege));
        Ok(owns && !is_granted(&WITHHELD) || groups.iter().chain(&[EVERYBODY]).any(is_granted))
    }

    /// Whether a routine of the past exists no more. Its owner and its grants have gone with it.
    fn is_dropped_routine(&self, id: u32) -> Result<bool> {
        let has_it = |object| matches!(object, Object::Routines(all) if all.iter().any(|routine| routine.id == id));
        Ok(self.txn.present().is_some() && self.find_today(|object| has_it(object).then_some(()))?.is_none())
    }

    /// Whether a user has the rights of an object's owner.
    pub fn owns(&self, user: &Role, id: u32) -> Result<bool> {
        Ok(user.has("superuser") || self.groups(user, true)?.contains(&self.properties(id)?.owner))
    }

    pub fn require(&self, privilege: Privilege, id: u32, name: impl fmt::Debug) -> Result<()> {
        let user = self.user()?;
        if self.permits(&user, privilege, id)? {
            return self.note_lending(|invoker| self.permits(invoker, privilege, id));
        }
        Err(denied(
            &format!("{:?} lacks {} on {name:?}", user.name, format!("{privilege:?}").to_uppercase()),
            "the owner can GRANT it",
        ))
    }

    /// As in PostgreSQL, a view lends its owner's rights on tables, but not those on routines.
    pub fn require_execute(&self, id: u32, name: &QualifiedName) -> Result<()> {
        let deputy = self.deputy.take();
        let permitted = self.require(Privilege::Execute, id, name);
        self.deputy.replace(deputy);
        permitted
    }

    /// For a new column or parameter with a type, perhaps through a domain. As in PostgreSQL, values of a type need no privilege.
    pub fn require_type(&self, datatype: DataType, domain: Option<&QualifiedName>) -> Result<()> {
        let (id, name) = match (domain, datatype.element()) {
            (Some(name), _) => (self.object(name)?.as_ref().and_then(Object::id), name.clone()),
            (None, DataType::Enum(id)) => (Some(id), self.enumeration(id)?.name),
            _ => return Ok(()),
        };
        match id {
            Some(id) if self.properties(id)?.grants.is_some() => self.require(Privilege::Usage, id, name),
            _ => Ok(()),
        }
    }

    pub fn require_owner(&self, id: u32, name: impl fmt::Debug) -> Result<()> {
        let user = self.user()?;
        if self.owns(&user, id)? {
            return Ok(());
        }
        Err(denied(&format!("{:?} does not own {name:?}", user.name), "run the statement as the owner"))
    }

    pub fn require_superuser(&self, what: &str) -> Result<()> {
        if self.is_superuser()? {
            return self.note_lending(|_| Ok(false));
        }
        Err(denied(&format!("{what} needs a superuser"), "connect as one"))
    }
}
