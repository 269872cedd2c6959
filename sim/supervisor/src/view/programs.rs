//! Offers the programs of the user's `PATH` in one that is the same for all users.
//!
//! Its first directory is empty at first. Just before a program looks for a name in it, the tracer searches the user's
//! directories, relocates the installation that has the name, and adds a link. So unused directories do not change a run.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use super::{ROOT, View};
use crate::error::{Context, Error};

/// The variable of a run: `LINKS`, and then `SYSTEM_PATH`.
pub const PATH: &str = "/run/sim/bin:/usr/local/bin:/usr/bin:/bin";
pub(super) const LINKS: &str = "/run/sim/bin";
pub const SYSTEM_PATH: [&str; 3] = ["/usr/local/bin", "/usr/bin", "/bin"];

/// Package managers install here, at the same paths on all machines.
const FIXED_ALREADY: [&str; 5] = ["/bin", "/nix", "/sbin", "/usr", ROOT];

pub fn is_executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

/// A script finds its neighbours by `$0`, and Python its virtual environment. Neither follows a link for that.
pub fn needs_own_path(program: &Path) -> bool {
    let mut start = [0; 2];
    let is_script = File::open(program).and_then(|mut file| file.read_exact(&mut start)).is_ok() && &start == b"#!";
    is_executable(program) && (is_script || program.with_file_name("../pyvenv.cfg").exists())
}

fn link(program: &Path, path: &Path) -> io::Result<()> {
    if !needs_own_path(program) {
        return symlink(program, path);
    }
    let quoted = shlex::bytes::try_quote(program.as_os_str().as_bytes()).map_err(io::Error::other)?;
    fs::write(path, [b"#!/bin/sh\nexec ", &*quoted, b" \"$@\"\n"].concat())?;
    fs::set_permissions(path, Permissions::from_mode(0o755))
}

impl View {
    /// Searches a name as a shell does, and returns its fixed path.
    pub fn find_program(&mut self, name: &OsStr) -> Result<Option<PathBuf>, Error> {
        let first = |fits: fn(&Path) -> bool| self.search.iter().position(|directory| fits(&directory.join(name)));
        // The command `.` also takes a file that is not executable.
        let Some(position) = first(is_executable).or_else(|| first(Path::is_file)) else { return Ok(None) };
        self.fix_directory(position)?;
        Ok(Some(self.search[position].join(name)))
    }

    fn fix_directory(&mut self, position: usize) -> Result<(), Error> {
        let directory = self.search[position].clone();
        if !FIXED_ALREADY.iter().any(|fixed| directory.starts_with(fixed)) {
            self.installations += 1;
            // Some programs look for the name `bin` in their own path.
            let prefix = directory.parent().filter(|_| directory.ends_with("bin"));
            let fixed = self.relocate(prefix.unwrap_or(&directory), &format!("program{}", self.installations));
            let fixed = fixed.doing(format_args!("give {} a fixed path", directory.display()))?;
            self.search[position] = if prefix.is_some() { fixed.join("bin") } else { fixed };
        }
        Ok(())
    }

    /// Call it before a program looks at a path.
    pub fn offer(&mut self, path: &Path) -> Result<(), Error> {
        let is_missing = path.parent() == Some(LINKS.as_ref()) && path.symlink_metadata().is_err();
        let Some(name) = path.file_name().filter(|_| is_missing) else { return Ok(()) };
        let Some(program) = self.find_program(name)? else { return Ok(()) };
        let mut of_system = SYSTEM_PATH.iter().map(|directory| Path::new(directory).join(name));
        if of_system.find(|file| is_executable(file)).is_some_and(|file| file == program) {
            return Ok(());
        }
        link(&program, path).doing(format_args!("offer {} in PATH", name.display()))
    }

    /// Relocates all directories now, because the hosts of a cluster do not see later mounts. Also offers these programs, even
    /// if the system has them.
    pub fn install(&mut self, names: &BTreeSet<String>) -> Result<(), Error> {
        for name in names {
            let program = self.find_program(name.as_ref())?.ok_or("no searched directory has it");
            let program = program.doing(format_args!("find {name}"))?;
            link(&program, &Path::new(LINKS).join(name)).doing(format_args!("offer {name} in PATH"))?;
        }
        (0..self.search.len()).try_for_each(|position| self.fix_directory(position))
    }
}
