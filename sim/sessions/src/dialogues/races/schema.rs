//! A parent and a child table with the columns `k`, `u` and `v`, and the constraints and indexes that come and go.
//!
//! In SQL, `@0` stands for the parent and `@1` for the child. `k` is the primary key, and the child's `u` refers to the parent.

use crate::scene::Scene;

pub const PARENT: usize = 0;
pub const CHILD: usize = 1;

pub const COLUMNS: [&str; 3] = ["k", "u", "v"];
pub const K: usize = 0;
pub const U: usize = 1;
pub const V: usize = 2;

/// A partial index has the rows whose `k` is less.
pub const PARTIAL_BELOW: i64 = 3;

/// A constraint or an index on `u`, with its table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    ForeignKey,
    Check(usize),
    Unique(usize),
    PartialUnique(usize),
    Index(usize),
}

impl Object {
    pub fn draw(scene: &mut Scene) -> Self {
        let table = scene.below(2);
        scene.choose(&[
            Self::ForeignKey,
            Self::Check(table),
            Self::Unique(table),
            Self::PartialUnique(table),
            Self::Index(table),
        ])
    }

    pub fn drop_sql(self) -> String {
        match self {
            Self::ForeignKey => "ALTER TABLE @1 DROP CONSTRAINT @1_foreign".into(),
            Self::Check(table) => format!("ALTER TABLE @{table} DROP CONSTRAINT @{table}_check"),
            Self::Unique(table) => format!("ALTER TABLE @{table} DROP CONSTRAINT @{table}_unique"),
            Self::PartialUnique(table) => format!("DROP INDEX @{table}_partial"),
            Self::Index(table) => format!("DROP INDEX @{table}_index"),
        }
    }
}

/// What the foreign key does when a referenced value goes away.
#[derive(Clone, Copy)]
pub enum Action {
    Refuse,
    Cascade,
    SetNull,
}

/// What stays the same throughout a dialogue.
#[derive(Clone, Copy)]
pub struct Schema {
    /// The column of the parent that the child refers to. It is always unique.
    pub referenced: usize,
    pub action: Action,
    defers_foreign_key: bool,
    defers_unique: bool,
}

impl Schema {
    pub fn draw(scene: &mut Scene) -> Self {
        Self {
            referenced: scene.choose(&[K, K, U]),
            action: scene.choose(&[Action::Refuse, Action::Refuse, Action::Cascade, Action::SetNull]),
            defers_foreign_key: scene.one_in(3),
            defers_unique: scene.one_in(3),
        }
    }

    pub fn create_sql(self) -> String {
        let unique = if self.referenced == U { " UNIQUE" } else { "" };
        format!(
            "CREATE TABLE @0 (k int PRIMARY KEY, u int{unique}, v int); CREATE TABLE @1 (k int PRIMARY KEY, u int, v int)"
        )
    }

    pub fn defers(self, object: Object) -> bool {
        match object {
            Object::ForeignKey => self.defers_foreign_key,
            Object::Unique(_) => self.defers_unique,
            _ => false,
        }
    }

    pub fn add_sql(self, object: Object) -> String {
        let timing = if self.defers(object) { " DEFERRABLE INITIALLY DEFERRED" } else { "" };
        let action = match self.action {
            Action::Refuse => "NO ACTION",
            Action::Cascade => "CASCADE",
            Action::SetNull => "SET NULL",
        };
        match object {
            Object::ForeignKey => format!(
                "ALTER TABLE @1 ADD CONSTRAINT @1_foreign FOREIGN KEY (u) REFERENCES @0 ({}) \
                 ON DELETE {action} ON UPDATE {action}{timing}",
                COLUMNS[self.referenced]
            ),
            Object::Check(table) => format!("ALTER TABLE @{table} ADD CONSTRAINT @{table}_check CHECK (u <> k)"),
            Object::Unique(table) => format!("ALTER TABLE @{table} ADD CONSTRAINT @{table}_unique UNIQUE (u){timing}"),
            Object::PartialUnique(table) => {
                format!("CREATE UNIQUE INDEX @{table}_partial ON @{table} (u) WHERE k < {PARTIAL_BELOW}")
            }
            Object::Index(table) => format!("CREATE INDEX @{table}_index ON @{table} (u, v)"),
        }
    }
}
