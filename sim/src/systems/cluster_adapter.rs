//! Orrery's cluster as a subject of the command line, with its built-in workloads and with scenario files of SQL.

use std::path::{Path, PathBuf};

use anyhow::{anyhow, ensure};
use scenarios::file::parse_duration;
use scenarios::{FaultChoice, FaultClass, Overrides, Scenario, Workload, WorkloadKind};
use sim_core::command::{Adapter, Branching, Choices, Flag, Why};
use sim_core::program;
use sim_hardware::faults::names;

use crate::explain::recording::Recording;
use crate::explain::{odds, post_mortem, text};
use crate::run::Cluster;
use crate::search::sweep::guided_into;

pub(super) fn adapter() -> Adapter<Cluster> {
    let about = "nodes with Raft and SQL, and their clients";
    let mut adapter =
        Adapter::<Cluster>::new(about, Flag::ALL, names(FaultClass::NAMES), overrides, Branching::Own(why));
    adapter.draw_any = super::draw;
    adapter.sweep_guided = Some(|options, tally| Ok(guided_into(options, tally)?));
    adapter.show = text::show;
    adapter.page = post_mortem::page;
    adapter.shrinks_in_workers = true;
    adapter.with_file = with_file;
    adapter.instrumented().on_database("orrery")
}

/// The value of `--scenario`.
#[derive(Clone)]
pub(crate) enum Chosen {
    Workload(WorkloadKind),
    File(PathBuf),
}

pub(crate) fn chosen(text: &str) -> Result<Chosen, String> {
    let is_path = text.contains(['.', '/']) || Path::new(text).is_file();
    text.parse().map(Chosen::Workload).or_else(|why| if is_path { Ok(Chosen::File(text.into())) } else { Err(why) })
}

pub(crate) fn overrides(choices: &Choices) -> anyhow::Result<Overrides> {
    let (scenario, file) = match choices.parse(Flag::Scenario, chosen)? {
        Some(Chosen::Workload(kind)) => (Some(kind), None),
        Some(Chosen::File(path)) => (None, Some(sim_clients::read_scenario(&path)?)),
        None => (None, None),
    };
    if let Some(database) = choices.text(Flag::On) {
        ensure!(database == "orrery", "this command runs only on Orrery: leave out --on {database}");
    }
    let faults = choices.faults()?.as_ref().map(FaultChoice::of).transpose()?;
    let overrides = Overrides {
        scenario,
        file,
        faults: faults.as_ref().map(|choice| choice.mode),
        fault_classes: faults.and_then(|choice| choice.classes),
        nodes: choices.count(Flag::Nodes, scenarios::MAX_NODES)?,
        clients: choices.count(Flag::Clients, scenarios::MAX_CLIENTS)?,
        ops: choices.count(Flag::Ops, scenarios::MAX_STEPS)?,
        duration_us: choices.parse(Flag::Duration, |text| parse_duration(text, Overrides::DURATIONS_US))?,
        isolation: choices.parse(Flag::Isolation, str::parse)?,
        mode: choices.parse(Flag::Mode, str::parse)?,
        protocol: choices.parse(Flag::Protocol, str::parse)?,
    };
    overrides.check().map_err(|why| anyhow!(why))?;
    Ok(overrides)
}

fn with_file(scenario: &Scenario, path: &Path) -> anyhow::Result<Scenario> {
    let file = sim_clients::read_scenario(path)?;
    if let Workload::File { application, isolation } = &scenario.workload {
        for note in file.notes_on_edits(application, Some(*isolation)) {
            commands::note!("note: {note}");
        }
    }
    file.replace_in(scenario).map_err(|why| anyhow!(why))
}

fn why(scenario: &Scenario, command: &Why) -> anyhow::Result<u8> {
    let recording = Recording::of(scenario.clone());
    let look = |event| format!("{} debug {} -c 'goto event {event}'", program::command(), command.path.display());
    command.run(scenario.seed, &recording.report.outcome, &|options| odds::estimate(&recording, options), &look)
}
