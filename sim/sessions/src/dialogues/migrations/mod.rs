//! Long series of schema changes, on a few rows and on objects that depend on each other in many ways.
//!
//! The [model] knows objects by their ids, so a new name changes one string, and a drop follows the [dependencies]. It says
//! whether a change must fail, and which rows each table and index has afterwards. A [twin] judges all the rest.
//!
//! Changes run alone, in transactions with savepoints, or in a race of two clients without locks. If both of these commit, the
//! result must be that of one change after the other.

mod change;
mod dependencies;
mod expression;
mod generator;
mod model;
mod new_objects;
mod object;
mod races;
mod sql;
mod twin;

use engine::sql::SqlState;

use self::change::{Change, DUPLICATES, Outcome};
use self::generator::{Action, Generator};
use self::model::{Model, Row};
use self::new_objects::Feature;
use self::object::{Id, Kind, Object};
use self::sql::list;
use super::direct::Knobs;
use crate::client::{Client, query};
use crate::said::{Said, Wrong};
use crate::scene::Place;
use crate::scene::Scene;
use crate::transcript::Expected;

/// With these, a table of a few rows counts as large, its changes spill, and a node stages their commits.
const KNOBS: &[(&str, &[usize])] = &[
    ("ddl.small_table", &[0, 0, 60, 200, 1 << 16]),
    ("ddl.memory", &[0, 100, 1 << 15, 1 << 20]),
    ("ddl.index_step", &[0, 50, 1 << 16]),
    ("mvcc.write_buffer", &[0, 400, 1 << 20, 1 << 20]),
    ("node.commit_part", &[1, 200, 1 << 30]),
    ("spool.memory", &[0, 200, 300, 1 << 20]),
];

/// What builds the first schema, in this order: an action, how often, and one in how many dialogues have it.
const BUILDING: [(Action, usize, usize); 16] = [
    (Action::Create(Feature::Schema), 2, 1),
    (Action::Create(Feature::Function), 1, 1),
    (Action::Create(Feature::Enum), 4, 3),
    (Action::Create(Feature::Domain), 3, 3),
    (Action::Create(Feature::Table), 2, 1),
    (Action::Create(Feature::Column), 6, 1),
    (Action::Create(Feature::Sequence), 3, 3),
    (Action::Create(Feature::Key), 2, 1),
    (Action::Create(Feature::Index), 4, 2),
    (Action::Create(Feature::Check), 2, 2),
    (Action::Create(Feature::ForeignKey), 3, 2),
    (Action::Insert, 7, 1),
    (Action::Create(Feature::View), 3, 3),
    (Action::Create(Feature::Trigger), 4, 3),
    (Action::Create(Feature::Policy), 3, 4),
    (Action::Create(Feature::Routine), 3, 4),
];

/// The other actions, with their weights.
const ALTERING: [(Action, usize); 16] = [
    (Action::Drop, 14),
    (Action::Rename, 10),
    (Action::Move, 3),
    (Action::Retype, 8),
    (Action::Require, 2),
    (Action::SetSource, 4),
    (Action::Validate, 2),
    (Action::Adopt, 2),
    (Action::Replace, 1),
    (Action::Set, 6),
    (Action::SetOwner, 3),
    (Action::Truncate, 2),
    (Action::Together, 4),
    (Action::Update, 3),
    (Action::Delete, 1),
    (Action::Maintain, 4),
];

/// The actions that check the rows.
const CHECKING: [Action; 10] = [
    Action::Create(Feature::Check),
    Action::Create(Feature::Column),
    Action::Create(Feature::Domain),
    Action::Create(Feature::ForeignKey),
    Action::Create(Feature::Index),
    Action::Create(Feature::Key),
    Action::Require,
    Action::Retype,
    Action::Together,
    Action::Validate,
];

/// The role to which objects are given.
const OWNER: &str = "migrator";

const ROUNDS_PER_STEP: usize = 3;
const STEPS_PER_TWIN: u8 = 8;
/// How often an action is drawn at most, until it gives a change that is worth sending.
const TRIES: usize = 6;

/// The rows and the codes of the warnings, sorted together; or the SQLSTATE.
type Answer = Result<Vec<Vec<String>>, String>;

