//! Reads the file of a directed test.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};

use engine_base::probe::{self, Probe};
use serde::{Deserialize, Serialize};

use super::options::Setting;
use super::{Action, Cue, Directions, PlacedFault, Target};
use crate::System;
use crate::file::table::{self, Item, Table};
use crate::file::{Flaw, Mistake};
use crate::hardware::faults::Selection;

/// The longest time in a test. No system lets a fault last longer, and each waits for all faults to end.
const LONGEST_US: u64 = 60_000_000;

/// A disk that hangs is not released by the end of the faults, and the cluster has 30 s to recover.
const LONGEST_STALL_US: u64 = 20_000_000;

/// Without `duration`, faults can come until so long after the latest time that the file names.
const SLACK_US: u32 = 2_000_000;

const MOST_NODES: u32 = 12;

/// What a system offers to a test.
#[derive(Clone, Copy)]
pub struct Ability {
    pub system: &'static str,
    pub actions: &'static [Action],
    pub runs_probe: fn(&Probe) -> bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Test {
    /// As the user has named it.
    pub path: String,
    pub directions: Directions,
    pub(super) knobs: BTreeMap<String, u32>,
    pub(super) options: BTreeMap<String, Setting>,
}

impl Ability {
    pub fn of<S: System>() -> Self {
        Self { system: S::NAME, actions: S::ACTIONS, runs_probe: S::runs_probe }
    }

    /// Reads one line with the keys of a `[[fault]]`, like `at = "2s", crash = "leader"`. `origin` names the line in a mistake.
    pub fn parse_fault(self, origin: &str, line: &str) -> Result<PlacedFault, Mistake> {
        table::read_line(origin, line, |item| self.fault(item))
    }

    /// Reads a list of the names of probes.
    pub(crate) fn probes(self, item: Item<'_>) -> Result<Vec<String>, Flaw> {
        item.list().into_iter().map(|item| self.probe(item)).collect()
    }

    fn probe(self, item: Item<'_>) -> Result<String, Flaw> {
        let (name, all) = (item.text()?, probe::all());
        let list = format!("`{} probes --system {}` lists them", crate::program::command(), self.system);
        match all.iter().find(|probe| probe.name == name) {
            Some(probe) if (self.runs_probe)(probe) => Ok(name.to_owned()),
            Some(probe) => Err(item.flaw(format!("the system `{}` does not run {}", self.system, probe.file), list)),
            None => {
                let own = all.iter().filter(|probe| (self.runs_probe)(probe)).map(|probe| probe.name);
                let flaw = item.unknown("probe", name, own);
                // Without a similar name, the suggestion lists hundreds.
                Err(if flaw.suggestion.len() > 200 { Flaw { suggestion: list, ..flaw } } else { flaw })
            }
        }
    }

    fn fault(self, item: Item<'_>) -> Result<PlacedFault, Flaw> {
        let actions: Vec<&str> = Action::ALL.iter().map(|action| action.key()).collect();
        let table = item.table(&[&["at", "on", "after", "for", "rare"], &actions[..]].concat())?;
        let (moment, deed) = (table.one_of("fault", &["at", "on"])?, table.one_of("fault", &actions)?);
        let Some(&action) = self.actions.iter().find(|action| action.key() == deed.key) else {
            let offered: Vec<&str> = self.actions.iter().map(|action| action.key()).collect();
            let advice =
                if offered.is_empty() { "remove this fault".into() } else { format!("use {}", offered.join(", ")) };
            return Err(deed.flaw(format!("the system `{}` has no fault `{}`", self.system, deed.key), advice));
        };
        let is_alone = !self.actions.contains(&Action::Isolate);
        let time = |item: Item<'_>| item.duration(0..=LONGEST_US).map(|us| us as u32);
        let cue = table.get("on", |item| self.cue(item))?;
        let after_us = table.get("at", time)?.unwrap_or(0) + table.get("after", time)?.unwrap_or(0);
        let for_us = table.get("for", |item| match action {
            _ if is_alone => Err(item.flaw("a single machine starts again at once", "remove `for`")),
            _ if !action.lasts() => Err(item.flaw(format!("`{}` happens in one moment", deed.key), "remove `for`")),
            _ => item.duration(1..=if action == Action::StallDisk { LONGEST_STALL_US } else { LONGEST_US }),
        })?;
        let target = target(deed)?;
        if target == Target::ThatNode && cue.is_none() {
            return Err(
                moment.flaw("only a probe has \"that node\"", "write on = { probe = \"...\" }, or name the node")
            );
        }
        if is_alone && !matches!(target, Target::ThatNode | Target::Node(1)) {
            return Err(deed.flaw(format!("the system `{}` has one machine", self.system), "write 1, or \"that node\""));
        }
        let (for_us, is_rare) = (for_us.map(|us| us as u32), table.flag("rare")?);
        Ok(PlacedFault { cue, after_us, action, target, for_us, is_rare })
    }

