//! Keeps a [`State`] in a directory, and merges such directories.
//!
//! `state.json` has the format, a checksum, and the state. `groups/ID.json` and `groups/ID.html` are the trace and the report of a
//! group, and `index.html` is the page. A process holds the file `lock` while it uses the directory.
//!
//! Each file is synced under a temporary name, and then renamed. A trace is written before the state that names it, and removed
//! after the state that drops it. So a kill at any moment leaves a state whose traces exist.

#![expect(clippy::disallowed_types, reason = "keeps real files, outside of any universe")]

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use commands::files;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::{Excuses, LastSweep, Review, State};
use crate::host::WallClock;
use crate::saved::Saved;

/// The format that this version writes. Format 1 lacks only the inputs and the accounts, which have defaults.
const FORMAT: u32 = 2;

const STATE: &str = "state.json";
pub(super) const PAGE: &str = "index.html";
const GROUPS: &str = "groups";
const LOCK: &str = "lock";
const TEMPORARY: &str = "writing.tmp";

/// A merge or `--from` holds a lock only for a moment, and that is waited for.
const LOCK_PATIENCE: Duration = Duration::from_secs(2);

pub(super) fn trace_name(id: &str) -> String {
    format!("{GROUPS}/{id}.json")
}

pub(super) fn report_name(id: &str) -> String {
    format!("{GROUPS}/{id}.html")
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored<State> {
    format: u32,
    checksum: String,
    state: State,
}

/// What states and traces of all formats have.
#[derive(Deserialize)]
struct Header {
    format: u32,
}

/// It covers the data and not the bytes, so a checkout may change the ends of the lines.
fn checksum(state: &State) -> String {
    format!("{:016x}", xxh3_64(&serde_json::to_vec(state).expect("a state is valid JSON")))
}

pub(crate) struct Directory {
    pub(super) path: PathBuf,
    pub(super) state: State,
    _lock: Option<File>,
}

impl Directory {
    /// Opens a directory for a sweep or a merge, and creates it if necessary. All its groups are known from now on.
    pub fn open(path: &Path) -> anyhow::Result<Self> {
        let unwritable = || format!("cannot write the state directory {}", path.display());
        fs::create_dir_all(path).with_context(unwritable)?;
        refuse_foreign(path)?;
        let lock = File::options().create(true).append(true).open(path.join(LOCK)).with_context(unwritable)?;
        acquire(path, || lock.try_lock())?;
        let mut directory = Self { path: path.into(), state: load(path)?, _lock: Some(lock) };
        if !path.join(STATE).exists() {
            directory.save()?;
        }
        directory.know_all_groups();
        Ok(directory)
    }

    /// Opens a directory without writing to it.
    fn read(path: &Path) -> anyhow::Result<Self> {
        refuse_foreign(path)?;
        let lock = File::open(path.join(LOCK)).ok();
        if let Some(lock) = &lock {
            acquire(path, || lock.try_lock_shared())?;
        }
        Ok(Self { path: path.into(), state: load(path)?, _lock: lock })
    }

    /// Whether writing to a path would replace a file of the state.
    pub fn owns(&self, path: &Path) -> bool {
        let of_groups = self.state.groups.keys().flat_map(|id| [trace_name(id), report_name(id)]);
        of_groups.chain([STATE, PAGE, LOCK].map(String::from)).any(|name| files::are_same(path, &self.path.join(name)))
    }

    fn know_all_groups(&mut self) {
        for group in self.state.groups.values_mut() {
            group.is_new = false;
        }
    }

    /// A state belongs to one subject from its first seed on.
    pub(super) fn claim_for(&mut self, subject: &str) -> anyhow::Result<()> {
        ensure!(
            self.state.revisions.is_empty() || self.state.subject == subject,
            "{} remembers sweeps of `{}`, and not of `{subject}`: use a state directory for each set of options",
            self.path.display(),
            self.state.subject
        );
        self.state.subject = subject.into();
        Ok(())
    }

    /// Takes in what another directory knows, before a sweep.
    pub fn continue_from(&mut self, other: &Path) -> anyhow::Result<()> {
        self.take_in(other)?;
        self.know_all_groups();
        Ok(())
    }

    /// Merges other directories into this one. Without `partial`, a missing shard is a problem.
    pub fn merge(mut self, others: &[PathBuf], partial: bool, excuses: &Excuses) -> anyhow::Result<Review> {
        let played_before = self.state.played();
        let known: BTreeSet<String> = self.state.groups.keys().cloned().collect();
        let mut sweeps = Vec::from_iter(self.state.last_sweep.take().filter(|sweep| sweep.shard.of() > 1));
        for other in others {
            sweeps.extend(self.take_in(other)?);
        }
        // A shard that was started twice takes its own groups for known. Only an empty directory must rely on the shards.
        if played_before > 0 {
            for (id, group) in &mut self.state.groups {
                group.is_new = !known.contains(id);
            }
        }
        let played = self.state.played() - played_before;
        self.tidy_and_save()?;
        self.review(played, &sweeps, partial, excuses)
    }

    fn take_in(&mut self, path: &Path) -> anyhow::Result<Option<LastSweep>> {
        if files::are_same(&path.join(STATE), &self.path.join(STATE)) {
            return Ok(None);
        }
        let other = Self::read(path)?;
        if !other.state.revisions.is_empty() {
            self.claim_for(&other.state.subject).with_context(|| format!("cannot merge {}", path.display()))?;
        }
        for (id, group) in other.state.groups.iter().filter(|(_, group)| group.example.trace_bytes.is_some()) {
            let (rank, own_rank) = (group.example.rank(), self.state.groups.get(id).map(|own| own.example.rank()));
            if own_rank.as_ref().is_none_or(|own| rank < *own) {
                self.write_trace(id, &files::read(&path.join(trace_name(id)))?)?;
            }
            if own_rank.is_none_or(|own| rank <= own) && other.has_report(id) && !self.has_report(id) {
                self.write(&report_name(id), &files::read(&path.join(report_name(id)))?)?;
            }
        }
        let last_sweep = other.state.last_sweep;
        self.state.merge(other.state);
        Ok(last_sweep)
    }

    pub(super) fn has_report(&self, id: &str) -> bool {
        self.path.join(report_name(id)).is_file()
    }

    /// Also removes the report of the old trace.
    pub(super) fn write_trace(&self, id: &str, trace: &[u8]) -> anyhow::Result<()> {
        files::remove(&self.path.join(report_name(id)))?;
        self.write(&trace_name(id), trace)
    }

    pub(super) fn save(&self) -> anyhow::Result<()> {
        let stored = Stored { format: FORMAT, checksum: checksum(&self.state), state: &self.state };
        self.write(STATE, (serde_json::to_string_pretty(&stored)? + "\n").as_bytes())
    }

    /// Reports are the largest files, so only open groups keep theirs.
    pub(super) fn tidy_and_save(&mut self) -> anyhow::Result<()> {
        let forgotten = self.state.forget_the_old();
        self.save()?;
        let closed = self.state.groups.iter().filter(|(_, group)| !group.is_open()).map(|(id, _)| report_name(id));
        for name in forgotten.iter().flat_map(|id| [trace_name(id), report_name(id)]).chain(closed) {
            files::remove(&self.path.join(name))?;
        }
        Ok(())
    }

    /// Judges the state, and writes its page.
    pub(super) fn review(
        &self,
        played: u64,
        sweeps: &[LastSweep],
        partial: bool,
        excuses: &Excuses,
    ) -> anyhow::Result<Review> {
        let review = Review::of(self, played, sweeps, partial, excuses);
        self.write(PAGE, review.page().as_bytes())?;
        Ok(review)
    }

    pub(super) fn write(&self, name: &str, content: &[u8]) -> anyhow::Result<()> {
        let (path, temporary) = (self.path.join(name), self.path.join(TEMPORARY));
        let write = || -> io::Result<()> {
            fs::create_dir_all(path.parent().expect("it is within the directory"))?;
            let mut file = File::create(&temporary)?;
            file.write_all(content)?;
            file.sync_data()?;
            fs::rename(&temporary, &path)
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    }
}

fn refuse_foreign(path: &Path) -> anyhow::Result<()> {
    let entries = fs::read_dir(path).with_context(|| format!("cannot read the state directory {}", path.display()))?;
    let mut names = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
    let foreign =
        names.find(|name| !name.starts_with('.') && ![LOCK, TEMPORARY, "lost+found"].contains(&name.as_str()));
    if let Some(name) = foreign.filter(|_| !path.join(STATE).exists()) {
        bail!("{} has `{name}` but no {STATE}: name a state directory, or a new or empty one", path.display());
    }
    Ok(())
}

/// Some file systems of clusters have no locks at all, which must not prevent a sweep.
fn acquire(path: &Path, try_lock: impl Fn() -> Result<(), TryLockError>) -> anyhow::Result<()> {
    let clock = WallClock::start();
    while matches!(try_lock(), Err(TryLockError::WouldBlock)) {
        ensure!(
            clock.elapsed() < LOCK_PATIENCE,
            "another sweep or merge is using {}: wait for it, or give each shard a directory of its own",
            path.display()
        );
        std::thread::park_timeout(Duration::from_millis(50));
    }
    Ok(())
}

fn load(directory: &Path) -> anyhow::Result<State> {
    let path = directory.join(STATE);
    if !path.exists() {
        return Ok(State::default());
    }
    let damaged =
        |path: &Path| format!("{} is damaged (restore it, or begin again with an empty directory)", path.display());
    let file = Saved::read(&path)?;
    let Header { format } = serde_json::from_slice(file.json()).with_context(|| damaged(&path))?;
    ensure!(
        (1..=FORMAT).contains(&format),
        "{} has format {format}, but this version reads formats 1 to {FORMAT}: use a newer version",
        path.display()
    );
    let stored: Stored<State> = serde_json::from_slice(file.json()).with_context(|| damaged(&path))?;
    ensure!(stored.checksum == checksum(&stored.state), "{}: the checksum does not fit", damaged(&path));
    for (id, group) in &stored.state.groups {
        // An id becomes the name of a file.
        ensure!(id.bytes().all(|byte| byte.is_ascii_hexdigit()), "{}: {id:?} is no id of a group", damaged(&path));
        if group.example.trace_bytes.is_some() {
            let trace = Saved::read(&directory.join(trace_name(id)))?;
            serde_json::from_slice::<Header>(trace.json()).with_context(|| damaged(trace.path()))?;
        }
    }
    Ok(stored.state)
}
