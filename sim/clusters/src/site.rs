//! A cluster on this machine: where its programs are, their hashes, and the disks that its setups leave.
//!
//! A trace has only the names of its programs, which are searched again at each replay. So another `PATH` tries a failure on
//! another release.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use commands::Progress;
use sim_supervisor::dependencies::hash;
use sim_supervisor::view::{SYSTEM_PATH, conda, is_executable};

use crate::cluster::{Client, Cluster};
use crate::error::Error;
use crate::timeline::printable;
use crate::{plan, worker};

/// By the name of the program.
pub(crate) type Hashes = BTreeMap<String, String>;
type Files = BTreeMap<String, PathBuf>;

pub(crate) struct Site {
    pub paths: Paths,
    files: Files,
    pub hashes: Hashes,
    pub disks: worker::Disks,
}

#[derive(Default)]
pub(crate) struct Paths {
    pub folder: PathBuf,
    /// The directories of the user's `PATH` that have the programs.
    pub search: Vec<PathBuf>,
    /// What a run must see, even below `/tmp`.
    pub shown: Vec<PathBuf>,
    /// This program, which is also the built-in client.
    pub own: PathBuf,
}

impl Site {
    /// Only the first call for a cluster does the work.
    pub fn of(cluster: &Cluster) -> Result<Arc<Self>, Error> {
        static KNOWN: Mutex<Vec<(Cluster, Arc<Site>)>> = Mutex::new(Vec::new());
        let mut known = KNOWN.lock().expect("a panic ends the program");
        if let Some((_, site)) = known.iter().find(|(other, _)| have_same_site(other, cluster)) {
            return Ok(Arc::clone(site));
        }
        let _progress = Progress::new(1, "clusters set up", None);
        let (paths, files) = find(cluster)?;
        let hashes = hash_all(&files, &paths)?;
        // Any other setup may depend on a file that it looks at without opening it.
        let is_kept = cluster.file_on_postgres().is_some_and(|file| !file.has_migration());
        let site = Arc::new(Self {
            disks: worker::prepare(&plan::of_setups(cluster, &paths), is_kept)?,
            paths,
            files,
            hashes,
        });
        known.push((cluster.clone(), Arc::clone(&site)));
        Ok(site)
    }

    /// The names of the programs that have other hashes here.
    pub fn changed(&self, hashes: &Hashes) -> Vec<String> {
        let changed = self.hashes.iter().filter(|(name, hash)| hashes.get(*name) != Some(hash));
        // Older traces have the hash of the file as conda has installed it.
        let changed = changed.filter(|(name, _)| hash(&self.files[*name]).ok().as_ref() != hashes.get(*name));
        changed.map(|(name, _)| printable(name)).collect()
    }
}

/// The options of a client do not matter for the setup, and the seed may draw them.
fn have_same_site(one: &Cluster, other: &Cluster) -> bool {
    let is_built_in = |cluster: &Cluster| matches!(cluster.client, Client::BuiltIn(_));
    is_built_in(one) == is_built_in(other)
        && one.file_on_postgres() == other.file_on_postgres()
        && *one == Cluster { client: one.client.clone(), ..other.clone() }
}

fn find(cluster: &Cluster) -> Result<(Paths, Files), Error> {
    // A trace may come from another machine.
    let folder = real(if cluster.folder.is_dir() { &cluster.folder } else { Path::new(".") })?;
    let mut search: Vec<PathBuf> = std::env::var_os("PATH").iter().flat_map(std::env::split_paths).collect();
    search.extend(cluster.path.iter().map(|directory| folder.join(directory)).chain(SYSTEM_PATH.map(PathBuf::from)));
    let mut search: Vec<PathBuf> = search.iter().filter_map(|directory| directory.canonicalize().ok()).collect();
    let (mut files, mut used, mut shown) = (Files::new(), BTreeSet::new(), BTreeSet::new());
    for name in &cluster.programs {
        let file = if name.contains('/') {
            let file = folder.join(name);
            if is_executable(&file) {
                let directory = real(&file.with_file_name("."))?;
                search.push(directory.clone());
                used.insert(directory.clone());
                shown.insert(directory);
            }
            file
        } else {
            let directory = search.iter().find(|directory| is_executable(&directory.join(name)));
            let hint = cluster.install.as_ref().map_or(String::new(), |how| format!("\n  {}", printable(how)));
            let directory = directory.ok_or(Error::Missing { name: name.clone(), hint })?;
            used.insert(directory.clone());
            shown.insert(directory.clone());
            directory.join(name)
        };
        let file = real(&file)?;
        if !file.is_file() {
            return Err(unreadable(&file)(io::Error::other("it is no regular file")));
        }
        shown.insert(installation(&file).to_owned());
        files.insert(name.clone(), file);
    }
    if let Some(file) = cluster.file().filter(|file| file.has_commands()) {
        // The commands of an application find all that they would find in the user's shell.
        for name in file.commands().filter_map(first_program) {
            let is_there = |directory: &PathBuf| is_executable(&directory.join(name));
            if if name.contains('/') { !is_there(&folder) } else { !search.iter().any(is_there) } {
                let hint = format!("\n  The commands of {} run in its folder.", printable(file.path()));
                return Err(Error::Missing { name: name.into(), hint });
            }
        }
        let of_user = std::env::var_os("PATH").iter().flat_map(std::env::split_paths).collect::<Vec<_>>();
        used.extend(of_user.iter().filter_map(|directory| directory.canonicalize().ok()));
        shown.extend(used.iter().map(|directory| prefix_of(directory).unwrap_or(directory).to_owned()));
    }
    search.retain(|directory| used.remove(directory));
    let own = real(Path::new(worker::OWN))?;
    if let Client::BuiltIn(_) = cluster.client {
        shown.insert(own.clone());
    }
    Ok((Paths { folder, search, shown: shown.into_iter().collect(), own }, files))
}

/// Hashes the programs as a run sees them, which is without the path of their installation.
fn hash_all(files: &Files, paths: &Paths) -> Result<Hashes, Error> {
    let prefixes = conda::prefixes(&paths.search)?;
    let hashes = files.iter().map(|(name, file)| {
        let copy = prefixes.iter().find_map(|prefix| prefix.copy_of(file));
        Ok((name.clone(), hash(copy.as_ref().unwrap_or(file)).map_err(unreadable(file))?))
    });
    hashes.collect()
}

/// A program in `PREFIX/bin` may need the libraries and data in `PREFIX`.
fn installation(program: &Path) -> &Path {
    program.parent().and_then(prefix_of).unwrap_or(program)
}

fn prefix_of(directory: &Path) -> Option<&Path> {
    directory.parent().filter(|prefix| directory.ends_with("bin") && prefix.join("lib").is_dir())
}

/// The program with which a command begins, unless that is an assignment, a word of the shell, or anything else that needs one.
fn first_program(command: &str) -> Option<&str> {
    const OF_SHELL: [&str; 15] = [
        ".", "case", "cd", "command", "eval", "exec", "exit", "export", "for", "if", "set", "trap", "umask", "until",
        "while",
    ];
    let is_plain = |word: &&str| word.chars().all(|c| c.is_alphanumeric() || "_-+./".contains(c));
    command.split_whitespace().next().filter(is_plain).filter(|word| !OF_SHELL.contains(word))
}

/// The real path of the folder that a file is in.
pub(crate) fn folder_of(file: &Path) -> Result<PathBuf, Error> {
    real(&file.with_file_name("."))
}

fn real(path: &Path) -> Result<PathBuf, Error> {
    path.canonicalize().map_err(unreadable(path))
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |cause| Error::Unreadable { path: path.to_owned(), cause }
}
