//! Triggers of all kinds. Each firing adds a row to `@log`: who has fired, for which rows, and what it has seen of its table.

use super::expressions::{COLUMNS, Expression, NULLS, Scope};
use super::model::{Change, Columns, Event, State};
use crate::dialogues::rows::Row;
use crate::scene::Scene;

pub const TRIGGERS: usize = 5;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    BeforeStatement,
    BeforeRow,
    AfterRow,
    AfterStatement,
}

enum Effect {
    None,
    Skip(Expression<bool>),
    Assign(usize, Expression),
}

pub struct Trigger {
    /// It is part of the name, and so decides the order.
    number: usize,
    pub table: usize,
    pub moment: Moment,
    events: Vec<Event>,
    /// The column of UPDATE OF.
    pub column: Option<usize>,
    condition: Option<Expression<bool>>,
    /// Whether its transition table has the old rows (0) or the new ones (1).
    transition: Option<usize>,
    effect: Effect,
}

/// A row as three digits.
fn digits(row: Row) -> i64 {
    row.iter().fold(0, |sum, value| 10 * sum + value.unwrap_or(9))
}

fn digits_sql(row: &str) -> String {
    format!("(100 * coalesce({row}.k, 9) + 10 * coalesce({row}.a, 9) + coalesce({row}.b, 9))")
}

impl Trigger {
    pub fn draw(scene: &mut Scene, number: usize) -> Self {
        use Moment::{AfterRow, AfterStatement, BeforeRow, BeforeStatement};
        let moment = scene.choose(&[
            BeforeStatement,
            BeforeRow,
            BeforeRow,
            BeforeRow,
            AfterRow,
            AfterRow,
            AfterStatement,
            AfterStatement,
        ]);
        let first = scene.choose(&Event::ALL);
        let has_transition = matches!(moment, AfterRow | AfterStatement) && scene.one_in(3);
        let events: Vec<Event> =
            Event::ALL.into_iter().filter(|&event| event == first || !has_transition && scene.one_in(2)).collect();
        let [old, new] = [(Event::Insert, "old"), (Event::Delete, "new")]
            .map(|(event, name)| (!events.contains(&event)).then_some(name));
        let of_body = Scope::default().with_rows(Some("old"), Some("new"));
        let has_condition = matches!(moment, BeforeRow | AfterRow) && scene.one_in(3);
        Self {
            number,
            table: scene.below(2),
            moment,
            column: (!has_transition && scene.one_in(3)).then(|| scene.below(COLUMNS.len())),
            condition: has_condition.then(|| of_body.with_rows(old, new).condition(scene)),
            transition: has_transition.then(|| [1, scene.below(2), 0][first as usize]),
            // What an AFTER trigger returns must not matter.
            effect: match (moment, scene.below(4)) {
                (BeforeRow | AfterRow, 0) => Effect::Skip(of_body.condition(scene)),
                (BeforeRow | AfterRow, 1 | 2) => Effect::Assign(scene.below(COLUMNS.len()), of_body.number(scene)),
                _ => Effect::None,
            },
            events,
        }
    }

    pub fn create_sql(&self) -> String {
        let Self { number, table, .. } = self;
        let [old, new, any] = ["old", "new", "q"].map(digits_sql);
        let seen = match (self.moment, self.transition) {
            (Moment::BeforeRow, _) => "0".to_owned(),
            (_, Some(_)) => format!("(SELECT coalesce(sum({any}), 0) FROM changed q)"),
            (_, None) => format!("(SELECT coalesce(sum({any}), 0) FROM @{table} q)"),
        };
        let effect = match &self.effect {
            Effect::None => String::new(),
            Effect::Skip(condition) => format!("IF {} THEN RETURN NULL; END IF;", condition.sql),
            Effect::Assign(column, value) => {
                format!("IF tg_op <> 'DELETE' THEN new.{} := {}; END IF;", COLUMNS[*column], value.sql)
            }
        };
        let of_delete =
            if self.events.contains(&Event::Delete) { "IF tg_op = 'DELETE' THEN RETURN old; END IF;" } else { "" };
        let event = |event: &Event| match (event, self.column) {
            (Event::Update, Some(column)) => format!("UPDATE OF {}", COLUMNS[column]),
            _ => event.sql().to_owned(),
        };
        let events = self.events.iter().map(event).collect::<Vec<_>>().join(" OR ");
        let (when, level) = [("BEFORE", "STATEMENT"), ("BEFORE", "ROW"), ("AFTER", "ROW"), ("AFTER", "STATEMENT")]
            [self.moment as usize];
        let transition =
            self.transition.map_or("", |side| ["REFERENCING OLD TABLE changed", "REFERENCING NEW TABLE changed"][side]);
        let condition =
            self.condition.as_ref().map_or_else(String::new, |condition| format!("WHEN ({})", condition.sql));
        format!(
            "CREATE OR REPLACE FUNCTION @fire{number}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
            INSERT INTO @log VALUES (100 * tg_argv[0]::int + ascii(tg_op), 1000 * {old} + {new}, {seen}); \
            {effect} {of_delete} RETURN new; END $$; \
            CREATE TRIGGER trigger{number} {when} {events} ON @{table} {transition} FOR EACH {level} {condition} \
            EXECUTE FUNCTION @fire{number}('{number}')"
        )
    }

    pub fn is_due(&self, state: &State, event: Event, assigned: Columns, change: Change) -> bool {
        self.events.contains(&event)
            && (event != Event::Update || self.column.is_none_or(|column| assigned[column]))
            && self
                .condition
                .as_ref()
                .is_none_or(|condition| condition.of(state, change.map(|row| row.unwrap_or(NULLS))))
    }

    /// Returns the change as the trigger leaves it, or `None` if it skips it.
    pub fn fire(&self, state: &mut State, event: Event, mut change: Change) -> Option<Change> {
        let rows = change.map(|row| row.unwrap_or(NULLS));
        let seen: i64 = match (self.moment, self.transition) {
            (Moment::BeforeRow, _) => 0,
            (_, Some(side)) => state
                .changes(self.table)
                .filter(|&change| Event::of(change) == event)
                .filter_map(|change| change[side])
                .map(digits)
                .sum(),
            (_, None) => state.tables[self.table].iter().copied().map(digits).sum(),
        };
        let who = 100 * self.number as i64 + i64::from(event.sql().as_bytes()[0]);
        state.log.push([who, 1000 * digits(rows[0]) + digits(rows[1]), seen].map(Some));
        match (&self.effect, &mut change[1]) {
            (Effect::Skip(condition), _) if condition.of(state, rows) => return None,
            (Effect::Assign(column, value), Some(new)) => new[*column] = value.of(state, rows),
            _ => {}
        }
        Some(change)
    }
}
