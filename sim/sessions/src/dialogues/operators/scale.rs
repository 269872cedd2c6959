//! Ascending values of a type, at the boundaries of its encodings. Their order is known without the engine.

use std::collections::BTreeSet;

use super::grammar::Grammar;
use crate::scene::Scene;

pub struct Scale {
    /// Each of these types holds all values exactly.
    pub types: Vec<String>,
    /// For each rank, the spellings of equal values, such as `1.0` and `1.00`.
    pub ranks: Vec<Vec<String>>,
}

impl Scale {
    pub fn draw(scene: &mut Scene) -> Self {
        let count = scene.choose(&[4, 8, 24, 48]);
        match scene.below(16) {
            0 => Self::of(&["smallint", "int", "bigint", "numeric", "float8"], -3..count as i64),
            1..7 => Self::of(&["bigint"], integers(scene, count)),
            7 => decimals(scene, count),
            8..11 => {
                let alphabet =
                    scene.choose(&[&["a", "b", "c"][..], &["a", "b"], &["\u{1}", "\u{2}", " ", "A", "é", "😀"]]);
                Self::of(&["text", "varchar"], strings(scene, count, alphabet))
            }
            11 => {
                let digits = strings(scene, count, &["00", "01", "02", "7f", "80", "ff"]);
                Self::of(&["bytea"], digits.iter().map(|digits| format!("\\x{digits}")))
            }
            _ => Self::parse(&Grammar::default().draw(scene, "scale").subject),
        }
    }

    fn of(types: &[&str], values: impl IntoIterator<Item = impl ToString>) -> Self {
        let ranks = values.into_iter().map(|value| vec![value.to_string()]).collect();
        Self { types: types.iter().map(|&name| name.to_owned()).collect(), ranks }
    }

    fn parse(listing: &str) -> Self {
        let (types, values) = listing.split_once(": ").expect("a scale begins with its types");
        let equals = |text: &str| -> Vec<String> { text.split(" = ").map(str::to_owned).collect() };
        Self { types: equals(types), ranks: values.split(" < ").map(equals).collect() }
    }
}

fn power_of_two(scene: &mut Scene) -> i64 {
    let any = scene.below(64);
    let exponent = scene.choose(&[0, 0, 7, 8, 15, 31, 32, 53, 62, 63, 63, any, any]);
    (scene.choose(&[1_i128, -1]) << exponent).min(i64::MAX.into()) as i64
}

/// A run around a power of two, and perhaps outliers, some of which differ from a member in one bit.
fn integers(scene: &mut Scene, count: usize) -> BTreeSet<i64> {
    let middle = power_of_two(scene);
    let stride: i64 = scene.choose(&[1, 1, 1, 1, 2, 6, 64, 129, 1 << 32]);
    let half = count as i64 / 2;
    let mut all: BTreeSet<i64> = (-half..half).map(|step| middle.saturating_add(step * stride)).collect();
    for _ in 0..scene.choose(&[0, 0, 1, 2, 5]) {
        all.insert(if scene.one_in(2) { power_of_two(scene) } else { middle ^ (1 << scene.below(64)) });
    }
    all
}

fn decimals(scene: &mut Scene, count: usize) -> Scale {
    let exponent: i32 = scene.choose(&[-20, -4, -2, -1, 0, 3]);
    let spellings = 1 + scene.below(2);
    let spell = |digits: i64| [format!("{digits}e{exponent}"), format!("{digits}.00e{exponent}")][..spellings].to_vec();
    Scale { types: vec!["numeric".to_owned()], ranks: integers(scene, count).into_iter().map(spell).collect() }
}

/// Between a common beginning and a common end, each string differs from an earlier one in one place, or is a prefix of it.
fn strings(scene: &mut Scene, count: usize, alphabet: &[&str]) -> BTreeSet<String> {
    let [before, after] = [(); 2].map(|()| alphabet[0].repeat(scene.choose(&[0, 0, 0, 0, 1, 7, 15, 120])));
    let length = scene.choose(&[1, 7, 7, 7, 15, 22]) + scene.below(3);
    let has_prefixes = scene.one_in(3);
    let mut all = vec![vec![alphabet[0]; length]];
    let mut strings = BTreeSet::new();
    for _ in 0..count {
        let mut letters = all[scene.below(all.len())].clone();
        let any = scene.below(length);
        let place = scene.choose(&[0, length - 1, any]);
        letters[place] = scene.choose(alphabet);
        let end = if has_prefixes && scene.one_in(2) { place } else { length };
        strings.insert(format!("{before}{}{after}", letters[..end].concat()));
        all.push(letters);
    }
    strings
}
