//! The command `why`: prints the [odds] of a failure as a plot.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use sim_core::host::{cores, interrupt};

use crate::cli::{print, print_json};
use crate::explain::narrate::moment;
use crate::explain::odds::{self, Odds, Options, Turn};
use crate::explain::recording::Recording;
use crate::run::report::{row, seconds};

/// The size of the plot, in characters.
const WIDTH: u64 = 72;
const HEIGHT: u64 = 8;

#[derive(Args)]
pub(crate) struct Arguments {
    /// A trace that fails. A shrunk one is much faster
    path: PathBuf,
    /// How many branches to play at each moment
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    branches: u64,
    /// Try no further moment after this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    time_limit: u64,
    /// How many universes to play in parallel [default: the number of cores]
    #[arg(long, short, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(&Arguments { ref path, branches, time_limit, jobs, json }: &Arguments) -> anyhow::Result<u8> {
    let recording = Recording::of(super::load(path)?);
    interrupt::listen()?;
    let options =
        Options { branches, jobs: jobs.map_or_else(cores, usize::from), time_limit: Duration::from_secs(time_limit) };
    let outcome = &recording.report.outcome;
    let odds = odds::estimate(&recording, &options).with_context(|| {
        format!("{} has no failure to explain: its verdict is {}", path.display(), outcome.signature())
    })?;
    if json {
        print_json(&odds)?;
    } else {
        print(&format!("{}\n\n{}", outcome.line(recording.report.seed), text(&odds, path)))?;
    }
    Ok(0)
}

fn text(odds: &Odds, path: &std::path::Path) -> String {
    let mut text = format!(
        "how many of {} branches fail, by the moment at which they leave the run\n{}",
        odds.branches,
        plot(odds)
    );
    let mut tell = |title: &str, Turn { at_ns, event, before, after, what }: &Turn| {
        let _ = writeln!(
            text,
            "\n{title} {}, event {event}: {before} branches fail before it, and {after} after it",
            moment(*at_ns)
        );
        for line in what {
            row(&mut text, "  ", line);
        }
    };
    odds.steepest.iter().for_each(|turn| tell("the odds rise most at", turn));
    let rough = "\nthe time was over before the moments were exact: shrink the trace, or raise --time-limit\n";
    let rough = if odds.is_rough { rough } else { "" };
    if odds.certain.before == odds.branches {
        return text + "\nall branches fail from the start: the failure needs no particular fault or timing\n" + rough;
    }
    tell("the failure is certain from", &odds.certain);
    if 3 * odds.certain.before > 2 * odds.branches {
        text.push_str("\nmost branches fail before it too, so this moment may be chance: shrink the trace first\n");
    }
    text.push_str(rough);
    let _ = writeln!(
        text,
        "\nlook at it: cargo run -p sim -- debug {} -c 'goto event {}'",
        path.display(),
        odds.certain.event
    );
    text
}

/// Each column has the share of the last moment that was tried until then.
fn plot(Odds { branches, points, .. }: &Odds) -> String {
    const BLOCKS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    // The plot goes on a little, so that a rise at the very end can be seen.
    let end_ns = points.last().map_or(0, |point| point.at_ns) * 21 / 20;
    let eighths = |column: u64| {
        let point = points.iter().rfind(|point| point.at_ns <= end_ns * (column + 1) / WIDTH).or(points.first());
        point.map_or(0, |point| point.failed * HEIGHT * 8 / branches)
    };
    let mut text = String::new();
    for line in (0..HEIGHT).rev() {
        let label = if line == HEIGHT - 1 { "100 %" } else { "" };
        let blocks: String =
            (0..WIDTH).map(|column| BLOCKS[eighths(column).saturating_sub(line * 8).min(8) as usize]).collect();
        let _ = writeln!(text, "{label:>7} │{}", blocks.trim_end());
    }
    let width = WIDTH as usize;
    let (axis, end) = ("─".repeat(width), seconds(end_ns / 1_000));
    let _ = writeln!(text, "    0 % └{axis}\n         0 s{end:>0$}", width - 3);
    text
}
