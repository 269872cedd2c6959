//! Clusters of programs as a subject of the [command line](sim_core::command), and the processes that a run starts for itself.

use std::fmt::Write as _;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use commands::files;
use scenarios::file::parse_duration;
use sim_core::command::{Adapter, Branching, Choices, CommandLine, Flag, Subjects, Why};
use sim_core::hardware::faults::{Selection, names};
use sim_core::{System, program};

use crate::cluster::DURATIONS_US;
use crate::faults::{Kind, NAMES};
use crate::run::Run;
use crate::scenario::Scenario;
use crate::site::{self, Site};
use crate::system::{Overrides, Programs};
use crate::{file, postgres, story, why, worker};

/// The hidden subcommands with which this program starts itself.
pub(crate) const WORKER_COMMAND: &str = "cluster-worker";
pub(crate) const CLIENT_COMMAND: &str = "cluster-client";

/// A program with this subject must call [`run_as_helper`] first.
pub fn adapter() -> Adapter<impl System> {
    let about = "the unmodified servers of a scenario file, or PostgreSQL with --on postgres";
    let mut adapter = Adapter::<Programs>::new(
        about,
        &[Flag::Scenario, Flag::Duration, Flag::Isolation, Flag::Clients, Flag::Ops, Flag::On],
        names(&NAMES),
        overrides,
        Branching::Own(why),
    );
    adapter.prepare = prepare;
    adapter.show = story::show;
    adapter.page = story::page;
    adapter.with_file = with_file;
    adapter.for_files(|content| file::is_cluster(content) || postgres::is_needed(content)).on_database(postgres::NAME)
}

fn overrides(choices: &Choices) -> anyhow::Result<Overrides> {
    let name = choices.text(Flag::Scenario).context("a scenario file is missing: add --scenario FILE")?;
    let content = files::read(name.as_ref())?;
    let is_on_postgres = choices.text(Flag::On).is_some() || postgres::is_needed(&content);
    if is_on_postgres && !file::is_cluster(&content) {
        return postgres::overrides(name, choices);
    }
    for (flag, word) in
        [(Flag::On, "on"), (Flag::Isolation, "isolation"), (Flag::Clients, "clients"), (Flag::Ops, "ops")]
    {
        if let Some(value) = choices.text(flag) {
            bail!(
                "the file of a cluster takes only --duration and --faults: leave out --{word} {value}, and set it in the scenario file"
            );
        }
    }
    let mut cluster = file::read(name, &site::folder_of(name.as_ref())?, &content)?;
    let mut options = format!(" --scenario {}", shlex::try_quote(name)?);
    if let Some(us) = choices.parse(Flag::Duration, |text| parse_duration(text, DURATIONS_US))? {
        write!(options, " --duration {}s", us as f64 / 1e6)?;
        cluster.duration_us = us;
    }
    if let Some(selection) = choices.faults()?.filter(|selection| *selection != Selection::Full) {
        let allowed: Vec<_> = NAMES.into_iter().filter(|(kind, _)| cluster.faults.contains(kind)).collect();
        let kinds =
            selection.among(&allowed).with_context(|| format!("the key `faults` of {name} does not allow this"))?;
        cluster.faults = kinds.into_iter().collect();
        write!(options, " --faults {}", Kind::list(&cluster.faults))?;
    }
    Overrides::of(cluster, options)
}

/// The edited file is that of the cluster, or the scenario file of SQL that its client runs.
fn with_file(scenario: &Scenario, path: &Path) -> anyhow::Result<Scenario> {
    let (name, content, old) = (path.display().to_string(), files::read(path)?, &scenario.cluster);
    let with_story = old.built_in_client().filter(|client| client.story().is_some());
    let cluster = if file::is_cluster(&content) {
        ensure!(old.file_on_postgres().is_none(), "{name} describes a cluster, but the trace is of --on postgres");
        let new = file::read(&name, &site::folder_of(path)?, &content)?;
        match (with_story.and_then(|client| client.story()), new.built_in_client()) {
            (Some(story), Some(client)) if let Some(sql) = client.file() => {
                let drawn = with_story.and_then(|old| client.with_drawn_isolation(old.isolation_level()?));
                new.with_client(drawn.as_ref().unwrap_or(client).with_story(story.clone()).with_file(sql)?)
            }
            _ => new,
        }
    } else {
        let client =
            with_story.with_context(|| format!("the trace runs no scenario file of SQL that {name} could replace"))?;
        let mut cluster = old.with_client(client.with_file(&*sim_clients::read_scenario_for_server(path)?)?);
        if client.has_own_server() {
            (cluster.file, cluster.folder) = (name, site::folder_of(path)?);
        }
        cluster
    };
    if let (Some(earlier), Some(edited)) = (old.file(), cluster.file()) {
        for note in
            edited.notes_on_edits(earlier.application(), with_story.and_then(sim_clients::Client::imposed_isolation))
        {
            commands::note!("note: {note}");
        }
    }
    Ok(Scenario { hashes: Site::of(&cluster)?.hashes.clone(), cluster: Arc::new(cluster), ..scenario.clone() })
}

fn prepare(scenario: &Scenario) -> anyhow::Result<()> {
    if !scenario.cluster.folder.is_dir() {
        commands::note!("warning: the folder of the scenario file is missing, so the commands run in the current one");
    }
    if scenario.cluster.file().is_some() && scenario.cluster.story().is_none() {
        commands::note!(
            "warning: the trace is of a version that did not store its transactions, so its seed draws new ones"
        );
    }
    for name in Site::of(&scenario.cluster)?.changed(&scenario.hashes) {
        commands::note!("warning: {name} has changed since the trace was written, so the run may differ");
    }
    Ok(())
}

fn why(scenario: &Scenario, command: &Why) -> anyhow::Result<u8> {
    let run = Run::confirmed(scenario);
    let look = |_| program::command_for("show", &command.path);
    command.run(scenario.seed, &run.report.outcome, &|options| why::estimate(scenario, &run, options), &look)
}

fn arguments() -> Vec<String> {
    std::env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned()).collect()
}

/// Does the work of a worker or a client, if this process was started as one. It must have no other thread yet.
pub fn run_as_helper() -> Option<ExitCode> {
    let code = match arguments().split_first()? {
        (first, rest) if first == CLIENT_COMMAND => sim_clients::main(rest),
        (first, []) if first == WORKER_COMMAND => match worker::serve() {
            Ok(()) => 0,
            Err(error) => {
                commands::note!("error: {error}");
                2
            }
        },
        _ => return None,
    };
    Some(code.into())
}

/// Runs the command line of this process, which must have no other thread yet.
pub fn main() -> ExitCode {
    if let Some(code) = run_as_helper() {
        return code;
    }
    let about = "Plays a cluster of unmodified servers under faults, and judges what its clients saw";
    let program = clap::Command::new("sim-clusters").version(env!("CARGO_PKG_VERSION")).about(about);
    CommandLine::new(program, Subjects::new(adapter())).main()
}
