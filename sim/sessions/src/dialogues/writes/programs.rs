//! Draws functions in PL/pgSQL: writes and queries within branches, loops, and blocks that catch errors.
//!
//! A function returns its variables `x`, `y` and `z` as rows. Loops and blocks hide its parameter `i` behind one of their own.

use super::expressions::{Expression, Level, NULLS, Scope, VALUES};
use super::model::{Outcome, State, Statement, Stop, VIOLATION, require};
use super::schema::Schema;
use super::statements::{self, CARDINALITY_VIOLATION};
use crate::dialogues::rows::{Row, Value, sorted};
use crate::scene::Scene;

const VARIABLES: &[&str] = &["x", "y", "z", "i", "found::int"];
/// The names of the first four within EXECUTE.
const PARAMETERS: &[&str] = &["$1", "$2", "$3", "$4"];
const I: usize = 3;
const FOUND: usize = 4;

const RAISED: &str = "P0001";
const NO_DATA_FOUND: &str = "P0002";
const TOO_MANY_ROWS: &str = "P0003";
const ASSERT_FAILURE: &str = "P0004";
const CASE_NOT_FOUND: &str = "20000";

/// The conditions of handlers, and what they catch.
const HANDLERS: [(&str, &[&str]); 4] = [
    ("integrity_constraint_violation", &[VIOLATION]),
    ("no_data_found OR SQLSTATE 'P0001'", &[NO_DATA_FOUND, RAISED]),
    ("too_many_rows OR assert_failure", &[TOO_MANY_ROWS, ASSERT_FAILURE]),
    ("others", &[VIOLATION, CARDINALITY_VIOLATION, RAISED, NO_DATA_FOUND, TOO_MANY_ROWS, CASE_NOT_FOUND]),
];

const MAX_DEPTH: usize = 3;

/// Where the function goes on. A loop or a block is known by its depth.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flow {
    Next,
    Exit(usize),
    Continue(usize),
    Return,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Construct {
    Branch,
    Loop,
    Block,
    Handler,
}

struct Generator<'s> {
    scene: &'s mut Scene,
    schema: Schema,
    scope: Scope,
    /// The outermost comes first.
    enclosing: Vec<Construct>,
}

/// The definition of a function, and a query that calls it once or twice.
pub fn draw(scene: &mut Scene, schema: Schema) -> (String, Statement) {
    let scope =
        Scope { variables: VARIABLES, level: scene.choose(&[Level::Plain, Level::Queries]), ..Scope::default() };
    let (first, calls) = (scene.below(VALUES - 1) as i64, scene.choose(&[1, 1, 2]));
    let body = Generator { scene, schema, scope, enclosing: Vec::new() }.block();
    let definition = format!(
        "CREATE OR REPLACE FUNCTION @run(i int) RETURNS TABLE (x int, y int, z int) LANGUAGE plpgsql \
        AS $$ BEGIN x := i; y := 1; {} RETURN NEXT; END $$",
        body.sql
    );
    let sql = format!("SELECT r.* FROM generate_series({first}, {}) n, @run(n) r", first + calls - 1);
    let query = Statement::new(sql, move |state| {
        for argument in first..first + calls {
            state.variables = [Some(argument), Some(1), None, Some(argument), Some(0)];
            if (body.run)(state)? != Flow::Return {
                state.return_next();
            }
        }
        Ok(std::mem::take(&mut state.results))
    });
    (definition, query)
}

impl State {
    fn return_next(&mut self) {
        let [x, y, z, ..] = self.variables;
        self.results.push([x, y, z]);
    }

    fn assign_row(&mut self, row: Row) {
        self.variables[..row.len()].copy_from_slice(&row);
    }

    fn set_found(&mut self, count: usize) {
        self.variables[FOUND] = Some((count > 0).into());
    }

    fn with_own_i<T>(&mut self, value: Value, work: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::replace(&mut self.variables[I], value);
        let result = work(self);
        self.variables[I] = outer;
        result
    }

    fn for_each<T: Copy>(
        &mut self,
        depth: usize,
        items: &[T],
        round: impl Fn(&mut Self, T) -> Outcome<Flow>,
    ) -> Outcome<Flow> {
        let goes_on = [Ok(Flow::Next), Ok(Flow::Continue(depth))];
        let end = items.iter().map(|&item| round(self, item)).find(|flow| !goes_on.contains(flow)).transpose()?;
        self.set_found(items.len());
        Ok(end.filter(|&flow| flow != Flow::Exit(depth)).unwrap_or(Flow::Next))
    }
}

fn simple(sql: impl Into<String>, run: impl Fn(&mut State) + 'static) -> Statement<Flow> {
    Statement::new(sql, move |state| {
        run(state);
        Ok(Flow::Next)
    })
}

