//! What a run takes from its machine: the files that it opens, the kernel, and limits that are too low.
//!
//! A trace records these, so that a replay which goes another way can name the cause. To hash the files can take longer than the
//! run. So a run only lists them, and this process remembers the list by the run's digest until a trace asks for it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use crate::tracer::Limits;

/// Settings that act within the kernel, where the supervisor cannot fix them.
const SETTINGS: [(&str, &str); 3] = [
    ("the kernel", "kernel/osrelease"),
    ("net.core.wmem_default", "net/core/wmem_default"),
    ("net.core.wmem_max", "net/core/wmem_max"),
];

/// Where the machine has the files of a run, by their names within the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Opened(BTreeMap<String, PathBuf>);

struct Runs {
    by_digest: BTreeMap<u64, Arc<Opened>>,
    /// Most runs of a sweep share one.
    lists: BTreeSet<Arc<Opened>>,
}

static RUNS: Mutex<Runs> = Mutex::new(Runs { by_digest: BTreeMap::new(), lists: BTreeSet::new() });

impl Opened {
    /// JSON cannot hold a path that is not UTF-8, so such a file is left out.
    pub(crate) fn insert(&mut self, name: &Path, real: &Path) {
        if let (Some(name), Some(real)) = (name.to_str(), real.to_str()) {
            self.0.insert(name.into(), real.into());
        }
    }

    pub(crate) fn real_paths(&self) -> impl Iterator<Item = &Path> {
        self.0.values().map(PathBuf::as_path)
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    fn of_run(digest: &str) -> Option<Arc<Self>> {
        let digest = u64::from_str_radix(digest, 16).ok()?;
        RUNS.lock().expect("a panic ends the program").by_digest.get(&digest).cloned()
    }

    /// The files of a [remembered](Self::remember) run. A directory is left out, because a sweep's own output can change it.
    pub fn files_of_run(digest: &str) -> Vec<PathBuf> {
        Self::of_run(digest)
            .iter()
            .flat_map(|opened| opened.0.values())
            .filter(|path| path.is_file())
            .cloned()
            .collect()
    }

    pub fn remember(mut self, digest: u64) {
        // The others were made by the run, or are devices.
        self.0.retain(|_, real| real.is_file() || real.is_dir());
        let mut runs = RUNS.lock().expect("a panic ends the program");
        let list = runs.lists.get(&self).cloned().unwrap_or_else(|| Arc::new(self));
        runs.lists.insert(Arc::clone(&list));
        runs.by_digest.insert(digest, list);
    }
}

/// Older traces have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Dependencies {
    machine: BTreeMap<String, String>,
    /// Their hashes.
    files: BTreeMap<String, String>,
}

impl Dependencies {
    /// `None` unless this process has [remembered](Opened::remember) a run with this digest.
    pub fn of_run(digest: &str) -> Option<Self> {
        let opened = Opened::of_run(digest)?;
        let files = opened.0.iter().filter_map(|(name, real)| Some((name.clone(), hash(real).ok()?)));
        Some(Self { machine: machine(), files: files.collect() })
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Sentences on how the run with this digest differs. The likeliest causes come first.
    pub fn differences(&self, digest: &str) -> Vec<String> {
        let Some(now) = Self::of_run(digest) else { return Vec::new() };
        if self.is_empty() {
            return vec!["the trace is of an older supervisor, and does not record its files and its machine".into()];
        }
        let changed = self.files.iter().filter(|(name, hash)| now.files.get(*name).is_some_and(|now| now != *hash));
        let mut lines: Vec<_> = changed.map(|(name, _)| format!("{name} has changed")).collect();
        for name in self.machine.keys().chain(now.machine.keys()).collect::<BTreeSet<_>>() {
            let [was, is] = [self, &now].map(|run| run.machine.get(name).map_or("as usual", String::as_str));
            lines.extend((was != is).then(|| format!("{name} was {was}, and is {is}")));
        }
        for (one, other, run) in [(self, &now, "the recorded run"), (&now, self, "this run")] {
            let only = one.files.keys().filter(|name| !other.files.contains_key(*name));
            lines.extend(only.map(|name| format!("only {run} has opened {name}")));
        }
        if lines.is_empty() {
            lines.push(
                "the files and the machine are the same: suspect another revision, an edited trace or --env".into(),
            );
        }
        lines.iter().map(|line| line.replace(char::is_control, "\u{fffd}")).collect()
    }
}

fn machine() -> BTreeMap<String, String> {
    let mut facts: BTreeMap<_, _> = Limits::shortfalls().collect();
    for (name, path) in SETTINGS {
        let value = fs::read_to_string(Path::new("/proc/sys").join(path));
        facts.extend(value.ok().map(|value| (name.into(), value.trim().into())));
    }
    facts
}

/// Of the bytes of a file, or of the names in a directory.
pub fn hash(path: &Path) -> io::Result<String> {
    let mut hasher = Xxh3::new();
    if path.is_dir() {
        let names = fs::read_dir(path)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<BTreeSet<_>>>()?;
        for name in names {
            hasher.update(&[name.as_encoded_bytes(), b"/"].concat());
        }
    } else {
        let (mut file, mut buffer) = (File::open(path)?, vec![0; 1 << 16]);
        while let length @ 1.. = file.read(&mut buffer)? {
            hasher.update(&buffer[..length]);
        }
    }
    Ok(format!("{:016x}", hasher.digest()))
}
