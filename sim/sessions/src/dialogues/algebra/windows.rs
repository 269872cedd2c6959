//! Window functions and their frames.

use super::domain::Domain;
use super::order::Order;
use super::tree::{Alias, Bindings, Generator, Relation};
use crate::dialogues::rows::{Row, Value};
use crate::scene::Scene;

/// What a function can read for one row.
struct Current<'r> {
    partition: &'r [Row],
    /// For each row of the partition, the number of its group of peers.
    groups: &'r [i64],
    place: usize,
    frame: &'r [Row],
}

impl Current<'_> {
    /// The rows before the group of peers that lies so many groups further.
    fn rows_before(&self, further: i64) -> i64 {
        self.groups.partition_point(|&group| group < self.groups[self.place] + further) as i64
    }
}

/// A call with `#` for OVER, and its result. That is an integer unless the call reads the row `@`.
type Function = (&'static str, fn(&Current<'_>) -> Value);

/// The first so many functions treat peers alike. The others need a total order to have one right result.
const OF_PEERS: usize = 4;

const FUNCTIONS: [Function; 13] = [
    ("rank()#", |at| Some(at.rows_before(0) + 1)),
    ("dense_rank()#", |at| Some(at.groups[at.place] + 1)),
    ("floor(64 * cume_dist()#)::int", |at| Some(64 * at.rows_before(1) / at.groups.len() as i64)),
    ("floor(64 * percent_rank()#)::int", |at| Some(64 * at.rows_before(0) / (at.groups.len() as i64 - 1).max(1))),
    ("row_number()#", |at| Some(at.place as i64 + 1)),
    ("ntile(3)#", |at| {
        let mut buckets: Vec<i64> = (1..=3).cycle().take(at.groups.len()).collect();
        buckets.sort_unstable();
        Some(buckets[at.place])
    }),
    ("lag(@.c)#", |at| at.partition[at.place.checked_sub(1)?][2]),
    ("lead(@.c, 2)#", |at| at.partition.get(at.place + 2)?[2]),
    ("lag(greatest(@.c, @.c), -1, @.c)#", |at| at.partition.get(at.place + 1).unwrap_or(&at.partition[at.place])[2]),
    ("first_value(@.c)#", |at| at.frame.first()?[2]),
    ("last_value(@.c)#", |at| at.frame.last()?[2]),
    ("last_value(coalesce(@.b, @.c))#", |at| at.frame.last().and_then(|row| row[1].or(row[2]))),
    ("nth_value(@.c, 2)#", |at| at.frame.get(1)?[2]),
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

#[derive(Clone)]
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
    fn draw(scene: &mut Scene, domain: &Domain) -> Self {
        let (unit, keys) = scene.choose(&[
            (Unit::Rows, 3),
            (Unit::Rows, 3),
            (Unit::Groups, 3),
            (Unit::Groups, 1),
            (Unit::Range, 1),
            (Unit::Range, 1),
        ]);
        let start = scene.below(6) as i64 - 3;
        let end = start + scene.below(4) as i64;
        let mut order = Order::total(scene).prefix(keys);
        if matches!(unit, Unit::Range) && domain.encode != "@" {
            order.0[0].template = domain.decode;
        }
        Self {
            partition: Order::total(scene).prefix(scene.choose(&[0, 1, 1, 2])),
            order,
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

    /// Each row with its result, sorted by the rows.
    fn results(
        &self,
        mut rows: Vec<Row>,
        bindings: &mut Bindings,
        function: impl Fn(&Current<'_>, &mut Bindings) -> Value,
    ) -> Vec<(Row, Value)> {
        self.order.sort(&mut rows);
        self.partition.sort(&mut rows);
        let mut results = Vec::new();
        for partition in rows.chunk_by(|a, b| self.partition.ties(a, b)) {
            if !bindings.spend(partition.len().pow(2)) {
                break;
            }
            let peers = partition.chunk_by(|a, b| self.order.ties(a, b));
            let groups: Vec<i64> = peers.zip(0..).flat_map(|(peers, group)| vec![group; peers.len()]).collect();
            for (place, &row) in partition.iter().enumerate() {
                let frame = &self.frame(partition, &groups, place);
                results.push((row, function(&Current { partition, groups: &groups, place, frame }, bindings)));
            }
        }
        results.sort_by_key(|(row, _)| *row);
        results
    }
}

impl Generator<'_> {
    /// A column, a window function and an aggregate over a window.
    pub fn window(&mut self, scope: &[Alias]) -> Relation {
        let (alias, input) = self.filtered(scope);
        let first = Window::draw(self.scene, self.domain);
        let mut second = Window::draw(self.scene, self.domain);
        // Two windows could count equal rows in different orders.
        if matches!(second.unit, Unit::Rows) {
            second.clone_from(&first);
        } else if self.scene.one_in(2) {
            second.partition.clone_from(&first.partition);
        }
        let (call, function) =
            self.scene.choose(if first.order.0.len() == 3 { &FUNCTIONS } else { &FUNCTIONS[..OF_PEERS] });
        let call = if call.contains('@') {
            call.replace('@', &format!("s{alias}"))
        } else {
            self.domain.encode.replace('@', call)
        };
        let call = call.replace('#', &first.sql(alias));
        let aggregate = self.aggregate(scope, alias, &second.sql(alias));
        let kept = self.column_of(alias);
        let sql = format!("SELECT {}, {call}, {} FROM {}", kept.sql, aggregate.sql, input.sql);
        Relation::new(sql, move |bindings| {
            let rows = input.rows(bindings);
            // A row may reach a trap even if it is in no frame.
            aggregate.of(&rows, bindings);
            let values = first.results(rows.clone(), bindings, |at, _| function(at));
            let totals = second.results(rows, bindings, |at, bindings| aggregate.of(at.frame, bindings));
            let both = values.into_iter().zip(totals);
            both.map(|((row, value), (_, total))| [kept.value(bindings.bind(alias, row)), value, total]).collect()
        })
    }
}
