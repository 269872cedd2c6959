//! Writes statements as SQL, and reads their answers.

use checkers::tables::{Action, Answer, Change, Column, Filter, Isolation, Operand, Order, Refusal, Row, Test};
use engine::sql::types::Value;
use engine::sql::{Output, SqlState};

/// The errors that are right answers to some statements.
pub(super) const REFUSALS: [SqlState; 3] =
    [SqlState::UNIQUE_VIOLATION, SqlState::INVALID_SAVEPOINT, SqlState::IN_FAILED_TRANSACTION];

pub(super) fn refusal(state: SqlState) -> Refusal {
    match state {
        SqlState::UNIQUE_VIOLATION => Refusal::Duplicate,
        SqlState::INVALID_SAVEPOINT => Refusal::NoSavepoint,
        _ => Refusal::Failed,
    }
}

pub(in crate::workloads) fn level(isolation: Isolation) -> &'static str {
    match isolation {
        Isolation::ReadCommitted => "READ COMMITTED",
        Isolation::Snapshot => "REPEATABLE READ",
        Isolation::Serializable => "SERIALIZABLE",
    }
}

/// A statement in parts. Between two parts stands a value.
pub(super) struct Text {
    parts: Vec<String>,
    values: Vec<Option<i64>>,
}

impl Text {
    /// Written rows get the `stamp`. A query can read at a position of the `past`.
    pub(super) fn new(action: &Action, stamp: i64, past: Option<u64>) -> Self {
        let mut text = Self { parts: vec![String::new()], values: Vec::new() };
        text.action(action, stamp, past);
        text
    }

    /// The statement with its values.
    pub(super) fn shown(&self) -> String {
        self.join(|_, value| value.map_or("NULL".to_owned(), |value| value.to_string()))
    }

    /// The statement with parameters instead of values.
    pub(super) fn prepared(&self) -> (String, Vec<Value>) {
        let values = self.values.iter().map(|value| value.map_or(Value::Null, Value::Integer)).collect();
        (self.join(|place, _| format!("${}", place + 1)), values)
    }

    fn join(&self, show: impl Fn(usize, Option<i64>) -> String) -> String {
        let mut sql = self.parts[0].clone();
        for (place, (value, part)) in self.values.iter().zip(&self.parts[1..]).enumerate() {
            sql += &show(place, *value);
            sql += part;
        }
        sql
    }

    fn add(&mut self, text: &str) {
        self.parts.last_mut().expect("there is always a part").push_str(text);
    }

    fn value(&mut self, value: Option<i64>) {
        self.values.push(value);
        self.parts.push(String::new());
    }

    /// Adds something for each element, with a separator in between.
    fn list<T>(&mut self, elements: &[T], separator: &str, add: impl Fn(&mut Self, &T)) {
        for (place, element) in elements.iter().enumerate() {
            if place > 0 {
                self.add(separator);
            }
            add(self, element);
        }
    }

    fn action(&mut self, action: &Action, stamp: i64, past: Option<u64>) {
        match action {
            Action::Insert { table, rows } => {
                self.add(&format!("INSERT INTO t{table} (id, team, code, stamp) VALUES "));
                self.list(rows, ", ", |text, &[id, team, code]| {
                    text.add("(");
                    text.list(&[id, team, code, Some(stamp)], ", ", |text, value| text.value(*value));
                    text.add(")");
                });
            }
            Action::Update { table, changes, filter } => {
                self.add(&format!("UPDATE t{table} SET "));
                let stamp = Change { column: Column::Stamp, to: Operand::Value(Some(stamp)) };
                let changes: Vec<Change> = changes.iter().copied().chain([stamp]).collect();
                self.list(&changes, ", ", |text, change| text.change(*change));
                self.filter(filter);
            }
            Action::Delete { table, filter } => {
                self.add(&format!("DELETE FROM t{table}"));
                self.filter(filter);
            }
            Action::Select { table, filter, order, limit } => {
                self.query("id, team, code, stamp", *table, past, filter);
                if let Some(Order { column, descending }) = order {
                    self.add(&format!(" ORDER BY {}{}", name(*column), if *descending { " DESC" } else { "" }));
                }
                if let Some(limit) = limit {
                    self.add(" LIMIT ");
                    self.value(Some(i64::from(*limit)));
                }
            }
            Action::Count { table, filter } => self.query("count(*)", *table, past, filter),
            Action::Savepoint { name } => self.add(&format!("SAVEPOINT s{name}")),
            Action::RollbackTo { name } => self.add(&format!("ROLLBACK TO SAVEPOINT s{name}")),
            Action::Release { name } => self.add(&format!("RELEASE SAVEPOINT s{name}")),
        }
    }

