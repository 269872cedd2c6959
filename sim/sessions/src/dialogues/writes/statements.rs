//! Draws INSERT, UPDATE, DELETE and MERGE. The written table is `t`, and its source is `s`.
//!
//! The model of a statement gives one row for each that it writes, also without RETURNING.

use super::expressions::{COLUMNS, Expression, Level, NULLS, Scope, VALUES};
use super::model::{Change, Columns, Event, Outcome, State, Statement, assume, require};
use super::schema::{DEFAULTS, Schema};
use crate::dialogues::rows::{Row, sorted};
use crate::scene::Scene;

pub const CARDINALITY_VIOLATION: &str = "21000";

struct Generator<'s> {
    scene: &'s mut Scene,
    schema: Schema,
    scope: Scope,
    table: usize,
    returns: bool,
    /// Whether a write in WITH has defined the table `w`.
    has_common: bool,
    /// Whether the statement reads `w`.
    reads_common: bool,
}

pub fn draw(scene: &mut Scene, schema: Schema, variables: &'static [&'static str], returns: bool) -> Statement {
    let level = scene.choose(&[Level::Plain, Level::Plain, Level::Queries, Level::Volatile]);
    let scope = Scope { variables, level, ..Scope::default() };
    let write = |scene: &mut Scene, returns, has_common| {
        let mut generator =
            Generator { table: scene.below(2), scene, schema, scope, returns, has_common, reads_common: false };
        (generator.write(), generator.reads_common)
    };
    let has_common = scene.one_in(6);
    let (mut whole, reads_common) = write(scene, returns, has_common);
    if has_common {
        let (first, second) = (write(scene, true, false).0, whole);
        whole = Statement::new(format!("WITH w (k, a, b) AS ({}) {}", first.sql, second.sql), move |state| {
            state.progress.read_common = reads_common.then(|| first.clone());
            let rows = (second.run)(state)?;
            // A write that nothing reads comes last.
            if reads_common { Ok(rows) } else { (first.run)(state).map(|_| rows) }
        });
    }
    Statement::new(whole.sql.clone(), move |state| state.complete(&whole, has_common || level == Level::Volatile))
}

/// COPY with its data. It gives `k` and one other column.
pub fn draw_copy(scene: &mut Scene) -> Statement {
    let (table, column) = (scene.below(2), 1 + scene.below(2));
    let mut lines = vec![format!("COPY @{table} ({}, k) FROM STDIN", COLUMNS[column])];
    let mut changes = Vec::new();
    for _ in 0..scene.below(4) {
        let [value, k] = [(); 2].map(|()| scene.below(VALUES) as i64);
        let mut row = DEFAULTS;
        (row[column], row[0]) = (Some(value), Some(k));
        lines.push(format!("{value}\t{k}"));
        changes.push([None, Some(row)]);
    }
    let load = Statement::new(lines.join("\n") + "\n", move |state| {
        state.begin(table, Event::Insert, Columns::default())?;
        Ok(vec![NULLS; state.write(table, &changes)?.len()])
    });
    Statement::new(load.sql.clone(), move |state| state.complete(&load, true))
}

/// A join can find a row several times, and any one of them counts.
fn agreed(mut rows: impl Iterator<Item = Row>) -> Outcome<Row> {
    let first = rows.next().expect("the row has a partner");
    assume(rows.all(|row| row == first)).map(|()| first)
}

