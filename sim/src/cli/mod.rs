//! The program `sim`: the [shared commands](sim_core::command) for all its [subjects](systems::subjects), and further ones of its own.

mod inspect;
mod lists;
mod scenario_files;

use std::process::ExitCode;

use clap::{ArgMatches, FromArgMatches, Subcommand};
use sim_core::command::{CommandLine, Task};

use crate::{live, model, real, systems};

const ABOUT: &str = "Simulates a cluster of the Orrery database, injects faults into its disks, network and clocks, and judges \
its answers. The same seed always plays the same universe.";

const EXAMPLES: &str = "Examples:
  sim --seed 1
  sim --seed 1 --scenario bank --faults kill,partition
  sim --seed 1 --scenario etcd.toml
  sim sweep --seeds 0..1000 --shard 1/4 --out 1.json
  sim replay failures/7291.json";

const TASKS: [(Task, &[&str]); 4] = [
    (Task::Search, &["model", "probes"]),
    (Task::Explain, &["live", "film", "diff", "core"]),
    (Task::Own, &["new", "levels", "export", "exec", "crash", "real"]),
    (Task::LookUp, &["faults", "workloads", "schema"]),
];

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Inspect(inspect::Inspect),
    /// Serve a page that plays a universe, in which you crash nodes, cut links and type SQL
    Live(Box<live::Arguments>),
    #[command(flatten)]
    ScenarioFiles(scenario_files::Command),
    #[command(flatten)]
    List(lists::List),
    /// Check all schedules of small Raft clusters
    Model(model::Arguments),
    /// Run the workloads against real servers: a local cluster of Orrery, or any PostgreSQL
    Real(real::Arguments),
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    #[command(flatten)]
    Supervised(sim_supervisor::Command),
}

fn program() -> clap::Command {
    let program = Command::augment_subcommands(clap::Command::new("sim"));
    program.version(env!("CARGO_PKG_VERSION")).about(ABOUT).after_help(EXAMPLES)
}

pub fn main() -> ExitCode {
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    if let Some(code) = sim_clusters::run_as_helper().or_else(sim_supervisor::run_as_worker) {
        return code;
    }
    let mut line = CommandLine::new(program(), systems::subjects());
    line.tasks = &TASKS;
    line.run_own = run;
    line.start_log = sim_harness::logging::init;
    line.replay_other = model::replay;
    line.main()
}

fn run(matches: &ArgMatches) -> anyhow::Result<u8> {
    match Command::from_arg_matches(matches)? {
        Command::Inspect(command) => command.run(),
        Command::Live(arguments) => live::run(&arguments),
        Command::ScenarioFiles(command) => command.run(),
        Command::List(list) => list.print().map(|()| 0),
        Command::Model(arguments) => model::run(&arguments),
        Command::Real(arguments) => real::run(&arguments),
        #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
        Command::Supervised(command) => {
            if let sim_supervisor::Command::Core(arguments) = &command {
                let trace = sim_core::saved::Saved::read(&arguments.path)?;
                if trace.system() == sim_clusters::NAME {
                    return sim_clusters::write_core(&trace, arguments).map(|()| 0);
                }
            }
            Ok(command.run()?)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_lists_each_command_once() {
        for command in program().get_subcommands().filter(|command| !command.is_hide_set()) {
            let name = command.get_name();
            assert_eq!(TASKS.iter().filter(|(_, names)| names.contains(&name)).count(), 1, "{name}");
        }
    }
}
