//! The lines that have code, and whether they were executed.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::Context;

/// By the path from the project's root, and by the number of the line. `true` means executed.
#[derive(Clone, Debug, Default)]
pub struct Lines(BTreeMap<PathBuf, BTreeMap<usize, bool>>);

impl Lines {
    /// Reads the format of lcov, where `SF:path` begins a file and `DA:line,count` is one of its lines. Files outside of
    /// `root` are left out.
    pub fn of_lcov(text: &str, root: &Path) -> anyhow::Result<Self> {
        let (mut files, mut file) = (BTreeMap::<PathBuf, BTreeMap<usize, bool>>::new(), None);
        for record in text.lines() {
            if let Some(path) = record.strip_prefix("SF:") {
                file = Path::new(path).strip_prefix(root).ok().map(|path| files.entry(path.to_owned()).or_default());
            } else if let (Some(fields), Some(file)) = (record.strip_prefix("DA:"), &mut file) {
                let parsed = fields.split_once(',').and_then(|(line, count)| Some((line.parse().ok()?, count != "0")));
                let (line, is_executed) = parsed.with_context(|| format!("llvm-cov has written {record:?}"))?;
                *file.entry(line).or_default() |= is_executed;
            }
        }
        Ok(Self(files))
    }

    pub fn retain(&mut self, keeps: impl Fn(&Path) -> bool) {
        self.0.retain(|file, _| keeps(file));
    }

    /// Marks the lines that `other` has executed. Lines that only `other` knows are not added.
    pub fn add_executed(&mut self, other: &Self) {
        for (file, lines) in &mut self.0 {
            for (line, is_executed) in lines {
                *is_executed |= other.is_executed(file, *line);
            }
        }
    }

    pub fn files(&self) -> impl Iterator<Item = &Path> {
        self.0.keys().map(PathBuf::as_path)
    }

    pub fn is_executed(&self, file: &Path, line: usize) -> bool {
        self.count(file, line..=line).executed == 1
    }

    pub fn count(&self, file: &Path, range: RangeInclusive<usize>) -> Count {
        let lines = || self.0.get(file).into_iter().flat_map(|lines| lines.range(range.clone()));
        Count { all: lines().count(), executed: lines().filter(|(_, is_executed)| **is_executed).count() }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Count {
    pub all: usize,
    pub executed: usize,
}
