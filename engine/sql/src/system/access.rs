//! Roles, owners and access control lists (ACLs), and the functions that test privileges.
//!
//! Grantors are not stored, so the owner shows as the grantor of everything.

use std::collections::BTreeMap;

use super::references::Reference;
use super::{Item, Kind, Known, Listing, OWNER, Reader, Result, array, defaults, oid};
use crate::catalog::{Catalog, EVERYBODY, MONITOR, Role, WITHHELD};
use crate::error::{Error, Failure, SqlState};
use crate::schema::Privilege;
use crate::types::Value;

/// In PostgreSQL this role owns `public`. With another owner, `pg_dump` would change that schema in its target.
const DATABASE_OWNER: (i64, &str) = (6_171, "pg_database_owner");
/// In the order of [`Privilege`].
const LETTERS: [char; 10] = ['a', 'r', 'w', 'd', 'D', 'x', 't', 'X', 'U', 'C'];

/// PUBLIC has 0, and `pg_monitor` the same OID as in PostgreSQL.
pub(crate) fn role_oid(id: u32) -> i64 {
    match id {
        0 => OWNER,
        EVERYBODY => 0,
        MONITOR => 3_373,
        id => oid(id),
    }
}

impl Listing {
    pub(crate) fn role_name(&self, oid: i64) -> Option<&str> {
        let stored = self.roles.iter().find(|role| role_oid(role.id) == oid).map(|role| &*role.name);
        stored.or((oid == DATABASE_OWNER.0).then_some(DATABASE_OWNER.1))
    }

    pub(super) fn role_named(&self, name: &str) -> Option<i64> {
        let stored = self.roles.iter().find(|role| role.name == name).map(|role| role_oid(role.id));
        stored.or((name == DATABASE_OWNER.1).then_some(DATABASE_OWNER.0)).or((name == "postgres").then_some(OWNER))
    }

    pub(super) fn owner(&self, item: &Item) -> i64 {
        match (item.id, item.properties.owner) {
            (0, 0) if self.is_postgres => DATABASE_OWNER.0,
            (_, owner) => role_oid(owner),
        }
    }

    pub(super) fn owner_name(&self, item: &Item) -> Option<&str> {
        self.role_name(self.owner(item))
    }

    /// `None` means the default privileges.
    pub(super) fn acl(&self, item: &Item) -> Option<Value> {
        let mut letters: BTreeMap<u32, String> = BTreeMap::new();
        match &item.properties.grants {
            Some(grants) => {
                for (role, privilege) in grants.iter().filter(|(role, _)| *role != item.properties.owner) {
                    letters.entry(*role).or_default().push(LETTERS[*privilege as usize]);
                }
            }
            None if item.id == 0 && self.is_postgres => letters.extend([(EVERYBODY, "U".into())]),
            None => return None,
        }
        let kind = match item.kind {
            Kind::Table(_) | Kind::View => "r",
            Kind::Sequence(_) => "s",
            Kind::Schema => "n",
            Kind::Routine(_) => "f",
            Kind::Enum(_) | Kind::Domain(_) | Kind::Extension(_) => "T",
        };
        let withheld = letters.remove(&WITHHELD).unwrap_or_default();
        let own = initial(kind)?.0.replace(|letter| withheld.contains(letter), "");
        let (owner, others) = (self.owner(item), letters.iter().map(|(role, letters)| (role_oid(*role), &**letters)));
        Some(self.entries(owner, [(owner, &*own)].into_iter().filter(|_| !own.is_empty()).chain(others)))
    }

    /// `acldefault`.
    pub(crate) fn default_acl(&self, kind: &str, owner: i64) -> Option<Value> {
        let (own, public) = initial(kind)?;
        Some(self.entries(owner, [(0, public), (owner, own)].into_iter().filter(|(_, letters)| !letters.is_empty())))
    }

    fn entries<'a>(&self, owner: i64, grants: impl Iterator<Item = (i64, &'a str)>) -> Value {
        let name = |oid| match self.role_name(oid).unwrap_or_default() {
            name if name.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'_') => name.to_string(),
            name => format!("\"{}\"", name.replace('"', "\"\"")),
        };
        array(grants.map(|(role, letters)| format!("{}={letters}/{}", name(role), name(owner))))
    }
}

/// The privileges that the owner and PUBLIC have on a new object, by the letter for its kind.
fn initial(kind: &str) -> Option<(&'static str, &'static str)> {
    Some(match kind {
        "r" => ("arwdDxt", ""),
        "s" => ("rwU", ""),
        "n" => ("UC", ""),
        "f" => ("X", "X"),
        "T" | "l" => ("U", "U"),
        "d" => ("CTc", "Tc"),
        "t" => ("C", ""),
        "c" => ("", ""),
        _ => return None,
    })
}

