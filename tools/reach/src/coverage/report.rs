//! Sums up executed lines by directory, and lists the functions that no run enters.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Serialize;

use super::Run;
use super::functions::{Function, functions};
use super::lines::Lines;
use crate::percent;

#[derive(Serialize)]
pub struct Report {
    runs: Vec<Run>,
    /// Each has only its own files, and not those of the directories below it.
    directories: BTreeMap<PathBuf, Row>,
    total: Row,
    /// By file.
    never_entered: BTreeMap<PathBuf, Vec<String>>,
}

#[derive(Clone, Serialize)]
struct Row {
    lines: usize,
    /// How many of them each run has executed, in the order of [`Report::runs`].
    executed: Vec<usize>,
    executed_by_any: usize,
}

impl Report {
    /// `source` returns the text of a file.
    pub(super) fn new(runs: &[(Run, Lines)], source: impl Fn(&Path) -> anyhow::Result<String>) -> anyhow::Result<Self> {
        let mut any = runs.first().context("--of names nothing to run")?.1.clone();
        for (_, lines) in runs {
            any.add_executed(lines);
        }
        let empty = Row { lines: 0, executed: vec![0; runs.len()], executed_by_any: 0 };
        let (mut directories, mut total, mut never_entered) = (BTreeMap::new(), empty.clone(), BTreeMap::new());
        for file in any.files() {
            let count = |lines: &Lines| lines.count(file, 1..=usize::MAX);
            let directory =
                directories.entry(file.parent().unwrap_or(file).to_owned()).or_insert_with(|| empty.clone());
            for row in [directory, &mut total] {
                row.lines += count(&any).all;
                row.executed_by_any += count(&any).executed;
                row.executed.iter_mut().zip(runs).for_each(|(sum, (_, lines))| *sum += count(lines).executed);
            }
            let all = functions(&source(file)?).with_context(|| format!("cannot parse {}", file.display()))?;
            // A function without counted lines was not compiled: it belongs to a test, or to another platform.
            let is_missed = |function: &Function| {
                let count = any.count(file, function.lines.clone());
                count.all > 0 && count.executed == 0
            };
            let missed: Vec<String> = all.into_iter().filter(is_missed).map(|function| function.name).collect();
            if !missed.is_empty() {
                never_entered.insert(file.to_owned(), missed);
            }
        }
        Ok(Self { runs: runs.iter().map(|(run, _)| *run).collect(), directories, total, never_entered })
    }
}

impl fmt::Display for Report {
    /// The table comes last, so that it stays on the screen.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Functions that nothing enters: {}", self.never_entered.values().map(Vec::len).sum::<usize>())?;
        for (file, names) in &self.never_entered {
            writeln!(f, "  {}: {}", file.display(), names.join(", "))?;
        }
        write!(f, "\n{:<40}{:>7}", "directory", "lines")?;
        self.runs.iter().try_for_each(|run| write!(f, "{:>14}", run.name()))?;
        writeln!(f, "{:>14}", "any")?;
        let rows = self.directories.iter().map(|(directory, row)| (directory.as_path(), row));
        for (name, Row { lines, executed, executed_by_any }) in rows.chain([(Path::new("all"), &self.total)]) {
            write!(f, "{:<40}{lines:>7}", name.display())?;
            executed
                .iter()
                .chain([executed_by_any])
                .try_for_each(|count| write!(f, "{:>14}", percent(*count, *lines)))?;
            writeln!(f)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_add_up_and_only_compiled_functions_are_missed() {
        let source = "fn swept() {\n}\nfn queried() {\n}\nimpl A { fn missed() {\n} }\nfn of_a_test() {}\n";
        let run = |run, counts: [u8; 6]| {
            let lines: Vec<String> = (1..).zip(counts).map(|(line, count)| format!("DA:{line},{count}\n")).collect();
            let lcov = format!("SF:/std/vec.rs\nDA:1,1\nSF:/repo/engine/a.rs\n{}end_of_record\n", lines.concat());
            (run, Lines::of_lcov(&lcov, Path::new("/repo")).unwrap())
        };
        let runs = [run(Run::Sweep, [9, 9, 0, 0, 0, 0]), run(Run::Differential, [1, 0, 1, 0, 0, 0])];
        let text = Report::new(&runs, |_| Ok(source.into())).unwrap().to_string();
        let lines: Vec<String> =
            text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        let expected = [
            "Functions that nothing enters: 1",
            "engine/a.rs: missed",
            "",
            "directory lines sweep differential any",
            "engine 6 33.3 % 33.3 % 50.0 %",
            "all 6 33.3 % 33.3 % 50.0 %",
        ];
        assert_eq!(lines, expected);
    }
}
