//! The [knobs](mod@engine::knob) of the engine that a scenario changes.
//!
//! A scenario lists only the knobs with another value than the default. So a trace from before a knob existed gives it
//! the default, which the engine had then.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use engine::knob;
use rand_core::Rng;
use sim_core::machine::Invalid;
use sim_hardware::streams::stream;

/// Values by the names of knobs.
pub type Knobs = BTreeMap<String, usize>;

/// Switches the [step checks](engine::check) off. They find far more than they cost, so only one of eight draws skips them. Those
/// runs show what the checks hide by filling caches.
pub const SKIP_CHECKS: &str = "check.skip";

/// Draws values down to the smallest. Each knob has a random stream of its own, so a new one changes no other.
pub fn draw(seed: u64) -> Knobs {
    draw_from(|name| stream(seed, name, 0))
}

/// Like [`draw`], with the caller's stream for the name of each knob.
pub fn draw_from<R: Rng>(stream_of: impl Fn(&str) -> R) -> Knobs {
    let mut knobs = Knobs::new();
    for knob in knob::all() {
        let mut random = stream_of(knob.name);
        let value = match random.next_u32() % 4 {
            _ if knob.name == SKIP_CHECKS => usize::from(random.next_u32().is_multiple_of(8)),
            0 => knob.least,
            // Every number of bits has the same chance, because small values expose more than large ones.
            1 => {
                let bits = random.next_u32() % (usize::BITS - knob.default.leading_zeros() + 1);
                (random.next_u64() as usize & ((1 << bits) - 1)).clamp(knob.least, knob.default.max(knob.least))
            }
            _ => knob.default,
        };
        if value != knob.default {
            knobs.insert(knob.name.to_owned(), value);
        }
    }
    knobs
}

/// Checks that the engine has each knob, and that its value is legal.
pub fn validate(knobs: &Knobs) -> Result<(), Invalid> {
    for (name, &value) in knobs {
        let invalid = |reason| Err(Invalid { field: format!("knobs.{name}"), reason });
        match named(name) {
            None => return invalid("the engine of this version has no such knob".into()),
            Some(knob) if value < knob.least => {
                return invalid(format!("{value} is less than {}", knob.least));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Sets the knobs of this thread. All others get their defaults.
///
/// # Panics
/// If a knob is unknown or a value is too small, which the validation of a scenario rules out.
pub fn apply(knobs: &Knobs) {
    // A store has hundreds of lives, and each sets a few of the knobs.
    knob::KNOBS.iter().for_each(|knob| knob.set(knob.default));
    for (name, &value) in knobs {
        named(name).expect("the engine has the knob").set(value);
    }
}

/// Changes some knobs of this thread while `work` runs.
///
/// # Panics
/// If the engine lacks one of them.
pub fn with<T>(values: &[(&str, usize)], work: impl FnOnce() -> T) -> T {
    let mut before = Vec::new();
    for &(name, value) in values {
        let knob = named(name).expect("the engine has the knob");
        before.push((knob, knob.value.replace(value)));
    }
    let result = work();
    for (knob, value) in before.into_iter().rev() {
        knob.set(value);
    }
    result
}

/// The knob of the engine with this name.
pub fn named(name: &str) -> Option<&'static knob::Knob> {
    static SORTED: LazyLock<Vec<&knob::Knob>> = LazyLock::new(knob::all);
    SORTED.binary_search_by_key(&name, |knob| knob.name).ok().map(|place| SORTED[place])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_knob_is_drawn_at_its_least_and_between() {
        let drawn: Vec<Knobs> = (0..200).map(draw).collect();
        // The others force something, and only the system `twins` raises them.
        for knob in knob::all().into_iter().filter(|knob| knob.least < knob.default) {
            let values: Vec<usize> = drawn.iter().filter_map(|knobs| knobs.get(knob.name).copied()).collect();
            assert!(values.contains(&knob.least), "{}", knob.name);
            assert!(values.iter().all(|&value| (knob.least..=knob.default).contains(&value)), "{}", knob.name);
            // About half of the runs have the default.
            let changed = if knob.name == SKIP_CHECKS { 160..190 } else { 60..140 };
            assert!(changed.contains(&values.len()), "{}: {}", knob.name, values.len());
        }
        assert!(drawn.iter().all(|knobs| validate(knobs).is_ok()));
    }

    #[test]
    fn unknown_and_too_small_values_are_refused() {
        let reason = |name: &str, value| validate(&[(name.to_owned(), value)].into()).unwrap_err().to_string();
        assert!(reason("mvcc.speed", 1).contains("no such knob"));
        assert!(reason("mvcc.sweep_batch", 0).contains("0 is less than 1"));
    }
}
