//! Window functions and their frames.

use super::order::Order;
use super::tree::{Alias, Generator, Relation};
use crate::systems::sessions::dialogues::rows::{Row, Value};
use crate::systems::sessions::scene::Scene;

/// What a function can read for one row.
struct Current<'r> {
    partition: &'r [Row],
    /// For each row of the partition, the number of its group of peers.
    groups: &'r [i64],
    place: usize,
    frame: &'r [Row],
}

/// A call on the column `@`, whether it needs a total order to have one right result, and that result.
type Function = (&'static str, bool, fn(&Current<'_>) -> Value);

const FUNCTIONS: [Function; 8] = [
    ("rank()", false, |at| Some(at.groups.partition_point(|&group| group < at.groups[at.place]) as i64 + 1)),
    ("dense_rank()", false, |at| Some(at.groups[at.place] + 1)),
    ("row_number()", true, |at| Some(at.place as i64 + 1)),
    ("lag(@)", true, |at| at.partition[at.place.checked_sub(1)?][2]),
    ("lead(@, 2)", true, |at| at.partition.get(at.place + 2)?[2]),
    ("first_value(@)", true, |at| at.frame.first()?[2]),
    ("last_value(@)", true, |at| at.frame.last()?[2]),
    ("nth_value(@, 2)", true, |at| at.frame.get(1)?[2]),
];

/// An option of EXCLUDE, whether it drops the current row, and whether it drops the other peers.
type Exclusion = (&'static str, bool, bool);

const EXCLUSIONS: [Exclusion; 3] = [("CURRENT ROW", true, false), ("TIES", false, true), ("GROUP", true, true)];

#[derive(Clone, Copy, Debug)]
enum Unit {
    Rows,
    Groups,
    Range,
}

struct Window {
    partition: Order,
    order: Order,
    unit: Unit,
    /// Distances from the current row. `None` is UNBOUNDED.
    start: Option<i64>,
    end: Option<i64>,
    exclusion: Exclusion,
}

impl Window {
    fn draw(scene: &mut Scene) -> Self {
        let (unit, keys) =
            scene.choose(&[(Unit::Rows, 3), (Unit::Rows, 3), (Unit::Groups, 3), (Unit::Groups, 1), (Unit::Range, 1)]);
        let start = scene.below(6) as i64 - 3;
        let end = start + scene.below(4) as i64;
        Self {
            partition: Order::total(scene).prefix(scene.choose(&[0, 1, 1, 2])),
            order: Order::total(scene).prefix(keys),
            unit,
            start: (!scene.one_in(3)).then_some(start),
            end: (!scene.one_in(4)).then_some(end),
            exclusion: if scene.one_in(3) { scene.choose(&EXCLUSIONS) } else { ("NO OTHERS", false, false) },
        }
    }

    fn sql(&self, alias: Alias) -> String {
        let bound = |distance: Option<i64>, side: &str| match distance {
            None => format!("UNBOUNDED {side}"),
            Some(0) => "CURRENT ROW".to_owned(),
            Some(distance) if distance < 0 => format!("{} PRECEDING", -distance),
            Some(distance) => format!("{distance} FOLLOWING"),
        };
        format!(
            " OVER ({}{} ORDER BY {} {:?} BETWEEN {} AND {} EXCLUDE {})",
            if self.partition.0.is_empty() { "" } else { "PARTITION BY " },
            self.partition.columns(alias),
            self.order.sql(alias),
            self.unit,
            bound(self.start, "PRECEDING"),
            bound(self.end, "FOLLOWING"),
            self.exclusion.0,
        )
    }

    fn frame(&self, partition: &[Row], groups: &[i64], place: usize) -> Vec<Row> {
        let key = self.order.0[0];
        let (_, drops_current, drops_peers) = self.exclusion;
        let is_member = |&other: &usize| {
            let is_peer = groups[other] == groups[place];
            let is_dropped = if other == place { drops_current } else { is_peer && drops_peers };
            let distance = match self.unit {
                Unit::Rows => other as i64 - place as i64,
                Unit::Groups => groups[other] - groups[place],
                // Any range around NULL has all NULLs.
                Unit::Range if is_peer && key.is_null(&partition[place]) => return !is_dropped,
                Unit::Range => key.position(&partition[other]) - key.position(&partition[place]),
            };
            !is_dropped
                && self.start.is_none_or(|start| start <= distance)
                && self.end.is_none_or(|end| distance <= end)
        };
        (0..partition.len()).filter(is_member).map(|other| partition[other]).collect()
    }
}

impl Generator<'_> {
    /// A column, a window function and an aggregate over the same window.
    pub fn window(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.filtered(scope);
        let window = Window::draw(self.scene);
        let over = window.sql(alias);
        let is_total = window.order.0.len() == 3;
        let functions: Vec<Function> = FUNCTIONS.into_iter().filter(|function| is_total || !function.1).collect();
        let (call, _, function) = self.scene.choose(&functions);
        let call = call.replace('@', &format!("s{alias}.c"));
        let aggregate = self.aggregate(scope, alias, &over);
        let kept = self.column_of(alias);
        let sql = format!("SELECT {}, {call}{over}, {} FROM {}", kept.sql, aggregate.sql, input.sql);
        Relation::new(sql, move |bindings| {
            let mut rows = input.rows(bindings);
            window.order.sort(&mut rows);
            window.partition.sort(&mut rows);
            let mut result = Vec::new();
            for partition in rows.chunk_by(|a, b| window.partition.ties(a, b)) {
                if !bindings.spend(partition.len().pow(2)) {
                    break;
                }
                let peers = partition.chunk_by(|a, b| window.order.ties(a, b));
                let groups: Vec<i64> = peers.zip(0..).flat_map(|(peers, group)| vec![group; peers.len()]).collect();
                for (place, &row) in partition.iter().enumerate() {
                    let frame = &window.frame(partition, &groups, place);
                    let value = function(&Current { partition, groups: &groups, place, frame });
                    result.push([kept.value(bindings.bind(alias, row)), value, aggregate.of(frame, bindings)]);
                }
            }
            result
        })
    }
}