    fn query(&mut self, what: &str, table: u8, past: Option<u64>, filter: &Filter) {
        self.add(&format!("SELECT {what} FROM t{table}"));
        if let Some(position) = past {
            self.add(&format!(" AS OF SYSTEM TIME {position}"));
        }
        self.filter(filter);
    }

    fn change(&mut self, Change { column, to }: Change) {
        self.add(&format!("{} = ", name(column)));
        match to {
            Operand::Value(value) => self.value(value),
            Operand::Sum(column, number) => {
                self.add(&format!("{} + ", name(column)));
                self.value(Some(number));
            }
        }
    }

    fn filter(&mut self, filter: &Filter) {
        let (before, tests, separator, after) = match filter {
            Filter::All(tests) if tests.is_empty() => return,
            Filter::All(tests) => ("", tests, " AND ", ""),
            Filter::Any(tests) => ("", tests, " OR ", ""),
            Filter::Neither(tests) => ("NOT (", tests, " OR ", ")"),
        };
        self.add(" WHERE ");
        self.add(before);
        self.list(tests, separator, |text, test| text.test(*test));
        self.add(after);
    }

    fn test(&mut self, test: Test) {
        let (column, operator, value) = match test {
            Test::Equal(column, value) => (column, "=", value),
            Test::Less(column, value) => (column, "<", value),
            Test::Greater(column, value) => (column, ">", value),
            Test::IsNull(column) => return self.add(&format!("{} IS NULL", name(column))),
        };
        self.add(&format!("{} {operator} ", name(column)));
        self.value(value);
    }
}

fn name(column: Column) -> &'static str {
    match column {
        Column::Id => "id",
        Column::Team => "team",
        Column::Code => "code",
        Column::Stamp => "stamp",
    }
}

/// Reads the answer to a statement. `None` if the statement cannot have such an answer.
pub(super) fn answer(action: &Action, output: &Output) -> Option<Answer> {
    Some(match (action, output) {
        (Action::Insert { .. }, Output::Insert { count })
        | (Action::Update { .. }, Output::Update { count })
        | (Action::Delete { .. }, Output::Delete { count }) => Answer::Count(*count),
        (Action::Select { .. }, Output::Select { rows, .. }) => {
            Answer::Rows(rows.iter().map(|row| self::row(row)).collect::<Option<_>>()?)
        }
        (Action::Count { .. }, Output::Select { rows, .. }) => match rows.as_slice() {
            [row] if let [Value::Integer(count)] = row.as_slice() => Answer::Count(u64::try_from(*count).ok()?),
            _ => return None,
        },
        (Action::Savepoint { .. }, Output::Savepoint)
        | (Action::RollbackTo { .. }, Output::Rollback)
        | (Action::Release { .. }, Output::Release) => Answer::Done,
        _ => return None,
    })
}

fn row(values: &[Value]) -> Option<Row> {
    let number = |value: &Value| match value {
        Value::Integer(value) => Some(Some(*value)),
        Value::Null => Some(None),
        _ => None,
    };
    let row: Vec<Option<i64>> = values.iter().map(number).collect::<Option<_>>()?;
    row.try_into().ok()
}
