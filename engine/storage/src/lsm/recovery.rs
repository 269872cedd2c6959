//! Opens a store: finds the state that the last process has left, and makes it durable.
//!
//! ```text
//! read the manifest --> open its tables --> replay its log --> remove all files that it does not name
//! ```
//!
//! Files are removed last, so a damaged store stays as it is. For example, a crash in a flush of the memtable leaves
//! `table.8` and `wal.9`, while the manifest still names `wal.5`. Recovery replays `wal.5`, and removes the two.
//!
//! Recovery reads only the summaries of the tables. A damaged block is found later, by a read, which ends the process and
//! leaves the file `damage`. The next start then reads all blocks, and fails if the damage is still there. Otherwise a
//! node would start and fail for ever, and never replace its store.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::compaction::Shrink;
use super::count::Live;
use super::directory::{DAMAGE, Directory, MANIFEST, NEW_MANIFEST, TABLE, WAL, corrupt, is_numbered, number_in};
use super::levels::{Levels, is_run};
use super::manifest::Manifest;
use super::table::{Extent, Table};
use super::tree::Tree;
use super::wal::Wal;
use super::{Lsm, LsmOptions};
use crate::Error;
use crate::checks::Model;
use crate::health::Health;
use engine_base::disk::{Disk, File};

pub(super) fn recover<D: Disk>(
    mut directory: Directory<D>,
    lock: D::Lock,
    options: LsmOptions,
) -> Result<Lsm<D>, Error> {
    if !directory.has(MANIFEST)? {
        create(&mut directory, options)?;
    }
    let (manifest, names) = (Manifest::read(&directory)?, directory.names()?);
    directory.note_manifest(&manifest);
    let levels = open_tables(&directory, &manifest)?;
    if directory.has(DAMAGE)? {
        levels.tables().try_for_each(|table| table.check())?;
    }
    let mut tree = Tree::new(levels, manifest.live, options.cache_bytes);
    let mut logged = 0;
    let wal = Wal::recover(&mut directory, manifest.wal, options.compression, |entries| {
        logged += entries.len();
        tree.apply(entries)
    })?;
    let tables = tree.levels.tables().map(|table| table.extent.id.name(TABLE));
    remove_others(&directory, &names, &tables.chain([wal.id.name(WAL)]).collect())?;
    directory.next_number = 1 + tree.levels.tables().map(|table| table.number()).fold(wal.id.number, u64::max);
    wal.check_flushed();
    Ok(Lsm {
        model: Model::if_checking(tree.live.keys()),
        health: Arc::new(Health::new(directory.path(MANIFEST))),
        directory,
        options,
        tree,
        wal,
        in_tables: manifest.live,
        logged,
        retry_at: 0,
        flush: None,
        job: None,
        may_be_due: true,
        shrink: Shrink::Idle,
        entries: Vec::new(),
        record: Vec::new(),
        _lock: lock,
    })
}

/// Creates an empty store, unless there are files that have lost their manifest.
fn create<D: Disk>(directory: &mut Directory<D>, options: LsmOptions) -> Result<(), Error> {
    let names = directory.names()?;
    let table = names.iter().find(|name| number_in(name, TABLE).is_some());
    if let Some(name) = table.or(used_log(directory, &names)?) {
        return Err(corrupt(&directory.path(MANIFEST), 0, format!("the file is missing, but there is {name}")));
    }
    directory.require_new()?;
    remove_others(directory, &names, &BTreeSet::new())?;
    let mut wal = Wal::create(directory, options.compression)?;
    wal.begin_with(directory, &[])?;
    Manifest::of(Live::default(), wal.id, &Levels::<D>(Vec::new())).write(directory)
}

/// A log that is not empty. The first log gets records only after a durable manifest has named it.
fn used_log<'a, D: Disk>(directory: &Directory<D>, names: &'a [String]) -> Result<Option<&'a String>, Error> {
    for name in names.iter().filter(|name| number_in(name, WAL).is_some()) {
        if !directory.open(name)?.is_empty()? {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

fn open_tables<D: Disk>(directory: &Directory<D>, manifest: &Manifest) -> Result<Levels<D>, Error> {
    let open_run = |extents: &Vec<Extent>| {
        let tables = extents.iter().map(|extent| Table::open(directory, *extent).map(Arc::new));
        let tables = tables.collect::<Result<Vec<_>, _>>()?;
        if !is_run(&tables) {
            return Err(corrupt(&directory.path(MANIFEST), 0, "the tables of a run overlap"));
        }
        Ok(tables.into())
    };
    manifest.levels.iter().map(|runs| runs.iter().map(open_run).collect()).collect::<Result<_, _>>().map(Levels)
}

/// Removes what is left of interrupted work. This is durable, because the names will be used again.
fn remove_others<D: Disk>(directory: &Directory<D>, names: &[String], keep: &BTreeSet<String>) -> Result<(), Error> {
    let is_ours = |name: &str| is_numbered(name) || [NEW_MANIFEST, DAMAGE].contains(&name);
    for name in names.iter().filter(|name| is_ours(name) && !keep.contains(*name)) {
        directory.remove(name)?;
    }
    directory.sync()
}
