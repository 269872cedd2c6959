//! The commands that list what exists: faults, workloads, and the fields of traces.

use clap::Subcommand;
use scenarios::{FaultClass, WorkloadKind, file};
use serde_json::json;
use sim_core::command::{print, print_json};
use sim_core::report::row;
use sim_hardware::faults::FaultName;

use crate::run::trace;
use crate::{real, systems};

#[derive(Subcommand)]
pub(super) enum List {
    /// List which system has which faults, and those that a scenario file can schedule
    Faults {
        /// Print the list as JSON
        #[arg(long)]
        json: bool,
    },
    /// List the built-in workloads
    Workloads {
        /// Print the list as JSON
        #[arg(long)]
        json: bool,
    },
    /// Print the JSON schema of the cluster's traces
    Schema,
}

impl List {
    pub fn print(&self) -> anyhow::Result<()> {
        match *self {
            Self::Faults { json } => faults(json),
            Self::Workloads { json } => workloads(json),
            Self::Schema => print_json(&trace::schema()),
        }
    }
}

/// The systems and the commands that take `--faults`, each with whether it takes this name.
fn takers(name: FaultName) -> Vec<(&'static str, bool)> {
    let mut all: Vec<_> = systems::subjects().faults().collect();
    all.push(("real", real::fault_names()));
    all.into_iter().map(|(taker, offered)| (taker, offered.into_iter().any(|other| name.covers(other)))).collect()
}

fn fault_matrix() -> String {
    let headings: Vec<&str> = takers(FaultName::Crash).into_iter().map(|(taker, _)| taker).collect();
    let line = |name: FaultName| {
        let word = if name.group().is_some() { format!("  {name}") } else { name.to_string() };
        let mark = |(taker, has): (&str, bool)| format!("{:^1$}", if has { "x" } else { "." }, taker.len());
        let marks: Vec<String> = takers(name).into_iter().map(mark).collect();
        format!("  {word:<16}{}  {}\n", marks.join(" "), name.about())
    };
    format!("{:18}{}\n{}", "", headings.join(" "), FaultName::all().map(line).collect::<String>())
}

fn faults(json: bool) -> anyhow::Result<()> {
    let classes = FaultClass::ALL.iter().map(|(_, name, about)| ((*name).to_owned(), *about));
    if json {
        let list = |items: &mut dyn Iterator<Item = (String, &str)>| -> Vec<_> {
            items.map(|(name, about)| json!({"name": name, "about": about})).collect()
        };
        let entry = |name: FaultName| {
            let subjects: Vec<&str> =
                takers(name).into_iter().filter(|(_, has)| *has).map(|(taker, _)| taker).collect();
            json!({"name": name, "group": name.group(), "about": name.about(), "subjects": subjects})
        };
        let names: Vec<_> = FaultName::all().map(entry).collect();
        return print_json(
            &json!({"names": names, "classes": list(&mut { classes }), "actions": list(&mut file::actions())}),
        );
    }
    let mut text = "Random faults, for --faults kill,disk or faults = [\"kill\", \"disk\"]:\n".to_owned();
    text.push_str(&fault_matrix());
    text.push_str("A program on sim-kit takes the same names, and its --help lists them.\n");
    text.push_str("\nWhat a [[fault]] of a scenario file can do:\n");
    file::actions().for_each(|(name, about)| row(&mut text, &format!("  {name:<28}"), about));
    text.push_str(
        "\nNODE is a number, \"leader\", \"follower\" or \"gateway of client 1\".\n\
         A fault happens at = \"2s\", or on = \"commit 3\", \"election 2\", \"n1 leads\", \"n1 votes\" or \"n1 syncs 40\".\n\
         It can also wait for a probe, on = { probe = \"the log was compacted\" }, and NODE can then be \"that node\".\n\
         after = \"5ms\" delays it. It lasts for = \"1s\", or else until all faults end.\n",
    );
    print(&text)
}

fn workloads(json: bool) -> anyhow::Result<()> {
    // The schema of traces has the description of each workload, in the same order.
    let schema = schemars::schema_for!(WorkloadKind).to_value();
    let about =
        |place: usize| schema["oneOf"][place]["description"].as_str().expect("it has a comment").replace('\n', " ");
    let all = WorkloadKind::ALL.into_iter().enumerate().map(|(place, kind)| (kind.name(), about(place)));
    if json {
        return print_json(&all.map(|(name, about)| json!({"name": name, "about": about})).collect::<Vec<_>>());
    }
    let mut text = "Workloads, for --scenario NAME:\n".to_owned();
    all.for_each(|(name, about)| row(&mut text, &format!("  {name:<15}"), &about));
    print(&(text + "\n--scenario FILE.toml plays your own; `sim new` writes an example.\n"))
}
