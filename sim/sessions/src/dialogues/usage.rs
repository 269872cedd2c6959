//! Usage: a client works on a table, while an operator reads its sizes and the statistics views.
//!
//! The model counts each scan and each row. The operator repeats the same texts, so a cached plan or result would show.

use sim_core::in_words;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::client::{Client, query};
use crate::said::{Said, Wrong};
use crate::scene::Scene;

/// The rows of the parent table. A row refers to the parent `id % PARENTS`.
const PARENTS: usize = 3;
/// The bytes of text in each row.
const TEXT_BYTES: usize = 200;
/// The bytes of a version besides that text.
const OVERHEAD: RangeInclusive<usize> = 10..=50;
/// A parallel query reads some rows twice if a worker gives up its part.
const ONE_THREAD: &[(&str, &str)] = &[("max_parallel_workers_per_gather", "0")];

/// What scans of one kind have done.
#[derive(Clone, Copy, Default)]
struct Scans {
    count: usize,
    rows: usize,
}

impl Scans {
    fn add(&mut self, rows: usize) {
        self.count += 1;
        self.rows += rows;
    }
}

#[derive(Default)]
struct Model {
    /// The parent of each row, by its id.
    rows: BTreeMap<usize, usize>,
    sequential: Scans,
    by_key: Scans,
    by_index: Scans,
    inserted: usize,
    updated: usize,
    deleted: usize,
    /// The inserted rows that were rolled back.
    discarded: usize,
}

struct Dialogue<'a> {
    scene: &'a mut Scene,
    worker: Client,
    operator: Client,
    model: Model,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let _knobs = super::in_memory::move_by_chance(scene);
    if scene.one_in(2) {
        scene.start_node();
    }
    let (worker, operator) = (scene.connect(ONE_THREAD)?, scene.connect(&[])?);
    let mut dialogue = Dialogue { scene, worker, operator, model: Model::default() };
    dialogue.work(&format!(
        "CREATE TABLE parent# (id int PRIMARY KEY); INSERT INTO parent# SELECT generate_series(0, {PARENTS} - 1)"
    ))?;
    // The next table gets the same id, but must not get these counts.
    dialogue.work("BEGIN; CREATE TABLE used# AS SELECT 1 AS id; TABLE used#; ROLLBACK")?;
    dialogue.work(
        "CREATE TABLE used# (id int PRIMARY KEY, parent int REFERENCES parent# ON DELETE CASCADE, filler text); \
         CREATE INDEX by_parent# ON used# (parent)",
    )?;
    for step in 0..steps {
        if dialogue.scene.skips_turn() {
            continue;
        }
        dialogue.step(step)?;
        match dialogue.scene.below(8) {
            0 => dialogue.check_counts()?,
            1 => dialogue.check_sizes()?,
            _ => {}
        }
    }
    dialogue.check_database()?;
    dialogue.check_counts()?;
    dialogue.check_sizes()?;
    dialogue.worker.hang_up().and(dialogue.operator.hang_up())
}

