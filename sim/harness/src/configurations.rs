//! The options with which an engine starts in later lives.
//!
//! So one long run tests many configurations, and each of them meets files that others have written. A life names its
//! configuration by [`Fault::Reconfigured`], so it keeps it when shrinking removes other lives.

use std::mem::discriminant;

use crate::StorageOptions;
use serde::{Deserialize, Serialize};
use sim_core::System;
use sim_core::machine::{Fault, Invalid, Plan};
use sim_core::shrink::Shrinker;

use crate::Engine;
use crate::Source;
use sim_hardware::draw::Draw as _;

/// The most configurations that a seed draws.
const DRAWN: usize = 16;

/// The knobs with these prefixes stay the same in all lives. They bound what is stored, or switch on checks that keep notes.
const FIXED_KNOBS: [&str; 3] = ["btree.hash_depth", "btree.max_equal", "check."];

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Configurations(Vec<Engine>);

impl Configurations {
    /// Gives every two lives after the first two another configuration. So half of the recoveries have that of the crash.
    pub fn draw<Options: AsMut<Engine>, Operation>(
        source: &Source,
        plan: &mut Plan<Options, Operation>,
        has_knob: fn(&str) -> bool,
    ) -> Self {
        let drive = plan.drive;
        let mut seeds = source.stream("configurations", 0);
        let engines = std::iter::repeat_with(|| Engine::draw(&Source::of_seed(seeds.draw()), &drive, has_knob));
        Self::of(plan, engines)
    }

    /// Like [`Configurations::draw`], with the first of these engines that fit.
    pub fn of<Options: AsMut<Engine>, Operation>(
        plan: &mut Plan<Options, Operation>,
        engines: impl Iterator<Item = Engine>,
    ) -> Self {
        for (lives, configuration) in plan.lives.chunks_mut(2).skip(1).zip((0..DRAWN as u8).cycle()) {
            for life in lives {
                life.faults.push(Fault::Reconfigured { configuration });
            }
        }
        let count = (plan.lives.len().saturating_sub(1) / 2).min(DRAWN);
        let first: &Engine = plan.options.as_mut();
        Self(engines.filter_map(|engine| fitted(engine, first)).take(count).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn validate(&self) -> Result<(), Invalid> {
        for (index, engine) in self.0.iter().enumerate() {
            engine.validate().map_err(|Invalid { field, reason }| Invalid {
                field: field.replacen("engine", &format!("configurations[{index}]"), 1),
                reason,
            })?;
        }
        Ok(())
    }

    pub fn rows(&self) -> Vec<(String, String)> {
        let rows = |(index, engine): (usize, &Engine)| {
            let [(_, storage), knobs] = engine.rows();
            [(format!("config {index}"), storage), knobs]
        };
        self.0.iter().enumerate().flat_map(rows).collect()
    }

    /// Sets the knobs of a life with these faults, and returns its engine. Numbers wrap around at the end of the list.
    pub fn apply(&self, first: &Engine, faults: &[Fault]) -> Engine {
        let index = faults.iter().find_map(|fault| match fault {
            Fault::Reconfigured { configuration } => usize::from(*configuration).checked_rem(self.0.len()),
            _ => None,
        });
        // Shrinking or a user may have changed the first engine since the draw.
        let engine = index.and_then(|index| fitted(self.0[index].clone(), first)).unwrap_or_else(|| first.clone());
        crate::knobs::apply(&engine.knobs);
        engine
    }

    /// A pass of shrinking. It removes configurations, and the knobs of those that are left.
    pub fn shrink<S: System>(shrinker: &mut Shrinker<'_, S>, of: fn(&mut S::Scenario) -> &mut Self) {
        let engines = |scenario: &S::Scenario| of(&mut scenario.clone()).0.clone();
        shrinker.reduce(engines, |scenario, kept| {
            let mut scenario = scenario.clone();
            of(&mut scenario).0 = kept;
            scenario
        });
        for (index, engine) in engines(shrinker.best()).into_iter().enumerate() {
            shrinker.reduce(
                |_| engine.knobs.clone().into_iter().collect(),
                |scenario, kept: Vec<(String, usize)>| {
                    let mut scenario = scenario.clone();
                    of(&mut scenario).0[index].knobs = kept.into_iter().collect();
                    scenario
                },
            );
        }
    }
}

/// Takes over what must stay as at the first start. `None` for another kind of store.
fn fitted(mut engine: Engine, first: &Engine) -> Option<Engine> {
    if discriminant(&engine.storage) != discriminant(&first.storage) {
        return None;
    }
    if let StorageOptions::BTree { page_size, log_bytes, .. } = &mut engine.storage
        && let StorageOptions::BTree { page_size: stored, .. } = first.storage
    {
        *log_bytes = log_bytes.saturating_mul(u64::from(stored)) / u64::from(*page_size);
        *page_size = stored;
    }
    engine.encrypted = first.encrypted;
    let is_fixed = |name: &str| FIXED_KNOBS.iter().any(|prefix| name.starts_with(prefix));
    engine.knobs.retain(|name, _| !is_fixed(name));
    engine.knobs.extend(first.knobs.clone().into_iter().filter(|(name, _)| is_fixed(name)));
    Some(engine)
}
