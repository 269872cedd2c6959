//! The command `live`: a page that plays a universe, and whose visitor changes its future.
//!
//! The page is the [report](sim_core::page) of a whole run, with a curtain over what has not happened yet. What the visitor
//! does becomes a fault at the present time, and the run is played again with it. Its past stays the same, because a run repeats
//! exactly. So the state of this server is only a scenario, and it can be saved as a trace at any time.

mod http;

use std::path::{Path, PathBuf};

use anyhow::{bail, ensure};
use clap::Args;
use engine::sql::client::statements;
use scenarios::file::parse_fault;
use scenarios::{Fault, FaultKind, Scenario, When};
use serde::Deserialize;
use serde_json::json;
use sim_core::command::{Caption, Choices, print};
use sim_core::saved::Saved;
use sim_core::trace::Trace;
use sim_core::{System as _, program};

use self::http::{Asked, Page, Server};
use crate::explain::narrate::moment;
use crate::explain::post_mortem;
use crate::explain::recording::Recording;
use crate::systems::{Cluster, cluster_overrides, other_system, subjects};
use sim_core::host::stacks;
use sim_core::page as html;

#[derive(Args)]
pub(crate) struct Arguments {
    /// A trace to play, instead of a seed
    #[arg(conflicts_with_all = ["seed", "Choices"])]
    trace: Option<PathBuf>,
    /// The seed of the universe [default: the first one that draws a cluster]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    #[command(flatten)]
    overrides: Choices,
    /// The port on 127.0.0.1 [default: any free one]
    #[arg(long)]
    port: Option<u16>,
}

/// What the page asks for. `at_ns` is its present moment.
#[derive(Deserialize)]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
enum Wish {
    /// `keys` are those of a fault in a scenario file, without its time.
    Fault { at_ns: u64, keys: String },
    /// A new client sends SQL to a node.
    Send { at_ns: u64, node: u8, sql: String },
    /// A query runs on a copy of a node's replica.
    Peek { at_ns: u64, node: u8, sql: String },
    /// Takes an action back. They count from 0, and the last one is the default.
    Undo { action: Option<usize> },
}

struct Visit {
    recording: Recording,
    /// How many of the last faults of the scenario the visitor has added.
    added: usize,
    /// Counts the changes of the run. Each page names the one that it shows, because another tab may have changed the run since.
    version: u64,
}

pub(crate) fn run(Arguments { trace, seed, overrides, port }: &Arguments) -> anyhow::Result<u8> {
    ensure!(
        overrides.system.as_ref().is_none_or(|name| name == Cluster::NAME),
        "the live view shows a cluster: leave out --system"
    );
    let scenario = match trace {
        Some(path) => load(path)?,
        None => draw(*seed, overrides)?,
    };
    let server = Server::bind(port.unwrap_or(0))?;
    let mut visit = Visit { recording: Recording::of(scenario), added: 0, version: 0 };
    print(&format!("ready: http://{}/\n", server.address()))?;
    // The visitor's queries run on this thread.
    let serve = || server.serve(|asked| visit.answer(asked));
    std::thread::scope(|scope| drop(stacks::spawn(scope, "live", stacks::ANY_STATEMENT, serve)));
    Ok(0)
}

fn load(path: &Path) -> anyhow::Result<Scenario> {
    let file = Saved::read(path)?;
    let system = subjects().name_of(&file)?;
    ensure!(
        system == Cluster::NAME,
        "{} is of the system `{system}`, and this command needs a cluster of Orrery's simulated nodes: try `sim debug`",
        path.display()
    );
    Ok(Trace::<Cluster>::parse(&file)?.scenario)
}

/// The same universe as `sim --seed` with these options plays.
fn draw(seed: Option<u64>, choices: &Choices) -> anyhow::Result<Scenario> {
    let overrides = cluster_overrides(choices)?;
    let other_system = |seed| other_system(seed, &overrides).filter(|_| choices.system.is_none());
    let seed =
        seed.or_else(|| (1..u64::MAX).find(|seed| other_system(*seed).is_none())).expect("a seed draws a cluster");
    if let Some(system) = other_system(seed) {
        bail!("seed {seed} draws the system `{system}`, and the live view shows only a cluster: add --system cluster");
    }
    Ok(Scenario::draw(seed, &overrides))
}

