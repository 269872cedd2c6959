//! The tables `@0` and `@1`, with the columns `k`, `a` and `b`. `k` is always unique, and `@1` may refer to `@0`.

use super::expressions::COLUMNS;
use crate::dialogues::rows::Row;
use crate::scene::Scene;

pub const PARENT: usize = 0;
pub const CHILD: usize = 1;
pub const DEFAULTS: Row = [Some(0), Some(1), None];

const INDEXES: [&str; 5] = ["(a)", "(b DESC, a)", "USING hash (a)", "(b) WHERE a > 1", "((a + b))"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Key {
    K,
    A,
    Partial,
    Computed,
}

impl Key {
    /// As CREATE INDEX and ON CONFLICT name it.
    pub fn sql(self) -> &'static str {
        ["(k)", "(a)", "(a) WHERE b > 1", "((a + b))"][self as usize]
    }

    pub fn is_shared(self, one: Row, other: Row) -> bool {
        let value = |[k, a, b]: Row| match self {
            Self::K => k,
            Self::A => a,
            Self::Partial => a.filter(|_| b > Some(1)),
            Self::Computed => Some(a? + b?),
        };
        value(one).is_some() && value(one) == value(other)
    }
}

#[derive(Clone, Copy)]
pub struct Table {
    /// Both are `K` if it has only one.
    pub keys: [Key; 2],
    has_check: bool,
    /// `g` is `a - b`.
    pub has_generated: bool,
}

impl Table {
    fn draw(scene: &mut Scene, name: &str, setup: &mut Vec<String>) -> Self {
        let key = scene.choose(&[Key::K, Key::K, Key::A, Key::Partial, Key::Computed]);
        let [has_check, has_generated, has_dropped] = [(); 3].map(|()| scene.one_in(3));
        let k = format!("k int DEFAULT 0 {}", scene.choose(&["PRIMARY KEY", "PRIMARY KEY", "NOT NULL UNIQUE"]));
        let mut columns = vec![k.as_str(), "a int DEFAULT 1", "b int"];
        columns.extend(has_generated.then_some("g int GENERATED ALWAYS AS (a - b) STORED"));
        columns.extend(has_dropped.then_some("dropped text"));
        let first = scene.below(columns.len());
        columns.rotate_left(first);
        columns.extend(has_check.then_some("CHECK (a + b <> 7)"));
        setup.push(format!("CREATE TABLE {name} ({})", columns.join(", ")));
        setup.extend(has_dropped.then(|| format!("ALTER TABLE {name} DROP dropped")));
        setup.extend((key != Key::K).then(|| format!("CREATE UNIQUE INDEX {name}_unique ON {name} {}", key.sql())));
        setup
            .extend(scene.one_in(2).then(|| format!("CREATE INDEX {name}_index ON {name} {}", scene.choose(&INDEXES))));
        Self { keys: [Key::K, key], has_check, has_generated }
    }

    pub fn accepts(self, [k, a, b]: Row) -> bool {
        k.is_some() && !(self.has_check && a.zip(b).is_some_and(|(a, b)| a + b == 7))
    }

    pub fn collide(self, one: Row, other: Row) -> bool {
        self.keys.iter().any(|key| key.is_shared(one, other))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Action {
    None,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}

#[derive(Clone, Copy)]
pub struct ForeignKey {
    /// Each column of the child, with that of the parent.
    pub columns: &'static [[usize; 2]],
    matches_fully: bool,
    pub on_delete: Action,
    pub on_update: Action,
}

impl ForeignKey {
    fn draw(scene: &mut Scene, setup: &mut Vec<String>) -> Self {
        const PAIRS: [&[[usize; 2]]; 4] = [&[[1, 0]], &[[0, 0]], &[[1, 0], [2, 1]], &[[2, 1], [1, 0]]];
        let (columns, matches_fully) = (scene.choose(&PAIRS), scene.one_in(3));
        let actions =
            [Action::None, Action::Restrict, Action::Cascade, Action::Cascade, Action::SetNull, Action::SetDefault];
        let [on_delete, on_update] = [(); 2].map(|()| scene.choose(&actions));
        let [delete, update] = [on_delete, on_update]
            .map(|action| ["NO ACTION", "RESTRICT", "CASCADE", "SET NULL", "SET DEFAULT"][action as usize]);
        let [own, referenced] =
            [0, 1].map(|side| columns.iter().map(|pair| COLUMNS[pair[side]]).collect::<Vec<_>>().join(", "));
        let matching = if matches_fully { "FULL" } else { "SIMPLE" };
        setup.extend((columns.len() > 1).then(|| "ALTER TABLE @0 ADD UNIQUE (a, k)".to_owned()));
        setup.push(format!(
            "ALTER TABLE @1 ADD FOREIGN KEY ({own}) REFERENCES @0 ({referenced}) MATCH {matching} \
            ON DELETE {delete} ON UPDATE {update}"
        ));
        Self { columns, matches_fully, on_delete, on_update }
    }

    pub fn refers(self, child: Row, parent: Row) -> bool {
        self.columns.iter().all(|&[own, referenced]| child[own].is_some() && child[own] == parent[referenced])
    }

    pub fn holds(self, child: Row, parents: &[Row]) -> bool {
        let nulls = self.columns.iter().filter(|&&[own, _]| child[own].is_none()).count();
        let is_exempt = if self.matches_fully { nulls == self.columns.len() } else { nulls > 0 };
        is_exempt || parents.iter().any(|&parent| self.refers(child, parent))
    }
}

#[derive(Clone, Copy)]
pub struct Schema {
    pub tables: [Table; 2],
    pub foreign_key: Option<ForeignKey>,
}

impl Schema {
    /// Adds the statements that create it to `setup`.
    pub fn draw(scene: &mut Scene, setup: &mut Vec<String>) -> Self {
        let tables = ["@0", "@1"].map(|name| Table::draw(scene, name, setup));
        Self { tables, foreign_key: (!scene.one_in(3)).then(|| ForeignKey::draw(scene, setup)) }
    }
}
