//! Random trees of relational operators, each run with several plans, batch sizes and memory limits.
//!
//! Every relation has the columns `a`, `b` and `c`, so any operator fits on any other. Any expression can read the rows of
//! the queries around it, so any operator may have to run again for each outer row. Trees are small, because each further
//! operator can hide the mistake of another.
//!
//! Between two runs of a statement, rows, indexes and transactions change, and a second client may run it at an older
//! snapshot or with another setting. So cached plans and results must notice what they depend on.
//!
//! A dialogue has one [`Focus`], and several *rounds*. Each round has new tables, since many bugs need a certain key or type.

mod conditions;
mod detours;
mod domain;
mod expressions;
mod groups;
mod joins;
mod order;
mod relations;
mod rewrites;
mod statements;
mod subqueries;
mod tables;
mod tree;
pub mod tuning;
mod windows;

use std::rc::Rc;

use engine_postgres::message::{Bind, Frontend};

use self::domain::{Domain, INT4};
use self::expressions::SESSION_SETTINGS;
use self::statements::{Root, Statement};
use self::tables::{DOCUMENTS, SMALLEST};
use self::tree::{Evaluation, Generator, Tables};
use super::rows::{Row, outcome, sorted};
use crate::client::{Client, bind, execute, parse, query};
use crate::said::Wrong;
use crate::scene::Place;
use crate::scene::Scene;
use crate::transcript::Expected;
use sim_hardware::draw::{Dice, Draw as _};
use sim_harness::knobs;

/// The model is much cheaper than the database, so it picks the trees that are worth running.
const DRAWS_PER_STATEMENT: usize = 8;
const RUNS_PER_STATEMENT: usize = 3;

const WRITER: usize = 0;
const READER: usize = 1;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Focus {
    /// Operators that work together, on enough rows to spill. Each statement runs several times.
    Trees,
    /// The [rules of the optimizer](rewrites). They need few rows and one run, but many statements.
    Rewrites,
}

impl Focus {
    fn statements_per_step(self) -> usize {
        match self {
            Self::Trees => 7,
            Self::Rewrites => 32,
        }
    }

    fn steps_per_round(self) -> u8 {
        match self {
            Self::Trees => 4,
            Self::Rewrites => 2,
        }
    }

    /// How many different numbers the constants and parameters mostly are.
    fn spread(self) -> usize {
        match self {
            Self::Trees => 7,
            Self::Rewrites => 4,
        }
    }
}

struct Session {
    client: Client,
    /// What its transaction sees, if it has one.
    transaction: Option<Tables>,
    has_prepared: bool,
}

struct Dialogue<'s> {
    scene: &'s mut Scene,
    focus: Focus,
    domain: &'static Domain,
    session_number: &'static str,
    committed: Tables,
    /// Whether the present statement needs no plan for later.
    runs_once: bool,
    sessions: [Session; 2],
}

pub fn hold(scene: &mut Scene, steps: u8, focus: Focus) -> Result<(), Wrong> {
    for done in (0..steps).step_by(focus.steps_per_round().into()) {
        scene.begin_group();
        let steps = focus.steps_per_round().min(steps - done);
        scene.node = None;
        match scene.below(24) {
            0..4 if done == 0 => converse(scene, steps, focus),
            4 => {
                scene.start_node().borrow_mut().worker_turns = Some(Dice::of([scene.cuts.draw(), 0, 0, 0]));
                converse(scene, steps, focus)
            }
            // The scenario's store with its tiny buffers, and the step checks, would take half of the time.
            _ => knobs::with(&[(knobs::SKIP_CHECKS, 1), ("postgres.flush_bytes", 1 << 13)], || {
                let cache_bytes = scene.choose(&[0, 1 << 16, 1 << 20]);
                scene.move_to(Place::Disk { cache_bytes });
                converse(scene, steps, focus)
            }),
        }?;
    }
    Ok(())
}

