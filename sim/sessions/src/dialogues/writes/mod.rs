//! All forms of writes, with triggers and within routines, on two tables of at most six rows.
//!
//! Each piece of SQL is drawn together with a closure that does the same to the [model]. After each statement, the dialogue
//! compares its rows, its count, both tables, and the log of all triggers that have fired. Statements come again after the
//! triggers have changed, so that outdated plans show. On a node, some are cancelled in the middle of their job.

mod expressions;
mod interference;
mod model;
mod programs;
mod schema;
mod statements;
mod triggers;

use std::rc::Rc;

use engine_postgres::message::Frontend;

use self::model::{State, Statement, Stop};
use self::schema::Schema;
use self::statements::CARDINALITY_VIOLATION;
use self::triggers::{TRIGGERS, Trigger};
use super::direct::Knobs;
use super::rows::{Row, outcome, sorted};
use crate::client::{Client, batch, query};
use crate::node::Interruption;
use crate::said::{Said, Wrong};
use crate::scene::Scene;
use crate::transcript::Expected;

const STATEMENTS_PER_STEP: usize = 4;
/// A statement with more firings of triggers is too costly for what it shows.
const MAX_FIRINGS: usize = 40;
/// A connection hands a statement of so many bytes to its host for parsing.
const LONG_TEXT: usize = 33 << 10;
const CANCELLED: &str = "57014";

const KNOBS: [(&str, &[usize]); 3] = [
    ("spool.memory", &[0, 1 << 20]),
    ("executor.batch", &[1, 2, 64]),
    ("mvcc.write_buffer", &[0, 300, 1 << 20, 1 << 20]),
];

/// With these, the rows of most statements go through a file, and come back in several parts.
const SPILLING: [(&str, &[usize]); 3] =
    [("spool.memory", &[0, 0, 150]), ("executor.batch", &[1, 1, 2]), ("mvcc.write_buffer", &[0, 300, 1 << 20])];

/// Conditions that hold for all rows, and lead to different indexes.
const AUDITS: [&str; 4] = ["true", "k >= 0", "(a >= 0 OR a IS NULL)", "(b >= 0 OR b IS NULL)"];

struct Dialogue<'s> {
    scene: &'s mut Scene,
    client: Client,
    state: State,
    /// The state at the savepoint, if a transaction is open.
    saved: Option<State>,
    /// The earlier writes, each with whether it has RETURNING.
    earlier: Vec<(Statement, bool)>,
    audit: String,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    // Only the scenario's store can take rows that leave the memory.
    let may_spill = scene.one_in(4);
    let _checks = (!may_spill).then(|| super::in_memory::move_by_chance(scene));
    if !may_spill && scene.one_in(2) {
        scene.start_node();
    }
    let _knobs = Knobs::draw(scene, if may_spill { &SPILLING } else { &KNOBS });
    let settings = ["implicit_locks", "enable_seqscan"].map(|name| (name, scene.choose(&["on", "off"])));
    let client = scene.connect(&settings)?.parsing_apart();
    let mut setup = vec!["CREATE TABLE @log (who int, changed int, seen int)".to_owned()];
    let schema = Schema::draw(scene, &mut setup);
    setup.push(expressions::FUNCTIONS.into());
    let [parent, child] = schema.tables.map(|table| {
        format!(
            "{}{}",
            scene.choose(&AUDITS),
            if table.has_generated { " AND g IS NOT DISTINCT FROM a - b" } else { "" }
        )
    });
    let audit = format!(
        "SELECT k, a, b FROM @0 WHERE {parent} UNION ALL SELECT k + 10, a, b FROM @1 WHERE {child} UNION ALL SELECT * FROM @log"
    );
    let (triggers, program_odds) = (scene.choose(&[0, 0, 2, TRIGGERS, TRIGGERS]), scene.choose(&[3, 12]));
    let mut dialogue = Dialogue { scene, client, state: State::new(schema), saved: None, earlier: Vec::new(), audit };
    dialogue.interfere()?;
    dialogue.set_up(&setup.join("; "))?;
    (0..triggers).rev().try_for_each(|number| dialogue.change_trigger(number))?;
    for _ in 0..steps {
        dialogue.scene.begin_group();
        dialogue.control_transaction()?;
        for _ in 0..STATEMENTS_PER_STEP {
            if dialogue.scene.skips_turn() {
                continue;
            }
            if dialogue.scene.one_in(program_odds) { dialogue.call()? } else { dialogue.write()? }
        }
        if dialogue.scene.one_in(8) {
            dialogue.interrupt_loop()?;
        }
        if triggers > 0 && dialogue.scene.one_in(2) {
            let number = dialogue.scene.below(triggers);
            dialogue.change_trigger(number)?;
        }
    }
    dialogue.client.hang_up()
}

