//! Judges that compare answers: each runs a statement in another way that must give the same answer.
//!
//! | judge | the other way |
//! | --- | --- |
//! | optimizer | without the optimizer |
//! | keys | on the same rows, in tables without secondary indexes and with other primary keys or none |
//! | parameters | with parameters instead of literals, and with the plan of an earlier run |
//! | cache | from the cache of results: at once, and again after each statement that changes something |
//! | interpreter, bytecode, threads | row by row; as bytecode from the first row on; in parts of one row, on threads |
//! | memory | with so little memory that it spills |
//! | `SQLite` | in SQLite |
//! | parts | as the rows for which a predicate is true, false or unknown, put together |
//! | count | as a sum over all rows, which counts those for which a predicate is true |
//! | references | after a write: as a query for rows that violate a foreign key |
//! | indexes | after a write or a rollback: as the entries of each index |
//! | transactions | after BEGIN, COMMIT, a savepoint or a rollback: all rows, as the other databases have them |
//! | reopen | after the database was closed and opened again: BitCask, and a B+ tree into which each write spills |
//!
//! A difference is excused only by one of these rules, and each use is counted:
//!
//! - *evaluated in one plan only*: a statement that may fail by an overflow or a division by zero (class 22) fails in
//!   one way only, because the other plan never evaluates that row.
//! - *too many steps*, *out of memory*: the statement reached a limit of the run (57014, 53200).
//! - *too deep for SQLite*: views are nested more deeply than SQLite allows (54001).
//! - *another violation*: the statement violates two constraints, and each database reports another one.
//! - *transient duplicate*: SQLite checks uniqueness after each row of an UPDATE, the engine after the whole statement.
//! - *RESTRICT at once*: SQLite checks RESTRICT during the statement, the engine at its end.
//! - *a key of its own*: SQLite (3.54) rejects an UPDATE or ON CONFLICT DO UPDATE that leaves a row's key unchanged, if
//!   the row itself and others refer to that key. The judge *references* still finds real violations.
//! - *an orphan in SQLite*: SQLite accepts an UPDATE of rows that refer to each other, and its own `foreign_key_check` then
//!   finds the violation that the engine has refused.
//! - *gone already*: SQLite's count omits rows that a cascade removed before the DELETE reached them.
//! - *a schema that was rolled back*: a failed statement has undone a schema change that later ones need. The case ends.
//! - *a row twice*: ON CONFLICT DO UPDATE meets a row that the same statement wrote (21000). SQLite updates it again.
//!
//! An UPDATE whose result depends on which of several matching rows in FROM is used is reported as a mismatch of its
//! own (*determined*).

pub mod answer;
mod cache;
pub mod engine;
mod execution;
mod indexes;
mod parts;
mod reopen;
mod sqlite;
mod transaction;
mod writes;

use std::fmt;

use self::answer::{Answer, Rows, same};
use self::engine::{Engine, How, USUAL, parsed};
use self::sqlite::Sqlite;
use self::transaction::Changes;
use crate::ast::{Alter, Alteration, Case, Checked, Index, Query, Schema, Step, Table};
use crate::coverage::Tally;
use crate::render::{Dialect, Rendered, Renderer};

/// Two or more answers that should agree.
#[derive(Clone, Debug)]
pub struct Mismatch {
    /// The name of the judge.
    pub judge: &'static str,
    /// The index of the statement in the case.
    pub step: usize,
    /// What was asked and how, with the answer.
    pub sides: Vec<(String, Answer)>,
}

impl Mismatch {
    /// What shrinking must preserve: the judge and the kinds of the answers.
    pub fn signature(&self) -> (&'static str, Vec<String>) {
        (self.judge, self.sides.iter().map(|(_, answer)| answer.word()).collect())
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "-- judge: {}", self.judge)?;
        for (asked, answer) in &self.sides {
            writeln!(f, "-- {asked}\n--   {answer}")?;
        }
        Ok(())
    }
}

