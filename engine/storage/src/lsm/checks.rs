//! The step checks of the LSM tree.
//!
//! A [`Shadow`] has a plain copy of each table and log. Laid over each other, the copies give what a restart would find. That
//! must be what the store shows now, what it counts, and what its batches have written. So a flush or a compaction that loses a
//! pair or revives one is noticed, although nobody reads that key.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::Unbounded;

use super::Lsm;
use super::count::{ALWAYS_EXACT, Live};
use super::directory::{Directory, MANIFEST, NEW_MANIFEST, TABLE, WAL, is_numbered};
use super::entry::{take_entry, untag};
use super::filter::Hashes;
use super::levels::measure;
use super::manifest::Manifest;
use super::table::Summary;
use crate::checks::{Model, assert_path_synced, assert_synced};
use crate::{Error, Lent, Memory, Pair};
use engine_base::disk::Disk;

/// What the files of a store hold.
#[derive(Default)]
pub(super) struct Shadow {
    /// The entries of each table, by its number. Those of an earlier process's tables arrive block by block.
    tables: BTreeMap<u64, Vec<Pair>>,
    /// The encoded entries of each log, by its number.
    logs: BTreeMap<u64, Vec<u8>>,
    /// The [names] in the manifest.
    listed: Vec<String>,
    /// The keys and bytes that the manifest counts.
    counted: (u64, u64),
    /// The log that the manifest has named before the present one.
    retired: Option<String>,
    /// The state of the store when its contents were last compared.
    compared: Option<Stamp>,
}

/// Changes with each batch, and with each step that moves pairs.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Stamp {
    written: u64,
    logged: usize,
    live: (u64, u64),
    is_frozen: bool,
}

/// The files of a manifest: the log, and then the tables from the newest to the oldest.
fn names(manifest: &Manifest) -> Vec<String> {
    let tables = manifest.levels.iter().flatten().flatten().map(|table| table.id.name(TABLE));
    std::iter::once(manifest.wal.name(WAL)).chain(tables).collect()
}

impl Shadow {
    pub fn note_entry(&mut self, table: u64, key: &[u8], tagged: &[u8]) {
        self.tables.entry(table).or_default().push((key.to_vec(), tagged.to_vec()));
    }

    pub fn note_record(&mut self, log: u64, entries: &[u8]) {
        self.logs.entry(log).or_default().extend_from_slice(entries);
    }

    fn note_manifest(&mut self, manifest: &Manifest) {
        let listed = names(manifest);
        if self.listed.first() != listed.first() {
            self.retired = self.listed.first().cloned();
        }
        self.listed = listed;
        self.counted = counts(manifest.live);
        self.logs.retain(|&number, _| number == manifest.wal.number);
    }

    /// The last key that the copy of a table has so far.
    fn last_key(&self, table: u64) -> Option<&[u8]> {
        Some(self.tables.get(&table)?.last()?.0.as_slice())
    }

    /// Compares the summary of a new table with its entries.
    pub fn check_summary(&self, table: u64, summary: &Summary) {
        let Summary { filter, index, .. } = summary;
        let entries = &self.tables[&table];
        let tombstones = entries.iter().filter(|(_, tagged)| untag(tagged).is_none()).count();
        assert_eq!(summary.entries, entries.len() as u64, "the entries of table {table}");
        assert_eq!(summary.tombstones, tombstones as u64, "the tombstones of table {table}");
        assert_eq!(summary.first, entries[0].0, "the first key of table {table}");
        assert!(entries.is_sorted_by(|a, b| a.0 < b.0), "the keys of table {table} do not ascend");
        let mut block = 0;
        for (key, _) in entries {
            let Hashes { stem, whole } = Hashes::of(key);
            assert!(filter.may_have(stem) && filter.may_have(whole), "the filter of table {table} lacks {key:?}");
            assert_eq!(index.find(key), block, "the block of {key:?} in table {table}");
            block += usize::from(index.last_key(block) == key.as_slice());
        }
        assert_eq!(block, index.len(), "the blocks of table {table}");
    }

    /// What these tables hold together. The newest comes first.
    fn merge(&self, tables: &[u64]) -> Contents<'_> {
        let mut contents = Contents::default();
        for (key, tagged) in tables.iter().rev().flat_map(|table| &self.tables[table]) {
            contents.put((key.as_slice(), tagged.as_slice()));
        }
        contents
    }
}

/// The live pairs of some sources, which are added from the oldest to the newest.
#[derive(Clone, Default)]
struct Contents<'a>(BTreeMap<&'a [u8], &'a [u8]>);

impl<'a> Contents<'a> {
    fn put(&mut self, (key, tagged): Lent<'a>) {
        if let Some(value) = untag(tagged) {
            self.0.insert(key, value);
        } else {
            self.0.remove(key);
        }
    }

    fn add_memtable(&mut self, memtable: &'a Memory) {
        for entry in memtable.pairs((Unbounded, Unbounded)) {
            self.put(entry);
        }
    }

    fn add_log(&mut self, mut entries: &'a [u8]) {
        while let Some(entry) = take_entry(&mut entries) {
            self.put(entry);
        }
    }

    fn counts(&self) -> (u64, u64) {
        let size: usize = self.0.iter().map(|(key, value)| key.len() + value.len()).sum();
        (self.0.len() as u64, size as u64)
    }

    fn check(&self, recovered: &Self, model: &Model) {
        for (pair, logged) in self.0.iter().zip(&recovered.0) {
            assert_eq!(pair, logged, "the memtables differ from the log");
        }
        assert_eq!(self.0.len(), recovered.0.len(), "the memtables leave other keys than the log");
        for key in self.0.keys() {
            model.check_key(key);
        }
        for (key, value) in model.pairs() {
            assert_eq!(self.0.get(key).copied(), Some(value), "the store lacks the last value of {key:?}");
        }
    }
}

