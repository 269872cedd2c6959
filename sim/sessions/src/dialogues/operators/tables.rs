//! Fills the tables `t` and `u`: the subject's with the values of a scale, and the reference's with their ranks.

use engine::sql::types::Value;

use super::Comparison;
use super::databases::Cell;
use super::scale::Scale;
use crate::said::Wrong;
use crate::scene::Scene;
use sim_core::{event::What, words};

/// The columns `n` and `m`, and the argument of a query, are less than this.
pub const SMALL_NUMBERS: usize = 6;

/// `n`, `m`, and the ranks of `a`, `b` and `c`.
type Row = [Option<usize>; 5];

impl Comparison<'_> {
    pub(super) fn create_relations(&mut self) -> Result<(), Wrong> {
        let scale = Scale::draw(self.scene);
        let types = [(); 2].map(|()| scale.types[self.scene.below(scale.types.len())].as_str());
        self.learn_ranks(&scale, types)?;
        let mut sizes: [usize; 2] =
            self.scene.choose(&[[10, 10], [20, 20], [24, 10], [32, 32], [48, 16], [100, 6], [20, 1]]);
        sizes.swap(0, self.scene.below(2));
        let [left, mut right] = sizes.map(|most| rows(self.scene, most, scale.ranks.len()));
        if !left.is_empty() && !self.scene.one_in(3) {
            // Independent rows seldom agree in several columns.
            for row in right.iter_mut().step_by(1 + self.scene.below(2)) {
                let kept = self.scene.below(row.len());
                let own = std::mem::replace(row, self.scene.choose(&left));
                row[kept] = own[kept];
            }
        }
        self.create_relation("t", types[0], &scale, &left)?;
        self.create_relation("u", types[1], &scale, &right)?;
        self.set_up("create_keys")
    }

    /// Notes how the subject returns each value, and makes the values the alternatives of `<value>`.
    fn learn_ranks(&mut self, scale: &Scale, types: [&str; 2]) -> Result<(), Wrong> {
        let [first, second] = types;
        let cast = self.subject.prepare(format!("SELECT $1::{first}, $1::{second}"))?;
        for (spellings, rank) in scale.ranks.iter().zip(0_i64..) {
            for text in spellings {
                let values = self.subject.run(&cast, &[text.as_str().into()])?;
                self.subject.ranks.extend(values.iter().flatten().map(|value| (Cell::of(value), rank)));
                self.grammar.0.entry("value").or_default().push(format!("«'{text}'::{first}¦({rank})»"));
            }
        }
        Ok(())
    }

    fn create_relation(&mut self, name: &str, datatype: &str, scale: &Scale, rows: &[Row]) -> Result<(), Wrong> {
        self.grammar.0.insert("table", vec![name.to_owned()]);
        self.grammar.0.insert("type", vec![format!("«{datatype}¦bigint»")]);
        self.set_up("before_rows")?;
        let insert = self.grammar.draw(self.scene, "insert_row");
        let insert_values = self.subject.prepare(insert.subject)?;
        let insert_ranks = self.reference.prepare(insert.reference)?;
        let integer = |number: Option<usize>| number.map_or(Value::Null, |number| Value::Integer(number as i64));
        for (id, row) in rows.iter().enumerate() {
            let mut values = [Some(id), row[0], row[1]].map(integer).to_vec();
            let mut ranks = values.clone();
            for &rank in &row[2..] {
                let text = rank.map(|rank| scale.ranks[rank][self.scene.below(scale.ranks[rank].len())].as_str());
                values.push(text.map_or(Value::Null, Value::from));
                ranks.push(integer(rank));
            }
            let text = format!("{name} gets {values:?}");
            self.scene.machine.record_as(&text, || What::note(words::plain(&text)));
            self.subject.run(&insert_values, &values)?;
            self.reference.run(&insert_ranks, &ranks)?;
        }
        self.set_up("after_rows")
    }
}

fn rows(scene: &mut Scene, most: usize, ranks: usize) -> Vec<Row> {
    let count = most - scene.below(most / 3 + 2);
    let columns = [SMALL_NUMBERS, SMALL_NUMBERS, ranks, ranks, ranks].map(|bound| column(scene, count, bound));
    (0..count).map(|row| columns.each_ref().map(|column| column[row])).collect()
}

/// Numbers below `bound`: few, many or all different; in order or not; without NULLs, with some, or with a run of them.
fn column(scene: &mut Scene, count: usize, bound: usize) -> Vec<Option<usize>> {
    let spread = scene.choose(&[3, 6, bound, bound, bound]).min(bound);
    let least = (bound - spread) / 2;
    let is_cyclic = scene.one_in(3);
    let mut numbers: Vec<Option<usize>> =
        (0..count).map(|row| Some(least + if is_cyclic { row % spread } else { scene.below(spread) })).collect();
    match scene.below(6) {
        0 => numbers.sort_unstable(),
        1 => numbers.sort_unstable_by(|a, b| b.cmp(a)),
        _ => (1..count).for_each(|row| numbers.swap(row, scene.below(row + 1))),
    }
    match scene.below(10) {
        0 => numbers[..count / 3].fill(None),
        1 => numbers[count - count / 3..].fill(None),
        2..7 => (0..count.div_ceil(scene.choose(&[3, 5, 12]))).for_each(|_| numbers[scene.below(count)] = None),
        _ => {}
    }
    numbers
}
