//! One or two operators of the executor at a time, whose whole output is compared with that of a second database.
//!
//! The *subject* has values at the boundaries of their type, indexes, workers and temporary files. It runs each query with
//! several sizes of batches and memory, and each join by all methods. The *reference* has none of that, and neither
//! optimizer nor bytecode. In place of each value it holds the value's rank, a small integer. Where all plans would share a
//! shortcut, such as a sliding frame, the reference gets the operator's definition in simpler SQL.
//!
//! The topic `algebra` judges such plain queries on small integers by a model. So no model is needed here, and a new kind of
//! query is one more line of a [grammar].

pub mod caches;
mod databases;
mod grammar;
mod scale;
mod tables;

use engine::Database;
use engine::database::DatabaseOptions;
use engine::disk::MemDisk;
use engine::storage::{AnyStorage, BitCask};

use self::databases::{Answer, Side};
use self::grammar::{Grammar, Pair};
use self::tables::SMALL_NUMBERS;
use super::direct::{Knobs, compare, require};
use crate::said::Wrong;
use crate::scene::OneWorker;
use crate::scene::Scene;

const QUERIES_PER_STEP: usize = 14;

const UNLIMITED: usize = 1 << 30;

/// For the reference, and for filling tables. The step checks would only repeat the comparison.
const PLAIN_KNOBS: [(&str, &[usize]); 6] = [
    ("check.skip", &[1]),
    ("executor.batch", &[512]),
    ("executor.batch_texts", &[UNLIMITED]),
    ("join.kept", &[UNLIMITED]),
    ("scan.first_batch", &[16]),
    ("spill.memory", &[UNLIMITED]),
];

const SUBJECT_KNOBS: [(&str, &[usize]); 22] = [
    ("bytecode.min_rows", &[1, 1, 1, 2, 3, 5, 32]),
    ("executor.batch", &[1, 2, 3, 4, 5, 8, 17, 512, 512]),
    ("executor.batch_texts", &[0, 40, UNLIMITED, UNLIMITED, UNLIMITED, UNLIMITED]),
    ("hash_join.partitions", &[2, 2, 3]),
    ("join.kept", &[0, 300, UNLIMITED]),
    ("list.hashed_from", &[1, 1, 3, 12]),
    ("optimizer.cached_rows", &[1, 2000, 2000]),
    ("optimizer.gated_from", &[0, 0, 16]),
    ("optimizer.ranges", &[2, 4096, 4096, 4096]),
    ("parallel.first_part", &[60, 120, 250, 500, UNLIMITED, UNLIMITED, UNLIMITED]),
    ("parallel.left_rows", &[2, 2, 5, UNLIMITED]),
    ("parallel.part_memory", &[300, 600, 1200, UNLIMITED, UNLIMITED, UNLIMITED]),
    ("scan.buffer", &[0, 200, 4000, 4000]),
    ("scan.first_batch", &[1, 3, 16, 16]),
    ("sieve.trial", &[1, 4, 256]),
    ("sort.fan_in", &[2, 3, 8]),
    ("sort.piece", &[2, 7, UNLIMITED]),
    ("spill.block", &[50, 400, 4000, 4000]),
    ("spill.memory", &[0, 200, 400, 700, 1100, 1800, 3000, UNLIMITED, UNLIMITED, UNLIMITED, UNLIMITED, UNLIMITED]),
    ("spool.memory", &[0, 500, UNLIMITED]),
    ("subquery.cache_trial", &[0, 4, 1024, 1024]),
    ("subquery.steps_before_hashing", &[1, 1, 50, 1024]),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Join,
    Unordered,
    Ordered,
    /// The subject runs it for each of several outer rows, and the reference as a statement for each.
    Rescanned,
    /// It may fail, for example by an overflow, but then in both databases.
    Calculation,
}

impl Kind {
    fn rule(self) -> &'static str {
        match self {
            Self::Join => "join",
            Self::Unordered => "unordered",
            Self::Rescanned => "operator",
            Self::Ordered => "ordered",
            Self::Calculation => "calculation",
        }
    }

    /// The rule for the settings of each plan, and how often the plan runs.
    fn plans(self) -> &'static [(&'static str, usize)] {
        match self {
            Self::Join => &[("hash_joins", 3), ("merge_joins", 2), ("nested_loops", 1), ("all_joins", 1)],
            Self::Unordered | Self::Ordered => &[("planner", 3)],
            Self::Rescanned | Self::Calculation => &[("planner", 2)],
        }
    }

    fn normalized(self, mut answer: Answer) -> Answer {
        if let Answer::Rows(rows) = &mut answer
            && self != Self::Ordered
        {
            rows.sort_unstable();
        }
        answer
    }
}

