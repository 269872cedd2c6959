//! The short form of reports, in which a run that passes fits 25 lines, and a sweep 15. The evidence of a failure is never cut.

use crate::report::{self, Report, Undone, WIDTH, number, seconds};
use crate::{Description, caveats};

/// How much a command prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    Brief,
    Full,
}

/// The label of the [gaps](crate::account::Account::gaps) of a pass.
pub(crate) const UNTESTED: &str = "untested";

/// What the line of a pass with so many gaps ends with, like ` untested=2`.
pub(crate) fn qualifier(gaps: usize) -> String {
    if gaps == 0 { String::new() } else { format!(" {UNTESTED}={gaps}") }
}

/// How many rows of a scenario's description are shown. Systems list the most important ones first.
const DRAWN_ROWS: usize = 4;

/// The lines that are left beside the title, these rows and the verdict.
const RESULT_LINES: usize = 25 - DRAWN_ROWS - 2;

impl Detail {
    pub fn of(is_verbose: bool) -> Self {
        if is_verbose { Self::Full } else { Self::Brief }
    }

    /// What was played.
    pub fn scenario(self, seed: u64, description: &Description) -> String {
        if self == Self::Full {
            return report::described(seed, description);
        }
        let mut text = format!("universe {seed}: scenario {} (-v shows more)\n", description.name);
        let rows: Vec<_> = description.rows.iter().filter(|(label, _)| label != Description::KNOBS).collect();
        let (shown, hidden) = rows.split_at(rows.len().min(DRAWN_ROWS));
        // The rows of a list begin with the same word, like `at` or `life`.
        let kind = |label: &str| label.split(' ').next().map(str::to_owned);
        for (place, (label, value)) in (1..).zip(shown) {
            match hidden.iter().filter(|(other, _)| place == shown.len() && kind(other) == kind(label)).count() {
                0 => self.row(&mut text, label, value, 1),
                more => self.row(&mut text, label, &format!("{value}; and {more} more"), 1),
            }
        }
        text
    }

    /// What happened, and who judged it.
    pub fn result<R: Undone>(self, run: &Report<R>) -> String {
        if self == Self::Full {
            return run.text();
        }
        let (mut text, counts) = (String::new(), &run.counts);
        let [ok, failed, unknown, committed] = [counts.ok, counts.failed, counts.unknown, counts.committed].map(number);
        self.row(
            &mut text,
            "time",
            &format!("{} virtual in {} of CPU", seconds(counts.virtual_us), seconds(run.cpu_us)),
            1,
        );
        self.row(
            &mut text,
            "operations",
            &format!("{ok} ok, {failed} failed, {unknown} unknown; {committed} committed writes"),
            1,
        );
        self.row(&mut text, "faults", &report::faults(&counts.faults), 2);
        if run.nodes > 0 {
            for (label, lane) in run.clone().without_remarks().lanes() {
                self.row(&mut text, &label, &lane, 1);
            }
        }
        let checks: Vec<String> = run.checks.iter().map(|(name, count)| format!("{name} {}", number(*count))).collect();
        if !checks.is_empty() {
            self.row(&mut text, "checked", &checks.join(", "), 2);
        }
        if let gaps @ [_, ..] = &run.gaps()[..] {
            self.row(&mut text, UNTESTED, &gaps.join("; "), 3);
        }
        for line in caveats::lines(&run.probes).filter(|_| run.outcome.is_pass()) {
            self.row(&mut text, caveats::LABEL, &line, 3);
        }
        let remarks: Vec<String> = run
            .remarks
            .lines(counts)
            .into_iter()
            .map(|(label, line)| if label.is_empty() { line } else { format!("{label}: {line}") })
            .collect();
        if !remarks.is_empty() {
            let room = RESULT_LINES.saturating_sub(text.lines().count()).max(1);
            self.row(&mut text, "not done", &remarks.join("; "), room);
        }
        text.extend(run.outcome.finding().map(report::evidence));
        text
    }

    /// Writes a value after its label. The short form has at most `brief_lines` of it, and ends after an item of a list if it can.
    pub fn row(self, text: &mut String, label: &str, value: &str, brief_lines: usize) {
        let wrap = |value: &str| {
            let mut wrapped = String::new();
            report::row(&mut wrapped, &format!("  {label:<11} "), value);
            wrapped
        };
        let fits = |wrapped: &String| self == Self::Full || wrapped.lines().count() <= brief_lines;
        let end = value.char_indices().nth(brief_lines * WIDTH).map_or(value.len(), |(end, _)| end);
        let words = value[..end].rmatch_indices(' ').map(|(end, _)| &value[..end]);
        let items = words.clone().filter(|start| start.ends_with([',', ';']));
        let shorter = items.chain(words).map(|start| wrap(&format!("{start} …")));
        text.extend(std::iter::once(wrap(value)).chain(shorter).find(fits));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_ends_after_an_item() {
        let row = |detail: Detail, lines| {
            let mut text = String::new();
            detail.row(&mut text, "faults", &"µs of pause 12, ".repeat(20), lines);
            text
        };
        assert_eq!(row(Detail::Brief, 0), "");
        assert_eq!(row(Detail::Brief, 1), format!("  faults      {}…\n", "µs of pause 12, ".repeat(5)));
        assert_eq!(row(Detail::Full, 0).matches("pause").count(), 20);
    }
}
