//! Draws statements, each with the model after it. In their SQL, `@0` stands for the first table.

use super::model::{Action, COLUMNS, Change, Constraint, K, Model, Rule, Timing, Violations};
use crate::dialogues::rows::{Row, Value, literal, tuple};
use crate::scene::Scene;

/// These change no row and no constraint. `#` stands for a table.
const DETOURS: [&str; 6] = [
    "ALTER TABLE # RENAME TO @renamed; ALTER TABLE @renamed RENAME TO #",
    "ALTER TABLE # RENAME a TO c; ALTER TABLE # RENAME c TO a",
    "ALTER TABLE # ADD c int GENERATED ALWAYS AS (a + b) STORED; ALTER TABLE # DROP c",
    "ALTER TABLE # ADD c int DEFAULT 1; ALTER TABLE # DROP c",
    "REINDEX TABLE #",
    "DROP INDEX IF EXISTS #_index",
];

/// The search for children must use the first four in the right way, and the others not at all.
const INDEXES: [&str; 6] = ["(a)", "(b DESC, a)", "(a, b)", "USING hash (b)", "(a) WHERE b > 0", "((b + 1))"];

pub struct Statement {
    pub sql: String,
    pub after: Model,
    /// If there are any, the statement must fail.
    pub errors: Violations,
    /// A schema change may check deferred constraints early.
    pub possible_errors: Violations,
}

/// The choices of a whole dialogue.
pub struct Generator {
    /// Columns have the values below this.
    values: usize,
    timings: [Timing; 2],
    actions: [Action; 3],
    /// With triggers, keys are checked row by row, so rows cannot exchange them.
    has_triggers: bool,
    last_name: u32,
}

impl Generator {
    pub fn draw(scene: &mut Scene, has_triggers: bool) -> Self {
        let timings = [Timing::NotDeferrable, Timing::Immediate, Timing::Deferred, Timing::Deferred];
        let actions = [Action::None, Action::None, Action::Restrict, Action::Cascade, Action::Cascade, Action::SetNull];
        Self {
            values: 3 + scene.below(3),
            timings: if scene.one_in(3) { [Timing::Deferred; 2] } else { [(); 2].map(|()| scene.choose(&timings)) },
            actions: [(); 3].map(|()| scene.choose(&actions)),
            has_triggers,
            last_name: 0,
        }
    }

    pub fn statement(&mut self, scene: &mut Scene, before: &Model) -> Statement {
        if scene.below(20) >= 3 {
            return self.write(scene, before);
        }
        let mut after = before.clone();
        let (sql, possible_errors) = if scene.one_in(3) {
            (self.alter(scene, &mut after), &before.all_violations() | &after.all_violations())
        } else {
            (set_constraints(scene, &mut after), Violations::new())
        };
        Statement { sql, errors: after.immediate_violations(), after, possible_errors }
    }

    pub fn write(&self, scene: &mut Scene, before: &Model) -> Statement {
        let mut after = before.clone();
        let (sql, changes) = self.changes(scene, before);
        let mut errors = after.write(changes);
        errors.extend(after.immediate_violations());
        Statement { sql, after, errors, possible_errors: Violations::new() }
    }

    /// A new constraint, for a model without pending violations.
    pub fn addition(&mut self, scene: &mut Scene, before: &Model) -> Statement {
        let mut after = before.clone();
        let sql = self.add_constraint(scene, &mut after);
        Statement { sql, errors: after.all_violations(), after, possible_errors: Violations::new() }
    }

    fn value(&self, scene: &mut Scene, column: usize) -> Value {
        (column == K || !scene.one_in(4)).then(|| scene.below(self.values) as i64)
    }

    /// An expression that permutes the values of a column, and what it does to a row.
    fn rotation(&self, column: usize) -> (String, impl Fn(Row) -> Row) {
        let values = self.values as i64;
        let rotate = move |row: Row| with(row, column, row[column].map(|value| (value + 1) % values));
        (format!("({} + 1) % {values}", COLUMNS[column]), rotate)
    }

    fn changes(&self, scene: &mut Scene, model: &Model) -> (String, Vec<Change>) {
        let [table, other] = [(); 2].map(|()| scene.below(model.tables.len()));
        let [first, second] = [(); 2].map(|()| [0, 1, 2].map(|column| self.value(scene, column)));
        let [column, compared] = [(); 2].map(|()| scene.below(COLUMNS.len()));
        let (name, value) = (COLUMNS[column], first[column]);
        let low = scene.below(self.values) as i64;
        let high = low + scene.choose(&[0, 0, 0, 1, 9]);
        let filter = format!("{} BETWEEN {low} AND {high}", COLUMNS[compared]);
        let rows = model.tables[table].iter().copied();
        let chosen = rows.clone().filter(|row| (Some(low)..=Some(high)).contains(&row[compared]));
        let upsert = |new: Row| {
            let old = rows.clone().find(|old| old[K] == new[K]);
            (table, old, Some(old.map_or(new, |old| with(old, column, new[column]))))
        };
        let both = format!("VALUES {}, {}", tuple(&first), tuple(&second));
        match scene.below(16) {
            0..2 => {
                (format!("DELETE FROM @{table} WHERE {filter}"), chosen.map(|old| (table, Some(old), None)).collect())
            }
            2 if other != table => (
                format!(
                    "WITH moved AS (DELETE FROM @{table} WHERE {filter} RETURNING *) INSERT INTO @{other} SELECT * FROM moved"
                ),
                chosen.flat_map(|row| [(table, Some(row), None), (other, None, Some(row))]).collect(),
            ),
            3 if !self.has_triggers => {
                let (rotated, rotate) = self.rotation(column);
                (
                    format!("UPDATE @{table} SET {name} = {rotated}"),
                    rows.map(|old| (table, Some(old), Some(rotate(old)))).collect(),
                )
            }
            4 if !self.has_triggers && first[K] != second[K] => (
                format!(
                    "MERGE INTO @{table} t USING ({both}) s (k, a, b) ON t.k = s.k WHEN MATCHED AND t.k = {low} THEN DELETE \
                    WHEN MATCHED THEN UPDATE SET {name} = s.{name} WHEN NOT MATCHED THEN INSERT VALUES (s.k, s.a, s.b)"
                ),
                [first, second]
                    .map(upsert)
                    .map(|(_, old, new)| (table, old, new.filter(|new| old.is_none() || new[K] != Some(low))))
                    .into(),
            ),
            5..7 => {
                (format!("INSERT INTO @{table} {both}"), vec![(table, None, Some(first)), (table, None, Some(second))])
            }
            7..10 => (
                format!(
                    "INSERT INTO @{table} VALUES {} ON CONFLICT (k) DO UPDATE SET {name} = excluded.{name}",
                    tuple(&first)
                ),
                vec![upsert(first)],
            ),
            _ => (
                format!("UPDATE @{table} SET {name} = {} WHERE {filter}", literal(value)),
                chosen.map(|old| (table, Some(old), Some(with(old, column, value)))).collect(),
            ),
        }
    }

