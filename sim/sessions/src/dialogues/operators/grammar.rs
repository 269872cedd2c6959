//! Draws SQL from the rules in the files `*.grammar`.
//!
//! A rule is a line with its name, and indented lines of alternatives. A bar between blanks separates those of one line. A
//! line that is indented further continues the one before. In an alternative:
//!
//! | text | meaning |
//! | --- | --- |
//! | `3* ` at its start | It is drawn three times as often. |
//! | `<name>` | A new draw from that rule. `<nothing>` is empty. |
//! | `<name1>` | One draw for all places with this name and digit. |
//! | `«x¦y»` | The subject gets `x`, and the reference gets `y`. |

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::scene::Scene;

const TEXT: &str = concat!(
    include_str!("setup.grammar"),
    include_str!("relations.grammar"),
    include_str!("definitions.grammar"),
    include_str!("calculations.grammar"),
    include_str!("caches.grammar")
);

static RULES: LazyLock<BTreeMap<String, Vec<String>>> = LazyLock::new(|| {
    let mut rules = vec![("nothing".to_owned(), vec![String::new()])];
    for line in TEXT
        .replace("\n    ", " ")
        .replace(" | ", "\n  ")
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let Some(alternative) = line.strip_prefix("  ") else {
            rules.push((line.to_owned(), Vec::new()));
            continue;
        };
        let weighted = alternative.split_once("* ").and_then(|(weight, text)| Some((weight.parse().ok()?, text)));
        let (weight, text) = weighted.unwrap_or((1, alternative));
        let (_, alternatives) = rules.last_mut().expect("there is a rule");
        alternatives.extend(std::iter::repeat_n(text.to_owned(), weight));
    }
    let count = rules.len();
    let by_name: BTreeMap<_, _> = rules.into_iter().collect();
    assert_eq!(by_name.len(), count, "each rule has a name of its own");
    by_name
});

/// The same request in the words of each database.
#[derive(Default)]
pub struct Pair {
    pub subject: String,
    pub reference: String,
}

/// The rules that depend on the data of a step, with their alternatives.
#[derive(Default)]
pub struct Grammar(pub BTreeMap<&'static str, Vec<String>>);

impl Grammar {
    pub fn draw(&self, scene: &mut Scene, rule: &str) -> Pair {
        let mut pair = Pair::default();
        // How many of the open brackets hide the text from each side.
        let (mut from_subject, mut from_reference) = (0_u32, 0_u32);
        for character in self.expand(scene, rule, &mut BTreeMap::new()).chars() {
            match character {
                '«' => from_reference += 1,
                '¦' => {
                    from_reference -= 1;
                    from_subject += 1;
                }
                '»' => from_subject -= 1,
                _ => {
                    pair.subject.extend((from_subject == 0).then_some(character));
                    pair.reference.extend((from_reference == 0).then_some(character));
                }
            }
        }
        pair
    }

    fn expand<'g>(&'g self, scene: &mut Scene, name: &'g str, drawn: &mut BTreeMap<&'g str, String>) -> String {
        if let Some(text) = drawn.get(name) {
            return text.clone();
        }
        let rule = name.trim_end_matches(|last: char| last.is_ascii_digit());
        let alternatives = self.0.get(rule).or_else(|| RULES.get(rule)).unwrap_or_else(|| panic!("no rule {rule}"));
        let mut pieces = alternatives[scene.below(alternatives.len())].split('<');
        let mut text = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            match piece.split_once('>') {
                Some((inner, rest)) if inner.starts_with(char::is_lowercase) => {
                    text.extend([self.expand(scene, inner, drawn).as_str(), rest]);
                }
                _ => text.extend(["<", piece]),
            }
        }
        if rule != name {
            drawn.insert(name, text.clone());
        }
        text
    }
}