struct Comparison<'s> {
    scene: &'s mut Scene,
    grammar: Grammar,
    subject: Side<BitCask<MemDisk>>,
    reference: Side<AnyStorage>,
}

/// Each step has new databases.
pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let _knobs = Knobs::draw(scene, &PLAIN_KNOBS);
    (0..steps).try_for_each(|_| if scene.skips_turn() { Ok(()) } else { Comparison::new(scene).run() })
}

impl<'s> Comparison<'s> {
    fn new(scene: &'s mut Scene) -> Self {
        let subject = Database::on_disk(MemDisk::new(), DatabaseOptions::default()).expect("the disk has no faults");
        subject.allow_workers(Box::new(OneWorker));
        Self {
            scene,
            grammar: Grammar::default(),
            subject: Side::of(&subject),
            reference: Side::of(&Database::transient()),
        }
    }

    fn run(mut self) -> Result<(), Wrong> {
        self.set_up("session")?;
        if self.scene.one_in(3) {
            self.set_up("create_operands")?;
            return (0..QUERIES_PER_STEP).try_for_each(|_| self.try_query(Kind::Calculation));
        }
        self.create_relations()?;
        (0..QUERIES_PER_STEP).try_for_each(|_| match self.scene.below(10) {
            0 => self.try_query(Kind::Rescanned),
            1 | 2 => self.try_query(Kind::Ordered),
            3..6 => self.try_query(Kind::Join),
            _ => self.try_query(Kind::Unordered),
        })
    }

    fn set_up(&mut self, rule: &str) -> Result<(), Wrong> {
        let Pair { subject, reference } = self.grammar.draw(self.scene, rule);
        self.scene.machine.record(subject.clone());
        self.subject.execute(&subject)?;
        if reference.is_empty() { Ok(()) } else { self.reference.execute(&reference) }
    }

    /// In a query, `@` is its argument: a constant, a parameter, or a column of an outer row.
    fn try_query(&mut self, kind: Kind) -> Result<(), Wrong> {
        let mut pair = self.grammar.draw(self.scene, kind.rule());
        while kind == Kind::Rescanned && !pair.subject.contains('@') {
            pair = self.grammar.draw(self.scene, kind.rule());
        }
        let [first, second] = [(); 2].map(|()| self.scene.below(SMALL_NUMBERS) as i64);
        let (sql, arguments) = if kind == Kind::Rescanned {
            let inner = pair.subject.replace('@', "around.argument");
            let outer = format!("(VALUES ({first}), ({second})) around (argument)");
            (format!("SELECT q.* FROM {outer}, LATERAL ({inner}) q"), vec![first, second])
        } else {
            (pair.subject.replace('@', self.scene.choose(&["$1", first.to_string().as_str()])), vec![first])
        };
        self.scene.machine.record(format!("with the argument {first}: {sql}"));
        let expected = kind.normalized(self.expected(&pair.reference, &arguments)?);
        let is_legal = kind == Kind::Calculation || expected != Answer::DataError;
        require(self.scene, is_legal, "only calculations fail", &pair.reference)?;
        let query = self.subject.prepare(sql)?;
        let what = format!("the answer to {}", query.sql);
        for &(settings, runs) in kind.plans() {
            self.set_up(settings)?;
            for _ in 0..runs {
                let _knobs = Knobs::draw(self.scene, &SUBJECT_KNOBS);
                let found = kind.normalized(self.subject.ask(&query, first)?);
                compare(self.scene, &what, &found, &expected)?;
            }
        }
        Ok(())
    }

    /// The reference's rows for all of these arguments.
    fn expected(&mut self, sql: &str, arguments: &[i64]) -> Result<Answer, Wrong> {
        let query = self.reference.prepare(sql.replace('@', "$1"))?;
        let mut all = Vec::new();
        for &argument in arguments {
            let Answer::Rows(rows) = self.reference.ask(&query, argument)? else { return Ok(Answer::DataError) };
            all.extend(rows);
        }
        Ok(Answer::Rows(all))
    }
}
