//! The names of objects, and what a session resolves names with.

mod qualified;
pub(crate) mod quote;
mod session;
pub(crate) mod spelling;

use serde::Serialize;

pub use qualified::QualifiedName;
pub use session::SessionId;

pub const PUBLIC: &str = "public";
pub const CATALOG: &str = "pg_catalog";
pub const INFORMATION: &str = "information_schema";
/// The built-in role that may do everything.
pub const SUPERUSER: &str = "orrery";
/// How the schemas of temporary tables begin. Alone, it means that of the session.
pub const TEMPORARY: &str = "pg_temp";
/// Extensions are stored like the objects of this schema.
pub const EXTENSIONS: &str = "pg_extension";

/// The settings that decide which objects a statement finds and may use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Lookup {
    pub search_path: String,
    pub login: User,
    pub authorization: User,
    pub role: User,
    /// The number of the role that owns the running SECURITY DEFINER routine.
    pub definer: Option<u32>,
    /// Whether the action of a foreign key is running. As in PostgreSQL, FORCE ROW LEVEL SECURITY does not bind its triggers.
    pub is_in_key_action: bool,
    /// Whether policies filter the rows of a statement. If not, a statement that they bind is an error.
    pub row_security: bool,
}

/// A role that a setting names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct User {
    /// Empty if the setting names no role.
    pub name: String,
    /// `None` looks the name up at each use, as for the SET clause of a routine.
    pub identity: Option<Identity>,
}

/// The role that a name stood for when it was set. The session keeps this role, whoever gets the name later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Identity {
    pub id: u32,
    /// Only for the setting `is_superuser`. Checks read the role.
    pub was_superuser: bool,
}

impl Lookup {
    /// The user that counts outside of SECURITY DEFINER routines; `None` is the superuser.
    pub fn user(&self) -> Option<&User> {
        [&self.role, &self.authorization, &self.login].into_iter().find(|user| !user.name.is_empty())
    }

    /// Whether the session has logged in as, or has become, another role than the built-in superuser.
    pub fn has_role(&self) -> bool {
        let is_role = |user: &User| user.identity.map_or(!matches!(&*user.name, "" | SUPERUSER), |known| known.id != 0);
        [&self.role, &self.authorization, &self.login].into_iter().any(is_role)
    }

    /// The schemas that the search path names.
    pub fn path(&self) -> Vec<String> {
        let mut is_quoted = false;
        let parts = self.search_path.split(|c| {
            is_quoted ^= c == '"';
            c == ',' && !is_quoted
        });
        let user = self.user().map(|user| &user.name);
        let schemas = parts
            .map(|part| name_parts(part).1)
            .filter_map(|schema| if schema == "$user" { user.cloned() } else { Some(schema) });
        schemas.filter(|schema| !schema.is_empty()).collect()
    }
}

pub fn is_system(schema: &str) -> bool {
    matches!(schema, CATALOG | INFORMATION)
}

/// Splits a name that may have quotes at its dots.
pub fn all_parts(name: &str) -> Vec<String> {
    let (mut parts, mut within) = (vec![String::new()], false);
    let mut chars = name.trim().chars().peekable();
    while let Some(c) = chars.next() {
        let part = parts.last_mut().expect("there is one from the start");
        match c {
            '"' if within && chars.next_if_eq(&'"').is_some() => part.push('"'),
            '"' => within = !within,
            '.' if !within => parts.push(String::new()),
            c if within => part.push(c),
            c => part.extend(c.to_lowercase()),
        }
    }
    parts
}

/// Splits a name that may have a schema and quotes.
pub fn name_parts(name: &str) -> (Option<String>, String) {
    let mut parts = all_parts(name);
    let name = parts.pop().unwrap_or_default();
    (parts.pop(), name)
}
