//! Fixes the knobs and the options of a drawn scenario.
//!
//! An option is any field of the scenario, by the name that it has in a trace. So a system needs no list of them, and its own
//! validation judges the result. A number replaces the field wherever the scenario has it. A text, like `storage = "lsm"`, names a
//! variant whose details a seed must draw. If a seed has drawn no such field or variant, its scenario is drawn anew.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Test;
use crate::System;
use crate::file::Flaw;
use crate::file::table::Item;
use crate::hardware::spelling::suggest;

/// So many scenarios are drawn to find one that has all options of a test.
const DRAWS: u64 = 300;

const KNOBS: &str = "knobs";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Setting {
    Number(u32),
    Switch(bool),
    Variant(String),
}

impl Setting {
    pub(super) fn read(item: Item<'_>) -> Result<Self, Flaw> {
        let text = item.text().map(|text| Self::Variant(text.to_owned()));
        text.or_else(|_| item.boolean().map(Self::Switch)).or_else(|_| item.number(0..=u32::MAX).map(Self::Number))
    }

    /// The value for a field that has this one. `None` if the setting does not fit it.
    fn instead_of(&self, drawn: &Value) -> Option<Value> {
        match (self, drawn) {
            (Self::Number(number), Value::Number(_) | Value::Null) => Some((*number).into()),
            (Self::Switch(is_on), Value::Bool(_)) => Some((*is_on).into()),
            (Self::Variant(name), _) => variant_of(drawn).is_some_and(|own| own == name).then(|| drawn.clone()),
            _ => None,
        }
    }
}

fn variant_of(value: &Value) -> Option<&str> {
    value.as_str().or_else(|| value.as_object().filter(|fields| fields.len() == 1)?.keys().next().map(String::as_str))
}

/// Visits each field with its name. A pair like `["commit_part_size", 1024]` counts as a field too.
fn visit(value: &mut Value, visitor: &mut dyn FnMut(&str, &mut Value)) {
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                visitor(name, field);
                if name != KNOBS {
                    visit(field, visitor);
                }
            }
        }
        Value::Array(items) => match &mut items[..] {
            [Value::String(name), number @ Value::Number(_)] => visitor(name, number),
            items => items.iter_mut().for_each(|item| visit(item, visitor)),
        },
        _ => {}
    }
}

/// Why no draw has fitted.
#[derive(Default)]
struct Misfits {
    /// The options that some draw has had.
    found: BTreeSet<String>,
    /// The names of all fields that could be options, and the variants of those that the test names.
    fields: BTreeSet<String>,
    variants: BTreeSet<(String, String)>,
    invalid: Option<String>,
}

impl Test {
    /// Checks that the system has the knobs and the options, and allows their values.
    pub fn check<S: System>(&self, draw: &dyn Fn(u64) -> S::Scenario) -> Result<(), String> {
        self.fitted::<S>(0, draw).map(drop).map_err(|misfits| format!("{}: {}", self.path, self.explain(&misfits)))
    }

    /// The scenario of a seed under this test, which must have been [checked](Self::check).
    pub fn scenario<S: System>(&self, seed: u64, draw: &dyn Fn(u64) -> S::Scenario) -> S::Scenario {
        let fitted = self.fitted::<S>(seed, draw).or_else(|_| self.fitted::<S>(0, draw));
        let mut scenario = S::with_seed(fitted.ok().expect("the check has found a scenario for seed 0"), seed);
        S::directions(&mut scenario).expect("a system that reads tests follows them").clone_from(&self.directions);
        scenario
    }

    fn fitted<S: System>(&self, seed: u64, draw: &dyn Fn(u64) -> S::Scenario) -> Result<S::Scenario, Misfits> {
        if self.knobs.is_empty() && self.options.is_empty() {
            return Ok(draw(seed));
        }
        let mut misfits = Misfits::default();
        for attempt in 0..DRAWS {
            let drawn = serde_json::to_vec_pretty(&draw(seed ^ (attempt << 48))).expect("a scenario is plain data");
            let Some(fixed) = self.fix(&drawn, &mut misfits) else { continue };
            let scenario = serde_json::from_slice(fixed.as_bytes()).map_err(|error| without_position(&error));
            match scenario.and_then(|it| S::validate(&it).map(|()| it).map_err(|error| error.to_string())) {
                Ok(scenario) => return Ok(scenario),
                Err(why) => misfits.invalid = Some(why),
            }
        }
        Err(misfits)
    }

    /// Takes and returns a scenario as JSON. `None` if it lacks an option.
    fn fix(&self, drawn: &[u8], misfits: &mut Misfits) -> Option<String> {
        let mut scenario: Value = serde_json::from_slice(drawn).expect("it was just written");
        let mut lacks_some = false;
        for (option, setting) in &self.options {
            let mut value = None;
            visit(&mut scenario, &mut |name, field| {
                if name == option && name != "seed" {
                    value = value.take().or_else(|| setting.instead_of(field));
                    misfits.variants.extend(variant_of(field).map(|variant| (name.to_owned(), variant.to_owned())));
                } else if !field.is_array() && name != "seed" && !misfits.fields.contains(name) {
                    misfits.fields.insert(name.to_owned());
                }
            });
            let Some(value) = value else {
                lacks_some = true;
                continue;
            };
            misfits.found.insert(option.clone());
            visit(&mut scenario, &mut |name, field| {
                if name == option && (variant_of(field).is_some() || setting.instead_of(field).is_some()) {
                    field.clone_from(&value);
                }
            });
        }
        let mut has_knobs = self.knobs.is_empty();
        visit(&mut scenario, &mut |name, field| {
            if let (KNOBS, Value::Object(knobs)) = (name, field) {
                knobs.extend(self.knobs.iter().map(|(name, value)| (name.clone(), (*value).into())));
                has_knobs = true;
            }
        });
        (has_knobs && !lacks_some).then(|| scenario.to_string())
    }

    fn explain(&self, Misfits { found, fields, variants, invalid }: &Misfits) -> String {
        let Some((option, setting)) = self.options.iter().find(|(option, _)| !found.contains(*option)) else {
            return invalid.clone().unwrap_or_else(|| "no scenario has all these options together: remove one".into());
        };
        let own = variants.iter().filter(|(name, _)| name == option).map(|(_, variant)| variant.as_str());
        match setting {
            _ if own.clone().next().is_none() => {
                let advice = suggest(option, fields.iter().map(String::as_str));
                format!("this system has no option `{option}` that takes such a value: {advice}")
            }
            Setting::Variant(name) => format!("the option `{option}` cannot be \"{name}\": {}", suggest(name, own)),
            _ => format!("the option `{option}` takes a text: {}", suggest("", own)),
        }
    }
}

fn without_position(error: &serde_json::Error) -> String {
    format!("an option does not fit: {}", crate::trace::without_position(error))
}
