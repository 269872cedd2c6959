//! What a name means and who may use it: the search path, temporary tables, grants, and a column that comes and goes.
//!
//! The clients change all this within their transactions, so cached plans also meet changes that are rolled back.

use super::model::{Model, Outcome, Session, State, Stop, assume, require};
use super::tables::{Keys, TableName, Verb};
use crate::scene::Scene;

pub const SETUP: &str = "CREATE USER bob; CREATE USER ann IN ROLE bob;
    CREATE SCHEMA other; GRANT USAGE ON SCHEMA other TO PUBLIC;
    CREATE TABLE t (n int PRIMARY KEY); INSERT INTO t VALUES (0), (1), (2), (8), (10), (16), (17);
    CREATE TABLE other.t (n int PRIMARY KEY); INSERT INTO other.t VALUES (0), (3), (9), (17), (18);
    GRANT ALL ON t TO bob; GRANT ALL ON other.t TO ann;
    CREATE SEQUENCE numbers; GRANT ALL ON SEQUENCE numbers TO PUBLIC";
pub const DENIED: &str = "42501";

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Role {
    /// She is a member of Bob's role.
    Ann,
    Bob,
    #[default]
    Superuser,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Table {
    Public,
    Other,
    Temporary,
}

#[derive(Clone, Copy)]
pub enum Privilege {
    Read,
    Write,
}

#[derive(Clone, Copy)]
pub struct Catalog {
    /// By table, role and privilege.
    grants: [[[bool; 2]; 2]; 2],
    ann_inherits: bool,
    /// Whether `other.t` has a second column.
    pub is_wide: bool,
}

#[derive(Clone, Copy)]
pub struct TemporaryTable {
    owner: Role,
    rows: Keys,
    pub ends_at_commit: bool,
}

#[derive(Clone, Copy)]
pub enum Change {
    Grant { table: Table, role: Role, privilege: Privilege, grants: bool },
    Inherit(bool),
    Column { adds: bool },
    CreateTemporary { ends_at_commit: bool },
    DropTemporary,
    DiscardTemporary,
}

impl Default for Catalog {
    fn default() -> Self {
        Self { grants: [[[false; 2], [true; 2]], [[true; 2], [false; 2]]], ann_inherits: true, is_wide: false }
    }
}

impl Role {
    pub const ALL: [Self; 3] = [Self::Ann, Self::Bob, Self::Superuser];

    pub fn name(self) -> &'static str {
        ["ann", "bob", "orrery"][self as usize]
    }

    pub fn may_become(self, other: Self) -> bool {
        self == other || self == Self::Superuser || (self, other) == (Self::Ann, Self::Bob)
    }
}

impl Change {
    pub fn draw_grant(scene: &mut Scene) -> Self {
        let grants = !scene.one_in(3);
        if scene.one_in(4) {
            return Self::Inherit(grants);
        }
        let table = scene.choose(&[Table::Public, Table::Other]);
        let role = scene.choose(&[Role::Ann, Role::Bob]);
        Self::Grant { table, role, privilege: scene.choose(&[Privilege::Read, Privilege::Write]), grants }
    }

    pub fn draw_temporary(scene: &mut Scene) -> Self {
        match scene.below(6) {
            0 => Self::DropTemporary,
            1 => Self::DiscardTemporary,
            kind => Self::CreateTemporary { ends_at_commit: kind == 2 },
        }
    }

    pub fn sql(self) -> String {
        match self {
            Self::Grant { table, role, privilege, grants } => {
                let (verb, preposition) = if grants { ("GRANT", "TO") } else { ("REVOKE", "FROM") };
                let privileges = ["SELECT", "INSERT, UPDATE, DELETE"][privilege as usize];
                format!(
                    "{verb} {privileges} ON {}.t {preposition} {}",
                    ["public", "other"][table as usize],
                    role.name()
                )
            }
            Self::Inherit(inherits) => format!("ALTER ROLE ann {}INHERIT", if inherits { "" } else { "NO" }),
            Self::Column { adds: true } => "ALTER TABLE other.t ADD seven int DEFAULT 7".into(),
            Self::Column { adds: false } => "ALTER TABLE other.t DROP seven".into(),
            Self::CreateTemporary { ends_at_commit } => {
                format!(
                    "CREATE TEMP TABLE t (n int PRIMARY KEY){}",
                    if ends_at_commit { " ON COMMIT DROP" } else { "" }
                )
            }
            Self::DropTemporary => "DROP TABLE pg_temp.t".into(),
            Self::DiscardTemporary => "DISCARD TEMP".into(),
        }
    }
}

