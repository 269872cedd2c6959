//! The odds as a plot for a terminal.

use std::fmt::Write as _;

use super::{Odds, Point, Turn};
use crate::report::{moment, row, seconds};

/// The size of the plot, in characters.
const WIDTH: u64 = 72;
const HEIGHT: u64 = 8;

impl Odds {
    /// `look` is a command that shows the moment from which the failure is certain.
    pub(crate) fn text(&self, look: &str) -> String {
        let mut text = format!(
            "how many of {} branches fail, by the moment at which they leave the run\n{}",
            self.branches,
            plot(self)
        );
        let untested: u64 = self.points.iter().map(|point| point.untested).sum();
        if untested > 0 {
            let _ =
                writeln!(text, "\n░ {untested} branches were vacuous or gave up, so the odds may be that much higher");
        }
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
        self.steepest.iter().for_each(|turn| tell("the odds rise most at", turn));
        let rough = "\nthe time was over before the moments were exact: raise --time-limit\n";
        let rough = if self.is_rough { rough } else { "" };
        if self.certain.before == self.branches {
            return text
                + "\nall branches fail from the start: the failure needs no particular fault or timing\n"
                + rough;
        }
        tell("the failure is certain from", &self.certain);
        if 3 * self.certain.before > 2 * self.branches {
            text.push_str("\nmost branches fail before it too, so this moment may be chance\n");
        }
        text.push_str(rough);
        let _ = writeln!(text, "\nlook at it: {look}");
        text
    }
}

/// Each column has the share of the last moment that was tried until then.
fn plot(Odds { branches, points, .. }: &Odds) -> String {
    const BLOCKS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    // The plot goes on a little, so that a rise at the very end can be seen.
    let end_ns = points.last().map_or(0, |point| point.at_ns) * 21 / 20;
    let block = |column: u64, line: u64| {
        let point = points.iter().rfind(|point| point.at_ns <= end_ns * (column + 1) / WIDTH).or(points.first());
        let Some(Point { failed, untested, .. }) = point else { return BLOCKS[0] };
        let eighths = |count: u64| (count * HEIGHT * 8 / branches).saturating_sub(line * 8).min(8) as usize;
        if eighths(*failed) == 0 && eighths(failed + untested) > 0 { '░' } else { BLOCKS[eighths(*failed)] }
    };
    let mut text = String::new();
    for line in (0..HEIGHT).rev() {
        let label = if line == HEIGHT - 1 { "100 %" } else { "" };
        let blocks: String = (0..WIDTH).map(|column| block(column, line)).collect();
        let _ = writeln!(text, "{label:>7} │{}", blocks.trim_end());
    }
    let width = WIDTH as usize;
    let (axis, end) = ("─".repeat(width), seconds(end_ns / 1_000));
    let _ = writeln!(text, "    0 % └{axis}\n         0 s{end:>0$}", width - 3);
    text
}