/// A column of `aclexplode` as an array.
pub(crate) fn exploded(listing: &Listing, acl: &Value, column: usize) -> Value {
    let (Value::Array(entries), mut values) = (acl, Vec::new()) else { return Value::Null };
    let all = Privilege::OF_TABLES.into_iter().chain([Privilege::Execute, Privilege::Usage, Privilege::Create]);
    let role = |name: &str| listing.role_named(&name.trim_matches('"').replace("\"\"", "\"")).unwrap_or(0).into();
    for entry in entries.iter().map(Value::to_string) {
        let mut is_quoted = false;
        let parts = entry.split(|c| {
            is_quoted ^= c == '"';
            !is_quoted && matches!(c, '=' | '/')
        });
        let [grantee, letters, grantor] = parts.collect::<Vec<_>>()[..] else { continue };
        for privilege in all.clone().filter(|privilege| letters.contains(LETTERS[*privilege as usize])) {
            values.extend([role(grantor), role(grantee), word(privilege), false.into()].into_iter().nth(column));
        }
    }
    array(values)
}

pub(super) fn word(privilege: Privilege) -> Value {
    format!("{privilege:?}").to_uppercase().into()
}

/// What everybody sees, whether or not a role has a password.
const HIDDEN_PASSWORD: &str = "********";

/// `pg_authid`.
pub(super) fn roles_with_passwords(listing: &Listing, catalog: &Catalog<'_>) -> Result<Vec<Known>> {
    catalog.require_superuser("reading pg_authid")?;
    roles(listing, |role| Ok(catalog.password(role.id)?.map(|verifier| verifier.to_string()).into()), |_| Vec::new())
}

/// `pg_roles`.
pub(super) fn roles_with_defaults(listing: &Listing) -> Result<Vec<Known>> {
    roles(listing, |_| Ok(HIDDEN_PASSWORD.into()), |oid| row! { rolconfig: defaults::of_role(listing, oid) })
}

fn roles(
    listing: &Listing,
    password: impl Fn(&Role) -> Result<Value>,
    more: impl Fn(i64) -> Known,
) -> Result<Vec<Known>> {
    let row = |(oid, name): (i64, &str), password: Value, has: &dyn Fn(&str) -> bool| {
        row! {
            more(oid); rolpassword: password,
            rolname: name, rolsuper: has("superuser"), rolinherit: has("inherit"), rolcreaterole: has("createrole"),
            rolcreatedb: has("createdb"), rolcanlogin: has("login"), rolreplication: has("replication"),
            rolconnlimit: -1, rolbypassrls: has("bypassrls"), oid: oid,
        }
    };
    let stored = listing
        .roles
        .iter()
        .filter(|role| listing.is_postgres || role.id != MONITOR)
        .map(|role| Ok(row((role_oid(role.id), &role.name), password(role)?, &|word| role.has(word))));
    stored.chain(listing.is_postgres.then(|| Ok(row(DATABASE_OWNER, Value::Null, &|word| word == "inherit")))).collect()
}

/// `pg_user`.
pub(super) fn users(listing: &Listing) -> Vec<Known> {
    let row = |role: &Role| {
        row! {
            usename: &*role.name, usesysid: role_oid(role.id), usecreatedb: role.has("createdb"),
            usesuper: role.has("superuser"), userepl: role.has("replication"), usebypassrls: role.has("bypassrls"),
            passwd: HIDDEN_PASSWORD, useconfig: defaults::of_role(listing, role_oid(role.id)),
        }
    };
    listing.roles.iter().filter(|role| role.has("login")).map(row).collect()
}

/// `pg_auth_members`.
pub(super) fn members(listing: &Listing) -> Vec<Known> {
    let row = |role: &Role, group| {
        row! {
            roleid: role_oid(group), member: role_oid(role.id), grantor: OWNER, inherit_option: role.has("inherit"),
            set_option: true,
        }
    };
    listing.roles.iter().flat_map(|role| role.member_of.iter().map(move |group| row(role, *group))).collect()
}

/// What a function such as `has_table_privilege` is asked.
struct Question<'a> {
    user: Role,
    object: &'a [&'a Value],
    /// The privileges in upper case, and whether the user must be able to grant them. One of them is enough.
    wanted: Vec<(String, bool)>,
}

