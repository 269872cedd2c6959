//! Fills the tables `t` and `u`: the subject's with the values of a scale, and the reference's with their ranks.

use engine::sql::types::Value;

use super::Comparison;
use super::databases::Cell;
use super::scale::Scale;
use crate::systems::sessions::said::Wrong;
use crate::systems::sessions::scene::Scene;

/// The columns `n` and `m`, and the argument of a query, are less than this.
pub const SMALL_NUMBERS: usize = 6;

impl Comparison<'_> {
    pub(super) fn create_relations(&mut self) -> Result<(), Wrong> {
        let scale = Scale::draw(self.scene);
        let types = [(); 2].map(|()| scale.types[self.scene.below(scale.types.len())].as_str());
        self.learn_ranks(&scale, types)?;
        let mut sizes: [usize; 2] =
            self.scene.choose(&[[10, 10], [20, 20], [24, 10], [32, 32], [48, 16], [100, 6], [20, 1]]);
        sizes.swap(0, self.scene.below(2));
        for ((name, datatype), most) in ["t", "u"].into_iter().zip(types).zip(sizes) {
            let count = most - self.scene.below(most / 3 + 2);
            self.create_relation(name, datatype, &scale, count)?;
        }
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

    fn create_relation(&mut self, name: &str, datatype: &str, scale: &Scale, count: usize) -> Result<(), Wrong> {
        self.grammar.0.insert("table", vec![name.to_owned()]);
        self.grammar.0.insert("type", vec![format!("«{datatype}¦bigint»")]);
        self.set_up("before_rows")?;
        let insert = self.grammar.draw(self.scene, "insert_row");
        let insert_values = self.subject.prepare(insert.subject)?;
        let insert_ranks = self.reference.prepare(insert.reference)?;
        let small = [(); 2].map(|()| column(self.scene, count, SMALL_NUMBERS));
        let ranked = [(); 3].map(|()| column(self.scene, count, scale.ranks.len()));
        let integer = |number: Option<usize>| number.map_or(Value::Null, |number| Value::Integer(number as i64));
        for id in 0..count {
            let mut values = [Some(id), small[0][id], small[1][id]].map(integer).to_vec();
            let mut ranks = values.clone();
            for rank in ranked.iter().map(|column| column[id]) {
                let text = rank.map(|rank| scale.ranks[rank][self.scene.below(scale.ranks[rank].len())].as_str());
                values.push(text.map_or(Value::Null, Value::from));
                ranks.push(integer(rank));
            }
            self.scene.machine.record(format!("{name} gets {values:?}"));
            self.subject.run(&insert_values, &values)?;
            self.reference.run(&insert_ranks, &ranks)?;
        }
        self.set_up("after_rows")
    }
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
        2..6 => (0..count.div_ceil(scene.choose(&[3, 6, 20]))).for_each(|_| numbers[scene.below(count)] = None),
        _ => {}
    }
    numbers
}
