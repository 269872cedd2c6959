//! All that decides one run, as a trace stores it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sim_clients::Story;
use sim_core::machine::Invalid;
use sim_core::report::seconds;
use sim_supervisor::cluster::{Fault, Maintenance};
use sim_supervisor::dependencies::Dependencies;

use crate::cluster::{Client, Cluster, DURATIONS_US, MAX_CLIENTS, MAX_NODES, name};
use crate::faults::{self, About};
use crate::site::{Hashes, Paths};
use crate::timeline::{micros, printable};
use crate::{plan, worker};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Scenario {
    /// Of the workload, the order of threads, and all other choices during the run.
    pub seed: u64,
    pub cluster: Arc<Cluster>,
    pub hashes: Hashes,
    /// For how long the clients work and the faults come.
    pub duration_us: u64,
    pub latency_us: u64,
    pub sync_us: u64,
    #[serde(default = "fine_timer_slack_us")]
    pub timer_slack_us: u64,
    pub faults: Vec<Fault>,
    #[serde(default, skip_serializing_if = "Dependencies::is_empty")]
    pub dependencies: Dependencies,
    #[serde(default)]
    pub maintenance: Vec<Maintenance>,
    /// Whether drawn priorities choose the next thread.
    #[serde(default)]
    pub has_priorities: bool,
}

/// That of Linux with high-resolution timers.
pub(crate) const fn fine_timer_slack_us() -> u64 {
    50
}

impl Scenario {
    pub fn duration(&self) -> Duration {
        Duration::from_micros(self.duration_us)
    }

    /// # Panics
    /// If its client is not the built-in one.
    pub fn with_story(&self, story: Story) -> Self {
        let client = self.cluster.built_in_client().expect("only the built-in client has a story").with_story(story);
        Self { cluster: Arc::new(self.cluster.with_client(client)), ..self.clone() }
    }

    pub fn about(&self, fault: &Fault) -> About {
        faults::about(&fault.kind, self.cluster.nodes.len())
    }

    pub fn validate(&self) -> Result<(), Invalid> {
        let cluster = &self.cluster;
        Invalid::unless_within("cluster.nodes", cluster.nodes.len() as u64, 1, MAX_NODES.into())?;
        if let Client::Own { count, .. } = cluster.client {
            Invalid::unless_within("cluster.client.count", count.into(), 1, MAX_CLIENTS.into())?;
        }
        for (field, us) in [("duration_us", self.duration_us), ("cluster.patience_us", cluster.patience_us)] {
            Invalid::unless_within(field, us, *DURATIONS_US.start(), *DURATIONS_US.end())?;
        }
        cluster.judge().map_err(|why| Invalid { field: "cluster.client".into(), reason: why.to_string() })?;
        let paths = Paths { folder: Path::new("/").join(&cluster.folder), own: worker::OWN.into(), ..Paths::default() };
        plan::of(self, &paths).validate().map_err(|why| Invalid { field: "scenario".into(), reason: why.to_string() })
    }

    pub fn rows(&self) -> Vec<(String, String)> {
        let Self { cluster, latency_us, sync_us, timer_slack_us, .. } = self;
        let file = match cluster.file_on_postgres() {
            Some(_) => format!("{}, on PostgreSQL", cluster.file),
            None => format!("{}, which promises: {}", cluster.file, cluster.promise),
        };
        let clients = match (cluster.story(), cluster.file_on_postgres()) {
            (Some(story), Some(file)) if file.workers().is_empty() => {
                format!("{}, with {} transactions", story.sessions().len(), story.turns.len())
            }
            (Some(story), Some(_)) => format!("{} workers", story.turns.len()),
            _ => format!("work for {}; the faults count from their start", seconds(self.duration_us)),
        };
        let mut rows = vec![
            ("file".into(), file),
            (
                "nodes".into(),
                format!(
                    "{}; latency up to {latency_us} µs, syncs up to {sync_us} µs, sleeps {timer_slack_us} µs late",
                    cluster.nodes.len()
                ),
            ),
            ("clients".into(), clients),
        ];
        if let Client::BuiltIn(client) = &cluster.client {
            rows.extend(client.imposed_isolation().map(|level| ("isolation".into(), level.to_string())));
        }
        if cluster.story().is_some_and(|story| story.holds_rows) {
            rows.push(("statements".into(), "pause after each of their first rows".into()));
        }
        if self.has_priorities {
            rows.push(("threads".into(), "run by drawn priorities".into()));
        }
        rows.extend(self.faults.iter().map(|fault| {
            let [at, duration] = [fault.at, fault.duration].map(|time| seconds(micros(time)));
            (format!("at {at} for {duration}"), self.about(fault).text)
        }));
        rows.extend(self.maintenance.iter().map(|it| {
            (format!("at {}", seconds(micros(it.at))), format!("{} {}", name(it.node), faults::runs(&it.command)))
        }));
        rows.into_iter().map(|(label, text)| (label, printable(&text))).collect()
    }
}
