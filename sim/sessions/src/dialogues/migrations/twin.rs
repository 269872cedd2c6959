//! Compares the changed database with a *twin*: a new one, in which each object is created in its final form.
//!
//! The twin has no dropped columns, no rows that are older than a column or an index, and no text that has followed a new name.
//! Both get the same *probes*, which read the catalog, the views and the sequences, and write single rows.

use sim_core::in_words;
use std::collections::BTreeMap;

use super::generator::Action;
use super::model::{Model, Row};
use super::new_objects::Feature;
use super::object::{Column, Id, Kind, Source, Type};
use super::sql::list;
use super::{Answer, Dialogue, ask, create_owner};
use crate::dialogues::direct::Knobs;
use crate::said::Wrong;
use crate::scene::Place;

const WRITES: usize = 8;

/// Each query ends with a column that has the OID of a schema. None shows an OID or the position of a column.
const CATALOG: [(Feature, &str); 8] = [
    (
        Feature::Table,
        "SELECT relnamespace::regnamespace, relname, relkind, relowner::regrole, relacl, relpersistence, relrowsecurity, \
        obj_description(oid, 'pg_class'), pg_get_indexdef(oid) FROM pg_class WHERE relnamespace",
    ),
    (
        Feature::Column,
        "SELECT attrelid::regclass, attname, format_type(atttypid, atttypmod), attnotnull, attidentity, attgenerated, \
        pg_get_expr(adbin, adrelid), col_description(attrelid, attnum) FROM pg_class c JOIN pg_attribute ON attrelid = c.oid \
        LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum \
        WHERE relkind = 'r' AND attnum > 0 AND NOT attisdropped AND relnamespace",
    ),
    (
        Feature::Key,
        "SELECT conrelid::regclass, conname, pg_get_constraintdef(oid), obj_description(oid, 'pg_constraint') \
        FROM pg_constraint WHERE connamespace",
    ),
    (
        Feature::Trigger,
        "SELECT pg_get_triggerdef(t.oid), tgenabled, obj_description(t.oid, 'pg_trigger') \
        FROM pg_trigger t JOIN pg_class c ON tgrelid = c.oid WHERE NOT tgisinternal AND relnamespace",
    ),
    (Feature::Policy, "SELECT * FROM pg_policies WHERE schemaname::text::regnamespace"),
    (Feature::Sequence, "SELECT * FROM pg_sequences WHERE schemaname::text::regnamespace"),
    (
        Feature::Routine,
        "SELECT oid::regprocedure, pg_get_function_arguments(oid), prorettype::regtype, proowner::regrole, proacl, \
        obj_description(oid, 'pg_proc') FROM pg_proc WHERE pronamespace",
    ),
    (
        Feature::Domain,
        "SELECT oid::regtype, typbasetype::regtype, typowner::regrole, typnotnull, typdefault, obj_description(oid, 'pg_type') \
        FROM pg_type WHERE typtype IN ('d', 'e') AND typnamespace",
    ),
];

impl Dialogue<'_> {
    pub(super) fn compare_with_twin(&mut self) -> Result<(), Wrong> {
        let tables = self.model.tables();
        if tables.is_empty() {
            return Ok(());
        }
        let mut probes = self.writes(&tables);
        probes.extend(self.reads(&tables));
        probes.extend(tables.iter().map(|table| format!("SELECT * FROM {table}")));
        let answers = self.ask_twin(&probes)?;
        for (probe, expected) in probes.iter().zip(&answers) {
            let found = self.ask(probe);
            // Which of several violations is found first depends on the order of the constraints.
            let agrees = found == *expected && found.is_ok() || is_violation(&found) && is_violation(expected);
            self.client.check(agrees, || difference(&found, expected))?;
        }
        self.model.rows.clear();
        for (table, answer) in tables.iter().rev().zip(answers.iter().rev()) {
            for fields in answer.iter().flatten() {
                let row = self.model.parse_row(*table, fields);
                self.model.rows.insert(row.number, row);
            }
        }
        tables.iter().try_for_each(|table| self.audit(*table, 1))
    }

    fn ask_twin(&mut self, probes: &[String]) -> Result<Vec<Answer>, Wrong> {
        let _plain = Knobs::set([("check.skip", 1), ("executor.batch", 1024)]);
        self.scene.move_to(Place::Memory { cache_bytes: 0 });
        let mut twin = self.scene.connect(&[("implicit_locks", "off")])?;
        create_owner(&mut twin)?;
        twin.set_up(&self.model.render(&self.model.dump()))?;
        let answers = probes.iter().map(|probe| ask(&mut twin, &self.model.render(probe))).collect();
        twin.hang_up().map(|()| answers)
    }

    fn writes(&mut self, tables: &[Id]) -> Vec<String> {
        let mut probes = Vec::new();
        for _ in 0..WRITES {
            let table = self.scene.choose(tables);
            let mut generator = self.generator(Some(table));
            let model = generator.model;
            let write = match generator.scene.choose(&[
                Action::Insert,
                Action::Insert,
                Action::Update,
                Action::Update,
                Action::Delete,
            ]) {
                Action::Insert => {
                    // A sequence may skip values, so none is asked for one.
                    let draws =
                        |id| matches!(model.column(id).source, Source::Sequence(_)) || model.parts(id).count() > 0;
                    let mut columns = model.writable_columns(table);
                    columns.retain(|&column| draws(column) || !generator.scene.one_in(3));
                    generator.new_row().map(|row| model.insert_sql(&[&row], &columns))
                }
                action => generator.change(action).map(|change| change.template(model)),
            };
            probes.extend(write.map(|write| write + " RETURNING *"));
        }
        probes
    }

    fn reads(&mut self, tables: &[Id]) -> Vec<String> {
        let schemas = self.model.ids(|object| object.kind == Kind::Schema);
        let oids = list(schemas.iter().map(|schema| format!("'{schema}'::regnamespace")));
        let queries = CATALOG.iter().filter(|(feature, _)| self.actions.contains(&Action::Create(*feature)));
        let mut probes: Vec<String> = queries.map(|(_, query)| format!("{query} IN ({oids})")).collect();
        if self.scene.one_in(3) {
            let (schema, table) = (schemas[0], self.scene.choose(tables));
            probes.insert(0, format!("CREATE TABLE {schema}.copied (extra int, LIKE {table} INCLUDING ALL)"));
            probes.push(format!("DROP TABLE {schema}.copied"));
        }
        probes.extend(self.model.all().filter_map(|(id, object)| match object.kind {
            Kind::View { is_materialized: true, .. } => {
                Some(format!("REFRESH MATERIALIZED VIEW {id}; SELECT * FROM {id}"))
            }
            Kind::View { .. } => Some(format!("SELECT * FROM {id}")),
            Kind::Sequence | Kind::Identity => Some(format!("SELECT last_value FROM {id}")),
            Kind::Enum => Some(format!("SELECT enum_range(NULL::{id})")),
            _ => None,
        }));
        probes
    }
}

