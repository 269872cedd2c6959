//! Many constraints on a few rows: cascades that meet or run in cycles, deferred violations that are repaired in part, and schema
//! changes and savepoints while violations are pending. The topic `schemas` has more features, but leaves these cases undefined.
//!
//! In some dialogues, triggers keep a checksum of all rows in the table `@sum`. So each change must fire them exactly once.

mod model;
mod rivals;
mod statements;

use self::model::{COLUMNS, Model, Violations};
use self::statements::{Generator, Statement};
use super::rows::{Outcome, Row, outcome, sorted};
use crate::client::{Client, query};
use crate::dialogues::rows::only;
use crate::said::Wrong;
use crate::scene::Scene;
use crate::transcript::Expected;

const TRANSACTIONS_PER_STEP: usize = 2;

/// How many statements are drawn at most to find a repair or a race.
const TRIES: usize = 40;

struct Dialogue<'s> {
    scene: &'s mut Scene,
    client: Client,
    /// It takes no locks, so it never waits for the client.
    rival: Client,
    generator: Generator,
    has_triggers: bool,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let _knobs = super::in_memory::move_by_chance(scene);
    let locking = scene.choose(&["on", "off"]);
    let client = scene.connect(&[("implicit_locks", locking), ("enable_seqscan", "off")])?;
    let rival = scene.connect(&[("implicit_locks", "off")])?;
    let has_triggers = scene.one_in(4);
    let mut generator = Generator::draw(scene, has_triggers);
    let tables = 1 + scene.below(3);
    let mut model = Model::new(tables);
    let mut setup = vec!["CREATE TABLE @sum AS SELECT 0 AS n".to_owned()];
    setup.extend(has_triggers.then(trigger_function));
    for table in 0..tables {
        setup.push(format!("CREATE TABLE @{table} (k int PRIMARY KEY, a int, b int)"));
        setup.extend(has_triggers.then(|| triggers(scene, table)));
    }
    setup.extend((0..=2 * tables).map(|_| generator.add_constraint(scene, &mut model)));
    let mut dialogue = Dialogue { scene, client, rival, generator, has_triggers };
    dialogue.expect_rows(&setup.join("; "), Vec::new())?;
    for _ in 0..usize::from(steps) * TRANSACTIONS_PER_STEP {
        if dialogue.scene.skips_turn() {
            continue;
        }
        model = dialogue.transaction(&model)?.unwrap_or(model);
        // With triggers, all writes conflict in `@sum`.
        if !has_triggers {
            model = dialogue.race(&model)?.unwrap_or(model);
        }
    }
    let names: Vec<String> = (0..tables).map(|table| format!("@{table}")).collect();
    dialogue
        .expect_rows(&format!("DROP TABLE @sum, {}; DROP FUNCTION IF EXISTS @add", names.join(", ")), Vec::new())?;
    dialogue.rival.hang_up()?;
    dialogue.client.hang_up()
}

fn checksum(model: &Model) -> i64 {
    model.tables.iter().flatten().map(|row| row.iter().fold(1, |sum, value| 10 * sum + value.unwrap_or(9))).sum()
}

fn trigger_function() -> String {
    let [new, old, any] = ["new", "old", "t"]
        .map(|row| format!("(1000 + 100 * {row}.k + 10 * coalesce({row}.a, 9) + coalesce({row}.b, 9))"));
    format!(
        "CREATE FUNCTION @add() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
        IF tg_level = 'ROW' THEN UPDATE @sum SET n = n + coalesce({new}, 0) - coalesce({old}, 0); \
        IF tg_op = 'DELETE' THEN RETURN old; END IF; RETURN new; END IF; \
        IF tg_op <> 'DELETE' THEN UPDATE @sum SET n = n + (SELECT coalesce(sum({any}), 0) FROM added t); END IF; \
        IF tg_op <> 'INSERT' THEN UPDATE @sum SET n = n - (SELECT coalesce(sum({any}), 0) FROM removed t); END IF; \
        RETURN NULL; END $$"
    )
}

fn triggers(scene: &mut Scene, table: usize) -> String {
    let events = [
        ("INSERT", "NEW TABLE added"),
        ("UPDATE", "OLD TABLE removed NEW TABLE added"),
        ("DELETE", "OLD TABLE removed"),
    ];
    let create = |(event, transition): (&str, &str)| {
        let firing = match scene.below(3) {
            0 => format!("AFTER {event} ON @{table} REFERENCING {transition} FOR EACH STATEMENT"),
            // BEFORE INSERT also fires for the row of an upsert that is not inserted.
            1 if event != "INSERT" => format!("BEFORE {event} ON @{table} FOR EACH ROW"),
            _ => format!("AFTER {event} ON @{table} FOR EACH ROW"),
        };
        format!("CREATE TRIGGER on_{event} {firing} EXECUTE FUNCTION @add()")
    };
    events.map(create).join("; ")
}