struct Dialogue<'s> {
    scene: &'s mut Scene,
    client: Client,
    rival: Client,
    model: Model,
    /// Each as often as its weight says.
    actions: Vec<Action>,
    last_number: usize,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let _knobs = Knobs::draw(scene, KNOBS);
    // A node caches plans, and the database of the universe has temporary files. One in memory is the fastest.
    match scene.below(8) {
        0 | 1 => _ = scene.start_node(),
        2 | 3 => {}
        _ => scene.move_to(Place::Memory { cache_bytes: 0 }),
    }
    let takes_locks = scene.one_in(3);
    let client =
        scene.connect(&[("implicit_locks", if takes_locks { "on" } else { "off" }), ("enable_seqscan", "off")])?;
    let rival = scene.connect(&[("implicit_locks", "off")])?;
    let model = Model { deletes_cascade: scene.one_in(2), ..Model::default() };
    let mut dialogue = Dialogue { scene, client, rival, model, actions: Vec::new(), last_number: 0 };
    create_owner(&mut dialogue.client)?;
    dialogue.build()?;
    for step in 1..=steps {
        for _ in 0..ROUNDS_PER_STEP {
            if dialogue.scene.skips_turn() {
                continue;
            }
            match dialogue.scene.below(16) {
                0..3 => dialogue.transaction()?,
                3..7 if !takes_locks => dialogue.race()?,
                7 if dialogue.scene.one_in(3) => dialogue.temporary_copy()?,
                7 => dialogue.vacuum()?,
                _ => dialogue.single_change()?,
            }
        }
        dialogue.scene.begin_group();
        dialogue.refill()?;
        dialogue.near_misses()?;
        if step.is_multiple_of(STEPS_PER_TWIN) || step == steps {
            dialogue.compare_with_twin()?;
        }
    }
    for schema in dialogue.model.ids(|object| object.kind == Kind::Schema) {
        dialogue.run(&format!("DROP SCHEMA {schema} CASCADE"))?;
    }
    // This fails if a dropped object has left its owner in the catalog.
    dialogue.run(&format!("DROP ROLE {OWNER}"))?;
    dialogue.rival.hang_up()?;
    dialogue.client.hang_up()
}

/// It is a superuser, because the model does not know what a view or an index may do with the privileges of its owner.
fn create_owner(client: &mut Client) -> Result<(), Wrong> {
    client.set_up(&format!("CREATE ROLE {OWNER} SUPERUSER"))
}

fn ask(client: &mut Client, sql: &str) -> Answer {
    // A text that has followed a new name may quote it without need.
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace('"', "");
    let mut rows = Vec::new();
    for said in client.ask(&[query(sql)]) {
        match said {
            Said::Row(fields) => {
                rows.push(fields.iter().map(|field| text(field.as_deref().unwrap_or(b"NULL"))).collect());
            }
            Said::Warning(state) => rows.push(vec![state]),
            Said::Error(state) | Said::Fatal(state) => return Err(state),
            _ => {}
        }
    }
    rows.sort_unstable();
    Ok(rows)
}