impl Dialogue<'_> {
    fn named(&self, sql: &str) -> String {
        sql.replace('@', &format!("w{}_", self.scene.id))
    }

    fn set_up(&mut self, sql: &str) -> Result<(), Wrong> {
        self.client.set_up(&self.named(sql))
    }

    /// The lines after the first one are the data of a COPY.
    fn ask(&mut self, sql: &str) -> Vec<Said> {
        let mut sql = self.named(sql);
        if let Some((copy, data)) = sql.split_once('\n') {
            return self.client.ask(&[query(copy), Frontend::CopyData(data.to_owned().into()), Frontend::CopyDone]);
        }
        if self.scene.one_in(100) {
            sql = sql.replacen(' ', &" ".repeat(LONG_TEXT), 1);
        }
        self.client.ask(&batch(self.scene.style(), &[&sql]))
    }

    fn control_transaction(&mut self) -> Result<(), Wrong> {
        let sql = match (self.saved.is_some(), self.scene.below(4)) {
            (false, 0) => "BEGIN; SAVEPOINT s",
            (false, 1) => "BEGIN ISOLATION LEVEL SERIALIZABLE; SAVEPOINT s",
            (false, _) => return Ok(()),
            (true, 0) => return self.roll_back(),
            (true, 1) => "SAVEPOINT s",
            (true, _) => {
                self.saved = None;
                return self.set_up("COMMIT");
            }
        };
        self.saved = Some(self.state.clone());
        self.set_up(sql)
    }

    fn roll_back(&mut self) -> Result<(), Wrong> {
        let Some(saved) = &self.saved else { return Ok(()) };
        self.state.clone_from(saved);
        self.set_up("ROLLBACK TO s")
    }

    fn change_trigger(&mut self, number: usize) -> Result<(), Wrong> {
        let place = &mut self.state.triggers[number];
        let sql = match place {
            Some((trigger, is_enabled)) if !*is_enabled || self.scene.one_in(4) => {
                *is_enabled = !*is_enabled;
                format!(
                    "ALTER TABLE @{} {} TRIGGER trigger{number}",
                    trigger.table,
                    if *is_enabled { "ENABLE" } else { "DISABLE" }
                )
            }
            _ => {
                let new = Rc::new(Trigger::draw(self.scene, number));
                let old = place.replace((Rc::clone(&new), true));
                old.map_or_else(String::new, |(old, _)| format!("DROP TRIGGER trigger{number} ON @{}; ", old.table))
                    + &new.create_sql()
            }
        };
        self.set_up(&sql)
    }

    /// Most random statements fail or do nothing. This prefers those that succeed with several rows, and keep the tables filled.
    fn is_wanted(&mut self, statement: &Statement) -> bool {
        let mut after = self.state.clone();
        let odds = match (statement.run)(&mut after) {
            Err(Stop::Unspecified) => return false,
            _ if after.log.len() > self.state.log.len() + MAX_FIRINGS => return false,
            // Few statements meet a row twice.
            Err(Stop::Error(CARDINALITY_VIOLATION)) => 1,
            Err(Stop::Error(_)) => 8,
            Ok(rows) if rows.is_empty() => 16,
            Ok(rows) if rows.len() == 1 || after.tables.iter().any(Vec::is_empty) => 3,
            Ok(_) => 1,
        };
        self.scene.one_in(odds)
    }

    fn write(&mut self) -> Result<(), Wrong> {
        loop {
            let (statement, returns) = if !self.earlier.is_empty() && self.scene.one_in(8) {
                self.earlier[self.scene.below(self.earlier.len())].clone()
            } else if self.scene.one_in(30) {
                (statements::draw_copy(self.scene), false)
            } else {
                let returns = self.scene.one_in(2);
                (statements::draw(self.scene, self.state.schema, &[], returns), returns)
            };
            if self.is_wanted(&statement) {
                self.run(&statement, returns)?;
                self.earlier.push((statement, returns));
                return Ok(());
            }
        }
    }

    fn call(&mut self) -> Result<(), Wrong> {
        loop {
            let (definition, call) = programs::draw(self.scene, self.state.schema);
            if self.is_wanted(&call) {
                self.set_up(&definition)?;
                return self.run(&call, true);
            }
        }
    }

    fn run(&mut self, statement: &Statement, returns: bool) -> Result<(), Wrong> {
        let mut after = self.state.clone();
        let expected = (statement.run)(&mut after).map(sorted);
        let cancelling = self.scene.node.clone().filter(|_| self.scene.one_in(6));
        if let Some(node) = &cancelling {
            let most = self.scene.choose(&[8, 30, 120]);
            node.borrow_mut().interruption = Some((self.scene.below(most), Interruption::Cancel));
        }
        let answer = self.ask(&statement.sql);
        let was_cancelled =
            cancelling.is_some_and(|node| matches!(node.borrow_mut().interruption.take(), Some((0, _))));
        let found = outcome(&answer).map(sorted);
        let is_right = match (&found, &expected) {
            // The statement may also end before it notices the cancellation.
            (Err(state), _) if state == CANCELLED => was_cancelled,
            (Err(state), Err(Stop::Error(expected))) => state.starts_with(expected),
            (Ok(rows), Ok(expected)) => {
                let count = format!(" {}", expected.len());
                let has_count = answer.iter().any(|said| matches!(said, Said::Tag(tag) if tag.ends_with(&count)));
                has_count && if returns { rows == expected } else { rows.is_empty() }
            }
            _ => false,
        };
        let right = || match &expected {
            Ok(rows) if returns => Expected::rows(rows.iter().copied()),
            Ok(rows) => Expected::Count(rows.len()),
            Err(Stop::Error(state)) => Expected::error(state),
            Err(Stop::Unspecified) => unreachable!("such a statement is not sent"),
        };
        self.client.judge(is_right, || vec![right()])?;
        if found.is_ok() {
            let warnings = answer.iter().filter(|said| matches!(said, Said::Warning(_))).count();
            let raised = std::mem::take(&mut after.warnings);
            self.client.check(warnings == raised, || format!("{raised} warnings"))?;
            self.state = after;
        } else {
            self.roll_back()?;
        }
        self.compare_tables()
    }

    /// A long statement must end when it is cancelled or its time is over. No handler may catch that, and no write may stay.
    fn interrupt_loop(&mut self) -> Result<(), Wrong> {
        let Some(node) = self.scene.node.clone() else { return Ok(()) };
        let (interruption, setting) =
            self.scene.choose(&[(Interruption::Cancel, ""), (Interruption::Tick, "SET LOCAL statement_timeout = 5; ")]);
        let sql = format!(
            "{setting}DO $$ BEGIN FOR i IN 1 .. 2000 LOOP BEGIN INSERT INTO @log SELECT count(*) FROM @0; \
            EXCEPTION WHEN others THEN NULL; END; END LOOP; END $$"
        );
        node.borrow_mut().interruption = Some((self.scene.below(40), interruption));
        let found = outcome(&self.client.ask(&[query(&self.named(&sql))]));
        node.borrow_mut().interruption = None;
        self.client.check(found.is_err_and(|state| state == CANCELLED), || format!("the error {CANCELLED}"))?;
        self.roll_back()?;
        self.compare_tables()
    }

    fn compare_tables(&mut self) -> Result<(), Wrong> {
        let State { tables: [parents, children], log, .. } = &self.state;
        let children = children.iter().map(|&[k, a, b]| [k.map(|k| k + 10), a, b]);
        let expected: Vec<Row> = sorted(parents.iter().chain(log).copied().chain(children).collect());
        let found = outcome(&self.ask(&self.audit.clone())).map(sorted);
        self.client.judge(found.as_ref() == Ok(&expected), || vec![Expected::rows(expected.iter().copied())])?;
        if self.state.log.len() > MAX_FIRINGS / 4 {
            self.state.log.clear();
            self.set_up("DELETE FROM @log")?;
        }
        Ok(())
    }
}
