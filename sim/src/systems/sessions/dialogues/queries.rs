//! Queries with joins, subqueries, groups and set operations, on small tables with drawn indexes.
//!
//! Each part of a query is drawn together with a function that computes it by nested loops. So the model has no plans, and
//! a wrong rewrite of the optimizer gives other rows. `differential` knows far more SQL, but is no part of a sweep.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use engine_postgres::message::Status;

use crate::systems::sessions::client::batch;
use crate::systems::sessions::said::{Said, Wrong};
use crate::systems::sessions::scene::Scene;

const COLUMNS: [&str; 3] = ["n", "x", "y"];
const QUERIES_PER_STEP: usize = 8;

/// The most tables of one query. The time of the model grows with the product of their sizes.
const MAX_TABLES: usize = 5;

/// The most parentheses around any part of a query. The parser refuses a statement from about 30 nested queries on.
const MAX_NESTING: i32 = 24;

/// `None` is NULL. A truth value is 0 or 1.
type Value = Option<i64>;
type Row = Vec<Value>;

/// The columns that a part of a query can read, those of the outermost query first.
type Scope = [String];

/// A part of a query, and how to compute it from the values of its scope.
struct Part<T> {
    sql: String,
    compute: Compute<T>,
}

type Compute<T> = Box<dyn Fn(&[Value]) -> T>;

fn part<T>(sql: String, compute: impl Fn(&[Value]) -> T + 'static) -> Part<T> {
    Part { sql, compute: Box::new(compute) }
}

struct Draw<'s> {
    scene: &'s mut Scene,
    tables: Vec<(String, Vec<Row>)>,
    /// How many more tables the present query may read.
    tables_left: usize,
    aliases: usize,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let mut client = scene.connect(&[])?;
    let mut draw = Draw { scene, tables: Vec::new(), tables_left: 0, aliases: 0 };
    for name in ['a', 'b', 'c'].map(|letter| format!("{letter}{}", draw.scene.id)) {
        client.set_up(&draw.table(name))?;
    }
    for _ in 0..usize::from(steps) * QUERIES_PER_STEP {
        (draw.tables_left, draw.aliases) = (MAX_TABLES, 0);
        let width = 1 + draw.scene.below(3);
        let query = draw.query(&[], width);
        if nesting(&query.sql) > MAX_NESTING {
            continue;
        }
        let row = |row: &Row| Said::Row(row.iter().map(|value| value.map(|n| n.to_string().into())).collect());
        let mut expected: Vec<Said> = (query.compute)(&[]).iter().map(row).collect();
        expected.extend([Said::tag(format!("SELECT {}", expected.len())), Said::Ready(Status::Idle)]);
        let mut answer = client.ask(&batch(draw.scene.style(), &[&query.sql]));
        // The order of the rows is open.
        for rows in [&mut answer, &mut expected] {
            rows.sort_by_key(|said| if let Said::Row(row) = said { Ok(row.clone()) } else { Err(()) });
        }
        client.compare(&answer, &expected)?;
    }
    client.hang_up()
}

fn nesting(sql: &str) -> i32 {
    let depths = sql.chars().scan(0, |depth, character| {
        *depth += i32::from(character == '(') - i32::from(character == ')');
        Some(*depth)
    });
    depths.max().unwrap_or(0)
}

fn not(value: Value) -> Value {
    value.map(|truth| 1 - truth)
}

/// SQL's OR of any number of values.
fn any(values: impl IntoIterator<Item = Value>) -> Value {
    let values: Vec<Value> = values.into_iter().collect();
    if values.contains(&Some(1)) { Some(1) } else { (!values.contains(&None)).then_some(0) }
}

/// NULL comes last.
fn order(a: &Row, b: &Row) -> Ordering {
    let key = |value: &Value| (value.is_none(), *value);
    a.iter().map(key).cmp(b.iter().map(key))
}

