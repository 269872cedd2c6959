//! Which objects a user sees in `information_schema`. The rules are those of PostgreSQL's views: an owner sees all of an object,
//! and others only some facts, if they have a privilege that these facts concern.

use std::collections::{BTreeMap, BTreeSet};

use super::{Item, Kind, Reader, Result};
use crate::catalog::{EVERYBODY, Properties};
use crate::schema::Privilege::{
    self, Create, Delete, Execute, Insert, References, Select, Trigger, Truncate, Update, Usage,
};

pub(super) struct Sight {
    /// The roles whose privileges the user has. `None` for a superuser.
    roles: Option<BTreeSet<u32>>,
    /// By the numbers of their objects. Empty unless the listing is older than the present.
    today: BTreeMap<u32, Properties>,
}

impl Sight {
    pub fn of(reader: Reader<'_>) -> Result<Self> {
        let catalog = reader.caller.catalog()?;
        let user = catalog.user()?;
        let roles = (!user.has("superuser")).then(|| catalog.groups(&user, true)).transpose()?;
        let mut today = BTreeMap::new();
        if roles.is_some() && catalog.age().is_some() {
            for item in &reader.loaded {
                // A catalog searches all that it has read before, so each object gets a new one.
                today.insert(item.id, reader.caller.catalog()?.properties(item.id)?);
            }
        }
        Ok(Self { roles, today })
    }

    pub fn has_role(&self, role: u32) -> bool {
        self.roles.as_ref().is_none_or(|roles| roles.contains(&role))
    }

    fn properties<'a>(&'a self, item: &'a Item) -> &'a Properties {
        self.today.get(&item.id).unwrap_or(&item.properties)
    }

    pub fn owns(&self, item: &Item) -> bool {
        self.has_role(self.properties(item).owner)
    }

    /// Whether the view `table` may have rows for an object. Some views then choose among these rows.
    pub fn lists(&self, table: &str, item: &Item) -> bool {
        let privileges: &[Privilege] = match table {
            "constraint_column_usage"
            | "constraint_table_usage"
            | "view_table_usage"
            | "table_privileges"
            | "role_table_grants" => return true,
            "schemata" => &[Usage, Create],
            "tables" | "views" => &Privilege::OF_TABLES,
            "columns" | "key_column_usage" => &[Select, Insert, Update, References],
            "table_constraints" | "referential_constraints" | "triggers" => {
                &[Insert, Update, Delete, Truncate, References, Trigger]
            }
            "sequences" => &[Select, Update, Usage],
            "domains" | "domain_constraints" => &[Usage],
            "routines" | "parameters" => &[Execute],
            _ => &[],
        };
        let is_granted = match &self.properties(item).grants {
            Some(grants) => grants.iter().any(|(role, privilege)| {
                privileges.contains(privilege) && (*role == EVERYBODY || self.has_role(*role))
            }),
            None => !privileges.is_empty() && (item.id == 0 || matches!(item.kind, Kind::Routine(_) | Kind::Domain(_))),
        };
        is_granted || self.owns(item)
    }
}