struct Session<'t> {
    engine: Engine,
    /// The same rows in tables with other keys.
    twin: Engine,
    /// `None` in a wild case, and after a statement that SQLite cannot run but later ones depend on.
    sqlite: Option<Sqlite>,
    schema: Schema,
    /// The schema changes that are in effect.
    made: Changes,
    /// Those that would be in effect if no statement had failed.
    planned: Changes,
    /// Whether the current statement has failed in the engine.
    failed: bool,
    /// The steps whose failure the judge `reopen` must imitate, since they may succeed where nothing limits their work.
    imitated: Vec<usize>,
    /// The tables and columns that foreign keys refer to. They must stay unique in the twin.
    referenced: Vec<(String, Vec<String>)>,
    /// The last query whose result the cache may have.
    cached: Option<String>,
    tally: &'t mut Tally,
    step: usize,
}

/// Runs a case until its end or the first mismatch.
pub fn judge(case: &Case, tally: &mut Tally) -> anyhow::Result<Option<Mismatch>> {
    tally.cases += 1;
    let sqlite = if case.wild { None } else { Some(Sqlite::new()?) };
    let (engine, twin) = (Engine::new()?, Engine::new()?);
    let keys = case.steps.iter().flat_map(|step| match step {
        Step::Table(table) => table.foreign_keys.as_slice(),
        _ => &[],
    });
    let referenced = keys.map(|key| (key.parent.clone(), key.referenced.clone())).collect();
    let (schema, made, planned, failed, imitated, cached) = Default::default();
    let mut session =
        Session { engine, twin, sqlite, schema, made, planned, failed, imitated, referenced, cached, tally, step: 0 };
    for (position, step) in case.steps.iter().enumerate() {
        session.step = position;
        session.failed = false;
        let had_failed = session.engine.has_failed();
        if let Err(mismatch) = session.step(step)? {
            return Ok(Some(mismatch));
        }
        let expected = session.follow(case, position, had_failed);
        if !had_failed && session.engine.has_failed() && matches!(step, Step::Query(_) | Step::Parts(_)) {
            session.imitated.push(position);
        }
        if matches!(step, Step::Control(_))
            && !session.engine.has_failed()
            && let Err(mismatch) = session.compare_all(step)
        {
            return Ok(Some(mismatch));
        }
        if let Err(mismatch) = session.compare_cached(step) {
            return Ok(Some(mismatch));
        }
        if !expected {
            break;
        }
    }
    let files = session.engine.files();
    *session.tally.judges.entry("spilling").or_default() += files;
    if case.reopen {
        return reopen::judge(case, session);
    }
    Ok(None)
}

/// The result of a judge; `Err` is a mismatch.
type Judged = Result<(), Mismatch>;