impl<'a> Question<'a> {
    /// The arguments are perhaps a user, `count` that name the object, and privileges out of `known`.
    fn new(reader: Reader<'_>, args: &'a [&'a Value], count: usize, known: &str) -> Result<Self> {
        let (catalog, (user, rest)) = (reader.caller.catalog()?, args.split_at(args.len() - count - 1));
        let user = match user.first() {
            None => Some(catalog.user()?),
            Some(Value::Integer(oid)) => {
                let listed = reader.roles.iter().find(|role| role_oid(role.id) == *oid);
                listed.map(|role| catalog.role_numbered(role.id, &role.name)).transpose()?
            }
            Some(name) if name.to_string() == "public" => None,
            Some(name) => Some(catalog.must_role(&name.to_string())?),
        };
        let one = |text: &str| {
            let granted =
                text.trim().strip_suffix(" WITH GRANT OPTION").or(text.trim().strip_suffix(" WITH ADMIN OPTION"));
            let word = granted.unwrap_or(text.trim());
            if known.split(' ').any(|known| known == word) {
                return Ok((word.to_string(), granted.is_some()));
            }
            let error = Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("the object has no privilege {word:?}"));
            Err(Failure::from(error.with_hint(format!("use one of {known}"))))
        };
        let wanted = rest[count].to_string().to_uppercase().split(',').map(one).collect::<Result<_>>()?;
        Ok(Self { user: user.unwrap_or(Role { id: EVERYBODY, ..Role::default() }), object: &rest[..count], wanted })
    }

    /// The answer if a user who is no superuser has only some privileges, and cannot grant them.
    fn among(&self, words: &[&str]) -> bool {
        self.user.has("superuser") || self.wanted.iter().any(|(word, grants)| !grants && words.contains(&&**word))
    }

    /// `None` if no object has the OID.
    fn about(&self, reader: Reader<'_>, kind: Reference) -> Result<Option<bool>> {
        let oid = match (kind, self.object[0]) {
            (Reference::Schema, Value::Text(name)) => kind.must_find(&reader, &crate::names::quote::name(name))?,
            (_, object) => kind.must_find(&reader, &object.to_string())?,
        };
        if kind.name(&reader, oid).is_none() {
            return Ok(None);
        }
        let Some(item) = reader.item(oid).or_else(|| reader.around(oid)) else {
            return Ok(Some(self.among(&["SELECT", "USAGE", "EXECUTE"])));
        };
        if let ([_, Value::Text(name)], Some(table)) = (self.object, item.table()) {
            table.column_position(name)?;
        }
        let catalog = reader.caller.catalog()?;
        let is_open = kind == Reference::Type && (item.properties.grants.is_none() || item.table().is_some());
        let mut has = self.among(if is_open { &["USAGE"] } else { &[] })
            || self.wanted.iter().any(|(_, grants)| *grants)
                && catalog.groups(&self.user, true)?.contains(&item.properties.owner);
        for privilege in self.wanted.iter().filter_map(|(word, grants)| Privilege::named(word).filter(|_| !grants)) {
            has = has || catalog.permits(&self.user, privilege, item.id)?;
        }
        Ok(Some(has))
    }
}

pub(crate) fn on_object(reader: Reader<'_>, args: &[&Value], kind: Reference, known: &str) -> Result<Option<bool>> {
    Question::new(reader, args, 1, known)?.about(reader, kind)
}

/// Columns have the privileges of their table. `count` is 2 if the arguments name one.
pub(crate) fn on_columns(reader: Reader<'_>, args: &[&Value], count: usize) -> Result<Option<bool>> {
    Question::new(reader, args, count, "SELECT INSERT UPDATE REFERENCES")?.about(reader, Reference::Relation)
}

/// Every name means the only database.
pub(crate) fn on_database(reader: Reader<'_>, args: &[&Value]) -> Result<bool> {
    Ok(Question::new(reader, args, 1, "CONNECT CREATE TEMP TEMPORARY")?.among(&["CONNECT", "TEMP", "TEMPORARY"]))
}

/// `pg_has_role`.
pub(crate) fn on_role(reader: Reader<'_>, args: &[&Value]) -> Result<bool> {
    let (question, catalog) = (Question::new(reader, args, 1, "MEMBER USAGE")?, reader.caller.catalog()?);
    let group = match question.object[0] {
        Value::Integer(oid) => *oid,
        name if let Some(oid) = reader.role_named(&name.to_string()) => oid,
        name => role_oid(catalog.must_role(&name.to_string())?.id),
    };
    let groups = catalog.groups(&question.user, !question.among(&["MEMBER"]))?;
    Ok(question.among(if groups.into_iter().any(|id| role_oid(id) == group) { &["MEMBER", "USAGE"] } else { &[] }))
}