/// Whether a write has violated a constraint, or the length of a column.
fn is_violation(answer: &Answer) -> bool {
    answer.as_ref().is_err_and(|state| state.starts_with("23") || state == "22001")
}

fn difference(found: &Answer, expected: &Answer) -> String {
    let (Ok(found), Ok(expected)) = (found, expected) else { return in_words!("as in a new database, {expected:?}") };
    let [missing, surplus] = [(expected, found), (found, expected)]
        .map(|(rows, others)| rows.iter().filter(|row| !others.contains(row)).collect::<Vec<_>>());
    format!("as in a new database, {} rows, with {missing:?} and without {surplus:?}", expected.len())
}

impl Model {
    /// Creates all objects and rows. As in a real dump, the rows come before constraints and triggers.
    fn dump(&self) -> String {
        let mut objects: Vec<_> = self.all().collect();
        objects.sort_by_key(|(_, object)| match object.kind {
            Kind::Schema => 0,
            Kind::Function { .. } | Kind::Enum => 1,
            Kind::Domain(_) => 2,
            Kind::Table => 3,
            Kind::Sequence | Kind::Index(_) => 4,
            _ => 5,
        });
        let create = objects.iter().filter_map(|(id, object)| match &object.kind {
            Kind::Enum => Some(format!("CREATE TYPE {id} AS ENUM ({})", list(self.labels(*id).values()))),
            Kind::Table => Some(self.dump_table(*id)),
            Kind::Column(Column { source: source @ Source::Sequence(_), .. }) => {
                Some(format!("{} SET{source}", self.alter(*id)))
            }
            Kind::Column(_) | Kind::Label(_) => None,
            _ => Some(self.create_sql(object)),
        });
        let attributes = objects.iter().flat_map(|(_, object)| object.attributes.values().cloned());
        create.chain(attributes).collect::<Vec<_>>().join("; ")
    }

    fn dump_table(&self, table: Id) -> String {
        let columns = self.columns(table).into_iter().map(|id| match self.column(id) {
            // The sequence may belong to this table.
            column @ Column { source: Source::Sequence(_), .. } => {
                format!("{id} {}", Column { source: Source::Nothing, ..*column })
            }
            column => format!("{id} {column}"),
        });
        let create = format!("CREATE TABLE {table} ({})", list(std::iter::once("k int".to_owned()).chain(columns)));
        let rows: Vec<&Row> = self.rows_of(table).collect();
        if rows.is_empty() {
            create
        } else {
            format!("{create}; {}", self.insert_sql(&rows, &self.writable_columns(table)))
        }
    }

    fn parse_row(&self, table: Id, fields: &[String]) -> Row {
        let mut row = Row { table, number: fields[0].parse().expect("`k` is a number"), values: BTreeMap::new() };
        for (column, field) in self.columns(table).into_iter().zip(&fields[1..]) {
            let value = match self.column(column).datatype {
                Type::Enum(of) => self.labels(of).into_keys().find(|value| self.field(column, Some(*value)) == *field),
                _ => field.parse().ok(),
            };
            row.set(column, value);
        }
        row
    }

    /// A value as an answer has it.
    pub fn field(&self, column: Id, value: Option<usize>) -> String {
        self.render(&self.literal(column, value)).replace('\'', "")
    }
}
