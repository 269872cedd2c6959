//! Shows a directory at a fixed path, from which `..` still leads to its neighbours.
//!
//! For `/home/ann/db`, the fixed path ends in `/_/_/_`. The last `_` is `db`. The one before stands for `ann`, and has a mount
//! for each entry of that directory, and so on.

use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::mounts::{entries, handle, show, show_entry};
use super::{ROOT, View, WORKING_DIRECTORY};

/// How many ancestors a relative path can reach.
const ANCESTORS: usize = 7;

/// An ancestor with more entries gets symbolic links, which cost less than mounts. But `cp -r` and `find` do not follow them.
const MAX_MOUNTS: usize = 256;

impl View {
    /// Returns the fixed path, which depends only on `name`.
    pub(super) fn relocate(&mut self, directory: &Path, name: &str) -> io::Result<PathBuf> {
        let fixed: PathBuf = [ROOT, name].into_iter().chain(["_"; ANCESTORS]).collect();
        show(&handle(directory)?, &fixed)?;
        self.real_paths.insert(fixed.clone(), directory.into());
        for (stand_in, ancestor) in fixed.ancestors().zip(directory.ancestors()).skip(1).take(ANCESTORS) {
            let names = entries(ancestor);
            let has_links = ancestor == "/" || names.len() > MAX_MOUNTS;
            for name in names.iter().filter(|name| *name != "_") {
                let (real, path) = (ancestor.join(name), stand_in.join(name));
                if has_links || real == Path::new(ROOT) { symlink(real, path) } else { show_entry(&real, &path) }?;
            }
            self.real_paths.insert(stand_in.into(), ancestor.into());
        }
        Ok(fixed)
    }
}

/// A path as the user knows it: from the working directory, if the run has reached it from there.
pub(super) fn relative(path: &Path) -> PathBuf {
    let mut starts = Path::new(WORKING_DIRECTORY).ancestors().take(ANCESTORS + 1).enumerate();
    match starts.find_map(|(steps, start)| Some((steps, path.strip_prefix(start).ok()?))) {
        Some((0, rest)) => Path::new(".").join(rest),
        Some((steps, rest)) => Path::new(&"../".repeat(steps)).join(rest),
        None => path.into(),
    }
}