fn converse(scene: &mut Scene, steps: u8, focus: Focus) -> Result<(), Wrong> {
    scene.allow_worker();
    let (setting, values, session_number) = scene.choose(&SESSION_SETTINGS);
    let mut connect = |number: usize| {
        // Both share one thread, so neither may wait for the other.
        let client = scene.connect(&[("implicit_locks", "off"), (setting, values[number])])?;
        Ok::<_, Wrong>(Session { client, transaction: None, has_prepared: false })
    };
    let mut sessions = [connect(WRITER)?, connect(READER)?];
    let domain = Domain::draw(scene);
    let (tables, sql) = tables::create(scene, focus, domain);
    sessions[WRITER].client.set_up(&sql)?;
    let mut dialogue =
        Dialogue { scene, focus, domain, session_number, committed: Rc::new(tables), runs_once: false, sessions };
    for _ in 0..usize::from(steps) * focus.statements_per_step() {
        if dialogue.scene.skips_turn() {
            continue;
        }
        dialogue.try_statement()?;
    }
    dialogue.sessions.into_iter().try_for_each(|session| session.client.hang_up())
}

impl Dialogue<'_> {
    fn evaluate(&self, number: usize, statement: &Statement, parameters: Row) -> Option<Evaluation> {
        let tables = self.sessions[number].transaction.as_ref().unwrap_or(&self.committed);
        Evaluation::of(&statement.tree, number as i64, tables, parameters)
    }

    fn draw_parameters(&mut self) -> Row {
        std::array::from_fn(|_| tables::value(self.scene, self.focus.spread()))
    }

    fn try_statement(&mut self) -> Result<(), Wrong> {
        if self.scene.one_in(10) {
            self.sessions[WRITER].client.set_up(&tuning::settings(self.scene))?;
        }
        let root = Root::draw(self.scene, self.focus);
        for _ in 0..DRAWS_PER_STATEMENT {
            let statement = Generator::new(self.scene, self.focus, self.domain, self.session_number, &self.committed)
                .statement(root);
            let parameters = self.draw_parameters();
            let Some(expected) = self.evaluate(WRITER, &statement, parameters) else { continue };
            // Empty inputs have their own shortcuts, and wrong rows can also appear from nothing.
            let is_weak = if self.focus == Focus::Rewrites { expected.is_trivial } else { expected.is_dull };
            if !is_weak || self.scene.one_in(5) {
                return self.run_repeatedly(&statement, expected);
            }
        }
        Ok(())
    }

    fn run_repeatedly(&mut self, statement: &Statement, mut expected: Evaluation) -> Result<(), Wrong> {
        for session in &mut self.sessions {
            session.has_prepared = false;
        }
        // Only repeated runs have workers and a second session, which matter most for a value of the session.
        let odds = if statement.tree.sql.contains(self.session_number) { 3 } else { 12 };
        self.runs_once = expected.is_dull || self.focus == Focus::Rewrites && !self.scene.one_in(odds);
        self.run(WRITER, statement, &expected)?;
        if self.runs_once {
            return Ok(());
        }
        for _ in 1..RUNS_PER_STATEMENT {
            if self.scene.one_in(3) {
                self.sessions[WRITER].client.set_up(&tuning::settings(self.scene))?;
            }
            // Even parameters that the statement does not read keep the result cache from answering.
            expected.parameters = self.draw_parameters();
            if statement.tree.sql.contains('$') {
                let Some(other) = self.evaluate(WRITER, statement, expected.parameters) else { return Ok(()) };
                expected = other;
            }
            self.run(WRITER, statement, &expected)?;
        }
        if !statement.writes
            && statement.tree.sql.contains(self.session_number)
            && let Some(other) = self.evaluate(READER, statement, expected.parameters)
        {
            self.run(READER, statement, &other)?;
        }
        while self.scene.one_in(if self.focus == Focus::Rewrites { 2 } else { 4 }) {
            self.change(statement)?;
            let number = if !statement.writes && self.scene.one_in(3) { READER } else { WRITER };
            if let Some(changed) = self.evaluate(number, statement, expected.parameters) {
                self.run(number, statement, &changed)?;
            }
        }
        Ok(())
    }

    /// Changes a table of the statement, or begins or ends a transaction.
    fn change(&mut self, statement: &Statement) -> Result<(), Wrong> {
        let [writer, reader] = &mut self.sessions;
        let read: Vec<usize> =
            (0..DOCUMENTS).filter(|&table| statement.tree.sql.contains(&self.committed[table].name)).collect();
        // The function reads the smallest table.
        let table = if read.is_empty() || self.scene.one_in(6) { SMALLEST } else { self.scene.choose(&read) };
        match self.scene.below(16) {
            0 if reader.transaction.is_none() => {
                reader.transaction = Some(Rc::clone(&self.committed));
                let name = &self.committed[table].name;
                reader.client.set_up(&format!("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM {name}"))
            }
            0..2 if reader.transaction.take().is_some() => reader.client.set_up("COMMIT"),
            2 if writer.transaction.is_none() => {
                writer.transaction = Some(Rc::clone(&self.committed));
                writer.client.set_up("BEGIN")
            }
            2 if writer.transaction.take().is_some() => writer.client.set_up("ROLLBACK"),
            3 if let Some(tables) = writer.transaction.take() => {
                self.committed = tables;
                writer.client.set_up("COMMIT")
            }
            4..7 if reader.transaction.is_none() && writer.transaction.is_none() => {
                writer.client.set_up(&Rc::make_mut(&mut self.committed)[table].alter(self.scene))
            }
            _ => {
                let tables = Rc::make_mut(writer.transaction.as_mut().unwrap_or(&mut self.committed));
                writer.client.set_up(&tables[table].change(self.scene))
            }
        }
    }

    fn run(&mut self, number: usize, statement: &Statement, expected: &Evaluation) -> Result<(), Wrong> {
        let Session { client, transaction, has_prepared } = &mut self.sessions[number];
        let sql = &statement.tree.sql;
        let trigger = expected.draw_trigger(self.scene);
        let mut messages = Vec::new();
        if self.runs_once && !sql.contains('$') {
            messages.push(query(sql));
        } else {
            if !std::mem::replace(has_prepared, true) {
                client.set_up("DEALLOCATE ALL")?;
                let [a, b, c] = [(); 3].map(|()| self.scene.choose(self.domain.types).1);
                messages.push(parse("tree", sql, &[a, b, c, INT4.1]));
            }
            let texts =
                expected.parameters.iter().map(|value| value.map(self.domain.text)).chain([Some(trigger.to_string())]);
            let params = texts.map(|text| text.map(Into::into)).collect();
            messages.extend([Frontend::Bind(Bind { params, ..bind("", "tree") }), execute("", 0), Frontend::Sync]);
        }

        let errors = expected.legal_errors(trigger);
        let is_undone = statement.writes || !errors.is_empty();
        if is_undone {
            client.set_up(if transaction.is_some() { "SAVEPOINT run" } else { "BEGIN" })?;
        }
        let knobs = if self.runs_once { tuning::cheap_knobs(self.scene) } else { tuning::knobs(self.scene) };
        let expected = &expected.rows;
        let is_right = match outcome(&knobs::with(&knobs, || client.ask(&messages))) {
            Ok(rows) => rows.is_sorted_by(|a, b| statement.order.compare(a, b).is_le()) && sorted(rows) == *expected,
            Err(state) => errors.contains(&state.as_str()),
        };
        let right = || {
            [Expected::rows(expected.iter().copied())].into_iter().chain(errors.iter().map(|it| Expected::error(it)))
        };
        client.judge(is_right, || right().collect()).map_err(|mut wrong| {
            let knobs: Vec<String> = knobs.iter().map(|(name, value)| format!("{name} {value}")).collect();
            wrong.evidence.extend((!knobs.is_empty()).then(|| format!("knobs:    {}", knobs.join(", "))));
            wrong
        })?;
        if is_undone {
            client.set_up(if transaction.is_some() { "ROLLBACK TO run; RELEASE run" } else { "ROLLBACK" })?;
        }
        Ok(())
    }
}
