//! Keeps the disks of the last setups between commands, because `initdb` takes longer than several runs.
//!
//! An entry is named by a hash of the plan and of this program. It is used only while each file that its setup has opened has the
//! same hash.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use xxhash_rust::xxh3::xxh3_128;

use super::{Plan, Prepared, prepare};
use crate::cache::{self, Cache};
use crate::dependencies::hash;
use crate::error::{Context, Error};
use crate::worker::OWN;

/// An entry of PostgreSQL has about 10 MB.
const MAX_ENTRIES: usize = 8;

/// The hashes of the opened files, and the disks.
type Entry = (BTreeMap<PathBuf, String>, Prepared);

/// Like [`prepare`], but may return the result of an earlier process. So the setups must not depend on a file that they look at
/// without opening it.
pub fn prepare_once(plan: &Plan) -> Result<Prepared, Error> {
    let what = "keep the result of the setup in $TMPDIR";
    let cache = Cache::open("setups").doing(what)?;
    let program = fs::metadata(OWN).doing(what)?;
    let key = postcard::to_stdvec(&(plan, program.ino(), program.len(), program.mtime(), program.mtime_nsec()));
    let path = cache.path().join(format!("{:032x}", xxh3_128(&key.doing(what)?)));
    let is_current = |(hashes, _): &Entry| hashes.iter().all(|(file, old)| hash(file).is_ok_and(|new| new == *old));
    // An entry that cannot be read is made again.
    let kept = fs::read(&path).ok().and_then(|bytes| postcard::from_bytes::<Entry>(&bytes).ok());
    if let Some((_, prepared)) = kept.filter(is_current) {
        return Ok(prepared);
    }
    let prepared = prepare(plan)?;
    let hashes = prepared.opened.real_paths().filter(|file| file.is_file());
    let entry: Entry = (hashes.filter_map(|file| Some((file.to_owned(), hash(file).ok()?))).collect(), prepared);
    let bytes = postcard::to_stdvec(&entry).doing(what)?;
    cache::remove(&path).and_then(|()| make_room(&cache)).doing(what)?;
    cache.publish(&path, |file| file.write_all(&bytes)).doing(what)?;
    Ok(entry.1)
}

fn make_room(cache: &Cache) -> io::Result<()> {
    let dated = |entry: fs::DirEntry| Some((entry.metadata().ok()?.modified().ok()?, entry.path()));
    let mut entries: Vec<_> = fs::read_dir(cache.path())?.flatten().filter_map(dated).collect();
    entries.sort();
    entries.iter().rev().skip(MAX_ENTRIES - 1).try_for_each(|(_, path)| cache::remove(path))
}