impl Dialogue<'_> {
    fn ask(&mut self, template: &str) -> Answer {
        ask(&mut self.client, &self.model.render(template))
    }

    fn run(&mut self, template: &str) -> Result<(), Wrong> {
        self.client.set_up(&self.model.render(template))
    }

    fn generator(&mut self, table: Option<Id>) -> Generator<'_> {
        Generator { scene: self.scene, model: &self.model, table, last_number: &mut self.last_number }
    }

    fn build(&mut self) -> Result<(), Wrong> {
        for (action, count, rarity) in BUILDING {
            if self.scene.one_in(rarity) {
                self.actions.extend(std::iter::repeat_n(action, count));
            }
        }
        let mut script = Vec::new();
        for action in self.actions.clone() {
            if let Some((change, Ok(after))) = self.draw_for(action) {
                script.push(self.model.render(&change.template(&self.model)));
                self.model = after;
            }
        }
        self.actions.extend(ALTERING.iter().flat_map(|&(action, weight)| std::iter::repeat_n(action, weight)));
        self.client.set_up(&script.join("; "))
    }

    fn draw_once(&mut self, action: Action) -> Option<(Change, Outcome)> {
        let mut generator = self.generator(None);
        generator.table = generator.any(&Kind::Table);
        let change = generator.change(action)?;
        change.outcome(&self.model).map(|outcome| (change, outcome))
    }

    /// Drops and TRUNCATE would leave most changes too few rows.
    fn refill(&mut self) -> Result<(), Wrong> {
        for _ in (self.model.rows.len()..3 * self.model.tables().len()).take(3) {
            if let Some((insert, Ok(after))) = self.draw_for(Action::Insert) {
                self.run(&insert.template(&self.model))?;
                self.model = after;
            }
        }
        Ok(())
    }

    /// Searches the model for changes with a single violation, and sends one for each kind of constraint.
    fn near_misses(&mut self) -> Result<(), Wrong> {
        let action = if self.scene.one_in(2) { Action::Retype } else { self.scene.choose(&CHECKING) };
        let mut seen = vec![SqlState::DEPENDENT_OBJECTS, SqlState::FEATURE_NOT_SUPPORTED];
        for _ in 0..3 * TRIES {
            if let Some((change, Err(states))) = self.draw_once(action)
                && let [state] = states[..]
                && !seen.contains(&state)
            {
                seen.push(state);
                self.attempt(&change.template(&self.model), Err(states))?;
            }
        }
        Ok(())
    }

    /// Prefers changes that succeed, or that fail for a single reason: an engine that overlooks one of two would still fail.
    fn draw_for(&mut self, action: Action) -> Option<(Change, Outcome)> {
        (0..TRIES).find_map(|_| {
            let (change, outcome) = self.draw_once(action)?;
            let rarity = match &outcome {
                Ok(after) if *after == self.model && !matches!(change, Change::Maintain(_)) => return None,
                // What is left would be too poor for the later changes.
                Ok(after) if 3 * after.objects.len() < 2 * self.model.objects.len() => 4,
                Err(states) if states.contains(&DUPLICATES[0]) => 10,
                Err(states) => states.len(),
                Ok(_) => 1,
            };
            self.scene.one_in(rarity).then_some((change, outcome))
        })
    }

    fn draw(&mut self) -> (Change, Outcome) {
        loop {
            let action = self.scene.choose(&self.actions);
            if let Some(drawn) = self.draw_for(action) {
                return drawn;
            }
        }
    }

    fn attempt(&mut self, template: &str, outcome: Outcome) -> Result<(), Wrong> {
        let answer = self.ask(template);
        match outcome {
            Ok(after) => {
                self.client.judge(answer.is_ok(), || vec![Expected::Success]).and_then(|()| self.advance(after))
            }
            Err(states) => {
                let is_right = answer.is_err_and(|found| states.iter().any(|state| state.code() == found));
                self.client.judge(is_right, || states.iter().map(|state| Expected::error(state.code())).collect())
            }
        }
    }

    fn single_change(&mut self) -> Result<(), Wrong> {
        let (change, outcome) = self.draw();
        let template = change.template(&self.model);
        if let Change::Create(_, index) = &change
            && index.kind.index().is_some_and(|index| !index.is_constraint())
            && outcome.as_ref().err().is_none_or(|states| !states.contains(&DUPLICATES[0]))
        {
            let stays_invalid = outcome.is_err();
            self.attempt(&template.replacen("INDEX", "INDEX CONCURRENTLY", 1), outcome)?;
            return if stays_invalid { self.finish_or_drop(&change, index) } else { Ok(()) };
        }
        self.attempt(&template, outcome)
    }

    /// Deletes some rows under an invalid index, perhaps its duplicates, and tries REINDEX.
    fn finish_or_drop(&mut self, creation: &Change, index: &Object) -> Result<(), Wrong> {
        for _ in 0..3 {
            if let Some((delete, outcome)) = self.draw_for(Action::Delete) {
                self.attempt(&delete.template(&self.model), outcome)?;
            }
        }
        let name = format!("{}.{}", self.model.schema_of(index.parent), index.name);
        let outcome = creation.outcome(&self.model).expect("a new index is defined for any rows");
        let stays_invalid = outcome.is_err();
        self.attempt(&format!("REINDEX INDEX {name}"), outcome)?;
        if stays_invalid { self.run(&format!("DROP INDEX {name}")) } else { Ok(()) }
    }

    /// Removes the keys under retired prefixes, which no table or index may have taken again.
    fn vacuum(&mut self) -> Result<(), Wrong> {
        self.run("VACUUM")?;
        self.model.tables().into_iter().try_for_each(|table| self.audit(table, 1))
    }

    /// A temporary copy of a table has the same name, and uses the same objects. When it ends, it must neither take these with it
    /// nor keep them from being dropped.
    fn temporary_copy(&mut self) -> Result<(), Wrong> {
        let Some(table) = self.generator(None).any(&Kind::Table) else { return Ok(()) };
        let name = self.model[table].name.clone();
        let end = self.scene.choose(&[" ON COMMIT DROP", "; DISCARD TEMP"]);
        self.run(&format!("CREATE TEMPORARY TABLE {name} (LIKE {table} INCLUDING ALL){end}"))?;
        self.attempt(&format!("SELECT * FROM pg_temp.{name}"), Err(vec![SqlState::UNDEFINED_TABLE]))?;
        self.audit(table, 1)
    }

    fn begin(&mut self) -> Result<(), Wrong> {
        let level = self.scene.choose(&["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]);
        self.run(&format!("BEGIN ISOLATION LEVEL {level}"))
    }

    fn transaction(&mut self) -> Result<(), Wrong> {
        self.begin()?;
        let mut saved = Vec::new();
        for _ in 0..2 + self.scene.below(6) {
            let (change, outcome) = self.draw();
            let fails = outcome.is_err();
            if fails || self.scene.one_in(3) {
                self.run(&format!("SAVEPOINT s{}", saved.len()))?;
                saved.push(self.model.clone());
            }
            self.attempt(&change.template(&self.model), outcome)?;
            if fails || !saved.is_empty() && self.scene.one_in(4) {
                let kept = self.scene.below(saved.len());
                saved.truncate(kept + 1);
                self.attempt(&format!("ROLLBACK TO s{kept}"), Ok(saved[kept].clone()))?;
            }
        }
        self.run("COMMIT")
    }

    /// Takes a new model, and reads the tables that differ in it. A later rewrite could repair a wrong row or entry.
    fn advance(&mut self, after: Model) -> Result<(), Wrong> {
        let before = std::mem::replace(&mut self.model, after);
        for table in self.model.tables() {
            let differs =
                before.rows_of(table).ne(self.model.rows_of(table)) || before.parts(table).ne(self.model.parts(table));
            if differs || self.scene.one_in(6) {
                self.audit(table, 3)?;
            }
        }
        Ok(())
    }

    /// Reads the rows of a table, and then again through one in `rarity` of its indexes.
    fn audit(&mut self, table: Id, rarity: usize) -> Result<(), Wrong> {
        let model = &self.model;
        let mut queries = vec![("true".to_owned(), model.rows_of(table).collect::<Vec<_>>())];
        for index in model.parts(table).filter_map(|(_, part)| part.index()).filter(|_| self.scene.one_in(rarity)) {
            let rows: Vec<&Row> = model.rows_of(table).filter(|row| model.entry(index, row).is_some()).collect();
            if rows.is_empty() {
                continue;
            }
            let keys = index.keys.iter().map(|key| {
                let literal =
                    |value: usize| key.column().map_or_else(|| value.to_string(), |id| model.literal(id, Some(value)));
                format!(
                    "{} IN ({})",
                    key.as_key(),
                    list(rows.iter().filter_map(|row| key.evaluate(model, row)).map(literal))
                )
            });
            let conditions: Vec<String> = keys.chain(index.condition.as_ref().map(ToString::to_string)).collect();
            queries.push((conditions.join(" AND "), rows));
        }
        let columns = model.columns(table);
        let fields = |row: &Row| -> Vec<String> {
            std::iter::once(row.number.to_string())
                .chain(columns.iter().map(|&id| model.field(id, row.get(id))))
                .collect()
        };
        for (condition, rows) in queries {
            let mut expected: Vec<_> = rows.into_iter().map(fields).collect();
            expected.sort_unstable();
            let found = ask(&mut self.client, &model.render(&format!("SELECT * FROM {table} WHERE {condition}")));
            self.client.judge(found.as_ref() == Ok(&expected), || {
                vec![Expected::rows(expected.iter().map(|row| row.iter().map(Some)))]
            })?;
        }
        Ok(())
    }
}
