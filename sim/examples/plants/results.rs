//! The file `tools/plants/results.tsv`: a line for each bug, with its figures and the method that has measured them.
//!
//! Tabs separate the fields, and `-` stands for a missing value. `tools/plants/table` reads the file too.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};

use crate::hunt::Found;

const FIGURES: [&str; 7] = ["found", "searches", "seeds", "cpu_s", "found_as", "size", "named"];
const METHOD: [&str; 5] = ["tools", "first_seed", "limit_s", "shrink_s", "conditions"];
const MISSING: &str = "-";

/// The fields after the name of each bug: first its [`FIGURES`], and then its [`METHOD`].
#[derive(Default)]
pub struct Results(BTreeMap<String, Vec<String>>);

impl Results {
    pub fn load(path: &Path) -> anyhow::Result<Self> {
        let text = fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        ensure!(text.starts_with(&header()), "{} must begin with the line {:?}", path.display(), header());
        let mut results = Self::default();
        for (number, line) in (1..).zip(text.lines()).skip(1) {
            let mut fields: Vec<String> = line.split('\t').map(str::to_string).collect();
            let expected = 1 + FIGURES.len() + METHOD.len();
            ensure!(fields.len() == expected, "{}:{number}: a line needs {expected} fields", path.display());
            results.0.insert(fields.remove(0), fields);
        }
        Ok(results)
    }

    pub fn save(&self, path: &Path) -> anyhow::Result<()> {
        let mut text = header();
        for (bug, fields) in &self.0 {
            text.extend([bug, "\t", &fields.join("\t"), "\n"]);
        }
        fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
    }

    pub fn replace(&mut self, row: &Row, method: &Method) {
        self.0.insert(row.bug.clone(), row.fields().into_iter().chain(method.fields()).collect());
    }

    /// Whether at least one search has found the bug.
    pub fn was_found(&self, bug: &str) -> bool {
        self.0.get(bug).is_some_and(|fields| fields[0] != "0")
    }

    pub fn describe(&self, bug: &str) -> Option<String> {
        Some(describe(self.0.get(bug)?.first_chunk()?))
    }
}

fn header() -> String {
    format!("bug\t{}\t{}\n", FIGURES.join("\t"), METHOD.join("\t"))
}

/// The figures of a bug as cells of a table, for people.
fn describe([found, searches, others @ ..]: &[String; FIGURES.len()]) -> String {
    format!("| {found}/{searches} | {} |", others.join(" | "))
}

fn or_missing(text: String) -> String {
    if text.is_empty() { MISSING.to_string() } else { text }
}

/// How bugs are searched for.
pub struct Method {
    pub tools: Vec<&'static str>,
    pub first_seed: u64,
    pub limit_s: u64,
    pub shrink_s: u64,
    /// What sets the universes apart from those of a plain sweep.
    pub conditions: Vec<String>,
}

impl Method {
    fn fields(&self) -> [String; METHOD.len()] {
        [
            self.tools.join(", "),
            self.first_seed.to_string(),
            self.limit_s.to_string(),
            self.shrink_s.to_string(),
            or_missing(self.conditions.join(", ")),
        ]
    }
}

/// The figures of one bug.
pub struct Row {
    pub bug: String,
    /// How many of the searches have found the bug.
    found: usize,
    searches: usize,
    /// Of the median search.
    seeds: u64,
    /// Of the median search; `None` if most searches found nothing.
    pub cpu_s: Option<f64>,
    signature: String,
    size: Option<[usize; 3]>,
    /// Whether the report names a function that the patch changes; `None` if nothing has failed.
    named: Option<bool>,
}

impl Row {
    pub fn new(bug: &str, found: &Found, patch: &str) -> Self {
        let mut searches = found.searches.clone();
        // Searches that found nothing come last.
        searches.sort_by_key(|search| (!search.found, search.cpu_us));
        let median = &searches[searches.len() / 2];
        let hits = searches.iter().filter(|search| search.found).count();
        let is_named = changed_functions(patch).iter().any(|function| found.report.contains(&format!("`{function}`")));
        Self {
            bug: bug.to_string(),
            found: hits,
            searches: searches.len(),
            seeds: median.seeds,
            cpu_s: median.found.then_some(median.cpu_us as f64 / 1e6),
            signature: found.signature.clone(),
            size: found.size,
            named: (hits > 0).then_some(is_named),
        }
    }

    pub fn describe(&self) -> String {
        describe(&self.fields())
    }

    fn fields(&self) -> [String; FIGURES.len()] {
        let cpu = self.cpu_s.map(|cpu| format!("{cpu:.1}"));
        let size = self.size.map(|[nodes, operations, faults]| format!("{nodes} / {operations} / {faults}"));
        let named = self.named.map(|named| if named { "yes" } else { "no" });
        [
            self.found.to_string(),
            self.searches.to_string(),
            self.seeds.to_string(),
            or_missing(cpu.unwrap_or_default()),
            or_missing(self.signature.clone()),
            or_missing(size.unwrap_or_default()),
            named.unwrap_or(MISSING).to_string(),
        ]
    }
}

/// The functions in which a patch changes code. The line `@@` of a hunk names the last function that begins before the
/// hunk, but another function can begin within it.
fn changed_functions(patch: &str) -> Vec<&str> {
    let mut functions = Vec::new();
    let mut current = None;
    for line in patch.lines().skip_while(|line| !line.starts_with("diff ")) {
        let code = line.get(1..).unwrap_or_default().trim();
        if line.starts_with("diff ") {
            current = None;
        } else if !code.starts_with("//") {
            if let Some((_, rest)) = code.split_once("fn ") {
                current = rest.split(['(', '<']).next();
            }
            // A patch that adds a function also adds an empty line, and perhaps the brace of the function before.
            if line.starts_with(['+', '-']) && !matches!(code, "" | "}") {
                functions.extend(current);
            }
        }
    }
    functions
}
