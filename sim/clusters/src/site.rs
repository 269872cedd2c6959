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
        let site = Arc::new(Self { disks: worker::prepare(&plan::of_nodes(cluster, &paths))?, paths, files, hashes });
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
    is_built_in(one) == is_built_in(other) && *one == Cluster { client: one.client.clone(), ..other.clone() }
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
            folder.join(name)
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
    let prefix = program.parent().filter(|directory| directory.ends_with("bin")).and_then(Path::parent);
    prefix.filter(|prefix| prefix.join("lib").is_dir()).unwrap_or(program)
}

pub(crate) fn real(path: &Path) -> Result<PathBuf, Error> {
    path.canonicalize().map_err(unreadable(path))
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |cause| Error::Unreadable { path: path.to_owned(), cause }
}
