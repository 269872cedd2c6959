//! The indexes and constraints that come and go, each with what it promises.

use super::Row;

pub struct Object {
    /// Its name is that of its table, and then this.
    pub suffix: &'static str,
    pub definition: &'static str,
    pub kind: Kind,
    /// A write that can violate it, and one that repairs that.
    pub writes: [Write; 2],
}

#[derive(Clone, Copy)]
pub enum Write {
    Delete(&'static str),
    /// Inserts the missing keys of a table.
    Fill(&'static str),
    Upsert(&'static str),
    MoveKey(&'static str),
    MirrorKeys(&'static str),
    /// Gives `u` of some children the value of an expression.
    Assign(&'static str),
    /// Sets `u = k` in all children.
    Repair,
}

const OF_DUPLICATES: [Write; 2] = [Write::Assign("k + 1"), Write::Repair];
const OF_ORPHANS: [Write; 2] = [Write::Delete("parent"), Write::Fill("parent")];

pub enum Kind {
    Index {
        is_unique: bool,
        /// An expression, and a condition for which the planner reads this index.
        query: [&'static str; 2],
        /// The value of the expression, if the row meets the condition.
        key: fn(&Row) -> Option<i64>,
    },
    Constraint {
        can_validate_later: bool,
        /// Takes a row, its table, and the parents.
        holds: fn(&Row, &[Row], &[Row]) -> bool,
    },
}

const fn index(
    suffix: &'static str,
    definition: &'static str,
    query: [&'static str; 2],
    key: fn(&Row) -> Option<i64>,
) -> Object {
    Object {
        suffix,
        definition,
        writes: [Write::Assign("k + 10"), Write::Fill("child")],
        kind: Kind::Index { is_unique: false, query, key },
    }
}

const fn unique(
    suffix: &'static str,
    definition: &'static str,
    query: [&'static str; 2],
    key: fn(&Row) -> Option<i64>,
) -> Object {
    Object { suffix, definition, writes: OF_DUPLICATES, kind: Kind::Index { is_unique: true, query, key } }
}

pub static INDEXES: [Object; 8] = [
    index("plain", "(v DESC)", ["v", "v >= 0"], |row| Some(row.v)),
    index("hash", "USING hash (v)", ["v", "v IN (0, 1, 2, 3)"], |row| Some(row.v)),
    index("sum", "((u + v))", ["u + v", "u + v > -9"], |row| Some(row.u? + row.v)),
    index("partial", "(stamp) WHERE v <> 2", ["stamp", "stamp >= 0 AND v <> 2"], |row| {
        (row.v != 2).then_some(row.stamp)
    }),
    // The build of an index on a function also writes its results into the rows.
    index("function", "(twice(v))", ["twice(v)", "twice(v) >= 0"], |row| Some(2 * row.v)),
    unique("unique", "(u)", ["u", "u > -9"], |row| row.u),
    unique("some", "((u + 1)) WHERE v <> 0", ["u + 1", "u + 1 > -9 AND v <> 0"], |row| {
        (row.v != 0).then_some(row.u? + 1)
    }),
    unique("doubled", "(twice(u))", ["twice(u)", "twice(u) > -9"], |row| Some(2 * row.u?)),
];

pub static CONSTRAINTS: [Object; 4] = [
    Object {
        suffix: "check",
        definition: "CHECK (u >= 0)",
        writes: [Write::Assign("-1"), Write::Repair],
        kind: Kind::Constraint { can_validate_later: true, holds: |row, _, _| row.u.is_none_or(|u| u >= 0) },
    },
    Object { suffix: "foreign", writes: OF_ORPHANS, definition: "FOREIGN KEY (k) REFERENCES parent", kind: HAS_PARENT },
    Object {
        suffix: "deferred",
        writes: OF_ORPHANS,
        definition: "FOREIGN KEY (k) REFERENCES parent DEFERRABLE INITIALLY DEFERRED",
        kind: HAS_PARENT,
    },
    Object {
        suffix: "distinct",
        writes: OF_DUPLICATES,
        definition: "UNIQUE (u) DEFERRABLE INITIALLY DEFERRED",
        kind: Kind::Constraint {
            can_validate_later: false,
            holds: |row, rows, _| row.u.is_none() || rows.iter().filter(|other| other.u == row.u).count() == 1,
        },
    },
];

const HAS_PARENT: Kind = Kind::Constraint {
    can_validate_later: true,
    holds: |row, _, parents| parents.iter().any(|parent| parent.k == row.k),
};

impl Object {
    /// A quarter of the numbers give a constraint.
    pub fn of(number: u8) -> &'static Self {
        let objects: &[Self] = if number.is_multiple_of(4) { &CONSTRAINTS } else { &INDEXES };
        &objects[usize::from(number / 4) % objects.len()]
    }

    pub fn name(&self) -> String {
        format!("child_{}", self.suffix)
    }

    /// An online change takes several transactions, between which the writers go on.
    pub fn add(&self, is_online: bool) -> String {
        let (name, definition) = (self.name(), self.definition);
        match self.kind {
            Kind::Index { is_unique, .. } => {
                let unique = if is_unique { "UNIQUE " } else { "" };
                let online = if is_online { "CONCURRENTLY " } else { "" };
                format!("CREATE {unique}INDEX {online}IF NOT EXISTS {name} ON child {definition}")
            }
            Kind::Constraint { can_validate_later, .. } => {
                let add = format!("{}, ADD CONSTRAINT {name} {definition}", self.remove());
                if is_online && can_validate_later {
                    format!("{add} NOT VALID; ALTER TABLE child VALIDATE CONSTRAINT {name}")
                } else {
                    add
                }
            }
        }
    }

    pub fn remove(&self) -> String {
        match self.kind {
            Kind::Index { .. } => format!("DROP INDEX IF EXISTS {}", self.name()),
            Kind::Constraint { .. } => format!("ALTER TABLE child DROP CONSTRAINT IF EXISTS {}", self.name()),
        }
    }
}
