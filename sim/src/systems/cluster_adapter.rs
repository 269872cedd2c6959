//! Orrery's cluster as a subject of the command line, with its built-in workloads and with scenario files of SQL.

use std::path::{Path, PathBuf};

use anyhow::{anyhow, ensure};
use commands::files;
use scenarios::file::{ABILITY, parse_duration};
use scenarios::{FaultChoice, FaultClass, Overrides, Scenario, Workload, WorkloadKind};
use sim_core::command::{Adapter, Branching, Choices, Flag, Why};
use sim_core::directed::Test;
use sim_core::file::table::{self, Item};
use sim_core::program;
use sim_hardware::faults::names;

use crate::explain::recording::Recording;
use crate::explain::{inside, odds, post_mortem, text, whatif};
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
    adapter.film = inside::film;
    adapter.whatif = whatif::run;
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
    let of_file = match choices.parse(Flag::Scenario, chosen)? {
        Some(Chosen::Workload(kind)) => Overrides { scenario: Some(kind), ..Overrides::default() },
        Some(Chosen::File(path)) => read(&path)?,
        None => Overrides::default(),
    };
    if let Some(database) = choices.text(Flag::On) {
        ensure!(database == "orrery", "this command runs only on Orrery: leave out --on {database}");
    }
    let faults = choices.faults()?.as_ref().map(FaultChoice::of).transpose()?;
    let (faults, fault_classes) =
        faults.map_or((of_file.faults, of_file.fault_classes), |it| (Some(it.mode), it.classes));
    let overrides = Overrides {
        faults,
        fault_classes,
        nodes: choices.count(Flag::Nodes, scenarios::MAX_NODES)?.or(of_file.nodes),
        clients: choices.count(Flag::Clients, scenarios::MAX_CLIENTS)?.or(of_file.clients),
        ops: choices.count(Flag::Ops, scenarios::MAX_STEPS)?.or(of_file.ops),
        duration_us: choices
            .parse(Flag::Duration, |text| parse_duration(text, Overrides::DURATIONS_US))?
            .or(of_file.duration_us),
        isolation: choices.parse(Flag::Isolation, str::parse)?,
        mode: choices.parse(Flag::Mode, str::parse)?,
        protocol: choices.parse(Flag::Protocol, str::parse)?,
        ..of_file
    };
    overrides.check().map_err(|why| anyhow!(why))?;
    if let Some(test) = &overrides.test {
        test.check::<Cluster>(&|seed| Scenario::draw(seed, &overrides)).map_err(|why| anyhow!(why))?;
    }
    Ok(overrides)
}

/// A file has transactions of its own, or it names its system and directs a built-in workload.
fn read(path: &Path) -> anyhow::Result<Overrides> {
    // A pipe can be read only once.
    let content = if path.is_file() { files::read(path)? } else { Vec::new() };
    let has = |key: &str| table::top_keys(&content).iter().any(|own| own == key);
    if has("transaction") || !has("system") {
        let file = sim_clients::read_scenario(path)?;
        return Ok(Overrides { test: file.test().cloned(), file: Some(file), ..Overrides::default() });
    }
    let keys = ["workload", "nodes", "clients", "ops"];
    let (test, faults, own) = Test::read(ABILITY, &path.display().to_string(), &content, &keys, |top, _| {
        let workload =
            |item: Item<'_>| item.text()?.parse().map_err(|why: String| item.flaw("this is no workload", why));
        Ok(Overrides {
            scenario: top.get("workload", workload)?,
            nodes: top.get("nodes", |item| item.number(1..=scenarios::MAX_NODES.into()))?.map(|nodes| nodes as u8),
            clients: top.get("clients", |item| item.number(1..=scenarios::MAX_CLIENTS))?,
            ops: top.get("ops", |item| item.number(1..=scenarios::MAX_STEPS as u32))?.map(|ops| ops as usize),
            ..Overrides::default()
        })
    })?;
    let faults = faults.as_ref().map(FaultChoice::of).transpose()?;
    Ok(Overrides {
        faults: faults.as_ref().map(|choice| choice.mode),
        fault_classes: faults.and_then(|choice| choice.classes),
        duration_us: Some(test.directions.duration_us.into()).filter(|us| *us > 0),
        test: Some(test),
        ..own
    })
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
    let look = |event| format!("{} -c 'goto event {event}'", program::command_for("debug", &command.path));
    command.run(scenario.seed, &recording.report.outcome, &|options| odds::estimate(&recording, options), &look)
}