impl Dialogue<'_> {
    /// `#` stands for the number of the dialogue.
    fn named(&self, sql: &str) -> String {
        sql.replace('#', &self.scene.id.to_string())
    }

    fn work(&mut self, sql: &str) -> Result<(), Wrong> {
        self.worker.set_up(&self.named(sql))
    }

    /// Each query has the number of its step, because a cached result needs no scan.
    fn step(&mut self, step: u8) -> Result<(), Wrong> {
        let model = &mut self.model;
        let id = self.scene.below(model.inserted + 1);
        let (parent, found) = (id % PARENTS, usize::from(model.rows.contains_key(&id)));
        let children = model.rows.values().filter(|own| **own == parent).count();
        let sql = match self.scene.below(11) {
            0..=2 => return self.insert(),
            3 => {
                model.sequential.add(model.rows.len());
                format!("SELECT max(filler), {step} FROM used# WHERE length(filler) > id")
            }
            4 => {
                model.by_key.add(found);
                format!("SELECT filler, {step} FROM used# WHERE id = {id}")
            }
            5 => {
                model.by_key.add(found);
                model.updated += found;
                format!("UPDATE used# SET filler = lpad('{step}', {TEXT_BYTES}) WHERE id = {id}")
            }
            6 => {
                model.by_key.add(found);
                model.deleted += found;
                model.rows.remove(&id);
                format!("DELETE FROM used# WHERE id = {id}")
            }
            7 => {
                model.by_index.add(children);
                model.deleted += children;
                model.rows.retain(|_, own| *own != parent);
                format!("DELETE FROM parent# WHERE id = {parent}; INSERT INTO parent# VALUES ({parent})")
            }
            8 => {
                let sql = format!("SELECT filler, {step} FROM used# WHERE parent = {parent}");
                let plan = texts(&self.worker.ask(&[query(&self.named(&format!("EXPLAIN {sql}")))]));
                if plan.concat().contains("by_parent") {
                    self.model.by_index.add(children);
                } else {
                    self.model.sequential.add(self.model.rows.len());
                }
                sql
            }
            // Removing the counts of dropped tables must spare the others.
            9 => "CREATE TABLE dropped# AS SELECT 1 AS id; DROP TABLE dropped#".into(),
            _ => return std::mem::replace(&mut self.worker, self.scene.connect(ONE_THREAD)?).hang_up(),
        };
        self.work(&sql)
    }

    fn insert(&mut self) -> Result<(), Wrong> {
        let (first, count) = (self.model.inserted, 1 + self.scene.below(6));
        let last = first + count - 1;
        let sql = format!(
            "INSERT INTO used# SELECT g, g % {PARENTS}, repeat('x', {TEXT_BYTES}) FROM generate_series({first}, {last}) g"
        );
        self.model.inserted += count;
        if self.scene.one_in(4) {
            self.model.discarded += count;
            return self.work(&format!("BEGIN; {sql}; ROLLBACK"));
        }
        self.model.rows.extend((first..=last).map(|id| (id, id % PARENTS)));
        self.work(&sql)
    }

    /// The numbers that the operator gets for a query, row by row.
    fn read<const N: usize>(&mut self, sql: &str) -> Result<[usize; N], Wrong> {
        let answer = self.operator.ask(&[query(&self.named(sql))]);
        let numbers: Vec<usize> = texts(&answer).iter().filter_map(|text| text.parse().ok()).collect();
        self.operator.check(numbers.len() == N, || format!("{N} numbers"))?;
        Ok(std::array::from_fn(|position| numbers[position]))
    }

    fn expect<const N: usize>(&mut self, sql: &str, expected: [usize; N]) -> Result<(), Wrong> {
        let found = self.read(sql)?;
        self.operator.check(found == expected, || in_words!("{expected:?}"))
    }

    fn check_counts(&mut self) -> Result<(), Wrong> {
        let Model { sequential, by_key, by_index, inserted, updated, deleted, .. } = self.model;
        self.expect(
            "SELECT seq_scan, seq_tup_read, idx_scan, idx_tup_fetch, n_tup_ins, n_tup_upd, n_tup_del \
             FROM pg_stat_user_tables WHERE relname = 'used#'",
            [
                sequential.count,
                sequential.rows,
                by_key.count + by_index.count,
                by_key.rows + by_index.rows,
                inserted,
                updated,
                deleted,
            ],
        )?;
        self.expect(
            "SELECT idx_scan, idx_tup_read FROM pg_stat_user_indexes WHERE relname = 'used#' ORDER BY indexrelname",
            [by_index.count, by_index.rows, by_key.count, by_key.rows],
        )
    }

    fn check_sizes(&mut self) -> Result<(), Wrong> {
        let [live, dead, table, index, indexes, total, database] = self.read(
            "SELECT n_live_tup, n_dead_tup, pg_table_size(relid), pg_relation_size('by_parent#'), pg_indexes_size(relid), \
             pg_total_relation_size(relid), pg_database_size(current_database()) FROM pg_stat_user_tables WHERE relname = 'used#'",
        )?;
        let Model { ref rows, inserted, updated, deleted, discarded, .. } = self.model;
        let committed = inserted - discarded;
        // The node of a dialogue keeps all versions. An embedded database can remove the dead ones at any time.
        let is_on_node = self.scene.node.is_some();
        let kept = |written: usize| if is_on_node { written } else { rows.len() };
        let bytes = |versions: usize, text_bytes: usize| {
            kept(versions) * (text_bytes + OVERHEAD.start())
                ..=versions * text_bytes + (versions + deleted) * OVERHEAD.end()
        };
        let versions = committed + updated + deleted;
        for (what, found, expected) in [
            ("live rows", live, rows.len()..=rows.len()),
            ("live and dead rows", live + dead, kept(versions)..=versions),
            ("bytes of the table", table, bytes(committed + updated, TEXT_BYTES)),
            ("bytes of the index", index, bytes(committed, 0)),
            ("bytes of all indexes", indexes, index..=index),
            ("bytes in total", total, table + index..=table + index),
            // The files of an embedded database may be compressed.
            ("bytes of the database", database, if is_on_node { total + 1 } else { 1 }..=usize::MAX),
        ] {
            self.operator.check(expected.contains(&found), || format!("{expected:?} {what}"))?;
        }
        Ok(())
    }

    fn check_database(&mut self) -> Result<(), Wrong> {
        let sql = "SELECT xact_commit, xact_rollback, tup_inserted FROM pg_stat_database";
        let [commits, rollbacks, rows] = self.read(sql)?;
        let Model { inserted, discarded, .. } = self.model;
        self.insert()?;
        let rolled_back = usize::from(self.model.discarded > discarded);
        let rows = rows + self.model.inserted - inserted;
        if self.scene.node.is_none() {
            // The maintenance of an embedded database has transactions of its own.
            return self.expect("SELECT tup_inserted FROM pg_stat_database", [rows]);
        }
        // The operator's first query has committed too.
        self.expect(sql, [commits + 2 - rolled_back, rollbacks + rolled_back, rows])
    }
}

/// The values of all rows, without NULLs.
fn texts(answer: &[Said]) -> Vec<String> {
    let rows = answer.iter().filter_map(|said| if let Said::Row(values) = said { Some(values) } else { None });
    rows.flatten().flatten().map(|value| String::from_utf8_lossy(value).into_owned()).collect()
}
