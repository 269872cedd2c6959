//! What the file and the command line fix, and how a seed draws the rest.

use std::fmt::{self, Write as _};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, anyhow, ensure};
use commands::files;
use scenarios::file::{ClientFaults, IsolationLevel, ScenarioFile, parse_duration};
use scenarios::streams::stream;
use serde::{Deserialize, Serialize};
use sim_clients::{Frame, Story};
use sim_core::command::{Choices, Flag};
use sim_core::directed::{Ability, Test};
use sim_core::file::table::{self, Item};
use sim_core::{System as _, program};
use sim_hardware::draw::below;
use sim_hardware::faults::FaultName;
use sim_harness::FaultsMode;
use sim_servers::{Servers, stage};

use super::{MOST_CLIENTS, Scenario};

/// The transactions of a run, unless the file or an option asks for another number.
const TURNS: usize = 60;

/// Each position of the log is judged, and all records stay in memory.
const MOST_TURNS: usize = 10_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Overrides {
    /// Only an empty summary has none.
    file: Option<Arc<ScenarioFile>>,
    cluster: sim_harness::Overrides,
    isolation: Option<IsolationLevel>,
    clients: Option<u32>,
    ops: Option<usize>,
    /// Those of the command line, each after a space.
    options: String,
}

fn read(path: &Path) -> anyhow::Result<Arc<ScenarioFile>> {
    Ok(sim_clients::read_scenario_for(Ability::of::<Servers>(), path)?)
}

impl Overrides {
    pub(super) fn of(choices: &Choices) -> anyhow::Result<Self> {
        let path = choices.text(Flag::Scenario).context("a scenario file is missing: add --scenario FILE")?;
        let (file, content) = (read(path.as_ref())?, files::read(path.as_ref())?);
        let keys = table::top_keys(&content);
        let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
        let of_file = table::read(path, &content, &keys, |top| top.get("faults", Item::faults))?;
        let mut cluster = sim_harness::Overrides::with_faults(choices.faults()?.or(of_file))?;
        let offered = stage::faults();
        if let Some(name) =
            cluster.named_faults.iter().flatten().find(|name| !offered.iter().any(|it| name.covers(*it)))
        {
            anyhow::bail!("{path}: the system `{}` has no fault {name}: remove it from `faults`", Servers::NAME);
        }
        let mut options = format!(" --system {} --scenario {}", Servers::NAME, program::word(path));
        if choices.faults()?.is_some() {
            write!(options, "{cluster}")?;
        }
        let flags = [
            (Flag::Isolation, "isolation"),
            (Flag::Duration, "duration"),
            (Flag::Nodes, "nodes"),
            (Flag::Clients, "clients"),
            (Flag::Ops, "ops"),
        ];
        for (flag, name) in flags {
            choices.text(flag).iter().try_for_each(|value| write!(options, " --{name} {}", program::word(value)))?;
        }

        let mut test = file.test().expect("a file for a system has a test").clone();
        choices.count(Flag::Nodes, scenarios::MAX_NODES)?.inspect(|nodes| test.set("nodes", (*nodes).into()));
        if let Some(us) = choices.parse(Flag::Duration, |text| parse_duration(text, Test::DURATIONS_US))? {
            test.directions.duration_us = us as u32;
        }
        test.check::<Servers>(&|seed| stage::draw(seed, &cluster)).map_err(|why| anyhow!(why))?;
        cluster.test = Some(test);
        let ops = choices.count(Flag::Ops, MOST_TURNS)?.or(file.ops());
        ensure!(
            ops <= Some(MOST_TURNS),
            "{path}: the servers take at most {MOST_TURNS} transactions in a run: lower `ops`"
        );
        let clients = choices.count(Flag::Clients, MOST_CLIENTS)?.or(file.clients());
        ensure!(
            clients <= Some(MOST_CLIENTS),
            "{path}: the servers take at most {MOST_CLIENTS} clients: lower `clients`"
        );
        Ok(Self {
            isolation: choices.parse(Flag::Isolation, str::parse)?.or(file.isolation()),
            clients,
            file: Some(file),
            cluster,
            ops,
            options,
        })
    }

    pub(super) fn draw(&self, seed: u64) -> Scenario {
        let (file, test) = self.file.clone().zip(self.cluster.test.as_ref()).expect("the command line names a file");
        let cluster = test.scenario::<Servers>(seed, &|seed| stage::draw(seed, &self.cluster));
        let random = &mut stream(seed, "application", 0);
        let (level, clients) = (
            IsolationLevel::ALL[below(random, IsolationLevel::ALL.len() as u64) as usize],
            2 + below(random, 3) as u32,
        );
        let reset = self.cluster.faults != Some(FaultsMode::None)
            && self.cluster.only().is_none_or(|names| names.contains(&FaultName::Reset));
        let frame = Frame {
            sessions: self.clients.unwrap_or(clients),
            turns: self.ops.unwrap_or(TURNS),
            duration_us: Some(cluster.duration().as_micros() as u64),
            faults: ClientFaults { reset, ..ClientFaults::default() },
            allows_row_holds: false,
        };
        Scenario { story: Story::draw(&file, seed, &frame), cluster, file, isolation: self.isolation.unwrap_or(level) }
    }
}

impl fmt::Display for Overrides {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.options)
    }
}

/// The same transactions and faults, with an edited file.
pub(super) fn with_file(scenario: &Scenario, path: &Path) -> anyhow::Result<Scenario> {
    let (file, earlier, mut story) = (read(path)?, scenario.file.application(), scenario.story.clone());
    for note in file.notes_on_edits(earlier, Some(scenario.isolation)) {
        commands::note!("note: {note}");
    }
    for turn in &mut story.turns {
        turn.call = file.adopt(&turn.call).map_err(|why| anyhow!(why))?;
    }
    let isolation = file.isolation().unwrap_or(scenario.isolation);
    Ok(Scenario { file: file.in_story_of(earlier).into(), isolation, story, cluster: scenario.cluster.clone() })
}
