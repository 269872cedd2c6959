//! What all servers of a run have in common: the kind of their disks, how their jobs run, their settings, and the engine's knobs.
//!
//! The data of a run are small. So sizes are drawn small too, or nothing would ever spill, split or become a job.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use server::Settings;
use sim_core::machine::{Invalid, scaled};
use sim_hardware::streams::stream;
use sim_harness::knobs;
use sim_harness::knobs::Knobs;

use sim_hardware::disk::{DeviceOptions, DiskOptions, SimDisk};
use sim_hardware::draw::{Draw, MILLION, below, chance};
use sim_harness::Source;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Environment {
    /// `None` if disks take no time.
    pub disks: Option<Disks>,
    /// `None` if each job runs in one piece.
    pub jobs: Option<Interleaving>,
    pub settings: Vec<(Setting, u32)>,
    pub knobs: Knobs,
}

/// Rates are in parts per million.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Disks {
    pub sync_us: u32,
    /// The unsynced sectors that survive a power loss.
    kept_sectors_ppm: u32,
    /// The same for changes of directories.
    kept_names_ppm: u32,
    /// The failed syncs that drop their pages.
    dropping_syncs_ppm: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Interleaving {
    /// The jobs that are held for long at one of their steps, in parts per million. So are the steps of work on the store.
    pub held_ppm: u32,
}

/// A setting of the server that is the same on all machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Setting {
    CommitPartSize,
    TransactionMemory,
    DefaultWorkMem,
    ResultCacheSize,
    MaxAutomaticIndexes,
    AnalyzeIntervalMs,
}

/// In the order of the declaration: the name, the chance in parts per million, and the least and the largest value.
const SETTINGS: [(Setting, &str, u32, u32, u32); 6] = [
    (Setting::CommitPartSize, "commit_part_size", 500_000, 1 << 10, 16 << 10),
    (Setting::TransactionMemory, "transaction_memory", 400_000, 3 << 10, 256 << 10),
    (Setting::DefaultWorkMem, "default_work_mem", 300_000, 64 << 10, 1 << 20),
    (Setting::ResultCacheSize, "result_cache_size", 500_000, 8 << 10, 4 << 20),
    (Setting::MaxAutomaticIndexes, "max_automatic_indexes", 300_000, 1, 4),
    (Setting::AnalyzeIntervalMs, "analyze_interval_ms", 500_000, 100, 4_000),
];

/// A commit needs several syncs, and all of them must fit into an election timeout many times.
const LONGEST_SYNC_US: u32 = 4_000;

impl Environment {
    pub fn draw(source: &Source) -> Self {
        let random = &mut source.stream("environment", 0);
        let disks = Disks::draw(random);
        let held_ppm = [0, 20_000, 100_000, 300_000][below(random, 4) as usize];
        let mut settings = Vec::new();
        for (setting, _, ppm, least, most) in SETTINGS {
            let value = least + scaled(random, (most - least).into()) as u32;
            if chance(random, ppm) {
                settings.push((setting, value));
            }
        }
        let mut knobs = draw_knobs(source, random);
        if settings.iter().any(|(setting, _)| *setting == Setting::MaxAutomaticIndexes) {
            // No process has enough queries to pay for a build.
            knobs.insert("advisor.build_cost".into(), 0);
        }
        Self { disks: Some(disks), jobs: Some(Interleaving { held_ppm }), settings, knobs }
    }

    pub fn validate(&self) -> Result<(), Invalid> {
        let within = |field: &str, value: u32, least: u32, most: u32| {
            Invalid::unless_within(&format!("environment.{field}"), value.into(), least.into(), most.into())
        };
        if let Some(disks) = self.disks {
            within("disks.sync_us", disks.sync_us, 1, LONGEST_SYNC_US)?;
            within("disks.kept_sectors_ppm", disks.kept_sectors_ppm, 0, MILLION)?;
            within("disks.kept_names_ppm", disks.kept_names_ppm, 0, MILLION)?;
            within("disks.dropping_syncs_ppm", disks.dropping_syncs_ppm, 0, MILLION)?;
        }
        if let Some(jobs) = self.jobs {
            within("jobs.held_ppm", jobs.held_ppm, 0, MILLION)?;
        }
        for &(setting, value) in &self.settings {
            let (_, name, _, least, most) = SETTINGS[setting as usize];
            within(&format!("settings.{name}"), value, least, most)?;
        }
        knobs::validate(&self.knobs).map_err(|error| Invalid { field: "environment".into(), reason: error.to_string() })
    }