fn counts(live: Live) -> (u64, u64) {
    (live.keys(), live.size())
}

impl<D: Disk> Directory<D> {
    /// Notes the manifest that counts from now on.
    pub fn note_manifest(&mut self, manifest: &Manifest) {
        if let Some(shadow) = &mut self.shadow {
            shadow.note_manifest(manifest);
        }
    }

    /// A new manifest in `file` is about to replace the old one.
    pub fn check_new_manifest(&self, manifest: &Manifest, file: &D::File) {
        assert_synced(file, NEW_MANIFEST);
        for name in names(manifest) {
            assert_path_synced(&self.disk, &self.path(&name));
        }
    }

    /// No crash can leave a manifest that names this file.
    pub fn check_removal(&self, name: &str) {
        let Some(shadow) = &self.shadow else { return };
        assert!(!shadow.listed.iter().any(|listed| listed == name), "{name} is removed, but the manifest names it");
        assert_path_synced(&self.disk, &self.path(MANIFEST));
    }
}

impl<D: Disk> Lsm<D> {
    /// Checks the store after a batch, or after a step of its background work.
    pub(super) fn check_step(&mut self) -> Result<(), Error> {
        let Some(shadow) = &self.directory.shadow else { return Ok(()) };
        assert_eq!(self.flush.is_some(), self.tree.frozen.is_some(), "a memtable is frozen only for a flush");
        if should_check!("the durable manifest names the files in use", 16 * shadow.listed.len()) {
            self.check_manifest(shadow);
        }
        let items = measure(self.tree.levels.runs()).entries + self.tree.live.keys();
        if self.copy_next_block()?
            && should_check!(
                "tables, log and memtables have the pairs that batches have left",
                items as usize + self.logged / 32
            )
        {
            if self.renew_stamp() {
                self.check_contents();
            }
            self.check_leftovers()?;
        }
        Ok(())
    }

    /// Returns whether the store has changed since the last call. A node asks for a step in each turn, and most find no work.
    fn renew_stamp(&mut self) -> bool {
        let stamp = Stamp {
            written: self.directory.written,
            logged: self.logged,
            live: counts(self.tree.live),
            is_frozen: self.tree.frozen.is_some(),
        };
        self.directory.shadow.as_mut().is_some_and(|shadow| shadow.compared.replace(stamp) != Some(stamp))
    }

    fn check_manifest(&self, shadow: &Shadow) {
        let directory = &self.directory;
        let in_use = Manifest::of(self.in_tables, self.wal.id, &self.tree.levels);
        assert_eq!(shadow.listed, names(&in_use), "the manifest names other files than the store uses");
        assert_eq!(shadow.counted, counts(self.in_tables), "the manifest has other counts than the store");
        assert_path_synced(&directory.disk, &directory.path(MANIFEST));
        if let Some(log) = &shadow.retired {
            assert_path_synced(&directory.disk, &directory.path(log));
        }
    }

    /// Copies one block of an earlier process's tables, so that no step takes long. Returns true if none was left.
    fn copy_next_block(&mut self) -> Result<bool, Error> {
        let Some(shadow) = &mut self.directory.shadow else { return Ok(false) };
        let lacking = self.tree.levels.tables().find(|table| shadow.last_key(table.number()) != Some(table.last()));
        let Some(table) = lacking else { return Ok(true) };
        let block = shadow.last_key(table.number()).map_or(0, |key| table.summary.index.find(key) + 1);
        let leaf = table.read(block)?;
        for (key, tagged) in leaf.within(Unbounded, Unbounded) {
            shadow.note_entry(table.number(), key, tagged);
        }
        Ok(false)
    }

    fn check_contents(&self) {
        let (Some(shadow), Some(model)) = (&self.directory.shadow, &self.model) else { return };
        let tables: Vec<u64> = self.tree.levels.tables().map(|table| table.number()).collect();
        let mut shown = shadow.merge(&tables);
        let in_tables = shown.counts();

        let log: &[u8] = shadow.logs.get(&self.wal.id.number).map_or(&[], Vec::as_slice);
        assert_eq!(self.logged, log.len(), "the bytes of the log's entries");
        let mut recovered = shown.clone();
        recovered.add_log(log);

        if let Some(frozen) = &self.tree.frozen {
            shown.add_memtable(frozen);
        }
        shown.add_memtable(&self.tree.memtable);
        shown.check(&recovered, model);
        if measure(self.tree.levels.runs()).entries <= ALWAYS_EXACT {
            assert_eq!(counts(self.in_tables), in_tables, "the live keys and bytes of the tables");
            assert_eq!(counts(self.tree.live), shown.counts(), "the live keys and bytes of the store");
        }
    }

    /// Work that has ended or was given up leaves no file. Also frees the copies of its tables.
    fn check_leftovers(&mut self) -> Result<(), Error> {
        if self.job.is_some() || self.flush.is_some() {
            return Ok(());
        }
        let files = self.directory.names()?;
        let Some(shadow) = &mut self.directory.shadow else { return Ok(()) };
        for name in files.iter().filter(|name| is_numbered(name) || name.as_str() == NEW_MANIFEST) {
            assert!(shadow.listed.contains(name), "{name} is left over");
        }
        let in_use: BTreeSet<u64> = self.tree.levels.tables().map(|table| table.number()).collect();
        shadow.tables.retain(|number, _| in_use.contains(number));
        Ok(())
    }
}