    fn alter(&mut self, scene: &mut Scene, model: &mut Model) -> String {
        let table = scene.below(model.tables.len());
        let place = scene.below(model.constraints.len().max(1));
        match (scene.below(10), model.constraints.get_mut(place)) {
            (0, Some(&mut Constraint { table, name, .. })) => {
                model.constraints.remove(place);
                format!("ALTER TABLE @{table} DROP CONSTRAINT @c{name}")
            }
            (1, Some(Constraint { table, name, is_deferred: None, .. })) => {
                self.last_name += 1;
                let old = std::mem::replace(name, self.last_name);
                format!("ALTER TABLE @{table} RENAME CONSTRAINT @c{old} TO @c{name}")
            }
            (2 | 3, _) => {
                let column = scene.below(COLUMNS.len());
                let (rotated, rotate) = self.rotation(column);
                for row in &mut model.tables[table] {
                    *row = rotate(*row);
                }
                let datatype = scene.choose(&["smallint", "int", "bigint"]);
                // A rewrite fires no triggers.
                format!(
                    "ALTER TABLE @{table} ALTER {} TYPE {datatype} USING {rotated}; UPDATE @sum SET n = {}",
                    COLUMNS[column],
                    super::checksum(model)
                )
            }
            (4, _) => format!("CREATE INDEX IF NOT EXISTS @{table}_index ON @{table} {}", scene.choose(&INDEXES)),
            (5 | 6, _) => scene.choose(&DETOURS).replace('#', &format!("@{table}")),
            _ => self.add_constraint(scene, model),
        }
    }

    /// A column has at most one foreign key and one UNIQUE constraint, so the new one may replace another.
    pub fn add_constraint(&mut self, scene: &mut Scene, model: &mut Model) -> String {
        let [table, parent] = [(); 2].map(|()| scene.below(model.tables.len()));
        let [on_delete, on_update] = [(); 2].map(|()| scene.choose(&self.actions));
        let column = 1 + scene.below(2);
        let is_unique = scene.one_in(4);
        let (rule, definition) = if is_unique {
            (Rule::Unique, format!("UNIQUE ({})", COLUMNS[column]))
        } else {
            let [delete, update] =
                [on_delete, on_update].map(|action| ["NO ACTION", "RESTRICT", "CASCADE", "SET NULL"][action as usize]);
            let definition =
                format!("FOREIGN KEY ({}) REFERENCES @{parent} ON DELETE {delete} ON UPDATE {update}", COLUMNS[column]);
            (Rule::Foreign { parent, on_delete, on_update }, definition)
        };
        let is_replaced =
            |old: &mut Constraint| (old.table, old.column, old.rule == Rule::Unique) == (table, column, is_unique);
        let replaced = model.constraints.extract_if(.., is_replaced).next();
        let removal = replaced.map_or_else(String::new, |old| format!(", DROP CONSTRAINT @c{}", old.name));
        self.last_name += 1;
        let timing = if is_unique && scene.one_in(3) { Timing::NotDeferrable } else { scene.choose(&self.timings) };
        model.constraints.push(Constraint { name: self.last_name, table, column, rule, timing, is_deferred: None });
        let timing = ["", " DEFERRABLE", " DEFERRABLE INITIALLY DEFERRED"][timing as usize];
        format!("ALTER TABLE @{table} ADD CONSTRAINT @c{} {definition}{timing}{removal}", self.last_name)
    }
}

fn with(mut row: Row, column: usize, value: Value) -> Row {
    row[column] = value;
    row
}

fn set_constraints(scene: &mut Scene, model: &mut Model) -> String {
    let (defers, mode) = scene.choose(&[(true, "DEFERRED"), (false, "IMMEDIATE")]);
    let place = scene.below(2 * model.constraints.len() + 1);
    if let Some(constraint) = model.constraints.get_mut(place).filter(|own| own.timing != Timing::NotDeferrable) {
        constraint.is_deferred = Some(defers);
        return format!("SET CONSTRAINTS @c{} {mode}", constraint.name);
    }
    model.defer_all(Some(defers));
    format!("SET CONSTRAINTS ALL {mode}")
}