impl Generator<'_> {
    fn body(&mut self, construct: Construct) -> Statement<Flow> {
        let count =
            if self.enclosing.is_empty() && construct == Construct::Block { 4 } else { 1 + self.scene.below(3) };
        self.enclosing.push(construct);
        let all: Vec<_> = (0..count).map(|_| self.statement()).collect();
        self.enclosing.pop();
        Statement::new(all.iter().map(|one| one.sql.as_str()).collect::<Vec<_>>().join(" "), move |state| {
            all.iter().map(|one| (one.run)(state)).find(|flow| *flow != Ok(Flow::Next)).unwrap_or(Ok(Flow::Next))
        })
    }

    fn statement(&mut self) -> Statement<Flow> {
        match self.scene.below(if self.enclosing.len() < MAX_DEPTH { 17 } else { 12 }) {
            0 | 1 => {
                let (slot, value) = (self.scene.below(FOUND), self.scope.number(self.scene));
                simple(format!("{} := {};", VARIABLES[slot], value.sql), move |state| {
                    state.variables[slot] = value.value(state);
                })
            }
            2 if self.scene.one_in(2) => simple("RAISE WARNING 'x is %', x;", |state| state.warnings += 1),
            2 => simple("RETURN NEXT;", State::return_next),
            3 | 4 => simple("z := 2 * (i % 3) + found::int; RETURN NEXT;", |state| {
                state.variables[2] =
                    state.variables[I].zip(state.variables[FOUND]).map(|(i, found)| 2 * (i % 3) + found);
                state.return_next();
            }),
            5..10 => self.command(),
            10 | 11 => self.jump(),
            12 => self.branch(),
            13 | 14 => self.block(),
            _ => self.repetition(),
        }
    }

    fn query(&mut self, variables: &'static [&'static str]) -> Statement {
        let table = self.scene.below(2);
        let filter = Scope { variables, ..self.scope }.with_rows(Some("t"), None).condition(self.scene);
        Statement::new(format!("SELECT k, a, b FROM @{table} t WHERE {} ORDER BY k", filter.sql), move |state| {
            Ok(sorted(state.tables[table].iter().copied().filter(|&row| filter.of(state, [row, NULLS])).collect()))
        })
    }

    /// A query or a write, whose rows go to variables, to the result, or nowhere.
    fn command(&mut self) -> Statement<Flow> {
        let (is_dynamic, is_write, destination) = (self.scene.one_in(4), !self.scene.one_in(3), self.scene.below(4));
        let variables = if is_dynamic { PARAMETERS } else { VARIABLES };
        let Statement { sql, run } = if is_write {
            statements::draw(self.scene, self.schema, variables, destination < 2)
        } else {
            self.query(variables)
        };
        let text = |into: &str| {
            if is_dynamic { format!("EXECUTE '{sql}'{into} USING x, y, z, i") } else { format!("{sql}{into}") }
        };
        // EXECUTE sets FOUND only for RETURN QUERY.
        let sets_found = !is_dynamic || destination == 0;
        let run = move |state: &mut State| -> Outcome<Vec<Row>> {
            let rows = run(state)?;
            if sets_found {
                state.set_found(rows.len());
            }
            Ok(rows)
        };
        match destination {
            0 => Statement::new(format!("RETURN QUERY {};", text("")), move |state| {
                let rows = run(state)?;
                state.results.extend(rows);
                Ok(Flow::Next)
            }),
            1 => {
                // The rows of a write have no order, so it must not give the first of several.
                let is_strict = is_dynamic && is_write || self.scene.one_in(3);
                Statement::new(
                    text(if is_strict { " INTO STRICT x, y, z" } else { " INTO x, y, z" }) + ";",
                    move |state| {
                        let rows = run(state)?;
                        require(!(rows.is_empty() && is_strict), NO_DATA_FOUND)?;
                        require(rows.len() <= 1 || !(is_strict || is_write), TOO_MANY_ROWS)?;
                        state.assign_row(rows.first().copied().unwrap_or(NULLS));
                        Ok(Flow::Next)
                    },
                )
            }
            _ => {
                let text = if is_write || is_dynamic { text("") } else { sql.replacen("SELECT", "PERFORM", 1) };
                Statement::new(format!("{text}; GET DIAGNOSTICS y = ROW_COUNT; y := y % {VALUES};"), move |state| {
                    state.variables[1] = Some((run(state)?.len() % VALUES) as i64);
                    Ok(Flow::Next)
                })
            }
        }
    }

    fn jump(&mut self) -> Statement<Flow> {
        let condition = self.scope.condition(self.scene);
        let depth = self.scene.below(self.enclosing.len());
        let innermost_loop = self.enclosing.iter().rposition(|&construct| construct == Construct::Loop);
        let label =
            if innermost_loop == Some(depth) && self.scene.one_in(2) { String::new() } else { format!("l{depth} ") };
        let when = &condition.sql;
        let (sql, outcome) = match (self.enclosing[depth], self.scene.below(6)) {
            (Construct::Loop, 0..3) => (format!("CONTINUE {label}WHEN {when};"), Ok(Flow::Continue(depth))),
            (Construct::Loop, _) | (Construct::Block, 0) => {
                (format!("EXIT {label}WHEN {when};"), Ok(Flow::Exit(depth)))
            }
            (Construct::Handler, 0..3) => {
                return Statement::new("RAISE;", |state| Err(Stop::Error(state.caught.expect("a handler runs"))));
            }
            (_, 1) => (format!("IF {when} THEN RETURN; END IF;"), Ok(Flow::Return)),
            (_, 2) => (format!("ASSERT ({when}) IS NOT TRUE;"), Err(Stop::Error(ASSERT_FAILURE))),
            _ => (format!("IF {when} THEN RAISE 'x is %', x; END IF;"), Err(Stop::Error(RAISED))),
        };
        Statement::new(sql, move |state| if condition.value(state) { outcome } else { Ok(Flow::Next) })
    }

    fn branch(&mut self) -> Statement<Flow> {
        let [first, second] = [(); 2].map(|()| self.body(Construct::Branch));
        if self.scene.one_in(2) {
            let condition = self.scope.condition(self.scene);
            let sql = format!("IF {} THEN {} ELSE {} END IF;", condition.sql, first.sql, second.sql);
            return Statement::new(
                sql,
                move |state| if condition.value(state) { (first.run)(state) } else { (second.run)(state) },
            );
        }
        let operand = self.scope.number(self.scene);
        let sql =
            format!("CASE {} WHEN 0, 2 THEN {} WHEN 1, 2, 3, 4 THEN {} END CASE;", operand.sql, first.sql, second.sql);
        Statement::new(sql, move |state| match operand.value(state) {
            Some(0 | 2) => (first.run)(state),
            Some(1..5) => (second.run)(state),
            _ => Err(Stop::Error(CASE_NOT_FOUND)),
        })
    }

    /// A handler undoes the writes of its block, but neither its assignments nor the rows that it has returned.
    fn block(&mut self) -> Statement<Flow> {
        let depth = self.enclosing.len();
        let initial: Expression = Scope { variables: &VARIABLES[..I], ..self.scope }.number(self.scene);
        let body = self.body(Construct::Block);
        let mut words = vec![format!("<<l{depth}>> DECLARE i int := {}; BEGIN {}", initial.sql, body.sql)];
        let mut handlers = Vec::new();
        for ((condition, states), chance) in HANDLERS.into_iter().zip([1, 1, 1, 4]) {
            if self.scene.below(6) < chance {
                let handler = self.body(Construct::Handler);
                words.extend(handlers.is_empty().then(|| "EXCEPTION".to_owned()));
                words.push(format!("WHEN {condition} THEN {}", handler.sql));
                handlers.push((states, handler));
            }
        }
        let guarded = move |state: &mut State| {
            let before = (state.tables.clone(), state.log.clone());
            let outcome = (body.run)(state);
            let Err(Stop::Error(error)) = outcome else { return outcome };
            let Some((_, handler)) = handlers.iter().find(|(states, _)| states.contains(&error)) else {
                return outcome;
            };
            (state.tables, state.log) = before;
            let outer = state.caught.replace(error);
            let outcome = (handler.run)(state);
            state.caught = outer;
            outcome
        };
        Statement::new(words.join(" ") + " END;", move |state| {
            let flow = state.with_own_i(initial.value(state), &guarded)?;
            Ok(if flow == Flow::Exit(depth) { Flow::Next } else { flow })
        })
    }

    fn repetition(&mut self) -> Statement<Flow> {
        let depth = self.enclosing.len();
        let Statement { sql: body, run } = self.body(Construct::Loop);
        let sql = |head: String| format!("<<l{depth}>> {head} LOOP {body} END LOOP;");
        match self.scene.below(4) {
            0 => {
                let query = self.query(VARIABLES);
                Statement::new(sql(format!("FOR x, y, z IN {}", query.sql)), move |state| {
                    let rows = (query.run)(state)?;
                    state.assign_row(NULLS);
                    state.for_each(depth, &rows, |state, row| {
                        state.assign_row(row);
                        run(state)
                    })
                })
            }
            1 => {
                let elements = self.scope.row(self.scene);
                Statement::new(sql(format!("FOREACH x IN ARRAY ARRAY[{}]", elements.sql)), move |state| {
                    state.for_each(depth, &elements.value(state), |state, element| {
                        state.variables[0] = element;
                        run(state)
                    })
                })
            }
            _ => {
                let (low, step, is_reverse) =
                    (1 + self.scene.below(3) as i64, 1 + self.scene.below(2), self.scene.one_in(2));
                let high = low - 1 + self.scene.below(4) as i64;
                let (range, numbers): (String, Vec<i64>) = if is_reverse {
                    (format!("REVERSE {high} .. {low}"), (low..=high).rev().step_by(step).collect())
                } else {
                    (format!("{low} .. {high}"), (low..=high).step_by(step).collect())
                };
                Statement::new(sql(format!("FOR i IN {range} BY {step}")), move |state| {
                    state.for_each(depth, &numbers, |state, number| state.with_own_i(Some(number), &*run))
                })
            }
        }
    }
}
