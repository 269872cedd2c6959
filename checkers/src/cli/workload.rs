//! The part of `checkers check` that judges workloads.

use std::time::Duration;

use anyhow::bail;
use clap::Args;
use commands::files;
use serde_json::Value;

use super::check::BadLine;
use super::host::{self, Deadline};
use super::{CheckArguments, How};
use crate::formats::{ModelName, Pairs};
use crate::workloads::{self, Anomaly, History, Options, Report, Workload};

/// What a history of Jepsen or Maelstrom does not say about its test.
#[derive(Args, Clone, Default)]
pub(super) struct Test {
    /// Judge a promise weaker than linearizability: bank, set, unique-ids, queue, counter, eventual-counter or kafka
    #[arg(long, value_parser = workload_named, value_name = "NAME", conflicts_with_all = ["model", "level"])]
    pub workload: Option<Workload>,
    /// The total of a bank [default: the total that most reads saw]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    total: Option<i64>,
    /// An anomaly of the workload that is no violation, such as negative-balance; may be repeated
    #[arg(long, value_parser = anomaly_named, value_name = "ANOMALY")]
    allow: Vec<Anomaly>,
    /// An anomaly of the workload that is a violation, such as stale-read; may be repeated
    #[arg(long, value_parser = anomaly_named, value_name = "ANOMALY")]
    forbid: Vec<Anomaly>,
    /// Take a read of nil in a Jepsen history for the observation that there is no value
    #[arg(long)]
    pub strict_nil: bool,
    /// Whether a pair in a Jepsen history is a key with its value, or one value [default: detected from the calls]
    #[arg(long, value_parser = pairs_named, value_name = "keys|values")]
    pub pairs: Option<Pairs>,
}

impl Test {
    /// Whether an option is given that only workloads have.
    pub(super) fn needs_workload(&self) -> bool {
        self.total.is_some() || !self.allow.is_empty() || !self.forbid.is_empty()
    }
}

fn workload_named(name: &str) -> Result<Workload, String> {
    let names: Vec<&str> = Workload::ALL.iter().map(|workload| workload.name()).collect();
    Workload::named(name).ok_or_else(|| format!("the workloads are {}", names.join(", ")))
}

fn pairs_named(name: &str) -> Result<Pairs, String> {
    match name {
        "keys" => Ok(Pairs::Keys),
        "values" => Ok(Pairs::Values),
        _ => Err("pairs are keys or values".to_owned()),
    }
}

fn anomaly_named(name: &str) -> Result<Anomaly, String> {
    Anomaly::named(name).ok_or_else(|| "no workload has this anomaly: use a name that a report prints".to_owned())
}

/// Returns the report, and the CPU time of judging.
pub(super) fn judge(
    source: &str,
    history: &History,
    initial: Option<&Value>,
    how: &How,
) -> anyhow::Result<(Report, Duration)> {
    let (workload, test) = (history.workload(), &how.test);
    if how.model.is_some() || !how.level.is_empty() || how.no_partition {
        bail!("{source} is a history of the {workload} workload: omit --model, --level and --no-partition");
    }
    if test.total.is_some() && workload != Workload::Bank {
        bail!("{source} is a history of the {workload} workload, but --total is for banks");
    }
    if let Some(other) = test.allow.iter().chain(&test.forbid).find(|name| !workload.anomalies().contains(name)) {
        let names: Vec<&str> = workload.anomalies().iter().map(|anomaly| anomaly.name()).collect();
        bail!("the {workload} workload has no anomaly {}: it has {}", other.name(), names.join(", "));
    }
    let initial = match (initial.map(Value::as_i64), workload) {
        (None, _) => 0,
        (Some(Some(number)), Workload::Counter | Workload::EventualCounter) => number,
        _ => bail!("of the workloads, only counters take --initial, as a whole number"),
    };
    let options = Options { total: test.total, initial, allow: test.allow.clone(), forbid: test.forbid.clone() };
    let (deadline, began) = (Deadline::after(how.time_limit), host::thread_cpu());
    let report = workloads::judge(source, history, &options, &mut || deadline.has_passed());
    Ok((report.map_err(|error| BadLine::new(source, error))?, host::thread_cpu().saturating_sub(began)))
}

/// Writes the page, if it is requested.
pub(super) fn draw(arguments: &CheckArguments, report: &Report) -> anyhow::Result<()> {
    if arguments.svg.is_some() || arguments.dot.is_some() {
        bail!("the {} workload has no cycle or timeline for --svg and --dot: use --html", report.workload);
    }
    if let Some(out) = &arguments.html {
        files::write(out, workloads::page(report).as_bytes())?;
    }
    Ok(())
}

/// The note for a history of this model that was not found linearizable, and may never have been promised to be.
pub(super) fn weaker(model: ModelName) -> Option<&'static str> {
    match model {
        ModelName::Set => Some("if reads may lag, as in Jepsen's set-full and Maelstrom's g-set, use --workload set"),
        ModelName::Queue => Some("if the order is not promised, as in Jepsen's total queue, use --workload queue"),
        ModelName::Counter => {
            Some("for Jepsen's counter use --workload counter, and for Maelstrom's --workload eventual-counter")
        }
        _ => None,
    }
}