impl State {
    pub fn rows_mut(&mut self, table: Table) -> &mut Keys {
        match table {
            Table::Temporary => &mut self.temporary.as_mut().expect("its name was resolved").rows,
            _ => &mut self.database.rows[table as usize],
        }
    }
}

impl Session {
    /// The temporary schema comes first, unless the search path has a place for it.
    pub fn resolve(&self, name: TableName) -> Outcome<Table> {
        let path = match name {
            TableName::Public => return Ok(Table::Public),
            TableName::Other => return Ok(Table::Other),
            TableName::Unqualified => self.state.settings.search_path(),
        };
        let implicit = (!path.contains("pg_temp")).then_some("pg_temp");
        let found = implicit.into_iter().chain(path.split(", ")).find_map(|schema| match schema {
            "public" => Some(Table::Public),
            "other" => Some(Table::Other),
            "pg_temp" if self.state.temporary.is_some() && !self.transaction.is_in_past => Some(Table::Temporary),
            _ => None,
        });
        found.ok_or(Stop::Error("42P01"))
    }

    pub fn has_privileges_of(&self, role: Role) -> bool {
        let user = self.current_user();
        user == role || user.may_become(role) && (user != Role::Ann || self.state.database.catalog.ann_inherits)
    }

    pub fn check_privileges(&self, table: Table, verb: Verb) -> Outcome {
        let has = |privilege: Privilege| match table {
            Table::Temporary => self.state.temporary.is_some_and(|table| self.has_privileges_of(table.owner)),
            _ => Role::ALL.into_iter().filter(|role| self.has_privileges_of(*role)).any(|role| {
                role == Role::Superuser
                    || self.state.database.catalog.grants[table as usize][role as usize][privilege as usize]
            }),
        };
        let is_allowed = match verb {
            Verb::Insert => has(Privilege::Write),
            Verb::Delete | Verb::Lock => has(Privilege::Write) && has(Privilege::Read),
            _ => has(Privilege::Read),
        };
        require(is_allowed, DENIED)
    }
}

impl Model {
    pub fn change(&mut self, change: Change) -> Outcome<&'static str> {
        assume(self.are_others_idle() && !self.session.state.is_read_only)?;
        let session = &mut self.session;
        session.transaction.changes_catalog = true;
        let user = session.current_user();
        let catalog = &mut session.state.database.catalog;
        Ok(match change {
            Change::CreateTemporary { ends_at_commit } => {
                session.has_used_temporary = true;
                require(session.state.temporary.is_none(), "42P07")?;
                session.state.temporary = Some(TemporaryTable { owner: user, rows: 0, ends_at_commit });
                "CREATE TABLE"
            }
            Change::DropTemporary => {
                let table = session.state.temporary.take().ok_or(Stop::Error("42P01"))?;
                require(session.has_privileges_of(table.owner), DENIED)?;
                "DROP TABLE"
            }
            Change::DiscardTemporary => {
                session.state.temporary = None;
                "DISCARD TEMP"
            }
            _ if user != Role::Superuser => return Err(Stop::Error(DENIED)),
            Change::Grant { table, role, privilege, grants } => {
                catalog.grants[table as usize][role as usize][privilege as usize] = grants;
                if grants { "GRANT" } else { "REVOKE" }
            }
            Change::Inherit(inherits) => {
                catalog.ann_inherits = inherits;
                "ALTER ROLE"
            }
            Change::Column { adds } => {
                // A change of the table conflicts with the rows that others have written since the snapshot.
                assume(!session.transaction.is_repeatable)?;
                require(catalog.is_wide != adds, if adds { "42701" } else { "42703" })?;
                catalog.is_wide = adds;
                "ALTER TABLE"
            }
        })
    }
}