impl Dialogue<'_> {
    fn named(&self, sql: &str) -> String {
        sql.replace('@', &format!("dense{}_", self.scene.id))
    }

    fn ask(&mut self, sql: &str) -> Outcome {
        outcome(&self.client.ask(&[query(&self.named(sql))]))
    }

    fn begin(&mut self) -> Result<(), Wrong> {
        let level = self.scene.choose(&["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]);
        self.expect_rows(&format!("BEGIN ISOLATION LEVEL {level}; SAVEPOINT s"), Vec::new())
    }

    fn expect_rows(&mut self, sql: &str, rows: Vec<Row>) -> Result<(), Wrong> {
        let (found, expected) = (self.ask(sql).map(sorted), Ok(sorted(rows)));
        self.client.judge(found == expected, || only(&expected))
    }

    /// Returns whether the statement has succeeded.
    fn attempt(&mut self, sql: &str, errors: &Violations, possible: &Violations) -> Result<bool, Wrong> {
        let answer = self.ask(sql);
        let is_right = match &answer {
            Ok(_) => errors.is_empty(),
            Err(state) => errors.union(possible).any(|error| error == state),
        };
        let of_errors = || errors.union(possible).map(|error| Expected::error(error));
        self.client.judge(is_right, || {
            errors.is_empty().then_some(Expected::Success).into_iter().chain(of_errors()).collect()
        })?;
        Ok(answer.is_ok())
    }

    /// Prefers statements that succeed and change rows, and even more those that leave a deferred violation.
    fn statement(&mut self, model: &Model) -> Statement {
        loop {
            let statement = self.generator.statement(self.scene, model);
            let has_effect = statement.errors.is_empty() && checksum(&statement.after) != checksum(model);
            let defers = has_effect && statement.after.pending() > model.pending();
            if defers || self.scene.one_in(if has_effect { 2 } else { 6 }) {
                return statement;
            }
        }
    }

    /// Returns the model after the transaction, if that commits.
    fn transaction(&mut self, committed: &Model) -> Result<Option<Model>, Wrong> {
        self.begin()?;
        let (mut model, mut saved) = (committed.clone(), committed.clone());
        for _ in 0..=self.scene.below(5) {
            let Statement { mut sql, after, errors, possible_errors } = self.statement(&model);
            if !errors.is_empty() || self.scene.one_in(5) {
                sql.insert_str(0, "SAVEPOINT s; ");
                saved.clone_from(&model);
            }
            let has_succeeded = self.attempt(&sql, &errors, &possible_errors)?;
            if has_succeeded {
                self.audit(&model, &after)?;
                model = after;
            }
            if !has_succeeded || self.scene.one_in(10) {
                self.expect_rows("ROLLBACK TO s", Vec::new())?;
                model.clone_from(&saved);
            }
        }
        let mut model = self.repair(model)?;
        let commits = self.commit(&model)?;
        model.defer_all(None);
        Ok(commits.then_some(model))
    }

    /// Returns whether the transaction has committed. Sometimes a table has another name by then, which must hide no violation.
    fn commit(&mut self, model: &Model) -> Result<bool, Wrong> {
        if !self.scene.one_in(if model.pending() > 0 { 3 } else { 20 }) {
            return self.attempt("COMMIT", &model.all_violations(), &Violations::new());
        }
        let table = self.scene.below(model.tables.len());
        let sql = format!("ALTER TABLE @{table} RENAME TO @renamed; COMMIT");
        let commits = self.attempt(&sql, &model.all_violations(), &Violations::new())?;
        let end = if commits { format!("ALTER TABLE @renamed RENAME TO @{table}") } else { "ROLLBACK".into() };
        self.expect_rows(&end, Vec::new()).map(|()| commits)
    }

    /// Repairs all deferred violations, or all but one. A commit that overlooks one of several would still fail.
    fn repair(&mut self, mut model: Model) -> Result<Model, Wrong> {
        let left = usize::from(!self.scene.one_in(3));
        while model.pending() > left {
            let pending = model.pending();
            let mut drawn = (0..TRIES).map(|_| self.generator.statement(self.scene, &model));
            let repairs = |one: &Statement| {
                one.errors.is_empty()
                    && one.possible_errors.is_empty()
                    && (left..pending).contains(&one.after.pending())
            };
            let Some(Statement { sql, after, .. }) = drawn.find(repairs) else { break };
            self.expect_rows(&sql, Vec::new())?;
            model = after;
        }
        Ok(model)
    }

    /// Reads the tables that have changed, and sometimes others, by the index of any column.
    fn audit(&mut self, before: &Model, after: &Model) -> Result<(), Wrong> {
        for (table, rows) in after.tables.iter().enumerate() {
            if *rows != before.tables[table] || self.scene.one_in(6) {
                let column = self.scene.below(COLUMNS.len());
                let expected = rows.iter().copied().filter(|row| row[column].is_some()).collect();
                self.expect_rows(&format!("SELECT * FROM @{table} WHERE {} >= 0", COLUMNS[column]), expected)?;
            }
        }
        if self.has_triggers {
            self.expect_rows("SELECT n, n, n FROM @sum", vec![[Some(checksum(after)); 3]])?;
        }
        Ok(())
    }
}