impl Draw<'_> {
    /// Adds a table to the model, and returns the statements that make it.
    fn table(&mut self, name: String) -> String {
        let (key, is_required) = (self.scene.choose(&["PRIMARY KEY", "UNIQUE", ""]), self.scene.one_in(3));
        let mut sql = vec![format!(
            "CREATE TABLE {name} (n int {key}, x int {}, y int)",
            if is_required { "NOT NULL" } else { "" }
        )];
        let mut rows = Vec::new();
        for n in 0..self.scene.below(6) as i64 {
            let [x, y] = [is_required, false]
                .map(|is_required| Some(self.scene.below(4) as i64).filter(|_| is_required || !self.scene.one_in(4)));
            let [x_sql, y_sql] = [x, y].map(|value| value.map_or("NULL".into(), |value| value.to_string()));
            sql.push(format!("INSERT INTO {name} VALUES ({n}, {x_sql}, {y_sql})"));
            rows.push(vec![Some(n), x, y]);
        }
        for _ in 0..self.scene.below(3) {
            sql.push(format!(
                "CREATE INDEX ON {name} ({})",
                self.scene.choose(&["x", "y DESC", "x, y", "y, n DESC", "(x + y)"])
            ));
        }
        // Without statistics, the optimizer takes a table for large, and chooses other plans.
        sql.extend(self.scene.one_in(3).then(|| format!("ANALYZE {name}")));
        self.tables.push((name, rows));
        sql.join("; ")
    }

    /// A column of the scope from `first` on. Inner ones are more likely.
    fn column(&mut self, scope: &Scope, first: usize) -> Part<Value> {
        let count = scope.len() - first;
        let place = first + self.scene.below(count).max(self.scene.below(count) * self.scene.below(2));
        part(scope[place].clone(), move |values| values[place])
    }

    fn number(&mut self, scope: &Scope) -> Part<Value> {
        match self.scene.below(16) {
            0..3 => {
                let constant = Some(self.scene.below(4) as i64).filter(|_| !self.scene.one_in(8));
                part(constant.map_or("NULL::int".into(), |n| n.to_string()), move |_| constant)
            }
            3 | 4 => {
                let (name, combine) = self.scene.choose::<(_, fn(Value, Value) -> Value)>(&[
                    ("(@ + #)", |a, b| Some(a? + b?)),
                    ("coalesce(@, #)", Option::or),
                    ("(@ / nullif(#, 0))", |a, b| a?.checked_div(b?)),
                ]);
                let (a, b) = (self.column(scope, 0), self.number(scope));
                part(name.replace('@', &a.sql).replace('#', &b.sql), move |values| {
                    combine((a.compute)(values), (b.compute)(values))
                })
            }
            5 if self.tables_left > 0 => {
                let rows = self.query(scope, 1);
                let sql = format!("(SELECT * FROM ({}) AS q ORDER BY 1 LIMIT 1)", rows.sql);
                part(sql, move |values| (rows.compute)(values).into_iter().min_by(order)?[0])
            }
            _ => self.column(scope, 0),
        }
    }

    fn comparison(&mut self) -> (&'static str, impl Fn(Value, Value) -> Value + use<>) {
        let (name, holds) = self.scene.choose::<(_, fn(Ordering) -> bool)>(&[
            ("=", Ordering::is_eq),
            ("=", Ordering::is_eq),
            ("=", Ordering::is_eq),
            ("<>", Ordering::is_ne),
            ("<", Ordering::is_lt),
            (">=", Ordering::is_ge),
        ]);
        (name, move |a: Value, b: Value| Some(holds(a?.cmp(&b?)).into()))
    }

    fn condition(&mut self, scope: &Scope) -> Part<Value> {
        let (a, (operator, compare)) = (self.number(scope), self.comparison());
        match self.scene.below(18) {
            0..3 => {
                let (a, b) = (self.condition(scope), self.condition(scope));
                part(format!("({} AND {})", a.sql, b.sql), move |values| {
                    not(any([&a, &b].map(|side| not((side.compute)(values)))))
                })
            }
            3 | 4 => {
                let (a, b) = (self.condition(scope), self.condition(scope));
                part(
                    format!("({} OR {})", a.sql, b.sql),
                    move |values| any([&a, &b].map(|side| (side.compute)(values))),
                )
            }
            5 | 6 => {
                let inner = self.condition(scope);
                part(format!("(NOT {})", inner.sql), move |values| not((inner.compute)(values)))
            }
            7 => part(format!("({} IS NULL)", a.sql), move |values| Some((a.compute)(values).is_none().into())),
            8 => {
                let list = [self.number(scope), self.number(scope)];
                let sql = format!("({} IN ({}, {}))", a.sql, list[0].sql, list[1].sql);
                part(sql, move |values| {
                    any(list.iter().map(|b| Some(((a.compute)(values)? == (b.compute)(values)?).into())))
                })
            }
            9 | 10 if self.tables_left > 0 => {
                let rows = self.query(scope, 1);
                part(format!("EXISTS ({})", rows.sql), move |values| Some((!(rows.compute)(values).is_empty()).into()))
            }
            11..14 if self.tables_left > 0 => {
                let (rows, is_all) = (self.query(scope, 1), self.scene.one_in(3));
                let sql = format!("({} {operator} {} ({}))", a.sql, if is_all { "ALL" } else { "ANY" }, rows.sql);
                let flip = move |value| if is_all { not(value) } else { value };
                part(sql, move |values| {
                    flip(any((rows.compute)(values).iter().map(|row| flip(compare((a.compute)(values), row[0])))))
                })
            }
            _ => {
                let b = self.number(scope);
                part(format!("({} {operator} {})", a.sql, b.sql), move |values| {
                    compare((a.compute)(values), (b.compute)(values))
                })
            }
        }
    }

    /// An item of FROM that is no join, with the names of its columns.
    fn source(&mut self, scope: &Scope, is_query: bool) -> (Part<Vec<Row>>, Vec<String>) {
        self.aliases += 1;
        let alias = format!("s{}", self.aliases);
        let names = COLUMNS.map(|column| format!("{alias}.{column}")).into();
        if is_query && self.tables_left > 0 {
            let query = self.query(scope, COLUMNS.len());
            return (Part { sql: format!("({}) AS {alias} ({})", query.sql, COLUMNS.join(", ")), ..query }, names);
        }
        self.tables_left = self.tables_left.saturating_sub(1);
        let (name, rows) = self.tables[self.scene.below(3)].clone();
        (part(format!("{name} AS {alias}"), move |_| rows.clone()), names)
    }

    fn joined(&mut self, scope: &Scope) -> (Part<Vec<Row>>, Vec<String>) {
        let is_query = self.scene.one_in(6);
        let (mut left, mut names) = self.source(scope, is_query);
        while self.tables_left > 0 && self.scene.below(5) < 2 {
            let (kind, keeps_left, keeps_right) = self.scene.choose(&[
                ("", false, false),
                ("", false, false),
                ("LEFT", true, false),
                ("RIGHT", false, true),
                ("FULL", true, true),
            ]);
            let is_lateral = !keeps_right && self.scene.one_in(4);
            let is_query = is_lateral || self.scene.one_in(6);
            let (right, more) = self.source(&[scope, if is_lateral { &names } else { &[] }].concat(), is_query);
            let width = names.len();
            names.extend(more);
            let both = [scope, &names].concat();
            let on = if self.scene.one_in(3) {
                self.condition(&both)
            } else {
                let (a, b) =
                    (self.column(&both[..scope.len() + width], scope.len()), self.column(&both, scope.len() + width));
                part(format!("{} = {}", a.sql, b.sql), move |values| {
                    Some(((a.compute)(values)? == (b.compute)(values)?).into())
                })
            };
            let sql = format!(
                "{} {kind} JOIN {}{} ON {}",
                left.sql,
                if is_lateral { "LATERAL " } else { "" },
                right.sql,
                on.sql
            );
            left = part(sql, move |outer| {
                let (mut rows, mut matched) = (Vec::new(), BTreeSet::new());
                for a in (left.compute)(outer) {
                    let before = rows.len();
                    for (place, b) in
                        (right.compute)(&[outer, if is_lateral { &a } else { &[] }].concat()).iter().enumerate()
                    {
                        if (on.compute)(&[outer, &a, b].concat()) == Some(1) {
                            matched.insert(place);
                            rows.push([&a[..], b].concat());
                        }
                    }
                    if keeps_left && rows.len() == before {
                        rows.push([a, vec![None; COLUMNS.len()]].concat());
                    }
                }
                if keeps_right {
                    let alone =
                        (right.compute)(outer).into_iter().enumerate().filter(|(place, _)| !matched.contains(place));
                    rows.extend(alone.map(|(_, b)| [vec![None; width], b].concat()));
                }
                rows
            });
        }
        (left, names)
    }

    /// An aggregate of a column, and how to compute it from the values of a group's rows.
    fn aggregate(&mut self, scope: &Scope, first: usize) -> (String, impl Fn(&[Row]) -> Value + use<>) {
        let (name, fold) = self.scene.choose::<(_, fn(Vec<i64>) -> Value)>(&[
            ("count(", |all| Some(all.len() as i64)),
            ("count(DISTINCT ", |all| Some(BTreeSet::from_iter(all).len() as i64)),
            ("min(", |all| all.into_iter().min()),
            ("max(", |all| all.into_iter().max()),
            ("sum(", |all| all.into_iter().reduce(|a, b| a + b)),
        ]);
        let of = self.column(scope, first);
        // The sum of sums would be a decimal.
        (format!("{name}{})::int", of.sql), move |rows: &[Row]| {
            fold(rows.iter().filter_map(|row| (of.compute)(row)).collect())
        })
    }

    fn select(&mut self, outer: &Scope, width: usize) -> Part<Vec<Row>> {
        let (from, names) = self.joined(outer);
        let scope = [outer, &names].concat();
        let filter = (!self.scene.one_in(3)).then(|| self.condition(&scope));
        let rest =
            format!("FROM {}{}", from.sql, filter.as_ref().map_or(String::new(), |it| format!(" WHERE {}", it.sql)));
        let kept = move |outer: &[Value]| -> Vec<Row> {
            let rows = (from.compute)(outer).into_iter().map(|row| [outer, &row].concat());
            rows.filter(|row| filter.as_ref().is_none_or(|filter| (filter.compute)(row) == Some(1))).collect()
        };
        if self.scene.one_in(4) {
            let key = self.scene.one_in(2).then(|| self.column(&scope, outer.len()));
            let calls: Vec<_> =
                (usize::from(key.is_some())..width).map(|_| self.aggregate(&scope, outer.len())).collect();
            let items: Vec<&str> = key.iter().map(|key| &*key.sql).chain(calls.iter().map(|call| &*call.0)).collect();
            let sql = format!("SELECT {} {rest}{}", items.join(", "), if key.is_some() { " GROUP BY 1" } else { "" });
            return part(sql, move |outer| {
                let mut groups: BTreeMap<Row, Vec<Row>> = key.is_none().then(Default::default).into_iter().collect();
                for row in kept(outer) {
                    groups.entry(key.iter().map(|key| (key.compute)(&row)).collect()).or_default().push(row);
                }
                let row = |(key, rows): (Row, Vec<Row>)| {
                    key.into_iter().chain(calls.iter().map(|call| call.1(&rows))).collect()
                };
                groups.into_iter().map(row).collect()
            });
        }
        let (items, is_distinct): (Vec<_>, _) =
            ((0..width).map(|_| self.number(&scope)).collect(), self.scene.one_in(5));
        let list: Vec<&str> = items.iter().map(|item| &*item.sql).collect();
        part(format!("SELECT {}{} {rest}", if is_distinct { "DISTINCT " } else { "" }, list.join(", ")), move |outer| {
            let rows = kept(outer).into_iter().map(|row| items.iter().map(|item| (item.compute)(&row)).collect());
            if is_distinct { rows.collect::<BTreeSet<Row>>().into_iter().collect() } else { rows.collect() }
        })
    }

    fn query(&mut self, outer: &Scope, width: usize) -> Part<Vec<Row>> {
        let left = self.select(outer, width);
        match self.scene.below(12) {
            0 if self.tables_left > 0 => {
                let right = self.select(outer, width);
                // How often the result has a row, by how often each side has it.
                let (name, count) = self.scene.choose::<(_, fn(usize, usize) -> usize)>(&[
                    ("UNION", |_, _| 1),
                    ("UNION ALL", |a, b| a + b),
                    ("INTERSECT", |a, b| a.min(b).min(1)),
                    ("INTERSECT ALL", Ord::min),
                    ("EXCEPT", |_, b| usize::from(b == 0)),
                    ("EXCEPT ALL", usize::saturating_sub),
                ]);
                part(format!("{} {name} {}", left.sql, right.sql), move |outer| {
                    let (a, b) = ((left.compute)(outer), (right.compute)(outer));
                    let times = |rows: &[Row], row| rows.iter().filter(|other| *other == row).count();
                    let distinct: BTreeSet<&Row> = a.iter().chain(&b).collect();
                    distinct
                        .into_iter()
                        .flat_map(|row| vec![row.clone(); count(times(&a, row), times(&b, row))])
                        .collect()
                })
            }
            1 | 2 => {
                let (limit, offset) = (self.scene.below(4), self.scene.below(2));
                let keys: Vec<String> = (1..=width).map(|key| key.to_string()).collect();
                part(format!("{} ORDER BY {} LIMIT {limit} OFFSET {offset}", left.sql, keys.join(", ")), move |outer| {
                    let mut rows = (left.compute)(outer);
                    rows.sort_by(order);
                    rows.into_iter().skip(offset).take(limit).collect()
                })
            }
            _ => left,
        }
    }
}