    pub fn rows(&self) -> Vec<(String, String)> {
        let disks = self.disks.map(|Disks { sync_us, kept_sectors_ppm, .. }| {
            format!("a sync takes {sync_us} us, a power loss keeps {kept_sectors_ppm} ppm of the unsynced sectors")
        });
        let jobs = self.jobs.map(|jobs| format!("interleaved, {} ppm are held", jobs.held_ppm));
        let settings =
            self.settings.iter().map(|&(setting, value)| format!("{} {value}", SETTINGS[setting as usize].1));
        let knobs = self.knobs.iter().map(|(name, value)| format!("{name} {value}"));
        let rows = [("disks", disks), ("jobs", jobs), ("settings", list(settings)), ("knobs", list(knobs))];
        rows.into_iter().filter_map(|(label, text)| Some((label.into(), text?))).collect()
    }

    /// Environments of a smaller [size](Self::size), for shrinking. Larger steps come first.
    pub fn simpler(&self) -> Vec<Self> {
        let mut simpler =
            vec![Self::default(), Self { disks: None, ..self.clone() }, Self { jobs: None, ..self.clone() }];
        for place in 0..self.settings.len() {
            let mut fewer = self.clone();
            fewer.settings.remove(place);
            simpler.push(fewer);
        }
        let names: Vec<&String> = self.knobs.keys().collect();
        for parts in [1, 2, 8] {
            for removed in names.chunks(names.len().div_ceil(parts).max(1)) {
                let mut fewer = self.clone();
                fewer.knobs.retain(|name, _| !removed.contains(&name));
                simpler.push(fewer);
            }
        }
        simpler.retain(|other| other != self);
        simpler.dedup();
        simpler
    }

    /// The number of differences from the default.
    pub fn size(&self) -> u64 {
        u64::from(self.disks.is_some())
            + u64::from(self.jobs.is_some())
            + (self.settings.len() + self.knobs.len()) as u64
    }

    /// Sets the knobs of this thread.
    pub fn install(&self) {
        knobs::apply(&self.knobs);
    }

    pub fn apply_to(&self, settings: &mut Settings) {
        for &(setting, value) in &self.settings {
            let size = value as usize;
            match setting {
                Setting::CommitPartSize => settings.commit_part_size = settings.commit_part_size.min(size),
                Setting::TransactionMemory => settings.transaction_memory = size,
                Setting::DefaultWorkMem => settings.default_work_mem = size,
                Setting::ResultCacheSize => settings.result_cache_size = Some(size),
                Setting::MaxAutomaticIndexes => settings.max_automatic_indexes = size,
                Setting::AnalyzeIntervalMs => settings.analyze_interval = Some(Duration::from_millis(value.into())),
            }
        }
    }

    /// An empty disk. It fails only when a fault tells it to.
    pub fn new_disk(&self, seed: u64, machine: u8) -> SimDisk {
        let mut options = DiskOptions::default();
        let mut device = DeviceOptions::default();
        if let Some(disks) = self.disks {
            options.sync_us = disks.sync_us.into();
            options.keep_unsynced_ppm = disks.kept_sectors_ppm;
            options.keep_directory_ppm = disks.kept_names_ppm;
            device.sync_failure_drops_ppm = disks.dropping_syncs_ppm;
        }
        SimDisk::on_device(options, device, stream(seed, "disk", machine.into()))
    }
}

impl Disks {
    fn draw(random: &mut impl Draw) -> Self {
        let sync_us = 500 + scaled(random, (LONGEST_SYNC_US - 500).into()) as u32;
        let mut rate = || [0, 500_000, 500_000, 900_000][below(random, 4) as usize];
        Self { sync_us, kept_sectors_ppm: rate(), kept_names_ppm: rate(), dropping_syncs_ppm: rate() }
    }
}

fn draw_knobs(source: &Source, random: &mut impl Draw) -> Knobs {
    let mut knobs =
        if chance(random, 700_000) { knobs::draw_from(|name| source.stream(name, 0)) } else { Knobs::new() };
    // The defaults of these are so large that the usual draw seldom comes near the size of a statement or of a store.
    for (name, most) in [("node.steps_at_once", 64), ("spill.memory", 512), ("snapshot.rate", 1)] {
        let value = knobs::named(name).expect("the engine has the knob").least + scaled(random, most) as usize;
        if chance(random, 250_000) {
            knobs.insert(name.into(), value);
        }
    }
    knobs
}

fn list(items: impl Iterator<Item = String>) -> Option<String> {
    items.reduce(|list, item| format!("{list}, {item}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drawn_environments_are_valid_and_shrink() {
        for seed in 0..10 {
            let environment = Environment::draw(&Source::of_seed(seed));
            environment.validate().unwrap();
            assert!(environment.simpler().iter().all(|simpler| simpler.size() < environment.size()));
        }
        assert_eq!(Environment::default().simpler(), []);
    }
}