impl Generator<'_> {
    fn write(&mut self) -> Statement {
        match self.scene.below(if self.returns || self.has_common { 9 } else { 13 }) {
            0..4 => self.insert(),
            4..8 => self.update_or_delete(Event::Update),
            8 => self.update_or_delete(Event::Delete),
            _ => self.merge(),
        }
    }

    fn values(&mut self, scope: Scope) -> (String, Vec<Expression<Row>>) {
        let rows: Vec<_> = (0..=self.scene.below(3)).map(|_| scope.row(self.scene)).collect();
        (format!("VALUES ({})", rows.iter().map(|row| row.sql.as_str()).collect::<Vec<_>>().join("), (")), rows)
    }

    fn source(&mut self) -> Expression<Vec<Row>> {
        if self.has_common && !self.scene.one_in(4) {
            self.reads_common = true;
            return Expression::new("w s", |state, _| state.progress.common_rows.clone().expect("WITH has run"));
        }
        if self.scene.one_in(2) {
            let table = self.scene.below(2);
            return Expression::new(format!("@{table} s"), move |state, _| state.visible(table).to_vec());
        }
        let (sql, rows) = self.values(self.scope);
        Expression::new(format!("({sql}) s (k, a, b)"), move |state, _| {
            rows.iter().map(|row| row.value(state)).collect()
        })
    }

    fn join_condition(&mut self) -> Expression<bool> {
        let [left, right] = [(); 2].map(|()| self.scene.choose(&[0, 0, 1, 2]));
        Expression::new(format!("t.{} = s.{}", COLUMNS[left], COLUMNS[right]), move |_, [t, s]| {
            t[left].is_some() && t[left] == s[right]
        })
    }

    fn returning(&mut self, scope: Scope) -> Expression<Row> {
        if !self.returns {
            return Expression::new("", |_, _| NULLS);
        }
        let mut row =
            if self.scene.one_in(3) { Expression::new("t.k, t.a, t.b", |_, [t, _]| t) } else { scope.row(self.scene) };
        row.sql.insert_str(0, " RETURNING ");
        row
    }

    /// The list of SET, which gives the new row.
    fn assignments(&mut self, scope: Scope) -> (Columns, Expression<Row>) {
        let (first, has_query) = (self.scene.below(3), scope.level >= Level::Queries && self.scene.one_in(5));
        let count = if has_query { 2 } else { self.scene.choose(&[1, 1, 2, 3]) };
        let mut value = |column: usize| match self.scene.below(8) {
            0 if !has_query => Expression::new("DEFAULT", move |_, _| DEFAULTS[column]),
            // The rows exchange their values.
            1 | 2 => Expression::new(format!("{} - t.{}", VALUES - 1, COLUMNS[column]), move |_, [t, _]| {
                Some(VALUES as i64 - 1 - t[column]?)
            }),
            _ => scope.number(self.scene),
        };
        let values: Vec<(usize, Expression)> = (first..first + count).map(|at| (at % 3, value(at % 3))).collect();
        let filter = has_query.then(|| scope.clause(self.scene, "WHERE"));
        let sql = if let (Some(filter), [(left, one), (right, other)]) = (&filter, &values[..]) {
            format!("({}, {}) = (SELECT {}, {}{})", COLUMNS[*left], COLUMNS[*right], one.sql, other.sql, filter.sql)
        } else {
            values
                .iter()
                .map(|(column, value)| format!("{} = {}", COLUMNS[*column], value.sql))
                .collect::<Vec<_>>()
                .join(", ")
        };
        let assigned = [0, 1, 2].map(|at| values.iter().any(|(column, _)| *column == at));
        let new = Expression::new(sql, move |state, rows| {
            let (mut new, is_found) = (rows[0], filter.as_ref().is_none_or(|filter| filter.of(state, rows)));
            for (column, value) in &values {
                new[*column] = value.of(state, rows).filter(|_| is_found);
            }
            new
        });
        (assigned, new)
    }

    /// What an INSERT proposes, in a defined order: each row as an expression and its source row.
    fn proposals(&mut self, scope: Scope) -> Expression<Vec<(Expression<Row>, Row)>> {
        if self.scene.one_in(2) {
            let (sql, rows) = self.values(scope);
            return Expression::new(sql, move |_, _| rows.iter().map(|row| (row.clone(), NULLS)).collect());
        }
        let (scope, source) = (self.scope.with_rows(Some("s"), Some("s")), self.source());
        // Such rows fit the foreign key.
        let row = if self.scene.one_in(2) {
            Expression::new("s.k, s.k, s.a", |_, [[k, a, _], _]| [k, k, a])
        } else {
            scope.row(self.scene)
        };
        let filter = scope.clause(self.scene, "WHERE");
        let sql = format!(
            "SELECT {} FROM {}{} ORDER BY s.k NULLS FIRST, s.a NULLS FIRST, s.b NULLS FIRST",
            row.sql, source.sql, filter.sql
        );
        Expression::new(sql, move |state, _| {
            sorted(source.value(state))
                .into_iter()
                .filter(|&s| filter.of(state, [s; 2]))
                .map(|s| (row.clone(), s))
                .collect()
        })
    }

    fn insert(&mut self) -> Statement {
        let (table, mut scope) = (self.table, self.scope);
        if scope.level == Level::Volatile {
            scope.level = Level::SeesWrites;
        }
        let proposals = self.proposals(scope);
        let keys = self.schema.tables[table].keys;
        let key = self.scene.choose(&keys);
        let (conflict, arbiters, update) = match self.scene.below(6) {
            0 => (String::new(), Vec::new(), None),
            1 => (" ON CONFLICT DO NOTHING".into(), keys.to_vec(), None),
            2 => (format!(" ON CONFLICT {} DO NOTHING", key.sql()), vec![key], None),
            _ => {
                let scope = self.scope.with_rows(Some("t"), Some("excluded"));
                let ((assigned, new), filter) = (self.assignments(scope), scope.clause(self.scene, "WHERE"));
                (
                    format!(" ON CONFLICT {} DO UPDATE SET {}{}", key.sql(), new.sql, filter.sql),
                    vec![key],
                    Some((assigned, new, filter)),
                )
            }
        };
        let returning = self.returning(scope.with_rows(Some("t"), None));
        let sql = format!("INSERT INTO @{table} AS t (k, a, b) {}{conflict}{}", proposals.sql, returning.sql);
        Statement::new(sql, move |state| {
            state.begin(table, Event::Insert, Columns::default())?;
            update.iter().try_for_each(|(assigned, ..)| state.begin(table, Event::Update, *assigned))?;
            state.read_common()?;
            let mut returned = Vec::new();
            for (row, source) in proposals.value(state) {
                let Some([_, Some(row)]) = state.admit(table, [None, Some(row.of(state, [source; 2]))])? else {
                    continue;
                };
                let old =
                    state.tables[table].iter().copied().find(|&old| arbiters.iter().any(|key| key.is_shared(old, row)));
                let change = match (old, &update) {
                    (None, _) => Some([None, Some(row)]),
                    (Some(_), None) => None,
                    (Some(old), Some((_, new, filter))) => {
                        require(state.changes(table).all(|[_, new]| new != Some(old)), CARDINALITY_VIOLATION)?;
                        let change = [Some(old), Some(new.of(state, [old, row]))];
                        if !filter.of(state, [old, row]) {
                            continue;
                        }
                        state.admit(table, change)?
                    }
                };
                let Some(change @ [_, Some(new)]) = change else { continue };
                state.store(table, &[change])?;
                returned.push(returning.of(state, [new, NULLS]));
            }
            Ok(returned)
        })
    }

    fn update_or_delete(&mut self, event: Event) -> Statement {
        let table = self.table;
        let join = self.scene.one_in(2).then(|| (self.source(), self.join_condition()));
        let scope = self.scope.with_rows(Some("t"), join.as_ref().map(|_| "s"));
        let (assigned, new) = (event == Event::Update).then(|| self.assignments(scope)).unzip();
        let (head, keyword) = match &new {
            Some(new) => (format!("UPDATE @{table} AS t SET {}", new.sql), "FROM"),
            None => (format!("DELETE FROM @{table} AS t"), "USING"),
        };
        let from = join
            .as_ref()
            .map_or_else(String::new, |(source, on)| format!(" {keyword} {} WHERE {}", source.sql, on.sql));
        let filter = scope.clause(self.scene, if join.is_some() { "AND" } else { "WHERE" });
        let returning = self.returning(scope);
        Statement::new(format!("{head}{from}{}{}", filter.sql, returning.sql), move |state| {
            state.begin(table, event, assigned.unwrap_or_default())?;
            state.read_common()?;
            let sources = join.as_ref().map_or_else(|| vec![NULLS], |(source, _)| source.value(state));
            let (targets, mut changes, mut returned) = (state.visible(table).to_vec(), Vec::new(), Vec::new());
            for old in targets {
                let is_partner =
                    |&s: &Row| join.as_ref().is_none_or(|(_, on)| on.of(state, [old, s])) && filter.of(state, [old, s]);
                let partners: Vec<Row> = sources.iter().copied().filter(is_partner).collect();
                if partners.is_empty() {
                    continue;
                }
                let compute = |state: &State, row: &Expression<Row>, t: Row| {
                    agreed(partners.iter().map(|&s| row.of(state, [t, s])))
                };
                let new = new.as_ref().map(|new| compute(state, new, old)).transpose()?;
                // If two parts of a WITH change a row, only the first one counts, even if it has kept the values.
                if state.changes(table).any(|[changed, _]| changed == Some(old)) {
                    continue;
                }
                // A row that a trigger skips is still there for its next partner.
                let mut tries = partners.iter().filter_map(|_| state.admit(table, [Some(old), new]).transpose());
                let Some(change) = tries.next().transpose()? else { continue };
                changes.push(change);
                returned.push(compute(state, &returning, change[1].unwrap_or(old))?);
            }
            state.store(table, &changes).map(|()| returned)
        })
    }

    fn merge(&mut self) -> Statement {
        let (table, source, on) = (self.table, self.source(), self.join_condition());
        let mut words = vec![format!("MERGE INTO @{table} t USING {} ON {}", source.sql, on.sql)];
        let (mut clauses, mut assigned) = (Vec::new(), Columns::default());
        for later in (0..=self.scene.below(4)).rev() {
            let is_matched = !self.scene.one_in(3);
            let scope = self.scope.with_rows(is_matched.then_some("t"), Some("s"));
            let (action, event, new) = match self.scene.below(6) {
                0 => ("DO NOTHING".into(), None, None),
                _ if !is_matched => {
                    let row = scope.row(self.scene);
                    (format!("INSERT (k, a, b) VALUES ({})", row.sql), Some(Event::Insert), Some(row))
                }
                1 => ("DELETE".into(), Some(Event::Delete), None),
                _ => {
                    let (columns, row) = self.assignments(scope);
                    assigned = [0, 1, 2].map(|at| assigned[at] || columns[at]);
                    (format!("UPDATE SET {}", row.sql), Some(Event::Update), Some(row))
                }
            };
            // A clause without a condition would make later ones unreachable.
            let (and, condition) =
                if later == 0 { ("", scope.clause(self.scene, "AND")) } else { (" AND ", scope.condition(self.scene)) };
            words.push(format!(
                "WHEN {}MATCHED{and}{} THEN {action}",
                if is_matched { "" } else { "NOT " },
                condition.sql
            ));
            clauses.push(When { is_matched, condition, event, new });
        }
        let is_volatile = self.scope.level == Level::Volatile;
        Statement::new(words.join(" "), move |state| {
            clauses.iter().filter_map(|when| when.event).try_for_each(|event| state.begin(table, event, assigned))?;
            let mut changes: Vec<Change> = Vec::new();
            for s in source.value(state) {
                let mut targets: Vec<_> =
                    state.visible(table).iter().copied().filter(|&t| on.of(state, [t, s])).map(Some).collect();
                targets.resize(targets.len().max(1), None);
                for old in targets {
                    let rows = [old.unwrap_or(NULLS), s];
                    let chosen =
                        clauses.iter().find(|when| when.is_matched == old.is_some() && when.condition.of(state, rows));
                    let Some(When { event: Some(_), new, .. }) = chosen else { continue };
                    changes.push([old, new.as_ref().map(|new| new.of(state, rows))]);
                }
            }
            let is_repeated = |at: &usize| {
                changes[*at][0].is_some() && changes.iter().filter(|other| other[0] == changes[*at][0]).count() > 1
            };
            let repeated: Vec<usize> = (0..changes.len()).filter(is_repeated).collect();
            if !repeated.is_empty() && state.progress.is_row_by_row {
                // Whichever of the two changes comes first, no trigger may skip it, and no row may violate a constraint before.
                assume(!is_volatile && repeated.len() == 2)?;
                for &at in &repeated {
                    let others = [&changes[..at], &changes[at + 1..]].concat();
                    assume(state.clone().write(table, &others).is_ok_and(|made| made.len() == others.len()))?;
                }
            }
            require(repeated.is_empty(), CARDINALITY_VIOLATION)?;
            Ok(vec![NULLS; state.write(table, &changes)?.len()])
        })
    }
}

/// A clause of MERGE.
struct When {
    is_matched: bool,
    condition: Expression<bool>,
    /// `None` is DO NOTHING.
    event: Option<Event>,
    new: Option<Expression<Row>>,
}
