//! Roles, and the owners, grants and comments of objects.
//!
//! Privileges are checked when a statement is bound. There is no authentication: a client whose user name is no role is the
//! superuser. Its statements read none of these keys.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::super::error::{Error, Failure, SqlState};
use super::super::names::SUPERUSER;
use super::{Catalog, Result};
use crate::encoding::keycode;
use crate::encoding::value::Format;
use crate::mvcc::{Read, Transaction};

const PROPERTIES: u8 = 5;
const ROLES: u8 = 6;
const FORMAT: Format = Format { what: "a role or the properties of an object", number: 1 };

/// The grantee PUBLIC.
pub const EVERYBODY: u32 = u32::MAX;

/// In the order in which PostgreSQL shows them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Privilege {
    Insert,
    Select,
    Update,
    Delete,
    Truncate,
    References,
    Trigger,
    Execute,
    Usage,
    Create,
}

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
}

impl Privilege {
    pub const OF_TABLES: [Self; 7] =
        [Self::Insert, Self::Select, Self::Update, Self::Delete, Self::Truncate, Self::References, Self::Trigger];

    pub fn named(word: &str) -> Option<Self> {
        Self::OF_TABLES
            .into_iter()
            .chain([Self::Execute, Self::Usage, Self::Create])
            .find(|known| format!("{known:?}").eq_ignore_ascii_case(word))
    }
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

    pub fn has(&self, attribute: &str) -> bool {
        self.id == 0 || self.attributes.contains(attribute)
    }

    pub fn put(&self, txn: &mut dyn Transaction) -> Result<()> {
        Ok(txn.set(Self::key(&self.name), FORMAT.serialize(self)?)?)
    }
}

fn denied(message: &str, hint: &str) -> Failure {
    Error::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("permission denied: {message}")).with_hint(hint).into()
}

impl Catalog<'_> {
    fn fetch<T: DeserializeOwned>(&self, key: Vec<u8>) -> Result<Option<T>> {
        let bytes = self.txn.get(&key, Read::Schema)?;
        let found = bytes.as_deref().map(|bytes| FORMAT.deserialize(bytes)).transpose()?;
        self.remember(key, bytes);
        Ok(found)
    }

    pub fn properties(&self, id: u32) -> Result<Properties> {
        Ok(self.fetch(Properties::key(id))?.unwrap_or_default())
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

    /// All roles, the built-in one first.
    pub fn roles(&self) -> Result<Vec<Role>> {
        let mut roles = vec![Role::built_in()];
        for pair in self.txn.scan(keycode::prefix_range(&[ROLES]), Read::Data)? {
            let (key, bytes) = pair?;
            roles.push(FORMAT.deserialize(&bytes)?);
            self.remember(key, Some(bytes));
        }
        Ok(roles)
    }

    /// Dumps name the owner `postgres`, so that is another name of the superuser.
    pub fn role(&self, name: &str) -> Result<Option<Role>> {
        if matches!(name, SUPERUSER | "postgres" | "") {
            Ok(Some(Role::built_in()))
        } else {
            self.fetch(Role::key(name))
        }
    }

    pub fn must_role(&self, name: &str) -> Result<Role> {
        match self.role(name)? {
            Some(role) => Ok(role),
            None if self.variables.is_some_and(|variables| variables.lookup().login == name) => Ok(Role::built_in()),
            None => Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no role {name:?}")).into()),
        }
    }

    /// The role that a user becomes with SET ROLE or SET SESSION AUTHORIZATION.
    pub fn assume(&self, user: Role, name: &str) -> Result<Role> {
        if name.is_empty() || name == "none" {
            return Ok(user);
        }
        let role = self.must_role(name)?;
        if user.has("superuser") || self.groups(&user, false)?.contains(&role.id) {
            return Ok(role);
        }
        Err(denied(&format!("{:?} is no member of the role {name:?}", user.name), "a superuser can GRANT the role"))
    }

    pub fn session_user(&self) -> Result<Role> {
        let Some(lookup) = self.variables.map(super::Variables::lookup) else { return Ok(Role::built_in()) };
        self.assume(self.must_role(&lookup.login)?, &lookup.authorization)
    }

    /// `current_user`.
    pub fn user(&self) -> Result<Role> {
        if let Some(deputy) = &*self.deputy.borrow() {
            return Ok(deputy.clone());
        }
        if let Some(id) = self.variables.and_then(|variables| variables.lookup().definer)
            && let Some(owner) = self.roles()?.into_iter().find(|role| role.id == id)
        {
            return Ok(owner);
        }
        self.assume(self.session_user()?, self.variables.map_or("", |variables| &variables.lookup().role))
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
        let outer = self.deputy.replace(self.roles()?.into_iter().find(|role| role.id == owner));
        let bound = bind();
        self.deputy.replace(outer);
        bound
    }

    /// A role and those that it is a member of. `inherited` leaves out the ones behind a role with NOINHERIT.
    pub fn groups(&self, role: &Role, inherited: bool) -> Result<BTreeSet<u32>> {
        let all = if role.member_of.is_empty() { Vec::new() } else { self.roles()? };
        let (mut groups, mut next) = (BTreeSet::new(), vec![role]);
        while let Some(role) = next.pop() {
            if groups.insert(role.id) && (!inherited || role.has("inherit")) {
                next.extend(all.iter().filter(|group| role.member_of.contains(&group.id)));
            }
        }
        Ok(groups)
    }

    pub fn permits(&self, user: &Role, privilege: Privilege, id: u32) -> Result<bool> {
        if user.has("superuser") {
            return Ok(true);
        }
        let (Properties { owner, grants, .. }, groups) = (self.properties(id)?, self.groups(user, true)?);
        let is_usual = privilege == Privilege::Execute || (privilege, id) == (Privilege::Usage, 0);
        Ok(groups.contains(&owner)
            || grants.map_or(is_usual, |grants| {
                groups.iter().chain(&[EVERYBODY]).any(|&role| grants.contains(&(role, privilege)))
            }))
    }

    pub fn require(&self, privilege: Privilege, id: u32, name: &str) -> Result<()> {
        let user = self.user()?;
        if self.permits(&user, privilege, id)? {
            return Ok(());
        }
        Err(denied(
            &format!("{:?} lacks {} on {name:?}", user.name, format!("{privilege:?}").to_uppercase()),
            "the owner can GRANT it",
        ))
    }

    pub fn require_owner(&self, id: u32, name: &str) -> Result<()> {
        let user = self.user()?;
        if user.has("superuser") || self.groups(&user, true)?.contains(&self.properties(id)?.owner) {
            return Ok(());
        }
        Err(denied(&format!("{:?} does not own {name:?}", user.name), "run the statement as the owner"))
    }

    pub fn require_superuser(&self, what: &str) -> Result<()> {
        if self.is_superuser()? { Ok(()) } else { Err(denied(&format!("{what} needs a superuser"), "connect as one")) }
    }
}