impl Visit {
    fn answer(&mut self, asked: Asked) -> Result<Page, String> {
        let Recording { scenario, report, .. } = &self.recording;
        if let Asked::Trace(Some(version)) | Asked::Wish(Some(version), _) = asked
            && version != self.version
        {
            return Err("another tab has changed this run: load the page again".to_owned());
        }
        match asked {
            Asked::View => {
                let added = &scenario.faults[scenario.faults.len() - self.added..];
                let added: Vec<_> = added
                    .iter()
                    .map(|fault| json!({"at_ns": fault.when.us().map(|us| us * 1_000), "text": fault.kind.to_string()}))
                    .collect();
                let live = json!({"added": added, "peace_ns": self.peace_ns(), "checks": report.checks, "version": self.version});
                let data = post_mortem::data(
                    &self.recording,
                    self.recording.account(),
                    &Caption::new(&format!("{} replay live.json", program::command())),
                );
                Ok(Page::Html(html::render_live(
                    &data,
                    &live,
                    include_str!("live.html"),
                    include_str!("live.css"),
                    include_str!("live.js"),
                )))
            }
            Asked::Trace(_) => {
                let trace = Trace::<Cluster>::of_run(scenario.clone(), report);
                Ok(Page::Json(serde_json::to_string_pretty(&trace).expect("a trace is plain data") + "\n"))
            }
            Asked::Wish(_, body) => {
                let wish = serde_json::from_slice(&body)
                    .map_err(|error| format!("this is no request of the page: {error}"))?;
                self.grant(wish).map(|answer| Page::Json(answer.to_string()))
            }
        }
    }

    fn grant(&mut self, wish: Wish) -> Result<serde_json::Value, String> {
        let mut scenario = self.recording.scenario.clone();
        let (at_ns, kind) = match wish {
            Wish::Peek { sql, .. } | Wish::Send { sql, .. } if statements(&sql).is_empty() => {
                return Err("type a statement first, like SELECT 1".to_owned());
            }
            Wish::Peek { at_ns, node, sql } => {
                if !(1..=scenario.nodes).contains(&node) {
                    return Err(format!("there is no node {node}"));
                }
                let place = self.recording.place_at(at_ns);
                let rows = self.recording.replica(place, node)?.query(&sql, self.recording.footage.film[place].at_ns);
                return rows.map(|rows| json!(rows)).map_err(|error| error.to_string());
            }
            Wish::Undo { action } => {
                let action = action.or(self.added.checked_sub(1)).filter(|action| *action < self.added);
                scenario.faults.remove(scenario.faults.len() - self.added + action.ok_or("there is nothing to undo")?);
                self.added -= 1;
                (self.recording, self.version) = (Recording::of(scenario), self.version + 1);
                return Ok(json!({}));
            }
            Wish::Send { at_ns, node, sql } => (at_ns, FaultKind::Statement { node, sql }),
            Wish::Fault { at_ns, keys } => {
                let fault = parse_fault("the fault", &format!("at = \"0s\", {keys}"), &scenario);
                (at_ns, fault.map_err(|mistake| format!("{}; {}", mistake.message, mistake.suggestion))?.kind)
            }
        };
        let us = at_ns / 1_000 + 1;
        if us >= self.peace_ns() / 1_000 {
            return Err(format!(
                "the clients and the faults end at {}: rewind to before that",
                moment(self.peace_ns())
            ));
        }
        scenario.faults.push(Fault { when: When::Time { us }, kind });
        scenario.validate().map_err(|error| error.to_string())?;
        (self.recording, self.added) = (Recording::of(scenario), self.added + 1);
        self.version += 1;
        Ok(json!({"at_ns": us * 1_000}))
    }

    /// From this time on, no fault happens.
    fn peace_ns(&self) -> u64 {
        let Recording { report, footage, .. } = &self.recording;
        report
            .remarks
            .faults_ended_us
            .map_or_else(|| footage.film.last().map_or(0, |event| event.at_ns), |us| us * 1_000)
    }
}
