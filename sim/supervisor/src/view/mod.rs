//! The files that a run sees, at paths that are the same on all machines.
//!
//! A longer path takes more calls to resolve and more memory to keep, so it changes the order of threads. The working directory
//! and the programs therefore get *fixed paths* below `/run/sim`. Their real paths keep working.
//!
//! | module | what it does |
//! |---|---|
//! | `mounts` | makes the machine's files read-only, and adds those in memory |
//! | `relocation` | shows a directory and its ancestors at fixed paths |
//! | `programs` | offers the user's programs in a fixed `PATH` |
//! | `conda` | replaces the path that conda has written into its programs |
//! | `etc` | fixes users, host names and the loader's cache |

pub mod conda;
mod etc;
mod mounts;
mod programs;
mod relocation;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use nix::sys::statvfs::{FsFlags, statvfs};

pub(crate) use self::mounts::{ALLOW_NAMESPACES, BEGAN, arrange_host};
pub(crate) use self::programs::needs_own_path;
pub use self::programs::{PATH, SYSTEM_PATH, is_executable};
use crate::dependencies::Opened;
use crate::error::{Context, Error};
use crate::tree::Tree;

/// All fixed paths are below it.
const ROOT: &str = "/run/sim";

/// Where the programs find themselves.
pub const WORKING_DIRECTORY: &str = "/run/sim/work/_/_/_/_/_/_/_";

/// All paths are the real ones.
pub(crate) struct Files<'a> {
    pub working_directory: &'a Path,
    /// What stays visible in the directories that a run gets new.
    pub shown: &'a [PathBuf],
    /// The directories whose programs the run finds in [`PATH`].
    pub search: &'a [PathBuf],
    /// The data directories.
    pub disks: Vec<(&'a Path, &'a Tree)>,
}

#[derive(Default)]
pub(crate) struct View {
    /// Those of [`Files::search`], at their fixed paths as soon as they have some.
    search: Vec<PathBuf>,
    /// How many directories of programs were relocated.
    installations: usize,
    /// By the fixed paths.
    real_paths: BTreeMap<PathBuf, PathBuf>,
    /// All that the programs have opened or executed, by the paths within the run.
    pub opened: BTreeSet<PathBuf>,
}

impl View {
    /// Fills the new mount namespace of this process, and enters the working directory.
    pub fn arrange(files: &Files<'_>, prefixes: &[conda::Prefix]) -> Result<Self, Error> {
        let mut view = Self { search: files.search.to_vec(), ..Self::default() };
        let layers: Result<Vec<_>, _> = prefixes.iter().map(conda::Prefix::layers).collect();
        mounts::arrange(files)?;
        for (prefix, layers) in prefixes.iter().zip(layers.doing("open a conda prefix")?) {
            view.add_prefix(prefix, &layers).doing("give a conda prefix a fixed path")?;
        }
        view.relocate(files.working_directory, "work").doing("give the working directory a fixed path")?;
        etc::arrange(files).doing("give the run its own /etc")?;
        std::env::set_current_dir(WORKING_DIRECTORY).doing("enter the working directory")?;
        Ok(view)
    }

    /// Where the machine has a file of the run.
    pub fn real_path(&self, path: &Path) -> PathBuf {
        let real = path.ancestors().find_map(|fixed| {
            let rest = path.strip_prefix(fixed).ok()?;
            Some(self.real_paths.get(fixed)?.iter().chain(rest).collect())
        });
        real.unwrap_or_else(|| path.into())
    }

    /// The opened files, without those that can only be the run's own.
    pub fn inputs(&self) -> Opened {
        let working_directory = self.real_path(WORKING_DIRECTORY.as_ref());
        let is_read_only = |path: &Path| statvfs(path).is_ok_and(|mount| mount.flags().contains(FsFlags::ST_RDONLY));
        let mut inputs = Opened::default();
        for path in self.opened.iter().filter(|path| !etc::is_fixed(path)) {
            if path.starts_with(WORKING_DIRECTORY) || path.starts_with(&working_directory) || is_read_only(path) {
                inputs.insert(&relocation::relative(path), &self.real_path(path));
            }
        }
        inputs
    }
}