impl Session<'_> {
    fn step(&mut self, step: &Step) -> anyhow::Result<Judged> {
        if self.engine.has_failed() && !matches!(step, Step::Control(_)) {
            return Ok(self.refused(step));
        }
        match step {
            Step::Table(table) => Ok(self.make(step, &Step::Table(other_keys(table, &self.referenced)))),
            Step::View(..) => Ok(self.make(step, step)),
            Step::Alter(alter) => Ok(self.alter(step, alter)),
            Step::Index(_) | Step::DropIndex(_) => Ok(self.index(step)),
            Step::Write(write) => self.write(step, write),
            Step::Query(query) => Ok(self.query(step, query)),
            Step::Parts(parts) => Ok(self.parts(parts)),
            Step::Control(control) => Ok(self.control(step, control)),
        }
    }

    fn render(&self, dialect: Dialect, step: &Step) -> Rendered {
        Renderer::new(dialect, &self.schema.tables).step(step)
    }

    fn mismatch(&self, judge: &'static str, sides: Vec<(String, Answer)>) -> Judged {
        Err(Mismatch { judge, step: self.step, sides })
    }

    /// Creates or drops an index. The twin has none.
    fn index(&mut self, step: &Step) -> Judged {
        let here = self.render(Dialect::Engine, step);
        self.tally.met(here.kinds);
        let answer = self.engine.run(&parsed(&here.sql), &[]);
        self.failed = answer.state().is_some();
        // This may only fail if the index is unique and the rows are not.
        let unique = matches!(step, Step::Index(Index { unique: true, .. }));
        self.expected(&here.sql, &answer, false, if unique { &["23505"] } else { &[] })?;
        let Some(sqlite) = &self.sqlite else { return Ok(()) };
        let there = sqlite.run(&self.render(Dialect::Sqlite, step).sql);
        self.agree("SQLite", &here.sql, &answer, "in SQLite", &there, Rows::Bag, false)
    }

    /// Runs ALTER TABLE in all databases and compares the rows of the table afterwards.
    fn alter(&mut self, step: &Step, alter: &Alter) -> Judged {
        self.make(step, step)?;
        let name = match &alter.change {
            Alteration::RenameTable(to) => to,
            Alteration::Add(_) | Alteration::Drop(_) | Alteration::Rename(..) => &alter.table,
        };
        let all = format!("SELECT * FROM {name}");
        let rows = self.engine.ask(&parsed(&all), &[], USUAL);
        let asked = format!("{all} after ALTER TABLE");
        let twin = self.twin.ask(&parsed(&all), &[], USUAL);
        self.agree("ALTER TABLE: keys", &asked, &rows, "with other keys", &twin, Rows::Bag, false)?;
        if let Some(sqlite) = &self.sqlite {
            let there = sqlite.run(&all);
            self.agree("ALTER TABLE: SQLite", &asked, &rows, "in SQLite", &there, Rows::Bag, false)?;
        }
        Ok(())
    }

    /// Runs CREATE or ALTER in all databases. The twin gets its own version of the statement.
    fn make(&mut self, step: &Step, twin: &Step) -> Judged {
        let here = self.render(Dialect::Engine, step);
        self.tally.met(here.kinds);
        let twin = self.render(Dialect::Engine, twin);
        let mut answers = vec![
            (here.sql.clone(), self.engine.run(&parsed(&here.sql), &[])),
            (twin.sql.clone(), self.twin.run(&parsed(&twin.sql), &[])),
        ];
        if let Some(sqlite) = &self.sqlite {
            let there = self.render(Dialect::Sqlite, step);
            if there.difference.is_some() {
                // Later statements may use this table or view, so SQLite is left out from here on.
                self.sqlite = None;
            } else {
                answers.push((there.sql.clone(), sqlite.run(&there.sql)));
            }
        }
        if answers.iter().all(|(_, answer)| matches!(answer, Answer::Done)) {
            return Ok(());
        }
        self.mismatch("error", answers)
    }

    fn query(&mut self, step: &Step, query: &Checked<Query>) -> Judged {
        let here = self.render(Dialect::Engine, step);
        let how = if query.statement.order.is_empty() { Rows::Bag } else { Rows::InOrder };
        let parameters = self.render(Dialect::Parameters, step);
        let there = self.sqlite.is_some().then(|| self.render(Dialect::Sqlite, step));
        self.tally.met(here.kinds.clone());
        self.ask(&here, &parameters, there.as_ref(), how, query.fallible)
    }

    /// Runs a query in all ways.
    fn ask(
        &mut self,
        here: &Rendered,
        parameters: &Rendered,
        there: Option<&Rendered>,
        how: Rows,
        fallible: bool,
    ) -> Judged {
        self.tally.queries += 1;
        let sql = &here.sql;
        let statement = parsed(sql);
        let answer = self.engine.ask(&statement, &[], USUAL);
        self.failed = answer.state().is_some();
        self.expected(sql, &answer, fallible, &["57014"])?;
        if matches!(&answer, Answer::Rows { rows, .. } if !rows.is_empty()) {
            self.tally.with_rows += 1;
        }
        let plain = self.engine.ask(&statement, &[], How { optimize: false, ..USUAL });
        self.agree("optimizer", sql, &answer, "without optimizer", &plain, how, fallible)?;
        let twin = self.twin.ask(&statement, &[], USUAL);
        self.agree("keys", sql, &answer, "with other keys", &twin, how, fallible)?;
        let prepared = self.engine.ask(&parsed(&parameters.sql), &parameters.params, How { twice: true, ..USUAL });
        let label = format!("{} with {:?}", parameters.sql, parameters.params);
        self.agree("parameters", sql, &answer, &label, &prepared, how, fallible)?;
        self.executions(sql, &statement, &answer)?;
        self.cache(sql, &answer)?;
        // Spilling is slow, so only a third of the queries do it. The length of the SQL serves as a reproducible choice
        // of the query and of its memory, from almost nothing to nearly enough.
        let choice = sql.len() % 12;
        if choice.is_multiple_of(3) {
            let memory = [1 << 8, 1 << 10, 1 << 12, 1 << 13][choice / 3];
            let little = How { memory: Some(memory), optimize: !sql.len().is_multiple_of(5), twice: false };
            let spilled = self.engine.ask(&statement, &[], little);
            self.agree("memory", sql, &answer, &format!("{little:?}"), &spilled, how, fallible)?;
        }
        if let (Some(sqlite), Some(there)) = (&self.sqlite, there) {
            if let Some(difference) = there.difference {
                self.tally.differs(difference);
            } else {
                let found = sqlite.run(&there.sql);
                self.agree("SQLite", sql, &answer, &there.sql, &found, how, fallible)?;
            }
        }
        Ok(())
    }

    /// Fails if the answer is an error that this statement must not have.
    fn expected(&mut self, sql: &str, answer: &Answer, fallible: bool, allowed: &[&str]) -> Judged {
        if let Some(state) = answer.state() {
            *self.tally.errors.entry(state.to_string()).or_default() += 1;
            if fallible && answer.is_class("22") || allowed.iter().any(|allowed| state.starts_with(allowed)) {
                return Ok(());
            }
        } else if !matches!(answer, Answer::Panic(_)) {
            return Ok(());
        }
        self.mismatch("error", vec![(sql.to_string(), answer.clone())])
    }

    /// Fails if two answers differ and no rule excuses it.
    #[expect(clippy::too_many_arguments, reason = "two answers, each with what it is")]
    fn agree(
        &mut self,
        judge: &'static str,
        sql: &str,
        answer: &Answer,
        other_way: &str,
        other: &Answer,
        how: Rows,
        fallible: bool,
    ) -> Judged {
        if same(answer, other, how) {
            self.tally.judged(judge);
            return Ok(());
        }
        match (answer.state(), other.state()) {
            (Some("57014"), _) | (_, Some("57014")) => self.tally.excuse("too many steps"),
            (_, Some("54001")) if judge.ends_with("SQLite") => self.tally.excuse("too deep for SQLite"),
            (_, Some("53200")) if judge == "memory" => self.tally.excuse("out of memory"),
            (Some(a), Some(b)) if a == b => self.tally.judged(judge),
            (Some(_), Some(_)) if answer.is_class("22") && other.is_class("22") && fallible => self.tally.judged(judge),
            // The optimizer may avoid an error, but must never cause one.
            (Some(_), None) if judge == "optimizer" => return self.disagree(judge, sql, answer, other_way, other),
            (Some(_), _) | (_, Some(_)) if fallible && (answer.is_class("22") || other.is_class("22")) => {
                self.tally.excuse("evaluated in one plan only");
            }
            (Some(_), Some(_)) if answer.is_class("23") && other.is_class("23") => {
                self.tally.excuse("another violation");
            }
            _ => return self.disagree(judge, sql, answer, other_way, other),
        }
        Ok(())
    }

    fn disagree(&mut self, judge: &'static str, sql: &str, answer: &Answer, other_way: &str, other: &Answer) -> Judged {
        self.mismatch(judge, vec![(sql.to_string(), answer.clone()), (other_way.to_string(), other.clone())])
    }
}

/// The twin of a table: with another primary key or none, and only with the UNIQUE constraints that foreign keys need.
/// The columns of the original key stay NOT NULL.
fn other_keys(table: &Table, referenced: &[(String, Vec<String>)]) -> Table {
    let mut table = table.clone();
    // An earlier table of this name, which was rolled back, may have had other keys.
    let primary: Vec<String> = table.primary_key.iter().map(|&column| table.columns[column].name.clone()).collect();
    let has = |columns: &Vec<String>| *columns == primary || table.uniques.contains(columns);
    let own = referenced.iter().filter(|(parent, columns)| *parent == table.name && has(columns));
    table.uniques = own.map(|(_, columns)| columns.clone()).collect();
    table.uniques.sort_unstable();
    table.uniques.dedup();
    for &column in &table.primary_key {
        table.columns[column].nullable = false;
    }
    // A unique key remains unique with a further column or in reverse order.
    let other = table
        .columns
        .iter()
        .enumerate()
        .position(|(position, column)| !column.nullable && !table.primary_key.contains(&position));
    match (table.primary_key.len(), other) {
        (1, Some(other)) => table.primary_key.insert(0, other),
        (2.., _) => table.primary_key.reverse(),
        _ => table.primary_key.clear(),
    }
    table
}
