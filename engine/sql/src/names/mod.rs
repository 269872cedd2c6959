//! The full names of objects, and what a session resolves names with.
//!
//! The full name of an object in `public` is its bare name, as it was before there were schemas. Any other one has its schema
//! and a control character in front, because a name in quotes can contain a dot.

pub(crate) mod quote;
pub(crate) mod spelling;

pub const PUBLIC: &str = "public";
pub const CATALOG: &str = "pg_catalog";
pub const INFORMATION: &str = "information_schema";
/// The built-in role that may do everything.
pub const SUPERUSER: &str = "orrery";
/// How the schemas of temporary tables begin. Alone, it means that of the session.
pub const TEMPORARY: &str = "pg_temp";
/// Ends the full name of routines, so that a table can have the same name.
pub const ROUTINES: &str = "\u{1e}";
/// Extensions are stored like the objects of this schema.
pub const EXTENSIONS: &str = "pg_extension";
const SEPARATOR: char = '\u{1f}';

/// The settings that decide which objects a statement finds and may use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lookup {
    pub search_path: String,
    pub login: User,
    pub authorization: User,
    pub role: User,
    /// The number of the role that owns the running SECURITY DEFINER routine.
    pub definer: Option<u32>,
}

/// A role that a setting names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// Empty if the setting names no role.
    pub name: String,
    /// `None` looks the name up at each use, as for the SET clause of a routine.
    pub identity: Option<Identity>,
}

/// The role that a name stood for when it was set. The session keeps this role, whoever gets the name later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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

/// The full name of an object. A schema is stored as its own object with an empty name.
pub fn join(schema: &str, name: &str) -> String {
    if schema == PUBLIC { name.into() } else { format!("{schema}{SEPARATOR}{name}") }
}

/// The schema and the bare name.
pub fn split(full: &str) -> (&str, &str) {
    full.split_once(SEPARATOR).unwrap_or((PUBLIC, full))
}

pub fn bare(full: &str) -> &str {
    split(full).1.trim_end_matches(ROUTINES)
}

/// The full name of another object in the same schema.
pub fn beside(full: &str, name: &str) -> String {
    join(split(full).0, name)
}

/// A full name as SQL, always with its schema.
pub fn qualified(full: &str) -> String {
    format!("{}.{}", quote::name(split(full).0), quote::name(bare(full)))
}

/// Makes the full names in a text readable, also those that `Debug` has written.
pub fn with_dots(text: String) -> String {
    if !text.contains(['\\', SEPARATOR]) {
        return text;
    }
    text.replace(SEPARATOR, ".").replace("\\u{1f}", ".").replace("\\u{1e}", "")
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