    fn cue(self, item: Item<'_>) -> Result<Cue, Flaw> {
        if item.entries().is_err() {
            return Err(item.needs("a probe, like on = { probe = \"the log was compacted\", pass = 1 }"));
        }
        let table = item.table(&["probe", "pass"])?;
        let pass = table.get("pass", |item| item.number(1..=u32::MAX))?.unwrap_or(1);
        Ok(Cue { probe: self.probe(table.one_of("event", &["probe"])?)?, pass })
    }
}

fn target(item: Item<'_>) -> Result<Target, Flaw> {
    let Ok(text) = item.text() else { return item.number(1..=MOST_NODES).map(|node| Target::Node(node as u8)) };
    match (text, text.trim_start_matches('n').parse()) {
        ("that node", _) => Ok(Target::ThatNode),
        ("leader", _) => Ok(Target::Leader),
        ("follower", _) => Ok(Target::Follower),
        (_, Ok(node)) if (1..=MOST_NODES).contains(&u32::from(node)) => Ok(Target::Node(node)),
        _ => Err(item.unknown("node", text, ["that node", "leader", "follower", "n1"])),
    }
}

impl Directions {
    /// A duration in which each fault can come and end.
    pub(crate) fn implied_duration_us(&self) -> u32 {
        let times = self.faults.iter().map(|fault| fault.after_us.saturating_add(fault.for_us.unwrap_or(0)));
        times.max().map_or(0, |latest| latest.saturating_add(SLACK_US)).min(LONGEST_US as u32)
    }
}

impl Test {
    /// The keys that any directed test can have, also one with transactions.
    pub const KEYS: [&str; 5] = ["system", "seeds", "reach", "knobs", "options"];

    /// Those that `sim test` plays unless the file names others.
    pub const SEEDS: Range<u64> = 0..20;

    pub const DURATIONS_US: RangeInclusive<u64> = 1_000_000..=LONGEST_US;

    /// Reads a file without transactions. `own` reads the further keys that the system takes.
    pub fn read<T>(
        ability: Ability,
        path: &str,
        content: &[u8],
        own_keys: &[&str],
        own: impl FnOnce(&Table<'_>, &mut Self) -> Result<T, Flaw>,
    ) -> Result<(Self, Option<Selection>, T), Mistake> {
        table::read(path, content, &[&Self::KEYS[..], &["duration", "faults", "fault"], own_keys].concat(), |top| {
            let mut test = Self::of(ability, path, top, top.all("fault"))?;
            test.read_duration(top)?;
            let own = own(top, &mut test)?;
            Ok((test, top.get("faults", Item::faults)?, own))
        })
    }

    /// Reads the key `duration`, after the faults.
    pub fn read_duration(&mut self, top: &Table<'_>) -> Result<(), Flaw> {
        let duration_us = top.get("duration", |item| item.duration(Self::DURATIONS_US))?;
        self.directions.duration_us = duration_us.map_or(self.directions.implied_duration_us(), |us| us as u32);
        Ok(())
    }

    /// Reads the [keys](Self::KEYS) at the top of a file, and these faults.
    pub fn of(ability: Ability, path: &str, top: &Table<'_>, faults: Vec<Item<'_>>) -> Result<Self, Flaw> {
        top.get("system", |item| match item.text()? {
            name if name == ability.system => Ok(()),
            name => Err(item.flaw(
                format!("this file is for the system `{name}`, but it runs on `{}`", ability.system),
                "leave out --system, or change this line; only `cluster` and `servers` run a file with transactions",
            )),
        })?;
        top.get("seeds", Self::seeds)?;
        let entries = |key| top.get(key, Item::entries).map(Option::unwrap_or_default);
        let setting = |item: Item<'_>| Ok((item.key.to_owned(), Setting::read(item)?));
        let knob = |item: Item<'_>| match item.entries() {
            Ok(_) => Err(item.flaw("the name of a knob has a dot", "put it in quotes, like \"snapshot.chunk\" = 1024")),
            Err(_) => Ok((item.key.to_owned(), item.number(0..=u32::MAX)?)),
        };
        Ok(Self {
            path: path.to_owned(),
            directions: Directions {
                faults: faults.into_iter().map(|item| ability.fault(item)).collect::<Result<_, _>>()?,
                reach: top.get("reach", |item| ability.probes(item))?.unwrap_or_default(),
                duration_us: 0,
            },
            knobs: entries("knobs")?.into_iter().map(knob).collect::<Result<_, _>>()?,
            options: entries("options")?.into_iter().map(setting).collect::<Result<_, Flaw>>()?,
        })
    }

    pub(crate) fn seeds(item: Item<'_>) -> Result<Range<u64>, Flaw> {
        crate::command::seeds(item.text()?).map_err(|why| item.flaw("these are no seeds", why))
    }

    /// Sets an option for which the file has a key at its top, such as `nodes`.
    pub fn set(&mut self, option: &str, value: u32) {
        self.options.insert(option.to_owned(), Setting::Number(value));
    }
}
